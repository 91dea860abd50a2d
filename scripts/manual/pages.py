"""The parser that turns a page of the manual into steps.

A `console` block contains commands and their output. A command follows a prompt (`n1# ` or `$ `). It continues on lines that start with
`> `, after a trailing backslash, and to the end of a here-document.

An HTML comment that starts with `test:` contains, on one line or several:

    n3# COMMAND                      a hidden step, optionally followed by its output, as in a console block
    exit 4                           the last command of the next console block (or the next hidden step) exits with this status
    retry                            the commands of the next console block (or the next hidden step) only read, and may be repeated
    any order                        the next console block shows lines and numbered items whose order differs between runs
    skip REASON                      the next console block is not run
    write n1 PATH                    the next fenced block becomes this file
    append n1 PATH                   the next fenced block is appended to this file
    output of n1# COMMAND            the next fenced block shows the output of COMMAND, which only reads
    replace TEXT with n1# COMMAND    in later commands, TEXT stands for the output of COMMAND
"""

import re
import shlex
import textwrap
from dataclasses import dataclass, field
from pathlib import Path

ROOT = Path(__file__).parents[2]
LOCAL = "$"
"""The node of a command with the prompt `$ `."""

_PART = re.compile(r"^(?P<indent> *)(?:```(?P<language>\w*)\n(?P<block>.*?)^ *```$|<!-- test:(?P<comment>.*?)-->)", re.M | re.S)
_PROMPT = re.compile(r"(?:(?P<node>[a-z][a-z0-9]*)#|\$) (?P<command>.+)")
_HERE_DOCUMENT = re.compile(r"(?<!<)<<-?\s*['\"]?(\w+)['\"]?")
_DIRECTIVE = re.compile(
    r"exit (?P<status>\d+)|(?P<retry>retry)|(?P<any_order>any order)|skip (?P<skip>.+)|(?P<mode>write|append) (?P<node>\S+) (?P<path>\S+)"
    r"|output of (?P<shown>.+)|replace (?P<placeholder>.+?) with (?P<source>.+)"
)
_READ_COMMAND = re.compile(
    r"(cat|curl|grep|jq|ls|test|multipath -ll)( |$)|pathmesh (check|conflicts|doctor|matrix|status|config (history|rollout|show)"
    r"|key status|lun (ls|scan|show)|(member|node) (ls|maps|reach)|san (audit|ls|ok-to-stop(?!.*--after))|storage (ls|status)"
    r"|task (ls|show))( |$|;)"
)


class PageError(AssertionError):
    """A page is malformed, or one of its commands does not behave as the page says."""


@dataclass
class Step:
    """One command of a page."""

    node: str
    command: str
    line: int
    """The number of the prompt's line, counted from 1."""
    output_line: int
    """The number of the line after the command."""
    expected: list[str] = field(default_factory=list)
    """The output that the page shows. If the page shows none, any output is accepted."""
    indent: str = ""
    status: int = 0
    retry: bool = False
    any_order: bool = False
    hidden: bool = False
    skip: str = ""
    """The reason why the command is not run."""
    placeholder: str = ""
    """The text that this command's output replaces in later commands."""


@dataclass(frozen=True)
class Excerpt:
    """A page, or its part from the heading `start` to the heading `end`. The parts of one page can need different hosts.

    `page` is relative to the repository. Without `start` the excerpt begins at the top, and without `end` it runs to the bottom.
    """

    page: str | Path
    start: str = ""
    end: str = ""

    @property
    def path(self) -> Path:
        return ROOT / self.page

    @property
    def name(self) -> str:
        """A short name for the ID of a test."""
        return "-".join([self.path.stem, *re.findall(r"\w+", self.start.lower())])

    def steps(self) -> list[Step]:
        """Return the excerpt's steps, with the page's line numbers. Raises PageError if a heading is missing or a block is malformed."""
        lines = self.path.read_text().split("\n")
        begin = self._find(lines, self.start, 0) if self.start else 0
        end = self._find(lines, self.end, begin) if self.end else None
        return parse("\n" * begin + "\n".join(lines[begin:end]))

    def _find(self, lines: list[str], heading: str, first: int) -> int:
        if heading not in lines[first:]:
            raise PageError(f"{self.page} has no heading {heading!r} from line {first + 1} on")
        return lines.index(heading, first)


