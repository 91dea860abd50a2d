"""Conversion of a time on a clock to Unix time, in a given time zone or the local one."""

import re
import time
from datetime import datetime, timedelta, timezone

_UTC_NAMES = ("z", "utc", "gmt")
_UNAMBIGUOUS_HOURS = {"wet": 0, "west": 1, "cet": 1, "mez": 1, "cest": 2, "mesz": 2, "eet": 2, "eest": 3}
"""Abbreviations with only one meaning. Most others, such as CST and IST, have several, and are known only if they are the local zone's."""
_GERMAN_NAMES = {"mez": "cet", "mesz": "cest"}
OFFSET = r"[-+][0-9]{2}(?::?[0-5][0-9])?"
_MAX_OFFSET_HOURS = 14


def to_unix_time(moment: datetime, zone: str) -> float:
    """Return the Unix time of a naive time in `zone`: a lower-case abbreviation, an offset, or "" for local time. Raises ValueError."""
    if not zone:
        return _local(moment)
    if zone in _UTC_NAMES:
        return _at_offset(moment, timedelta())
    if re.fullmatch(OFFSET, zone):
        digits = zone[1:].replace(":", "")
        offset = timedelta(hours=int(digits[:2]), minutes=int(digits[2:] or 0))
        if offset > timedelta(hours=_MAX_OFFSET_HOURS):
            raise ValueError(f"no time zone has the offset {zone}")
        return _at_offset(moment, -offset if zone[0] == "-" else offset)
    name = _GERMAN_NAMES.get(zone, zone)
    if name in map(str.lower, time.tzname):
        return _local_with_name(moment, name)
    if zone in _UNAMBIGUOUS_HOURS:
        return _at_offset(moment, timedelta(hours=_UNAMBIGUOUS_HOURS[zone]))
    raise ValueError(f"the time zone {zone.upper()} is unknown or has several meanings: use an offset instead, such as +01:00")


def _at_offset(moment: datetime, offset: timedelta) -> float:
    return moment.replace(tzinfo=timezone(offset)).timestamp()


def _local(moment: datetime) -> float:
    first, second = _both_folds(moment)
    if first != second:
        choices = " or ".join(datetime.fromtimestamp(at).astimezone().isoformat(timespec="seconds") for at in (first, second))
        raise ValueError(f"the time is ambiguous, because the clocks went back: use {choices}")
    return first


def _local_with_name(moment: datetime, name: str) -> float:
    for at in _both_folds(moment):
        if time.localtime(at).tm_zone.lower() == name:
            return at
    # People also write CET for the local time in summer, so the literal meaning may be an hour off.
    raise ValueError(f"the local time zone was {time.localtime(at).tm_zone} at that time, not {name.upper()}: omit it, or use an offset")


def _both_folds(moment: datetime) -> tuple[float, float]:
    """Return the first and the second occurrence of a local time. They differ only in the hour that is repeated (PEP 495)."""
    first, second = moment.timestamp(), moment.replace(fold=1).timestamp()
    if first > second:
        raise ValueError("the time does not exist, because the clocks went forward")
    return first, second
