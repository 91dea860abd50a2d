"""The storages of Proxmox VE on a node: their LUNs and their health."""

from typing import Any

import pytest

from apply.config.model import Model, build_model
from apply.syntax.storage_cfg import ProxmoxStorage
from apply.volumes.proxmox import LocalStorageView, ProxmoxHealth, base_lun, diagnose_proxmox_storage, is_monitored, is_shared_storage
from apply.volumes.vg_health import LvmState
from apply.volumes.vg_report import LvmDevice, LvmReport, VolumeGroup
from store.health.cells import MULTIPATH_MAP, Cell

A, B, LOCAL = "3624a9370e92ace0b12e941bf000cb4d5", "3600a098038314353763f505349676e35", "35000c500a1b2c3d4"
IQN = "iqn.2001-05.com.example:a"
MODEL = build_model({f"wwid/{A}": {"alias": "vmpool"}, f"wwid/{B}": {}}, {})
VMDATA = ProxmoxStorage("lvm", "vmdata", vgname="vmdata", shared=True)
SAN = ProxmoxStorage("iscsi", "san", target=IQN, shared=True)
TANK = ProxmoxStorage("zfspool", "tank", pool="tank/vm")


def maps(**states: str) -> dict[str, Cell]:
    wwids = {"a": A, "b": B}
    path = {"path_list": [{"id": f"iscsi:10.0.1.2>10.0.1.10:3260,1,{IQN}"}]}
    return {wwids[name]: Cell(MULTIPATH_MAP, wwids[name], state, (), path if name == "a" else {}) for name, state in states.items()}


def lvm(*on: str, name: str = "vmdata", kind: str = "map", missing: int = 0) -> LvmState:
    """Return the LVM state of a volume group on these LUNs, with all LUNs visible to LVM."""
    devices = tuple(LvmDevice(f"/dev/{wwid}", "253:0", kind, wwid, True, True, False, name, "g", wwid) for wwid in on)
    others = tuple(LvmDevice(f"/dev/{wwid}", "253:1", "map", wwid) for wwid in (A, B) if wwid not in on)
    return LvmState(LvmReport(devices + others, (VolumeGroup(name, "g", 100, 50, missing, 1),) if on else ()), readable=frozenset({A, B}))


def summarize(found: ProxmoxHealth | None) -> tuple[str, tuple[str, ...], frozenset[str]] | None:
    return None if found is None else (found.cell.state, found.cell.reasons, found.luns)


def diagnose(storage: ProxmoxStorage, view: LocalStorageView, known: tuple[str, ...] = (), model: Model = MODEL) -> Any:
    return summarize(diagnose_proxmox_storage(storage, model, view, known, (), 5.0))


@pytest.mark.parametrize(
    ("state", "shown", "reasons"),
    [
        ("healthy", "healthy", ()),
        ("unexpected", "healthy", ()),
        ("degraded", "degraded", ("proxmox-lun-degraded",)),
        ("failed", "failed", ("proxmox-lun-lost",)),
        ("missing", "missing", ("proxmox-lun-lost",)),
        ("unknown", "unknown", ()),
    ],
)
def test_a_volume_group_has_the_health_of_its_lun(state: str, shown: str, reasons: tuple[str, ...]) -> None:
    """No volume is active, because Proxmox VE is responsible for activation."""
    assert diagnose(VMDATA, LocalStorageView(maps(a=state), lvm(A))) == (shown, reasons, {A})


def test_a_storage_that_is_on_no_lun_is_never_missing() -> None:
    pve = ProxmoxStorage("lvmthin", "local-lvm", vgname="pve")
    assert diagnose(pve, LocalStorageView(maps(a="healthy"), lvm(LOCAL, name="pve", kind="path")), (A,)) is None
    assert diagnose(pve, LocalStorageView(maps(a="healthy"), lvm())) is None, "a node without it"
    assert diagnose(VMDATA, LocalStorageView(maps(a="healthy"), lvm()), (LOCAL,)) is None, "elsewhere it is on a disk that is no LUN"
    assert diagnose(TANK, LocalStorageView(maps(a="healthy"), lvm(), pools={})) is None
    assert diagnose(TANK, LocalStorageView(maps(a="healthy"), lvm(), pools={}, imported={"tank"}), (A,)) is None, (
        "here it is on a local disk"
    )


def test_a_volume_group_that_other_nodes_have() -> None:
    assert diagnose(VMDATA, LocalStorageView(maps(a="healthy"), lvm()), (A,)) == ("missing", ("proxmox-missing",), {A})
    assert diagnose(VMDATA, LocalStorageView({}, lvm()), (A,)) == ("missing", ("proxmox-lun-lost",), {A})
    blind = LvmState(LvmReport(), readable=frozenset({A}))
    assert diagnose(VMDATA, LocalStorageView(maps(a="healthy"), blind), (A,)) == ("missing", ("lvm-ignores-map",), {A})
    assert diagnose(VMDATA, LocalStorageView(maps(a="healthy"), LvmState()), (A,)) == ("unknown", ("lvm-not-asked",), {A})
    assert diagnose(VMDATA, LocalStorageView(maps(a="healthy")), (A,)) == ("healthy", (), {A}), "without LVM the LUN alone is known"


