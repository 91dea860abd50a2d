"""Disks in use without a map, and drift between maps, as another node reports them."""

import dataclasses
import json
from collections.abc import Sequence
from typing import Any

import pytest
from msgspec.structs import replace

from agent.cluster.diagnosis.cluster import Evidence, diagnose_cluster
from agent.cluster.diagnosis.direct_use import single_path_uses
from agent.cluster.diagnosis.nagios import check_cluster
from agent.cluster.diagnosis.rows.builder import DIAGNOSERS, diagnosed_rows
from agent.cluster.diagnosis.scope import scope_to_node
from agent.reports.drift import drift_findings, map_differences
from agent.reports.status import status_body
from apply.cells.direct_disks import DirectDisk, direct_disk_cells
from apply.cells.multipath_map import no_paths
from store.codes.entry import Code
from store.codes.finding import Subject, finding
from store.codes.host import FIND_MULTIPATHS_PINNED
from store.codes.maps import NAMES_DIFFER
from store.codes.retire import RETIRED_PATHS_BACK
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, Cell
from store.health.matrix import Expectation, Freshness, Row, RowInputs
from tests.agent.problems_of import alert_collector
from tests.support.waiting import until

A = "36001405a"
DISK = DirectDisk(A, "sdb", "fc:a>b", 2, ["mount:/srv", "open:kvm 104"], confirmed=True)
USE = "in use through sdb (mounted on /srv, opened by kvm 104) without a map, although it has 2 paths"
FRESH = {"n1": Freshness.FRESH, "n2": Freshness.FRESH}

pytestmark = pytest.mark.anyio


def lun(state: str = "healthy", *reasons: str, usable: int = 2, **detail: Any) -> Cell:
    return Cell(MULTIPATH_MAP, A, state, tuple(map(Code, reasons)), {"paths": {**no_paths(), "usable": usable}, **detail})


def row_of(**cells: Cell) -> Row:
    inputs = RowInputs({node: {A: cell} for node, cell in cells.items()}, FRESH)
    return diagnosed_rows(MULTIPATH_MAP, inputs, {A: Expectation(frozenset(cells), wanted=True)})[0]


def evidence(disk: DirectDisk, row: Row | None = None) -> Evidence:
    rows: dict[str, dict[str, Row]] = {kind: {} for kind in DIAGNOSERS} | {MULTIPATH_MAP: {A: row} if row else {}}
    return Evidence(rows, FRESH, direct=single_path_uses({"n2": [disk]}))


def test_a_direct_use_is_a_warning_of_its_node_only() -> None:
    status, summary, _ = check_cluster(evidence(DISK))
    assert status == 1 and summary.startswith(f"{A} on n2: {USE} (path-used-directly)")
    assert [check_cluster(scope_to_node(evidence(DISK), node)).status for node in FRESH] == [0, 1]


def test_the_direct_use_of_a_retired_lun_does_not_advise_adding_it() -> None:
    back = finding(RETIRED_PATHS_BACK, about=Subject.LUN, ids=(A,), nodes=("n2",))
    findings = diagnose_cluster(dataclasses.replace(evidence(DISK), contributed=[back])).findings
    assert ["lun retire" in item.hint and "lun add" not in item.hint for item in findings] == [True, True]


@pytest.mark.parametrize("disk", [replace(DISK, paths=1), replace(DISK, confirmed=False)])
def test_a_single_path_and_an_unconfirmed_use_are_no_problem(disk: DirectDisk) -> None:
    assert diagnose_cluster(evidence(disk)).findings == ()


@pytest.mark.parametrize(("use", "step"), [("pv:moved", "`vgchange --activate n moved`"), ("open:kvm 104", "use the LUN's map")])
def test_a_user_that_bypasses_a_healthy_map_is_a_problem(use: str, step: str) -> None:
    [problem] = diagnose_cluster(evidence(replace(DISK, used_by=[use], has_map=True), row_of(n2=lun()))).findings
    assert "instead of its map" in problem.message and step in problem.instructions()


def test_the_missing_map_of_a_configured_lun_is_explained_and_not_reported_twice() -> None:
    missing = lun("missing", "not-assembled")
    findings = diagnose_cluster(evidence(DISK, row_of(n1=missing, n2=missing))).findings
    assert [(item.code, item.nodes, USE in item.message) for item in findings] == [
        ("not-assembled", ("n2",), True),
        ("not-assembled", ("n1",), False),
    ]
    assert findings[0].instructions().endswith(f"on n2 before the map is created. Then run `multipathd add map {A}`")
    assert [item.code for item in diagnose_cluster(evidence(DISK, row_of(n2=lun("missing", "create-failed")))).findings] == [
        "create-failed"
    ]
    assert diagnose_cluster(evidence(DISK, row_of(n2=lun("pending", "apply-in-progress")))).findings == ()


