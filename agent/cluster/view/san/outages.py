"""The causes in the SAN and the parts in maintenance, joined with the rows of the health matrix."""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import cache
from typing import Protocol

from agent.cluster.diagnosis.cluster import RESOURCE_KINDS
from agent.cluster.diagnosis.outages import NO_OUTAGES, NeededPart, Outage, Outages, Rows
from agent.cluster.diagnosis.quickest_repair import needed_parts
from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS
from agent.cluster.diagnosis.symptoms import Blame, explain_rows
from agent.cluster.san.checks.exposure import Exposures
from agent.cluster.san.checks.last_paths import with_certain_links
from agent.cluster.san.faults.causes import Cause, CauseKind
from agent.cluster.san.faults.direct_paths import unplugged_ports
from agent.cluster.san.faults.losses import failed_on_working_links, fully_explained
from agent.cluster.san.graph import LinkState, San
from agent.cluster.san.parts import NAMED_KINDS, Link, Part
from agent.cluster.san.ports import normalize_port, path_ends
from agent.cluster.view.expiry.maintenance import Maintenance
from agent.cluster.view.matrix.rows import Matrix
from agent.cluster.view.san.index import SanIndex
from store.codes.maps import ANA_INACCESSIBLE, CONTROLLER_LOST
from store.health.cells import NVME_SUBSYSTEM, Cell
from store.health.matrix import Row


class OutageInputs(Protocol):
    """The inputs of `SanOutages`. `ClusterView` provides them."""

    matrix: Matrix
    san_index: SanIndex

    def san(self) -> San: ...

    def san_causes(self) -> list[Cause]: ...

    def san_maintenance(self) -> Mapping[str, Maintenance]: ...


class _Blames:
    """The cause and the maintenance behind each link."""

    def __init__(self, san: San, causes: Sequence[Cause], parts: Collection[Part]) -> None:
        self.in_maintenance = frozenset(link for part in parts for link in part.links)
        exposures = Exposures(san)  # a fabric also contains the links that only may pass through it
        self.planned_parts = [with_certain_links(exposures, part) for part in parts]
        planned = frozenset(link for part in self.planned_parts for link in part.links)
        cause_of = {link: cause.id for cause in causes for link in cause.links | cause.failing_links}
        sick_cause_of = {link: cause.id for cause in causes if cause.kind is CauseKind.SICK for link in cause.sick_links}
        flapping_cause_of = {link: cause.id for cause in causes if cause.flapping for link in _links(cause)}
        cause_at = {port: cause for link, cause in sorted(cause_of.items()) for port in _ports(link)}
        self._by_link = {}
        for link in san.links:
            port_cause = next((cause_at[port] for port in _ports(link) if port in cause_at), "")
            sick_cause, flapping_cause = sick_cause_of.get(link, ""), flapping_cause_of.get(link, "")
            self._by_link[link] = Blame(cause_of.get(link, ""), link in planned, sick_cause, flapping_cause, port_cause)
        self._by_array_port: dict[tuple[str, str], set[Blame]] = defaultdict(set)
        for link, blame in self._by_link.items():
            self._by_array_port[link.node, link.array_port].add(blame._replace(port_cause=""))

    def of_path(self, node: str, identity: str) -> Blame:
        link = Link(node, *path_ends(identity))
        return self._by_link.get(link) or (Blame() if link.host_port else self._of_array_port(node, link.array_port))

    def of_portal(self, node: str, portal: str) -> Blame:
        return self._of_array_port(node, normalize_port(portal))

    def _of_array_port(self, node: str, port: str) -> Blame:
        """Return what all of the node's links to an array port have in common."""
        blames = self._by_array_port.get((node, port), set())
        return next(iter(blames)) if port and len(blames) == 1 else Blame()


class SanOutages:
    """The current outages. Without a down path and without a part in maintenance, no snapshot of the SAN is built."""

    def __init__(self, view: OutageInputs) -> None:
        self._view = view
        self._cached: tuple[San, list[Cause], list[Part], list[Row], Outages] | None = None

    def parts_in_maintenance(self) -> dict[str, Part]:
        """Return the parts in maintenance by the ID in their entry. A part that no longer exists silences nothing."""
        parts = {}
        for name in sorted(self._view.san_maintenance()):
            if (part := self._view.san().find(name)) is not None:
                parts[name] = part
        return parts

    def current(self) -> Outages:
        """Return the outages, and what they and the parts in maintenance explain."""
        causes, parts = self._view.san_causes(), list(self.parts_in_maintenance().values())
        if not causes and not parts and not self._view.san_index.has_down_paths():
            self._cached = None
            return NO_OUTAGES
        # The snapshot has neither iSCSI sessions nor the states of LUNs, which can change while their paths stay as they are.
        san = self._view.san()
        rows = [row for kind in RESOURCE_KINDS for row in self._view.matrix.rows(kind).values()]
        if self._cached is None or self._cached[0] is not san or self._cached[1:4] != (causes, parts, rows):
            self._cached = (san, causes, parts, rows, build_outages(san, causes, parts, self._view.matrix.rows_by_kind()))
        return self._cached[4]

    def unknown_links(self) -> Callable[[tuple[str, str, str]], bool]:
        """Return a test of whether a link is still expected, but no node reports its state. Use it without yielding to the event loop.

        A down link of a node in maintenance counts as unknown: it belongs to no cause, but has not recovered either.
        """
        san = cache(self._view.san)  # each snapshot visits all nodes, and a healthy cluster needs none

        def is_unknown(link: tuple[str, str, str]) -> bool:
            status = san().links.get(Link(*link))
            if status is None or status.state is LinkState.UP:
                return False
            return status.state is LinkState.UNKNOWN or san().nodes[link[0]].maintenance

        return is_unknown

    def planned_paths(self, node: str, cells: Iterable[Cell]) -> frozenset[str]:
        """Return the identities of the paths in a node's cells that lead through a part in maintenance."""
        if not (parts := self.parts_in_maintenance()):
            return frozenset()
        blames = _Blames(self._view.san(), (), parts.values())
        paths = {path["id"] for cell in cells if cell.kind in KINDS_WITH_PATHS for path in cell.detail.get("path_list", ())}
        return frozenset(path for path in paths if blames.of_path(node, path).planned)


