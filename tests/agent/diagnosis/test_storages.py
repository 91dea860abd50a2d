"""Storages and NVMe subsystems: on some nodes only, and what to do about it."""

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
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, STORAGE, Cell
from store.health.matrix import RollUp

NQN = "nqn.2010-06.com.purestorage:flasharray.1"


def told(state: str, *reasons: str, **detail: Any) -> Cell:
    return Cell(STORAGE, "vm", state, tuple(map(Code, reasons)), detail)


def test_a_storage_that_is_well_is_no_finding(judged: Any) -> None:
    row = judged({"n1": told("healthy", type="lvm", vg="vg"), "n2": told("healthy", type="lvm", vg="vg")}, expected=("n1", "n2"))
    assert (row.state, row.findings) == (RollUp.HEALTHY, ())


def test_a_group_that_one_node_lacks_is_not_made_anew(judged: Any) -> None:
    cells = {"n1": told("healthy", vg="data", size_bytes=1), "n2": told("missing", VG_MISSING, vg="data")}
    row = judged(cells, expected=("n1", "n2"))
    [found] = row.findings
    assert (
        row.state is RollUp.PARTIAL
        and found.nodes == ("n2",)
        and found.message == f"volume group data: {CODE_TABLE[VG_ELSEWHERE].description} (n1)"
    )
    assert found.hint and "create-vg" not in found.hint
    [found] = judged({"n1": cells["n2"]}, expected=("n1",)).findings
    assert "`pathmesh storage create-vg vm`" in found.hint, "nobody has it"


@pytest.mark.parametrize("reason", [*STORAGE_CODES.entries, PROGRAM_MISSING, IO_HANGS])
def test_each_fault_of_a_group_is_told_with_what_to_do(judged: Any, reason: Code) -> None:
    row = judged({"n1": told("degraded", reason, vg="data")}, expected=("n1",))
    assert [(each.code, each.severity) for each in row.findings] == (
        [] if CODE_TABLE[reason].severity is Severity.INFO else [(reason, CODE_TABLE[reason].severity)]
    )
    assert all(each.hint and " ID" not in each.hint for each in row.findings)


def test_a_lun_that_carries_a_copy_is_told_with_its_device(judged: Any) -> None:
    row = judged({"n1": Cell(MULTIPATH_MAP, "361", "healthy", (), {"flags": [COPIED_LUN]})}, expected=("n1",))
    assert "`vgimportclone /dev/disk/by-id/dm-uuid-mpath-361` (on n1)" in row.findings[0].instructions()


def test_what_nodes_tell_with_other_facts_is_told_apart(judged: Any) -> None:
    one, other = (told("missing", LVM_IGNORES_MAP, vg="data", luns=[lun], aliases={"361": "tier1"}) for lun in ("361", "362"))
    row = judged({"n1": one, "n2": one, "n3": other}, expected=("n1", "n2", "n3"))
    assert [(each.nodes, each.message.partition("here ")[2]) for each in row.findings] == [
        (("n1", "n2"), "(tier1)"),
        (("n3",), "(362)"),
    ]
    assert "--adddev /dev/disk/by-id/dm-uuid-mpath-361`" in row.findings[0].hint


def test_a_shared_group_that_each_node_activates_is_told_and_worsens_nothing(judged: Any) -> None:
    row = judged({"n1": told("healthy", vg="data", size_bytes=1, flags=[SHARED_AUTOACTIVATION])}, expected=("n1",))
    assert row.state is RollUp.HEALTHY and "`vgchange --setautoactivation n data`" in row.findings[0].hint


def test_sessions_that_are_missing(judged: Any) -> None:
    missing = {"missing": ["10.0.0.1:3260", "10.0.1.1:3260"], "errors": []}
    [found] = judged({"n1": told("missing", "session-missing", **missing)}, expected=("n1",)).findings
    assert (found.code, found.severity) == ("session-missing", "error") and "10.0.0.1:3260, 10.0.1.1:3260" in found.message
    assert "`pathmesh storage set vm login=yes`" in found.hint
    fault = {"code": "portal-unreachable", "message": "m", "hint": "h"}
    cell = told("degraded", "session-missing", "portal-unreachable", **missing | {"errors": [fault]})
    [found] = judged({"n1": cell, "n2": cell}, expected=("n1", "n2")).findings
    assert found[:4] == ("portal-unreachable", "m", "h", "warning") and found.nodes == ("n1", "n2")


def test_a_file_of_credentials_that_is_not_used_is_told_with_and_without_sessions(judged: Any) -> None:
    row = judged({"n1": told("healthy", type="iscsi", flags=[CHAP_FILE_REFUSED])}, expected=("n1",))
    assert row.state is RollUp.HEALTHY and [found.code for found in row.findings] == [CHAP_FILE_REFUSED]
    fault = {"code": LOGIN_REFUSED, "message": "m", "hint": "h"}
    cell = told("missing", "session-missing", LOGIN_REFUSED, type="iscsi", errors=[fault], flags=[CHAP_FILE_REFUSED])
    row = judged({"n1": cell}, expected=("n1",))
    assert sorted(found.code for found in row.findings) == [CHAP_FILE_REFUSED, LOGIN_REFUSED]


@pytest.mark.parametrize("detail", [{}, {"missing": 5, "errors": "x"}, {"errors": [5, {}], "vg": 5}])
def test_details_in_another_form_are_left_out(judged: Any, detail: dict[str, Any]) -> None:
    row = judged({"n1": told("degraded", "session-missing", "vg-missing", **detail)}, expected=("n1",))
    assert all(each.severity for each in row.findings)


def test_the_lost_connections_of_a_subsystem_are_named(judged: Any) -> None:
    listed = [{"id": "c1", "class": "active"}, {"id": "c2", "class": "failed"}]
    cell = Cell(NVME_SUBSYSTEM, NQN, "degraded", (Code("controller-lost"),), {"missing_paths": ["c3"], "path_list": listed})
    [found] = judged({"n1": cell}).findings
    assert found.message.endswith(": c2, c3") and "`nvme connect-all`" in found.hint


def test_a_subsystem_that_a_node_has_lost_counts(judged: Any) -> None:
    gone, there = Cell(NVME_SUBSYSTEM, NQN, "missing", (Code("controller-lost"),)), Cell(NVME_SUBSYSTEM, NQN, "healthy")
    assert judged({"n1": there}).state is RollUp.HEALTHY
    row = judged({"n1": there, "n2": gone})
    assert row.state is RollUp.PARTIAL and [(each.code, each.nodes) for each in row.findings] == [("controller-lost", ("n2",))]
    assert judged({"n1": gone}).state is RollUp.FAILED and judged({"n1": there, "n2": gone}, resting=("n2",)).state is RollUp.HEALTHY
