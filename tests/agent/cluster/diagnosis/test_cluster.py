"""The diagnosis of the whole cluster: its state and the findings that need action."""

from typing import Any

import pytest

from agent.cluster.diagnosis.cluster import ClusterDiagnosis, Evidence, diagnose_cluster
from agent.cluster.diagnosis.rows.builder import DIAGNOSERS
from store.codes.cluster import FROZEN, STORAGE_FAILED
from store.codes.entry import Code, Severity
from store.codes.finding import finding, finding_at
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, STORAGE, Cell
from store.health.matrix import Freshness, RollUp, Row

FAULT = {"code": "write-failed", "message": "the disk is full", "hint": "make room", "since": "", "count": 1}


def cluster(*rows: Row, reporters: dict[str, Freshness] | None = None, **more: Any) -> ClusterDiagnosis:
    kinds: dict[str, dict[str, Row]] = {kind: {} for kind in DIAGNOSERS}
    for row in rows:
        kinds[row.kind][row.id] = row
    return diagnose_cluster(Evidence(kinds, reporters or {"n1": Freshness.FRESH, "n2": Freshness.FRESH}, **more))


def outcome(state: str, *reasons: str, cell: str = "failed", **detail: Any) -> Cell:
    return Cell(MULTIPATH_APPLY, "config", cell, tuple(map(Code, reasons)), {"state": state, **detail})


def lun(wwid: str, state: str = "healthy", *reasons: str, **detail: Any) -> Cell:
    return Cell(MULTIPATH_MAP, wwid, state, tuple(map(Code, reasons)), detail)


def codes_and_nodes(found: ClusterDiagnosis) -> list[tuple[str, tuple[str, ...]]]:
    return [(each.code, each.nodes) for each in found.findings]


def test_an_empty_cluster_and_a_healthy_one(diagnose_row: Any) -> None:
    assert cluster() == ClusterDiagnosis(RollUp.UNUSED, ())
    good = diagnose_row({"n1": outcome("in-sync", cell="healthy")}, expected=("n1",))
    assert cluster(good, diagnose_row({"n1": lun("361")}, expected=("n1",))) == ClusterDiagnosis(RollUp.HEALTHY, ())


def test_a_storage_affects_the_cluster_state_like_a_lun(diagnose_row: Any) -> None:
    storage = diagnose_row({"n1": Cell(STORAGE, "vm", "missing", (Code("vg-missing"),))}, expected=("n1",))
    found = cluster(diagnose_row({"n1": lun("361")}, expected=("n1",)), storage)
    assert found.state is RollUp.FAILED and codes_and_nodes(found) == [("vg-missing", ("n1",))]
    assert found.findings[0].message.startswith("storage vm on n1: ")


def test_the_same_problem_on_many_luns_and_nodes_is_one_finding(diagnose_row: Any) -> None:
    rows = [diagnose_row({"n1": lun(f"36{n}", "degraded", "path-lost"), "n2": lun(f"36{n}", "degraded", "path-lost")}) for n in range(5)]
    found = cluster(*rows, name_of=lambda wwid: f"pool{wwid[-1]}")
    assert found.state is RollUp.DEGRADED and codes_and_nodes(found) == [("path-lost", ("n1", "n2"))]
    assert found.findings[0].message.startswith("pool0, pool1, pool2 and 2 more on n1, n2: ") and len(found.findings[0].ids) == 5