def test_a_volume_group_on_a_single_path_is_a_problem_as_for_managed_storages() -> None:
    assert diagnose(VMDATA, LocalStorageView(maps(a="healthy"), lvm(A, kind="path"))) == ("degraded", ("pv-on-path",), {A})


def test_iscsi_is_diagnosed_from_its_sessions_and_luns() -> None:
    assert diagnose(SAN, LocalStorageView(maps(a="healthy", b="failed"), sessions={IQN})) == ("healthy", (), {A})
    assert diagnose(SAN, LocalStorageView(maps(a="degraded"), sessions={IQN})) == ("degraded", ("proxmox-lun-degraded",), {A})
    assert diagnose(SAN, LocalStorageView({}, sessions=set())) is None, "no managed LUN was ever seen there"
    assert diagnose(SAN, LocalStorageView({}, sessions=set()), (A,)) == ("missing", ("proxmox-no-session",), {A})
    assert diagnose(SAN, LocalStorageView(maps(a="healthy"), sessions=set())) == ("missing", ("proxmox-no-session",), {A})
    assert diagnose(SAN, LocalStorageView({})) is None


def test_a_lost_lun_still_belongs_to_its_storage() -> None:
    """Otherwise the LUN would no longer be expected on this node."""
    assert diagnose(SAN, LocalStorageView(maps(a="healthy"), sessions={IQN}), (A, B)) == ("missing", ("proxmox-lun-lost",), {A, B})
    assert diagnose(SAN, LocalStorageView(maps(a="healthy", b="healthy"), sessions={IQN}), (A, B)) == ("healthy", (), {A}), (
        "it came by another way"
    )
    assert diagnose(TANK, LocalStorageView(maps(a="healthy"), lvm(), pools={"tank": {A}}), (A, B)) == (
        "missing",
        ("proxmox-lun-lost",),
        {A, B},
    )
    whole, torn = lvm(A), lvm(A, missing=1)
    assert diagnose(VMDATA, LocalStorageView(maps(a="healthy"), whole), (A, B)) == ("healthy", (), {A})
    assert diagnose(VMDATA, LocalStorageView(maps(a="healthy"), torn), (A, B)) == ("missing", ("proxmox-lun-lost", "pv-missing"), {A, B})


def test_a_pool_on_a_lun() -> None:
    assert diagnose(TANK, LocalStorageView(maps(b="healthy"), lvm(), pools={"tank": {B}})) == ("healthy", (), {B})
    assert diagnose(TANK, LocalStorageView(maps(b="healthy"), lvm(), pools={}), (B,)) == ("missing", ("proxmox-missing",), {B})


@pytest.mark.parametrize(
    ("storage", "wanted"),
    [
        (VMDATA, True),
        (ProxmoxStorage("lvm", "ab", vgname="x", nodes=frozenset({"PVE1", "pve2"})), True),
        (ProxmoxStorage("lvm", "ab", vgname="x", nodes=frozenset({"pve2"})), False),
        (ProxmoxStorage("lvm", "ab", vgname="x", disable=True), False),
        (ProxmoxStorage("lvm", "ab"), False),
        (ProxmoxStorage("lvmthin", "ab", vgname="ours"), False),
        (ProxmoxStorage("iscsi", "ab", target=IQN.upper()), False),
        (ProxmoxStorage("iscsidirect", "ab", target="iqn.2001-05.com.example:b"), False),
        (TANK, True),
    ],
)
def test_the_storages_that_are_diagnosed_on_this_node(storage: ProxmoxStorage, wanted: bool) -> None:
    """A storage that is also in the Pathmesh configuration counts once."""
    ours = {"type": "iscsi", "target": IQN, "portals": "10.0.1.10"}
    model = build_model({"storage/vm": {"type": "lvm", "vgname": "ours"}, "storage/tgt": ours}, {})
    assert is_monitored(storage, model, {"pve1", "n1"}) is wanted


def test_each_node_may_have_its_own_storage_of_the_same_name() -> None:
    assert is_shared_storage(VMDATA) and is_shared_storage(SAN) and not is_shared_storage(TANK)
    assert not is_shared_storage(ProxmoxStorage("lvm", "ab", nodes=frozenset({"pve1", "pve2"})))
    assert not is_shared_storage(ProxmoxStorage("lvmthin", "ab", shared=True)) and not is_shared_storage(
        ProxmoxStorage("zfspool", "ab", shared=True)
    )


@pytest.mark.parametrize(
    ("base", "wwid"),
    [(f"san:0.0.1.dm-uuid-mpath-{A}", A), (f"san:0.0.1.scsi-{A}", A), (f"san:0.0.1.scsi-{LOCAL}", ""), ("san:x", ""), ("", "")],
)
def test_the_lun_that_a_base_names(base: str, wwid: str) -> None:
    assert base_lun(ProxmoxStorage("lvm", "ab", base=base), MODEL) == wwid


def test_a_base_can_name_a_wwid_that_contains_a_dot() -> None:
    wwid = "eui.0025385b71b0a1c2"
    assert base_lun(ProxmoxStorage("lvm", "ab", base=f"san:0.0.1.dm-uuid-mpath-{wwid}"), build_model({f"wwid/{wwid}": {}}, {})) == wwid
