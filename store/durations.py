"""Parsing of durations such as `90` and `1h30m`, and their format on screens and in messages."""

import math
import re

_WITH_UNITS = re.compile(r"(?:(\d+)w)?(?:(\d+)d)?(?:(\d+)h)?(?:(\d+)m)?(?:(\d+)s)?")
_UNIT_SECONDS = (604800, 86400, 3600, 60, 1)
_SHOWN_UNITS = ((86400, "d"), (3600, "h"), (60, "min"), (1, "s"))


def parse_seconds(text: str) -> float | None:
    """Return the seconds in `90` or `1h30m`, or None. NaN passes every range check and no timer accepts infinity, so both give None."""
    match = _WITH_UNITS.fullmatch(text)
    try:
        if text and match:
            seconds = sum(float(count or 0) * unit for count, unit in zip(match.groups(), _UNIT_SECONDS, strict=True))
        else:
            seconds = float(text)
    except ValueError:
        return None
    return seconds if math.isfinite(seconds) else None


def format_duration(seconds: float) -> str:
    """Format a measured time in its largest unit and the next one, rounded down: `42 s`, `3 min 20 s`, `2 h`.

    `formatAge` in the web page's strings.js gives the same text.
    """
    rest = max(0, int(seconds))
    parts: list[str] = []
    for size, unit in _SHOWN_UNITS:
        count, rest = divmod(rest, size)
        if count or parts:
            parts.append(f"{count} {unit}" if count else "")
    return " ".join(parts[:2]).strip() or "0 s"
