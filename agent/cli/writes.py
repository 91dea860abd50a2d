"""Support for all commands that change the configuration: `--digest`, `--reason`, `--dry-run`, input files and result reporting.

Writes use optimistic concurrency control: each one carries the digest of the configuration that it is based on. Without --digest,
the command reads the document, changes it, and writes with the digest that it read. A refused write is never retried, because it
was based on a state that no longer exists.
"""

import math
import os
import re
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial, wraps
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar

import click

from agent.cli.base import CliUsageError, exit_with
from agent.cli.client import DEFAULTS_ROUTE, AgentClient
from agent.cli.errors import ApiError
from agent.cli.param_types import Expiry
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import format_edit, printable_line, short_digest
from agent.cluster.diagnosis.impact.text import running_guest_lines
from store.codes.hints import fill_placeholders
from store.document import ACCEPTED_PREFIX, STORAGE_PREFIX
from store.errors import ConflictError, UsageError, abbreviate_list, amount
from store.limits import limit
from store.shell import shell_command
from store.text_bounds import check_length
from store.text_decoding import InvalidText, read_text, strip_punctuation

if TYPE_CHECKING:
    from agent.responses.writes import WriteJson

    _Result = TypeVar("_Result", bound=WriteJson)

_Callback = TypeVar("_Callback", bound=Callable[..., Any])


_CONTENT_ERROR_STATUSES = (HTTPStatus.BAD_REQUEST, HTTPStatus.REQUEST_ENTITY_TOO_LARGE, HTTPStatus.UNPROCESSABLE_ENTITY)

_MAX_ISSUES_LISTED = 10
MAX_LUNS_LISTED = 50
"""How many removed or changed LUNs are listed by name. With --verbose, all are listed."""

DIGEST_CHARS = 64
_DIGEST = re.compile(r"[0-9a-f]{8,64}")
"""A digest or a prefix of one. Eight digits are enough to rule out an accidental match with another state."""
_DIGEST_HELP = "Proceed only if the configuration version is still D. Use the full hash or the short form from `status`."


class WriteOptions(NamedTuple):
    """The options of a write: the digest it is based on, the reason for it, whether it is a dry run, and its trial."""

    digest: str | None
    reason: str | None
    dry_run: bool
    canaries: tuple[str, ...] = ()
    soak: int | None = None

    @property
    def query(self) -> dict[str, str | None]:
        """The query parameters of a write that carries no JSON body."""
        return {
            "reason": self.reason,
            "dry_run": "true" if self.dry_run else None,
            "canary": ",".join(self.canaries) if self.canaries else None,
            "soak": str(self.soak) if self.soak else None,
        }

    def as_dry_run(self) -> "WriteOptions":
        """Return the options for a preview of this write."""
        return self._replace(dry_run=True)

    def send(self, client: AgentClient, method: str, path: str, if_match: str | None = None, /, **content: object) -> Any:
        """Send a write whose JSON body has `content` and the reason, and return the parsed response."""
        body = {**content, "reason": self.reason} if self.reason else content
        return client.request(method, path, query=self.query | {"reason": None}, body=body, if_match=if_match).json()

    def send_text(self, client: AgentClient, method: str, path: str, if_match: str, text: str | bytes | None = None) -> Any:
        """Send a write with a text body or without a body, and return the parsed response."""
        return client.request(method, path, query=self.query, body=text, if_match=if_match).json()


def write_options(command: _Callback, digest_help: str = _DIGEST_HELP) -> _Callback:
    """Add --digest, --reason and --dry-run to a command. The command receives them as one `write` argument."""

    @partial(digest_option, help_text=digest_help)
    @click.option("--reason", metavar="TEXT", help="Record this reason in the history.")
    @click.option("--dry-run", is_flag=True, help="Validate the change and show the differences, without saving anything.")
    @wraps(command)
    def with_write(*args: Any, digest: str | None, reason: str | None, dry_run: bool, **kwargs: Any) -> Any:
        return command(*args, write=WriteOptions(digest, reason, dry_run), **kwargs)

    return with_write  # type: ignore[return-value]