def drift(row: Row, changing: Sequence[str] = (), excluded: Sequence[str] = (), shown: Sequence[tuple[str, Code]] = ()) -> list[str]:
    return [item.message for item in drift_findings([(A, map_differences(row))], changing, excluded, shown)]


def test_queueing_drifts_only_if_it_behaves_differently_while_paths_work() -> None:
    limited = lun(queueing="retry")
    assert drift(row_of(n1=limited, n2=lun(queueing="on"))) == ["queueing differs between nodes: limited on n1; unlimited on n2"]
    assert drift(row_of(n1=lun(queueing="none"), n2=lun(queueing="off"))) == []
    assert drift(row_of(n1=limited, n2=lun("failed", "all-paths-failed", usable=0, queueing="off"))) == []
    assert drift(row_of(n1=limited, n2=lun("missing", "not-visible", alias="pool"))) == []


def test_a_rollout_neither_creates_nor_hides_drift() -> None:
    row, message = row_of(n1=lun(alias="pool"), n2=lun()), f"the map has different names: pool on n1; {A} on n2"
    assert drift(row) == drift(row, changing=["n1", "n2"], shown=[(A, NAMES_DIFFER)]) == [message]
    assert drift(row, changing=["n2"]) == drift(row, excluded=["n2"]) == []


async def test_drift_calls_a_lun_by_the_name_that_all_nodes_use(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    for name, queueing in (("n1", "on"), ("n2", "retry")):
        applied = {"state": "in-sync", "applied": cluster[name].view.config.apply_digest}
        cluster[name].runner.observe([lun(alias="mpatha", queueing=queueing), Cell(MULTIPATH_APPLY, "config", "healthy", (), applied)])

    def arrived() -> bool:
        cluster["n1"].tick()
        cluster["n2"].tick()
        return cluster["n1"].view.cell("n2", MULTIPATH_MAP, A) is not None

    await until("n1 has the report of n2", arrived)
    [drift] = json.loads(await status_body(cluster["n1"].shown()))["drift"]
    assert drift["message"].startswith("mpatha: queueing differs")


async def test_another_node_shows_both_but_alerts_only_for_the_direct_use(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    n1, n2 = cluster["n1"], cluster["n2"]

    async def report(alias: str, extra: Sequence[Cell], condition: Any, applied: str = "") -> dict[str, Any]:
        for node, cells in ((n1, [lun(alias="mpatha")]), (n2, [lun(alias=alias), *extra])):
            digest = applied if applied and node is n2 else node.view.config.apply_digest
            node.runner.observe([*cells, Cell(MULTIPATH_APPLY, "config", "healthy", (), {"state": "in-sync", "applied": digest})])

        def arrived() -> bool:
            n1.tick()
            n2.tick()
            cell = n1.view.cell("n2", MULTIPATH_MAP, A)
            return cell is not None and cell.detail["alias"] == alias and condition(n1.status())

        await until("n1 has the report of n2", arrived)
        return dict(json.loads(await status_body(n1.shown())))

    uniform = await report("mpatha", [], lambda status: status["cluster_state"] == "healthy")
    assert uniform["drift"] == [] and uniform["nodes"][1]["direct_disks"] == {"complete": False, "disks": []}
    assert (await report("mpathb", [], bool, applied="0" * 64))["drift"] == []
    drifted = await report("mpathc", [], bool)
    assert [item["code"] for item in drifted["drift"]] == ["map-names-differ"]
    assert (drifted["cluster_state"], drifted["findings"]) == ("healthy", uniform["findings"])
    status = await report("mpathd", direct_disk_cells([replace(DISK, wwid="36002")], 0.0), lambda status: status["findings"])
    assert status["cluster_state"] == "degraded" and status["nodes"][1]["direct_disks"]["complete"]
    problems = (await alert_collector(n1.shown()).collect()).problems
    assert [(problem.key, problem.finding.ids, problem.finding.message) for problem in problems] == [
        ("n2 path-used-directly", ("36002",), USE)
    ]


async def test_a_lun_that_strict_leaves_without_a_map_alerts_only_while_it_is_used(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    note = {"code": str(FIND_MULTIPATHS_PINNED), "message": "no map for 36002"}
    outcome = {"state": "in-sync", "applied": node.view.config.apply_digest, "notes": [note]}
    for disks, expected in (([], []), ([replace(DISK, wwid="36002")], ["path-used-directly"])):
        node.runner.observe([Cell(MULTIPATH_APPLY, "config", "healthy", (), outcome), *direct_disk_cells(disks, 0.0)])

        def is_reported(count: int = len(disks)) -> bool:
            node.tick()
            return node.view.cell("n1", MULTIPATH_APPLY, "config") is not None and len(node.view.direct_disks("n1").disks) == count

        await until("the node has its report", is_reported)
        problems = (await alert_collector(node.shown()).collect()).problems
        assert [problem.finding.code for problem in problems] == expected
