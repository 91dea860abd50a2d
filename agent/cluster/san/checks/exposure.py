"""Whether a link depends on a part. A link is independent of a part only if the known facts show it."""

from collections.abc import Collection, Sequence
from functools import cached_property
from itertools import combinations

from agent.cluster.san.caveats import WAIT, Caveat, Retry, caveat
from agent.cluster.san.checks.array_doubts import array_doubt
from agent.cluster.san.checks.dependence import (
    INDEPENDENT,
    Dependence,
    Exposure,
    exposure_from,
    needs_label,
    needs_statement,
)
from agent.cluster.san.graph import San
from agent.cluster.san.labels import PortLabel, same_name
from agent.cluster.san.parts import Link, Part, PartKind, host_port_id
from agent.cluster.san.ports import port_name
from apply.cells.ports import AMBIGUOUS, Cabling, HostPort
from apply.host.identity.transports import Medium
from store.shell import in_sentence

_RECONNECT = Retry(WAIT.options, "Reconnect the path, and ")
_NO_ARRAY_PORT = caveat("port-unknown", "the array port is unknown", _RECONNECT)
_NO_HOST_PORT = caveat("port-unknown", "the host port is unknown", _RECONNECT)
_ADD_PATH = "Add a path through another physical port"
_SEPARATE_INTERFACES = f"{_ADD_PATH}. Two interfaces in one subnet need bound sessions, and the sysctls arp_ignore=1 and arp_announce=2"


