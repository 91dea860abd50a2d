"""The options that select a range of local time, and a LUN, a node, a guest or a part."""

import re
import time
from collections.abc import Callable, Mapping
from datetime import date, datetime, timedelta
from typing import Any, TypeVar

import click

from agent.cli.base import CliUsageError

_Command = TypeVar("_Command", bound=Callable[..., Any])
_UNITS = {"s|secs?|seconds?": 1, "m|mins?|minutes?": 60, "h|hours?": 3600, "d|days?": 86400, "w|weeks?": 604800, "y|years?": 31536000}
_AMOUNT = rf"([0-9]{{1,9}}(?:\.[0-9]+)?) ?({'|'.join(_UNITS)})(?![a-z]) ?"
_WEEKDAYS = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
_DAY = "|".join(["today", "yesterday", "[0-9]{4}-[0-9]{2}-[0-9]{2}", *_WEEKDAYS, *(name[:3] for name in _WEEKDAYS)])
_TWELVE_HOURS = r"(?<![^ ])(1[0-2]|0?[1-9])(:[0-9]{2})? ?([ap])m$"
_CLOCK = r"(?P<hour>[0-9]{1,2})(?P<rest>:[0-9]{2}(?::[0-9]{2}(?:\.[0-9]+)?)?) ?(?P<zone>z|[-+][0-9]{2}:?[0-9]{2})?"
_FILTERS = {
    "lun": "Show only this LUN (name or WWID).",
    "node": "Show only this node.",
    "guest": "Show only this guest (ID or name).",
    "part": "Show only this port, adapter, controller, fabric or array.",
}


def selection_options(command: _Command) -> _Command:
    """Add `--until` and the filters. Each command has its own `--since`."""
    for name, text in reversed(_FILTERS.items()):
        command = click.option(f"--{name}", metavar=name.upper(), help=text)(command)
    return click.option("--until", metavar="TIME", help="End at this time. A day without a time is included.")(command)


def selection_query(options: Mapping[str, str | None]) -> dict[str, str | None]:
    """Return the query parameters for `--since`, `--until` and the filters that were given."""
    now, query, moments = time.time(), {}, {}
    for name, text in options.items():
        if text is None:
            continue
        if not text.strip():
            raise CliUsageError(f"--{name} is empty")
        if name in _FILTERS:
            query[name] = text
            continue
        try:
            moments[name] = max(0.0, parse_time(text, now, is_end=name == "until"))
        except (ValueError, OverflowError) as error:
            raise CliUsageError(f"--{name} {text[:40]!r}: {error}") from None
    if moments.get("since", 0) > now:
        raise CliUsageError(f"--since {options['since']!r} is in the future")
    if moments.get("since", 0) > moments.get("until", now):
        since, until = (time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(moments[name])) for name in ("since", "until"))
        raise CliUsageError(f"--since ({since}) is later than --until ({until})")
    return {**query, **{name: time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(moment)) for name, moment in moments.items()}}


def parse_time(text: str, now: float, *, is_end: bool = False) -> float:
    """Return the Unix time of a duration before `now`, or of a local date or time. Raises ValueError with the reason.

    A weekday or a time without a day is its latest occurrence. A day without a time is its beginning, or its end if `is_end`.
    """
    if re.search(r"[0-9] ?M\b", text):
        raise ValueError("the unit is ambiguous: use `min` for minutes, or `30d` for a month")
    text = " ".join(text.lower().split())
    if text == "now":
        return now
    if re.fullmatch(rf"-?(?:{_AMOUNT})+(?:ago)?", text):
        amounts = re.findall(_AMOUNT, text)
        return now - sum(float(count) * size for count, unit in amounts for names, size in _UNITS.items() if re.fullmatch(names, unit))
    if re.fullmatch(r"[0-9]{1,2}[-/.][0-9]{1,2}(?:[-/.][0-9]{0,4})?(?: .*)?", text):
        raise ValueError("the date is ambiguous, because the order of day and month differs between countries: use YYYY-MM-DD")
    text = re.sub(_TWELVE_HOURS, _to_24_hours, text)
    match = re.fullmatch(rf"(?P<day>{_DAY})?(?:(?:^|[ t]){_CLOCK})?", text)
    if match is None:
        raise ValueError("expected a duration or a time, such as 90m, 7d, 02:00, yesterday or '2026-03-01 02:00'")
    local_now = datetime.fromtimestamp(now)
    named_days = {None: local_now.date(), "today": local_now.date(), "yesterday": local_now.date() - timedelta(days=1)}
    for number, name in enumerate(_WEEKDAYS):
        named_days[name] = named_days[name[:3]] = local_now.date() - timedelta(days=(local_now.weekday() - number) % 7)
    day = named_days.get(match["day"]) or date.fromisoformat(match["day"])
    if not match["hour"]:
        return datetime.combine(day + timedelta(days=is_end), datetime.min.time()).timestamp()
    moment = datetime.fromisoformat(f"{day}T{match['hour']:0>2}{match['rest']}{(match['zone'] or '').upper()}")
    if not match["day"] and moment.timestamp() > now:
        moment -= timedelta(days=1)
    first, second = moment.timestamp(), moment.replace(fold=1).timestamp()
    if first < second:
        raise ValueError(f"the time is ambiguous, because the clocks went back: add the offset, as in {moment.astimezone().isoformat()}")
    if first > second:
        raise ValueError("the time does not exist, because the clocks went forward")
    return first


def _to_24_hours(match: re.Match[str]) -> str:
    hour, minutes, half = match.groups(":00")
    return f"{int(hour) % 12 + (12 if half == 'p' else 0)}{minutes}"