def _parse_digest(ctx: click.Context, param: click.Parameter, value: str | None) -> str | None:
    if value is None:
        return None
    text = strip_punctuation(value).lower()
    if not _DIGEST.fullmatch(text):
        is_overrides = ctx.parent is not None and ctx.parent.command.name == "overrides"
        kind, source = ("an overrides", "pathmesh overrides show -o json") if is_overrides else ("a configuration", "pathmesh status")
        raise click.BadParameter(
            f"{value!r} is not {kind} version: expected 8 or more hexadecimal digits, as shown by `{source}`", ctx, param
        )
    return text


def digest_option(command: _Callback, help_text: str = _DIGEST_HELP) -> _Callback:
    """Add the --digest option to a command. The API receives the value as `If-Match`."""
    return click.option("digest", "--digest", "--if-match", metavar="D", callback=_parse_digest, help=help_text)(command)


def expires_option(command: _Callback) -> _Callback:
    """Add the --expires option to a command that starts a maintenance."""
    help_text = "End the maintenance after this time, for example 2h, or `never` (default: 24h)."
    return click.option("--expires", type=Expiry(), metavar="D", help=help_text)(command)


def expires_field(expires: float | None) -> dict[str, float | None]:
    """Return the part of a request for the value of `expires_option`. The agent supplies the default."""
    if expires is None:
        return {}
    return {"expires_seconds": None if expires == math.inf else expires}


def digest_for(client: AgentClient, write: WriteOptions, path: str = DEFAULTS_ROUTE) -> str:
    """Return the digest for a write: the given one, or else the current digest at `path`.

    Raises `ConflictError` as `resolve_digest` does.
    """
    return resolve_digest(write, lambda: str(client.get(path)["digest"]))


def resolve_digest(write: WriteOptions, fetch_current: Callable[[], str]) -> str:
    """Return the full digest for a write: the given one, which the agent verifies, or else the current one.

    An abbreviated digest, as shown to users, must be a prefix of the current digest. Raises `ConflictError` if it is not.
    """
    if write.digest is not None and len(write.digest) == DIGEST_CHARS:
        return write.digest
    current = fetch_current()
    _require_digest(write.digest or "", current)
    return current


def checked_client(console: Console, write: WriteOptions, path: str = DEFAULTS_ROUTE) -> AgentClient:
    """Return a client for a write to an endpoint that does not take this digest as `If-Match`.

    Raises `ConflictError` if --digest does not match the current digest at `path`. Without --digest, nothing is fetched.
    """
    client = console.client()
    if write.digest is not None:
        _require_digest(write.digest, str(client.get(path)["digest"]))
    return client


def _require_digest(given: str, current: str) -> None:
    if not current.startswith(given):
        message = f"the configuration changed in the meantime (from version {short_digest(given)} to {short_digest(current)})"
        raise ConflictError(message, code="stale-digest")


def parse_assignments(words: tuple[str, ...], unset_command: tuple[str, ...] = ()) -> dict[str, str]:
    """Parse `OPTION=VALUE` arguments. Names may be written with `_`. Raises `CliUsageError` for a malformed argument.

    `unset_command` has the arguments of `pathmesh` that remove an option from the entry, if the entry already exists.
    """
    options: dict[str, str] = {}
    for word in words:
        name, equals, value = word.partition("=")
        value = value.lstrip() if name.endswith(" ") else value  # a quoted `comment = x`, as written in files
        name = canonical_option_name(name)
        if not equals or not name:
            raise CliUsageError(f"{word!r} is not in the form OPTION=VALUE")
        if not value and unset_command:
            raise CliUsageError(f"{word!r} has no value. To remove the option, run `{shell_command('pathmesh', *unset_command, name)}`")
        if not value:
            raise CliUsageError(f"{word!r} has no value. Specify one, or omit the option")
        if name in options:
            raise CliUsageError(f"option {name!r} is specified twice")
        options[name] = value
    return options


def canonical_option_name(name: str) -> str:
    """Return the canonical spelling of a configuration option."""
    return name.strip().replace("_", "-")


