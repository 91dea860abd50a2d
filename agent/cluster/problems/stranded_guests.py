"""The errors that a node's maintenance does not hide, because a guest still runs on a disk that serves no I/O.

They outlast the node's agent and its multipathd, and are then marked as last reported.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence, Set

from agent.cluster.diagnosis.grouped.group import on_nodes
from agent.cluster.diagnosis.impact.collect import cell_guests_json, has_guests
from agent.cluster.diagnosis.impact.dead_disks import TAKES_DISK
from agent.cluster.diagnosis.impact.namespaces import LunRows
from agent.cluster.diagnosis.last_outage import as_last_known
from agent.cluster.problems.stranded_disks import stranded_disks, undecided_disks
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.matrix.change_tracking import RowKey
from agent.cluster.view.queries.guests import running_guests
from apply.cells.remembered import StrandedDisk
from apply.cells.situations import Situation, split_cell
from store.codes.finding import Finding, Subject, finding
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM
from store.health.matrix import Freshness


class StrandedGuests:
    """The findings that the rows of the matrix omit. They are cached until the matrix changes."""

    def __init__(self, view: ClusterView) -> None:
        self._view = view
        self._version = -1
        self._by_node: dict[str, list[Finding]] = {}
        self._unconfirmed: dict[tuple[str, bool], list[StrandedDisk]] = {}

    def findings(self, nodes: Iterable[str]) -> Iterator[Finding]:
        """Yield the errors of these nodes, which must be in maintenance and have a current report."""
        self._drop_outdated()
        for node in nodes:
            if node not in self._by_node:
                self._by_node[node] = list(self._find(node))
            yield from self._by_node[node]

    def unconfirmed(self) -> dict[str, list[StrandedDisk]]:
        """Return the stranded disks that no current report confirms or ends, for each member that has some."""
        self._drop_outdated()
        disks = {}
        for node, freshness in self._view.freshness_by_node().items():
            key = (node, freshness is Freshness.FRESH)
            if key not in self._unconfirmed:
                self._unconfirmed[key] = self._find_unconfirmed(*key)
            if freshness is not Freshness.LEFT and self._unconfirmed[key]:
                disks[node] = self._unconfirmed[key]
        return disks

    def _drop_outdated(self) -> None:
        self._view.matrix.follow_time()
        if self._version != self._view.matrix.version:
            self._version = self._view.matrix.version
            self._by_node = {}
            self._unconfirmed = {}

    def _find_unconfirmed(self, node: str, is_fresh: bool) -> list[StrandedDisk]:
        view = self._view
        remembered = view.remembered(node).stranded
        if is_fresh and not remembered and not any(situation.detail.last for situation in view.maps(node).groups):
            return []
        disks = stranded_disks(view, node, remembered)
        if is_fresh:
            return list(undecided_disks(view, node, disks))
        if not disks:
            return []
        # Only an ID identifies a guest in the whole cluster.
        moved = {running.guest.id for running in running_guests(view, view.fresh_nodes()) if running.current and running.guest.id}
        return [disk for disk in disks if not _have_all_moved(disk, moved)]

    def _find(self, node: str) -> Iterator[Finding]:
        if not (keys := sorted(_suspects(self._view, node))):
            return
        rows = self._view.matrix.rows_including(node, keys)
        luns = LunRows(rows)
        for kind, name in keys:
            disks = [disk for disk in luns.on_node(node, [name]) if has_guests(cell_guests_json(disk.nodes[node].cell))]
            codes = TAKES_DISK.intersection(item.code for disk in disks for item in disk.findings if node in item.nodes)
            for item in rows[kind][name].findings:
                if item.code in codes and node in item.nodes:
                    yield on_nodes(item, [node])


def _have_all_moved(disk: StrandedDisk, moved: Set[int]) -> bool:
    return disk.has_guests and not disk.guests.omitted and all(guest.id in moved for guest in disk.guests.listed)


def last_reported_findings(unconfirmed: Mapping[str, Sequence[StrandedDisk]]) -> Iterator[Finding]:
    """Yield the errors of these disks, each once."""
    for node, disks in unconfirmed.items():
        errors = {(code, disk.subsystem, disk.subsystem or disk.lun) for disk in disks for code in TAKES_DISK.intersection(disk.codes)}
        for code, subsystem, name in sorted(errors):
            yield as_last_known(finding(code, about=Subject.SUBSYSTEM if subsystem else Subject.LUN, ids=[name], nodes=[node]))


def strands_guest(view: ClusterView, node: str, item: Finding) -> bool:
    """Return whether a feature's finding means that a running guest of the node has no disk."""
    return item.code in TAKES_DISK and any(_has_guest(view, node, wwid) for wwid in item.luns)


def _has_guest(view: ClusterView, node: str, wwid: str) -> bool:
    return has_guests(cell_guests_json(view.namespaces(node).get(wwid) or view.cell(node, MULTIPATH_MAP, wwid)))


def _suspects(view: ClusterView, node: str) -> Iterator[RowKey]:
    """Yield the rows that need a second diagnosis. An emptied node needs none for its maps, however many of them are dead."""
    for situation, wwids in view.maps(node).groups.items():
        if _serves_no_io(situation):
            yield from ((MULTIPATH_MAP, wwid) for wwid in wwids if _has_guest(view, node, wwid))
    for nqn, cell in view.cells_of(node, NVME_SUBSYSTEM).items():
        if _serves_no_io(split_cell(cell).situation):
            yield NVME_SUBSYSTEM, nqn


def _serves_no_io(situation: Situation) -> bool:
    return not TAKES_DISK.isdisjoint((*situation.fields.reasons, *situation.detail.flags))
