"""The table of resource limits and their counters."""

import re
from pathlib import Path

import pytest

from store.limits import LIMITS, limit

ROOT = Path(__file__).parents[2]


@pytest.mark.parametrize("name", LIMITS)
def test_every_limit_documents_its_reason_and_effect(name: str) -> None:
    entry = LIMITS[name]
    assert limit(name) == entry.value > 0
    assert entry.unit
    assert entry.reason
    assert entry.effect
    assert re.fullmatch(r"[a-z_]*", entry.counter)
    assert "|" not in entry.reason + entry.effect


def test_an_unknown_limit_is_a_programming_error() -> None:
    with pytest.raises(KeyError):
        limit("no-such")


def test_every_counter_is_counted_somewhere() -> None:
    files = [p for package in ("store", "gossip", "apply", "agent") for p in (ROOT / package).rglob("*.py")]
    code = "".join(p.read_text() for p in files if p.name != "limits.py")
    assert [entry.counter for entry in LIMITS.values() if entry.counter and f'"{entry.counter}"' not in code] == []