def print_write_result(console: Console, result: "WriteJson", *, subject: str = "") -> None:
    """Print the result of a write as JSON or TSV, or else as one line on standard error. A dry run also prints its diff."""
    if console.output == "json":
        console.json(result)
        return
    console.print_warnings(result["warnings"])
    diff = result["diff"]
    changed = result["changed"]
    if console.output == "tsv":
        header = ("dry_run", "edit", "digest", "overrides_digest", "changed")
        dry = "true" if result["dry_run"] else "false"
        row = [str(result.get(name) or "") for name in ("edit", "digest", "overrides_digest")]
        console.table(header, [(dry, *row, ",".join(changed))])
    elif result["dry_run"]:
        console.diff(diff)
        for line in _guest_lines(result):
            console.info(line)
        console.info("dry run: the configuration would change, nothing was written" if diff or changed else "dry run: nothing would change")
    elif result["edit"] is None:
        console.info("nothing to change")
    else:
        if console.verbose:
            console.diff(diff)
        summary = _describe_changes(result, [subject] if subject else changed)
        label, digest = ("overrides version", result["overrides_digest"]) if changed == ["overrides"] else ("version", result["digest"])
        count = len(result["edits"])
        edit = f"change {format_edit(result['edit'])}" if count < 2 else f"{count} changes, the last is {format_edit(result['edit'])}"
        console.info(f"{summary} ({edit}, {label} {short_digest(digest)})")


def _guest_lines(result: "WriteJson") -> Iterable[str]:
    return running_guest_lines({entry["node"]: entry["guests"] for entry in result.get("affects") or ()})


def section_name(key: str) -> str:
    """Return a key as it is shown. That of an acceptance would suggest that it concerns the SAN."""
    return f"acceptance {key.removeprefix(ACCEPTED_PREFIX)}" if key.startswith(ACCEPTED_PREFIX) else key


def _describe_changes(result: "WriteJson", keys: list[str]) -> str:
    """Return a phrase such as "changed defaults; added LUN mail"."""
    names = {f"wwid/{wwid}": f"LUN {alias}" for wwid, alias in result["aliases"].items()}
    verbs = dict.fromkeys(result["added"], "added") | dict.fromkeys(result["removed"], "removed")
    names_by_verb: dict[str, list[str]] = {}
    for key in keys:
        names_by_verb.setdefault(verbs.get(key, "changed"), []).append(names.get(key) or section_name(key))
    return "; ".join(f"{verb} {abbreviate_list(listed, 5)}" for verb, listed in names_by_verb.items())


def preview_and_write(console: Console, write: WriteOptions, send: Callable[[WriteOptions], "_Result"], *, ask: bool = True) -> "_Result":
    """Do a dry run, list the LUNs that the write removes or changes, and then write.

    On a terminal, ask for confirmation if any LUN is removed or disabled, or any storage is removed.
    Pass `ask=False` if the user named them explicitly. Raises `click.Abort` if the user declines.
    """
    preview = send(write.as_dry_run())
    storages = [key.removeprefix(STORAGE_PREFIX) for key in preview["removed"] if key.startswith(STORAGE_PREFIX)]
    prompts = ask and (_loses_luns(preview) or bool(storages)) and not write.dry_run and is_interactive()
    print_affected_luns(console, preview, prompts=prompts)
    if write.dry_run:
        return preview
    if prompts:
        removals = [f"removes {amount(len(storages), 'storage')}: {abbreviate_list(storages, MAX_LUNS_LISTED)}"] if storages else []
        for line in (*removals, *_guest_lines(preview)):
            click.echo(printable_line(line), err=True)
        click.confirm("Save this change?", default=True, abort=True, err=True)
    return send(write)


def _loses_luns(result: "WriteJson") -> bool:
    return any(lun["becomes"] != "changed" for lun in result["luns"])


def print_affected_luns(console: Console, result: "WriteJson", *, prompts: bool = False) -> None:
    """List on standard error the LUNs that a write removes, disables or changes. If a prompt follows, --quiet is ignored."""
    luns = result["luns"]
    for becomes, verb in (("changed", "changes"), ("disabled", "disables"), ("removed", "removes")):
        labels = [lun["wwid"] + (f" ({lun['alias']})" if lun["alias"] else "") for lun in luns if lun["becomes"] == becomes]
        if labels and (prompts or not console.quiet):
            names = abbreviate_list(labels, len(labels) if console.verbose else MAX_LUNS_LISTED)
            click.echo(printable_line(f"{verb} {amount(len(labels), 'LUN')}: {names}"), err=True)


