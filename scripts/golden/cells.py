"""Golden files for health cells and the documents that users see for them.

The first line of a file is the cell as JSON, with its fields in the order in which they are sent and stored. The remaining lines
are the documents derived from the cell, first on the reporting node and then on its peers.
"""

import asyncio
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import msgspec
from msgspec.structs import replace

from agent.cluster.view.connectivity import Connectivity, connectivity_cell
from agent.cluster.view.matrix.brief_json import brief_cell
from agent.cluster.view.matrix.cell_json import cell_json, map_json
from agent.host.storage.iscsi_logins import IscsiLogins
from agent.reports.status import apply_json
from apply.cells.apply_outcome import ApplyError, ApplyOutcome, ApplyState, apply_cell
from apply.cells.node_facts import NodeFacts, OfflineSession, VisibleLun
from apply.config.expected_nodes import ExpectedNodes
from apply.config.expected_portals import IscsiTarget
from apply.config.model import Lun, Model, PathmeshDefaults, Storage
from apply.health.baseline import Acceptance, Baseline, apply_acceptance
from apply.health.maps.derive import PollState, derive_map_cells
from apply.health.maps.inputs import MapUsage, PollInputs
from apply.health.nvme.cells import observe_nvme
from apply.host.kernel.nvme_records import Controller, Namespace, Subsystem
from apply.host.path_facts import IscsiPortal, NoFacts
from apply.multipathd.facts import DaemonFacts, facts_cell
from apply.multipathd.topology import DaemonPath, LunPaths, Map, PathGroup, Topology, parse_paths
from apply.volumes.vg_health import LvmState, group_cell
from apply.volumes.vg_report import LvmDevice, LvmReport, VolumeGroup
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, NVME_SUBSYSTEM, Cell, mark_unknown, pack
from store.health.matrix import Freshness, effective_cell

LUN, OTHER = "3624a9370e92ace0b12e941bf000cb4d5", "360014050000000100004000800000000"
IQN, NQN = "iqn.2001-05.com.example:a", "nqn.2014-08.org.example:array"
WALL = 1_700_000_000.5
FC_PATHS = ("fc:0x2100000e1e000101>0x50014380242b0101", "fc:0x2100000e1e000102>0x50014380242b0201")


class IscsiFacts(NoFacts):
    """Host facts that report an iSCSI session for every disk of no other transport."""

    def iscsi_portal(self, dev: str) -> IscsiPortal | None:
        return IscsiPortal("10.0.2.10", 3260, 1)


def fc_path(fabric: int, **overrides: str) -> DaemonPath:
    """Return a Fibre Channel path through one of the two fabrics."""
    names = {"host_wwpn": f"0x2100000E1E0001{fabric:02x}", "target_wwpn": f"0x50014380242b{fabric:02x}01", "lun_hex": "0x0001"}
    defaults = {"dev": f"sd{'-ab'[fabric]}", "dev_t": "8:0", "dm_st": "active", "dev_st": "running", "chk_st": "ready", **names}
    return msgspec.convert({"pri": 50, **defaults, **overrides}, DaemonPath)


FAILED = {"dm_st": "failed", "chk_st": "faulty"}


def sample_map(*paths: DaemonPath, wwid: str = LUN, **overrides: Any) -> Map:
    """Return a map with each path in its own group."""
    groups = tuple(PathGroup(group=number, paths=(path,)) for number, path in enumerate(paths, 1))
    defaults = {"name": wwid, "sysfs": "dm-3", "queueing": "-", "dm_st": "active", "vend": "PURE", "prod": "FlashArray", "path_faults": 2}
    return Map(uuid=wwid, path_groups=groups, **{**defaults, **overrides})


def sample_view(*maps: Map, now: float = 0.0, **overrides: Any) -> PollInputs:
    """Return the input of one poll on a node that is expected to have the LUN."""
    model = Model(settings=PathmeshDefaults(learn_window_seconds=0), luns={LUN: Lun(LUN, alias="db-main")}, empty=False)
    expected = {LUN: ExpectedNodes(frozenset({"n1", "n2"}), "explicit")}
    return replace(PollInputs("n1", model, expected, now=now, wall=WALL + now, topology=Topology(maps), sizes={LUN: 2**36}), **overrides)


def cell_after_polls(*views: PollInputs, baseline: Baseline | None = None) -> Cell:
    """Run the polls in order, and return the first cell of the last poll."""
    memory, baselines = PollState(), {LUN: baseline} if baseline else {}
    derived = derive_map_cells(views[0], memory, baselines)
    for view in views[1:]:
        derived = derive_map_cells(view, derived.memory, derived.baselines)
    return derived.cells[0]


