"""The diagnosis of storages and NVMe subsystems, and its hints."""

from typing import Any

import pytest

from store.codes.entry import Code, Severity
from store.codes.host import PROGRAM_MISSING
from store.codes.maps import IO_HANGS
from store.codes.storages import (
    CHAP_FILE_REFUSED,
    COPIED_LUN,
    LOGIN_REFUSED,
    LVM_IGNORES_MAP,
    SHARED_AUTOACTIVATION,
    STORAGE_CODES,
    VG_ELSEWHERE,
    VG_MISSING,
)
from store.codes.table import CODE_TABLE
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, Cell
from store.health.matrix import RollUp
from tests.agent.cluster.diagnosis.cells import storage_cell
from tests.agent.pasting import commands_in

NQN = "nqn.2010-06.com.purestorage:flasharray.1"


def test_a_healthy_storage_has_no_finding(diagnose_row: Any) -> None:
    row = diagnose_row(
        {"n1": storage_cell("healthy", type="lvm", vg="vg"), "n2": storage_cell("healthy", type="lvm", vg="vg")}, expected=("n1", "n2")
    )
    assert (row.state, row.findings) == (RollUp.HEALTHY, ())


def test_a_storage_that_is_logging_in_has_no_finding(diagnose_row: Any) -> None:
    row = diagnose_row({"n1": storage_cell("pending", type="iscsi", missing=["10.0.1.10:3260"])}, expected=("n1",))
    assert row.findings == () and row.state is not RollUp.HEALTHY


def test_no_hint_recreates_a_volume_group_that_only_one_node_is_missing(diagnose_row: Any) -> None:
    cells = {"n1": storage_cell("healthy", vg="data", size_bytes=1), "n2": storage_cell("missing", VG_MISSING, vg="data")}
    row = diagnose_row(cells, expected=("n1", "n2"))
    [found] = row.findings
    assert (
        row.state is RollUp.PARTIAL
        and found.nodes == ("n2",)
        and found.message == f"volume group data: {CODE_TABLE[VG_ELSEWHERE].description} (n1)"
    )
    assert found.hint and "create-vg" not in found.hint
    [found] = diagnose_row({"n1": cells["n2"]}, expected=("n1",)).findings
    assert "`pathmesh storage create-vg vm`" in found.hint, "no node has the volume group"


def test_a_new_volume_group_that_the_other_nodes_have_not_found_yet_is_one_finding(diagnose_row: Any) -> None:
    cells = {
        "n1": storage_cell("healthy", vg="data", size_bytes=1),
        "n2": storage_cell("missing", VG_MISSING, vg="data"),
        "n3": storage_cell("missing", VG_ELSEWHERE, vg="data", elsewhere=["n1"], luns=["361"]),
    }
    [found] = diagnose_row(cells, expected=tuple(cells)).findings
    assert (found.code, found.nodes) == (VG_ELSEWHERE, ("n2", "n3")) and found.message.endswith("(n1, on 361)")


@pytest.mark.parametrize("reason", [*STORAGE_CODES.entries, PROGRAM_MISSING, IO_HANGS])
def test_each_volume_group_problem_has_a_hint(diagnose_row: Any, reason: Code) -> None:
    row = diagnose_row({"n1": storage_cell("degraded", reason, vg="data")}, expected=("n1",))
    assert [(each.code, each.severity) for each in row.findings] == (
        [] if CODE_TABLE[reason].severity is Severity.INFO else [(reason, CODE_TABLE[reason].severity)]
    )
    assert all(each.hint and " ID" not in each.hint for each in row.findings)


def test_hanging_io_is_not_blamed_on_the_lun_of_a_volume_group(diagnose_row: Any) -> None:
    """Every group of the node has this reason while any map hangs, so the group's own LUN may be healthy."""
    [found] = diagnose_row({"n1": storage_cell("degraded", IO_HANGS, vg="data", luns=["361"])}, expected=("n1",)).findings
    assert "LVM cannot be queried" in found.message
    assert commands_in(found.instructions()) == [["pathmesh", "status"]]


