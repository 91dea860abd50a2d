"""The diagnosis of native NVMe subsystems."""

from pathlib import Path
from typing import Any

import msgspec
import pytest

from agent.cluster.diagnosis.impact.namespaces import namespace_rows
from agent.cluster.diagnosis.rows.nvme import affected_namespaces, diagnose_subsystem
from apply.cells.multipath_map import no_paths
from apply.cells.nvme_subsystem import FORMER_SUFFIX, ListedController, ListedNamespace, NamespaceUsers, SubsystemDetail
from store.codes.maps import ALL_PATHS_FAILED, ANA_INACCESSIBLE, CONTROLLER_LOST, FLAPPING, IO_HANGS, NAMESPACE_LOST, NAMESPACE_REPLACED
from store.codes.table import hint_for
from store.health.cells import NVME_SUBSYSTEM, Cell
from store.health.matrix import CellState, EffectiveCell, Expectation, RollUp

NQN = "nqn.2014-08.org.example:a"


def test_a_node_that_lost_all_connections_gets_a_hint_to_reconnect(diagnose_row: Any) -> None:
    gone = Cell(NVME_SUBSYSTEM, NQN, "failed", (CONTROLLER_LOST, ALL_PATHS_FAILED), {"missing_paths": ["nvme:a", "nvme:b"]})
    row = diagnose_row({"n1": gone, "n2": Cell(NVME_SUBSYSTEM, NQN, "healthy")})
    assert row.state is RollUp.PARTIAL
    found = {each.code: each for each in row.findings}
    assert found.keys() == {CONTROLLER_LOST, ALL_PATHS_FAILED} and "nvme:a, nvme:b" in found[CONTROLLER_LOST].message
    [hint] = {each.hint for each in found.values()}
    assert "ctrl_loss_tmo" in hint and "pathmesh lun accept" in hint


def test_each_node_is_named_only_with_the_namespaces_that_it_lost(diagnose_row: Any) -> None:
    def lost(*nsids: int, count: int = 0) -> Cell:
        listed = [{"nsid": nsid, "wwid": f"eui.{nsid}"} for nsid in nsids]
        return Cell(NVME_SUBSYSTEM, NQN, "failed", (NAMESPACE_LOST,), {"lost_namespaces": listed, "lost_namespace_count": count})

    row = diagnose_row({"n1": lost(1), "n2": lost(2, 3, 4, 5, 6, count=70), "n3": lost(1)})
    assert {each.nodes: each.message.rpartition(": ")[2] for each in row.findings} == {
        ("n1", "n3"): "1 (eui.1)",
        ("n2",): "2 (eui.2), 3 (eui.3), 4 (eui.4), 5 (eui.5) and 66 more",
    }


def test_a_flapping_controller_is_named(diagnose_row: Any) -> None:
    row = diagnose_row({"n1": Cell(NVME_SUBSYSTEM, NQN, "degraded", (FLAPPING,), {"flapping_paths": ["nvme:a"]})})
    [found] = row.findings
    assert found.message.endswith(": nvme:a") and found.hint == hint_for(FLAPPING)


def test_a_namespace_that_live_controllers_refuse_is_not_blamed_on_a_lost_one(diagnose_row: Any) -> None:
    namespaces = [{"nsid": 1, "wwid": "eui.1", "state": "failed"}]
    detail = {"paths": no_paths() | {"usable": 2, "failed": 2}, "namespaces": namespaces, "flags": [IO_HANGS]}
    row = diagnose_row({"n1": Cell(NVME_SUBSYSTEM, NQN, "failed", (ALL_PATHS_FAILED,), detail)})
    assert {each.code for each in row.findings} == {ALL_PATHS_FAILED, IO_HANGS}
    [hint] = {each.hint for each in row.findings}
    assert hint.startswith("Check on the array that the namespace is online") and "lost connections" in hint


@pytest.mark.parametrize(("missing", "usable"), [(["nvme:a"], 0), (["nvme:a"], 1), ([], 1)])
def test_accepting_is_offered_only_for_a_removed_controller_while_another_works(diagnose_row: Any, missing: list[str], usable: int) -> None:
    detail = {"missing_paths": missing, "path_list": [{"id": "nvme:b"}], "paths": no_paths() | {"usable": usable}}
    [found] = diagnose_row({"n1": Cell(NVME_SUBSYSTEM, NQN, "degraded", (CONTROLLER_LOST,), detail)}).findings
    assert ("accept" in found.hint) == bool(missing and usable)


