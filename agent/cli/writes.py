"""What all writes share: `--digest`, `--reason`, `--dry-run`, the way of a digest, and how the outcome is told.

A write names the digest it was made from. Without --digest the command reads the document, changes it and writes with the digest it
read; it never repeats a refused write, because what was refused was made from a state that is gone.
"""

import os
import re
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import wraps
from http import HTTPStatus
from typing import Any, NamedTuple, TypeVar

import click

from agent.cli.base import Misuse, WholeNumber, exits
from agent.cli.client import AgentClient, quoted
from agent.cli.console import Console
from agent.cli.errors import ApiError
from agent.cli.output import one_line, short
from store.booleans import bare
from store.errors import ConflictError, UsageError, listed
from store.limits import limit
from store.text_bounds import check_length
from store.text_decoding import InvalidText, OwnWords, read_text

F = TypeVar("F", bound=Callable[..., Any])

WWIDS = "/v1/config/wwids"
STORAGES = "/v1/config/storages"
DEFAULTS = "/v1/config/defaults"
EDITS = "/v1/config/edits"
OVERRIDES = "/v1/overrides"

_TEXT_REFUSED = (HTTPStatus.BAD_REQUEST, HTTPStatus.REQUEST_ENTITY_TOO_LARGE, HTTPStatus.UNPROCESSABLE_ENTITY)

_ISSUES_NAMED = 10
MOST_NAMED = 50
"""So many LUNs that a write takes away or changes are told by name; with --verbose all are."""

DIGEST_CHARS = 64
_DIGEST = re.compile(r"[0-9a-f]{8,64}")
"""Eight digits or more do not fit another state by chance."""

_DURATION = re.compile(r"(?:(\d+)w)?(?:(\d+)d)?(?:(\d+)h)?(?:(\d+)m)?(?:(\d+)s)?")
_UNIT_SECONDS = (604800, 86400, 3600, 60, 1)


class Write(NamedTuple):
    """How a write is meant: from which state, why, and whether it is one at all."""

    digest: str | None
    reason: str | None
    dry_run: bool

    @property
    def query(self) -> dict[str, str | None]:
        """The query parameters of a write that carries no JSON body."""
        return {"reason": self.reason, "dry_run": "true" if self.dry_run else None}

    def body(self, **content: Any) -> dict[str, Any]:
        """A JSON body with the reason in it."""
        return {**content, "reason": self.reason} if self.reason else content

    @property
    def flags(self) -> dict[str, str | None]:
        """The query parameters of a write whose JSON body carries the reason."""
        return {"dry_run": "true" if self.dry_run else None}


class Duration(WholeNumber):
    """A duration: seconds, or numbers with the units w, d, h, m, s, largest first."""

    name = "duration"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> int:
        if isinstance(value, int):
            return value
        text = str(value).strip()
        if text.isascii() and text.isdigit():
            seconds = int(text)
        else:
            found = _DURATION.fullmatch(text)
            seconds = sum(int(n or 0) * unit for n, unit in zip(found.groups(), _UNIT_SECONDS, strict=True)) if found else 0
        if seconds <= 0:
            self.fail(f"{text!r} is no duration: write it like 90s, 15m, 1h30m, 7d", param, ctx)
        return seconds


def write_options(command: F) -> F:
    """Give a command the options of a write, handed to it as one `write` argument."""

    @digest_option
    @click.option("--reason", metavar="TEXT", help="Why, for the history.")
    @click.option("--dry-run", is_flag=True, help="Validate and show the difference, write nothing.")
    @wraps(command)
    def with_write(*args: Any, digest: str | None, reason: str | None, dry_run: bool, **more: Any) -> Any:
        return command(*args, write=Write(digest, reason, dry_run), **more)

    return with_write  # type: ignore[return-value]


def _digest(ctx: click.Context, param: click.Parameter, value: str | None) -> str | None:
    if value is None:
        return None
    text = bare(value).lower()
    if not _DIGEST.fullmatch(text):
        raise click.BadParameter(f"{value!r} is no digest: 8 or more hexadecimal digits, as `pathmesh status` shows it", ctx, param)
    return text


def digest_option(command: F) -> F:
    """Give a command the option --digest, which the API knows as If-Match."""
    told = "Only if the configuration still has this digest, whole or as `status` shows it."
    return click.option("digest", "--digest", "--if-match", metavar="D", callback=_digest, help=told)(command)


