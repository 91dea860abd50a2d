"""A node's report of Proxmox VE storages, including remembered LUNs and LUNs that other nodes report."""

import asyncio
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import msgspec
import pytest

from agent.cluster.view.reported_cells import GivenCells
from agent.host.readers.runner import ReaderRunner
from agent.host.storage.proxmox import ProxmoxMonitor
from agent.host.storage.proxmox_absent import LoginGrace, absent_luns
from apply.cells.audit.facts import read_facts
from apply.cells.audit.proxmox import ProxmoxFacts
from apply.cells.storage import ProxmoxStorages
from apply.config.expected_nodes import Consumer, ProxmoxNodes, expected_nodes
from apply.config.model import build_model
from apply.syntax.proxmox_members import Members
from apply.syntax.storage_cfg import ProxmoxStorage, read_storage_cfg
from apply.volumes.proxmox import LocalStorageView
from apply.volumes.vg_health import LvmState
from apply.volumes.vg_report import LvmDevice, LvmReport, VolumeGroup
from scripts.memory_records import MemoryRecords
from store.codes.maps import MAP_VANISHED
from store.health.cells import MULTIPATH_MAP, NODE_FACTS, NVME_SUBSYSTEM, PROXMOX_STORAGES, STORAGE, Cell
from store.limits import limit
from tests.apply.health.nvme.subsystems import NQN, diagnose, subsystem

pytestmark = pytest.mark.anyio

A = "3624a9370e92ace0b12e941bf000cb4d5"
MAP = Cell(MULTIPATH_MAP, A, "healthy")
FACTS = Cell(NODE_FACTS, "node", "healthy", (), {"notes": ["x"]})
SHARED = ProxmoxStorage("lvm", "vm", vgname="vg", shared=True)
OWN = ProxmoxStorage("lvmthin", "vm", vgname="vg")
ON_A = LvmState(
    LvmReport((LvmDevice("/dev/a", "253:0", "map", A, True, True, False, "vg", "g", "p"),), (VolumeGroup("vg", "g", 9, 9, 0, 1),))
)
NOWHERE = LvmState(LvmReport((LvmDevice("/dev/a", "253:0", "map", A),)))


class Rig:
    def __init__(self, *storages: ProxmoxStorage, root: Path = Path("/nowhere"), reports: Any = None) -> None:
        self.cfg = SimpleNamespace(storages=storages, luns=(), is_stale=False, load=lambda: asyncio.sleep(0))
        self.host = SimpleNamespace(
            lvm_state=ON_A, targets=frozenset(), usage=SimpleNamespace(wwids_by_device_number=lambda: {"253:0": A}), is_stale=False
        )
        self.looked_for: list[frozenset[str]] = []
        self.host.look_for_groups = self.looked_for.append
        self.elsewhere: dict[str, list[str]] = {}
        proxmox = SimpleNamespace(nodes_of=lambda name: self.elsewhere)
        self.view: Any = GivenCells(reports or {})
        self.view.host_config, self.view.proxmox = SimpleNamespace(model=build_model({f"wwid/{A}": {}}, {}), expected={}), proxmox
        self.records, self.root = MemoryRecords(), root
        self.loop = self.new_loop()

    def new_loop(self, *, monitor_only: bool = False) -> ProxmoxMonitor:
        given: Any = (self.cfg, self.host, self.view)
        return ProxmoxMonitor("n1", *given, self.records, root=self.root, monitor_only=monitor_only)

    def cells_by_kind(self) -> Mapping[str, Cell]:
        return {cell.kind: cell for cell in self.loop.cells([MAP, FACTS])}

    def state(self) -> str | None:
        return self.cells_by_kind()[STORAGE].state if STORAGE in self.cells_by_kind() else None


async def test_a_host_without_proxmox_storages_reports_its_cells_unchanged() -> None:
    assert Rig().loop.cells([MAP, FACTS]) == [MAP, FACTS]


async def test_a_request_reads_storage_cfg_and_fails_with_it() -> None:
    async def poll() -> None:
        raise ValueError("odd file")

    rig = Rig()
    rig.cfg.poll = poll
    with pytest.raises(ValueError, match="odd file"):
        await ReaderRunner(rig.loop.jobs).refresh()


