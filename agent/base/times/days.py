"""Parsing of dates in English and German. A date that can mean two days is rejected."""

import re
from collections.abc import Sequence
from datetime import date, timedelta

EXPECTED = "expected a duration or a time, such as 90m, 7d, 02:00, yesterday, '2026-03-01 02:00' or 'Mar 1 02:00:00'"

_WEEKDAY_NAMES = (
    "monday mon montag mo",
    "tuesday tue dienstag di",
    "wednesday wed mittwoch mi",
    "thursday thu donnerstag do",
    "friday fri freitag fr",
    "saturday sat samstag sa",
    "sunday sun sonntag so",
)
_MONTH_NAMES = (
    "january jan januar jänner jän",
    "february feb februar",
    "march mar märz mär mrz",
    "april apr",
    "may mai",
    "june jun juni",
    "july jul juli",
    "august aug",
    "september sep sept",
    "october oct oktober okt",
    "november nov",
    "december dec dezember dez",
)
_WEEKDAYS = {name: number for number, names in enumerate(_WEEKDAY_NAMES) for name in names.split()}
_MONTHS = {name: number for number, names in enumerate(_MONTH_NAMES, start=1) for name in names.split()}
_DAYS_AGO = {"today": 0, "heute": 0, "yesterday": 1, "gestern": 1}
DATE_WORDS = frozenset({*_WEEKDAYS, *_MONTHS, *_DAYS_AGO})

_DAY, _YEAR, _MONTH = r"(?P<day>[0-9]{1,2})", r"(?P<year>(?:19|2[0-9])?[0-9]{2})", rf"(?P<month>{'|'.join(_MONTHS)})\.?"
_ORDERED = (
    re.compile(rf"(?P<year>[0-9]{{4}})([-/.])(?P<month>[0-9]{{1,2}})\2{_DAY}"),
    re.compile(rf"(?P<year>[0-9]{{4}})[- ]{_MONTH}[- ]{_DAY}"),
    re.compile(rf"{_MONTH} ?{_DAY}(?: {_YEAR})?"),
    re.compile(rf"{_DAY}\.?[- ]?{_MONTH}(?:[- ]{_YEAR})?"),
)
_UNORDERED = (
    re.compile(rf"([0-9]{{1,2}})\. ?([0-9]{{1,2}})\.(?: ?{_YEAR})?"),  # without the second dot, 12.30 could be a time
    re.compile(rf"([0-9]{{1,2}})[-/]([0-9]{{1,2}})(?:[-/ ]{_YEAR})?"),
)


def parse_day(text: str, today: date) -> date:
    """Return the day that a lower-case text denotes. Raises ValueError with the reason.

    A weekday, or a date without a year, is its latest occurrence. A weekday before a date must fit that date.
    """
    if text in _DAYS_AGO:
        return today - timedelta(days=_DAYS_AGO[text])
    first, _, rest = text.partition(" ")
    weekday = _WEEKDAYS.get(first.removesuffix("."))
    if weekday is not None and not rest:
        return today - timedelta(days=(today.weekday() - weekday) % 7)
    days = _possible_days(text if weekday is None else rest, today)
    fitting = [day for day in days if weekday in (None, day.weekday())]
    if not fitting:
        actual = " and ".join(f"{day} is a {_WEEKDAY_NAMES[day.weekday()].split()[0].title()}" for day in days)
        raise ValueError(f"the weekday does not fit, because {actual}: check the date and its year")
    if len(fitting) > 1:
        choices = " or ".join(map(str, fitting))
        raise ValueError(f"the date is ambiguous, because the order of day and month differs between countries: use {choices}")
    return fitting[0]


def _possible_days(text: str, today: date) -> Sequence[date]:
    for pattern in _ORDERED:
        if match := pattern.fullmatch(text):
            month = _MONTHS.get(match["month"]) or int(match["month"])
            return [_date(match["year"], month, int(match["day"]), today)]
    for pattern in _UNORDERED:
        if match := pattern.fullmatch(text):
            low, high = sorted((int(match[1]), int(match[2])))
            orders = {(low, high), (high, low)} if high <= 12 else {(low, high)}
            return sorted(_date(match["year"], month, day, today) for month, day in orders)
    raise ValueError(EXPECTED)


def _date(year: str | None, month: int, day: int, today: date) -> date:
    if year is None:
        # Tomorrow counts as this year, because the log may come from a host that is ahead or in another time zone.
        latest = today + timedelta(days=1)
        return date(latest.year if (month, day) <= (latest.month, latest.day) else latest.year - 1, month, day)
    if len(year) == 2:
        raise ValueError("the date is ambiguous, because the year has only two digits: use YYYY-MM-DD")
    return date(int(year), month, day)
