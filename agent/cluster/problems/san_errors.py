"""Collection of the errors that the SAN shows: last paths through parts in maintenance, and direct uses that have lost their path."""

from collections import defaultdict
from collections.abc import Collection, Iterator

from agent.cluster.diagnosis.impact.collect import guests_json, has_guests
from agent.cluster.diagnosis.san_errors import SanError
from agent.cluster.san.checks.last_paths import find_last_paths
from agent.cluster.san.faults.direct_paths import DirectPath, lost_direct_paths
from agent.cluster.san.parts import Link
from agent.cluster.san.paths import LunAccess
from agent.cluster.san.ports import path_ends
from agent.cluster.view.cluster_view import ClusterView
from apply.cells.direct_disks import DirectDisk
from store.codes.finding import Finding, Subject, finding
from store.codes.maps import DIRECT_PATH_DOWN, LAST_PATH_IN_MAINTENANCE
from store.errors import abbreviate_list


def san_errors(view: ClusterView, nodes: Collection[str], in_maintenance: Collection[str]) -> list[SanError]:
    """Return the errors on these nodes, and the lost disks of the guests on those `in_maintenance`.

    Without a direct use and without a part in maintenance, no snapshot of the SAN is built.
    """
    lost: list[DirectPath] = []
    if any(view.direct_disks(node).disks for node in (*nodes, *in_maintenance)):
        presumed_down = {path.link for cause in view.san_causes() for path in cause.direct}
        lost = list(lost_direct_paths(view.san(), presumed_down))
    path_down = finding(DIRECT_PATH_DOWN, about=Subject.LUN)
    errors = [_direct_error(path_down, node, disks_on(view, node, lost)) for node in nodes]
    errors += [error for error in _maintenance_errors(view, lost) if error.node in nodes]
    for node in in_maintenance:
        of_guests = [disk for disk in disks_on(view, node, lost) if has_guests(guests_json((), [disk]))]
        errors.append(_direct_error(path_down, node, of_guests))
    return [error for error in errors if error.ids]


def disks_on(view: ClusterView, node: str, paths: Collection[DirectPath]) -> list[DirectDisk]:
    """Return the devices behind these direct uses on one node."""
    luns_on = {path.link: path.luns for path in paths if path.link.node == node}
    if not luns_on:
        return []
    return [disk for disk in view.direct_disks(node).disks if (disk.wwid or disk.dev) in luns_on.get(Link(node, *path_ends(disk.path)), ())]


def _direct_error(template: Finding, node: str, disks: Collection[DirectDisk]) -> SanError:
    return SanError(template, node, frozenset(disk.wwid or disk.dev for disk in disks), tuple(disks))


def _maintenance_errors(view: ClusterView, lost: Collection[DirectPath]) -> Iterator[SanError]:
    if not (pending := view.san_watch.pending_parts()):
        return
    san = view.san()
    endangered: dict[tuple[str, LunAccess, tuple[str, ...]], set[str]] = defaultdict(set)
    for item in find_last_paths(san, pending):
        endangered[item.node, item.attachment, item.parts] |= item.luns
    for (node, attachment, titles), luns in endangered.items():
        through = "through {parts}, which " + ("is" if len(titles) == 1 else "are") + " in maintenance"
        template = finding(
            LAST_PATH_IN_MAINTENANCE, "all working paths lead " + through, about=Subject.LUN, parts=abbreviate_list(titles, 4)
        )
        if attachment is LunAccess.MAP:
            yield SanError(template, node, frozenset(luns))
        elif attachment is LunAccess.NVME:
            subsystems = frozenset(san.nodes[node].subsystems.get(wwid, wwid) for wwid in luns)
            yield SanError(template._replace(about=Subject.SUBSYSTEM), node, subsystems)
        else:
            wwids, already_lost = frozenset(luns), disks_on(view, node, lost)
            disks = disks_on(view, node, [DirectPath(link, wwids) for part in pending for link in part.links])
            template = template.reworded("in use without a map " + through)
            yield _direct_error(template, node, [disk for disk in disks if disk not in already_lost])