def test_a_lun_with_a_copied_volume_group_is_reported_with_its_device(diagnose_row: Any) -> None:
    row = diagnose_row({"n1": Cell(MULTIPATH_MAP, "361", "healthy", (), {"flags": [COPIED_LUN]})}, expected=("n1",))
    assert "from n1. If no guest has `/dev/disk/by-id/dm-uuid-mpath-361` as" in row.findings[0].instructions()


def test_reports_with_different_details_are_separate_findings(diagnose_row: Any) -> None:
    one, other = (storage_cell("missing", LVM_IGNORES_MAP, vg="data", luns=[lun], aliases={"361": "tier1"}) for lun in ("361", "362"))
    row = diagnose_row({"n1": one, "n2": one, "n3": other}, expected=("n1", "n2", "n3"))
    assert [(each.nodes, each.message.partition("the LUN's map ")[2]) for each in row.findings] == [
        (("n1", "n2"), "(tier1)"),
        (("n3",), "(362)"),
    ]
    assert "--adddev /dev/disk/by-id/dm-uuid-mpath-361`" in row.findings[0].hint


def test_autoactivation_of_a_shared_group_is_reported_without_changing_the_state(diagnose_row: Any) -> None:
    row = diagnose_row({"n1": storage_cell("healthy", vg="data", size_bytes=1, flags=[SHARED_AUTOACTIVATION])}, expected=("n1",))
    assert row.state is RollUp.HEALTHY and "`vgchange --setautoactivation n data`" in row.findings[0].hint


NO_PROXMOX, NOT_SHARED, LOCKED = {"lock": {"is_proxmox_host": False}}, {"lock": {}}, {"lock": {"storages": ["store"]}}


@pytest.mark.parametrize(
    ("first", "second", "programs", "place"),
    [
        (NO_PROXMOX, NO_PROXMOX, ["vgchange"], "` on n1, while"),
        (NO_PROXMOX, LOCKED, ["perl"], " data store` on n2."),
        (NO_PROXMOX, {}, ["perl", "vgchange"], "` on a node of Proxmox VE if"),
        (NOT_SHARED, {}, ["vgchange"], "` on n1, while"),
    ],
)
def test_autoactivation_is_turned_off_under_the_lock_of_any_node(
    diagnose_row: Any, first: Any, second: Any, programs: Any, place: str
) -> None:
    flagged = storage_cell("healthy", vg="data", size_bytes=1, flags=[SHARED_AUTOACTIVATION], **first)
    [found] = diagnose_row(
        {"n1": flagged, "n2": storage_cell("healthy", vg="data", size_bytes=1, **second)}, expected=("n1", "n2")
    ).findings
    assert [words[0] for words in commands_in(found.instructions())] == programs and place in found.instructions()


def test_one_node_turns_off_autoactivation_for_all(diagnose_row: Any) -> None:
    cell = storage_cell("healthy", vg="data", size_bytes=1, flags=[SHARED_AUTOACTIVATION], **NO_PROXMOX)
    [found] = diagnose_row({"n1": cell, "n2": cell}, expected=("n1", "n2")).findings
    assert found.nodes == ("n1", "n2") and "n2" not in found.instructions()


def test_a_copy_is_separated_on_a_node_that_sees_it(diagnose_row: Any) -> None:
    cells = {
        "n1": storage_cell("healthy", vg="data", **LOCKED),
        "n2": storage_cell("failed", COPIED_LUN, vg="data", luns=["361"], **LOCKED),
    }
    [found] = diagnose_row(cells, expected=("n1", "n2")).findings
    assert 'system("vgimportclone"' in found.hint and "dm-uuid-mpath-361 store` on n2." in found.hint


