"""The errors that the SAN shows, in every report: last paths through a part in maintenance, and lost disks without a map."""

import json
from pathlib import Path
from typing import Any

import msgspec
import pytest

from agent.api.operations.cluster import get_nodes
from agent.cluster.view.san import watch
from agent.cluster.view.san.watch import RESTART_RECORD, RESTART_RECORD_KIND, MaintenanceWatch
from agent.edits.san_maintenance import outage_warnings
from agent.host.health.link_ages import LinkAgeTracker
from agent.reports.check import check_document
from apply.cells.direct_disks import DirectDisk, direct_disk_cells
from apply.cells.guests import Guest, Guests
from apply.cells.link_ages import LinkAges
from apply.cells.ports import ArrayPort, PortFacts
from scripts.memory_records import MemoryRecords
from store.health.cells import SAN_PORTS, Cell
from tests.agent.reports.reported_san import A0, A1, B0, B1, LUNS, San, path, ports
from tests.support.waiting import until

pytestmark = pytest.mark.anyio

FABRIC_A, FABRIC_B = f"fabric@{A0}", f"fabric@{B0}"
RAW = DirectDisk("3600b", "sdx", path("n2", A0), 1, ["open:kvm 300"], confirmed=True, guests=Guests([Guest("vm", 300)], 0, True))


@pytest.fixture
async def san(memory_cluster: Any) -> San:
    san = San(memory_cluster("n1", "n2", "n3"))
    await san.report(ports())
    return san


async def status_of(san: San, lun: str | None = None, on: str | None = None) -> str:
    return str((await check_document(san.n1.shown(), lun=lun, on=on, storage=None, per_lun=False))["status"])


async def test_a_second_fault_during_a_maintenance_is_an_error_everywhere(san: San) -> None:
    await san.maintain(FABRIC_A)
    await san.report(lambda node, wwid, port: node == "n1" and wwid in LUNS[:2] and port in (B0, B1))
    error, check, [alert] = san.n1.status()["findings"][0], await san.check(), await san.alerts(100)
    assert (error["code"], error["ids"], error["nodes"]) == ("last-path-in-maintenance", LUNS[:2], ["n1"])
    assert "in maintenance (guests: VM 101 (db))" in error["message"]
    assert error["message"] in check.summary and error["message"] in alert["text"] and alert["severity"] == "error"
    assert json.loads((await get_nodes(san.n1.shown(), None)).body)["san_errors"] == [error]
    assert [await status_of(san, LUNS[0]), await status_of(san, LUNS[2]), await status_of(san, on="n2")] == ["CRITICAL", "OK", "OK"]
    assert [line[-3:] for line in await san.metrics("lun_status")] == ["2.0"] * 2 + ["0.0"] * 10
    await san.report(ports())
    assert [alert["kind"] for alert in await san.alerts(300)] == ["resolved"]


async def test_a_restart_of_one_side_after_the_other_raises_no_alert(san: San) -> None:
    for part, down in ((FABRIC_A, (A0, A1)), (FABRIC_B, (B0, B1))):
        await san.maintain(part)
        for is_down in (ports(), ports(*down), ports()):
            await san.report(is_down)
            assert await san.alerts(100) == [] and await status_of(san) == "OK"


@pytest.mark.parametrize(("vendor", "product", "status"), [("ACME", "DISK", "OK"), ("IBM", "2145", "CRITICAL")])
async def test_paths_prove_no_return_if_ports_move(san: San, vendor: str, product: str, status: str) -> None:
    facts = PortFacts((), [ArrayPort(f"fc:{port}", vendor, product) for port in (A0, A1, B0, B1)])
    san.extra["n1"] = [Cell(SAN_PORTS, "node", "healthy", (), facts.to_plain())]
    await san.maintain(A0, on=False)  # this raises the feature level
    await san.n1.writer.record({f"san/label/{port.id}": {"controller": f"C{port.id[-1]}"} for port in facts.array_ports})
    await san.maintain("C0")
    for is_down in (ports(A0, B0), ports()):
        await san.report(is_down)
        assert await status_of(san) == "OK"
    await san.maintain("C1")
    assert await status_of(san) == status
    await san.maintain("C0", on=False)
    assert await status_of(san) == "OK"


async def test_a_return_is_known_after_a_restart_and_from_a_peer(san: San, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(watch, "WATCH_DELAY_SECONDS", 0)
    view, records = san.n1.view, MemoryRecords()
    await san.maintain(FABRIC_A)
    await san.report(ports(A0, A1))
    view.san_watch = MaintenanceWatch(view)
    async with view.san_watch.persisted(records):
        assert view.san_watch.pending_parts()
    view.san_watch = MaintenanceWatch(view)
    async with view.san_watch.persisted(records):
        await san.report(ports())
        await until("the return is noticed without a question", view.san_watch.returns)
    absent = MaintenanceWatch(view)
    assert absent.pending_parts()
    san.extra["n2"] = [LinkAgeTracker(10).cell({}, 0, 0, returned=view.san_watch.returns())]
    await san.report(ports())
    assert absent.pending_parts() == []


async def test_the_golden_record_and_cell_are_read(memory_cluster: Any) -> None:
    golden, records = Path(__file__).parents[3] / "data/golden/restarts-1", MemoryRecords()
    await records.change(RESTART_RECORD_KIND, {RESTART_RECORD: (golden / "restarts.json").read_bytes()})
    cell, own = msgspec.msgpack.decode((golden / "ages.cell").read_bytes(), type=Cell), memory_cluster("n1")["n1"].view.san_watch
    async with own.persisted(records):
        assert own.returns() == cell.read(LinkAges).returned == {"controller:CT0": 1_800_000_000}


async def test_the_maintenance_of_a_whole_array_warns_and_alerts_only_when_the_paths_fail(san: San) -> None:
    assert [len(outage_warnings(san.n1.view.san(), part)) for part in (f"array@{A0}", FABRIC_A)] == [1, 0]
    await san.maintain(f"array@{A0}")
    assert await san.alerts(100) == [] and await status_of(san) == "OK"
    await san.report(ports(A0, A1, B0, B1))
    assert [alert["severity"] for alert in await san.alerts(100)] == ["error"]


async def test_the_loss_of_a_disk_without_a_map_is_never_planned(san: San) -> None:
    san.extra["n2"] = direct_disk_cells([RAW], 0)
    await san.maintain(A0)
    for is_down, code in ((ports(), "last-path-in-maintenance"), (ports(A0), "direct-path-down")):
        await san.report(is_down)
        [alert] = await san.alerts(400)
        assert [item["code"] for item in alert["findings"]] == [code] and alert["problems"][0]["guests"][0]["id"] == 300
        assert await status_of(san) == "CRITICAL"
    [cause] = san.n1.status()["causes"]
    assert (cause["maintenance"], cause["paths_left"], cause["affects"][1]["guests"]["running"][0]["id"]) == (False, 0, 300)


async def test_a_full_stop_in_a_label_does_not_cut_the_subject(san: San) -> None:
    await san.maintain(A0, on=False)  # this raises the feature level
    await san.n1.writer.record({f"san/label/fc:{A0}": {"name": "no. 1"}})
    await san.report(ports(A0))
    assert "array port no. 1 are down" in (await san.alerts(100))[0]["subject"]
