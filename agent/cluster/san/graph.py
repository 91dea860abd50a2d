"""An immutable snapshot of the SAN: the nodes' paths, the links that they use, and the parts that the links depend on."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from enum import StrEnum
from functools import cached_property
from typing import NamedTuple

from agent.cluster.san.arrays.contradictions import Contradiction, find_contradictions
from agent.cluster.san.arrays.controllers import LABEL, assign
from agent.cluster.san.arrays.families import UNKNOWN_FAMILY, port_profiles
from agent.cluster.san.arrays.identity import Array, group_into_arrays, luns_by_ports
from agent.cluster.san.labels import PortLabel, independence_id
from agent.cluster.san.parts import NAMED_KINDS, Link, Part, PartBuilder, PartKind, Topology
from agent.cluster.san.paths import DOWN_STATES, UP_STATES, Group, SanNode
from agent.cluster.san.ports import names_port, port_name
from agent.cluster.san.renamed_ports import formerly_named, with_inherited_labels
from apply.host.identity.transports import Medium, medium_of
from store.errors import UsageError, abbreviate_list, quote_for_message
from store.shell import in_sentence


class LinkState(StrEnum):
    """A link is up if a path over it works, and down if none does and one has failed or is lost."""

    UP = "up"
    DOWN = "down"
    UNKNOWN = "unknown"


class LinkStatus(NamedTuple):
    """The paths over one link. `paths_up` and `paths_down` count only current observations. `groups` are the LUNs that use the link."""

    paths: int
    paths_up: int
    paths_down: int
    groups: tuple[Group, ...]

    @property
    def state(self) -> LinkState:
        """The state of the link."""
        return LinkState.UP if self.paths_up else LinkState.DOWN if self.paths_down else LinkState.UNKNOWN


class San:
    """The SAN as all nodes see it. The work depends on the number of patterns and links, and hardly on the number of LUNs."""

    def __init__(
        self,
        nodes: Iterable[SanNode],
        labels: Mapping[str, PortLabel] | None = None,
        previous: "San | None" = None,
        confirmed: Collection[str] = (),
    ) -> None:
        """Build a snapshot. If the `previous` snapshot has the same topology, its parts are reused, which saves most of the work."""
        self.nodes: Mapping[str, SanNode] = {node.name: node for node in sorted(nodes, key=lambda node: node.name)}
        self.labels = labels or {}
        self.links: Mapping[Link, LinkStatus] = {link: status for node in self.nodes.values() for link, status in _links_of(node).items()}
        self.confirmed = confirmed
        """The IDs of the admins' confirmations."""
        profiles = port_profiles(node.ports for node in self.nodes.values())
        self.arrays = group_into_arrays(luns_by_ports(self.nodes.values()), profiles, self.labels)
        self._controllers, self.proposals = assign(self.arrays, self.labels)
        self._topology: Topology = Topology(
            links=tuple(self.links),
            host_ports={(node.name, port.id): port for node in self.nodes.values() for port in node.ports.host_ports},
            labels=with_inherited_labels(self.labels, (node.ports for node in self.nodes.values())),
            controllers={port: controller.name for port, controller in self._controllers.items()},
            arrays={port: (min(array.ports), array.name) for array in self._listed_arrays() for port in array.ports},
        )
        self.parts: tuple[Part, ...] = (
            previous.parts if previous is not None and previous._topology == self._topology else PartBuilder(self._topology).build()
        )
        """The parts of all kinds, from narrow to wide."""
        self.by_id: Mapping[str, Part] = {part.id: part for part in self.parts}

    def _listed_arrays(self) -> list[Array]:
        """Return the arrays without single SAS disks, each of which has a port of its own."""
        disks = [array for array in self.arrays.all() if len(array.ports) == 1 and medium_of(min(array.ports)) is Medium.SAS]
        return [array for array in self.arrays.all() if array not in disks or min(array.ports) in self.labels]

    @cached_property
    def all_contradictions(self) -> tuple[Contradiction, ...]:
        """The labels that contradict the hosts' reports."""
        return tuple(find_contradictions(self.arrays, self._controllers))

    @cached_property
    def contradictions(self) -> tuple[Contradiction, ...]:
        """The contradictions that no admin has confirmed."""
        return tuple(contradiction for contradiction in self.all_contradictions if contradiction.id not in self.confirmed)

    def are_stated_independent(self, first: Iterable[str], second: Iterable[str]) -> bool:
        """Return whether an admin has stated that the parts with these `Part.members` are independent."""
        return independence_id(first, second) in self.confirmed

    def ports_move(self, part: Part) -> bool:
        """Return whether the part is a controller whose ports may move to its partner, so that their paths work while it is down."""
        if part.kind is not PartKind.CONTROLLER:
            return False
        families = {self.arrays.profile(port).family for port in part.array_ports}
        return any(family.moves_ports for family in families - {UNKNOWN_FAMILY} or families)

    def port_name(self, port: str) -> str:
        """Return a port's name for a message."""
        return in_sentence(self.labels.get(port, PortLabel()).name) or port_name(port)

    def labels_controller(self, port: str) -> bool:
        """Return whether the controller of an array port comes from a label."""
        return self.controller_of(port)[1] == LABEL

    def controller_of(self, port: str) -> tuple[str, str]:
        """Return the name of an array port's controller and its source, `label` or `rule`. An unknown controller is `("", "unknown")`."""
        return self._controllers.get(port, ("", "unknown"))

    def parts_of(self, link: Link, kind: PartKind | None = None) -> list[Part]:
        """Return the parts that a link depends on, from narrow to wide."""
        return [part for part in self._parts_by_link.get(link, ()) if kind in (None, part.kind)]

    @cached_property
    def _parts_by_link(self) -> Mapping[Link, list[Part]]:
        parts = defaultdict(list)
        for part in self.parts:
            for link in part.links:
                parts[link].append(part)
        return parts

    def luns_of(self, part: Part) -> frozenset[str]:
        """Return the LUNs that have a path through the part."""
        groups = (group for link in part.links for group in self.links[link].groups)
        sets = {self._distinct_luns[id(group)] for group in groups if not group.pattern.is_stand_in}
        return sets.pop() if len(sets) == 1 else frozenset().union(*sets)

    @cached_property
    def _distinct_luns(self) -> Mapping[int, frozenset[str]]:
        """The LUNs of each group by its `id()`. Most nodes have equal sets, which are compared once here instead of for every part."""
        distinct: dict[frozenset[str], frozenset[str]] = {}
        return {id(group): distinct.setdefault(group.luns, group.luns) for node in self.nodes.values() for group in node.groups}

    def resolve(self, text: str) -> Part:
        """Return the part with this ID or name. A port may have any usual spelling, and a part of a node may be written `NODE/NAME`.

        `fabric@PORT` and `array@PORT` are the fabric and the array of any port. Raises UsageError unless exactly one part matches.
        """
        text = text.strip()
        if (part := self.by_id.get(text)) is not None and part.kind in NAMED_KINDS:
            return part
        matches = self._matching(text)
        kind, at, port = text.partition("@")
        if not matches and at and kind in (PartKind.FABRIC, PartKind.ARRAY):
            links = frozenset().union(*(part.links for part in self._matching(port) if part.port))
            matches = [part for part in self.parts if part.kind == kind and not part.links.isdisjoint(links)]
        if not matches:
            matches = self._controllers_called(text)
            if len(matches) > 1 and text.startswith("controller:"):  # a stored ID from before these arrays were told apart
                return _joined_controllers(text, matches)
        if not matches:
            matches = self._named_in_any_case(text)
        if not matches:
            message = f"no port, adapter, controller, fabric or array is named {quote_for_message(text)}"
            raise UsageError(message, code="not-found", hint="Run `pathmesh san ls` to list the parts of the SAN")
        if len(matches) > 1:
            hint = f"Use one of these IDs: {abbreviate_list([part.id for part in matches], 8)}"
            raise UsageError(f"{quote_for_message(text)} matches {len(matches)} parts of the SAN", code="malformed", hint=hint)
        return matches[0]

    def resolve_all(self, text: str) -> list[Part]:
        """Return the part like `resolve`, or all controllers with this name if several arrays have one."""
        text = text.strip()
        is_exact = text in self.by_id or self._matching(text)
        return (not is_exact and self._controllers_called(text)) or [self.resolve(text)]

    def find_all(self, part_id: str) -> list[Part]:
        """Return the parts that a stored ID denotes now, if any."""
        try:
            return self.resolve_all(part_id)
        except UsageError:
            return []

    def find(self, part_id: str) -> Part | None:
        """Return the result of `find_all` as one part, or None."""
        parts = self.find_all(part_id)
        return _joined_controllers(part_id, parts) if len(parts) > 1 else next(iter(parts), None)

    def _controllers_called(self, text: str) -> list[Part]:
        """Return the controllers for `NAME` or `NAME@ARRAY`. ARRAY is the name of an array or any of its ports."""
        wanted = text.removeprefix("controller:")
        controllers = [part for part in self.parts if part.kind is PartKind.CONTROLLER]
        name, at, array = wanted.rpartition("@")
        if not at:
            return [part for part in controllers if wanted and part.name.rpartition("@")[0] == wanted]
        named = (part for part in self._matching(array) if part.kind in (PartKind.ARRAY, PartKind.ARRAY_PORT))
        ports = {port for part in named for port in self.arrays.of(min(part.array_ports)).ports}
        return [part for part in controllers if name in (part.name, part.name.rpartition("@")[0]) and part.array_ports <= ports]

    def _named_in_any_case(self, text: str) -> list[Part]:
        """Return the parts with this name in any case. IDs are not compared, because a stored ID must not come to mean another part."""
        matches = []
        for part in self.parts:
            names = [part.name, f"{part.node}/{part.name}"] if part.node else [part.name]
            if part.kind is PartKind.CONTROLLER:
                names.append(part.name.rpartition("@")[0] or part.name)
            if part.kind in NAMED_KINDS and text.lower() in map(str.lower, names):
                matches.append(part)
        return matches

    def _matching(self, text: str) -> list[Part]:
        matches = []
        for part in self.parts:
            name = text.removeprefix(f"{part.node}/") if part.node else text
            if part.kind in NAMED_KINDS and (part.name in (text, name) or (part.port and names_port(name, part.port))):
                matches.append(part)
        renamed = formerly_named(text, self.nodes.values(), self.labels)
        return matches + [part for part in self.parts if part.id in renamed and part not in matches]