def test_a_cluster_with_an_unapplied_configuration_is_not_healthy(diagnose_row: Any) -> None:
    well = diagnose_row({"n1": lun("361")}, expected=("n1",))
    failed = diagnose_row({"n1": outcome("failed", "write-failed", errors=[FAULT]), "n2": outcome("in-sync", cell="healthy")})
    assert cluster(well, failed).state is RollUp.DEGRADED and codes_and_nodes(cluster(well, failed)) == [("write-failed", ("n1",))]
    waits = [{"code": "reconfigure-pending", "message": "multipathd is busy", "hint": "look"}]
    behind = diagnose_row({"n1": outcome("pending", "apply-behind", cell="degraded", notes=waits)})
    found = cluster(well, behind)
    assert found.state is RollUp.DEGRADED and codes_and_nodes(found) == [("apply-behind", ("n1",))]
    assert found.findings[0].message.endswith(": multipathd is busy") and found.findings[0].hint == "look"
    pending = diagnose_row({"n1": outcome("pending", cell="pending")})
    assert cluster(well, pending) == ClusterDiagnosis(RollUp.HEALTHY, ()), "a moment is no alarm"
    passing = {"code": "prune-deferred", "message": "in use", "hint": ""}
    assert cluster(well, diagnose_row({"n1": outcome("in-sync", cell="healthy", errors=[passing])})).findings == ()
    in_maintenance = diagnose_row({"n1": outcome("failed", "write-failed", errors=[FAULT])}, in_maintenance=("n1",))
    assert cluster(well, in_maintenance) == ClusterDiagnosis(RollUp.HEALTHY, ())


def test_a_stopped_daemon_is_one_finding_and_makes_the_state_unknown(diagnose_row: Any) -> None:
    fault = FAULT | {"code": "daemon-down", "message": "nobody answers"}
    apply = diagnose_row({"n1": outcome("failed", "daemon-down", errors=[fault])})
    found = cluster(apply, diagnose_row({"n1": lun("361", "unknown", "daemon-down")}, expected=("n1",)))
    assert found.state is RollUp.UNKNOWN and codes_and_nodes(found) == [("daemon-down", ("n1",))]


@pytest.mark.parametrize("reporter", [Freshness.OFFLINE, Freshness.STALE, Freshness.UNHEARD])
def test_an_unreachable_node_is_one_finding(diagnose_row: Any, reporter: Freshness) -> None:
    rows = [diagnose_row({"n1": lun(f"36{n}"), "n2": lun(f"36{n}")}, expected=("n1", "n2"), away={"n2": reporter}) for n in range(3)]
    found = cluster(*rows, reporters={"n1": Freshness.FRESH, "n2": reporter})
    assert found.state is RollUp.UNKNOWN and codes_and_nodes(found) == [(f"reporter-{reporter.value}", ("n2",))]


def test_a_configuration_problem_names_its_subject() -> None:
    problem = finding_at("broken-base", "storage/vm", "its base is gone", "base", "correct it", Severity.WARNING)
    found = cluster(problems=[problem], conflicts=["defaults", "wwid/361"])
    assert [(each.code, each.about, each.ids) for each in found.findings] == [
        ("conflicts", "cluster", ()),
        ("broken-base", "storage", ("vm",)),
    ]
    assert found.state is RollUp.UNUSED, "what is configured otherwise is in effect"


def test_current_local_findings_count_and_past_ones_do_not(diagnose_row: Any) -> None:
    well = diagnose_row({"n1": lun("361")}, expected=("n1",))
    own, past = finding(FROZEN, nodes=("n1",)), finding(STORAGE_FAILED, nodes=("n1",))
    found = cluster(well, own=[own], recent=[past])
    assert found.state is RollUp.DEGRADED and set(found.findings) == {own, past} == set(found.local_findings)
    assert cluster(well, recent=[past]).state is RollUp.HEALTHY


def test_node_notes_are_findings_only_if_they_need_action() -> None:
    notes = {"n1": ["module-missing", "initramfs-stale: /boot/initrd", "clock-skew: 5 s", "a sentence"]}
    found = cluster(notes=notes)
    assert [each.message for each in found.findings][1] == "n1: /boot/initrd"
    assert codes_and_nodes(found) == [("module-missing", ("n1",)), ("initramfs-stale", ("n1",))]


@pytest.mark.parametrize(("node_count", "nodes"), [(4, "all 4 nodes"), (5, "n1, n2, n3 and 1 more")])
def test_only_the_whole_cluster_is_called_all_nodes(diagnose_row: Any, node_count: int, nodes: str) -> None:
    row = diagnose_row({f"n{number}": lun("361", "degraded", "path-lost") for number in range(1, 5)})
    assert cluster(row, node_count=node_count).findings[0].message.startswith(f"361 on {nodes}: ")
