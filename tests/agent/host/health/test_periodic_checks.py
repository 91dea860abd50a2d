"""Periodic checks of the host: its notes and its wall clock."""

import asyncio
from collections.abc import Callable
from typing import Any

import pytest

from agent.host.health.periodic_checks import PeriodicChecks

pytestmark = pytest.mark.anyio


async def test_notes_are_reported_when_they_change() -> None:
    notes: list[str] = []
    reported: list[tuple[str, ...]] = []
    checks = PeriodicChecks([lambda: notes], dict, lambda: reported.append(checks.notes))
    await checks.run_once()
    assert reported == []
    notes.append("initramfs-stale: x")
    for _ in range(3):
        await checks.run_once()
    assert reported == [("initramfs-stale: x",)]
    notes.clear()
    await checks.run_once()
    assert reported[-1] == ()


async def test_a_failing_check_hides_no_other() -> None:
    def fails() -> list[str]:
        raise RuntimeError("odd host")

    checks = PeriodicChecks([fails, lambda: ["other"]], dict, lambda: None)
    await checks.run_once()
    assert checks.notes == ("other",)


async def test_the_checks_repeat(eventually: Callable[..., Any]) -> None:
    looks: list[int] = []
    checks = PeriodicChecks([lambda: looks.append(1) or []], dict, lambda: None, interval=0.001)
    running = asyncio.create_task(checks.run())
    await eventually("it looked", lambda: len(looks) > 3)
    running.cancel()
    await asyncio.wait([running])


async def test_the_wall_clock_is_checked() -> None:
    ahead: dict[str, float] = {}
    checks = PeriodicChecks([], lambda: ahead, lambda: None)
    for seconds, words in ((29.0, ""), (31.0, "behind"), (26.0, "behind"), (24.0, ""), (26.0, ""), (-31.0, "ahead of"), (0.0, "")):
        ahead.update(n2=seconds, n3=seconds)
        await checks.run_once()
        assert len(checks.notes) == bool(words)
        assert all(note.startswith("clock-skew: ") and words in note for note in checks.notes)
