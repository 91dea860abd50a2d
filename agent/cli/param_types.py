"""Types of command-line parameters that several commands use."""

import math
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
