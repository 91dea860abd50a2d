"""Which problems of an NVMe subsystem the maintenance of its first controller explains."""

import msgspec
import pytest

from agent.cluster.diagnosis.rows.nvme import diagnose_subsystem
from agent.cluster.diagnosis.symptoms import Blame, explain_rows
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM
from store.health.matrix import CellState, EffectiveCell, Expectation, RollUp, Row
from tests.apply.health.nvme.subsystems import NQN, ONE, diagnose, subsystem

HANDED_OVER = ("inaccessible", "optimized")


def planned_codes(cell):
    cells = {"n1": EffectiveCell(CellState(cell.state), cell.reasons, cell)}
    diagnosis = diagnose_subsystem(NQN, cells, Expectation(frozenset(cells), wanted=True), ())
    rows = {MULTIPATH_MAP: {}, NVME_SUBSYSTEM: {NQN: Row(NVME_SUBSYSTEM, NQN, RollUp(cell.state), cells, diagnosis.findings)}}

    def blame(_node, path):
        return Blame("a cause", planned=path == ONE)

    why = explain_rows(rows, blame, blame, has_maintenance=True).get("n1", {}).get(NQN)
    return why.codes.intersection(cell.reasons) if why is not None and why.planned else set()


@pytest.mark.parametrize(
    ("state", "planned"),
    [
        (subsystem("live", "live", HANDED_OVER), {"ana-inaccessible"}),
        (subsystem("live", "live", ("inaccessible", "non-optimized")), {"ana-inaccessible", "no-optimized"}),
        (subsystem("connecting", "live", HANDED_OVER), {"controller-lost"}),
        (subsystem("live", "live", HANDED_OVER[::-1]), set()),
        (subsystem("live", "live", HANDED_OVER, HANDED_OVER[::-1]), set()),
        (subsystem("live", "live", HANDED_OVER, ("inaccessible", "inaccessible")), set()),
    ],
)
def test_a_maintenance_explains_only_its_own_paths(state, planned):
    assert planned_codes(diagnose(subsystem("live", "live", HANDED_OVER), state)[-1]) == planned


def test_nothing_is_explained_if_a_namespace_has_no_other_path_or_is_not_listed():
    [cell] = diagnose(subsystem("live", "live", HANDED_OVER))
    assert not planned_codes(msgspec.structs.replace(cell, detail=cell.detail | {"namespace_count": 2}))
    only_path = [*cell.detail["namespaces"], {"wwid": "eui.2", "state": "failed", "paths": {ONE: "inaccessible"}}]
    assert not planned_codes(msgspec.structs.replace(cell, state="failed", detail=cell.detail | {"namespaces": only_path}))
