"""Links and parts. A link joins one host port of one node to one array port, and a part is the set of links that depend on it."""

from collections import defaultdict
from collections.abc import Collection, Hashable, Iterable, Iterator, Mapping
from enum import StrEnum
from typing import NamedTuple, TypeVar

from agent.cluster.san.labels import PortLabel
from agent.cluster.san.ports import port_name
from apply.cells.ports import HostPort
from apply.host.identity.transports import Medium, Transport, medium_of, transport_of
from store.shell import in_sentence

_Item = TypeVar("_Item", bound=Hashable)


class Link(NamedTuple):
    """A node, a host port and an array port. One of the ports may be unknown, as for an iSCSI session that has lost its connection."""

    node: str
    host_port: str
    array_port: str

    @property
    def transport(self) -> Transport | None:
        """The transport of the link's ports, or None if it is unknown."""
        return transport_of(self.array_port or self.host_port)

    @property
    def medium(self) -> Medium | None:
        """The medium of the link's ports, or None if it is unknown."""
        return medium_of(self.array_port or self.host_port)

    @property
    def may_have_fabric(self) -> bool:
        """Whether switches may lie between the link's ports."""
        return self.transport is None or self.transport.has_fabric


class PartKind(StrEnum):
    """The kinds of part, from narrow to wide."""

    LINK = "link"
    HOST_PORT = "host-port"
    ARRAY_PORT = "array-port"
    NODE_CONTROLLER = "node-controller"  # all links between one node and one controller
    ADAPTER = "adapter"
    CONTROLLER = "controller"
    FABRIC = "fabric"
    HOST = "host"
    ARRAY = "array"


NAMED_KINDS = frozenset(PartKind) - {PartKind.LINK, PartKind.NODE_CONTROLLER, PartKind.HOST}
"""The kinds that `san ls` lists and that commands accept. The others only describe causes."""
ARRAY_SIDE = frozenset({PartKind.LINK, PartKind.ARRAY_PORT, PartKind.NODE_CONTROLLER, PartKind.CONTROLLER, PartKind.ARRAY})
"""The kinds whose failure leaves a host port its link to a switch."""
KIND_ORDER = {kind: rank for rank, kind in enumerate(PartKind)}


class Part(NamedTuple):
    """One part. `node` is set if it belongs to one node, and `port` if it is a port.

    `title` is the phrase for a sentence, such as "host port h1 of n2".
    """

    id: str
    kind: PartKind
    name: str
    links: frozenset[Link]
    title: str
    node: str = ""
    port: str = ""

    @property
    def array_ports(self) -> set[str]:
        """The known array ports of the links."""
        return {link.array_port for link in self.links} - {""}

    @property
    def members(self) -> set[str]:
        """The IDs that identify the part in a confirmation: its own for a fabric or a part of a node, and otherwise its array ports."""
        return {self.id} if self.node or self.kind is PartKind.FABRIC else self.array_ports


def host_port_id(node: str, port: str) -> str:
    """Return the part ID of a host port, or "" if the port is unknown. The part ID of an array port is its port ID."""
    return port and f"{node}/{port}"


def components(sets: Iterable[Collection[_Item]]) -> list[set[_Item]]:
    """Merge the sets that overlap, directly or through others."""
    owner: dict[_Item, set[_Item]] = {}
    for items in sets:
        merged = max((owner[item] for item in items if item in owner), key=len, default=set())
        for item in items:
            if (other := owner.get(item)) is not merged:
                merged.update(other or (item,))
                owner.update(dict.fromkeys(other or (item,), merged))
    return list({id(merged): merged for merged in owner.values()}.values())


class Topology(NamedTuple):
    """All inputs of the parts. The states of the paths are not among them."""

    links: tuple[Link, ...]
    host_ports: Mapping[tuple[str, str], HostPort]
    """The facts of each host port, by node and port ID."""
    labels: Mapping[str, PortLabel]
    controllers: Mapping[str, str]
    """The name of each array port's controller."""
    arrays: Mapping[str, tuple[str, str]]
    """For each port of an array, the array's lowest port ID and its name, which may be empty."""


