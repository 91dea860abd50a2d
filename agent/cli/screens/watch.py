"""The `--watch` option: polls for a result and redraws it in place on a terminal, or otherwise prints it whenever it changes."""

import sys
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Any, TypeVar

import click

from agent.cli.errors import AgentUnreachable, ApiError
from agent.cli.param_types import Duration
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import TableCell, clip_line, printable_line
from agent.cli.terminal.streams import flush_or_stop

_WatchCommand = TypeVar("_WatchCommand", bound=Callable[..., Any])
_Result = TypeVar("_Result")

CLEAR, HOME, CLEAR_LINE, CLEAR_BELOW = "\x1b[2J", "\x1b[H", "\x1b[K", "\x1b[0J"
WRAP_OFF, WRAP_ON = "\x1b[?7l", "\x1b[?7h"
_TIME_FIELDS = frozenset({"age_seconds", "generated", "observed_at"})


def watch_options(command: _WatchCommand) -> _WatchCommand:
    """Add --watch and --interval to a command."""
    watching = click.option("--watch", is_flag=True, help="Refresh the output until you press Ctrl-C. A terminal is updated in place.")
    interval = click.option(
        "--interval",
        type=Duration((0.1, 86_400), fractions=True),
        default="2s",
        show_default=True,
        metavar="D",
        help="The refresh interval for --watch.",
    )
    return watching(interval(command))


def poll_and_show(
    console: Console,
    interval: float,
    fetch: Callable[[], _Result],
    show: Callable[[_Result], None],
    frame: Callable[[_Result, int], Iterable[str]],
) -> None:
    """Poll `fetch` and show its result until Ctrl-C. If the agent goes away after its first answer, wait for it to return.

    `show` prints a result as it would appear without --watch. `frame` returns the lines for a terminal, given how many lines fit.
    """
    polls = _poll(fetch(), fetch, interval)
    with suppress(KeyboardInterrupt):
        if console.output == "table" and sys.stdout.isatty():
            _redraw_in_place(console, polls, frame)
        else:
            _print_changes(console, polls, show)


def show_list(
    console: Console,
    interval: float | None,
    fetch: Callable[[], _Result],
    header: Sequence[str],
    rows: Callable[[_Result], Sequence[Sequence[TableCell]]],
    *,
    empty: str,
    screen: Callable[[_Result], Sequence[str]],
) -> None:
    """Show the result of `fetch` as JSON, as TSV (`header` and `rows`) or as its `screen`. With an `interval`, repeat until Ctrl-C.

    `empty` is the message to show if the screen has no lines.
    """

    def show(result: _Result) -> None:
        if console.output == "json":
            console.json(result)
        elif console.output == "tsv":
            console.table(header, rows(result))
        elif lines := screen(result):
            console.lines(lines)
        else:
            console.info(empty)

    def frame(result: _Result, _: int) -> Sequence[str]:
        return screen(result) or [empty]

    if interval is None:
        show(fetch())
    else:
        poll_and_show(console, interval, fetch, show, frame)


def _poll(result: _Result, fetch: Callable[[], _Result], interval: float) -> Iterator[tuple[_Result, str]]:
    """Yield, once per interval, the latest result and the error message of the last poll (empty if it succeeded)."""
    failure = ""
    while True:
        yield result, failure
        time.sleep(interval)
        try:
            result, failure = fetch(), ""
        except (AgentUnreachable, ApiError) as error:
            if isinstance(error, ApiError) and error.status < 500:
                raise
            failure = printable_line(error.message)


def _redraw_in_place(console: Console, polls: Iterable[tuple[_Result, str]], frame: Callable[[_Result, int], Iterable[str]]) -> None:
    """Draw each frame over the previous one. Lines that do not fit are replaced by a count, so that the screen never scrolls."""
    updated_at = ""
    try:
        click.echo(WRAP_OFF + CLEAR, nl=False, color=True)
        for result, failure in polls:
            width, height = console.size
            max_lines = max(height, 4) - 2
            lines = list(map(console.pastable, frame(result, max_lines)))
            if len(lines) > max_lines:
                lines[max_lines - 1 :] = [f"and {len(lines) - max_lines + 1} more lines"]
            updated_at = updated_at if failure else time.strftime("%H:%M:%S")
            lines.append(
                console.paint(f"OUT OF DATE since {updated_at}: {failure}", "failed")
                if failure
                else f"Updated at {updated_at}. Press Ctrl-C to quit."
            )
            # Clear before writing: clearing after a line of full width would erase its last character.
            click.echo(HOME + "".join(f"{CLEAR_LINE}{clip_line(line, width)}\n" for line in lines) + CLEAR_BELOW, nl=False, color=True)
            flush_or_stop()
    finally:
        click.echo(WRAP_ON, nl=False, color=True)


def _print_changes(console: Console, polls: Iterable[tuple[_Result, str]], show: Callable[[_Result], None]) -> None:
    previous, reported_failure = None, ""
    for result, failure in polls:
        if failure != reported_failure:
            console.info(f"{failure}; trying again" if failure else "reconnected to the agent")
            reported_failure = failure
        if (content := _without_times(result)) != previous:
            console.lines([""] if previous is not None and console.output == "table" else [])
            show(result)
            flush_or_stop()
            previous = content


def _without_times(value: object) -> object:
    """Return a document without the fields that change through the passage of time alone."""
    if isinstance(value, dict):
        return {name: _without_times(item) for name, item in value.items() if name not in _TIME_FIELDS}
    return [_without_times(item) for item in value] if isinstance(value, list | tuple) else value
