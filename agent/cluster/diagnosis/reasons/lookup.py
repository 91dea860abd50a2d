"""The reasons that the nodes report, joined with the down paths of the SAN. This module does no I/O."""

from collections.abc import Iterable, Iterator, Mapping, Sequence, Set
from typing import NamedTuple

from msgspec.structs import replace

from agent.cluster.san.graph import LinkState, San
from agent.cluster.san.parts import Link
from agent.cluster.san.paths import DOWN_STATES, PathState
from agent.cluster.san.ports import path_ends
from apply.cells.connections import ConnectionSettings, Key
from apply.cells.path_reasons import MAX_CONNECTIONS, MAX_ENTRIES, MAX_LISTED_LUNS, DownPaths, PathReasons, Remedy
from apply.host.identity.transports import is_nvme, may_be_given_up

UNKNOWN = DownPaths()
"""The entry of paths whose node has not read the evidence yet, or has found none."""


class ExplainedPaths(NamedTuple):
    """The paths over one link to these LUNs or NVMe subsystems, and the entry that covers them. It lists only their devices."""

    link: Link
    luns: Set[str]
    entry: DownPaths


class Reasons:
    """An immutable snapshot. `reports` has only nodes whose reports are current."""

    def __init__(self, san: San, reports: Mapping[str, PathReasons], in_maintenance: Set[Link] = frozenset()) -> None:
        self.san = san
        self._in_maintenance = in_maintenance
        self._connections = {node: (report.connections or ())[:MAX_CONNECTIONS] for node, report in reports.items()}
        self._entries: dict[Link, list[DownPaths]] = {}
        for node, report in reports.items():
            for entry in report.paths[:MAX_ENTRIES]:
                link = Link(node, entry.host_port, entry.array_port)
                self._entries.setdefault(link, []).append(replace(entry, devices=entry.devices[:MAX_LISTED_LUNS]))

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Reasons) and vars(self) == vars(other)

    def __bool__(self) -> bool:
        return bool(self._entries)

    def of_problem(self, places: Mapping[str, Sequence[str] | Set[str]]) -> Iterator[ExplainedPaths]:
        """Yield the down and flapping paths of these LUNs and subsystems, which are given by node."""
        for name, ids in sorted(places.items()):
            if (node := self.san.nodes.get(name)) is None or not node.fresh:
                continue
            by_link: dict[Link, set[str]] = {}
            for pattern, luns in node.groups:
                unwell = [path for path in pattern.paths if path.state in DOWN_STATES or path.state is PathState.FLAPPING]
                rows = frozenset(node.subsystems.get(lun, lun) for lun in luns) if unwell and node.subsystems else luns
                if unwell and (affected := rows.intersection(ids)):
                    for path in unwell:
                        by_link.setdefault(Link(name, path.host_port, path.array_port), set()).update(affected)
            for link, affected_luns in sorted(by_link.items()):
                yield from self.of_link(link, affected_luns)

    def of_link(self, link: Link, luns: Set[str]) -> Iterator[ExplainedPaths]:
        """Yield the paths over a link to these LUNs, which must be down or flapping, split by their entries."""
        entries = self._entries.get(link, [])
        if not entries and is_nvme(link.host_port):  # the identity of such a path may lack its host port
            entries = self._entries.get(link._replace(host_port=""), [])
        rest = set(luns).difference(device.lun for entry in entries for device in entry.devices)
        for entry in entries:
            devices = [device for device in entry.devices if device.lun in luns]
            covered = {device.lun for device in devices}
            if entry.rest:
                covered, rest = covered | rest, set()
            if covered:
                # A session was logged out for the work. A path that the kernel has given up is needed as soon as its port works.
                must_wait = entry.remedy == Remedy.CONNECT and self.is_in_maintenance(link) and not may_be_given_up(link.array_port)
                remedy = Remedy.AWAIT_MAINTENANCE if must_wait else entry.remedy
                yield ExplainedPaths(link, covered, replace(entry, devices=devices, remedy=remedy))
        if rest:
            yield ExplainedPaths(link, rest, UNKNOWN)

    def lost_connections(self, paths: ExplainedPaths) -> list[ConnectionSettings]:
        """Return the sessions and controllers that an admin may connect to restore these paths."""
        if paths.entry.remedy != Remedy.CONNECT:
            return []
        ends = (paths.entry.host_port, paths.entry.array_port)
        on_link = [settings for settings in self._connections.get(paths.link.node, ()) if path_ends(settings.path) == ends]
        own = [settings for settings in on_link if settings.lun in paths.luns]
        # A connection names only one of its LUNs, which may belong to another problem. A native subsystem has its own controllers.
        lost = own or [settings for settings in on_link if settings.lun != settings.nqn]
        if not self._in_maintenance:
            return lost
        # nvme-cli 2.11 reads a stored key only to connect all stored paths, and any of those may lead through a part in maintenance.
        return [replace(settings, key=Key.NEEDED.value) if settings.key == Key.STORED else settings for settings in lost]

    def given_up(self, paths: Iterable[ExplainedPaths]) -> list[ExplainedPaths]:
        """Return those of the paths that the kernel has given up, and that an admin may connect."""
        return [item for item in paths if may_be_given_up(item.link.array_port) and self.lost_connections(item)]

    def of_node(self, name: str) -> Iterator[ExplainedPaths]:
        """Yield the down and flapping paths of all LUNs and subsystems of a node."""
        node = self.san.nodes[name]
        return self.of_problem({name: {node.subsystems.get(lun, lun) for group in node.groups for lun in group.luns}})

    def is_in_maintenance(self, link: Link) -> bool:
        """Return whether a link may lead through a part in maintenance."""
        if link.host_port:
            return link in self._in_maintenance
        return any((other.node, other.array_port) == (link.node, link.array_port) for other in self._in_maintenance)

    def others_reach(self, array_port: str, nodes: Set[str]) -> bool:
        """Return whether a node besides these has a working path to an array port."""
        links = self.san.links.items()
        return any(link.array_port == array_port and link.node not in nodes and status.state is LinkState.UP for link, status in links)


NO_REASONS = Reasons(San(()), {})
