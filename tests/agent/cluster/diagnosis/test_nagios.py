"""The status and the line of the check, in every situation and for parts of the cluster."""

from dataclasses import replace

import msgspec
import pytest

from agent.cluster.diagnosis.nagios import PluginStatus, check_cluster, check_lun_health, diagnose_current, grade_of, graded_luns
from agent.cluster.diagnosis.outages import Explanation, Outages
from agent.cluster.diagnosis.san_errors import SanError
from agent.cluster.diagnosis.scope import evidence_per_lun, scope_to_node
from apply.cells.direct_disks import DirectDisk
from apply.cells.multipath_map import no_paths
from scripts.reference.situations import LUN, SITUATIONS, Situation, lun_cell
from store.codes.finding import finding, finding_at
from store.codes.maps import ALL_PATHS_FAILED, PATH_FAILED
from store.codes.node_lifecycle import DATABASE_LOST
from store.health.cells import MULTIPATH_MAP
from store.health.matrix import Freshness
from tests.agent.cluster.diagnosis.findings import degraded_lun, evidence, of_lun

STATUSES = {
    **dict.fromkeys(SITUATIONS, PluginStatus.CRITICAL),
    **dict.fromkeys(("well", "node-rests"), PluginStatus.OK),
    **dict.fromkeys(("node-offline", "host-starting"), PluginStatus.UNKNOWN),
    **dict.fromkeys(
        ("path-failed", "path-lost", "grown", "used-unconfigured", "apply-behind", "group-at-boot", "proxmox-degraded", "conflict"),
        PluginStatus.WARNING,
    ),
}


@pytest.mark.parametrize("name", SITUATIONS)
def test_each_situation_has_its_status_and_a_reason(name: str) -> None:
    whole = evidence(SITUATIONS[name])
    output = check_cluster(whole)
    assert output.status is STATUSES[name] and output.summary
    assert all(each.code in output.summary for each in SITUATIONS[name].diagnosis().findings)
    assert name == "conflict" or output.status in {check_cluster(scope_to_node(whole, node)).status for node in ("n1", "n2")}


@pytest.mark.parametrize(
    ("name", "statuses"),
    [("path-failed", [1, 0]), ("not-visible", [2, 0]), ("node-offline", [0, 3]), ("merged", [2, 2]), ("conflict", [0, 0])],
)
def test_a_node_has_its_own_faults_and_those_that_risk_its_data(name: str, statuses: list[int]) -> None:
    assert [check_cluster(scope_to_node(evidence(SITUATIONS[name]), node)).status for node in ("n1", "n2")] == statuses


def test_errors_come_first_and_then_the_fewest_paths() -> None:
    output = check_cluster(
        evidence(degraded_lun("a", 7, 7, reason="lun-shrunk"), degraded_lun("b", 3, 5), degraded_lun("c", 6, 1), degraded_lun("d", 2, 2))
    )
    error, warning, last = output.summary.split("; ")
    assert error.startswith("a on n1, n2: data at risk") and last == "one path left: c on n2"
    assert warning.startswith("c, d, b on n1, n2: a path has failed. At worst, one path left (1 of 8) (path-failed)")
    assert (output.status, output.values["paths_min"]) == (PluginStatus.CRITICAL, 1)


@pytest.mark.parametrize("reporter", [Freshness.STALE, Freshness.SUSPECT, Freshness.UNHEARD])
def test_healthy_rows_of_an_old_report_are_unknown(reporter: Freshness) -> None:
    old = replace(evidence(SITUATIONS["well"]), reporters={"n1": Freshness.FRESH, "n2": reporter})
    for output in (check_cluster(old), check_cluster(scope_to_node(old, "n2")), check_lun_health(*next(evidence_per_lun(old)))):
        assert output.status is PluginStatus.UNKNOWN and "n2" in output.summary


def test_a_lun_that_no_node_sees_is_not_ok() -> None:
    whole = evidence(Situation("", lun_cell("missing", "not-visible"), lun_cell("absent"), configured=False))
    assert (check_cluster(whole).status, check_lun_health(*next(evidence_per_lun(whole))).status) == (PluginStatus.OK, PluginStatus.UNKNOWN)


def test_only_its_own_conflict_affects_the_check_of_a_lun() -> None:
    for key, status in ((f"wwid/{LUN}", PluginStatus.WARNING), ("wwid/other", PluginStatus.OK)):
        [(_, part)] = evidence_per_lun(replace(evidence(SITUATIONS["well"]), conflicts=[key]))
        assert check_cluster(part).status is status


def test_recent_alarms_are_listed_without_changing_the_status() -> None:
    output = check_cluster(replace(evidence(SITUATIONS["well"]), recent=[finding(DATABASE_LOST)]))
    assert output.status is PluginStatus.OK and output.summary.endswith("in the last hour: database-lost")


