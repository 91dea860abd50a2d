"""The parts in maintenance whose return would give a running guest its disk back. This module does no I/O."""

from collections import defaultdict
from collections.abc import Iterator, Sequence, Set

from agent.cluster.diagnosis.impact.collect import guests_json, has_guests
from agent.cluster.diagnosis.impact.namespaces import LunRows
from agent.cluster.diagnosis.outages import NeededPart, Rows
from agent.cluster.san.faults.causes import Cause
from agent.cluster.san.faults.losses import dead_luns, paths_left_of
from agent.cluster.san.graph import San
from agent.cluster.san.parts import Link, Part, PartKind


def needed_parts(san: San, causes: Sequence[Cause], in_maintenance: Sequence[Part], rows: Rows) -> Iterator[NeededPart]:
    """Yield each part that is down, and that is the only known obstacle on a path to such a disk. The parts have only certain links."""
    down = [part for part in in_maintenance if not any(san.links[link].paths_up for link in part.links)]
    failures = [cause for cause in causes if cause.links and not cause.is_explained_by(in_maintenance)]
    for part in down:
        other_work = (other.links for other in down if not other.links <= part.links)
        if not (pathless := _without_paths(san, part.links.difference(_broken_links(failures, part), *other_work))):
            continue
        luns = LunRows(rows)
        unmapped = dead_luns(san)
        disks: set[tuple[str, str]] = set()
        for node, wwids in pathless.items():
            disks.update((node, wwid) for wwid in wwids.difference(unmapped.get(node, ())) if _has_guest(luns, node, wwid))
        if disks:
            yield NeededPart(part.title, part.links, frozenset(disks))


def _broken_links(failures: Sequence[Cause], returning: Part) -> set[Link]:
    """Return the links that would stay down after the return of a part."""
    has_partner = returning.kind in (PartKind.CONTROLLER, PartKind.FABRIC)
    broken: set[Link] = set()
    for cause in failures:
        for failed in cause.parts[:1]:
            # To the hosts, a failure of the part's partner can look like one of the whole array.
            if not (has_partner and failed.kind is PartKind.ARRAY):
                broken |= cause.links | failed.links  # only the part has the links of a node in maintenance
    return broken


def _without_paths(san: San, links: Set[Link]) -> dict[str, set[str]]:
    """Return, by node, the LUNs on these links that have no path left."""
    pathless = defaultdict[str, set[str]](set)
    for link in links:
        for pattern, wwids in san.links[link].groups:
            if san.nodes[link.node].observes(pattern) and not paths_left_of(pattern):
                pathless[link.node] |= wwids
    return pathless


def _has_guest(luns: LunRows, node: str, wwid: str) -> bool:
    row = luns.by_wwid.get(wwid)
    return row is not None and node in row.nodes and has_guests(guests_json([row.nodes[node]]))
