"""The standby paths of an active/standby target: the node's diagnosis, the readers of its cell, and the rule that offers the acceptance."""

import json
from pathlib import Path

import msgspec
import pytest

from agent.cluster.diagnosis.nvme_standby import standby_candidates
from agent.cluster.diagnosis.rows.nvme import affected_namespaces
from agent.cluster.san.patterns import subsystem_patterns
from apply.cells.nvme_subsystem import SubsystemDetail
from apply.health.baseline import Baseline
from apply.health.nvme.cells import observe_nvme
from apply.health.nvme.luns import namespace_cells
from apply.health.nvme.standby import standby_subsystems
from store.codes.finding import Subject, finding
from store.codes.maps import ANA_INACCESSIBLE, CONTROLLER_LOST, NO_OPTIMIZED
from store.health.cells import NVME_SUBSYSTEM, Cell
from store.health.matrix import CellState, EffectiveCell, RollUp, Row
from tests.apply.health.nvme.subsystems import NQN, ONE, TWO, subsystem

SOUND = ("optimized", "inaccessible")
ANA, LOST, FAILED = "ana-inaccessible", "controller-lost", "all-paths-failed"


def cell_after(*states, accepted=(NQN,)):
    """Return the cell after these polls, which are 15 seconds apart and follow one of a sound target."""
    memory = {}
    for number, state in enumerate((subsystem("live", "live", SOUND), *states)):
        observed = observe_nvme([state], {NQN: Baseline((ONE, TWO))}, memory, 15.0 * number, 1e9, accepted)
        memory = observed.memory
    return observed.cells[0]


@pytest.mark.parametrize(
    ("states", "health", "reasons", "paths", "usable"),
    [
        ([], "healthy", set(), ["working", "standby"], 2),
        ([subsystem("live", "live", SOUND[::-1])], "healthy", set(), ["standby", "working"], 2),
        ([subsystem("live", "live", ("optimized", "persistent-loss"))], "degraded", {ANA}, ["working", "failed"], 1),
        ([subsystem("live", "live", ("inaccessible", "inaccessible"))], "failed", {ANA, FAILED}, ["standby", "standby"], 0),
        ([subsystem("connecting", "live", SOUND)], "failed", {LOST, ANA, FAILED}, ["failed", "standby"], 0),
        ([subsystem("live", "connecting", SOUND)], "healthy", set(), ["working", "checking"], 2),
        ([subsystem("live", "connecting", SOUND)] * 3, "degraded", {LOST}, ["working", "failed"], 1),
    ],
)
def test_only_an_inaccessible_path_of_a_working_controller_is_on_standby(states, health, reasons, paths, usable):
    cell = cell_after(*states)
    assert (cell.state, set(cell.reasons)) == (health, reasons)
    assert cell.detail["namespaces"][0]["state"] == health and ("io-hangs" in cell.detail["flags"]) == (health == "failed")
    assert [path.state for path in subsystem_patterns(cell)[0]["eui.1"].paths] == paths
    assert namespace_cells(cell)["eui.1"].detail["paths"]["usable"] == usable


def test_a_warning_names_no_namespace_for_its_standby_paths():
    cell = cell_after(subsystem("live", "live", SOUND, ("optimized", "persistent-loss")))
    assert affected_namespaces(ANA_INACCESSIBLE, cell.read(SubsystemDetail)) == {"eui.2"}


@pytest.mark.parametrize("second", ["live", "connecting"])
def test_without_the_acceptance_the_path_has_failed_also_while_it_reconnects(second):
    cell = cell_after(subsystem("live", second, SOUND), accepted=["nqn.other"])
    assert cell.state == "degraded" and "has_standby_paths" not in cell.detail
    assert [path.state for path in subsystem_patterns(cell)[0]["eui.1"].paths] == ["working", "failed"]
    assert namespace_cells(cell)["eui.1"].detail["paths"]["usable"] == 1


def test_the_acceptance_is_offered_only_if_it_explains_the_whole_problem():
    def candidates(cell, *other_codes):
        row = Row(NVME_SUBSYSTEM, NQN, RollUp.DEGRADED, {"n1": EffectiveCell(CellState.DEGRADED, cell.reasons, cell)}, ())
        findings = [finding(code, about=Subject.SUBSYSTEM, ids=[NQN], nodes=["n1"]) for code in (ANA_INACCESSIBLE, *other_codes)]
        return standby_candidates(findings, {NVME_SUBSYSTEM: {NQN: row}})

    plain = cell_after(accepted=())
    assert candidates(plain) == [NQN]
    assert not candidates(plain, CONTROLLER_LOST) and not candidates(plain, NO_OPTIMIZED)
    assert not candidates(cell_after())
    assert not candidates(cell_after(subsystem("live", "live", ("optimized", "persistent-loss")), accepted=()))
    assert not candidates(cell_after(subsystem("live", "connecting", SOUND), accepted=()))
    detached = [*plain.detail["namespaces"], {"wwid": "eui.2", "missing_paths": [TWO]}]
    assert not candidates(msgspec.structs.replace(plain, detail=plain.detail | {"namespaces": detached}))


def test_the_released_files_are_readable():
    golden = Path(__file__).parents[3] / "data/golden/standby-1"
    assert standby_subsystems(json.loads((golden / "acceptance.json").read_text())) == {"nqn.a"}
    assert msgspec.msgpack.decode((golden / "subsystem.cell").read_bytes(), type=Cell).read(SubsystemDetail).is_standby("inaccessible")
