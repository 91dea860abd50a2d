"""Spans: the periods in which an incident did one kind of harm to some LUNs of one node. All exact figures are derived from them.

A span is a stored format: append fields only, with defaults. Its LUNs are a bit mask, because a port's outage has hundreds of spans with
thousands of LUNs each.
"""

import math
from collections.abc import Iterable, Mapping, Sequence
from functools import cache

from msgspec import Struct
from msgspec.structs import replace

Interval = tuple[float, float]


class Span(Struct, array_like=True, gc=False):
    """Observed time with unchanged harm. `start` and `end` are seconds from the start of the incident."""

    start: float
    end: float
    node: str
    luns: str = "0"
    """A hexadecimal mask. Bit N stands for the Nth key of `Incident.luns`."""
    guests: tuple[str, ...] = ()
    """The keys of the guests that used these LUNs on the node."""
    paths_left: int | None = None
    is_error: bool = False
    is_stopped: bool = False
    """Whether I/O was queued or failed."""
    of_subject: bool = True
    """False while only a precursor or a remainder of the incident's subject was down."""
    is_open: bool = False
    """Whether the harm has not been seen to end."""
    borders_gap: bool = False
    """Whether the node was unobserved directly before or after the span, so that the harm may have lasted longer."""

    @property
    def mask(self) -> int:
        return int(self.luns, 16)


def positions(luns: Iterable[str]) -> dict[str, int]:
    """Return the bit of each LUN in this order."""
    return {lun: position for position, lun in enumerate(luns)}


def mask_of(luns: Iterable[str], bits: Mapping[str, int]) -> int:
    """Return the mask of those LUNs that have a bit."""
    mask = 0
    for lun in luns:
        if lun in bits:
            mask |= 1 << bits[lun]
    return mask


def copied(spans: Iterable[Span], old_luns: Sequence[str], new_luns: Sequence[str], delay: float = 0.0) -> list[Span]:
    """Return copies for an incident that has other LUNs, or that began `delay` seconds earlier."""
    bits, keeps_order = positions(new_luns), new_luns[: len(old_luns)] == old_luns

    @cache
    def translate(luns: str) -> str:
        if keeps_order:
            return luns
        digits = reversed(f"{int(luns, 16):b}")
        return f"{mask_of((lun for lun, digit in zip(old_luns, digits, strict=False) if digit == '1'), bits):x}"

    return [replace(span, start=span.start + delay, end=span.end + delay, luns=translate(span.luns)) for span in spans]


def union(intervals: Iterable[Interval]) -> list[Interval]:
    """Return the same time as disjoint intervals, in order."""
    merged: list[Interval] = []
    for start, end in sorted(intervals):
        if merged and start <= merged[-1][1]:
            merged[-1] = (merged[-1][0], max(merged[-1][1], end))
        else:
            merged.append((start, end))
    return merged


def length(intervals: Iterable[Interval]) -> float:
    """Return the seconds that the intervals cover. Time in which they overlap counts once."""
    seconds = 0.0
    covered_until = -math.inf
    for start, end in sorted(intervals):
        if end > covered_until:
            seconds += end - (start if start > covered_until else covered_until)
            covered_until = end
    return seconds


def times(spans: Iterable[Span]) -> list[Interval]:
    """Return the time that the spans cover."""
    return union((span.start, span.end) for span in spans)
