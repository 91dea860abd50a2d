"""Tracking of when this node's links last changed, for `pathmesh san ok-to-stop`.

The node that has a path measures its age, so the age does not depend on which agent is asked. The same cell carries the requests for a
new poll and their answers (see `agent.host.health.poll_requests`).

The ages restart after any time without polls. The earlier changes are reported separately, and only show the order of failures.
"""

from collections.abc import Iterable, Mapping, Sequence
from math import inf

from msgspec import UNSET
from msgspec.structs import replace

from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS
from agent.cluster.san.ports import path_ends
from agent.host.health.link_order import Ends, LinkOrder, order_to_store
from agent.host.health.poll_requests import PollRequests
from apply.cells.link_ages import LINK_AGES_CELL, MAX_CHANGED_LINKS, LinkAge, LinkAges
from apply.cells.multipath_map import BLOCKED, ListedPath
from apply.cells.nvme_subsystem import SubsystemDetail
from apply.health.classify import USABLE
from store.codes.maps import DETACHING
from store.health.cells import NVME_SUBSYSTEM, Cell, changed_by_identity, is_repeated
from store.health.detail import Detail
from store.health.streams import HealthStream

_USABLE_ANA_STATES = frozenset({"none", "optimized", "non-optimized"})


class _PathList(Detail, frozen=True):
    """The subset of `MapDetail` that is needed here. The other fields are not converted."""

    path_list: Sequence[ListedPath] = []


