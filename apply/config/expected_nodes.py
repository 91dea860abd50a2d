"""Which nodes should see a LUN, derived from the storages that stand on it.

A storage without `nodes` is on all members. What stands on a volume of another storage needs that storage too, so it is on
the nodes that all storages down to the LUN share. (As in Proxmox VE's storage.cfg.)
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from functools import lru_cache
from types import MappingProxyType
from typing import NamedTuple

from apply.config.model import Lun, Model, Storage
from apply.options.problems import Problem
from store.codes.entry import Severity
from store.document import STORAGE_PREFIX, WWID_PREFIX


@dataclass(frozen=True)
class Consumer:
    """A storage that uses a LUN, and the storage through which it does ("" if the LUN itself is listed there)."""

    storage: str
    type: str
    via: str


NOTHING: Mapping[str, frozenset[str]] = MappingProxyType({})


class ProxmoxNodes(NamedTuple):
    """The nodes of a storage that Proxmox VE has: those that tell so, and the host names that its section has (None = all)."""

    telling: frozenset[str] = frozenset()
    named: frozenset[str] | None = None


ProxmoxUsers = Mapping[str, Mapping[Consumer, ProxmoxNodes]]
"""By WWID: the storages that Proxmox VE has on a LUN."""
NOBODY: ProxmoxUsers = MappingProxyType({})


@dataclass(frozen=True)
class ExpectedNodes:
    """The members that should see a LUN, and why.

    `source`, the first that fits: explicit (set by hand), storage-chain (its consumers), inferred (nodes found a volume group on it),
    proxmox (Proxmox VE has a storage on it), fallback (every node that has a multipath storage), none (nobody uses it).
    """

    nodes: frozenset[str]
    source: str
    consumers: tuple[Consumer, ...] = ()


@lru_cache(maxsize=4)
def _alike(nodes: frozenset[str], source: str) -> ExpectedNodes:
    """One object from edit to edit: who compares a thousand LUNs then need not look into it."""
    return ExpectedNodes(nodes, source)


def expected_nodes(
    model: Model,
    members: Collection[str],
    inferred: Mapping[str, frozenset[str]] = NOTHING,
    proxmox: ProxmoxUsers = NOBODY,
) -> tuple[Mapping[str, ExpectedNodes], tuple[Problem, ...]]:
    """The expected nodes of every LUN, by WWID, and warnings about nodes that are no members.

    `inferred` is what nodes report: by WWID the names of the volume groups that stand on the map somewhere. It counts for
    `lvm` storages that name no base. `proxmox` are the storages that Proxmox VE has on a LUN.
    """
    everyone = frozenset(members)
    chains = _chains(model, everyone)
    # Most LUNs are named nowhere, and all of those are expected alike.
    named = {*chains, *inferred, *proxmox, *(wwid for wwid, lun in model.luns.items() if lun.nodes is not None or not lun.enabled)}
    for_all = [storage for storage in model.storages.values() if storage.enabled and storage.offers_maps and storage.wwids is None]
    result = dict.fromkeys(model.luns, _alike(_union(for_all, everyone), "fallback" if for_all else "none"))
    for wwid in named & result.keys():
        lun = model.luns[wwid]
        found = _expected(lun, model, everyone, chains.get(wwid, {}), inferred.get(wwid, frozenset()), proxmox.get(wwid, {}))
        result[wwid] = found if lun.enabled else ExpectedNodes(frozenset(), "none", found.consumers)
    return result, tuple(_strangers(model, everyone))


def _expected(
    lun: Lun,
    model: Model,
    everyone: frozenset[str],
    chains: Mapping[Consumer, frozenset[str]],
    groups: frozenset[str],
    proxmox: Mapping[Consumer, ProxmoxNodes],
) -> ExpectedNodes:
    consumers = tuple(sorted(chains, key=lambda consumer: consumer.storage))
    if lun.nodes is not None:
        return ExpectedNodes(lun.nodes & everyone, "explicit", consumers)
    if consumers:
        return ExpectedNodes(frozenset().union(*chains.values()), "storage-chain", consumers)
    enabled = [storage for storage in model.storages.values() if storage.enabled]
    standing = [storage for storage in enabled if storage.base is None and storage.options.get("vgname") in groups]
    if standing:  # who is known to need it goes before all who might
        consumers = tuple(Consumer(storage.id, storage.type, "") for storage in standing)
        return ExpectedNodes(_union(standing, everyone), "inferred", consumers)
    fallback = [storage for storage in enabled if storage.exposes(lun.wwid)]
    if proxmox:
        consumers = tuple(sorted(proxmox, key=lambda consumer: consumer.storage))
        return ExpectedNodes(_of_proxmox(proxmox.values(), everyone, _union(fallback, everyone)), "proxmox", consumers)
    if fallback:
        return ExpectedNodes(_union(fallback, everyone), "fallback")
    return ExpectedNodes(frozenset(), "none")


def _of_proxmox(storages: Collection[ProxmoxNodes], everyone: frozenset[str], otherwise: frozenset[str]) -> frozenset[str]:
    """Who needs a LUN on which Proxmox VE has these storages.

    One for all of its nodes does not say which these are: a member that tells nothing may be one, so nobody is left out for it.
    """
    named = frozenset().union(*(storage.named or () for storage in storages))
    found = frozenset(node for node in everyone if node.lower() in named).union(*(storage.telling for storage in storages))
    return (found | (otherwise if any(storage.named is None for storage in storages) else frozenset())) & everyone


def _chains(model: Model, everyone: frozenset[str]) -> dict[str, dict[Consumer, frozenset[str]]]:
    """By WWID: each storage that names the LUN or stands on it, with the nodes on which it does."""
    chains: dict[str, dict[Consumer, frozenset[str]]] = {}
    for storage in model.storages.values():
        if not storage.enabled:
            continue
        if storage.offers_maps:
            for wwid in storage.wwids or ():
                chains.setdefault(wwid, {})[Consumer(storage.id, storage.type, "")] = _nodes(storage, everyone)
        if storage.base is not None:
            wwid, nodes = _down(storage, model, everyone)
            if wwid:
                chains.setdefault(wwid, {})[Consumer(storage.id, storage.type, storage.base[0])] = nodes
    return chains


def nodes_of(storage: Storage, model: Model, members: Collection[str]) -> frozenset[str]:
    """The members on which a storage may be used: those that it shares with its bases."""
    return _down(storage, model, frozenset(members))[1]


def _down(storage: Storage, model: Model, everyone: frozenset[str]) -> tuple[str, frozenset[str]]:
    """The LUN at the end of a storage's chain of bases ("" if it ends elsewhere), and the nodes that all of it shares."""
    nodes = _nodes(storage, everyone)
    seen = {storage.id}
    while storage.base is not None:
        name, volume = storage.base
        base = model.storages.get(name)
        if base is None or not base.enabled or base.id in seen:
            break
        nodes &= _nodes(base, everyone)
        if base.offers_maps:
            return (volume if base.exposes(volume) else ""), nodes
        seen.add(base.id)
        storage = base
    return "", nodes


def _nodes(storage: Storage, everyone: frozenset[str]) -> frozenset[str]:
    return everyone if storage.nodes is None else storage.nodes & everyone


def _union(storages: Collection[Storage], everyone: frozenset[str]) -> frozenset[str]:
    return frozenset().union(*(_nodes(storage, everyone) for storage in storages))


def _strangers(model: Model, everyone: frozenset[str]) -> list[Problem]:
    named = [(WWID_PREFIX + lun.wwid, f"LUN {lun.wwid}", lun.nodes) for lun in model.luns.values() if lun.nodes]
    named += [(STORAGE_PREFIX + s.id, f"storage {s.id}", s.nodes) for s in model.storages.values() if s.nodes]
    return [
        Problem(
            "unknown-node",
            key,
            f"{title}: {', '.join(sorted(nodes - everyone))} is no member of this cluster",
            "nodes",
            severity=Severity.WARNING,
        )
        for key, title, nodes in named
        if nodes - everyone
    ]
