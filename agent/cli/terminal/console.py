"""The state of one command-line invocation: global options, printing of results and messages, and the client for the agent."""

import json
import os
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cached_property, partial
from typing import TYPE_CHECKING, Any

from agent.base.shared_texts import SharedText
from agent.cli.client import AgentClient, Response
from agent.cli.errors import ApiError, SocketMissing, default_hint
from agent.cli.terminal.output import TableCell, format_records, format_table, paint, printable, printable_line
from agent.cli.terminal.problems import group_problems, problem_text
from agent.cli.terminal.wrapping import pull_left, without_excess_columns, wrap_cells, wrap_line
from store.errors import PathmeshError

if TYPE_CHECKING:
    from pathlib import Path

    from agent.base.settings.schema import Settings

_OPTIONS_OF_STEPS = {"checker-changes": "--canary NODE"}
"""The option that carries out the step of a warning, by its code. The agent names none, because the web page has its own control."""
DEFAULT_CONFIG = "/etc/pathmesh/pathmesh.toml"
DEFAULT_SOCKET = "/run/pathmesh/pathmesh.sock"
"""These two repeat defaults from the settings, so that a node without a settings file does not have to import that module."""

DEFAULT_TIMEOUT_SECONDS = 30.0
SILENT_WAIT_SECONDS = 2.0
_SLOW_WRITE = "Waiting for the check of the change. If it changes a name, all nodes first read their guests again"


