"""Times as people paste them from logs, in English and German."""

import time
from datetime import datetime

import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.base.times.parse import parse_time

pytestmark = pytest.mark.usefixtures("central_european_time")


def at(text: str) -> float:
    return datetime.fromisoformat(text).timestamp()


NOW = at("2026-12-30T09:00+01:00")


@pytest.mark.parametrize(
    "text",
    [
        "Dec 28 02:14:07",
        "Dez 28 02:14:07",
        "Dec 28 02:14:07 pve1 multipathd[812]: sdc: mark as failed at 03:00:00",
        "Dec 28 02:14:07 kernel: sd 7:0:0:3: rejecting I/O; 2 days ago",
        "2026-12-28T02:14:07.000000+01:00 pve1 kernel: " + "x" * 5000,
        "2026-12-28T02:14:07+0100",
        "2026-12-28T02:14:07,000000+01:00",
        "20261228T011407Z",
        "Mon 2026-12-28 02:14:07 CET",
        "Mon 2026-12-28 01:14:07 UTC pve1 systemd[1]: Stopped",
        "Mon 2026-12-28 03:14:07 EET kernel: without a host name",
        "Sun 2026-12-27 22:14:07 -03",
        "Mon 2026-12-28 06:59:07 +0545",
        "Mon 2026-12-28 02:14:07 CET;",
        "since Mon 2026-12-28 02:14:07 CET; 2 days ago",
        "   Active: failed (Result: exit-code) since Mo 2026-12-28 02:14:07 CET; 1 month 3min ago\n",
        "[Mon Dec 28 02:14:07 2026]",
        "1798420447.000000 pve1 multipathd[812]: sdc: mark as failed",
        "[Mo Dez 28 02:14:07 2026] device-mapper: multipath: 252:3: Failing path 8:32.",
        "[Mo, 28. Dez 2026, 02:14:07]",
        "Mon Dec 28 02:14:07 AM CET 2026",
        "Mon 28 Dec 2026 02:14:07 AM CET",
        "Mo 28. Dez 02:14:07 MEZ 2026",
        "Mon, 28 Dec 2026 02:14:07 +0100",
        "2026 Dec 28 02:14:07",
        "Montag, 28. Dezember 2026 um 02:14:07 Uhr",
        "28.12.2026, 02:14:07",
        "28.12.\u00a002:14:07",
        "12/28/2026 2:14:07 AM",
        "28/12/2026 02:14:07",
        "2026/12/28 02:14:07",
        "02:14:07 Dec 28",
    ],
)
def test_each_notation_gives_the_same_time(text: str) -> None:
    assert parse_time(text, NOW) == parse_time(text, NOW, is_end=True) == at("2026-12-28T02:14:07+01:00")


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("Mär  3 02:14:07", "2026-03-03T02:14:07+01:00"),
        ("Ma\u0308r 03 02:14:07.250", "2026-03-03T02:14:07.25+01:00"),
        ("Mai 3 12:14 PM", "2026-05-03T12:14+02:00"),
        ("[Dec28 02:14]", "2026-12-28T02:14+01:00"),
        ("05.05.2026", "2026-05-05T00:00+02:00"),
        ("Fr 03.04.2026", "2026-04-03T00:00+02:00"),
        ("Wed 03/04/2026", "2026-03-04T00:00+01:00"),
        ("gestern 22:00", "2026-12-29T22:00+01:00"),
        ("Sun 2026-10-25 02:30:00 CEST", "2026-10-25T02:30+02:00"),
        ("Sun 2026-10-25 02:30:00 CET", "2026-10-25T02:30+01:00"),
        ("23:00 -10:00", "2026-12-28T23:00-10:00"),
        ("08:30 UTC", "2026-12-29T08:30Z"),
    ],
)
def test_a_time_that_can_mean_only_one_moment(text: str, expected: str) -> None:
    assert parse_time(text, NOW) == at(expected)


def test_a_day_is_included_in_the_range_that_it_ends() -> None:
    assert parse_time("28.12.2026", NOW) == at("2026-12-28T00:00+01:00")
    assert parse_time("28.12.2026", NOW, is_end=True) == at("2026-12-29T00:00+01:00")


