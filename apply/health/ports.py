"""Collection of the facts about the ports of this node's paths (`apply.cells.ports`).

The kernel forgets a port together with its last path, which is when its facts matter most. They are therefore stored, and reported
for as long as a path through the port is present or expected.

A poll in which no path came or went reads only the link state of each host port.

The other facts are read when a path appears or disappears, before a confirmed answer, and every `RESCAN_SECONDS`. They come from
multipathd and from sysfs, and are remembered across a reboot:

- An array port has a vendor, a product, an ALUA port group, and a Fibre Channel node name, an iSCSI target name or an NQN.
- A Fibre Channel host port has an adapter (the PCI address without the function), a link state and a fabric name.
- An iSCSI or NVMe/TCP host port has a network interface, its link state, and the physical interfaces below it. If these are on one card,
  that card is the adapter.
- A virtual host port (NPIV, SR-IOV) also has its physical port. That port is unknown with ibmvfc, storvsc and zfcp, and for a virtual
  function in a guest.
- A SAS host port has an adapter. As in multipathd, the port is named after the PCIe port above the card, so cards behind one PCIe port
  are one host port.
"""

import dataclasses
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from ipaddress import ip_address
from math import inf
from typing import NamedTuple, TypeVar

import msgspec
from msgspec import UNSET
from msgspec.structs import replace

from apply.cells.ports import AMBIGUOUS, ArrayPort, Cabling, HostPort, LocalLun, PortFacts
from apply.health.baseline import Baseline
from apply.health.observation import MapView
from apply.host.identity.path_identity import UNKNOWN_ENDPOINT, PathIdentity, PathKind, nvme_identity, parse_path_identity
from apply.host.identity.transports import Medium, is_nvme, medium_of, transport_of
from apply.host.kernel import disks, fc, iscsi, net, nvme, sas
from apply.host.kernel.local_disks import LocalDisk, local_disk
from apply.host.kernel.nvme_records import Controller, Subsystem
from apply.host.port_sysfs import PortSysfs
from apply.multipathd.topology import sanitize
from store.grouping import group_by
from store.health.cells import SAN_PORTS, Cell
from store.kv import Records

PORTS = "ports"
"""The kind of the record. Its ID is `node`, like that of the cell."""
RESCAN_SECONDS = 60.0
"""How often the facts are read again although no path came or went. For example, an address can move to another interface."""
MAX_PORT_GROUPS = 4
"""Two are enough to show that the number differs by LUN."""
MAX_NICS = 8
MAX_NAME_CHARS = 40
"""The limit for a vendor or product, which SCSI limits to 16 characters."""
_LINKS = {True: "up", False: "down", None: ""}

PathEnds = Callable[[str], tuple[str, str]]
"""The function that returns the IDs of the host port and the array port of a path identity (`agent.cluster.san.ports.path_ends`)."""
_Port = TypeVar("_Port", HostPort, ArrayPort)


class _Sighting(NamedTuple):
    """What one path reports about its array port. The paths of an array's LUNs through one link usually have equal sightings."""

    path: str
    vendor: str
    product: str
    node_name: str
    port_group: int | None
    local: LocalDisk | None = None