def test_a_last_path_that_is_accepted_is_ok_and_named() -> None:
    whole = evidence(Situation("", lun_cell(paths=no_paths() | {"usable": 1, "expected": 1}), lun_cell(paths=no_paths() | {"usable": 4})))
    output = check_cluster(whole)
    assert output.status is PluginStatus.OK and output.summary.endswith(f"; one path left: {LUN} on n1")
    assert "one path" not in check_cluster(scope_to_node(whole, "n2")).summary


def test_a_finding_names_the_luns_with_the_fewest_paths_first() -> None:
    [found] = diagnose_current(
        evidence(degraded_lun("a", 7, 7), degraded_lun("b", 3, 5), degraded_lun("c", 2, 2), degraded_lun("d", 6, 1))
    ).findings
    assert found.message.startswith("d, c, b")


@pytest.mark.parametrize(("node", "order"), [("n1", "cbda"), ("n2", "dcba")])
def test_the_check_of_one_node_sorts_by_its_own_paths(node: str, order: str) -> None:
    part = scope_to_node(evidence(degraded_lun("a", 7, 7), degraded_lun("b", 3, 5), degraded_lun("c", 2, 2), degraded_lun("d", 6, 1)), node)
    assert diagnose_current(part).findings[0].ids == tuple(order)
    assert check_cluster(part).summary.startswith(f"{', '.join(order[:3])} and 1 more on {node}:")


def test_a_failed_lun_is_listed_before_a_lun_on_its_last_path() -> None:
    down = msgspec.structs.replace(lun_cell("failed", "io-hangs", paths=no_paths() | {"usable": 2}), id="z")
    assert check_cluster(evidence(degraded_lun("a", 1, 1), Situation("", down, down))).summary.startswith("z on n1")


def test_a_flapping_path_is_named_for_the_node_that_has_it() -> None:
    cells = (lun_cell("degraded", "flapping", flapping_paths=[path]) for path in ("fc:1>9", "fc:2>9"))
    assert "on n1: path fc:1>9 is flapping" in check_cluster(evidence(Situation("", *cells))).summary


def test_failed_and_lost_paths_are_told_apart() -> None:
    cell = lun_cell("degraded", "path-failed", path_list=[{"id": "fc:a>b", "class": "failed"}], missing_paths=["fc:a>c"])
    assert "Failed: fc:a>b. Lost: fc:a>c" in check_cluster(evidence(Situation("", cell, lun_cell()))).summary


def test_a_condition_of_every_node_says_so() -> None:
    summary = check_cluster(replace(evidence(degraded_lun("a", 1, 1)), node_count=2)).summary
    assert summary.startswith("a on n1, n2: a path has failed. One path left (1 of 8)") and summary.endswith("left: a on all 2 nodes")


PLANNED = Explanation({}, True, frozenset({PATH_FAILED}))


@pytest.mark.parametrize(
    "difference",
    [
        {"conflicts": ["wwid/b"]},
        {"problems": [finding_at("bad-value", "wwid/b", "invalid")]},
        {"direct": {("b", "n1"): [DirectDisk("b", dev="sdb")]}},
        {"contributed": [of_lun(ALL_PATHS_FAILED, "b")]},
        {"san_errors": [SanError(of_lun(ALL_PATHS_FAILED), "n1", frozenset("b"))]},
        {"hidden_errors": {"n1": {"b"}}},
        {"outages": Outages(explained={"n1": {"b": PLANNED}, "n2": {"b": PLANNED}}, maintenance=["CT0"])},
        {"outages": Outages(on_working_links={"n1": {"b"}})},
        {"outages": Outages(behind_failed_parts={"n1": {"b"}})},
    ],
)
def test_a_lun_with_further_evidence_has_a_grade_of_its_own(difference: dict[str, object]) -> None:
    whole = replace(evidence(*(degraded_lun(name, 3, 3) for name in "abc")), **difference)
    (_, _, first), (_, part, other), (_, _, last) = graded_luns(whole)
    assert first is last and other is not first and other == grade_of(part)


def test_luns_share_no_grade_if_their_paths_or_findings_differ() -> None:
    whole = evidence(degraded_lun("a", 3, 3), degraded_lun("b", 3, 2), degraded_lun("c", 3, 3))
    rows = dict(whole.rows[MULTIPATH_MAP])
    rows["c"] = msgspec.structs.replace(rows["c"], findings=(*rows["c"].findings, of_lun(ALL_PATHS_FAILED, "c")))
    grades = [grade for _, _, grade in graded_luns(replace(whole, rows={**whole.rows, MULTIPATH_MAP: rows}))]
    assert [(grade.status.name, grade.values["paths_min"]) for grade in grades] == [("WARNING", 3), ("WARNING", 2), ("CRITICAL", 3)]
