"""The lines about unobserved times below a list of incidents."""

from datetime import datetime
from typing import Any

import pytest


def stamp(day: int, hour: int) -> str:
    return datetime(2026, 7, day, hour).astimezone().isoformat()


def answer(fake_agent: Any, periods: list[tuple[str | None, str | None]]) -> None:
    unobserved = [{"start": start, "end": end, "reason": "stopped", "message": "the reason"} for start, end in periods]
    body = {"node": "n1", "since": None, "until": stamp(9, 0), "unobserved": unobserved, "incidents": [], "omitted": 0}
    fake_agent.answers["/v1/incidents?limit=5"] = body


@pytest.mark.parametrize(
    ("start", "end", "words"),
    [
        (None, None, "until now"),
        (None, stamp(3, 12), "before 2026-07-03 12:00:00"),
        (stamp(3, 12), None, "since 2026-07-03 12:00:00"),
        (stamp(3, 12), stamp(3, 14), "from 2026-07-03 12:00:00 to 14:00:00"),
        (stamp(3, 12), stamp(4, 14), "from 2026-07-03 12:00:00 to 2026-07-04 14:00:00"),
    ],
)
def test_a_heading_says_what_an_unobserved_time_means(run: Any, fake_agent: Any, start: str | None, end: str | None, words: str) -> None:
    answer(fake_agent, [(start, end)])
    lines = run("incidents", "--limit", "5").stdout.splitlines()
    assert lines[-2:] == ["Incidents may be missing for these unobserved times:", f"  {words}: the reason"]

    for_scripts = run("incidents", "--limit", "5", "-o", "tsv")
    assert "the reason" not in for_scripts.stdout
    assert f"incidents may be missing {words}: the reason" in for_scripts.stderr


def test_an_empty_list_names_the_end_of_its_period(run: Any, fake_agent: Any) -> None:
    answer(fake_agent, [])
    assert "no matching incidents until 2026-07-09 00:00:00" in run("incidents", "--limit", "5").stderr


def test_complete_records_need_no_heading(run: Any, fake_agent: Any) -> None:
    answer(fake_agent, [])
    result = run("incidents", "--limit", "5")
    assert result.exit_code == 0 and "missing" not in result.output


def test_omitted_times_are_counted(run: Any, fake_agent: Any) -> None:
    answer(fake_agent, [(stamp(3, hour), stamp(3, hour + 1)) for hour in range(12)])
    assert "in 2 earlier periods" in run("incidents", "--limit", "5").stderr