class PortCollector:
    """The port facts of one host. Call `load`, then `scan` in a worker thread, and then `cells`, one after the other."""

    def __init__(self, sysfs: PortSysfs, records: Records, ends: PathEnds) -> None:
        self._ends = ends
        self._sysfs = sysfs
        self._root = sysfs.root
        self._records = records
        self._stored: PortFacts | None = None
        self._facts = PortFacts()
        """The facts without link states, local LUNs and cabling, which are never remembered."""
        self._cabling: list[Cabling] = []
        self._local_luns: list[LocalLun] = []
        self._maps: Mapping[str, MapView] = {}
        self._sightings: dict[str, frozenset[_Sighting]] = {}
        self._controllers: set[_Sighting] = set()
        self._fc_hosts: dict[str, str] = {}
        """The SCSI host of each Fibre Channel port, by port ID."""
        self._scanned_at = -inf
        self._links: list[str] = []
        self._cell: tuple[object, list[Cell]] = (None, [])

    async def load(self) -> None:
        """Load the remembered facts once."""
        if self._stored is None:
            self._facts = self._stored = decode_ports((await self._records.load(PORTS)).get("node", b""))
            self._scanned_at = -inf

    def expire(self) -> None:
        """Make the next scan read all facts again."""
        self._scanned_at = -inf

    def scan(self, maps: Mapping[str, MapView], subsystems: Sequence[Subsystem], baselines: Mapping[str, Baseline], now: float) -> None:
        """Update the facts from the maps and NVMe subsystems of one poll. `now` is in monotonic seconds."""
        controllers = {_nvme_sighting(subsystem, controller) for subsystem in subsystems for controller in subsystem.controllers}
        changed = maps is not self._maps and self._update_sightings(maps)
        if changed or controllers != self._controllers or now - self._scanned_at >= RESCAN_SECONDS:
            self._controllers, self._scanned_at = controllers, now
            self._rescan({name for baseline in baselines.values() for name in (*baseline.identities, *baseline.before)})
            self._local_luns = _local_luns(self._sightings, baselines)
        self._links = [self._link(port) for port in self._facts.host_ports]

    async def cells(self, wall: float) -> list[Cell]:
        """Store the facts if they changed, and return their cell. A host without ports has none."""
        facts = self._facts
        if self._stored is not None and facts != self._stored:
            await self._records.change(PORTS, {"node": encode_ports(facts)})
            self._stored = facts
        inputs = (facts, self._links, self._local_luns, self._cabling)
        if inputs != self._cell[0]:
            links = self._links if len(self._links) == len(facts.host_ports) else [""] * len(facts.host_ports)
            hosts = tuple(replace(port, link=link) for port, link in zip(facts.host_ports, links, strict=True))
            reported = PortFacts(hosts, facts.array_ports, self._local_luns or UNSET, self._cabling or UNSET).bounded()
            self._cell = (inputs, [ports_cell(reported, wall)] if reported != PortFacts() else [])
        return self._cell[1]

    def _update_sightings(self, maps: Mapping[str, MapView]) -> bool:
        """Read the paths of the maps whose devices changed, and return whether there are any. A mere change of state reads nothing."""
        before, self._maps = self._maps, maps
        changed = [wwid for wwid, view in maps.items() if view is not (old := before.get(wwid)) and (not old or _key(old) != _key(view))]
        removed = before.keys() - maps.keys()
        shared = {sightings: sightings for sightings in self._sightings.values()} if changed else {}
        for wwid in changed:
            sightings = self._read_map(maps[wwid])
            self._sightings[wwid] = shared.setdefault(sightings, sightings)
        for wwid in removed:
            del self._sightings[wwid]
        return bool(changed or removed)

    def _read_map(self, view: MapView) -> frozenset[_Sighting]:
        vendor, product = (sanitize(text)[:MAX_NAME_CHARS] for text in view.map.device)
        sightings = set()
        for path in view.paths:
            dev = path.path.dev
            transport = transport_of(path.id)
            may_be_local = (transport is None or transport.may_be_local) and not self._ends(path.id)[0]
            local = local_disk(self._root, dev) if may_be_local else None
            sightings.add(
                _Sighting(path.id, vendor, product, fc.wwn_digits(path.path.target_wwnn), disks.port_group(self._root, dev), local)
            )
        return frozenset(sightings)

    def _rescan(self, expected: Iterable[str]) -> None:
        sightings = {sighting for of_map in {*self._sightings.values()} for sighting in of_map}
        names = {*expected, *(sighting.path for sighting in sightings | self._controllers)}
        initiators = {self._ends(name)[0]: parse_path_identity(name).initiator for name in sorted(names)}
        # A Fibre Channel port may serve both protocols. Its SCSI names take precedence, because they identify its controller.
        scsi_ports = {self._ends(name)[1] for name in names if medium_of(name) is Medium.FC and not is_nvme(name)}
        sightings |= {sighting for sighting in self._controllers if self._ends(sighting.path)[1] not in scsi_ports}
        arrays = _array_ports(sightings, self._ends)
        sources: dict[str, list[str]] = defaultdict(list)
        for address, source in nvme.chosen_sources(self._root):
            host, array = self._ends(nvme_identity(dataclasses.replace(address, host_traddr=source)).text())
            initiators[host] = source
            sources[array].append(host)
        former_sources = {port.id: port.via for port in self._facts.array_ports}
        for port, ends in sources.items():
            arrays[port] = replace(arrays.get(port, ArrayPort(port)), via=_chosen_source(ends, former_sources.get(port, "")))
        # A disk in use without a map may be the only user of a host port.
        initiators |= {self._host_port(PathKind.ISCSI, address): address for address in iscsi.host_addresses(self._root)}
        sas_ports = self._sas_ports()
        hosts = self._host_ports(initiators) | sas_ports
        # A port with a link reports all its facts. For example, it has no fabric name once it is cabled directly to the array.
        unlinked = [old for old in self._facts.host_ports if old.id not in hosts or self._link(hosts[old.id]) != "up"]
        unlinked = [old for old in unlinked if old.id not in sas_ports]  # their facts do not depend on a link
        wanted_hosts = {*initiators, *(port.via for port in self._facts.array_ports)}
        self._facts = PortFacts(
            _with_remembered(hosts, unlinked, wanted_hosts),
            _with_remembered(arrays, self._facts.array_ports, {self._ends(name)[1] for name in names}),
        ).bounded()

    def _host_ports(self, initiators: Mapping[str, str]) -> dict[str, HostPort]:
        """Return the facts about all Fibre Channel ports and about `initiators`, which are path identities' host ends by port ID."""
        fc_hosts = {host.wwpn: host.name for host in fc.host_ports(self._root) if host.wwpn}
        by_wwpn = {self._host_port(PathKind.FC, f"0x{wwpn}"): wwpn for wwpn in fc_hosts}
        by_wwpn |= {port: wwpn for port, text in initiators.items() if (wwpn := fc.wwn_digits(text.rpartition("pn-")[2])) in fc_hosts}
        self._fc_hosts = {port: fc_hosts[wwpn] for port, wwpn in by_wwpn.items()}
        ports = {port: self._fc_port(port, fc_hosts[wwpn]) for port, wwpn in by_wwpn.items()}
        addresses = {port: address for port, text in initiators.items() if (address := _canonical_address(text))}
        interfaces: dict[str, set[str]] = defaultdict(set)
        for address, name in self._sysfs.addresses() if addresses else ():
            interfaces[_canonical_address(address)].add(name)
        routed, cabling = self._sysfs.routed_interfaces(), []
        for port, address in sorted(addresses.items()):
            if len(interfaces[address]) == 1:
                carriers = {*routed.get(address, ()), *self._sysfs.answering_interfaces(address)}
                interface = net.read_interface(self._root, next(iter(interfaces[address])), carriers)
                nics = tuple(map(sanitize, interface.nics[:MAX_NICS]))
                physical = "" if interface.carrier is None else sanitize(interface.carrier) or AMBIGUOUS
                ports[port] = HostPort(port, interface.adapter, interface=sanitize(interface.name), nics=nics, physical=physical)
                cabling.append(self._read_cabling(port, {interface.name, *carriers}, routed.get(address) or {interface.name}))
        self._cabling = [entry for entry in cabling if entry is not None]
        return ports

    def _read_cabling(self, port: str, interfaces: Collection[str], outgoing: Collection[str]) -> Cabling | None:
        """Return the cabling of a port whose traffic may pass through any of the `interfaces`, or None if some hardware is hidden."""
        sole, down, exits = set[str](), set[str](), set[str]()
        for name in interfaces:
            working, without_link = net.physical_links(self._root, name)
            if not working:
                return None
            down |= without_link
            if len(working) == 1:
                sole |= working
            if name in outgoing:
                exits |= working
        return Cabling(port, _nic_names(sole), sanitize(_only(exits)), _nic_names(down))

    def _fc_port(self, port: str, host: str) -> HostPort:
        physical = ""
        if (carrier := fc.physical_port(self._root, host)) is not None:
            physical = self._host_port(PathKind.FC, carrier) or AMBIGUOUS
        return HostPort(port, fc.card_of(self._root, host), fabric_name=fc.fabric_name(self._root, host), physical=physical)

    def _sas_ports(self) -> dict[str, HostPort]:
        """Return the SAS ports. Cards behind one PCIe port have one name, so they form one port whose adapter is unknown."""
        by_port = group_by(sas.hosts(self._root), lambda host: self._host_port(PathKind.SAS, host.name))
        ports = {}
        for port, hosts in by_port.items():
            former_ids = {self._host_port(PathKind.SAS, host.function) for host in hosts} - {port}
            ports[port] = HostPort(port, _only({host.adapter for host in hosts}), former_ids=tuple(sorted(former_ids)))
        return ports

    def _host_port(self, kind: PathKind, initiator: str) -> str:
        return self._ends(PathIdentity(kind, initiator, UNKNOWN_ENDPOINT).text())[0]

    def _link(self, port: HostPort) -> str:
        if port.id in self._fc_hosts:
            return _LINKS[fc.port_works(fc.port_state(self._root, self._fc_hosts[port.id]))]
        return _LINKS[net.has_link(self._root, port.interface)] if port.interface else ""