class PartBuilder:
    """Derives all parts from a topology."""

    def __init__(self, topology: Topology) -> None:
        self._links, self._host_ports, self._labels, self._controllers, self._arrays = topology

    def build(self) -> tuple[Part, ...]:
        """Return the parts from narrow to wide."""
        fabrics = self._fabrics()
        members: dict[Part, set[Link]] = defaultdict(set)
        for link in self._links:
            parts = (*self._parts_of(link, self._controllers.get(link.array_port, "")), *fabrics.get(link, ()))
            for part in (*parts, self._array(*self._arrays[link.array_port])) if link.array_port in self._arrays else parts:
                members[part].add(link)
        parts_with_links = (part._replace(links=frozenset(links)) for part, links in members.items())
        return tuple(sorted(parts_with_links, key=lambda part: (KIND_ORDER[part.kind], part.id)))

    def _name(self, port: str) -> str:
        return self._labels.get(port, PortLabel()).name or port_name(port)

    def _parts_of(self, link: Link, controller: str) -> Iterator[Part]:
        """Yield the parts that follow from the link's own ends."""
        node, host_port, array_port = link
        near, far = self._name(host_port), self._name(array_port)
        start = f"host port {near} of {node}" if host_port else node
        end = f"array port {far}" if array_port else "an unknown array port"
        yield _part(f"link:{node}/{host_port}>{array_port}", PartKind.LINK, f"{node}/{near}>{far}", f"{start} to {end}", node)
        yield _part(f"host:{node}", PartKind.HOST, node, f"node {node}", node)
        if host_port:
            yield _part(host_port_id(node, host_port), PartKind.HOST_PORT, near, start, node, host_port)
        if (facts := self._host_ports.get((node, host_port))) is not None and (card := facts.adapter):
            yield _part(f"adapter:{node}/{card}", PartKind.ADAPTER, card, f"adapter {card} of {node}", node)
        if array_port:
            yield _part(array_port, PartKind.ARRAY_PORT, far, end, "", array_port)
        if controller:
            title, name = f"controller {controller}", f"{node}>{controller}"
            yield _part(f"controller:{controller}", PartKind.CONTROLLER, controller, title)
            yield _part(f"node-controller:{name}", PartKind.NODE_CONTROLLER, name, f"{node} to {title}", node)

    def _array(self, port: str, name: str) -> Part:
        part = self._unnamed(PartKind.ARRAY, port)
        return part._replace(name=name, title=f"array {in_sentence(name)}") if name else part

    def _unnamed(self, kind: PartKind, port: str) -> Part:
        """Return a fabric or an array that is named after one of its ports. A number could silently come to mean another part."""
        return _part(f"{kind}@{port}", kind, f"{kind}@{self._name(port)}", f"the {kind} of port {self._name(port)}")

    def _fabrics(self) -> dict[Link, list[Part]]:
        """Return the fabrics of each link.

        Ports that links join, or that report the same fabric name, are in one fabric, and a label on any of them names it. If they
        have different labels, a link belongs to every fabric that it may pass through.
        """
        ends = {link: [end for end in ((link.node, link.host_port), ("", link.array_port)) if end[1]] for link in self._links}
        same_name: dict[str, list[tuple[str, str]]] = defaultdict(list)
        for end, facts in self._host_ports.items():
            if facts.fabric_name:
                same_name[facts.fabric_name].append(end)
        labelled = {end: name for pair in ends.values() for end in pair if (name := self._labels.get(end[1], PortLabel()).fabric)}
        nearby: dict[tuple[str, str], set[str]] = defaultdict(set)
        for pair in ends.values():
            for end in pair:
                nearby[end].update(labelled[other] for other in pair if other in labelled)
        result: dict[Link, list[Part]] = {}
        for ports in components([*ends.values(), *same_name.values()]):
            links = [link for link, pair in ends.items() if pair[0] in ports]
            if names := {labelled[end] for end in ports if end in labelled}:
                for link in links:
                    possible = set().union(*({labelled[end]} if end in labelled else nearby[end] or names for end in ends[link]))
                    result[link] = [_part(f"fabric:{name}", PartKind.FABRIC, name, f"fabric {name}") for name in possible]
            elif len(whole := [link for link in links if link.host_port and link.array_port]) > 1 or len({link.node for link in links}) > 1:
                fabric = self._unnamed(PartKind.FABRIC, min(link.array_port for link in whole or links))
                result |= {link: [fabric] for link in links}
        return result


def _part(part_id: str, kind: PartKind, name: str, title: str, node: str = "", port: str = "") -> Part:
    return Part(part_id, kind, name, frozenset(), in_sentence(title), node, port)
