"""Derivation of the nodes that should see a LUN from the storages that use the LUN.

A storage without `nodes` is available on all members. A storage that is based on another storage's volume also needs that storage.
It is therefore available on the intersection of the nodes of all storages down to the LUN, as in Proxmox VE's storage.cfg.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from functools import lru_cache
from types import MappingProxyType
from typing import NamedTuple

from apply.config.message_aliases import section_finding
from apply.config.model import Lun, Model, Storage
from store.codes.finding import Finding
from store.document import STORAGE_PREFIX, WWID_PREFIX


@dataclass(frozen=True)
class Consumer:
    """A storage that uses a LUN. `via` is its base storage, or "" if it uses the LUN directly."""

    storage: str
    type: str
    via: str


NO_INFERRED_VGS: Mapping[str, frozenset[str]] = MappingProxyType({})


class ProxmoxNodes(NamedTuple):
    """The nodes of a Proxmox VE storage: the members that report it, and the host names listed in its section (None for all)."""

    reporting: frozenset[str] = frozenset()
    host_names: frozenset[str] | None = None


ProxmoxUsers = Mapping[str, Mapping[Consumer, ProxmoxNodes]]
"""The Proxmox VE storages on each LUN, by WWID."""
NO_PROXMOX_USERS: ProxmoxUsers = MappingProxyType({})


@dataclass(frozen=True)
class ExpectedNodes:
    """The members that should see a LUN, and the reason.

    `source` is the first of these that applies: explicit (set manually), storage-chain (derived from its consumers), inferred
    (nodes found a volume group on it), proxmox (Proxmox VE has a storage on it), fallback (every node that has a multipath
    storage), none (the LUN is unused). `apply.config.proxmox_luns` adds the source proxmox-multipath.
    """

    nodes: frozenset[str]
    source: str
    consumers: tuple[Consumer, ...] = ()


@lru_cache(maxsize=4)
def _interned(nodes: frozenset[str], source: str) -> ExpectedNodes:
    """Return the same object across edits, so that comparing thousands of LUNs needs only identity checks."""
    return ExpectedNodes(nodes, source)


def expected_nodes(
    model: Model,
    members: Collection[str],
    inferred: Mapping[str, frozenset[str]] = NO_INFERRED_VGS,
    proxmox: ProxmoxUsers = NO_PROXMOX_USERS,
) -> tuple[Mapping[str, ExpectedNodes], tuple[Finding, ...]]:
    """Return the expected nodes of every LUN by WWID, and warnings about listed nodes that are not members.

    `inferred` maps a WWID to the volume groups that nodes report on its map. It is used for `lvm` storages without a base.
    `proxmox` lists the Proxmox VE storages on each LUN.
    """
    member_set = frozenset(members)
    chains = _chains(model, member_set)
    # Most LUNs are not referenced anywhere, and they all have the same expected nodes.
    referenced = {*chains, *inferred, *proxmox, *(wwid for wwid, lun in model.luns.items() if lun.nodes is not None or not lun.enabled)}
    unrestricted = [storage for storage in model.storages.values() if storage.enabled and storage.offers_maps and storage.wwids is None]
    result = dict.fromkeys(model.luns, _interned(_union(unrestricted, member_set), "fallback" if unrestricted else "none"))
    for wwid in referenced & result.keys():
        lun = model.luns[wwid]
        expected = _expected_for_lun(lun, model, member_set, chains.get(wwid, {}), inferred.get(wwid, frozenset()), proxmox.get(wwid, {}))
        result[wwid] = expected if lun.enabled else ExpectedNodes(frozenset(), "none", expected.consumers)
    return result, tuple(_unknown_node_warnings(model, member_set))


def _expected_for_lun(
    lun: Lun,
    model: Model,
    members: frozenset[str],
    chains: Mapping[Consumer, frozenset[str]],
    volume_groups: frozenset[str],
    proxmox: Mapping[Consumer, ProxmoxNodes],
) -> ExpectedNodes:
    consumers = tuple(sorted(chains, key=lambda consumer: consumer.storage))
    if lun.nodes is not None:
        return ExpectedNodes(lun.nodes & members, "explicit", consumers)
    if consumers:
        return ExpectedNodes(frozenset().union(*chains.values()), "storage-chain", consumers)
    enabled = [storage for storage in model.storages.values() if storage.enabled]
    dependents = [storage for storage in enabled if storage.base is None and storage.options.get("vgname") in volume_groups]
    if dependents:  # nodes that are known to need the LUN take precedence over nodes that might need it
        consumers = tuple(Consumer(storage.id, storage.type, "") for storage in dependents)
        return ExpectedNodes(_union(dependents, members), "inferred", consumers)
    fallback = [storage for storage in enabled if storage.exposes(lun.wwid)]
    if proxmox:
        consumers = tuple(sorted(proxmox, key=lambda consumer: consumer.storage))
        return ExpectedNodes(_proxmox_nodes(proxmox.values(), members, _union(fallback, members)), "proxmox", consumers)
    return ExpectedNodes(_union(fallback, members), "fallback" if fallback else "none")


def _proxmox_nodes(storages: Collection[ProxmoxNodes], members: frozenset[str], fallback: frozenset[str]) -> frozenset[str]:
    """Return the members that need a LUN with these Proxmox VE storages.

    A storage for all Proxmox VE nodes does not list them. A member that reports nothing may be such a node, so the `fallback` nodes
    are included.
    """
    host_names = frozenset().union(*(storage.host_names or () for storage in storages))
    nodes = frozenset(node for node in members if node.lower() in host_names).union(*(storage.reporting for storage in storages))
    return (nodes | (fallback if any(storage.host_names is None for storage in storages) else frozenset())) & members


def _chains(model: Model, members: frozenset[str]) -> dict[str, dict[Consumer, frozenset[str]]]:
    """Return, by WWID, each storage that lists or depends on the LUN, with the nodes on which it does."""
    chains: dict[str, dict[Consumer, frozenset[str]]] = {}
    for storage in model.storages.values():
        if not storage.enabled:
            continue
        if storage.offers_maps:
            for wwid in storage.wwids or ():
                chains.setdefault(wwid, {})[Consumer(storage.id, storage.type, "")] = _nodes(storage, members)
        if storage.base is not None:
            wwid, nodes = _follow_bases(storage, model, members)
            if wwid:
                chains.setdefault(wwid, {})[Consumer(storage.id, storage.type, storage.base[0])] = nodes
    return chains


def storage_nodes(storage: Storage, model: Model, members: Collection[str]) -> frozenset[str]:
    """Return the members on which a storage can be used: those that it has in common with its bases."""
    return _follow_bases(storage, model, frozenset(members))[1]


def _follow_bases(storage: Storage, model: Model, members: frozenset[str]) -> tuple[str, frozenset[str]]:
    """Follow a storage's chain of bases. Return the LUN at its end ("" if there is none) and the nodes common to the whole chain."""
    nodes = _nodes(storage, members)
    visited = {storage.id}
    while storage.base is not None:
        name, volume = storage.base
        base = model.storages.get(name)
        if base is None or not base.enabled or base.id in visited:
            break
        nodes &= _nodes(base, members)
        if base.offers_maps:
            return (volume if base.exposes(volume) else ""), nodes
        visited.add(base.id)
        storage = base
    return "", nodes


def _nodes(storage: Storage, members: frozenset[str]) -> frozenset[str]:
    return members if storage.nodes is None else storage.nodes & members


def _union(storages: Collection[Storage], members: frozenset[str]) -> frozenset[str]:
    return frozenset().union(*(_nodes(storage, members) for storage in storages))


def _unknown_node_warnings(model: Model, members: frozenset[str]) -> Iterator[Finding]:
    node_lists = [(WWID_PREFIX + lun.wwid, lun.nodes) for lun in model.luns.values() if lun.nodes]
    node_lists += [(STORAGE_PREFIX + s.id, s.nodes) for s in model.storages.values() if s.nodes]
    for key, nodes in node_lists:
        if unknown := nodes - members:
            message = "{nodes} is not a node of this cluster"
            yield section_finding("unknown-node", key, message, "nodes", nodes=", ".join(sorted(unknown)))
