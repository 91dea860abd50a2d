"""The `storage add` commands for the targets, subsystems and shared volume groups that nodes have, and that no storage monitors.

A command describes what the nodes last reported and never has `login=yes` or `connect=yes`, so it changes no host and raises no
problem on a sound one. The names come from other nodes, so each must be valid for its option.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from itertools import chain, count, islice
from typing import NamedTuple

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.guests import uses_by_lun
from apply.cells.audit.boot import LIBVIRT, PROXMOX, BootFacts, BootLunFacts
from apply.cells.audit.facts import read_facts
from apply.cells.audit.names import NameFacts
from apply.cells.multipath_map import MapDetail
from apply.cells.nvme_subsystem import SubsystemDetail
from apply.config.expected_portals import IscsiTarget, target_of, targets_of
from apply.health.nvme.luns import disk_cells
from apply.host.identity.path_identity import parse_path_identity
from apply.options.option import Scope
from apply.options.portals import DEFAULT_INTERFACE, canonical_portal
from apply.options.tables import OPTION_TABLES
from apply.options.values import STORAGE_ID
from store.codes.finding import Finding, finding
from store.codes.host import STORAGE_NOT_MONITORED
from store.errors import abbreviate_list
from store.health.cells import AUDIT_FACTS, MULTIPATH_MAP
from store.health.matrix import CellState
from store.replica.feature_level import NVMEOF_LEVEL
from store.shell import shell_command

_MAX_COMMANDS = 20
"""Some arrays have a target for each LUN. The others are listed once these have been added."""


class _Proposal(NamedTuple):
    """A storage to add. `name` is used as its ID if that is valid and free."""

    type: Scope
    name: str
    title: str
    nodes: list[str]
    options: Mapping[str, str]


def unwatched_storages(view: ClusterView) -> Iterator[Finding]:
    """Yield a note with the command for each such target and group."""
    members = sorted(view.config.members)
    taken = set(view.config.model.storages)
    proposals = filter(_is_valid, chain(_targets(view, members), _subsystems(view, members), _groups(view, members)))
    for proposal in islice(proposals, _MAX_COMMANDS):
        candidates = chain([proposal.name], (f"{proposal.type}{number}" for number in count(1)))
        storage_id = next(name for name in candidates if STORAGE_ID.fullmatch(name) and name not in taken)
        taken.add(storage_id)
        options = {**proposal.options, "nodes": ",".join(proposal.nodes)}
        words = [f"{name}={value}" for name, value in options.items()]
        command = shell_command("pathmesh", "storage", "add", proposal.type.value, storage_id, *words)
        message = "no storage monitors {subject} on {hosts}, so a node that lacks it looks healthy"
        hosts = abbreviate_list(proposal.nodes, 6)
        condition = "If these are your array's portals, run" if "portals" in options else "Run"
        yield finding(STORAGE_NOT_MONITORED, message, f"{condition} `{command}`", subject=proposal.title, hosts=hosts)


def _is_valid(proposal: _Proposal) -> bool:
    try:
        for name, value in proposal.options.items():
            OPTION_TABLES[proposal.type][name].type.parse(value)
    except ValueError:
        return False
    return True


def _targets(view: ClusterView, members: Collection[str]) -> Iterator[_Proposal]:
    nodes_by_target: dict[IscsiTarget, list[str]] = defaultdict(list)
    for node in members:
        for target in _unwatched_targets(view, node):
            nodes_by_target[target].append(node)
    for target, nodes in sorted(nodes_by_target.items()):
        options = {"target": target.name, "portals": ",".join(target.portals)}
        if target.interfaces != (DEFAULT_INTERFACE,):
            options["ifaces"] = ",".join(target.interfaces)
        yield _Proposal(Scope.ISCSI, "", f"the iSCSI target {target.name}", nodes, options | _lun_options(view, target, nodes))


def _unwatched_targets(view: ClusterView, node: str) -> Iterator[IscsiTarget]:
    """Yield a node's sessions as targets. A storage expects each interface at each portal, so interfaces with other portals are apart."""
    watched = set()
    for storage in view.config.model.storages.values():
        target = target_of(storage)
        if target is not None and (storage.nodes is None or node in storage.nodes):
            watched |= {(target.name.lower(), interface) for interface in target.interfaces}
    facts = read_facts(view.cell(node, AUDIT_FACTS, BootFacts.SUBJECT), BootFacts).facts or BootFacts()
    portals: dict[tuple[str, str], set[str]] = defaultdict(set)
    for logins in facts.logins:
        if not logins.has_session or logins.owner in (PROXMOX, LIBVIRT):  # a hypervisor logs in and out as it needs
            continue
        for name in logins.targets:
            if (name.lower(), logins.interface) not in watched:
                portals[name, logins.interface].add(logins.portal)
    interfaces: dict[tuple[str, tuple[str, ...]], list[str]] = defaultdict(list)
    for (name, interface), addresses in sorted(portals.items()):
        interfaces[name, tuple(sorted(addresses))].append(interface)
    for (name, shared_portals), names in interfaces.items():
        yield IscsiTarget(name, shared_portals, tuple(names))