def ports_cell(facts: PortFacts, wall: float) -> Cell:
    """Build the cell that reports these facts."""
    return Cell(SAN_PORTS, "node", "healthy", (), facts.to_plain(), {}, wall)


def encode_ports(facts: PortFacts) -> bytes:
    """Serialize the facts for storage."""
    return msgspec.msgpack.encode(facts)


def decode_ports(data: bytes) -> PortFacts:
    """Deserialize stored facts. Invalid data yields no facts, which only makes the ports of lost paths unknown."""
    try:
        facts = msgspec.msgpack.decode(data, type=PortFacts)
    except msgspec.MsgspecError:
        return PortFacts()
    # Lists would never equal the tuples of a scan, so every start would write the record again.
    return PortFacts(
        tuple(replace(port, nics=tuple(port.nics), former_ids=tuple(port.former_ids)) for port in facts.host_ports),
        tuple(replace(port, port_groups=tuple(port.port_groups)) for port in facts.array_ports),
    )


def _key(view: MapView) -> tuple[object, ...]:
    """Return everything that a map's sightings depend on."""
    return view.map.vend, view.map.prod, [(path.id, path.path.dev, path.path.target_wwnn) for path in view.paths]


def _nvme_sighting(subsystem: Subsystem, controller: Controller) -> _Sighting:
    """Return what a native NVMe controller reports about its array port. The vendor is the one that multipathd shows for NVMe."""
    # Other nodes may use a Fibre Channel port with SCSI. A report without a vendor does not contradict theirs.
    vendor = "" if medium_of(controller.id) is Medium.FC else "NVME"
    return _Sighting(controller.id, vendor, sanitize(subsystem.model)[:MAX_NAME_CHARS], sanitize(subsystem.nqn), None)


