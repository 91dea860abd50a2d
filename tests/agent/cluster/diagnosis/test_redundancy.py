"""The comparison of path counts between nodes, during and after the learning period."""

import pytest

from agent.cluster.diagnosis.cluster import Evidence
from agent.cluster.diagnosis.nagios import PluginStatus, check_cluster
from agent.cluster.diagnosis.rows.builder import DIAGNOSERS
from apply.cells.multipath_map import no_paths
from scripts.reference.situations import LUN, lun_cell
from store.health.matrix import Freshness


def learning(count, *, learned=False):
    return lun_cell("healthy", *([] if learned else ["paths-not-learned"]), paths=no_paths() | {"usable": count, "visible": count})


def check(row):
    rows = {kind: {row.id: row} if kind == row.kind else {} for kind in DIAGNOSERS}
    return check_cluster(Evidence(rows, dict.fromkeys(row.nodes, Freshness.FRESH)))


@pytest.mark.parametrize(
    ("counts", "named"),
    [((4, 4, 2), ("n3",)), ((4, 2), ("n2",)), ((4, 4, 2, 2), ("n3", "n4")), ((4, 4, 4), ()), ((8, 4, 4), ()), ((2,), ())],
)
def test_a_node_with_fewer_paths_than_most_peers_is_named_while_learning(diagnose_row, counts, named):
    cells = {f"n{number}": learning(count) for number, count in enumerate(counts, 1)}
    row = diagnose_row(cells, expected=tuple(cells))
    assert [(each.code, each.nodes) for each in row.findings] == ([("fewer-than-peers", named)] if named else [])
    result = check(row)
    assert result.status is (PluginStatus.WARNING if named else PluginStatus.OK)
    assert f"expected paths not learned yet: {LUN}" in result.summary


def test_accepted_paths_and_nodes_in_maintenance_are_not_questioned(diagnose_row):
    assert not diagnose_row({"n1": learning(4), "n2": learning(2, learned=True)}, expected=("n1", "n2")).findings
    assert not diagnose_row({"n1": learning(4), "n2": learning(2)}, expected=("n1", "n2"), in_maintenance=("n1",)).findings


def test_the_check_stops_mentioning_learning_when_it_is_over(diagnose_row):
    row = diagnose_row({"n1": learning(4, learned=True), "n2": learning(4, learned=True)}, expected=("n1", "n2"))
    assert "learned" not in check(row).summary


def settled(count, source="learned", *, lost=0, allowed=True):
    paths = no_paths() | {"usable": count, "visible": count, "expected": count + lost, "expected_source": source}
    return lun_cell("healthy", paths=paths, allowed=allowed, used_by=["mount:/srv"])


@pytest.mark.parametrize(
    ("cells", "named"),
    [
        ([settled(4), settled(4), settled(2)], ["n3"]),
        ([settled(4), settled(2)], ["n2"]),
        ([settled(8), settled(4), settled(4)], []),
        ([settled(4), settled(4), settled(2, "accepted")], []),
        ([settled(4), settled(4), settled(2, lost=2)], []),
        ([settled(4, lost=2), settled(4)], []),
        ([settled(4, allowed=False), settled(2, allowed=False)], []),
    ],
)
def test_the_warning_outlasts_the_learning_period_without_expected_nodes(diagnose_row, cells, named):
    row = diagnose_row({f"n{number}": cell for number, cell in enumerate(cells, 1)}, expected=())
    assert [node for problem in row.findings if problem.code == "fewer-than-peers" for node in problem.nodes] == named


def test_a_healthy_check_counts_only_the_nodes_that_have_a_lun(diagnose_row):
    row = diagnose_row({"n1": settled(4), "n2": settled(4)}, expected=("n1", "n2"))
    rows = {kind: {row.id: row} if kind == row.kind else {} for kind in DIAGNOSERS}
    assert check_cluster(Evidence(rows, dict.fromkeys(("n1", "n2", "n3"), Freshness.FRESH))).summary.endswith("healthy on 2 nodes")


@pytest.mark.parametrize("counts", [(2, 4, 2), (2, 4, 4), (2, 2, 4), (4, 4, 2)])
@pytest.mark.parametrize("cell", [learning, settled])
def test_the_silence_of_a_node_does_not_shift_the_majority(diagnose_row, cell, counts):
    cells = {f"n{number}": cell(count) for number, count in enumerate(counts, 1)}

    def with_fewer_paths(away):
        findings = diagnose_row(cells, away=away).findings
        return [node for finding in findings if finding.code == "fewer-than-peers" for node in finding.nodes]

    assert with_fewer_paths({"n3": Freshness.OFFLINE}) == [node for node in with_fewer_paths({}) if node != "n3"]
