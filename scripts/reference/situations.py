"""The example situations of `docs/reference/situations.md`. A test reproduces each on simulated hosts and compares all user interfaces."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from agent.diagnosis.cluster import ClusterDiagnosis, Evidence, diagnose_cluster
from agent.diagnosis.row_builder import DIAGNOSERS, diagnosed_rows
from apply.cells.apply_outcome import BEHIND_SECONDS
from apply.cells.storage import PROXMOX_PREFIX
from store.codes.entry import Code
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, NVME_SUBSYSTEM, STORAGE, Cell, pack
from store.health.matrix import Expectation, Freshness, Row, RowInputs

LUN, GROUP, SUBSYSTEM = "3624a9370e92ace0b12e941bf000cb4d5", "vm", "nqn.2010-06.com.purestorage:flasharray.1"
NODES = ("n1", "n2")
_GIB = 2**30


@dataclass(frozen=True)
class Situation:
    """The cells that two nodes report, and their context.

    `configured` is true if the LUN is in the configuration. `offline` and `in_maintenance` contain node names.
    """

    title: str
    n1: Cell
    n2: Cell
    configured: bool = True
    offline: frozenset[str] = frozenset()
    in_maintenance: frozenset[str] = frozenset()
    conflicts: tuple[str, ...] = ()

    def row(self) -> Row:
        """Return the resource's diagnosed matrix row."""
        cells = {name: {cell.id: pack(cell)} for name, cell in zip(NODES, (self.n1, self.n2), strict=True) if cell.state != "absent"}
        reporters = {name: Freshness.OFFLINE if name in self.offline else Freshness.FRESH for name in NODES}
        wanted = {self.n1.id: Expectation(frozenset(NODES), wanted=True)} if self.configured else {}
        [row] = diagnosed_rows(self.n1.kind, RowInputs(cells, reporters, (), self.in_maintenance), wanted)
        return row

    def diagnosis(self) -> ClusterDiagnosis:
        """Return the cluster diagnosis that all user interfaces show."""
        row = self.row()
        rows: dict[str, dict[str, Row]] = {kind: {} for kind in DIAGNOSERS}
        rows[row.kind][row.id] = row
        reporters = {
            name: Freshness.OFFLINE if name in self.offline else Freshness.FRESH for name in NODES if name not in self.in_maintenance
        }
        names: Mapping[str, str] = {LUN: "pool"}
        return diagnose_cluster(Evidence(rows, reporters, conflicts=self.conflicts, name_of=lambda wwid: names.get(wwid, wwid)))


@dataclass(frozen=True)
class CellFactory:
    """A factory for the cells of one resource."""

    kind: str
    id: str
    detail: Mapping[str, Any] = field(default_factory=dict)

    def __call__(self, state: str = "healthy", /, *reasons: str, **detail: Any) -> Cell:
        return Cell(self.kind, self.id, state, tuple(map(Code, reasons)), {**self.detail, **detail})


_DISK = {"vendor": "PURE", "product": "FlashArray", "serials": ["A1"]}
lun_cell = CellFactory(MULTIPATH_MAP, LUN, {"alias": "pool", "size_bytes": 128 * _GIB, **_DISK})
vg_cell = CellFactory(STORAGE, GROUP, {"type": "lvm", "vg": "data"})
iscsi_cell = CellFactory(STORAGE, GROUP, {"type": "iscsi"})
proxmox_cell = CellFactory(STORAGE, f"{PROXMOX_PREFIX}guests", {"type": "lvm", "vg": "guests"})
subsystem_cell = CellFactory(NVME_SUBSYSTEM, SUBSYSTEM)
outcome_cell = CellFactory(MULTIPATH_APPLY, "config", {"state": "in-sync"})
_EDITED = {"code": "foreign-or-edited-file", "message": "90-pathmesh.conf: not what was last written here"}
_DEAD = ("path-failed", "all-paths-failed")

