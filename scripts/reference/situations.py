"""The example situations of `docs/situations.md`. A test reproduces each on simulated hosts and compares all user interfaces."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from agent.diagnosis.cluster import Evidence, Judgement, judge
from agent.diagnosis.rows import JUDGES, judged_rows
from apply.cells.apply_outcome import BEHIND_SECONDS
from apply.cells.storage import PROXMOX_PREFIX
from store.codes.entry import Code
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, NVME_SUBSYSTEM, STORAGE, Cell, pack
from store.health.matrix import Expectation, Reporter, Row, Sources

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
    away: frozenset[str] = frozenset()
    resting: frozenset[str] = frozenset()
    conflicts: tuple[str, ...] = ()

    def row(self) -> Row:
        """Return the resource's diagnosed matrix row."""
        cells = {name: {cell.id: pack(cell)} for name, cell in zip(NODES, (self.n1, self.n2), strict=True) if cell.state != "absent"}
        reporters = {name: Reporter.OFFLINE if name in self.away else Reporter.FRESH for name in NODES}
        wanted = {self.n1.id: Expectation(frozenset(NODES), wanted=True)} if self.configured else {}
        [row] = judged_rows(self.n1.kind, Sources(cells, reporters, (), self.resting), wanted)
        return row

    def judged(self) -> Judgement:
        """Return the cluster diagnosis that all user interfaces show."""
        row = self.row()
        rows: dict[str, dict[str, Row]] = {kind: {} for kind in JUDGES}
        rows[row.kind][row.id] = row
        reporters = {name: Reporter.OFFLINE if name in self.away else Reporter.FRESH for name in NODES if name not in self.resting}
        names: Mapping[str, str] = {LUN: "pool"}
        return judge(Evidence(rows, reporters, conflicts=self.conflicts, name_of=lambda wwid: names.get(wwid, wwid)))


@dataclass(frozen=True)
class Told:
    """A factory for the cells of one resource."""

    kind: str
    id: str
    detail: Mapping[str, Any] = field(default_factory=dict)

    def __call__(self, state: str = "healthy", /, *reasons: str, **detail: Any) -> Cell:
        return Cell(self.kind, self.id, state, tuple(map(Code, reasons)), {**self.detail, **detail})


_DISK = {"vendor": "PURE", "product": "FlashArray", "serials": ["A1"]}
lun = Told(MULTIPATH_MAP, LUN, {"alias": "pool", "size_bytes": 128 * _GIB, **_DISK})
group = Told(STORAGE, GROUP, {"type": "lvm", "vg": "data"})
sessions = Told(STORAGE, GROUP, {"type": "iscsi"})
theirs = Told(STORAGE, f"{PROXMOX_PREFIX}guests", {"type": "lvm", "vg": "guests"})
subsystem = Told(NVME_SUBSYSTEM, SUBSYSTEM)
outcome = Told(MULTIPATH_APPLY, "config", {"state": "in-sync"})
_EDITED = {"code": "foreign-or-edited-file", "message": "90-pathmesh.conf: not what was last written here"}
_DEAD = ("path-failed", "all-paths-failed")

SITUATIONS: Mapping[str, Situation] = {
    "well": Situation("A LUN has all its paths on all nodes", lun(), lun()),
    "path-failed": Situation("A path fails on a node", lun("degraded", "path-failed", "single-path"), lun()),
    "path-lost": Situation("A path is gone", lun("degraded", "path-lost", "single-path"), lun()),
    "standby-only": Situation("Only standby paths are left on a node", lun("failed", "standby-only"), lun()),
    "failed-on-one": Situation("All paths fail on one node; I/O ends with errors", lun("failed", *_DEAD), lun()),
    "hangs": Situation(
        "All paths fail on all nodes; I/O waits", lun("failed", *_DEAD, flags=["io-hangs"]), lun("failed", *_DEAD, flags=["io-hangs"])
    ),
    "not-visible": Situation("A node does not see a LUN that it should have", lun("missing", "not-visible"), lun()),
    "merged": Situation("On one node the paths of a LUN lead to two disks", lun(), lun("failed", "merged-luns", serials=["A1", "B7"])),
    "two-disks": Situation("Two nodes see different disks by one WWID", lun(), lun(serials=["B7"])),
    "grown": Situation("A LUN grew, and one node was not rescanned", lun(size_bytes=192 * _GIB), lun()),
    "shrunk": Situation("A LUN became smaller", lun("failed", "lun-shrunk"), lun("failed", "lun-shrunk")),
    "removed-hanging": Situation(
        "A LUN without paths was taken off the configuration, and I/O waits on it",
        lun("failed", *_DEAD, flags=["io-hangs"], health="failed"),
        lun("absent"),
        configured=False,
    ),
    "used-unconfigured": Situation(
        "A map that is mounted and not configured loses a path",
        lun("unexpected", "path-failed", health="degraded", used_by=["mount /srv"]),
        lun("absent"),
        configured=False,
    ),
    "node-offline": Situation("A node is offline", lun(), lun(), away=frozenset({"n2"})),
    "node-rests": Situation("A node in maintenance is offline", lun(), lun(), away=frozenset({"n2"}), resting=frozenset({"n2"})),
    "daemon-down": Situation("multipathd does not run on a node", lun("unknown", "daemon-down"), lun()),
    "apply-failed": Situation(
        "A host did not take the configuration",
        outcome("failed", "foreign-or-edited-file", state="failed", errors=[_EDITED]),
        outcome(),
    ),
    "apply-behind": Situation(
        f"The configuration is not in effect on a host after {BEHIND_SECONDS:.0f} seconds",
        outcome("degraded", "apply-behind", state="pending"),
        outcome(),
    ),
    "group-missing": Situation(
        "LVM does not find a volume group on one node, whose filter leaves out the map",
        group("missing", "lvm-ignores-map", luns=[LUN], aliases={LUN: "pool"}),
        group(size_bytes=128 * _GIB),
    ),
    "group-copied": Situation(
        "A node sees both a LUN and the array's snapshot of it, and no volume of the group on it is active",
        group("failed", "copied-lun", luns=["3624a9370e92ace0b12e941bf000cb4d6"], on=[LUN], aliases={LUN: "pool"}, size_bytes=128 * _GIB),
        group(size_bytes=128 * _GIB),
    ),
    "group-at-boot": Situation(
        "LVM activates the volumes of a shared group on each node that boots",
        group(size_bytes=128 * _GIB, flags=["shared-autoactivation"]),
        group(size_bytes=128 * _GIB, flags=["shared-autoactivation"]),
    ),
    "host-starting": Situation(
        "A host started a minute ago, and a volume group has not come up there yet",
        group("pending", "host-starting"),
        group(size_bytes=128 * _GIB),
    ),
    "no-session": Situation(
        "A node has no session at an iSCSI target",
        sessions("missing", "session-missing", missing=["10.0.0.1:3260"]),
        sessions(),
    ),
    "proxmox-degraded": Situation(
        "A LUN under a storage of Proxmox VE has lost paths on a node",
        theirs("degraded", "proxmox-lun-degraded", luns=[LUN], aliases={LUN: "pool"}),
        theirs(),
    ),
    "subsystem-gone": Situation(
        "A node has lost all connections to an NVMe subsystem", subsystem("failed", "controller-lost", "all-paths-failed"), subsystem()
    ),
    "conflict": Situation("Two nodes changed one entry at the same time", lun(), lun(), conflicts=("defaults",)),
}
"""The situations, keyed by a short identifier."""
