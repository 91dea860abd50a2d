"""The rules by which two nodes prove that they have one file system mounted at the same time. This module does no I/O.

Reports arrive late, so during a failover both show a mount that only one node has. No clocks are compared. Instead, each node keeps one
of these states for each pair of an own mount and another node's mount of the same volume, unless both are read-only:

    state        event                                                              next state
    (none)       the other's current report has its mount, and a reading that       confirmed
                 begins after that report finds the own mount unchanged
    confirmed    the other's current report confirms this node's mount too, and     proven
                 a reading that begins after that finds the own mount unchanged
    any          a reading finds the own mount unmounted or remounted               (none)
    any          the other's report lacks its mount, or the other is no member      (none)
    any          the other is offline, or has just started                          the same

A confirmation shows that the own mount ended after the other began. Two of them show that the mounts overlapped, so `proven` is a
problem. A mount is named by a token that the next mount of the volume does not get, so no confirmation outlives its mount.

An active thin pool is compared like a writable mount. Its token does not change when its volumes are opened or closed.

A libvirt guest is compared only with guests that have its name or its UUID, and a paused one like a read-only mount. Its token lasts as
long as its process, so pausing both copies does not end the problem.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from enum import Enum, auto
from typing import NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from agent.cluster.view.reported_cells import ReportedCells
from apply.cells.audit.current_mounts import CurrentMount, CurrentMountFacts, RivalMount
from apply.cells.audit.facts import read_facts
from store.health.cells import AUDIT_FACTS, CellView


class Compared(Enum):
    """The lists in a node's facts. Each is compared on its own."""

    MOUNTS = auto()
    POOLS = auto()
    GUESTS = auto()

    def select(self, facts: CurrentMountFacts) -> CurrentMountFacts | None:
        """Return facts that have this list as their mounts, or None if the node's version lacks the list."""
        if self is Compared.POOLS:
            return None if facts.pools is UNSET else CurrentMountFacts(facts.pools, facts.omitted_pools)
        if self is Compared.GUESTS:
            return None if facts.guests is UNSET else CurrentMountFacts(facts.guests, facts.omitted_guests, facts.departed_guests)
        return facts


class MountReport:
    """The last mounts that are known of one node. `facts` is None if it has reported none, and `error` says why they may be outdated."""

    def __init__(self, facts: CurrentMountFacts | None, error: str, compared: Compared) -> None:
        self._compared = compared
        self.facts = facts
        self.error = error
        self.by_token = {mount.token: mount for mount in facts.mounts} if facts is not None else {}
        self.with_rivals = [mount for mount in self.by_token.values() if mount.rivals]
        self.overwritten = {token for token, mount in self.by_token.items() if mount.co_writers}
        self.halted = [guest for guest in self.by_token.values() if guest.halted_on]
        self.ended = facts.ended if facts is not None else ()
        self._by_volume: dict[tuple[str, str], list[CurrentMount]] = defaultdict(list)
        for mount in self.by_token.values():
            for volume in mount.volumes:
                self._by_volume[volume].append(mount)

    def lacks(self, token: str) -> bool:
        """Return whether the report shows that a mount has ended."""
        return self.facts is not None and not self.facts.omitted and token not in self.by_token

    def conflicts_with(self, own: CurrentMount) -> Iterator[CurrentMount]:
        """Yield the mounts that harm another node's mount, or are harmed by it."""
        for volume in own.volumes:
            for other in self._by_volume.get(volume, ()):
                is_other_guest = self._compared is Compared.GUESTS and not _is_same_guest(own, other)
                if not is_other_guest and not (other.read_only and own.read_only):
                    yield other


def _is_same_guest(own: CurrentMount, other: CurrentMount) -> bool:
    """Return whether two guests are copies. A migration can change the name, and a second definition can have another UUID."""
    return own.target == other.target or (bool(own.guest_uuid) and own.guest_uuid == other.guest_uuid)


