"""Errors between the command line and the agent, and their exit statuses.

PathmeshError
├── ApiError             the agent refused the request (has a code, and the problems of a refused edit)
├── AgentTooOld          the running agent lacks something that the command needs
├── ConflictError        defined in `store.errors`
└── AgentUnreachable     no agent answers at the socket
    ├── AgentSilent      the agent has its socket open, but does not answer in time
    ├── SocketMissing    the socket does not exist
    └── SocketDenied     the user may not connect to the socket
"""

import json
from contextlib import suppress
from typing import Any

from store.errors import ConflictError, PathmeshError, UnavailableError

EXIT_FAILED = 1
EXIT_USAGE = 2
EXIT_UNREACHABLE = 3
EXIT_CONFLICT = 4

CONFLICT_CODES = frozenset(("conflict", "conflict-open", "stale-digest"))


class AgentTooOld(PathmeshError):
    """The agent is older than the command line, and does not know a request or does not send a field."""

    def __init__(self) -> None:
        message = "the running agent is too old for this command: restart or upgrade it"
        super().__init__(message, code="node-too-old", hint="Upgrade Pathmesh on this node, and run `systemctl restart pathmesh`")


class AgentUnreachable(UnavailableError):
    """No agent answers at the socket."""

    def __init__(self, message: str, *, hint: str = "") -> None:
        from store.codes.cluster import AGENT_UNREACHABLE  # see `store.errors`

        super().__init__(message, code=AGENT_UNREACHABLE, hint=hint)

    @classmethod
    def from_connect(cls, path: str, error: OSError | ValueError) -> "AgentUnreachable":
        """Build the error for a failed `connect`, with a hint for the user."""
        if isinstance(error, FileNotFoundError):
            hint = (
                "Start the agent with `systemctl start pathmesh`, or specify its socket with --socket. "
                "If the agent has stopped, see `systemctl status pathmesh` for the cause"
            )
            return SocketMissing(f"no agent found: the socket {path} does not exist", hint=hint)
        if isinstance(error, ConnectionRefusedError):
            return cls(f"no agent is listening at {path}", hint="The agent has stopped. See `systemctl status pathmesh` for the cause")
        if isinstance(error, PermissionError):
            return SocketDenied(path)
        if isinstance(error, BlockingIOError):  # earlier clients have filled the socket's backlog
            return AgentSilent(f"the agent at {path} accepts no more connections", hint="Run `pathmesh doctor`")
        reason = error.strerror if isinstance(error, OSError) and error.strerror else error
        return cls(f"cannot reach the agent at {path}: {reason}")


class AgentSilent(AgentUnreachable):
    """The agent's process exists, but does not answer in time."""


class SocketMissing(AgentUnreachable):
    """The agent's socket does not exist."""


class SocketDenied(AgentUnreachable):
    """The user has no permission to connect to the socket at `path`."""

    def __init__(self, path: str) -> None:
        hint = "Run the command as root or as a member of the group pathmesh. Changes also require the group pathmesh-admin"
        super().__init__(f"no permission to use the socket {path}", hint=hint)
        self.path = path


class ApiError(PathmeshError):
    """The agent responded with an error status. `problems` lists the individual problems of a refused edit, in the API's format.

    `check` is the answer of `ok-to-stop`, if that has refused a maintenance.
    """

    def __init__(self, status: int, message: str, *, code: str, hint: str = "", problems: list[dict[str, Any]], check: Any = None) -> None:
        super().__init__(message, code=code, hint=hint)
        self.status = status
        self.problems = problems
        self.check = check

    @property
    def is_unknown_request(self) -> bool:
        """Whether the agent does not know the route, the method, a query parameter or a field of the body."""
        return self.status == 405 or "unknown" in self.parameters

    @classmethod
    def from_response(cls, status: int, content_type: str, body: bytes) -> "ApiError":
        """Build the error from a problem document (RFC 9457). For any other body, quote its first line."""
        document: Any = None
        if "json" in content_type:
            with suppress(ValueError, RecursionError):
                document = json.loads(body)
        if not isinstance(document, dict):
            if status == 503:  # the HTTP server itself refuses only when it has too many connections
                hint = "Try again. Run `ss -xp` to see which programs are connected"
                return cls(status, "the agent has reached its connection limit", code="failed", hint=hint, problems=[])
            first_line = body.decode(errors="replace").strip().partition("\n")[0][:200]
            code = "conflict" if status in (409, 412) else "failed"
            return cls(status, f"HTTP {status}{': ' + first_line if first_line else ''}", code=code, problems=[])
        problems = document.get("problems")
        error = cls(
            status,
            str(document.get("detail") or document.get("title") or f"HTTP {status}"),
            code=str(document.get("code") or "failed"),
            hint=str(document.get("hint") or ""),
            problems=[p for p in problems if isinstance(p, dict)] if isinstance(problems, list) else [],
            check=document.get("check"),
        )
        if isinstance(document.get("parameters"), dict):
            error.parameters = document["parameters"]
        return error


def exit_status(error: PathmeshError) -> int:
    """Return the exit status for an error."""
    if isinstance(error, AgentUnreachable):
        return EXIT_UNREACHABLE
    if isinstance(error, ConflictError) or error.code in CONFLICT_CODES:
        return EXIT_CONFLICT
    return EXIT_FAILED


def default_hint(error: PathmeshError) -> str:
    """Return the error's own hint, or a default hint for its code."""
    if error.hint:
        return error.hint
    if error.code == "stale-digest":
        return "Review the current configuration with `pathmesh config show`, then repeat the command"
    if error.code == "conflict-open":
        return "Run `pathmesh conflicts` to compare the versions, then resolve the conflict"
    if error.code == "forbidden":  # the agent always adds its own hint if the user lacks write permission
        return "Run the command on a node that has the required role. `pathmesh node ls` shows the roles"
    if isinstance(error, ApiError) and error.status == 500:
        return "This is a bug in the agent. Run `journalctl -u pathmesh` for details"
    return ""