def _lun_options(view: ClusterView, target: IscsiTarget, nodes: Collection[str]) -> dict[str, str]:
    """Return the options with which the nodes are expected to have the target's LUNs, but none that one of them lacks today."""
    configured = {wwid for wwid, lun in view.config.model.luns.items() if lun.enabled and lun.configured}
    common = set(configured)
    for node in nodes:
        common &= {wwid for wwid, cell in view.maps(node).cells.items() if cell.state != CellState.MISSING}
    if common == configured:
        return {"multipath": "1"}
    wwids = []
    for wwid in sorted(common):
        cell = view.cell(min(nodes), MULTIPATH_MAP, wwid)
        if cell is not None and target.name.lower() in targets_of(path.id for path in cell.read(MapDetail).path_list):
            wwids.append(wwid)
    return {"multipath": "1", "wwids": ",".join(wwids)} if wwids else {}


def _subsystems(view: ClusterView, members: Collection[str]) -> Iterator[_Proposal]:
    """Yield the NVMe/TCP subsystems that several nodes have. One that only one node has may be a volume that a plugin moves around."""
    nodes_by_subsystem: dict[str, dict[str, set[str]]] = defaultdict(dict)
    skipped = {storage.options.get("subsysnqn") for storage in view.config.model.storages.values()}
    for node in members:
        for nqn, cell in view.subsystems(node).items():
            nodes_by_subsystem[nqn][node] = {_tcp_portal(controller.id) for controller in cell.read(SubsystemDetail).path_list}
            if any(wwid in view.proxmox.users for wwid in disk_cells(cell)):
                skipped.add(nqn)
    for nqn, by_node in sorted(nodes_by_subsystem.items()):
        portals = set.intersection(*by_node.values()) - {""}
        if view.config.level >= NVMEOF_LEVEL and len(by_node) > 1 and portals and nqn not in skipped:
            options = {"subsysnqn": nqn, "portals": ",".join(sorted(portals))}
            yield _Proposal(Scope.NVMEOF, "", f"the NVMe subsystem {nqn}", list(by_node), options)


def _tcp_portal(identity: str) -> str:
    path = parse_path_identity(identity)
    address, _, port = path.target.rpartition(":")
    return canonical_portal(f"[{address}]:{port}") if path.transport == "tcp" else ""


def _groups(view: ClusterView, members: Collection[str]) -> Iterator[_Proposal]:
    luns: dict[str, dict[str, set[str]]] = defaultdict(lambda: defaultdict(set))
    foreign_luns = {wwid for wwid, users in view.proxmox.users.items() if any(user.type != "iscsi" for user in users)}
    skipped_names = {storage.options.get("vgname") for storage in view.config.model.storages.values()}
    for node in members:
        for wwid, uses in uses_by_lun(view, node).items():
            for kind, _, name in (use.partition(":") for use in uses):
                if kind == "pv":
                    luns[name][node].add(wwid)
                elif kind in ("open", "twin"):  # a guest's disk, or one of two LUNs that may have the group
                    foreign_luns.add(wwid)
        foreign_luns |= _luns_used_by_name(view, node)
        facts = read_facts(view.cell(node, AUDIT_FACTS, BootLunFacts.SUBJECT), BootLunFacts).facts or BootLunFacts()
        skipped_names |= {group.name for group in facts.guest_groups}
    for name, by_node in sorted(luns.items()):
        # Each host may have a group of the same name on a LUN of its own.
        is_shared = len(by_node) > 1 and bool(set.intersection(*by_node.values()))
        if is_shared and name not in skipped_names and foreign_luns.isdisjoint(chain(*by_node.values())):
            yield _Proposal(Scope.LVM, name, f"the shared volume group {name}", list(by_node), {"vgname": name, "shared": "1"})


def _luns_used_by_name(view: ClusterView, node: str) -> set[str]:
    """Return the LUNs whose map is in a file of the node, such as the configuration of a stopped guest."""
    facts = read_facts(view.cell(node, AUDIT_FACTS, NameFacts.SUBJECT), NameFacts).facts or NameFacts()
    maps = {used.map for used in facts.names} - {""}
    return {wwid for wwid, cell in view.maps(node).cells.items() if (cell.inventory.map_name or wwid) in maps}