SITUATIONS: Mapping[str, Situation] = {
    "well": Situation("A LUN has all its paths on all nodes", lun_cell(), lun_cell()),
    "path-failed": Situation("A path fails on a node", lun_cell("degraded", "path-failed", "single-path"), lun_cell()),
    "path-lost": Situation("A path is gone", lun_cell("degraded", "path-lost", "single-path"), lun_cell()),
    "standby-only": Situation("Only standby paths are left on a node", lun_cell("failed", "standby-only"), lun_cell()),
    "failed-on-one": Situation("All paths fail on one node; I/O ends with errors", lun_cell("failed", *_DEAD), lun_cell()),
    "hangs": Situation(
        "All paths fail on all nodes; I/O waits",
        lun_cell("failed", *_DEAD, flags=["io-hangs"]),
        lun_cell("failed", *_DEAD, flags=["io-hangs"]),
    ),
    "not-visible": Situation("A node does not see a LUN that it should have", lun_cell("missing", "not-visible"), lun_cell()),
    "merged": Situation(
        "On one node the paths of a LUN lead to two disks", lun_cell(), lun_cell("failed", "merged-luns", serials=["A1", "B7"])
    ),
    "two-disks": Situation("Two nodes see different disks by one WWID", lun_cell(), lun_cell(serials=["B7"])),
    "grown": Situation("A LUN grew, and one node was not rescanned", lun_cell(size_bytes=192 * _GIB), lun_cell()),
    "shrunk": Situation("A LUN became smaller", lun_cell("failed", "lun-shrunk"), lun_cell("failed", "lun-shrunk")),
    "removed-hanging": Situation(
        "A LUN without paths was taken off the configuration, and I/O waits on it",
        lun_cell("failed", *_DEAD, flags=["io-hangs"], health="failed"),
        lun_cell("absent"),
        configured=False,
    ),
    "used-unconfigured": Situation(
        "A map that is mounted and not configured loses a path",
        lun_cell("unexpected", "path-failed", health="degraded", used_by=["mount /srv"]),
        lun_cell("absent"),
        configured=False,
    ),
    "node-offline": Situation("A node is offline", lun_cell(), lun_cell(), offline=frozenset({"n2"})),
    "node-rests": Situation(
        "A node in maintenance is offline", lun_cell(), lun_cell(), offline=frozenset({"n2"}), in_maintenance=frozenset({"n2"})
    ),
    "daemon-down": Situation("multipathd does not run on a node", lun_cell("unknown", "daemon-down"), lun_cell()),
    "apply-failed": Situation(
        "A host did not take the configuration",
        outcome_cell("failed", "foreign-or-edited-file", state="failed", errors=[_EDITED]),
        outcome_cell(),
    ),
    "apply-behind": Situation(
        f"The configuration is not in effect on a host after {BEHIND_SECONDS:.0f} seconds",
        outcome_cell("degraded", "apply-behind", state="pending"),
        outcome_cell(),
    ),
    "group-missing": Situation(
        "LVM does not find a volume group on one node, whose filter leaves out the map",
        vg_cell("missing", "lvm-ignores-map", luns=[LUN], aliases={LUN: "pool"}),
        vg_cell(size_bytes=128 * _GIB),
    ),
    "group-copied": Situation(
        "A node sees both a LUN and the array's snapshot of it, and no volume of the group on it is active",
        vg_cell("failed", "copied-lun", luns=["3624a9370e92ace0b12e941bf000cb4d6"], on=[LUN], aliases={LUN: "pool"}, size_bytes=128 * _GIB),
        vg_cell(size_bytes=128 * _GIB),
    ),
    "group-at-boot": Situation(
        "LVM activates the volumes of a shared group on each node that boots",
        vg_cell(size_bytes=128 * _GIB, flags=["shared-autoactivation"]),
        vg_cell(size_bytes=128 * _GIB, flags=["shared-autoactivation"]),
    ),
    "host-starting": Situation(
        "A host started a minute ago, and a volume group has not come up there yet",
        vg_cell("pending", "host-starting"),
        vg_cell(size_bytes=128 * _GIB),
    ),
    "no-session": Situation(
        "A node has no session at an iSCSI target",
        iscsi_cell("missing", "session-missing", missing=["10.0.0.1:3260"]),
        iscsi_cell(),
    ),
    "proxmox-degraded": Situation(
        "A LUN under a storage of Proxmox VE has lost paths on a node",
        proxmox_cell("degraded", "proxmox-lun-degraded", luns=[LUN], aliases={LUN: "pool"}),
        proxmox_cell(),
    ),
    "subsystem-gone": Situation(
        "A node has lost all connections to an NVMe subsystem",
        subsystem_cell("failed", "controller-lost", "all-paths-failed"),
        subsystem_cell(),
    ),
    "conflict": Situation("Two nodes changed one entry at the same time", lun_cell(), lun_cell(), conflicts=("defaults",)),
}
"""The situations, keyed by a short identifier."""
