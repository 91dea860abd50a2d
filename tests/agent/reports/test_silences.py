"""Maintenance windows and acceptances in the status and the check, and the warning about a forgotten maintenance."""

import time
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from agent.cli.screens.filters import NO_FILTER
from agent.cli.screens.status import status_screen
from agent.cli.terminal.console import Console
from agent.cluster.san.graph import San as Graph
from agent.cluster.view.expiry.maintenance import maintenance_value
from agent.cluster.view.san.watch import RESTART_RECORD, RESTART_RECORD_KIND, MaintenanceWatch
from agent.edits.san_maintenance import set_part_maintenance
from agent.reports.check import check_document
from store.health.cells import NVME_SUBSYSTEM, Cell
from store.kv import MemoryRecords
from store.replica.feature_level import LEVEL_KEY, MAX_LEVEL, level_value
from tests.agent.pasting import commands_in
from tests.agent.reports.reported_san import A0, A1, B0, LUNS, San, ports
from tests.support.stand_ins import submit_edit

pytestmark = pytest.mark.anyio
HOUR = 3600


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    """Return the wall clock of the watch. Time passes only when `now` is set, and `error` is added by a step."""
    clock = SimpleNamespace(now=time.time(), error=0, time=lambda: clock.now + clock.error)
    monkeypatch.setattr("agent.cluster.view.san.watch.time", clock)
    monkeypatch.setattr("agent.cluster.view.clock_steps.time", clock)
    monkeypatch.setattr("agent.cluster.view.clock_steps.boottime_ms", lambda: 1000 * clock.now)
    return clock


def warnings(san: San) -> list[Any]:
    return [finding for finding in san.n1.status()["findings"] if finding["code"] == "maintenance-open"]


async def restart(san: San, *parts: str) -> None:
    for is_down in (ports(*parts), ports()):
        await san.report(is_down)
        assert not warnings(san)


async def test_nothing_is_shown_without_silences(san: San) -> None:
    assert {"maintenance", "acceptances", "trials"}.isdisjoint(san.n1.status())
    assert san.screen().splitlines()[2] == ""
    assert (await san.check()).summary == "12 LUNs healthy on 3 nodes"


async def test_every_open_maintenance_is_named_while_all_paths_are_up(san: San) -> None:
    before, now = await san.check(), time.time()
    await san.maintain(A0)
    after = await san.check()
    assert (after.status, after.values) == (before.status, before.values) and A0 in after.summary
    assert "no expiry" in san.screen()
    await san.maintain(A1, expires=HOUR)
    await san.n1.writer.record(
        {
            "san/maintenance/controller:gone": maintenance_value("", now, None),
            "san/maintenance/controller:expired": maintenance_value("", now, now),
            "ack/maintenance/n2": maintenance_value("new \x1b[2J card", now, None),
        }
    )
    listed = [(window["kind"], window["id"].rpartition(":")[2], bool(window["expires"])) for window in san.n1.status()["maintenance"]]
    assert sorted(listed) == [("node", "n2", False), ("part", A0, False), ("part", A1, True), ("part", "gone", False)]
    console = Console()
    console.verbose = True
    verbose = "\n".join(status_screen(console, NO_FILTER, san.n1.status()))
    assert "card" in verbose and "\x1b" not in verbose and "card" not in san.screen()
    for text in (san.screen().partition("\n\n")[0], (await san.check()).summary):
        assert all(name in text for name in (A0, A1, "gone", "n2")) and "expired" not in text


async def test_acceptances_of_every_kind_are_counted(san: San) -> None:
    san.extra["n1"] = [Cell(NVME_SUBSYSTEM, "nqn.a", "healthy", (), {})]
    await san.report(ports())
    await san.n1.writer.record({LEVEL_KEY: level_value(MAX_LEVEL)})
    paths, now = {"paths": "", "expires": ""}, int(time.time())
    counted = {
        **{f"ack/{node}/{LUNS[0]}": paths for node in ("n1", "n2")},
        f"ack/n2/{LUNS[1]}": {**paths, "since": str(now), "expires": str(now + HOUR)},
        f"ack/n1/{LUNS[2]}": {**paths, "since": "1000", "expires": "9000"},  # the timer runs although the author's clock is wrong
        "ack/n1/lost-namespaces/nqn.a": paths,
        f"ack/_disk/{LUNS[0]}": {"serials": "a"},
        f"ack/_size/{LUNS[0]}": {"bytes": "512"},
        "san/accepted/1": {"reason": "x"},
        "san/accepted/2": {"check": "host-problem"},
        "san/confirmed/3": {"reason": "x"},
    }
    ended = {
        f"ack/n2/{LUNS[3]}": {**paths, "since": "1000", "expires": "9000"},
        f"ack/removed/{LUNS[4]}": paths,
        "ack/n1/3600gone": paths,
        "ack/_size/3600gone": {"bytes": "512"},
    }
    await submit_edit(san.n1.runner, counted | ended)
    assert san.n1.status()["acceptances"] == {"paths": 3, "namespaces": 1, "disk": 1, "size": 1, "san": 1, "audit": 1, "confirmation": 1}
    for text in (" ".join(san.screen().split()), (await san.check()).summary):
        assert "accepted: 1 audit warning" in text and "the paths of 3 LUNs" in text
    one_lun = await check_document(san.n1.shown(), lun=LUNS[5], on=None, storage=None, per_lun=False)
    assert "accepted" not in one_lun["summary"]


