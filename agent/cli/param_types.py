"""Types of command-line parameters that several commands use."""

import math
from collections.abc import Iterable, Iterator
from itertools import islice
from typing import TYPE_CHECKING, Any

import click

if TYPE_CHECKING:
    IntParamType = click.ParamType[int]
else:
    IntParamType = click.ParamType  # generic only since click 8.4


class Seconds(click.FloatRange):
    """A duration within a range. It rejects NaN, which passes every range check, and infinity, which no timer accepts."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        seconds = super().convert(value, param, ctx)
        if not math.isfinite(seconds):
            self.fail(f"{value!r} is not a number of seconds", param, ctx)
        return seconds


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