def digest_for(client: AgentClient, write: Write, read: str = DEFAULTS) -> str:
    """The digest to write with: the one given, else the one of the document that `read` shows now. Raises ConflictError as `guarding`."""
    return guarding(write, lambda: str(client.get(read)["digest"]))


def guarding(write: Write, present: Callable[[], str]) -> str:
    """The whole digest to write with: the one given, which the agent judges, else the `present` one.

    One that was given cut short, as people are shown it, must be the beginning of the present one: ConflictError if it is not.
    """
    if write.digest is not None and len(write.digest) == DIGEST_CHARS:
        return write.digest
    whole = present()
    if write.digest is not None and not whole.startswith(write.digest):
        raise _stale(write.digest, whole)
    return whole


def check_digest(client: AgentClient, write: Write, read: str = DEFAULTS) -> None:
    """Refuse a write whose --digest is not that of `read` now, for addresses that are guarded by something else.

    Raises ConflictError; without --digest nothing is read.
    """
    if write.digest is not None:
        present = str(client.get(read)["digest"])
        if not present.startswith(write.digest):
            raise _stale(write.digest, present)


def _stale(given: str, present: str) -> ConflictError:
    message = f"the configuration changed since it was read: its digest was {short(given)}, and is {short(present)} now"
    return ConflictError(message, code="stale-digest")


def assignments(words: tuple[str, ...]) -> dict[str, str]:
    """`k=v` words as options; names may be written with `_`. Raises Misuse for a word that is none."""
    options: dict[str, str] = {}
    for word in words:
        name, equals, value = word.partition("=")
        value = value.lstrip() if name.endswith(" ") else value  # `comment = x` in quotes, as files have it
        name = option_name(name)
        if not equals or not name:
            raise Misuse(f"{word!r} is no assignment: expected OPTION=VALUE")
        if not value:
            raise Misuse(f"{word!r} has no value: an option is removed with `unset` or --delete")
        if name in options:
            raise Misuse(f"option {name!r} is given twice")
        options[name] = value
    return options


def option_name(name: str) -> str:
    """The canonical spelling of a configuration option."""
    return name.strip().replace("_", "-")


def section_path(base: str, name: str) -> str:
    """The address of one section."""
    return f"{base}/{quoted(name)}"


def report(console: Console, answer: Mapping[str, Any], *, what: str = "") -> None:
    """Tell the outcome of a write: the body as JSON or TSV, else the difference of a dry run and one line on standard error."""
    if console.output == "json":
        console.json(answer)
        return
    console.remarks(answer.get("warnings") or ())
    diff = str(answer.get("diff") or "")
    changed = [str(key) for key in answer.get("changed") or ()]
    if console.output == "tsv":
        header = ("dry_run", "edit", "digest", "overrides_digest", "changed")
        dry = "true" if answer.get("dry_run") else "false"
        row = [str(answer.get(name) or "") for name in ("edit", "digest", "overrides_digest")]
        console.table(header, [(dry, *row, ",".join(changed))])
    elif answer.get("dry_run"):
        console.diff(diff)
        console.say("dry run: this would change it, nothing was written" if diff or changed else "dry run: nothing would change")
    elif answer.get("edit") is None:
        console.say("nothing to change")
    else:
        if console.verbose:
            console.diff(diff)
        named = what or ", ".join(changed[:5]) + (f" and {len(changed) - 5} more" if len(changed) > 5 else "")
        digest = answer.get("overrides_digest" if changed == ["overrides"] else "digest")  # the one that guards the next write
        count = len(answer.get("edits") or ())
        edit = f"edit {edit_text(answer['edit'])}" if count < 2 else f"{count} edits, the last is {edit_text(answer['edit'])}"
        console.say(f"changed {named} ({edit}, digest {short(digest)})")


def told_first(console: Console, write: Write, send: Callable[[Write], dict[str, Any]], *, ask: bool = True) -> dict[str, Any]:
    """Do a write after a dry run of it: the LUNs that it takes away or changes are told before.

    At a terminal it is asked whether that is meant, if any LUN goes; not (`ask`) if the user named them. Raises click.Abort for a no.
    """
    trial = send(write._replace(dry_run=True))
    lost = any(lun["becomes"] != "changed" for lun in trial.get("luns") or ())
    asks = ask and lost and not write.dry_run and interactive()
    tell_luns(console, trial, asks=asks)
    if write.dry_run:
        return trial
    if asks and not click.confirm("Write this?", default=True, err=True):
        raise click.Abort
    return send(write)


