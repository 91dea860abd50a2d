"""`--watch`: a result again and again, in place on a terminal, else once for each change."""

import sys
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Any, TypeVar

import click

from agent.cli.console import Console
from agent.cli.errors import AgentUnreachable, ApiError
from agent.cli.output import Cell, aligned, clipped, one_line

F = TypeVar("F", bound=Callable[..., Any])
Seen = TypeVar("Seen")

CLEAR, HOME, CLEAR_LINE, CLEAR_BELOW = "\x1b[2J", "\x1b[H", "\x1b[K", "\x1b[0J"
WRAP_OFF, WRAP_ON = "\x1b[?7l", "\x1b[?7h"
_CLOCKS = frozenset({"age_seconds", "generated", "observed_at"})


def _number(ctx: click.Context, param: click.Parameter, value: float) -> float:
    if str(value) == "nan":  # it passes every range
        raise click.BadParameter("'nan' is no number", ctx, param)
    return value


def watch_options(command: F) -> F:
    """Give a command --watch and --interval."""
    watching = click.option("--watch", is_flag=True, help="Show it again and again, in place on a terminal, until Ctrl-C.")
    interval = click.option(
        "--interval",
        type=click.FloatRange(0.1, 86_400),
        default=2.0,
        show_default=True,
        metavar="SECONDS",
        callback=_number,
        help="How often --watch looks.",
    )
    return watching(interval(command))


def keep_showing(
    console: Console, interval: float, look: Callable[[], Seen], show: Callable[[Seen], None], frame: Callable[[Seen, int], Iterable[str]]
) -> None:
    """Show what `look` finds until Ctrl-C. An agent that goes away after the first answer is waited for.

    `show` prints it as without --watch; `frame` gives its lines for a terminal that has room for so many.
    """
    looks = _looks(look(), look, interval)
    with suppress(KeyboardInterrupt):
        if console.output == "table" and sys.stdout.isatty():
            _in_place(console, looks, frame)
        else:
            _each_change(console, looks, show)


def show_list(
    console: Console,
    interval: float | None,
    look: Callable[[], Seen],
    header: Sequence[str],
    rows: Callable[[Seen], Sequence[Sequence[Cell]]],
    *,
    empty: str,
    below: Callable[[Seen], Sequence[str]] = lambda _: (),
) -> None:
    """Show what `look` finds as JSON, or its `rows` as a table; with an `interval` until Ctrl-C. `empty` is said of no rows.

    `below` returns the lines of a second table, which is left out of TSV output.
    """

    def show(seen: Seen) -> None:
        if console.output == "json":
            console.json(seen)
        elif console.output == "table" and below(seen):
            console.lines(frame(seen, 0))
        else:
            console.table(header, rows(seen), empty=empty)

    def frame(seen: Seen, _: int) -> list[str]:
        first, second = aligned(header, found, color=console.colors) if (found := rows(seen)) else [], below(seen)
        return [*first, *([""] if first and second else []), *second] or [empty]

    if interval is None:
        show(look())
    else:
        keep_showing(console, interval, look, show, frame)


def _looks(seen: Seen, look: Callable[[], Seen], interval: float) -> Iterator[tuple[Seen, str]]:
    """The last answer, and why there is no newer one."""
    fault = ""
    while True:
        yield seen, fault
        time.sleep(interval)
        try:
            seen, fault = look(), ""
        except (AgentUnreachable, ApiError) as error:
            if isinstance(error, ApiError) and error.status < 500:
                raise
            fault = one_line(error.message)


def _in_place(console: Console, looks: Iterable[tuple[Seen, str]], frame: Callable[[Seen, int], Iterable[str]]) -> None:
    """Draw each frame over the last one; what does not fit the screen is counted, so that nothing scrolls."""
    at = ""
    try:
        click.echo(WRAP_OFF + CLEAR, nl=False, color=True)
        for seen, fault in looks:
            width, height = console.size
            room = max(height, 4) - 2
            lines = list(frame(seen, room))
            if len(lines) > room:
                lines[room - 1 :] = [f"and {len(lines) - room + 1} more lines"]
            at = at if fault else time.strftime("%H:%M:%S")
            lines.append(console.paint(f"OLD, as of {at}: {fault}", "failed") if fault else f"{at}, Ctrl-C ends")
            # Cleared first: after a line that fills the screen, clearing would take its last letter.
            click.echo(HOME + "".join(f"{CLEAR_LINE}{clipped(line, width)}\n" for line in lines) + CLEAR_BELOW, nl=False, color=True)
    finally:
        click.echo(WRAP_ON, nl=False, color=True)


def _each_change(console: Console, looks: Iterable[tuple[Seen, str]], show: Callable[[Seen], None]) -> None:
    shown, told = None, ""
    for seen, fault in looks:
        if fault != told:
            console.say(f"{fault}; trying again" if fault else "the agent answers again")
            told = fault
        if (content := _timeless(seen)) != shown:
            console.lines([""] if shown is not None and console.output == "table" else [])
            show(seen)
            sys.stdout.flush()
            shown = content


def _timeless(value: Any) -> Any:
    """A document without what changes by time alone."""
    if isinstance(value, dict):
        return {name: _timeless(each) for name, each in value.items() if name not in _CLOCKS}
    return [_timeless(each) for each in value] if isinstance(value, list | tuple) else value