def _local_luns(sightings: Mapping[str, frozenset[_Sighting]], baselines: Mapping[str, Baseline]) -> list[LocalLun]:
    """Return the maps whose paths are all proven to be local. Nothing proves that for a lost path."""
    luns = []
    for wwid, paths in sightings.items():
        local = {sighting.path: sighting.local for sighting in paths if sighting.local is not None}
        if not local or len(local) < len(paths):
            continue
        if wwid in baselines and not local.keys() >= set(baselines[wwid].identities):
            continue
        internal = all(disk.internal for disk in local.values())
        luns.append(LocalLun(sanitize(wwid), _only({disk.card for disk in local.values()}), internal))
    return sorted(luns, key=lambda lun: lun.wwid)


def _nic_names(names: Iterable[str]) -> tuple[str, ...]:
    return tuple(map(sanitize, sorted(names)[:MAX_NICS]))


def _only(values: set[str]) -> str:
    return next(iter(values)) if len(values) == 1 else ""


def _array_ports(sightings: Iterable[_Sighting], ends: PathEnds) -> dict[str, ArrayPort]:
    """Combine the sightings of each array port. If they disagree about a name, the fact is `AMBIGUOUS`, which no rule matches."""
    by_port: dict[str, list[_Sighting]] = defaultdict(list)
    for sighting in sightings:
        identity = parse_path_identity(sighting.path)
        node_names = {PathKind.ISCSI: identity.target.lower(), PathKind.FC: sighting.node_name, PathKind.NVME: sighting.node_name}
        by_port[ends(sighting.path)[1]].append(sighting._replace(node_name=node_names.get(identity.kind, "")))
    return {
        port: ArrayPort(
            port,
            _agreed(sighting.vendor for sighting in seen),
            _agreed(sighting.product for sighting in seen),
            _agreed(sighting.node_name for sighting in seen),
            tuple(sorted({sighting.port_group for sighting in seen if sighting.port_group is not None})[:MAX_PORT_GROUPS]),
        )
        for port, seen in by_port.items()
    }


def _agreed(values: Iterable[str]) -> str:
    distinct = {*values} - {""}
    return AMBIGUOUS if len(distinct) > 1 else next(iter(distinct), "")


def _chosen_source(host_ports: Collection[str], before: str) -> str:
    """Return the host port of all connections to one array port. That of a reconnecting controller is empty (`nvme_tcp_get_address`).

    Such a controller contradicts no other, unless the connections were already known to use several host ports.
    """
    return AMBIGUOUS if before == AMBIGUOUS and "" in host_ports else _agreed(host_ports)


def _with_remembered(current: Mapping[str, _Port], before: Iterable[_Port], wanted: set[str]) -> tuple[_Port, ...]:
    """Return the current ports and the `wanted` earlier ones, sorted. A fact that the kernel no longer reports is retained."""
    ports = dict(current)
    for old in before:
        if (new := current.get(old.id)) is None:
            if old.id in wanted:
                ports[old.id] = old
        elif not getattr(new, "nics", None):  # the facts of a network interface describe it completely
            ports[old.id] = replace(new, **{field: getattr(old, field) for field in new.__struct_fields__ if not getattr(new, field)})
    return tuple(ports[port] for port in sorted(ports) if port)


def _canonical_address(text: str) -> str:
    try:
        return str(ip_address(text.strip("[]").partition("%")[0]))
    except ValueError:
        return ""