async def test_a_storage_that_was_present_is_missed_even_after_a_restart() -> None:
    rig = Rig(OWN)
    assert rig.state() == "healthy"
    assert rig.cells_by_kind()[PROXMOX_STORAGES].detail == {"storages": {"proxmox:vm": {"type": "lvmthin", "luns": [A], "nodes": []}}}
    await rig.loop.poll()
    rig.host.lvm_state = NOWHERE
    assert rig.state() == "missing"
    rig.loop = rig.new_loop()
    assert rig.state() is None
    await rig.loop.load()
    assert rig.state() == "missing"


@pytest.mark.parametrize(("report", "expected"), [(NOWHERE, {"proxmox:vm"}), (LvmState(LvmReport((), ())), {"proxmox:vm"}), (ON_A, set())])
async def test_lvm_is_asked_again_for_a_group_that_only_another_node_has(report: LvmState, expected: set[str]) -> None:
    rig = Rig(SHARED)
    rig.host.lvm_state, rig.elsewhere = report, {"n2": [A]}
    rig.state()
    assert rig.looked_for[-1] == expected
    rig.cfg.storages = ()
    rig.state()
    assert not rig.looked_for[-1]


async def test_other_nodes_determine_the_luns_only_of_a_shared_storage() -> None:
    for storage, state in ((SHARED, "missing"), (OWN, None)):
        rig = Rig(storage)
        rig.host.lvm_state = NOWHERE
        rig.elsewhere = {"n1": [A]}
        assert rig.state() is None, "its own word is no other node's"
        rig.elsewhere = {"n2": [A]}
        assert rig.state() == state


@pytest.mark.parametrize(("shared", "nodes"), [(True, ["n1", "n2"]), (False, ["n1"])])
async def test_only_a_shared_storage_needs_its_luns_on_its_other_nodes(shared: bool, nodes: list[str]) -> None:
    rig = Rig(ProxmoxStorage("lvm", "vm", vgname="vg", shared=shared, nodes=frozenset({"N1", "n2"})))
    assert rig.cells_by_kind()[PROXMOX_STORAGES].detail["storages"]["proxmox:vm"]["nodes"] == nodes
    rig.loop, rig.host.lvm_state, rig.elsewhere = rig.new_loop(), NOWHERE, {"n2": [A]}
    assert rig.state() == ("missing" if shared else None)


@pytest.mark.parametrize(("shared", "nodes"), [(True, {"n1", "n2"}), (False, {"n1"})])
async def test_without_a_nodes_line_only_a_shared_storage_needs_its_luns_on_all_nodes(shared: bool, nodes: set[str]) -> None:
    cell = Rig(ProxmoxStorage("lvm", "vm", vgname="vg", shared=shared)).cells_by_kind()[PROXMOX_STORAGES]
    named = cell.read(ProxmoxStorages).storages["proxmox:vm"].nodes
    users = {A: {Consumer("proxmox:vm", "lvm", ""): ProxmoxNodes(frozenset({"n1"}), None if named is None else frozenset(named))}}
    model = build_model({f"wwid/{A}": {}, "storage/san": {"type": "multipath"}}, {})
    assert expected_nodes(model, ["n1", "n2"], proxmox=users)[0][A].nodes == nodes


@pytest.mark.parametrize(("learned_paths", "state"), [([], "healthy"), (["fc:1:2"], "missing")])
async def test_an_own_pool_forgets_the_lun_of_another_node_unless_it_was_here(tmp_path: Path, learned_paths: list[str], state: str) -> None:
    other = "3600a098038314353763f505349676e35"
    rig = Rig(ProxmoxStorage("zfspool", "tank", pool="tank", nodes=frozenset({"n1", "n2"})), root=tmp_path)
    rig.view.host_config = SimpleNamespace(model=build_model({f"wwid/{A}": {}, f"wwid/{other}": {}}, {}), expected={})
    (tmp_path / "run/udev/data").mkdir(parents=True)
    (tmp_path / "run/udev/data/b253:0").write_text("E:ID_FS_TYPE=zfs_member\nE:ID_FS_LABEL=tank\n")
    await rig.records.change("proxmox", {"luns": msgspec.json.encode({"proxmox:tank": [A, other]})})
    rig.elsewhere = {"n2": [A, other]}
    await rig.loop.load()
    await rig.loop.poll()
    cells = rig.loop.cells([MAP, Cell(MULTIPATH_MAP, other, "missing", (), {"baseline": learned_paths})])
    assert [cell.state for cell in cells if cell.kind == STORAGE] == [state]


async def test_a_lun_that_was_given_to_other_nodes_is_not_missed() -> None:
    rig = Rig(SHARED)
    rig.host.lvm_state, rig.elsewhere = NOWHERE, {"n2": [A]}
    for nodes, state in (("n2", None), ("n1,n2", "missing")):
        rig.view.host_config = SimpleNamespace(model=build_model({f"wwid/{A}": {"nodes": nodes}}, {}), expected={})
        assert rig.state() == state