class LinkAgeTracker:
    """The times of the last changes of this node's links. All times are monotonic seconds."""

    def __init__(self, max_poll_gap: float, boot: str = "") -> None:
        """Create the tracker. If two polls are more than `max_poll_gap` seconds apart, a path may have failed and returned between them."""
        self.requests = PollRequests()
        self._max_poll_gap = max_poll_gap
        self._boot = boot
        self._earlier = LinkOrder()
        """The changes before `_observed_since`."""
        self._order: LinkOrder | None = None
        """The result of `order`, until a link changes."""
        self._polled_at = -inf
        self._cells: Sequence[Cell] = ()
        self._observed_since: float | None = None
        self._changed_at: dict[tuple[str, str], float] = {}
        self._links: set[tuple[str, str]] = set()
        """The links that have had a usable path."""
        self._new_links: set[tuple[str, str]] = set()
        """Those that have not changed since they appeared."""
        self._suspected_links: set[tuple[str, str]] = set()
        """Those whose last change is a failure of an unknown path of their map."""
        self._published: tuple[object, Cell] | None = None
        """The last cell, and the inputs that it was built from."""

    def read_requests(self, streams: Mapping[str, HealthStream], names: Iterable[str]) -> bool:
        """Record the requests of these peers, and return whether one of them is new."""
        has_new = False
        for name in names:
            if name in streams and (entry := streams[name].entries.get(LINK_AGES_CELL)) is not None:
                has_new |= self.requests.receive(name, entry.cell.read(LinkAges), streams)
        return has_new

    def resume(self, order: LinkOrder) -> None:
        """Continue with the order that an earlier run has stored. Call this before the first poll."""
        self._order = order

    def order(self) -> LinkOrder:
        """Return the order to store. After a change of a link this reads all cells, so publish the change first."""
        if self._order is None:
            changed_at = dict(self._earlier.changed) | self._changed_at
            since = self._earlier.since if self._earlier.changed else self._observed_since or 0.0
            self._order = order_to_store(self._boot, since, changed_at, _working_links(self._cells if changed_at else ()))
        return self._order

    def record_poll(self, cells: Sequence[Cell] | None, now: float) -> None:
        """Record the cells of a poll. None means that the poll could not observe the paths."""
        if cells is None or now - self._polled_at > self._max_poll_gap:
            self._order = self.order()
            self._earlier = LinkOrder()
            self._observed_since, self._changed_at, self._cells, self._links = None, {}, (), set()
        self._polled_at = now
        if cells is None:
            return
        changed, suspected = self._changed_links(cells)
        links = changed | suspected
        self._suspected_links = (self._suspected_links | suspected) - changed
        self._new_links = (self._new_links - links) | (links - self._links)
        self._links |= links
        self._cells = cells
        if self._observed_since is None:
            if self.order().changed:
                self._earlier = self.order().resumed(self._boot, _working_links(cells))
            self._order = None
            self._observed_since = now
        elif links:
            self._order = None
            if len(links.union(self._changed_at, dict(self._earlier.changed))) > MAX_CHANGED_LINKS:
                self._earlier = LinkOrder()
            newest_first = sorted((self._changed_at | dict.fromkeys(links, now)).items(), key=lambda item: -item[1])
            self._changed_at = dict(newest_first[:MAX_CHANGED_LINKS])
            self._observed_since = max([self._observed_since, *(at for _, at in newest_first[MAX_CHANGED_LINKS:])])

    def cell(
        self, answered: Mapping[str, int], now: float, wall: float, *, simulated: bool = False, returned: Mapping[str, int] | None = None
    ) -> Cell:
        """Return the cell to publish. Time alone does not change it, so an idle node sends nothing."""
        inputs = (self._observed_since, self._changed_at, self.requests.last, answered, simulated, returned)
        if self._published is None or self._published[0] != inputs:
            since = self._observed_since
            changed = [
                LinkAge(*link, now - at, link in self._new_links or UNSET, link in self._suspected_links or UNSET)
                for link, at in sorted(self._changed_at.items())
            ]
            last_change = max([since or 0.0, *self._changed_at.values()])
            others = 0.0 if since is None else now - since
            ages = LinkAges(changed, others, answered=answered, last_change=last_change, simulated=simulated, returned=returned or UNSET)
            if self._earlier.changed:
                earlier = [LinkAge(*link, now - at) for link, at in self._earlier.changed if link not in self._changed_at]
                ages = replace(ages, earlier=earlier, earlier_others=now - self._earlier.since)
            plain = self.requests.added_to(ages).to_plain()
            self._published = (inputs, Cell(*LINK_AGES_CELL, "unknown" if since is None else "healthy", (), plain, {}, wall))
        return self._published[1]

    def _changed_links(self, cells: Sequence[Cell]) -> tuple[set[Ends], set[Ends]]:
        """Return the links that are new or over which a path has failed or returned, and those for which that is only possible.

        A new LUN on a known link is no change.
        """
        updated = changed_by_identity(self._cells, cells)
        updated = [cell for cell in (cells if updated is None else updated) if cell.kind in KINDS_WITH_PATHS]
        previous = {cell.key: cell for cell in self._cells} if updated else {}
        changed: set[str] = set()
        suspected: set[str] = set()
        usable: set[str] = set()
        for cell in updated:
            old = previous.get(cell.key)
            if (old is not None and is_repeated(cell, old)) or DETACHING in cell.reasons:
                continue
            before, after = _usable_paths(old) if old is not None else {}, _usable_paths(cell)
            usable |= after[""]
            differences = {path for unit in before.keys() & after.keys() for path in before[unit] ^ after[unit]}
            failed_between_polls = old is not None and cell.measures.get("path_faults", 0) > old.measures.get("path_faults", inf)
            changed |= differences
            if failed_between_polls and not differences:
                suspected |= after[""]
        return set(map(path_ends, changed)) | (set(map(path_ends, usable)) - self._links), set(map(path_ends, suspected))


def _working_links(cells: Iterable[Cell]) -> set[Ends]:
    """Return the links over which some LUN has a usable path. A controller must also give access to a namespace, if there are any."""
    working: set[str] = set()
    for cell in cells:
        if cell.kind in KINDS_WITH_PATHS:
            by_namespace = _usable_paths(cell)
            paths = by_namespace.pop("")
            working |= paths & set().union(*by_namespace.values()) if by_namespace else paths
    return set(map(path_ends, working))


def _usable_paths(cell: Cell) -> dict[str, set[str]]:
    """Return the identities of the usable paths: those of the map or subsystem under the empty key, and those of each namespace.

    A block and an ALUA state without access count as changes of their link.
    """
    listed = cell.read(_PathList).path_list
    paths = {"": {path.id for path in listed if path.cls in USABLE and path.dev_state != BLOCKED and not path.access_state and path.id}}
    if cell.kind == NVME_SUBSYSTEM:
        detail = cell.read(SubsystemDetail)
        for namespace in detail.namespaces or ():
            paths[f"{namespace.nsid}"] = {
                path for path, ana in namespace.paths.items() if ana in _USABLE_ANA_STATES or detail.is_standby(ana)
            }
    return paths
