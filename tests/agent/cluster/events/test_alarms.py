"""Counting, expiry and the size limit of alarms."""

import pytest

from agent.cluster.events.alarms import ALARM_VISIBLE_SECONDS, MAX_ALARM_CODES, Alarms
from store.codes.cluster import BAD_PEER, DIVERGED
from store.codes.finding import Finding
from store.codes.table import CODE_TABLE


@pytest.fixture
def now(monkeypatch: pytest.MonkeyPatch) -> list[float]:
    clock = [1000.0]
    monkeypatch.setattr("agent.cluster.events.alarms.time.monotonic", lambda: clock[0])
    return clock


def test_an_alarm_is_a_finding_with_its_catalog_entry(now: list[float]) -> None:
    alarms = Alarms()
    alarms.raise_alarm(Finding(DIVERGED, "n1 and n2 differ"))
    alarms.raise_alarm(Finding(BAD_PEER, "n3 sent x", "look"))
    hint = CODE_TABLE[DIVERGED].hint
    assert [(found.code, found.severity, found.message, found.hint) for found in alarms.findings()] == [
        ("diverged", "error", "n1 and n2 differ", hint),
        ("bad-peer", "warning", "n3 sent x", "look"),
    ]


def test_a_repeated_alarm_is_counted_and_shows_its_last_text(now: list[float]) -> None:
    alarms = Alarms()
    for n in range(3):
        alarms.raise_alarm(Finding(BAD_PEER, f"peer n{n}"))
    [found] = alarms.findings()
    assert found.message == "peer n2 (3 times)"


def test_old_alarms_are_not_shown(now: list[float]) -> None:
    alarms = Alarms()
    alarms.raise_alarm(Finding(BAD_PEER, "x"))
    now[0] += ALARM_VISIBLE_SECONDS - 1
    alarms.raise_alarm(Finding(DIVERGED, "y"))
    assert [found.code for found in alarms.findings()] == [BAD_PEER, DIVERGED]
    now[0] += 1
    assert [found.code for found in alarms.findings()] == [DIVERGED]


def test_the_oldest_alarm_is_dropped_at_the_limit(now: list[float]) -> None:
    alarms, codes = Alarms(), [*CODE_TABLE][: MAX_ALARM_CODES + 2]
    for code in codes:
        alarms.raise_alarm(Finding(code, "x"))
    alarms.raise_alarm(Finding(codes[2], "again"))
    assert [found.code for found in alarms.findings()] == [*codes[3:], codes[2]]