class Exposures:
    """The dependences of the links of one snapshot."""

    def __init__(self, san: San) -> None:
        self._san = san
        self._host_ports = {(node.name, port.id): port for node in san.nodes.values() for port in node.ports.host_ports}
        self._by_array_port: dict[tuple[str, str], Caveat | None] = {}
        self._media: dict[str, set[Medium | None]] = {}

    def of(self, link: Link, parts: Collection[Part]) -> Exposure:
        """Return the link's strongest dependence on any of the parts."""
        return max((self._on(link, part) for part in parts), key=lambda exposure: exposure.dependence, default=INDEPENDENT)

    def host_facts(self, link: Link) -> HostPort:
        """Return what the link's node reports about its host port."""
        return self._host_ports.get((link.node, link.host_port)) or HostPort()

    def media(self, part: Part) -> set[Medium | None]:
        """Return the media of a part's links, with None for an unknown one."""
        if part.id not in self._media:
            self._media[part.id] = {link.medium for link in part.links}
        return self._media[part.id]

    def may_use(self, part: Part, medium: Medium | None) -> bool:
        """Return whether a link of the part may have this medium. An unknown medium may be any."""
        return medium is None or not self.media(part).isdisjoint((medium, None))

    def physical_ports(self, link: Link) -> set[str]:
        """Return the physical ports through which the link leaves its node, or nothing if they are unknown."""
        facts = self.host_facts(link)
        if facts.physical:
            return set() if facts.physical == AMBIGUOUS else {facts.physical, *facts.nics}
        if link.medium is Medium.IP:
            return set(facts.nics)
        is_physical = link.medium is Medium.SAS or (link.medium is Medium.FC and bool(facts.id))
        return {link.host_port} if is_physical else set()

    def cabling(self, link: Link) -> Cabling | None:
        """Return what the link's node reports about the interfaces of its IP host port, if anything."""
        return self._cabling.get((link.node, link.host_port))

    def shared_links(self, links: Sequence[Link]) -> tuple[set[str], Caveat | None]:
        """Return the physical links of a node each of which may carry all these `links`, or a doubt if that is unknown.

        Two host ports that are independent of each other prove that there is none. So does a bond with two working links,
        although `of` treats the ports on one bond as dependent: the admin may be about to stop the whole bond.
        """
        by_port = sorted({link.host_port: link for link in links}.values())  # an unknown port is first
        doubts = []
        for link, other in combinations(by_port, 2):
            exposure = self._on(link, self._san.by_id[host_port_id(other.node, other.host_port)])
            if exposure.dependence is Dependence.NO:
                return set(), None
            doubts.append(exposure.doubt)
        sole = {link: names for link in by_port if (names := self._sole_links(link)) is not None}
        common = set.intersection(*sole.values()) if sole else set()
        if common and len(sole) == len(by_port):
            return common, None
        # Virtual functions have different names even if one hidden physical port carries them.
        visible = [names for link, names in sole.items() if not names or self.physical_ports(link)]
        if visible and not set.intersection(*visible):
            return set(), None
        port = next((link.host_port for link in by_port if link not in sole), by_port[0].host_port)
        unknown = caveat("port-unknown", "the physical link of host port {port} is unknown", port=self._san.port_name(port))
        return set(), next(filter(None, doubts), unknown if port else _NO_HOST_PORT)

    def _sole_links(self, link: Link) -> set[str] | None:
        """Return the physical links each of which may be the only way for a link's traffic, or None if they are unknown."""
        if link.medium is not Medium.IP:
            return set(map(port_name, self.physical_ports(link))) or None
        cabling = self.cabling(link)
        return None if cabling is None or cabling.sole is None else set(cabling.sole)

    @cached_property
    def _cabling(self) -> dict[tuple[str, str], Cabling]:
        return {(node.name, entry.port): entry for node in self._san.nodes.values() for entry in node.ports.cabling or ()}

    def _on(self, link: Link, part: Part) -> Exposure:
        if part.kind is PartKind.FABRIC:
            return self._on_fabric(link, part)
        if link in part.links:
            return Exposure(Dependence.CERTAIN)
        if part.node:
            return exposure_from(self._host_doubt(link, part)) if link.node == part.node else INDEPENDENT
        if not link.array_port:
            return INDEPENDENT if self._differs_in_sas(link, part) else exposure_from(_NO_ARRAY_PORT)
        if (part.id, link.array_port) not in self._by_array_port:
            self._by_array_port[part.id, link.array_port] = array_doubt(self._san, link.array_port, part)
        return exposure_from(self._by_array_port[part.id, link.array_port])

    def _differs_in_sas(self, link: Link, part: Part) -> bool:
        """Return whether only one of the two uses SAS. Fibre Channel and IP can share a converged port, but SAS shares nothing."""
        if link.medium is Medium.SAS:
            return not self.may_use(part, Medium.SAS)
        return link.medium is not None and self.media(part) <= {Medium.SAS}

    def _host_doubt(self, link: Link, part: Part) -> Caveat | None:
        """Return why the link may depend on a host port or an adapter of its own node."""
        if self._differs_in_sas(link, part):
            return None
        if not link.host_port:
            return _NO_HOST_PORT
        if doubt := self._shared_port_doubt(link, part):
            return doubt
        name, own_id = self._san.port_name(link.host_port), host_port_id(link.node, link.host_port)
        if self._san.are_stated_independent([own_id], part.members):
            return None
        if part.kind is PartKind.ADAPTER:
            adapter = self.host_facts(link).adapter
            if adapter and adapter != part.name:
                return None
            doubt = caveat("adapter-unknown", "the adapter of host port {port} is unknown", port=name)
            return needs_statement(doubt, "If the port works without it", own_id, part.id)
        if not self.may_use(part, link.medium) or (self.physical_ports(link) and self.physical_ports(min(part.links))):
            return None
        doubt = caveat("virtual-port", "host port {port} and {part} may be virtual ports on one physical port", port=name, part=part.title)
        return needs_statement(doubt, "If they use different physical ports", own_id, part.id)

    def _shared_port_doubt(self, link: Link, part: Part) -> Caveat | None:
        """Return a doubt if the link leaves its node through a port that one of the part's links is known to use too."""
        own = self._port_names(link)
        if all(own.isdisjoint(self._port_names(other)) for other in part.links if other.node == link.node):
            return None
        shared, remedy = ("a network interface", _SEPARATE_INTERFACES) if link.medium is Medium.IP else ("a physical port", _ADD_PATH)
        port = self._san.port_name(link.host_port)
        return caveat("shared-port", "host port {port} shares {shared} with {part}", remedy, port=port, shared=shared, part=part.title)

    def _port_names(self, link: Link) -> set[str]:
        facts = self.host_facts(link)
        return {link.host_port, port_name(link.host_port), facts.interface, facts.physical, *facts.nics} - {"", AMBIGUOUS}

    def _on_fabric(self, link: Link, part: Part) -> Exposure:
        fabrics = self._san.parts_of(link, PartKind.FABRIC)
        if link in part.links:
            labels = [self._san.labels.get(port, PortLabel()).fabric for port in (link.host_port, link.array_port)]
            if len(fabrics) == 1 or part.name in labels:
                return Exposure(Dependence.CERTAIN)
            if len(fabrics) == 2 and labels[0] and link.array_port and link.medium is Medium.IP:
                return exposure_from(self._group_address_doubt(link, part))
        elif not self.may_use(part, link.medium):
            return INDEPENDENT
        elif fabrics and not any(same_name(fabric.name, part.name) for fabric in fabrics):
            return self._in_other_fabric(link, part, fabrics)
        return exposure_from(self._unknown_fabric(link.array_port or link.host_port))

    def _unknown_fabric(self, port: str) -> Caveat:
        return needs_label(caveat("fabric-unknown", "the fabric of port {port} is unknown", port=self._san.port_name(port)), "fabric", port)

    def _group_address_doubt(self, link: Link, part: Part) -> Caveat | None:
        """Return why a link from the other fabric may depend on this one. Host ports of both fabrics reach its array port."""
        port, labels = link.array_port, self._san.labels
        if not self._san.are_stated_independent([port], part.members):
            condition = "If the address has working physical ports in both fabrics instead"
            return needs_statement(self._unknown_fabric(port), condition, part.id, port)
        own_fabric = labels[link.host_port].fabric
        if same_name(own_fabric, part.name):
            doubt = caveat(
                "fabric-unknown", "fabric {fabric} may be another name of {part}", fabric=in_sentence(own_fabric), part=part.title
            )
            return needs_label(doubt, "fabric", link.host_port)
        others = frozenset(other for other in part.links if labels.get(other.host_port, PortLabel()).fabric != own_fabric)
        return self._shared_port_doubt(link, part._replace(links=others))

    def _in_other_fabric(self, link: Link, part: Part, fabrics: Sequence[Part]) -> Exposure:
        """Return the dependence on a fabric of a link that belongs to other `fabrics`. What the hosts report outweighs the labels."""
        if doubt := self._shared_port_doubt(link, part):
            return exposure_from(doubt)
        own_name, names = self.host_facts(link).fabric_name, self._fabric_names[part.id]
        if own_name and own_name in names:
            why = "host port {port} reports the same fabric name as the ports of {part}"
            step = "Check the cabling, and correct the fabrics with `pathmesh san label`"
            return exposure_from(caveat("labels-contradict", why, step, port=self._san.port_name(link.host_port), part=part.title))
        unlabelled = [fabric for fabric in (part, *fabrics) if not fabric.id.startswith("fabric:")]
        if not unlabelled:
            return INDEPENDENT
        # Of three or more fabrics, some are probably virtual fabrics of one switch.
        is_pair = sum(self.may_use(self._san.by_id[fabric], Medium.FC) for fabric in self._fabric_names) == 2
        if is_pair and link.medium is not None and own_name and names - {""}:
            return Exposure(Dependence.ASSUMED_NOT)
        ports = [min(other.array_port or other.host_port for other in fabric.links) for fabric in unlabelled]
        doubt = caveat("fabric-unknown", "{other} and {part} may be zones of one switch", other=fabrics[0].title, part=part.title)
        return exposure_from(needs_label(doubt, "fabric", *ports))

    @cached_property
    def _fabric_names(self) -> dict[str, set[str]]:
        fabrics = (part for part in self._san.parts if part.kind is PartKind.FABRIC)
        return {part.id: {self.host_facts(link).fabric_name for link in part.links} for part in fabrics}
