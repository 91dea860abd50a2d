"""Reasons against a migration that the state of the target's map does not show."""

from dataclasses import replace

import pytest

from agent.cluster.diagnosis.cluster import Evidence
from agent.cluster.san.graph import San
from agent.cluster.san.paths import SanNode
from agent.cluster.view.queries.guests import RunningGuest
from agent.reports.guests.hosts import GuestHost
from agent.reports.guests.migration import MigrationCheck
from apply.cells.guests import Guest
from store.codes.finding import finding
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, Cell
from store.health.matrix import CellState, EffectiveCell, RollUp, Row

LUN = "3624a9370e92ace0b12e941bf000cb4d5"
HOST = GuestHost(False, (), set(), {}, {}, set())


def cell(state="healthy", *reasons, **detail):
    detail = {"size_bytes": 2, "read_only": False, **detail}
    return EffectiveCell(CellState(state), reasons, Cell(MULTIPATH_MAP, LUN, state, reasons, detail))


HEALTHY = cell()


def answer(source=HEALTHY, target=HEALTHY, wwid=LUN, findings=(), namespace="healthy", images=frozenset(), **host):
    paths = {"nvme:tcp:10.0.1.1>10.0.1.9:4420": "optimized"}
    subsystem = cell(namespace, namespaces=[{"wwid": "eui.1", "state": namespace, "paths": paths}])
    row = Row(MULTIPATH_MAP, wwid, RollUp.HEALTHY, {"n1": source, "n2": target} if target else {"n1": source}, findings)
    rows = {MULTIPATH_MAP: {wwid: row}, NVME_SUBSYSTEM: {"nqn": Row(NVME_SUBSYSTEM, "nqn", RollUp.HEALTHY, {"n2": subsystem})}}
    san = San([SanNode("n1"), SanNode("n2", subsystems={"eui.1": "nqn"})])
    check = MigrationCheck(Evidence(rows, {}), san, dict.fromkeys(san.nodes, replace(HOST, **host)))
    [result] = check.targets(RunningGuest(Guest("vm", 102), "n1", True, {wwid}, images=images))
    return result["answer"]


@pytest.mark.parametrize(
    ("situation", "expected"),
    [
        ({}, "yes"),
        ({"source": cell("failed", "all-paths-failed")}, "yes"),
        ({"source": cell("failed", "merged-luns")}, "no"),
        ({"target": None}, "no"),
        ({"target": cell(size_bytes=1)}, "no"),
        ({"target": cell(read_only=True)}, "no"),
        ({"target": cell("healthy", "truncated")}, "unknown"),
        ({"target": cell("unexpected", health="healthy"), "monitor_only": True}, "yes"),
        ({"target": cell("unexpected", health="degraded"), "monitor_only": True}, "no"),
        ({"findings": [finding("path-slow", nodes=["n2"])]}, "no"),
        ({"wwid": "360000000000000000e00000000010001"}, "unknown"),
        ({"truncated_uses": {LUN}}, "unknown"),
        ({"unlisted": {"eui.1"}}, "yes"),
        ({"unlisted": {"eui.1"}, "namespace": "degraded"}, "unknown"),
        ({"unlisted": {"eui.2"}}, "unknown"),
    ],
)
def test_the_answer(situation, expected):
    assert answer(**situation) == expected


@pytest.mark.parametrize("target", [HEALTHY, None])
def test_an_image_file_gives_neither_a_yes_nor_a_no(target):
    assert answer(target=target, images={LUN}, unlisted={LUN}) == "unknown"
