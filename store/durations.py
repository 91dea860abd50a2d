"""Parsing of durations such as `90` and `1h30m`."""

import math
import re

_WITH_UNITS = re.compile(r"(?:(\d+)w)?(?:(\d+)d)?(?:(\d+)h)?(?:(\d+)m)?(?:(\d+)s)?")
_UNIT_SECONDS = (604800, 86400, 3600, 60, 1)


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
