"""The example situations of `docs/reference/situations.md`. A test reproduces each on simulated hosts and compares all user interfaces."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from agent.cluster.diagnosis.cluster import ClusterDiagnosis, Evidence, diagnose_cluster
from agent.cluster.diagnosis.rows.builder import DIAGNOSERS, diagnosed_rows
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
        return diagnose_cluster(
            Evidence(rows, reporters, conflicts=self.conflicts, name_of=lambda wwid: names.get(wwid, wwid), aliases=names)
        )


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
_EDITED = {"code": "foreign-or-edited-file", "message": "90-pathmesh.conf: modified outside Pathmesh"}
_DEAD = ("path-failed", "all-paths-failed")

SITUATIONS: Mapping[str, Situation] = {
    "well": Situation("A LUN has all its paths on all nodes", lun_cell(), lun_cell()),
    "path-failed": Situation("A path fails on a node", lun_cell("degraded", "path-failed", "single-path"), lun_cell()),
    "path-lost": Situation("A path is lost on a node", lun_cell("degraded", "path-lost", "single-path"), lun_cell()),
    "standby-only": Situation("Only standby paths are left on a node", lun_cell("failed", "standby-only"), lun_cell()),
    "failed-on-one": Situation("All paths fail on one node, and I/O returns errors", lun_cell("failed", *_DEAD), lun_cell()),
    "hangs": Situation(
        "All paths fail on all nodes, and I/O is queued",
        lun_cell("failed", *_DEAD, flags=["io-hangs"]),
        lun_cell("failed", *_DEAD, flags=["io-hangs"]),
    ),
    "not-visible": Situation("A node does not see a LUN that it should have", lun_cell("missing", "not-visible"), lun_cell()),
    "merged": Situation(
        "The paths of a LUN lead to two different disks on one node", lun_cell(), lun_cell("failed", "merged-luns", serials=["A1", "B7"])
    ),
    "two-disks": Situation("Two nodes see different disks with the same WWID", lun_cell(), lun_cell(serials=["B7"])),
    "grown": Situation("A LUN has grown, and one node has not rescanned it", lun_cell(size_bytes=192 * _GIB), lun_cell()),
    "shrunk": Situation("A LUN has shrunk", lun_cell("failed", "lun-shrunk"), lun_cell("failed", "lun-shrunk")),
    "removed-hanging": Situation(
        "A LUN without paths was removed from the configuration while I/O is queued",
        lun_cell("failed", *_DEAD, flags=["io-hangs"], health="failed"),
        lun_cell("absent"),
        configured=False,
    ),
    "used-unconfigured": Situation(
        "A path fails on an unmanaged map that is mounted",
        lun_cell("unexpected", "path-failed", health="degraded", used_by=["mount /srv"]),
        lun_cell("absent"),
        configured=False,
    ),
    "node-offline": Situation("A node is offline", lun_cell(), lun_cell(), offline=frozenset({"n2"})),
    "node-rests": Situation(
        "A node in maintenance is offline", lun_cell(), lun_cell(), offline=frozenset({"n2"}), in_maintenance=frozenset({"n2"})
    ),
    "daemon-down": Situation("multipathd is not running on a node", lun_cell("unknown", "daemon-down"), lun_cell()),
    "apply-failed": Situation(
        "A node fails to apply the configuration",
        outcome_cell("failed", "foreign-or-edited-file", state="failed", errors=[_EDITED]),
        outcome_cell(),
    ),
    "apply-behind": Situation(
        f"The configuration is not in effect on a node after {BEHIND_SECONDS:.0f} seconds",
        outcome_cell("degraded", "apply-behind", state="pending"),
        outcome_cell(),
    ),
    "group-missing": Situation(
        "LVM does not find a volume group on one node, because its filter excludes the map",
        vg_cell("missing", "lvm-ignores-map", luns=[LUN], aliases={LUN: "pool"}),
        vg_cell(size_bytes=128 * _GIB),
    ),
    "group-copied": Situation(
        "A node sees both a LUN and its array snapshot, and the volume group has no active volumes",
        vg_cell("failed", "copied-lun", luns=["3624a9370e92ace0b12e941bf000cb4d6"], on=[LUN], aliases={LUN: "pool"}, size_bytes=128 * _GIB),
        vg_cell(size_bytes=128 * _GIB),
    ),
    "group-at-boot": Situation(
        "LVM activates the volumes of a shared volume group on every node at boot",
        vg_cell(size_bytes=128 * _GIB, flags=["shared-autoactivation"]),
        vg_cell(size_bytes=128 * _GIB, flags=["shared-autoactivation"]),
    ),
    "host-starting": Situation(
        "A node booted a minute ago, and a volume group is not available on it yet",
        vg_cell("pending", "host-starting"),
        vg_cell(size_bytes=128 * _GIB),
    ),
    "no-session": Situation(
        "A node has no session with an iSCSI target",
        iscsi_cell("missing", "session-missing", missing=["10.0.0.1:3260"]),
        iscsi_cell(),
    ),
    "proxmox-degraded": Situation(
        "A LUN that a Proxmox VE storage uses has lost paths on a node",
        proxmox_cell("degraded", "proxmox-lun-degraded", luns=[LUN], aliases={LUN: "pool"}),
        proxmox_cell(),
    ),
    "subsystem-gone": Situation(
        "A node has lost all connections to an NVMe subsystem",
        subsystem_cell("failed", "controller-lost", "all-paths-failed"),
        subsystem_cell(),
    ),
    "conflict": Situation("Two nodes changed the same section at the same time", lun_cell(), lun_cell(), conflicts=("defaults",)),
}
"""The situations, keyed by a short identifier."""
