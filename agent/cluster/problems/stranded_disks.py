"""The disks on which a node's guests were last known to have no I/O. Only evidence ends that, and never a lack of it.

| the node's last report | the disk |
|--|--|
| shows running guests on a disk that serves no I/O, or served none when multipathd last answered | is stranded |
| shows any use of a path device whose path is down | is stranded |
| shows that the disk works, that it is gone, or that these users have stopped | is not |
| shows neither | stays as the node remembers it (`agent.host.remembered`), until its next boot |
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from agent.cluster.diagnosis.impact.dead_disks import codes_without_io
from agent.cluster.problems.san_errors import disks_on
from agent.cluster.san.faults.direct_paths import lost_direct_paths, unplugged_ports
from agent.cluster.san.faults.silent_nodes import as_last_reported
from agent.cluster.san.graph import LinkState
from agent.cluster.san.parts import Link
from agent.cluster.san.ports import path_ends
from agent.cluster.view.cluster_view import ClusterView
from apply.cells.guests import Guests, bounded_guests
from apply.cells.remembered import StrandedDisk
from apply.cells.situations import split_cell
from apply.health.nvme.luns import disk_cells
from store.codes.maps import DIRECT_PATH_DOWN
from store.health.cells import MULTIPATH_MAP, CellView
from store.health.matrix import CellState

_UNKNOWN_STATES = (CellState.UNKNOWN, CellState.PENDING)
_IN_MAP = "map"
_IN_LINK = "link"


def stranded_disks(view: ClusterView, node: str, remembered: Sequence[StrandedDisk]) -> list[StrandedDisk]:
    """Return those that the node's last report shows, and those of the `remembered` ones that it leaves open."""
    disks = {(disk.lun, disk.path): disk for disk in undecided_disks(view, node, remembered)}
    for disk in _shown_disks(view, node):
        if disk.has_guests:
            disks[disk.lun, disk.path] = disk
        elif disk.path:
            disks.setdefault((disk.lun, disk.path), disk)
    return [disks[key] for key in sorted(disks)]


def undecided_disks(view: ClusterView, node: str, disks: Iterable[StrandedDisk]) -> Iterator[StrandedDisk]:
    """Yield those of the disks of which the node's last report shows neither that they are still stranded, nor that they are not."""
    namespaces: Mapping[str, CellView] | None = None
    for disk in disks:
        if namespaces is None:
            namespaces = view.namespaces(node)
        cell = namespaces.get(disk.lun) if disk.subsystem else view.cell(node, MULTIPATH_MAP, disk.lun)
        has_no_io, has_users = _of_direct_use(view, node, disk, cell) if disk.path else _of_map(view, node, disk, cell)
        has_ended = has_no_io is False or has_users is False
        is_shown = has_no_io and has_users
        if not has_ended and not is_shown:
            yield disk


def _shown_disks(view: ClusterView, node: str) -> Iterator[StrandedDisk]:
    maps = view.maps(node)
    for wwids in maps.groups.values():
        codes = codes_without_io(maps.cells[wwids[0]])
        for wwid in wwids if codes else ():
            yield StrandedDisk(wwid, codes, maps.cells[wwid].inventory.bounded_guests or Guests())
    for nqn, subsystem in view.subsystems(node).items():
        for name, cell in disk_cells(subsystem).items() if codes_without_io(subsystem) else ():
            if codes := codes_without_io(cell):
                yield StrandedDisk(name, codes, split_cell(cell).inventory.bounded_guests or Guests(), subsystem=nqn)
    yield from _dead_direct_uses(view, node)


def _dead_direct_uses(view: ClusterView, node: str) -> Iterator[StrandedDisk]:
    """Yield each use without a map whose path is down in the node's last report."""
    if not view.direct_disks(node).disks:
        return  # this saves the snapshot of the SAN
    san = as_last_reported(view.san(), [node])
    for disk in disks_on(view, node, list(lost_direct_paths(san))):
        link = Link(node, *path_ends(disk.path))
        failed_in = _IN_LINK if san.links[link].state is LinkState.DOWN else _IN_MAP
        if (node, link.host_port) in unplugged_ports(san):
            failed_in = ""
        guests = bounded_guests(disk.guests or None) or Guests()
        yield StrandedDisk(disk.wwid or disk.dev, (DIRECT_PATH_DOWN,), guests, path=disk.path, failed_in=failed_in)


def _has_returned(view: ClusterView, node: str, disk: StrandedDisk) -> bool:
    """Return whether a path that is no longer shown as down is known to work. The loss of the maps that showed it proves nothing."""
    if not disk.failed_in:
        return True
    san = as_last_reported(view.san(), [node])
    link = Link(node, *path_ends(disk.path))
    if link not in san.links or san.links[link].state is not LinkState.UP:
        return False
    return disk.failed_in == _IN_LINK or any(
        disk.lun in luns and san.nodes[node].observes(pattern) for pattern, luns in san.links[link].groups
    )


def _of_map(view: ClusterView, node: str, disk: StrandedDisk, cell: CellView | None) -> tuple[bool | None, bool | None]:
    """Return whether a map or a namespace serves no I/O, and whether it has guests. None means unknown."""
    if cell is None:
        return (False if disk.subsystem or _has_multipathd(view, node) else None), None
    if cell.state == CellState.MISSING and not disk.subsystem:
        return False, None  # the kernel removes no map that is open
    has_no_io = None if cell.state in _UNKNOWN_STATES else bool(codes_without_io(cell))
    return has_no_io, _has_guests(split_cell(cell).inventory.guests)


def _of_direct_use(view: ClusterView, node: str, disk: StrandedDisk, cell: CellView | None) -> tuple[bool | None, bool | None]:
    """Return the same for a path device, where any user counts if it had no guests. `cell` is that of a map beside it."""
    report = view.direct_disks(node)
    use = next((use for use in report.disks if (use.wwid or use.dev, use.path) == (disk.lun, disk.path)), None)
    if use is None:
        return None, (False if report.complete else None)
    is_dead = any((dead.lun, dead.path) == (disk.lun, disk.path) for dead in _dead_direct_uses(view, node))
    is_checked = use.confirmed and _has_multipathd(view, node) and (cell is None or cell.state not in _UNKNOWN_STATES)
    has_users = _has_guests(use.guests or None) if disk.has_guests else True
    return (is_dead if is_dead or (is_checked and _has_returned(view, node, disk)) else None), has_users


def _has_guests(reported: Guests | None) -> bool | None:
    guests = bounded_guests(reported)
    if guests is None:
        return None
    if guests.running or guests.omitted:
        return True
    return False if guests.complete else None


def _has_multipathd(view: ClusterView, node: str) -> bool:
    return view.node_facts(node).daemon in ("running", "not-installed")