def _joined_controllers(part_id: str, controllers: Iterable[Part]) -> Part:
    name, links = part_id.removeprefix("controller:"), frozenset().union(*(part.links for part in controllers))
    return Part(part_id, PartKind.CONTROLLER, name, links, f"controller {in_sentence(name)}")


def _links_of(node: SanNode) -> dict[Link, LinkStatus]:
    counts: dict[tuple[str, str], list[int]] = defaultdict(lambda: [0, 0, 0])
    users: dict[tuple[str, str], list[Group]] = defaultdict(list)
    for group in node.groups:
        size, observed = len(group.luns), node.observes(group.pattern)
        for path in group.pattern.paths:
            ends = (path.host_port, path.array_port)
            count, groups = counts[ends], users[ends]
            # The lost namespaces have a down path over each link of a stand-in already.
            is_counted = path.state in UP_STATES or not group.pattern.is_stand_in
            count[0] += size * is_counted
            if observed and is_counted:
                count[1] += size * (path.state in UP_STATES)
                count[2] += size * (path.state in DOWN_STATES)
            if not groups or groups[-1] is not group:  # several sessions may share a link
                groups.append(group)
    counts.pop(("", ""), None)
    return {Link(node.name, *ends): LinkStatus(total, up, down, tuple(users[ends])) for ends, (total, up, down) in sorted(counts.items())}