def map_samples() -> Iterator[tuple[str, Cell]]:
    """Yield map cells that cover every state and every reported field."""
    both = sample_map(fc_path(1), fc_path(2), name="db-main")
    learned = Baseline(FC_PATHS)
    yield "map-healthy", cell_after_polls(sample_view(both))
    yield "map-path-failed", cell_after_polls(sample_view(sample_map(fc_path(1), fc_path(2, **FAILED))))
    yield "map-path-lost", cell_after_polls(sample_view(sample_map(fc_path(1))), baseline=learned)
    yield "map-hangs", cell_after_polls(sample_view(sample_map(fc_path(1, **FAILED), queueing="on"), now=5.0), baseline=learned)
    unconfigured = sample_map(fc_path(1), DaemonPath(), wwid=OTHER, vend="##", prod="a\tb")
    yield "map-unexpected", cell_after_polls(sample_view(unconfigured, usage=MapUsage({OTHER: False})))
    grown = sample_view(both, now=5.0, sizes={LUN: 2**37}, lun_paths=parse_paths(f"{LUN}|0:0:0:1|sda|128G|a|S1|V,P\n"))
    yield "map-grown", cell_after_polls(sample_view(both, lun_paths=parse_paths(f"{LUN}|0:0:0:1|sda|64G|a|S1|V,P\n")), grown)
    attached = sample_view(sample_map(fc_path(1), wwid=OTHER), now=5.0, expected={})
    yield "map-new", cell_after_polls(sample_view(expected={}), attached)
    yield "map-missing", cell_after_polls(sample_view(now=900.0))
    yield "map-pending", cell_after_polls(sample_view(allowed_since={LUN: WALL}), baseline=learned)
    yield "map-daemon-down", cell_after_polls(sample_view(both), replace(sample_view(now=5.0), topology=None, failure="daemon-down"))
    yield "map-never-known", cell_after_polls(replace(sample_view(), topology=None, failure="daemon-timeout"))
    yield "map-not-collected", mark_unknown(cell_after_polls(sample_view(both)), "not-collected")
    accepted = apply_acceptance(learned, Acceptance("n1/7", FC_PATHS[:1], WALL + 3600, "one port is enough\nfor now", "n2"), WALL)
    yield "map-accepted", cell_after_polls(sample_view(sample_map(fc_path(1))), baseline=accepted)
    sessions = [
        DaemonPath(dev=dev, host_adapter="10.0.2.5", target_wwnn=IQN, dm_st="active", dev_st="running", chk_st="ghost")
        for dev in ("sda", "sdb")
    ]
    lun_paths = {LUN: LunPaths(LUN, {"sda": "1:0:0:1"}, True, "PURE", "FlashArray", 2**36, frozenset({"1G", "2G"}), frozenset({"x"}))}
    yield "map-iscsi", cell_after_polls(sample_view(sample_map(*sessions), facts=IscsiFacts(), lun_paths=lun_paths, sizes={}))


def subsystem_samples() -> Iterator[tuple[str, Cell]]:
    """Yield native NVMe cells: a subsystem with both controllers, one that lost a controller, and a missing one."""
    ports = ("nvme:tcp:10.0.1.5>10.0.1.10:4420", "nvme:tcp:10.0.2.5>10.0.2.10:4420")

    def make_subsystem(state: str, *more: str) -> Subsystem:
        controllers = tuple(
            Controller(f"nvme{n}", port, "tcp", controller_state)
            for n, (port, controller_state) in enumerate(zip(ports, ("live", state), strict=True))
        )
        namespaces = (Namespace(1, "eui.01", 2**36, {"nvme0": "optimized", "nvme1": more[0] if more else "inaccessible"}),)
        return Subsystem(NQN, "FlashArray  ", " SN1", "6.4", "numa", controllers, namespaces)

    for name, present in (("healthy", [make_subsystem("live", "")]), ("lost", [make_subsystem("dead")]), ("missing", [])):
        [cell] = observe_nvme(present, {NQN: Baseline(ports)}, {}, 0.0, WALL).cells
        yield f"nvme-{name}", cell


def apply_samples() -> Iterator[tuple[str, Cell]]:
    """Yield cells for apply outcomes."""
    failed = ApplyError("wwid-create-failed", "no map of it", "multipath -v3", WALL, 3, LUN)
    note = ApplyError("prune-deferred", "in use", since=WALL)
    clock = {"00ff": 7, "01": 2**40}
    yield "apply-in-sync", apply_cell(ApplyOutcome(ApplyState.IN_SYNC, "d1", "d1", WALL, notes=(note,), applied_clock=clock), WALL)
    yield "apply-failed", apply_cell(ApplyOutcome(ApplyState.FAILED, "d2", errors=(failed, note)), WALL)


