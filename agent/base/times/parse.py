"""Parsing of durations, and of times as syslog, `journalctl`, `systemctl status`, `dmesg -T` and `date` print them."""

import contextlib
import re
import unicodedata
from datetime import date, datetime, time, timedelta

from agent.base.times.days import DATE_WORDS, EXPECTED, parse_day
from agent.base.times.zones import OFFSET, to_unix_time

_MAX_LENGTH = 200
"""The number of characters that are examined. In a pasted line of a log, the message begins earlier."""
_UNITS = {"s|secs?|seconds?": 1, "m|mins?|minutes?": 60, "h|hours?": 3600, "d|days?": 86400, "w|weeks?": 604800, "y|years?": 31536000}
_AMOUNT = rf"([0-9]{{1,9}}(?:\.[0-9]+)?) ?({'|'.join(_UNITS)})(?![a-z]) ?"
_CLOCK = re.compile(
    r"(?:^| |(?<=[0-9])t)(?P<hour>[0-9]{1,2})(?=:| ?[ap]m\b)(?::(?P<minute>[0-9]{2})(?::(?P<second>[0-9]{2})(?P<fraction>[.,][0-9]+)?)?)?"
    r"(?: ?(?P<half>[ap])m\b| uhr\b)?"
)
_ZONE = re.compile(rf" ?({OFFSET}|[a-z]{{1,5}})(?= |$)")
_IN_BRACKETS = re.compile(r"\[([^\]]*)\].*")
_UNIT_STATUS = re.compile(r"(?:(?:Active: .* )?since )?([^;]*)(?:; [^;]* (?:ago|left))?")
_LOG_LINE = re.compile(r"(.*?:[0-9]{2}.*?)( [A-Za-z]\S*)? \S*[A-Za-z]\S*:(?: .*)?")
"""A timestamp, a host name, and a program's name with a colon."""
_UNIX_TIME = re.compile(r"([0-9]{10}\.[0-9]{6})(?: .*)?")
"""As `journalctl -o short-unix` prints it. A number without the fraction can be the cursor of an event."""
_MAY_BE_ZONE = re.compile(r" [A-Z]{1,5}")


def parse_time(text: str, now: float, *, is_end: bool = False) -> float:
    """Return the Unix time of a duration before `now`, or of a date or time. Raises ValueError with the reason.

    A time without a zone is local. A time without a day is its latest occurrence. A day without a time is its beginning, or its end
    if `is_end`.
    """
    text = unicodedata.normalize("NFC", " ".join(text.split())[:_MAX_LENGTH])
    if match := _UNIX_TIME.fullmatch(text):
        return float(match[1])
    text = _timestamp_in(text)
    if re.search(r"[0-9] ?M\b", text):
        raise ValueError("the unit is ambiguous: use `min` for minutes, or `30d` for a month")
    with contextlib.suppress(ValueError):
        if (moment := datetime.fromisoformat(text)).tzinfo is not None:
            return moment.timestamp()
    text = text.lower()
    if re.fullmatch(r"[0-9]{1,5}", text):  # as seconds, an hour of the day or a number of days would hide incidents
        raise ValueError(f"expected a duration with a unit, such as {text}s, {text}m or {text}d, or a time such as 02:00")
    if text == "now":
        return now
    if re.fullmatch(rf"-?(?:{_AMOUNT})+(?:ago)?", text):
        amounts = re.findall(_AMOUNT, text)
        return now - sum(float(count) * size for count, unit in amounts for names, size in _UNITS.items() if re.fullmatch(names, unit))
    try:
        return _date_and_time(text, now, is_end)
    except OverflowError:
        raise ValueError("the date is out of range") from None


def _timestamp_in(text: str) -> str:
    """Remove the text that logs and `systemctl status` print around a timestamp."""
    if match := _IN_BRACKETS.fullmatch(text):
        if re.fullmatch(r"[ +]*[0-9]+\.[0-9]+", match[1]):
            raise ValueError("this is a number of seconds since a host's boot: use the time that `dmesg -T` shows")
        return match[1].strip()
    if match := _UNIT_STATUS.fullmatch(text):
        text = match[1]
    if match := _LOG_LINE.fullmatch(text):
        # `journalctl --no-hostname` can print a zone in the place of the host name.
        host = match[2] or ""
        return match[1] + host if _MAY_BE_ZONE.fullmatch(host) else match[1]
    return text.removesuffix(";")


def _date_and_time(text: str, now: float, is_end: bool) -> float:
    today = date.fromtimestamp(now)
    match = _CLOCK.search(text)
    if match is None:
        day = parse_day(_words(text), today)
        return datetime.combine(day + timedelta(days=is_end), time.min).timestamp()
    clock, zone, rest = _time_of_day(match), "", text[match.end() :]
    if (named := _ZONE.match(rest)) and named[1] not in DATE_WORDS:
        zone, rest = named[1], rest[named.end() :]
    if rest and not rest.startswith((" ", ",")):
        raise ValueError(EXPECTED)
    if day_text := _words(text[: match.start()] + rest):
        return to_unix_time(datetime.combine(parse_day(day_text, today), clock), zone)
    moment = datetime.combine(today, clock)
    if zone:  # that zone can be in another day already, or still
        at = to_unix_time(moment, zone)
        return now - (now - at) % 86400
    return to_unix_time(moment - timedelta(days=moment.timestamp() > now), zone)


def _time_of_day(match: re.Match[str]) -> time:
    hour = int(match["hour"])
    if match["half"]:
        if not 1 <= hour <= 12:
            raise ValueError(EXPECTED)
        hour = hour % 12 + (12 if match["half"] == "p" else 0)
    microseconds = (match["fraction"] or "")[1:7].ljust(6, "0")
    return time(hour, int(match["minute"] or 0), int(match["second"] or 0), int(microseconds))


def _words(text: str) -> str:
    return " ".join(word for word in text.replace(",", " ").split() if word not in ("at", "um"))