async def test_an_old_reading_is_reported_as_stale() -> None:
    rig = Rig(SHARED)
    rig.cfg.is_stale = True
    assert rig.cells_by_kind()[NODE_FACTS].detail["notes"] == ["x", "storage-cfg-old"] and rig.state() == "healthy"


async def test_a_host_that_cannot_be_scanned_is_not_healthy() -> None:
    rig = Rig(SHARED)
    rig.host.is_stale = True
    assert rig.state() == "unknown"


async def test_pools_are_found_by_their_labels(tmp_path: Path) -> None:
    rig = Rig(ProxmoxStorage("zfspool", "tank", pool="tank/vm"), root=tmp_path)
    (tmp_path / "run/udev/data").mkdir(parents=True)
    (tmp_path / "run/udev/data/b253:0").write_text("E:ID_FS_TYPE=zfs_member\nE:ID_FS_LABEL=tank\n")
    assert rig.state() is None
    await rig.loop.poll()
    assert rig.state() == "healthy"


async def test_the_report_fits_into_a_cell() -> None:
    nodes = frozenset(f"{'n' * 50}{number}" for number in range(30))
    rig = Rig(*(ProxmoxStorage("lvm", f"vm{number}", vgname="vg", shared=True, nodes=nodes | {"n1"}) for number in range(200)))
    cell = rig.cells_by_kind()[PROXMOX_STORAGES]
    assert 20 < len(cell.detail["storages"]) < 200 and len(msgspec.msgpack.encode(cell)) < limit("cell_bytes")


async def test_a_storage_on_an_unconfigured_lun_is_monitored_and_needs_the_lun() -> None:
    rig = Rig(SHARED)
    rig.view.host_config.model = build_model({}, {})
    assert rig.state() == "healthy"
    assert rig.cells_by_kind()[PROXMOX_STORAGES].detail["storages"]["proxmox:vm"]["luns"] == [A]
    rig.host.lvm_state = NOWHERE
    cells = rig.loop.cells([Cell(MULTIPATH_MAP, A, "failed", (MAP_VANISHED,))])
    assert [cell.reasons for cell in cells if cell.kind == STORAGE] == [("proxmox-lun-lost",)]


@pytest.mark.parametrize(
    ("storage", "facts", "on_peer", "is_missed"),
    [
        (SHARED, {}, [MAP], True),
        (ProxmoxStorage("lvm", "vm", vgname="vg", shared=True, base=f"san:0.0.1.scsi-{A}"), {}, [], True),
        (SHARED, {}, [], False),
        (SHARED, {"visible": [{"wwid": A, "paths": 2}]}, [MAP], False),
        (SHARED, {"daemon": "stopped"}, [MAP], False),
        (ProxmoxStorage("lvm", "vm", vgname="vg"), {}, [MAP], False),
        (ProxmoxStorage("lvm", "vm", vgname="vg", shared=True, nodes=frozenset({"n2"})), {}, [MAP], False),
    ],
)
async def test_a_node_misses_the_unconfigured_lun_of_a_shared_storage(storage, facts, on_peer, is_missed) -> None:
    rig = Rig(storage, reports={"n1": [Cell(NODE_FACTS, "node", "healthy", (), {"daemon": "running", **facts})], "n2": on_peer})
    rig.view.host_config.model, rig.host.lvm_state, rig.elsewhere = build_model({}, {}), LvmState(LvmReport(())), {"n2": [A]}
    assert [cell.state for cell in rig.loop.cells([]) if cell.kind == STORAGE] == ["pending"] * is_missed
    await rig.loop.poll()
    rig.loop = rig.new_loop()
    await rig.loop.load()
    assert [cell.reasons for cell in rig.loop.cells([]) if cell.kind == STORAGE] == [("proxmox-lun-lost",)] * is_missed


def test_a_new_storage_waits_a_minute_for_its_lun() -> None:
    grace = LoginGrace()
    assert grace.is_waiting("vm", [A], [], 0) and grace.is_waiting("vm", [A], [A], 59)
    assert not grace.is_waiting("vm", [A], [A], 60)