@pytest.mark.parametrize(("state", "codes"), [(CellState.FAILED, [IO_HANGS]), (CellState.UNKNOWN, [])])
def test_the_flags_in_the_last_report_of_a_silent_node_are_no_findings(state: CellState, codes: list[str]) -> None:
    cell = Cell(NVME_SUBSYSTEM, "nqn.a", "failed", (), SubsystemDetail(flags=[IO_HANGS]).to_plain())
    diagnosis = diagnose_subsystem("nqn.a", {"n1": EffectiveCell(state, (), cell)}, Expectation(frozenset(), wanted=True), ())
    assert [item.code for item in diagnosis.findings] == codes


def test_a_node_without_a_cell_makes_the_subsystem_not_healthy() -> None:
    cells = {"n1": EffectiveCell(CellState.UNKNOWN, ("not-reported",), None)}
    assert diagnose_subsystem(NQN, cells, Expectation(frozenset(cells), wanted=True), ()).min_state is RollUp.UNKNOWN


@pytest.mark.parametrize(("state", "expected"), [("live", {"eui.1"}), ("connecting", set())])
def test_only_the_ana_state_on_a_live_controller_makes_a_namespace_inaccessible(state: str, expected: set[str]) -> None:
    namespaces = [ListedNamespace(1, "eui.1", paths={"a": "inaccessible"})]
    detail = SubsystemDetail(path_list=[ListedController("a", state=state)], namespaces=namespaces)
    assert affected_namespaces(ANA_INACCESSIBLE, detail) == expected


def test_a_former_device_that_is_in_use_affects_its_namespace() -> None:
    users = {f"eui.1{FORMER_SUFFIX}": NamespaceUsers(["mount:/srv"])}
    detail = SubsystemDetail(namespaces=[ListedNamespace(1, "eui.1"), ListedNamespace(2, "eui.2")], namespace_users=users)
    assert affected_namespaces(NAMESPACE_REPLACED, detail) == {"eui.1"}


def test_the_step_for_several_lost_namespaces_accepts_one_at_a_time(diagnose_row: Any) -> None:
    detail = {"paths": no_paths() | {"usable": 1}, "lost_namespaces": [{"wwid": "eui.1"}, {"wwid": "eui.2"}]}
    [found] = diagnose_row({"n1": Cell(NVME_SUBSYSTEM, NQN, "failed", (NAMESPACE_LOST,), detail)}).findings
    assert found.instructions().endswith("`pathmesh lun accept nvme-eui.1 --node n1`. Repeat that for each lost namespace")


def _with_access(read_only: bool | None, state: str = "healthy") -> Cell:
    """Return a subsystem with this namespace, and with one that no node can write to."""
    first = ListedNamespace(1, "eui.1", 512, state, read_only=msgspec.UNSET if read_only is None else read_only)
    detail = SubsystemDetail(namespaces=[first, ListedNamespace(2, "eui.2", 512, "healthy", read_only=True)], namespace_count=2)
    return Cell(NVME_SUBSYSTEM, NQN, "healthy", (), detail.to_plain())


def test_a_namespace_is_degraded_where_it_is_read_only_if_another_node_can_write(diagnose_row: Any) -> None:
    row = diagnose_row({"n1": _with_access(False), "n2": _with_access(True), "n3": _with_access(None)})
    [found] = row.findings
    assert (found.code, found.nodes) == ("map-read-only", ("n2",)) and found.message.endswith(": eui.1") and "multipathd" not in found.hint
    rows = namespace_rows(row)
    assert {node: cell.state for node, cell in rows["eui.1"].nodes.items()} == {"n1": "healthy", "n2": "degraded", "n3": "healthy"}
    assert [len(each.findings) for each in rows.values()] == [1, 0]


@pytest.mark.parametrize(
    ("other", "state", "excluded"),
    [
        (_with_access(True), CellState.HEALTHY, ()),
        (_with_access(None), CellState.HEALTHY, ()),
        (_with_access(False, "failed"), CellState.FAILED, ()),
        (_with_access(False), CellState.UNKNOWN, ()),
        (_with_access(False), CellState.HEALTHY, ("n2",)),
    ],
)
def test_a_read_only_namespace_is_no_problem_without_a_known_writer(other: Cell, state: CellState, excluded: tuple[str, ...]) -> None:
    cells = {"n1": EffectiveCell(CellState.HEALTHY, (), _with_access(True)), "n2": EffectiveCell(state, (), other)}
    assert not diagnose_subsystem(NQN, cells, Expectation(frozenset(cells), wanted=True), excluded).findings


def test_the_released_access_of_namespaces_is_readable() -> None:
    golden = Path(__file__).parents[4] / "data/golden/namespace_access-1/subsystem.cell"
    namespaces = msgspec.msgpack.decode(golden.read_bytes(), type=Cell).read(SubsystemDetail).namespaces or ()
    assert [(each.read_only, *each.paths.values()) for each in namespaces] == [(True, "optimized"), (False, "wrong-size")]
