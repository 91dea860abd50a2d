"""The one judgement: the cluster's state, and what somebody should act on."""

from typing import Any

import pytest

from agent.diagnosis.cluster import ClusterDiagnosis, Evidence, diagnose_cluster
from agent.diagnosis.row_builder import DIAGNOSERS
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


def said(found: ClusterDiagnosis) -> list[tuple[str, tuple[str, ...]]]:
    return [(each.code, each.nodes) for each in found.findings]


def test_an_empty_cluster_and_a_healthy_one(judged: Any) -> None:
    assert cluster() == ClusterDiagnosis(RollUp.UNUSED, ())
    good = judged({"n1": outcome("in-sync", cell="healthy")}, expected=("n1",))
    assert cluster(good, judged({"n1": lun("361")}, expected=("n1",))) == ClusterDiagnosis(RollUp.HEALTHY, ())


def test_a_storage_counts_as_a_lun_does(judged: Any) -> None:
    storage = judged({"n1": Cell(STORAGE, "vm", "missing", (Code("vg-missing"),))}, expected=("n1",))
    found = cluster(judged({"n1": lun("361")}, expected=("n1",)), storage)
    assert found.state is RollUp.FAILED and said(found) == [("vg-missing", ("n1",))]
    assert found.findings[0].message.startswith("storage vm on n1: ")


def test_the_same_on_many_luns_and_nodes_is_said_once(judged: Any) -> None:
    rows = [judged({"n1": lun(f"36{n}", "degraded", "path-lost"), "n2": lun(f"36{n}", "degraded", "path-lost")}) for n in range(5)]
    found = cluster(*rows, name_of=lambda wwid: f"pool{wwid[-1]}")
    assert found.state is RollUp.DEGRADED and said(found) == [("path-lost", ("n1", "n2"))]
    assert found.findings[0].message.startswith("pool0, pool1, pool2 and 2 more on n1, n2: ") and len(found.findings[0].ids) == 5


def test_a_cluster_whose_hosts_have_not_the_configuration_is_not_healthy(judged: Any) -> None:
    well = judged({"n1": lun("361")}, expected=("n1",))
    failed = judged({"n1": outcome("failed", "write-failed", errors=[FAULT]), "n2": outcome("in-sync", cell="healthy")})
    assert cluster(well, failed).state is RollUp.DEGRADED and said(cluster(well, failed)) == [("write-failed", ("n1",))]
    waits = [{"code": "reconfigure-pending", "message": "multipathd is busy", "hint": "look"}]
    behind = judged({"n1": outcome("pending", "apply-behind", cell="degraded", notes=waits)})
    found = cluster(well, behind)
    assert found.state is RollUp.DEGRADED and said(found) == [("apply-behind", ("n1",))]
    assert found.findings[0].message.endswith(": multipathd is busy") and found.findings[0].hint == "look"
    pending = judged({"n1": outcome("pending", cell="pending")})
    assert cluster(well, pending) == ClusterDiagnosis(RollUp.HEALTHY, ()), "a moment is no alarm"
    passing = {"code": "prune-deferred", "message": "in use", "hint": ""}
    assert cluster(well, judged({"n1": outcome("in-sync", cell="healthy", errors=[passing])})).findings == ()
    resting = judged({"n1": outcome("failed", "write-failed", errors=[FAULT])}, resting=("n1",))
    assert cluster(well, resting) == ClusterDiagnosis(RollUp.HEALTHY, ())


def test_a_daemon_that_is_down_is_said_once_and_leaves_the_state_unknown(judged: Any) -> None:
    fault = FAULT | {"code": "daemon-down", "message": "nobody answers"}
    apply = judged({"n1": outcome("failed", "daemon-down", errors=[fault])})
    found = cluster(apply, judged({"n1": lun("361", "unknown", "daemon-down")}, expected=("n1",)))
    assert found.state is RollUp.UNKNOWN and said(found) == [("daemon-down", ("n1",))]


@pytest.mark.parametrize("reporter", [Freshness.OFFLINE, Freshness.STALE, Freshness.UNHEARD])
def test_a_node_that_is_not_heard_is_said_once(judged: Any, reporter: Freshness) -> None:
    rows = [judged({"n1": lun(f"36{n}"), "n2": lun(f"36{n}")}, expected=("n1", "n2"), away={"n2": reporter}) for n in range(3)]
    found = cluster(*rows, reporters={"n1": Freshness.FRESH, "n2": reporter})
    assert found.state is RollUp.UNKNOWN and said(found) == [(f"reporter-{reporter.value}", ("n2",))]


def test_what_the_configuration_lacks_is_said_of_what_it_is_about() -> None:
    problem = finding_at("broken-base", "storage/vm", "its base is gone", "base", "correct it", Severity.WARNING)
    found = cluster(problems=[problem], conflicts=["defaults", "wwid/361"])
    assert [(each.code, each.about, each.ids) for each in found.findings] == [
        ("conflicts", "cluster", ()),
        ("broken-base", "storage", ("vm",)),
    ]
    assert found.state is RollUp.UNUSED, "what is configured otherwise is in effect"


def test_what_the_asked_node_finds_of_itself_counts_and_its_past_does_not(judged: Any) -> None:
    well = judged({"n1": lun("361")}, expected=("n1",))
    own, past = finding(FROZEN, nodes=("n1",)), finding(STORAGE_FAILED, nodes=("n1",))
    found = cluster(well, own=[own], recent=[past])
    assert found.state is RollUp.DEGRADED and set(found.findings) == {own, past} == set(found.local_findings)
    assert cluster(well, recent=[past]).state is RollUp.HEALTHY


def test_notes_of_nodes_are_told_as_far_as_somebody_has_to_act() -> None:
    notes = {"n1": ["module-missing", "initramfs-stale: /boot/initrd", "clock-skew: 5 s", "a sentence"]}
    found = cluster(notes=notes)
    assert [each.message for each in found.findings][1] == "n1: /boot/initrd"
    assert said(found) == [("module-missing", ("n1",)), ("initramfs-stale", ("n1",))]