def is_interactive() -> bool:
    """Return whether the user can be prompted."""
    return sys.stdin.isatty() and sys.stderr.isatty()


def read_document(source: str) -> str:
    """Read a file, or standard input for `-`, as text. Raises `CliUsageError` if it cannot be read."""
    try:
        return read_text(read_bytes(source))
    except InvalidText as error:
        raise CliUsageError(
            f"{source_name(source)}: {abbreviate_list([str(issue) for issue in error.issues], _MAX_ISSUES_LISTED)} ({error.hint})"
        ) from None


def read_bytes(source: str) -> bytes:
    """Read a file, or standard input for `-`.

    Raises `CliUsageError` if it cannot be read, and `UsageError` (`request-too-large`) if it is longer than any text that the agent
    accepts.
    """
    from pathlib import Path

    max_bytes = 2 * limit("document_request_bytes") + 2  # UTF-16 needs twice the space, plus a byte order mark
    if not source:
        raise CliUsageError("the file name is empty")
    try:
        if source == "-":
            data = sys.stdin.buffer.read(max_bytes + 1)
        else:
            with Path(source).open("rb") as stream:
                data = stream.read(max_bytes + 1)
    except OSError as error:
        raise CliUsageError(f"{source_name(source)}: {error.strerror}") from None
    try:
        check_length(data, max_bytes)
    except InvalidText as error:
        message = f"{source_name(source)}: the input exceeds {max_bytes:,} bytes at line {error.issues[0].line}"
        raise UsageError(message, code="request-too-large", hint=error.hint) from None
    return data


def is_dev_null(source: str) -> bool:
    """Return whether a FILE argument is /dev/null. Only the name counts, because any other empty input may be a mistake."""
    return source == os.devnull


def source_name(source: str) -> str:
    """Return the name of a FILE argument for use in messages."""
    return "standard input" if source == "-" else source


def locate_in_file(problem: Mapping[str, Any], source: str) -> dict[str, Any]:
    """Return a copy of a problem with its location as `FILE:LINE:COLUMN`, the format that compilers use."""
    line, column = int(problem.get("line") or 0), int(problem.get("column") or 0)
    location = source_name(source)
    message = problem.get("unlocated_message") or problem.get("message")
    if line:
        location += f":{line}:{column}" if column else f":{line}"
    hint = fill_placeholders(str(problem.get("hint") or ""), {"FILE": source})
    return {**problem, "key": location, "option": None, "message": message, "hint": hint}


@contextmanager
def errors_with_filename(source: str) -> Iterator[None]:
    """Add the file name to an `ApiError` about the file's content. Other errors, such as a stale digest or a conflict, are unchanged."""
    try:
        yield
    except ApiError as error:
        if error.status in _CONTENT_ERROR_STATUSES:
            error.message = f"{source_name(source)}: {error.message}"
            error.hint = fill_placeholders(error.hint, {"FILE": source})
            error.problems = [locate_in_file(problem, source) if problem.get("line") else problem for problem in error.problems]
        raise


@contextmanager
def hint_if_exists(command: str) -> Iterator[None]:
    """Replace the API's hint for an `exists` error with the command that changes the existing entry."""
    try:
        yield
    except ApiError as error:
        if error.code == "exists":
            error.hint = f"Use `{command}` to change its options"
        raise


@contextmanager
def succeed_if_exists(console: Console, answer: Callable[[], Mapping[str, object]]) -> Iterator[None]:
    """Exit successfully if the agent reports that exactly this change was already made. With --json, print `answer()`."""
    try:
        yield
    except ApiError as error:
        if error.code != "exists":
            raise
        if console.output == "json":
            console.json({**answer(), "edit": None})
        else:
            console.info(f"nothing to change: {error.message}")
        exit_with(0)
