"""Warnings about a setup: the audit lists them, an acceptance ends them in every report, and later faults are still reported."""

import json
import time
from collections.abc import Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from agent.features.audit.acceptances.in_effect import accepted_in_effect, expiry_of
from agent.features.audit.acceptances.san_accept import accept_weaknesses
from agent.features.audit.checks.san_report import all_weaknesses, audit_json
from agent.reports.check import check_document
from apply.cells.audit.facts import facts_cell
from apply.cells.audit.repairs import Repair, RepairFacts
from apply.cells.direct_disks import DirectDisk, direct_disk_cells
from apply.cells.multipath_map import no_paths
from store.codes.maps import PATH_LOST, SINGLE_FAILURE_DOMAIN, SINGLE_PATH
from store.health.cells import MULTIPATH_MAP, Cell
from store.replica.feature_level import LEVEL_KEY, MAX_LEVEL, level_value
from tests.agent.problems_of import alert_collector
from tests.support.node_facts import node_facts_cell

pytestmark = pytest.mark.anyio

WWID = "3600a01"
P11, P12, P21, P22 = (f"iscsi:10.0.0.{host}>10.0.0.10{portal}:3260,1,iqn.a" for host in (1, 2) for portal in (1, 2))


def lun(*paths: str, lost: Sequence[str] = (), **more: Any) -> Cell:
    reasons = (PATH_LOST,) * bool(lost) + (SINGLE_PATH,) * (len(paths) == 1)
    detail = {
        "paths": {**no_paths(), "usable": len(paths), "visible": len(paths)},
        "path_list": [{"id": path, "class": "active"} for path in paths],
        "missing_paths": list(lost),
        "flags": [SINGLE_FAILURE_DOMAIN] * (len(paths) > 1),
        "used_by": ["vm"],
    }
    return Cell(MULTIPATH_MAP, WWID, "degraded" if reasons else "healthy", reasons, detail | more)


@pytest.fixture
async def node(memory_cluster: Any) -> Any:
    node = memory_cluster("n1")["n1"]
    await node.writer.record({LEVEL_KEY: level_value(MAX_LEVEL)})
    return node


async def report(node: Any, *cells: Cell) -> list[str]:
    """Report the cells, and return the IDs of the audit's entries that the status warns about."""
    node.runner.observe([*cells, node_facts_cell(daemon="running")])
    return [item["id"] for item in (await audit_json(node.view))["findings"] if item["in_status"]]


async def accept(node: Any, ids: list[str], revoke: bool = False) -> None:
    await accept_weaknesses(node.view, node.writer, await all_weaknesses(node.view), ids, reason="design", revoke=revoke, dry_run=False)


async def warnings(node: Any) -> set[str]:
    """Return the codes in the status, on which the alerts and the check must agree."""
    codes = {item["code"] for item in node.status()["findings"] if item["severity"] != "info" and item["code"] != "common-cause"}
    assert codes == {problem.finding.code for problem in (await alert_collector(node.shown()).collect()).problems}
    check = await check_document(node.shown(), lun=None, on=None, storage=None, per_lun=True)
    assert {result["status"] for result in (check, *check["luns"])} == {"WARNING" if codes else "OK"}
    return codes


@pytest.mark.parametrize("paths", [(P11, P21), (P11, P12)], ids=["group address", "bond"])
async def test_a_shared_port_is_accepted_for_these_links_only(node: Any, paths: tuple[str, str]) -> None:
    ids = await report(node, lun(*paths))
    assert f"pathmesh accept {node.status()['problems'][0]['id']} " in node.status()["findings"][0]["hint"]
    await accept(node, ids)
    assert await warnings(node) == set() and node.status()["affects"] == []
    assert await report(node, lun(*paths, lost=[P22])) == [] and await warnings(node) == {PATH_LOST, SINGLE_FAILURE_DOMAIN}
    assert await report(node, lun(P21, P22)) and await warnings(node) == {SINGLE_FAILURE_DOMAIN}
    await accept(node, ids, revoke=True)
    assert await report(node, lun(*paths)) == ids


async def test_an_acceptance_that_a_repair_has_ended_silences_nothing_until_it_is_given_again(node: Any) -> None:
    [name] = await report(node, lun(P11, P21))
    await accept(node, [name])
    repair = Repair(acceptance=name, edit=node.view.config.san_edits[f"san/accepted/{name}"], node="n1")
    assert await report(node, lun(P11, P21), facts_cell(RepairFacts.SUBJECT, RepairFacts([repair]))) == [name]
    assert await warnings(node) == {SINGLE_FAILURE_DOMAIN}
    await accept(node, [name])
    assert await warnings(node) == set()


async def test_the_stored_period_of_an_acceptance_counts_from_its_arrival(node: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    stored = json.loads((Path(__file__).parents[3] / "data/golden/acceptance_expiry-1/accepted.json").read_text())
    await node.writer.record(stored, reason="", dry_run=False)
    [key], now = stored, time.time()
    assert expiry_of(node.view, key) == pytest.approx(now + 86_400, abs=600) and accepted_in_effect(node.view) == stored
    monkeypatch.setattr("agent.features.audit.acceptances.in_effect.time", SimpleNamespace(time=lambda: now + 90_000))
    assert accepted_in_effect(node.view) == {}


async def test_a_single_path_can_be_accepted_only_if_no_other_is_expected(node: Any) -> None:
    assert await report(node, lun(P11, lost=[P22])) == []
    assert await report(node, lun(P11, acked={"id": "a:1", "expires": 2e9})) == []
    await accept(node, await report(node, lun(P11)))
    assert node.view.config.acks[f"ack/n1/{WWID}"][1]["paths"] == P11


async def test_a_direct_use_is_accepted_for_one_lun_and_kind_of_user(node: Any) -> None:
    def cells(wwid: str, user: str) -> list[Cell]:
        return direct_disk_cells([DirectDisk(wwid, "sdb", P11, 2, [user], confirmed=True)], 0)

    await accept(node, await report(node, *cells(WWID, "mount:/boot")))
    assert await warnings(node) == set()
    for wwid, user in ((WWID, "pv:guests"), ("3600a02", "mount:/boot")):
        assert await report(node, *cells(wwid, user)) and await warnings(node) == {"path-used-directly"}
