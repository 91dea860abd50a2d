"""Types of command-line parameters that several commands use."""

import math
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import TYPE_CHECKING, Any

import click

from store.durations import parse_seconds

if TYPE_CHECKING:
    _NumberType = click.ParamType[float]
else:
    _NumberType = click.ParamType  # generic only since click 8.4

FOREVER = "forever"


class Duration(_NumberType):
    """A duration: seconds, or numbers with the units w, d, h, m, s, largest first.

    Without `bounds`, it must be positive. It is an `int` unless `fractions` are allowed. If `endless`, `forever` gives infinity.
    """

    name = "duration"

    def __init__(self, bounds: tuple[float, float] | None = None, *, fractions: bool = False, endless: bool = False) -> None:
        self.bounds = bounds
        self.fractions = fractions
        self.endless = endless

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> float:
        text = str(value).strip()
        if self.endless and text == FOREVER:
            return math.inf
        seconds = parse_seconds(text)
        if seconds is None or (self.bounds is None and seconds <= 0):
            self.fail(f"{text!r} is not a valid duration (examples: 90s, 15m, 1h30m, 7d)", param, ctx)
        if self.bounds is not None:
            shortest, longest = self.bounds
            if not shortest <= seconds <= longest:
                self.fail(f"{text!r} is not between {shortest:g} and {longest:g} seconds", param, ctx)
        if self.fractions:
            return seconds
        if seconds != int(seconds):
            self.fail(f"{text!r} is not a whole number of seconds", param, ctx)
        return int(seconds)


class Expiry(Duration):
    """The length of a maintenance: a duration, or `never`, which gives infinity."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> float:
        return math.inf if str(value).strip() == "never" else super().convert(value, param, ctx)


class FlagWithValue(click.Option):
    """An option that is written as `--wait` or `--wait=2m`. It never takes the next argument, which may be a name such as `0d`."""

    def __init__(self, *args: Any, bare_value: str, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.bare_value = bare_value

    def get_help_record(self, ctx: click.Context) -> tuple[str, str] | None:
        record = super().get_help_record(ctx)
        return record and (f"{self.opts[0]}[={self.metavar}]", record[1])


def with_bare_values(args: Iterable[str], params: Iterable[click.Parameter]) -> Iterator[str]:
    """Yield the arguments, with its value attached to each bare `FlagWithValue`."""
    options = {name: param for param in params if isinstance(param, click.Option) for name in param.opts}
    words = iter(args)
    for word in words:
        option = options.get(word)
        if isinstance(option, FlagWithValue):
            yield f"{word}={option.bare_value}"
            continue
        yield word
        if word == "--":
            yield from words
        elif option is not None and not option.is_flag:
            yield from islice(words, option.nargs)


def single_value(ctx: click.Context, param: click.Parameter, values: Sequence[str]) -> str | None:
    """Reject a repeated or empty option. click would use only the last value, and the user would assume that both were checked."""
    if len(values) > 1 or not all(value.strip() for value in values):
        raise click.BadParameter("specify exactly one name")
    return values[0] if values else None
