"""The storages and guests that the problems of LUNs affect, and their wording."""

from typing import Any

import pytest

from agent.cluster.diagnosis.impact.collect import StoragesOn, cell_guests_json, guests_json, impact_json, no_storages
from agent.cluster.diagnosis.impact.text import describe_impact
from store.codes.entry import Code
from store.health.cells import MULTIPATH_MAP, Cell, pack
from store.health.matrix import CellState, EffectiveCell, Freshness

DB1, CT220 = {"type": "vm", "id": 104, "name": "db1"}, {"type": "ct", "id": 220, "name": None}


def running(*guests: Any, omitted: int = 0, complete: bool = True) -> dict[str, Any]:
    return {"running": list(guests), "omitted": omitted, "complete": complete}


def lun(guests: Any, state: str = "degraded", wwid: str = "a") -> Cell:
    reasons = {"healthy": (), "degraded": (Code("path-failed"),), "failed": (Code("all-paths-failed"),)}[state]
    paths = {"usable": 0 if state == "failed" else 2}
    return Cell(MULTIPATH_MAP, wwid, state, reasons, {"paths": paths} | ({} if guests is None else {"guests": guests}))


def text(*rows: Any, storages: tuple[str, ...] = ()) -> str:
    return describe_impact(impact_json(rows, StoragesOn(lambda _wwid, _node: storages)))


def test_only_affected_nodes_are_named_and_unreported_guests_are_unknown(diagnose_row: Any) -> None:
    row = diagnose_row({"pve1": lun(running(DB1), "healthy"), "pve2": lun(running(DB1, CT220)), "pve3": lun(None)})
    assert text(row, storages=("vmdata",)) == "affects VM 104 (db1) and CT 220 on pve2; storage vmdata; guests unknown on pve3"


@pytest.mark.parametrize(
    ("guests", "expected"),
    [
        (running(), "affects no running guest on n1"),
        (running(complete=False), "guests unknown on n1"),
        (running(DB1, complete=False), "affects VM 104 (db1) and possibly other guests on n1"),
        (running({"type": "libvirt", "name": "web"}, omitted=4), "affects VM web and 4 more on n1"),
        (running(*({"type": "new", "id": vmid} for vmid in range(100))), "affects guest 0, guest 1, guest 2 and 97 more on n1"),
    ],
)
def test_wording(diagnose_row: Any, guests: Any, expected: str) -> None:
    assert text(diagnose_row({"n1": lun(guests)})) == expected


@pytest.mark.parametrize("garbage", [None, 5, [], {"complete": True}, running(5), running({"id": "x"})])
def test_a_malformed_report_is_unknown(diagnose_row: Any, garbage: Any) -> None:
    assert text(diagnose_row({"n1": lun(garbage)}), storages=("s",)) == "affects storage s; guests unknown on n1"


def test_a_peers_list_is_bounded(diagnose_row: Any) -> None:
    row = diagnose_row({"n1": lun(running(*({"id": vmid, "name": "x" * 200} for vmid in range(50))))})
    [entry] = impact_json([row], no_storages)
    assert (len(entry["guests"]["running"]), entry["guests"]["omitted"], len(entry["guests"]["running"][0]["name"])) == (32, 18, 64)


def test_the_guests_of_the_worst_lun_come_first_and_each_is_named_once(diagnose_row: Any) -> None:
    degraded, failed = diagnose_row({"n1": lun(running(DB1, CT220))}), diagnose_row({"n1": lun(running(CT220), "failed", "b")})
    assert text(degraded, failed) == "affects CT 220 and VM 104 (db1) on n1"
    assert text(failed, diagnose_row({"n1": lun(running(DB1, omitted=5))})) == "affects CT 220, VM 104 (db1) and at least 4 more on n1"


def test_the_last_report_of_an_offline_node_is_not_used(diagnose_row: Any) -> None:
    assert text(diagnose_row({"n1": lun(running(DB1))}, expected=("n1",), away={"n1": Freshness.OFFLINE})) == ""


def test_the_shared_guests_of_one_cell_equal_a_fresh_merge() -> None:
    reports = [None, "x", running(), running(complete=False), running(omitted=2), running(DB1), running(DB1, DB1), running(*[CT220] * 99)]
    for cell in [None, *map(lun, reports), *(pack(lun(report)) for report in reports)]:
        assert cell_guests_json(cell) == guests_json([EffectiveCell(CellState.HEALTHY, (), cell)])
    assert cell_guests_json(lun(running(omitted=2))) == running(omitted=2)
    assert cell_guests_json(lun(running(complete=False))) == running(complete=False)


def test_luns_with_the_same_users_are_looked_up_once() -> None:
    calls = []
    lookup = StoragesOn(lambda wwid, node: calls.append(wwid) or [f"{wwid[0]} on {node}"], users_of=lambda wwid: wwid[0])
    for node in ("n1", "n2"):
        assert lookup.of_luns(["b1", "a1", "b2", "a2"], node) == [f"b on {node}", f"a on {node}"]
    assert len(calls) == 4