async def test_an_iscsi_storage_does_not_need_the_unconfigured_luns_of_its_target() -> None:
    target = "iqn.2001-05.com.example:a"
    rig = Rig(ProxmoxStorage("iscsi", "san", target=target, shared=True))
    volume = Cell(MULTIPATH_MAP, A, "healthy", (), {"path_list": [{"id": f"iscsi:10.0.1.2>10.0.1.10:3260,1,{target}"}]})
    assert STORAGE in [cell.kind for cell in rig.loop.cells([volume])]
    rig.view.host_config = SimpleNamespace(model=build_model({}, {}), expected={})
    assert rig.loop.cells([volume]) == [volume]


@pytest.mark.parametrize("change", ["", "disabled", "other target", "removed"])
async def test_an_iscsi_storage_needs_the_target_that_it_had_before_the_boot(monkeypatch, change) -> None:
    target = "iqn.2001-05.com.example:a"
    storage = ProxmoxStorage("iscsi", "san", target=target.upper(), shared=True)
    rig = Rig(storage)
    rig.view.host_config = SimpleNamespace(model=build_model({}, {}), expected={})

    async def states(boot, targets):
        monkeypatch.setattr("agent.host.storage.proxmox.boot_id", lambda: boot)
        rig.loop, rig.host.targets = rig.new_loop(), targets
        await rig.loop.load()
        cells = rig.loop.cells([])
        await rig.loop.poll()
        return [(cell.state, *cell.reasons) for cell in cells if cell.kind == STORAGE]

    assert await states("first", set()) == await states("second", set()) == [], "the node has never had the target"
    assert await states("second", {target}) == await states("second", set()) == []
    assert (await states("third", None))[0][0] == "unknown"
    assert await states("third", set()) == await states("fourth", set()) == [("missing", "proxmox-no-session")]
    changed = {
        "disabled": [replace(storage, nodes=frozenset({"n9"}))],
        "other target": [replace(storage, target="iqn.other")],
        "removed": [],
    }
    rig.cfg.storages = changed.get(change, [storage])
    assert await states("fourth", set() if change else {target}) == []
    rig.cfg.storages = [storage]
    assert bool(await states("fifth", set())) == (not change)


@pytest.mark.parametrize(("on_peer", "expected"), [("missing", "healthy"), ("healthy", None)])
async def test_a_node_reports_its_target_only_while_a_peer_misses_it(on_peer, expected) -> None:
    rig = Rig(ProxmoxStorage("iscsi", "san", target="iqn.a"), reports={"n2": [Cell(STORAGE, "proxmox:san", on_peer)]})
    rig.host.targets, rig.elsewhere = {"iqn.a"}, {"n2": []}
    assert rig.state() == expected


def shared_luns(rig: Rig, *cells: Cell) -> dict[str, Any]:
    rig.cfg.members, rig.cfg.members_error = Members("pve1", "lab", ("pve1", "pve9")), ""
    cell = rig.loop.members_cell(list(cells or [MAP]))
    assert len(msgspec.msgpack.encode(cell)) < limit("cell_bytes")
    return {storage.id: storage.luns and list(storage.luns) for storage in read_facts(cell, ProxmoxFacts).facts.storages}


@pytest.mark.parametrize(
    ("storage", "is_shared"),
    [
        (SHARED, True),
        (replace(SHARED, nodes=frozenset({"pve9"})), True),
        (replace(SHARED, disable=True), False),
        (replace(SHARED, shared=False), False),
        (replace(OWN, shared=True), False),
        (replace(SHARED, type="iscsidirect"), False),
    ],
)
async def test_a_shared_storage_is_reported_even_if_it_is_not_monitored(storage: ProxmoxStorage, is_shared: bool) -> None:
    rig = Rig(storage)
    rig.view.host_config.model = build_model({"storage/vm": {"type": "lvm", "vgname": "vg"}}, {})
    assert shared_luns(rig) == ({"vm": [A]} if is_shared else {})


async def test_the_luns_of_a_shared_group_come_from_lvm_its_base_or_the_last_poll() -> None:
    rig = Rig(SHARED, replace(SHARED, id="based", vgname="other", base=f"san:0.0.1.scsi-{A}"))
    rig.host.lvm_state = None
    assert shared_luns(rig) == {"vm": None, "based": [A]}
    for rig.host.lvm_state, luns in ((NOWHERE, []), (ON_A, [A]), (NOWHERE, [A])):
        assert shared_luns(rig)["vm"] == luns