def pages_with_commands() -> list[str]:
    """Return the pages that tests must run, relative to the repository."""
    paths = [ROOT / "README.md"]
    for folder in ("getting-started", "how-to", "troubleshooting"):
        paths += ROOT.glob(f"docs/{folder}/*.md")
    return sorted(str(path.relative_to(ROOT)) for path in paths if "```console" in path.read_text())


def commands_in_sentences(text: str) -> list[str]:
    """Return the `pathmesh` commands that a page names outside its blocks."""
    return [" ".join(command.split()) for command in re.findall(r"`(pathmesh\s[^`]+)`", _PART.sub("", text))]


def parse(text: str) -> list[Step]:
    """Return the steps of a page in their order. Raises PageError if a block or a test comment is malformed."""
    steps: list[Step] = []
    pending: dict[str, str] = {}
    for part in _PART.finditer(text):
        line = text.count("\n", 0, part.start()) + 1
        if part["comment"] is not None:
            steps += _parse_comment([row.removeprefix(part["indent"]) for row in part["comment"].split("\n")], line, pending)
        elif "path" in pending:
            operator = ">>" if pending.pop("mode") == "append" else ">"
            command = f"printf %s {shlex.quote(textwrap.dedent(part['block']))} {operator} {pending.pop('path')}"
            steps.append(Step(pending.pop("node"), command, line, line, hidden=True))
        elif "shown" in pending:
            [step] = _parse_commands([pending.pop("shown"), *part["block"].splitlines()], line)
            step.retry = True
            steps += _apply_directives([step], pending)
        elif part["language"] == "console":
            block = _parse_commands([row.removeprefix(part["indent"]) for row in part["block"].splitlines()], line + 1)
            for step in block:
                step.indent = part["indent"]
            steps += _apply_directives(block, pending)
    if pending:
        raise PageError(f"a test comment is not followed by a block: {pending}")
    return steps


def _parse_comment(rows: list[str], first_line: int, pending: dict[str, str]) -> list[Step]:
    """Return the hidden steps of a test comment. Directives for a later block are added to `pending`."""
    rows = [rows[0].strip(), *(row.rstrip() for row in rows[1:])]
    steps: list[Step] = []
    index = 0
    while index < len(rows):
        end = index + 1
        if directive := _DIRECTIVE.fullmatch(rows[index]):
            if directive["placeholder"]:
                steps += _parse_commands([directive["source"]], first_line + index)
                steps[-1].placeholder = directive["placeholder"]
            else:
                pending.update({name: value for name, value in directive.groupdict().items() if value})
        elif rows[index]:
            while end < len(rows) and not _DIRECTIVE.fullmatch(rows[end]):
                end += 1
            commands = _parse_commands("\n".join(rows[index:end]).rstrip().split("\n"), first_line + index)
            steps += _apply_directives(commands[:1], pending) + commands[1:]
        index = end
    for step in steps:
        step.hidden = True
    return steps


def _parse_commands(rows: list[str], first_line: int) -> list[Step]:
    steps: list[Step] = []
    index = 0
    while index < len(rows):
        prompt = _PROMPT.fullmatch(rows[index])
        if prompt:
            command, end = _read_command(prompt["command"], rows, index + 1)
            reads = bool(_READ_COMMAND.match(command))
            steps.append(Step(prompt["node"] or LOCAL, command, first_line + index, first_line + end, retry=reads))
            index = end
        elif steps:
            steps[-1].expected.append(rows[index])
            index += 1
        else:
            raise PageError(f"line {first_line + index}: expected a prompt or a directive: {rows[index]}")
    return steps


def _read_command(command: str, rows: list[str], index: int) -> tuple[str, int]:
    """Add the continuation lines from `rows[index]` on. Return the whole command and the index of the row after it."""
    here_document = _HERE_DOCUMENT.search(command)
    terminator = here_document[1] if here_document else None
    while index < len(rows) and (terminator or command.endswith("\\") or rows[index].startswith("> ")):
        row = rows[index].removeprefix("> ")
        command += "\n" + row
        if row == terminator:
            terminator = None
        index += 1
    return command, index


def _apply_directives(steps: list[Step], pending: dict[str, str]) -> list[Step]:
    steps[-1].status = int(pending.pop("status", 0))
    skip, retry = pending.pop("skip", ""), bool(pending.pop("retry", ""))
    any_order = bool(pending.pop("any_order", ""))
    for step in steps:
        step.skip = skip
        step.any_order = any_order
        step.retry |= retry
    return steps