def test_missing_sessions_are_reported(diagnose_row: Any) -> None:
    missing = {"missing": ["10.0.0.1:3260", "10.0.1.1:3260"], "errors": []}
    [found] = diagnose_row({"n1": storage_cell("missing", "session-missing", **missing)}, expected=("n1",)).findings
    assert (found.code, found.severity) == ("session-missing", "error") and "10.0.0.1:3260, 10.0.1.1:3260" in found.message
    assert "`pathmesh storage set vm login=yes`" in found.hint
    fault = {"code": "portal-unreachable", "message": "m", "hint": "h"}
    cell = storage_cell("degraded", "session-missing", "portal-unreachable", **missing | {"errors": [fault]})
    [found] = diagnose_row({"n1": cell, "n2": cell}, expected=("n1", "n2")).findings
    assert (found.code, found.message, found.hint, found.severity) == ("portal-unreachable", "m", "h", "warning") and found.nodes == (
        "n1",
        "n2",
    )


@pytest.mark.parametrize("connects", [False, True])
def test_connecting_is_suggested_only_if_it_is_off(diagnose_row: Any, connects: bool) -> None:
    cell = storage_cell("degraded", "session-missing", type="nvmeof", missing=["10.0.0.1:4420"], connects=connects)
    [found] = diagnose_row({"n1": cell}, expected=("n1",)).findings
    assert ("connect=yes" in found.hint) is not connects


def test_a_rejected_credentials_file_is_reported_with_and_without_sessions(diagnose_row: Any) -> None:
    row = diagnose_row({"n1": storage_cell("healthy", type="iscsi", flags=[CHAP_FILE_REFUSED])}, expected=("n1",))
    assert row.state is RollUp.HEALTHY and [found.code for found in row.findings] == [CHAP_FILE_REFUSED]
    fault = {"code": LOGIN_REFUSED, "message": "m", "hint": "h"}
    cell = storage_cell("missing", "session-missing", LOGIN_REFUSED, type="iscsi", errors=[fault], flags=[CHAP_FILE_REFUSED])
    row = diagnose_row({"n1": cell}, expected=("n1",))
    assert sorted(found.code for found in row.findings) == [CHAP_FILE_REFUSED, LOGIN_REFUSED]


@pytest.mark.parametrize("detail", [{}, {"missing": 5, "errors": "x"}, {"errors": [5, {}], "vg": 5}])
def test_malformed_details_are_ignored(diagnose_row: Any, detail: dict[str, Any]) -> None:
    row = diagnose_row({"n1": storage_cell("degraded", "session-missing", "vg-missing", **detail)}, expected=("n1",))
    assert all(each.severity for each in row.findings)


def test_the_lost_connections_of_a_subsystem_are_named(diagnose_row: Any) -> None:
    listed = [{"id": "c1", "class": "active"}, {"id": "c2", "class": "failed"}]
    cell = Cell(NVME_SUBSYSTEM, NQN, "degraded", (Code("controller-lost"),), {"missing_paths": ["c3"], "path_list": listed})
    [found] = diagnose_row({"n1": cell}).findings
    assert found.message.endswith(": c2, c3") and "`ctrl_loss_tmo`" in found.hint


def test_a_subsystem_that_a_node_has_lost_counts(diagnose_row: Any) -> None:
    gone, there = Cell(NVME_SUBSYSTEM, NQN, "missing", (Code("controller-lost"),)), Cell(NVME_SUBSYSTEM, NQN, "healthy")
    assert diagnose_row({"n1": there}).state is RollUp.HEALTHY
    row = diagnose_row({"n1": there, "n2": gone})
    assert row.state is RollUp.PARTIAL and [(each.code, each.nodes) for each in row.findings] == [("controller-lost", ("n2",))]
    assert (
        diagnose_row({"n1": gone}).state is RollUp.FAILED
        and diagnose_row({"n1": there, "n2": gone}, in_maintenance=("n2",)).state is RollUp.HEALTHY
    )
