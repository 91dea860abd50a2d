"""One run of the command line: the global options, where output and messages go, and the client to the agent."""

import json
import os
import re
import sys
from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from agent.cli.client import AgentClient, Response
from agent.cli.errors import ApiError, default_hint
from agent.cli.output import Cell, aligned, one_line, paint, printable, tsv
from agent.cli.screens.group_warnings import by_kind
from store.errors import PathmeshError

if TYPE_CHECKING:
    from agent.settings.file import Settings

DEFAULT_CONFIG = "/etc/pathmesh/pathmesh.toml"
DEFAULT_SOCKET = "/run/pathmesh/pathmesh.sock"
"""Both repeat a default of the settings, so that a node without a settings file need not load that module."""

DEFAULT_TIMEOUT_SECONDS = 30.0


class Console:
    """What every command gets. `output` is `table`, `json` or `tsv`; `color` None means as the terminal and NO_COLOR say."""

    def __init__(self) -> None:
        self.output = "table"
        self.color: bool | None = None
        self.timeout: float | None = None
        self.quiet = False
        self.verbose = False
        self.socket: str | None = None
        self.config: str | None = None

    # -- the agent -----------------------------------------------------------------------------------------------

    def client(self, timeout: float = DEFAULT_TIMEOUT_SECONDS) -> AgentClient:
        """A client to the agent; `timeout` in seconds holds unless --timeout was given."""
        return AgentClient(self._socket_path(), self.timeout or timeout)

    def get(self, path: str, query: Mapping[str, str | None] | None = None) -> Any:
        """The JSON body of one GET."""
        return self.client().get(path, query)

    def settings(self) -> "Settings":
        """This node's settings; raises PathmeshError for a file that is wrong."""
        from pathlib import Path

        from agent.settings.file import load

        return load(Path(self.config) if self.config else None)

    def _socket_path(self) -> str:
        if self.socket:
            return self.socket
        if self.config is None and not os.access(DEFAULT_CONFIG, os.F_OK):
            return DEFAULT_SOCKET
        return str(self.settings().api.socket)

    # -- standard output: results --------------------------------------------------------------------------------

    @property
    def colors(self) -> bool:
        """Whether results on standard output are coloured."""
        return _colors(self.color, sys.stdout.isatty())

    @property
    def size(self) -> os.terminal_size:
        """The columns and lines that results have room in: as COLUMNS and LINES say, else the terminal's, else 80 by 24."""
        from shutil import get_terminal_size

        return get_terminal_size()

    def paint(self, text: str, role: str) -> str:
        """`text` in the colour of a state or role, if results are coloured."""
        return paint(text, role) if self.colors else text

    def lines(self, lines: Iterable[str]) -> None:
        """Print result lines."""
        for line in lines:
            if sys.stdout.encoding == "utf-8":
                sys.stdout.write(line + "\n")
                sys.stdout.flush()
            else:
                _echo(line, color=True)

    def text(self, text: str) -> None:
        """Print a document as it is, in UTF-8; on a terminal its control characters are made visible."""
        nl = bool(text) and not text.endswith("\n")
        if sys.stdout.isatty():
            _echo("\n".join(printable(line) for line in text.expandtabs().split("\n")), nl=nl, color=True)
        else:
            _echo(_utf8(text), nl=nl)

    def diff(self, text: str) -> None:
        """Print a unified diff, coloured on a terminal."""
        for line in text.splitlines():
            role = {"+": "healthy", "-": "failed", "@": "dim"}.get(line[:1], "")
            _echo(self.paint(printable(line.expandtabs()), role) if self.colors else line, color=True)

    def json(self, body: Any) -> None:
        """Print a JSON body: indented on a terminal, on one line elsewhere."""
        if sys.stdout.isatty():
            _echo(json.dumps(body, indent=2, ensure_ascii=False))
        else:
            _echo(_utf8(json.dumps(body, ensure_ascii=False)))

    def json_bytes(self, response: Response) -> None:
        """Print the body of a response as JSON, without decoding it when nobody looks at it."""
        if sys.stdout.isatty():
            self.json(response.json())
        else:
            sys.stdout.buffer.write(response.body.rstrip(b"\n") + b"\n")
            sys.stdout.flush()

    def table(self, header: Sequence[str], rows: Sequence[Sequence[Cell]], *, empty: str = "") -> None:
        """Print rows as an aligned table or as TSV; `empty` is the message for no rows at all."""
        if self.output == "tsv":
            self.lines(tsv(header, rows))
        elif rows:
            self.lines(aligned(header, rows, color=self.colors))
        elif empty:
            self.say(empty)

    # -- standard error: messages --------------------------------------------------------------------------------

    def say(self, message: str) -> None:
        """A message for people, unless --quiet."""
        if not self.quiet:
            _echo(one_line(message), err=True)

    def problem(self, problem: Mapping[str, Any]) -> None:
        """One problem as the API gives it: severity, key, option, message, and its hint on a line of its own."""
        head, hint = problem_text(problem)
        severity = str(problem.get("severity") or "error")
        color = _colors(self.color, sys.stderr.isatty())
        _echo((paint(severity, severity) if color else severity) + head, err=True, color=True)
        if hint:
            _echo(f"  hint: {hint}", err=True)

    def remarks(self, problems: Iterable[Mapping[str, Any]]) -> None:
        """What is said of a write that is not refused: warnings before notes, and one line a kind."""
        for problem in by_kind(({"severity": "warning", **each} for each in problems), verbose=self.verbose):
            self.problem(problem)

    def error(self, error: PathmeshError) -> None:
        """The error that ends the command: one line, the single problems if there are any, and a hint."""
        from agent.journald import is_journal, with_priority

        hint = default_hint(error)
        text = f"pathmesh: {one_line(error.message)}" + (f"\n  hint: {one_line(hint)}" if hint else "")
        _echo(with_priority("error", text) if is_journal() else text, err=True)
        for problem in error.problems if isinstance(error, ApiError) else _issues(error):
            if str(problem.get("message")) not in error.message:
                self.problem(problem)


