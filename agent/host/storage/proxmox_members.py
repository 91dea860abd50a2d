"""The cell in which a node reports its name in Proxmox VE, the other nodes there, and the storages that they share."""

import time
from collections.abc import Collection, Mapping, Sequence

import msgspec

from apply.cells.audit.facts import facts_cell
from apply.cells.audit.proxmox import ProxmoxFacts, SharedStorage
from apply.syntax.proxmox_members import Members
from apply.syntax.storage_cfg import ProxmoxStorage
from apply.volumes.proxmox import LocalStorageView, is_shared_storage, luns_of_shared_storage
from store.health.cells import Cell
from store.limits import limit

_RESERVED_BYTES = 1024
"""The bytes reserved in the cell for everything except the facts."""


def shared_storages(
    storages: Sequence[ProxmoxStorage], local: LocalStorageView, previous_luns: Mapping[str, Collection[str]]
) -> list[SharedStorage]:
    """Return the storages that several nodes can use. `previous_luns` has the LUNs that each was last seen on, by ID.

    Unlike the monitored storages, they include those that are only for other nodes, and those that Pathmesh manages too.
    """
    shared = []
    for storage in storages:
        if storage.disable or storage.type == "iscsidirect" or not is_shared_storage(storage):
            continue
        luns = luns_of_shared_storage(storage, local, previous_luns.get(storage.id, ()))
        nodes = None if storage.nodes is None else sorted(storage.nodes)
        shared.append(SharedStorage(storage.id, storage.type, nodes, None if luns is None else sorted(luns)))
    return shared


def members_cell(members: Members | None, storages: Sequence[SharedStorage] = (), error: str = "") -> Cell:
    """Return the cell. `members` is None if they are unknown. The longest lists of LUNs are left out until the rest fits."""
    if members is None:
        return facts_cell(ProxmoxFacts.SUBJECT, None, error, time.time())
    fitted = list(storages)
    excess = len(msgspec.msgpack.encode(ProxmoxFacts(*members, fitted))) + _RESERVED_BYTES - limit("cell_bytes")
    for index, storage in sorted(enumerate(storages), key=lambda item: -len(item[1].luns or ())):
        if excess <= 0 or not storage.luns:
            break
        excess -= sum(map(len, storage.luns))
        fitted[index] = msgspec.structs.replace(storage, luns=None)
    return facts_cell(ProxmoxFacts.SUBJECT, ProxmoxFacts(*members, fitted), error, time.time())