def build_outages(san: San, causes: Sequence[Cause], parts: Sequence[Part], rows: Rows) -> Outages:
    """Return the outages of these causes, and the rows that they and the `parts` in maintenance explain."""
    on_working_links = failed_on_working_links(san, causes)
    if not causes and not parts:
        return Outages(on_working_links=on_working_links)
    blames = _Blames(san, causes, parts)
    down = {link for cause in causes for link in cause.links | cause.failing_links}
    needed = list(needed_parts(san, causes, blames.planned_parts, rows))
    return Outages(
        causes=[_with_refusal(_outage(san, cause, blames, needed), rows) for cause in causes if cause.parts],
        explained=explain_rows(
            {kind: rows[kind] for kind in RESOURCE_KINDS}, blames.of_path, blames.of_portal, has_maintenance=bool(parts)
        ),
        maintenance=[part.title for part in parts],
        lun_causes=[_outage(san, cause, blames) for cause in causes if not cause.parts],
        on_working_links=on_working_links,
        behind_failed_parts={} if all(cause.paths_left for cause in causes) else fully_explained(san, down),
        needed_parts=needed,
    )


def _ports(link: Link) -> list[tuple[str, str]]:
    """Return the known ends of a link. Only a host port belongs to a node."""
    return [(node, port) for node, port in (("", link.array_port), (link.node, link.host_port)) if port]


def _links(cause: Cause) -> frozenset[Link]:
    return cause.links | cause.failing_links | cause.sick_links


def _outage(san: San, cause: Cause, blames: _Blames, needed: Sequence[NeededPart] = ()) -> Outage:
    links, sick = _links(cause), bool(cause.sick_links)
    subsystems = frozenset().union(*(_subsystems(san, node, luns) for node, luns in cause.affected.items()))
    harmed, paths_left, direct = cause.own or (cause.affected, cause.paths_left, cause.direct)
    is_in_maintenance = bool(cause.parts) and cause.is_explained_by(blames.planned_parts)  # a cause that names LUNs has no links
    return Outage(
        cause.id,
        (cause.link or cause.parts[0]).title if cause.parts else "",
        cause.current_message,
        tuple(part.id for part in cause.parts),
        cause.paths,
        cause.paths_left,
        tuple(sorted(frozenset().union(*cause.affected.values()))),
        tuple(sorted(cause.affected)),
        links,
        planned=is_in_maintenance and (cause.paths_left > 0 or cause.is_blameless),
        is_unplugged=not unplugged_ports(san).isdisjoint((link.node, link.host_port) for link in links),
        is_in_maintenance=is_in_maintenance,
        needed_parts=tuple(part for part in needed if is_in_maintenance and not links.isdisjoint(part.links)),
        remainder=cause.remainder,
        sick=sick,
        summary=cause.summary,
        flapping=cause.flapping,
        subsystems=subsystems,
        harmed={node: _resources(san, node, luns) for node, luns in harmed.items()},
        charged_to_others={node: _resources(san, node, luns) for node, luns in cause.charged_to_others.items()},
        own_paths_left=paths_left,
        touches_maintenance=not links.isdisjoint(blames.in_maintenance),
        unconfirmed=cause.unconfirmed.title if cause.unconfirmed and cause.parts[0].kind in NAMED_KINDS else "",
        opening=cause.opening,
        closing=cause.closing,
        array_side_opening=cause.array_side_opening,
        array_side_summary=cause.array_side_summary,
        others_work=cause.others_work,
        first_part=cause.parts[0].title if cause.parts else "",
        direct=frozenset((path.link.node, lun) for path in direct for lun in path.luns),
    )


def _with_refusal(outage: Outage, rows: Rows) -> Outage:
    """Return the outage, marked if it harms only subsystems that have all their controllers, and whose array refuses paths."""
    subsystems = rows[NVME_SUBSYSTEM]
    for node, names in outage.harmed.items():
        for name in names:
            reasons = subsystems[name].nodes[node].reasons if name in subsystems and node in subsystems[name].nodes else ()
            if ANA_INACCESSIBLE not in reasons or CONTROLLER_LOST in reasons:
                return outage
    return outage._replace(is_refused=any(outage.harmed.values()) and not outage.sick)


def _subsystems(san: San, node: str, luns: frozenset[str]) -> frozenset[str]:
    return frozenset(nqn for wwid, nqn in san.nodes[node].subsystems.items() if wwid in luns)


def _resources(san: San, node: str, luns: frozenset[str]) -> frozenset[str]:
    """Return the IDs of the rows of these LUNs. A namespace belongs to the row of its subsystem."""
    subsystems = san.nodes[node].subsystems
    return frozenset(subsystems.get(wwid, wwid) for wwid in luns) if subsystems else luns