def tell_luns(console: Console, answer: Mapping[str, Any], *, asks: bool = False) -> None:
    """Tell on standard error which LUNs a write removes, disables and changes; with --quiet too if a question follows (`asks`)."""
    luns = answer.get("luns") or ()
    for becomes, verb in (("changed", "changes"), ("disabled", "disables"), ("removed", "removes")):
        named = [str(lun["wwid"]) + (f" ({lun['alias']})" if lun.get("alias") else "") for lun in luns if lun["becomes"] == becomes]
        if named and (asks or not console.quiet):
            names = listed(named, len(named) if console.verbose else MOST_NAMED)
            click.echo(one_line(f"{verb} {len(named)} LUN{'s' if len(named) > 1 else ''}: {names}"), err=True)


def interactive() -> bool:
    """Whether a person can be asked."""
    return sys.stdin.isatty() and sys.stderr.isatty()


def edit_text(edit: Any) -> str:
    """An edit's dot with its actor cut short."""
    actor, colon, counter = str(edit).partition(":")
    return f"{actor[:8]}{colon}{counter}"


def read_document(source: str, own_words: OwnWords) -> str:
    """The text of a file, or of standard input for `-`. Raises Misuse when it cannot be read."""
    try:
        return read_text(read_bytes(source), own_words)
    except InvalidText as error:
        raise Misuse(f"{source_name(source)}: {listed([str(issue) for issue in error.issues], _ISSUES_NAMED)} ({error.hint})") from None


def read_bytes(source: str) -> bytes:
    """What is in a file, or in standard input for `-`.

    Raises Misuse when it cannot be read, UsageError `request-too-large` if it is longer than any text that the agent takes.
    """
    from pathlib import Path

    most = 2 * limit("document_request_bytes") + 2  # UTF-16 takes twice the room, and a mark
    if not source:
        raise Misuse("the name of the file is empty")
    try:
        if source == "-":
            data = sys.stdin.buffer.read(most + 1)
        else:
            with Path(source).open("rb") as stream:
                data = stream.read(most + 1)
    except OSError as error:
        raise Misuse(f"{source_name(source)}: {error.strerror}") from None
    try:
        check_length(data, most)
    except InvalidText as error:
        message = f"{source_name(source)}: more than {most:,} bytes were read up to line {error.issues[0].line}"
        raise UsageError(f"{message}: the file is too long, or never ends", code="request-too-large", hint=error.hint) from None
    return data


def names_nothing(source: str) -> bool:
    """Whether a FILE argument is the name for nothing at all. Only the name counts: any other source that is empty may be a mistake."""
    return source == os.devnull


def source_name(source: str) -> str:
    """How a FILE argument is called in messages."""
    return "standard input" if source == "-" else source


def in_file(problem: Mapping[str, Any], source: str) -> dict[str, Any]:
    """A problem of a text as one of a file: its place is `FILE:LINE:COLUMN`, as compilers write it."""
    line, column = int(problem.get("line") or 0), int(problem.get("column") or 0)
    place, message = source_name(source), str(problem.get("message") or "")
    if line:
        place += f":{line}:{column}" if column else f":{line}"
        message = message.removeprefix(f"line {line}, column {column}: ").removeprefix(f"line {line}: ")
    return {**problem, "key": place, "option": None, "message": message}


@contextmanager
def naming(source: str) -> Iterator[None]:
    """Name the file in the message of a refusal that is about its text; a stale digest or an open conflict is not."""
    try:
        yield
    except ApiError as error:
        if error.status in _TEXT_REFUSED:
            error.message = f"{source_name(source)}: {error.message}"
            error.problems = [in_file(problem, source) if problem.get("line") else problem for problem in error.problems]
        raise


@contextmanager
def hint_if_exists(command: str) -> Iterator[None]:
    """Name the command that changes what an `add` found there already, in place of the API's hint at its own method."""
    try:
        yield
    except ApiError as error:
        if error.code == "exists":
            error.hint = f"change it with `{command}`"
        raise


@contextmanager
def unless_done(console: Console, answer: Callable[[], Mapping[str, Any]]) -> Iterator[None]:
    """End the command well if the agent says that exactly this was done before. `answer()` is what --json gets then."""
    try:
        yield
    except ApiError as error:
        if error.code != "exists":
            raise
        if console.output == "json":
            console.json({**answer(), "edit": None})
        else:
            console.say(f"nothing to change: {error.message}")
        exits(0)
