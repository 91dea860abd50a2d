"""The diagnosis of native NVMe subsystems."""

from typing import Any

from apply.cells.multipath_map import no_paths
from store.codes.maps import ALL_PATHS_FAILED, CONTROLLER_LOST, FLAPPING, IO_HANGS, NAMESPACE_LOST
from store.codes.table import hint_for
from store.health.cells import NVME_SUBSYSTEM, Cell
from store.health.matrix import RollUp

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
