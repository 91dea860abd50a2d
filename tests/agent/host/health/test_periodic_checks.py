"""Periodic checks of the host: its notes and its wall clock."""

import contextlib

import pytest

from agent.host.health.periodic_checks import Check, PeriodicChecks, clock_check

pytestmark = pytest.mark.anyio


def check_of(notes: list[str]) -> Check:
    """Return a check that fails while its notes contain "fail"."""

    async def check() -> list[str]:
        if "fail" in notes:
            raise RuntimeError("odd host")
        return notes

    return check


async def run_once(checks: PeriodicChecks) -> None:
    for job in reversed(checks.jobs):
        with contextlib.suppress(RuntimeError):
            await job.read(False)


async def test_notes_are_reported_when_they_change() -> None:
    notes: list[str] = []
    reported: list[list[str]] = []
    checks = PeriodicChecks({"a": check_of(notes)}, lambda: reported.append(checks.notes()))
    await run_once(checks)
    assert reported == []
    notes.append("initramfs-stale: x")
    for _ in range(3):
        await run_once(checks)
    assert reported == [["initramfs-stale: x"]]
    notes.clear()
    await run_once(checks)
    assert reported[-1] == []


async def test_notes_keep_their_order_and_a_failing_check_hides_no_other() -> None:
    notes = ["first"]
    checks = PeriodicChecks({"a": check_of(notes), "b": check_of(["other"])}, lambda: None)
    await run_once(checks)
    assert checks.notes() == ["first", "other"]
    notes.append("fail")
    await run_once(checks)
    assert checks.notes() == ["other"]


async def test_the_wall_clock_is_checked() -> None:
    ahead: dict[str, float] = {}
    check = clock_check(lambda: ahead)
    for seconds, words in ((29.0, ""), (31.0, "behind"), (26.0, "behind"), (24.0, ""), (26.0, ""), (-31.0, "ahead of"), (0.0, "")):
        ahead.update(n2=seconds, n3=seconds)
        notes = await check()
        assert len(notes) == bool(words)
        assert all(note.startswith("clock-skew: ") and words in note for note in notes)