async def test_a_forgotten_maintenance_warns_an_hour_after_the_return_and_does_not_silence_that(san: San, clock: Any) -> None:
    await san.maintain(A0)
    clock.now += 2 * HOUR  # the hour counts from the return, not from the start
    await restart(san, A0)
    clock.now += HOUR - 2
    assert not warnings(san) and (await san.check()).status == "OK"
    clock.now += 2
    [alert] = await san.alerts(100)
    assert alert["severity"] == "warning" and A0 in str(alert)
    for is_down in (ports(A0), ports()):
        await san.report(is_down)
        result = await san.check()
        assert result.status == "WARNING" and "maintenance-open" in result.summary
    [command] = commands_in(warnings(san)[0]["hint"])
    *words, part, state = command
    assert (words, state) == (["pathmesh", "san", "maintenance"], "off")
    await set_part_maintenance(san.n1.view, san.n1.writer, part, on=False)
    assert not warnings(san) and (await san.check()).status == "OK"


@pytest.mark.parametrize("error", [-2 * HOUR, 2 * HOUR])
async def test_a_step_of_the_clock_does_not_change_the_hour(san: San, clock: Any, error: int) -> None:
    await san.maintain(A0)
    await restart(san, A0)
    for clock.error in (error, 0):
        assert not warnings(san)
    clock.now += HOUR + 1
    assert warnings(san)


@pytest.mark.parametrize("case", ["never down", "still down", "expires"])
async def test_other_windows_do_not_warn(san: San, clock: Any, case: str) -> None:
    await san.maintain(A0, expires=9 * HOUR if case == "expires" else None)
    await san.maintain(B0)
    if case == "expires":
        await restart(san, A0)
    await san.report(ports(A0) if case == "still down" else ports())
    assert not warnings(san)
    clock.now += 2 * HOUR
    assert not warnings(san)


async def test_the_hint_defers_to_the_array_if_the_ports_may_have_moved(san: San, clock: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    await san.maintain(A0)
    await restart(san, A0)
    clock.now += HOUR
    assert "array reports" not in warnings(san)[0]["hint"]
    monkeypatch.setattr(Graph, "ports_move", lambda _san, _part: True)
    assert "array reports" in warnings(san)[0]["hint"]


async def test_the_hour_survives_a_restart_and_a_clock_that_is_set_back(san: San, clock: Any) -> None:
    view, records = san.n1.view, MemoryRecords()
    await san.maintain(A0)
    async with view.san_watch.persisted(records):
        await restart(san, A0)
        clock.now -= 100 * HOUR
        assert not warnings(san)
    clock.now += HOUR
    view.san_watch = MaintenanceWatch(view)
    async with view.san_watch.persisted(records):
        assert warnings(san)


@pytest.mark.parametrize(("golden", "warns"), [("restarts-1", False), ("return_times-1", True)])
async def test_a_stored_return_without_a_time_starts_the_hour(san: San, clock: Any, golden: str, warns: bool) -> None:
    clock.now, records, view = 1_900_000_000, MemoryRecords(), san.n1.view
    await san.n1.writer.record({LEVEL_KEY: level_value(MAX_LEVEL)})
    await san.n1.writer.record({f"san/label/fc:{A0}": {"controller": "CT0"}})
    await san.n1.writer.record({"san/maintenance/controller:CT0": maintenance_value("", 1_800_000_000, None)})
    stored = (Path(__file__).parents[2] / "data/golden" / golden / "restarts.json").read_bytes()
    await records.change(RESTART_RECORD_KIND, {RESTART_RECORD: stored})
    async with view.san_watch.persisted(records):
        assert bool(warnings(san)) == warns
        clock.now += HOUR
        assert warnings(san)