class Console:
    """The context object that every command receives.

    `output` is `table`, `json` or `tsv`. CSV has the same records as TSV, so commands see `tsv` for both, and `csv` selects
    the notation. If `color` is None, the terminal and NO_COLOR decide.
    """

    def __init__(self) -> None:
        self.output = "table"
        self.csv = False
        self.color: bool | None = None
        self.timeout: float | None = None
        self.quiet = False
        self.verbose = False
        self.demo = False
        self.demo_node: Path | None = None
        """The directory of the node that `demo on` has chosen. The option --demo alone asks the first node."""
        self.has_made_change = False
        """Whether the agent has accepted a change. A command that changes this node's files sets it itself."""
        self.lost_output_status: int | None = None
        """The exit status after a failed write, for a command that gives status 1 another meaning."""
        self.last_client: AgentClient | None = None
        self._socket: str | None = None
        self._config: str | None = None
        self._has_warned_unreplicated = False

    # -- the agent -----------------------------------------------------------------------------------------------

    @property
    def socket(self) -> str | None:
        """The chosen socket. With --demo, it is always the demo's, and `AgentUnreachable` is raised if no demo is running."""
        if not self.demo:
            return self._socket
        from agent.cli.running_demo import socket_of

        return socket_of(self._demo_directory)

    @socket.setter
    def socket(self, path: str | None) -> None:
        self._socket = path

    @property
    def config(self) -> str | None:
        """The chosen settings file. --demo affects it like `socket`, so that local commands use the demo's files too."""
        return f"{self._demo_directory}/pathmesh.toml" if self.demo else self._config

    @config.setter
    def config(self, path: str | None) -> None:
        self._config = path

    @cached_property
    def _demo_directory(self) -> "Path":
        from agent.cli.running_demo import find_demo

        return self.demo_node or find_demo() / "n1"

    def pastable(self, text: str) -> str:
        """In the demo, direct the commands in a text to its nodes, so that a pasted hint does not reach a real agent."""
        if not self.demo:
            return text
        from agent.cli.running_demo import with_demo_commands

        return with_demo_commands(text, self.demo_node.name if self.demo_node else None)

    def client(self, timeout: float = DEFAULT_TIMEOUT_SECONDS) -> AgentClient:
        """Return a client for the agent. `timeout` (seconds) applies unless --timeout was given."""
        client_class = AgentClient
        if self.demo:
            from agent.cli.running_demo import DemoClient

            client_class = DemoClient
        waiting = partial(self.waiting, _SLOW_WRITE)
        self.last_client = client_class(self._socket_path(), self.timeout or timeout, self._warn_unreplicated, self._note_change, waiting)
        return self.last_client

    def _note_change(self) -> None:
        self.has_made_change = True

    def get(self, path: str, query: Mapping[str, str | None] | None = None) -> Any:
        """Send a GET request and return the parsed JSON body."""
        return self.client().get(path, query)

    def settings(self) -> "Settings":
        """Load this node's settings. Raises `PathmeshError` if the file is invalid."""
        from pathlib import Path

        from agent.base.settings.file import load_settings

        return load_settings(Path(self.config) if self.config else None)

    def _socket_path(self) -> str:
        if self.socket:
            return self.socket
        if self.config is None and not os.access(DEFAULT_CONFIG, os.F_OK):
            return DEFAULT_SOCKET
        from pathlib import Path

        from agent.base.settings.file import load_socket_path

        return str(load_socket_path(Path(self.config) if self.config else None))

    # -- standard output: results --------------------------------------------------------------------------------

    @property
    def use_color(self) -> bool:
        """Whether results on standard output are coloured."""
        return _should_color(self.color, sys.stdout.isatty())

    @property
    def size(self) -> os.terminal_size:
        """The terminal size: from COLUMNS and LINES if set, otherwise from the terminal, otherwise 80 by 24."""
        from shutil import get_terminal_size

        return get_terminal_size()

    @property
    def has_width(self) -> bool:
        """Whether results are fitted to `size`. In a pipe they are not, unless COLUMNS is set, so that `grep` finds whole lines."""
        return sys.stdout.isatty() or bool(os.environ.get("COLUMNS"))

    def paint(self, text: str, role: str) -> str:
        """Return `text` in the colour of a state or role, if results are coloured."""
        return paint(text, role) if self.use_color else text

    def lines(self, lines: Iterable[str]) -> None:
        """Print result lines."""
        for line in map(self.pastable, lines):
            if sys.stdout.encoding == "utf-8":
                sys.stdout.write(line + "\n")
                sys.stdout.flush()
            else:
                _echo(line, color=True)

    def problem_lines(self, problem: Mapping[str, object], text: str, *, indent: str = "") -> Iterator[str]:
        """Yield the result lines for a problem: its coloured severity followed by `text`, then its hint if it has one."""
        severity = str(problem.get("severity") or "error")
        yield f"{indent}{self.paint(severity, severity)}{text}"
        if hint := printable_line(str(problem.get("hint") or "")):
            yield f"{indent}  step: {hint}"

    def finding_lines(self, findings: Iterable[Mapping[str, object]], *, node: str = "", indent: str = "") -> Iterator[str]:
        """Yield `severity: [node: ]code: message` and the hint for each finding."""
        for finding in findings:
            code, message = (printable_line(str(finding.get(name) or "")) for name in ("code", "message"))
            yield from self.problem_lines(finding, f"{node and ': '}{printable(node)}: {code}: {message}", indent=indent)

    def text(self, text: str) -> None:
        """Print a document unchanged, in UTF-8. On a terminal, control characters are escaped."""
        nl = bool(text) and not text.endswith("\n")
        if sys.stdout.isatty():
            _echo("\n".join(printable(line) for line in text.expandtabs().split("\n")), nl=nl, color=True)
        else:
            _echo(_utf8(text), nl=nl)

    def diff(self, text: str) -> None:
        """Print a unified diff, coloured on a terminal."""
        for line in text.splitlines():
            role = {"+": "healthy", "-": "failed", "@": "dim"}.get(line[:1], "")
            _echo(self.paint(printable(line.expandtabs()), role) if self.use_color else line, color=True)

    def json(self, body: object) -> None:
        """Print a JSON body: indented on a terminal, on one line elsewhere."""
        if sys.stdout.isatty():
            _echo(json.dumps(body, indent=2, ensure_ascii=False))
        else:
            _echo(_utf8(json.dumps(body, ensure_ascii=False)))

    def json_bytes(self, response: Response) -> None:
        """Print a response's JSON body. It is parsed and reformatted only for a terminal."""
        if sys.stdout.isatty():
            self.json(response.json())
        else:
            sys.stdout.buffer.write(response.body.rstrip(b"\n") + b"\n")
            sys.stdout.flush()

    def table_lines(self, header: Sequence[str], rows: Iterable[Sequence[TableCell]], *, indent: str = "") -> list[str]:
        """Return the lines of an aligned table, coloured if results are coloured."""
        return format_table(header, rows, color=self.use_color, indent=indent)

    def wrapped_table(
        self, header: Sequence[str], rows: Sequence[Sequence[TableCell]], *, optional: Sequence[str] = (), indent: str = ""
    ) -> list[str]:
        """Return the lines of a table that fits the terminal.

        First the `optional` columns are left out, beginning with the last, unless --verbose was given. Then the longest cells are wrapped.
        """
        if not self.has_width:
            return self.table_lines(header, rows, indent=indent)
        width = self.size.columns - len(indent)
        header, rows = without_excess_columns(header, rows, width, () if self.verbose else optional)
        lines = self.table_lines(header, wrap_cells(header, rows, width), indent=indent)
        return [pull_left(line, self.size.columns) for line in lines]

    def table(self, header: Sequence[str], rows: Sequence[Sequence[TableCell]], *, empty: str = "", optional: Sequence[str] = ()) -> None:
        """Print rows as a `wrapped_table`, TSV or CSV. `empty` is the message to show if there are no rows."""
        if self.output == "tsv":
            self.lines(format_records(header, rows, csv=self.csv))
        elif rows:
            self.lines(self.wrapped_table(header, rows, optional=optional))
        elif empty:
            self.info(empty)

    def records(self, fields: Sequence[str], entries: Iterable[Mapping[str, object]]) -> None:
        """Print these fields of each JSON object as one row. An absent field is empty."""
        self.table(fields, [[str(entry.get(name) or "") for name in fields] for entry in entries])

    # -- standard error: messages --------------------------------------------------------------------------------

    def message(self, text: str, *, color: bool | None = None) -> None:
        """Print printable lines on standard error. They are wrapped only for a terminal, so that logs and scripts get whole messages."""
        if sys.stderr.isatty():
            text = "\n".join(row for line in text.split("\n") for row in wrap_line(line, self.size.columns))
        _echo(text, err=True, color=color)

    def info(self, message: str) -> None:
        """Print an informational message, unless --quiet was given."""
        if not self.quiet:
            self.message(printable_line(self.pastable(message)))

    @contextmanager
    def waiting(self, message: str) -> Iterator[None]:
        """On a terminal, print an informational message if the block takes longer than `SILENT_WAIT_SECONDS`."""
        if not sys.stderr.isatty():
            yield
            return
        from threading import Timer

        timer = Timer(SILENT_WAIT_SECONDS, self.info, [message])
        timer.start()
        try:
            yield
        finally:
            timer.cancel()
            timer.join()

    def problem(self, problem: Mapping[str, object]) -> None:
        """Print a problem from the API: severity, key, option and message, then the hint on a separate line."""
        head, hint = map(self.pastable, problem_text(problem))
        severity = str(problem.get("severity") or "error")
        color = _should_color(self.color, sys.stderr.isatty())
        self.message((paint(severity, severity) if color else severity) + head, color=True)
        if hint:
            self.message(f"  step: {hint}")

    def warn(self, message: str) -> None:
        """Print a warning, even if --quiet was given."""
        self.problem({"severity": "warning", "message": message})

    def _warn_unreplicated(self) -> None:
        if not self._has_warned_unreplicated:  # one command can send several writes
            self.warn(SharedText.UNREPLICATED)
        self._has_warned_unreplicated = True

    def print_warnings(self, problems: Iterable[Mapping[str, object]]) -> None:
        """Print the problems of an accepted write: warnings before notes, and one line per kind."""
        for problem in group_problems(({"severity": "warning", **warning} for warning in problems), verbose=self.verbose):
            option = _OPTIONS_OF_STEPS.get(str(problem.get("code")))
            self.problem({**problem, "hint": f"{problem['hint']}, with {option}"} if option else problem)

    def error(self, error: PathmeshError) -> None:
        """Print the error that ends the command: a summary line, a hint, and any individual problems."""
        from agent.base.journald import is_journal, with_priority

        hint = default_hint(error)
        if isinstance(error, SocketMissing) and not (self._socket or self._config):
            from agent.cli.running_demo import with_demo_hint

            hint = with_demo_hint(hint)
        text = f"pathmesh: {printable_line(error.message)}" + (f"\n  step: {printable_line(hint)}" if hint else "")
        text = self.pastable(text)
        self.message(with_priority("error", text) if is_journal() else text)
        problems = error.problems if isinstance(error, ApiError) else _text_problems(error)
        for problem in problems[1:]:  # the error's own message is that of the first
            if any(problem.get(field) != problems[0].get(field) for field in ("line", "message")):
                self.problem(problem)


def _echo(message: str | bytes, *, nl: bool = True, err: bool = False, color: bool | None = None) -> None:
    """Print through click, which fixes streams that are set to ASCII. click is imported lazily: see `agent.cli.fast_status`."""
    import click

    click.echo(message, nl=nl, err=err, color=color)


def _text_problems(error: PathmeshError) -> list[dict[str, object]]:
    """Return the issues of a locally parsed text in the API's format for problems."""
    return [{"message": str(issue), "line": issue.line, "column": issue.column} for issue in getattr(error, "issues", ())]


def _utf8(text: str) -> bytes:
    """Encode a document as UTF-8, which files and programs expect whatever the terminal's encoding."""
    return text.encode("utf-8", "backslashreplace")


def _should_color(override: bool | None, is_terminal: bool) -> bool:
    return is_terminal and not os.environ.get("NO_COLOR") and os.environ.get("TERM") != "dumb" if override is None else override