async def test_the_unconfigured_luns_of_a_target_are_reported_while_they_fit() -> None:
    target = "iqn.2001-05.com.example:a"
    rig = Rig(ProxmoxStorage("iscsi", "san", target=target.upper(), shared=True), SHARED)
    detail = {"path_list": [{"id": f"iscsi:10.0.1.2>10.0.1.10:3260,1,{target}"}]}
    volumes = [Cell(MULTIPATH_MAP, f"36{number:031}", "healthy", (), detail) for number in range(2500)]
    assert shared_luns(rig, MAP, volumes[0]) == {"san": [volumes[0].id], "vm": [A]}
    assert shared_luns(rig, MAP, *volumes) == {"san": None, "vm": [A]}


@pytest.mark.parametrize(
    ("options", "monitor_only", "warns"),
    [("", False, True), ("\tnodes n1\n", False, True), ("", True, False), ("\tnodes n2\n", False, False), ("\tdisable\n", False, False)],
)
def test_a_managing_node_warns_while_proxmox_manages_multipath(options: str, monitor_only: bool, warns: bool) -> None:
    rig = Rig()
    rig.loop = rig.new_loop(monitor_only=monitor_only)
    for value, expected in ((0, False), (1, warns), (0, False)):
        text = f"iscsi: san\n\tportal 192.0.2.1\n\ttarget iqn.2004-04.com.example:a\n\tmanaged-multipath {value}\n{options}"
        rig.cfg.storages = read_storage_cfg(text).storages
        notes = rig.cells_by_kind()[NODE_FACTS].detail["notes"]
        assert any(note.startswith("duplicate-multipath-owner: ") for note in notes) == expected


UP = ("optimized", "optimized")
ON_NAMESPACE = replace(ON_A, report=replace(ON_A.report, devices=(replace(ON_A.report.devices[0], kind="namespace", wwid="eui.1"),)))
FABRIC = ProxmoxStorage("nvmeof", "vm", shared=True, subsysnqn=NQN)


def storage_on_namespaces(rig: Rig, *states: tuple[str, str]) -> tuple[str, list[str]] | None:
    cells = [cell for cell in rig.loop.cells([*diagnose(subsystem("live", "live", *states)), FACTS]) if cell.kind == STORAGE]
    return (cells[0].state, cells[0].detail["luns"]) if cells else None


@pytest.mark.parametrize(
    ("states", "expected"),
    [
        ([UP, ("inaccessible", "inaccessible")], ("healthy", [])),
        ([("optimized", "inaccessible")], ("degraded", [NQN])),
        ([("inaccessible", "inaccessible"), UP], ("failed", ["eui.1"])),
    ],
)
async def test_a_volume_group_has_the_health_of_its_own_namespace(states: Any, expected: Any) -> None:
    rig = Rig(SHARED)
    rig.host.lvm_state = ON_NAMESPACE
    assert storage_on_namespaces(rig, *states) == expected


@pytest.mark.parametrize(
    ("storage", "count", "state"),
    [
        (SHARED, 0, "pending"),
        (SHARED, 1, "pending"),
        (SHARED, 65, "pending"),
        (SHARED, 1025, None),
        (OWN, 0, None),
        (FABRIC, 0, "pending"),
        (FABRIC, 1, "healthy"),
    ],
)
async def test_a_namespace_of_another_node_is_needed_only_if_a_shared_storage_lacks_it(storage: Any, count: int, state: str | None) -> None:
    """With 1,025 namespaces, it may be the one that is not listed."""
    of_peer = Cell(NVME_SUBSYSTEM, NQN, "healthy", (), {"namespaces": [{"wwid": "eui.9999", "state": "healthy"}]})
    rig = Rig(storage, reports={"n1": [FACTS], "n2": [of_peer]})
    rig.host.lvm_state, rig.elsewhere = NOWHERE, {"n2": ["eui.9999"]}
    assert (storage_on_namespaces(rig, *[UP] * count) or [None])[0] == state


@pytest.mark.parametrize(("groups", "expected"), [(NOWHERE, {"eui.98"}), (LvmState(), set())])
def test_the_namespace_in_a_base_is_missed_only_if_lvm_lacks_the_group(groups: LvmState, expected: set[str]) -> None:
    """The other namespaces of a peer do not count."""
    storage = ProxmoxStorage("lvm", "vm", vgname="vg", shared=True, base="fabric:nvme-eui.98")
    of_peer = Cell(NVME_SUBSYSTEM, NQN, "healthy", (), {"namespaces": [{"wwid": "eui.99", "state": "healthy"}]})
    reports = GivenCells({"n1": [FACTS], "n2": [of_peer]})
    assert absent_luns(storage, "n1", LocalStorageView({}, groups), {"n2": ["eui.98"]}, reports) == expected
