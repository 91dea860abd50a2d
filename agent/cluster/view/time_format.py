"""Formatting of timestamps for JSON responses and messages."""

from datetime import UTC, datetime
from functools import lru_cache
from math import isfinite

_LAST_SECOND = 253_402_300_799
"""The end of the year 9999, the latest time that RFC 3339 can express."""


@lru_cache(maxsize=4096)
def format_timestamp(seconds: float) -> str:
    """Format a Unix time as RFC 3339 in UTC, to the second. Out-of-range values from a peer's clock are clamped."""
    clamped = min(max(seconds, 0), _LAST_SECOND) if isfinite(seconds) else 0
    return datetime.fromtimestamp(clamped, UTC).isoformat(timespec="seconds").replace("+00:00", "Z")