class MountReports:
    """A cache of the nodes' decoded reports. A node that stops reporting its mounts keeps its last ones.

    The reports have the `compared` list in place of the mounts.
    """

    def __init__(self, compared: Compared = Compared.MOUNTS) -> None:
        self._compared = compared
        self._cells: dict[str, CellView | None] = {}
        self._reports: dict[str, MountReport] = {}

    def read(self, cells: ReportedCells) -> dict[str, MountReport]:
        """Return the report of each member. A report is the same object for as long as it is unchanged."""
        current = {node: cells.cell(node, AUDIT_FACTS, CurrentMountFacts.SUBJECT) for node in cells.node_names()}
        reports = {}
        for node, cell in current.items():
            last = self._reports.get(node)
            if last is None or cell is not self._cells[node]:
                facts, error = read_facts(cell, CurrentMountFacts)
                if facts is not None:
                    facts = self._compared.select(facts)
                last = MountReport(last.facts if facts is None and last is not None else facts, error, self._compared)
            reports[node] = last
        self._cells, self._reports = current, reports
        return reports


class Peers(NamedTuple):
    """What the node `own_name` knows about the members at one moment. `fresh` are those that are online."""

    own_name: str
    reports: Mapping[str, MountReport]
    fresh: Collection[str]

    def rivals_of(self, own: CurrentMount) -> tuple[RivalMount, ...]:
        """Return the rivals that a mount has if a reading that begins now finds it unchanged."""
        rivals = {}
        for rival in own.rivals:
            if rival.node in self.reports and not self.reports[rival.node].lacks(rival.token):
                rivals[rival.node, rival.token] = rival
        for node, report in self.reports.items():
            if node == self.own_name or node not in self.fresh or report.error:
                continue
            for other in report.conflicts_with(own):
                known = rivals.get((node, other.token), RivalMount())
                has_confirmed = known.has_confirmed or any(rival.token == own.token for rival in other.rivals)
                rivals[node, other.token] = RivalMount(node, other.token, other.target, other.read_only, has_confirmed, other.is_open)
        return tuple(rivals[key] for key in sorted(rivals))


def after_reading(
    before: Iterable[CurrentMount], found: Iterable[CurrentMount], peers: Peers, new_token: Callable[[], str]
) -> list[CurrentMount]:
    """Return the mounts that a reading has `found`, with their tokens and rivals. `peers` must date from before the reading began."""
    earlier = {mount.identity: mount for mount in before}
    mounts = []
    for mount in found:
        if (kept := earlier.get(mount.identity)) is None:
            mounts.append(replace(mount, token=new_token()))
        else:
            mounts.append(replace(mount, token=kept.token, rivals=peers.rivals_of(kept)))
    return mounts


class Mounter(NamedTuple):
    """One side of a double mount."""

    node: str
    target: str
    read_only: bool
    token: str
    is_open: bool
    is_hidden: bool

    @staticmethod
    def of(node: str, mount: CurrentMount | RivalMount) -> "Mounter":
        """Return the side of a node, from its own report or from a rival's copy."""
        return Mounter(node, mount.target, mount.read_only, mount.token, mount.is_open, isinstance(mount, CurrentMount) and mount.is_hidden)


class DoubleMount(NamedTuple):
    """A file system that is proven to be mounted on several nodes. `lun` is the first of its LUNs."""

    lun: str
    mounters: Sequence[Mounter]

    @property
    def writers(self) -> list[Mounter]:
        """The sides that are not read-only."""
        return [side for side in self.mounters if not side.read_only]


def double_mounts(reports: Mapping[str, MountReport], fresh: Collection[str]) -> list[DoubleMount]:
    """Return the proven double mounts that no report has ended."""
    groups: list[tuple[set[tuple[str, str]], dict[str, Mounter]]] = []
    for node, mount, rival in _proven_pairs(reports, fresh):
        group = next((group for group in groups if not group[0].isdisjoint(mount.volumes)), None)
        if group is None:
            group = (set(), {})
            groups.append(group)
        volumes, mounters = group
        volumes.update(mount.volumes)
        mounters[node] = Mounter.of(node, mount)
        mounters.setdefault(rival.node, Mounter.of(rival.node, reports[rival.node].by_token.get(rival.token, rival)))
    return [DoubleMount(min(volumes)[0], sorted(mounters.values())) for volumes, mounters in groups if volumes]


def _proven_pairs(reports: Mapping[str, MountReport], fresh: Collection[str]) -> Iterator[tuple[str, CurrentMount, RivalMount]]:
    for node, report in reports.items():
        for mount in report.with_rivals:
            for rival in mount.rivals:
                other = reports.get(rival.node)
                if not rival.has_confirmed or other is None or other.lacks(rival.token):
                    continue
                # An offline node has not seen the other's later reports, which may have ended the mount.
                if node in fresh or rival.token in other.by_token:
                    yield node, mount, rival
