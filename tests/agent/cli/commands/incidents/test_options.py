"""The times that `--since` and `--until` accept."""

from datetime import datetime

import pytest

from agent.base.times.parse import parse_time
from agent.cli.base import CliUsageError
from agent.cli.commands.incidents.options import selection_query

NOW = datetime.fromisoformat("2025-10-27T09:00+01:00").timestamp()
"""The day after the clocks went back."""


pytestmark = pytest.mark.usefixtures("central_european_time")


@pytest.mark.parametrize(
    ("text", "start", "end"),
    [
        ("1h30m", "27T07:30+01:00", ""),
        ("90 minutes ago", "27T07:30+01:00", ""),
        ("today", "27T00:00+01:00", "28T00:00+01:00"),
        ("Yesterday", "26T00:00+02:00", "27T00:00+01:00"),
        ("2025-10-01", "01T00:00+02:00", "02T00:00+02:00"),
        ("2:00", "27T02:00+01:00", ""),
        ("2 am", "27T02:00+01:00", ""),
        ("12:30am", "27T00:30+01:00", ""),
        ("yesterday 10pm", "26T22:00+01:00", ""),
        ("Sat 02:14", "25T02:14+02:00", ""),
        ("monday", "27T00:00+01:00", "28T00:00+01:00"),
        ("22:00", "26T22:00+01:00", ""),
        ("yesterday 01:00:30", "26T01:00:30+02:00", ""),
        ("2025-10-26T02:30:00Z", "26T02:30+00:00", ""),
        ("2025-10-26 02:30:00 +0100", "26T02:30+01:00", ""),
    ],
)
def test_times_are_local(text, start, end):
    assert parse_time(text, NOW) == datetime.fromisoformat(f"2025-10-{start}").timestamp()
    assert parse_time(text, NOW, is_end=True) == datetime.fromisoformat(f"2025-10-{end or start}").timestamp()


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("03/04/2025", "order of day and month"),
        ("3.4.", "order of day and month"),
        ("2025-10-26 02:30", "clocks went back"),
        ("2025-03-30 02:30", "does not exist"),
        ("3M", "unit is ambiguous"),
        ("2025-02-30", "day"),
        ("25:00", "hour"),
        ("0001-01-01", "year"),
        ("13pm", "expected a duration"),
        ("5", "such as 5s, 5m or 5d"),
        (" ", "empty"),
        ("2999-01-01", "in the future"),
        ("1m", "later than --until"),
    ],
)
def test_a_refused_time_has_a_reason(text, reason):
    with pytest.raises(CliUsageError, match=reason):
        selection_query({"since": text, "until": "1h"})