@pytest.mark.parametrize(
    ("now", "text", "expected"),
    [
        ("2027-01-01T00:10", "Dec 31 23:58:00", "2026-12-31T23:58"),
        ("2027-01-01T00:10", "Jan  1 00:05:00", "2027-01-01T00:05"),
        ("2027-01-02T08:00", "Thu Dec 31 23:58:00", "2026-12-31T23:58"),
        ("2026-12-31T23:59", "Jan  1 00:01:00", "2027-01-01T00:01"),
        ("2026-12-30T09:00", "Jan  2 00:01:00", "2026-01-02T00:01"),
        ("2029-01-10T09:00", "Feb 29 12:00", "2028-02-29T12:00"),
    ],
)
def test_a_missing_year_is_the_latest_that_fits(now: str, text: str, expected: str) -> None:
    assert parse_time(text, at(now)) == at(expected)


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("03.04.2026", "use 2026-03-04 or 2026-04-03"),
        ("3/4 02:00", "use 2026-03-04 or 2026-04-03"),
        ("28.12.26", "only two digits"),
        ("12.30", "expected"),
        ("13/13/2026", "month"),
        ("Feb 29 02:00", "day"),
        ("Tue 2026-12-28 02:14:07 CET", "2026-12-28 is a Monday"),
        ("[Sun Dec 28 02:14:07 2026]", "2026-12-28 is a Monday"),
        ("Sun Dec 28 02:14:07", "2026-12-28 is a Monday"),
        ("Mon 2026-12-28 02:14:07 IST", "IST is unknown or has several meanings"),
        ("Mon 2026-12-28 02:14:07 CST kernel: without a host name", "CST is unknown"),
        ("Mon 2026-12-28 02:14:07 CST pve1 kernel: x", "CST is unknown"),
        ("2026-07-01 14:00 CET", "was CEST at that time"),
        ("2026-07-01 14:00 MEZ", "was CEST at that time"),
        ("2026-07-01 14:00 GMT+2", "expected"),
        ("Dec 28 02:14 +2026", "no time zone has the offset"),
        ("Dec 28 02:14:07 0100", "expected"),
        ("2026-12-28T02:14:07 01:00", "expected"),
        ("02:1428 Dec", "expected"),
        ("Okt 25 02:30:00", r"use 2026-10-25T02:30:00\+02:00 or 2026-10-25T02:30:00\+01:00"),
        ("Mar 29 02:30:00", "does not exist"),
        ("Sun 2026-03-29 02:30:00 CET", "does not exist"),
        ("[ 8123.456789] sd 7:0:0:3: timing out", "dmesg -T"),
        ("mar. 28 déc. 02:14", "expected"),
    ],
)
def test_a_doubtful_time_is_refused_with_the_reason(text: str, reason: str) -> None:
    with pytest.raises(ValueError, match=reason):
        parse_time(text, NOW)


def test_the_local_zone_gives_an_abbreviation_its_meaning(monkeypatch: pytest.MonkeyPatch) -> None:
    for zone, offset in (("CST6CDT,M3.2.0,M11.1.0", "-06:00"), ("CST-8", "+08:00")):
        with monkeypatch.context() as patch:
            patch.setenv("TZ", zone)
            time.tzset()
            assert parse_time("Mon 2026-12-28 02:14:07 CST", NOW) == at(f"2026-12-28T02:14:07{offset}")
            assert parse_time("Mon 2026-12-28 02:14:07 CET", NOW) == at("2026-12-28T02:14:07+01:00")


@given(st.integers(int(NOW) - 360 * 86400, int(NOW)), st.sampled_from(["%a %Y-%m-%d %T %Z", "%a %b %e %T %Z %Y", "%b %d %r %z"]))
def test_a_printed_time_is_read_back(moment: int, layout: str) -> None:
    assert parse_time(time.strftime(layout, time.localtime(moment)), NOW) == moment


@given(st.lists(st.sampled_from([*"0123:.-/+,; []tz", "9999-12-31", "0001-01-01", "Dec ", "Mo ", "23:59", "pm", " CET"])).map("".join))
def test_any_text_gives_a_time_or_a_reason(text: str) -> None:
    try:
        assert isinstance(parse_time(text, NOW, is_end=True), float)
    except ValueError as error:
        assert str(error).isprintable()
