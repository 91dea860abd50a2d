"""A hanging map keeps LVM from reporting the node's other volume groups. They are unknown, as symptoms of the map's problem."""

import pytest

from agent.cluster.diagnosis.cluster import NO_ROWS, Evidence
from agent.cluster.diagnosis.grouped.listing import ProblemList
from agent.features.alerts.problem_tracker import AlertFinding, ProblemTracker
from store.codes.entry import Severity
from store.codes.maps import ALL_PATHS_FAILED, IO_HANGS, PATH_FAILED, SUSPENDED
from store.codes.storages import LVM_BLOCKED
from store.health.matrix import CellState, Freshness, RollUp
from tests.agent.cluster.diagnosis.cells import storage_cell
from tests.agent.cluster.diagnosis.findings import codes, grouped, of_lun, of_storage

OWN_LUN_HANGS = storage_cell("degraded", IO_HANGS, vg="data")
OTHER_LUN_HANGS = storage_cell("degraded", IO_HANGS, vg="data", flags=[LVM_BLOCKED])


def test_only_the_group_on_the_hanging_map_has_io_hangs(diagnose_row):
    row = diagnose_row({"n1": OWN_LUN_HANGS, "n2": OTHER_LUN_HANGS}, expected=("n1", "n2"))
    assert [(item.code, item.nodes) for item in row.findings] == [(IO_HANGS, ("n1",)), (LVM_BLOCKED, ("n2",))]
    assert (row.nodes["n1"].state, row.nodes["n2"].state) == (CellState.DEGRADED, CellState.UNKNOWN)
    assert diagnose_row({"n2": OTHER_LUN_HANGS}, expected=("n2",)).state is RollUp.UNKNOWN
    assert not diagnose_row({"n2": OTHER_LUN_HANGS}, expected=("n2",), away={"n2": Freshness.OFFLINE}).findings


@pytest.mark.parametrize("fault", [ALL_PATHS_FAILED, SUSPENDED])
@pytest.mark.parametrize("of_group", [LVM_BLOCKED, IO_HANGS], ids=["current node", "older node"])
def test_the_other_groups_are_symptoms_of_the_hanging_map(fault, of_group):
    hanging, degraded = grouped(of_lun(fault, "c"), of_lun(IO_HANGS, "c"), of_lun(PATH_FAILED, "a"), of_storage(of_group))
    assert any(item.ids == ("vmdata",) for item in hanging.findings) and degraded.codes == {PATH_FAILED}
    assert hanging.impact()["storages"] == ([] if of_group == LVM_BLOCKED else ["vmdata"])


def test_a_map_explains_only_the_groups_of_its_own_node():
    assert codes(grouped(of_lun(SUSPENDED, "c"), of_storage(LVM_BLOCKED, "n2"))) == [(SUSPENDED, {SUSPENDED}), (LVM_BLOCKED, {LVM_BLOCKED})]


def test_a_selection_of_the_unknown_group_does_not_get_the_error():
    listed = ProblemList(Evidence(NO_ROWS, {}, contributed=[of_lun(SUSPENDED, "c"), of_storage(LVM_BLOCKED)]))
    [whole], [selected] = listed.problems, listed.select([of_storage(LVM_BLOCKED)])
    assert (selected.id, selected.severity, selected.places) == (whole.id, Severity.WARNING, {})


def test_an_upgrade_changes_no_fingerprint_of_an_alert(diagnose_row):
    def marks(cell):
        findings = [of_lun(IO_HANGS), *diagnose_row({"n1": cell}, expected=("n1",)).findings]
        return ProblemTracker(0).update(map(AlertFinding, findings), {}, 0, healthy=False).hashes

    assert marks(OTHER_LUN_HANGS) == marks(OWN_LUN_HANGS)
