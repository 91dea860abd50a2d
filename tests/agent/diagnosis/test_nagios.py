"""The status and the line of the check, in every situation and for parts of the cluster."""

from dataclasses import replace

import msgspec
import pytest

from agent.diagnosis.cluster import Evidence
from agent.diagnosis.nagios import Status, lun_verdict, standing, verdict
from agent.diagnosis.rows import JUDGES
from agent.diagnosis.scope import lun_by_lun, of_node
from apply.cells.multipath_map import no_paths
from scripts.reference.situations import LUN, SITUATIONS, Situation, lun
from store.codes.files import DATABASE_LOST
from store.codes.finding import finding
from store.health.matrix import Reporter

STATUSES = {
    **dict.fromkeys(SITUATIONS, Status.CRITICAL),
    **dict.fromkeys(("well", "node-rests"), Status.OK),
    **dict.fromkeys(("node-offline", "host-starting"), Status.UNKNOWN),
    **dict.fromkeys(
        ("path-failed", "path-lost", "grown", "used-unconfigured", "apply-behind", "group-at-boot", "proxmox-degraded", "conflict"),
        Status.WARNING,
    ),
}


def evidence(*situations: Situation) -> Evidence:
    first, rows = situations[0], [each.row() for each in situations]
    reporters = {name: Reporter.OFFLINE if name in first.away else Reporter.FRESH for name in ("n1", "n2") if name not in first.resting}
    return Evidence({kind: {row.id: row for row in rows if row.kind == kind} for kind in JUDGES}, reporters, conflicts=first.conflicts)


def ailing(name: str, *usable: int, reason: str = "path-failed") -> Situation:
    cells = (lun("degraded", reason, paths=no_paths() | {"usable": count, "expected": 8}) for count in usable)
    return Situation("", *(msgspec.structs.replace(cell, id=name) for cell in cells))


@pytest.mark.parametrize("name", SITUATIONS)
def test_each_situation_has_its_status_and_says_why(name: str) -> None:
    whole = evidence(SITUATIONS[name])
    said = verdict(whole)
    assert said.status is STATUSES[name] and said.summary
    assert all(each.code in said.summary for each in SITUATIONS[name].judged().findings)
    assert name == "conflict" or said.status in {verdict(of_node(whole, node)).status for node in ("n1", "n2")}


@pytest.mark.parametrize(
    ("name", "statuses"),
    [("path-failed", [1, 0]), ("not-visible", [2, 0]), ("node-offline", [0, 3]), ("merged", [2, 2]), ("conflict", [0, 0])],
)
def test_a_node_has_its_own_faults_and_those_that_risk_its_data(name: str, statuses: list[int]) -> None:
    assert [verdict(of_node(evidence(SITUATIONS[name]), node)).status for node in ("n1", "n2")] == statuses


def test_the_fewest_paths_come_first_and_hide_no_error() -> None:
    said = verdict(evidence(ailing("a", 7, 7, reason="lun-shrunk"), ailing("b", 3, 5), ailing("c", 6, 1), ailing("d", 2, 2)))
    *parts, last = said.summary.split("; ")
    assert last == "one path left: c on n2"
    assert parts[0] == "c on n2: 1 of 8 paths (path-failed), and on n1: 6 of 8 paths (path-failed)"
    assert parts[1] == "d on n1 and 1 more: 2 of 8 paths (path-failed)"
    assert [part.split()[0] for part in parts] == ["c", "d", "b", "and", "a"] and "lun-shrunk" in parts[-1]
    assert (said.status, said.values["paths_min"]) == (Status.CRITICAL, 1)


@pytest.mark.parametrize("reporter", [Reporter.STALE, Reporter.SUSPECT, Reporter.UNHEARD])
def test_healthy_rows_of_an_old_report_are_unknown(reporter: Reporter) -> None:
    old = replace(evidence(SITUATIONS["well"]), reporters={"n1": Reporter.FRESH, "n2": reporter})
    for said in (verdict(old), verdict(of_node(old, "n2")), lun_verdict(*next(lun_by_lun(old)))):
        assert said.status is Status.UNKNOWN and "n2" in said.summary


def test_a_lun_that_is_nowhere_is_not_ok() -> None:
    whole = evidence(Situation("", lun("missing", "not-visible"), lun("absent"), configured=False))
    assert (verdict(whole).status, lun_verdict(*next(lun_by_lun(whole))).status) == (Status.OK, Status.UNKNOWN)


def test_a_lun_has_its_own_conflict_alone() -> None:
    for key, status in ((f"wwid/{LUN}", Status.WARNING), ("wwid/other", Status.OK)):
        [(_, part)] = lun_by_lun(replace(evidence(SITUATIONS["well"]), conflicts=[key]))
        assert verdict(part).status is status


def test_what_went_wrong_lately_is_named_and_worsens_nothing() -> None:
    said = verdict(replace(evidence(SITUATIONS["well"]), recent=[finding(DATABASE_LOST)]))
    assert said.status is Status.OK and said.summary.endswith("lately: database-lost")


def test_a_last_path_that_is_accepted_is_ok_and_named() -> None:
    whole = evidence(Situation("", lun(paths=no_paths() | {"usable": 1, "expected": 1}), lun(paths=no_paths() | {"usable": 4})))
    said = verdict(whole)
    assert said.status is Status.OK and said.summary.endswith(f"; one path left: {LUN} on n1")
    assert "one path" not in verdict(of_node(whole, "n2")).summary


def test_a_finding_names_the_luns_with_the_fewest_paths_first() -> None:
    [found] = standing(evidence(ailing("a", 7, 7), ailing("b", 3, 5), ailing("c", 2, 2), ailing("d", 6, 1))).findings
    assert found.message.startswith("d, c, b")


@pytest.mark.parametrize(("node", "order"), [("n1", "cbda"), ("n2", "dcba")])
def test_one_node_goes_by_its_own_paths(node: str, order: str) -> None:
    part = of_node(evidence(ailing("a", 7, 7), ailing("b", 3, 5), ailing("c", 2, 2), ailing("d", 6, 1)), node)
    assert standing(part).findings[0].ids == tuple(order)
    assert [said[0] for said in verdict(part).summary.split("; ")[:3]] == list(order[:3])


def test_what_is_down_stands_before_a_last_path_as_in_the_tables() -> None:
    down = msgspec.structs.replace(lun("failed", "io-hangs", paths=no_paths() | {"usable": 2}), id="z")
    assert verdict(evidence(ailing("a", 1, 1), Situation("", down, down))).summary.startswith("z on n1")


def test_a_flapping_path_is_named_for_the_node_that_has_it() -> None:
    cells = (lun("degraded", "flapping", flapping_paths=[path]) for path in ("fc:1>9", "fc:2>9"))
    assert "(flapping), flapping on n1: fc:1>9" in verdict(evidence(Situation("", *cells))).summary