def _echo(message: str | bytes, *, nl: bool = True, err: bool = False, color: bool | None = None) -> None:
    """Print by click, which mends a stream that is set to ASCII. It is loaded only here: see `agent.cli.fast_status`."""
    import click

    click.echo(message, nl=nl, err=err, color=color)


def _issues(error: PathmeshError) -> list[dict[str, Any]]:
    """What is wrong with a text that was read here, as the API would tell it."""
    return [{"message": str(issue), "line": issue.line, "column": issue.column} for issue in getattr(error, "issues", ())]


def problem_text(problem: Mapping[str, Any]) -> tuple[str, str]:
    """`: place: message` and the hint of a problem, each on one line; a message that names its place needs no other."""
    message = str(problem.get("message") or problem.get("code") or "")
    named = _names_place(message, str(problem.get("key") or ""))
    place = "" if named else " ".join(str(problem[part]) for part in ("key", "option") if problem.get(part))
    return one_line(f": {place}: {message}" if place else f": {message}"), one_line(str(problem.get("hint") or ""))


def _utf8(text: str) -> bytes:
    """A document as files and programs take it: they are UTF-8, whatever the terminal speaks."""
    return text.encode("utf-8", "backslashreplace")


def _names_place(message: str, key: str) -> bool:
    """Whether a message says itself which section it is about: a LUN or a storage anywhere, another key where it begins."""
    kind, slash, name = key.partition("/")
    if slash and kind in ("wwid", "storage"):
        title = rf"(?:storage |storage/){re.escape(name)}" if kind == "storage" else re.escape(name)
        return re.search(rf"(?<![\w.-]){title}(?![\w-])", message) is not None
    return bool(key) and message.startswith(f"{key}:")


def _colors(wanted: bool | None, terminal: bool) -> bool:
    return terminal and not os.environ.get("NO_COLOR") and os.environ.get("TERM") != "dumb" if wanted is None else wanted