def storage_samples() -> Iterator[tuple[str, Cell]]:
    """Yield cells for volume groups and iSCSI sessions."""
    storage, model = Storage("vms", "lvm", options={"vgname": "vg0"}), Model(luns={LUN: Lun(LUN)})
    group = VolumeGroup("vg0", "u1", 2**36, 2**30, 1, 4)
    devices = (LvmDevice("/dev/dm-3", "253:3", "map", LUN, True, True, False, "vg0", "u1"),)
    whole = LvmState(LvmReport(devices, (group,)), "lvm-failed", {"u1": ("a", "b")})
    for name, context in (("whole", whole), ("missing", LvmState(LvmReport())), ("never-asked", LvmState())):
        yield f"group-{name}", group_cell(storage, model, context, WALL)
    target = IscsiTarget(IQN, ("10.0.1.10:3260", "10.0.2.10:3260"), ("default", "eth1"))
    sessions = {(IQN, "10.0.1.10:3260", "default"): 1}
    yield "sessions", IscsiLogins(asyncio.Event(), float).cell(Storage("san", "iscsi"), target, sessions, WALL)
    yield "group-not-looked-at", mark_unknown(group_cell(storage, model, whole, WALL), "storages-not-looked-at")


def node_samples() -> Iterator[tuple[str, Cell]]:
    """Yield the cells in which nodes report their own state."""
    visible = [VisibleLun(wwid=OTHER, vendor="LAB", product="SANDISK1", size_bytes=2**26, paths=2)]
    yield "facts-running", facts_cell(DaemonFacts("running", 77, "idle", (0, 9, 4)), (), visible, WALL)
    yield "facts-down", facts_cell(DaemonFacts("down"), ("module-missing",), [], WALL)
    cell = facts_cell(DaemonFacts("running", 77, "idle", (0, 9, 4)), (), [], WALL, omitted_maps=4)
    facts = msgspec.structs.replace(cell.read(NodeFacts), check_interval=20)
    yield "facts-omitted-maps", msgspec.structs.replace(cell, detail=facts.to_plain())
    cell = facts_cell(DaemonFacts("running", 77, "idle", (0, 8, 4)), (), [], WALL)
    facts = msgspec.structs.replace(cell.read(NodeFacts), distribution="redhat", backports=["eh_deadline", "recheck_wwid"])
    yield "facts-backports", msgspec.structs.replace(cell, detail=facts.to_plain())
    facts = msgspec.structs.replace(cell.read(NodeFacts), clock_corrected_by=-600)
    yield "facts-clock-corrected", msgspec.structs.replace(cell, detail=facts.to_plain())
    facts = msgspec.structs.replace(cell.read(NodeFacts), crashes=4)
    yield "facts-crashes", msgspec.structs.replace(cell, detail=facts.to_plain())
    offline = [OfflineSession(IQN, "10.0.1.10:3260")]
    facts = msgspec.structs.replace(cell.read(NodeFacts), booting=True, awaits_disks=True, offline_sessions=offline, omitted_sessions=1)
    yield "facts-sessions", msgspec.structs.replace(cell, detail=facts.to_plain())
    yield "reach", connectivity_cell(Connectivity(frozenset({"n3", "n2"}), frozenset()), WALL)


def derived_documents(cell: Cell) -> Iterator[object]:
    """Yield the documents derived from a cell."""
    for variant in (cell, pack(cell)):
        effective = effective_cell(variant, Freshness.FRESH, expected=True, settled=True)
        assert effective is not None
        yield cell_json(effective.decoded(), 7)
        if cell.kind in (MULTIPATH_MAP, NVME_SUBSYSTEM):
            yield map_json(variant.decoded())
            yield brief_cell(effective)
        if cell.kind == MULTIPATH_APPLY:
            yield apply_json(variant)


GROUPS: Sequence[Callable[[], Iterator[tuple[str, Cell]]]] = (map_samples, subsystem_samples, apply_samples, storage_samples, node_samples)


def cell_files() -> Iterator[tuple[str, bytes]]:
    """Yield one file per cell, with the cell and its derived documents."""
    for group in GROUPS:
        for name, cell in group():
            yield f"{name}.jsonl", b"".join(msgspec.json.encode(document) + b"\n" for document in (cell, *derived_documents(cell)))
