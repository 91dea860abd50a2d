"""The users of this host's NVMe namespaces, as a part of their subsystems' cells."""

import math
from collections.abc import Collection, Iterable, Mapping

import msgspec
from msgspec import UNSET
from msgspec.structs import replace

from apply.cells.guests import Guests
from apply.cells.namespace_pages import FIRST_NAMESPACES, RESERVED_BYTES
from apply.cells.nvme_subsystem import FORMER_SUFFIX, NamespaceUsers, SubsystemDetail
from apply.health.nvme.luns import replaced_namespaces
from store.codes.maps import NAMESPACE_REPLACED
from store.health.cells import NVME_SUBSYSTEM, Cell
from store.limits import limit

_RELEASED = NamespaceUsers((), Guests((), 0, complete=True))


def namespace_users(
    devices: Collection[str],
    uses: Mapping[str, tuple[str, ...]],
    guests: Mapping[str, Guests],
    before: Mapping[str, NamespaceUsers],
    polled: Iterable[Cell],
) -> dict[str, NamespaceUsers]:
    """Return the users of these devices, by WWID. A scan forgets a former device once it is released, so that is taken from `before`."""
    users = {name: NamespaceUsers(uses.get(name, UNSET), guests.get(name, UNSET)) for name in devices}
    forgotten = {name for name in before.keys() - users.keys() if name.endswith(FORMER_SUFFIX)}
    for cell in polled if forgotten else ():
        if cell.kind == NVME_SUBSYSTEM:
            users |= dict.fromkeys(forgotten.intersection(_device_names(cell.read(SubsystemDetail))), _RELEASED)
    return users


def with_namespace_users(cell: Cell, users: Mapping[str, NamespaceUsers], *, is_current: bool) -> Cell:
    """Return a subsystem's cell with the users that fit into it. Of a scan that is not current, only the uses that it found remain."""
    detail = cell.read(SubsystemDetail)
    has_pages = len(detail.namespaces or ()) > FIRST_NAMESPACES
    bytes_left = math.inf if has_pages else limit("cell_bytes") - RESERVED_BYTES - len(msgspec.msgpack.encode(cell.detail))
    listed = {}
    for name in _device_names(detail):
        entry = users.get(name)
        if entry is None or not (entry.used_by or is_current):
            continue
        for candidate in (entry, _counted(entry)) if is_current else (NamespaceUsers(entry.used_by),):
            if (size := len(msgspec.msgpack.encode({name: candidate}))) <= bytes_left:
                listed[name], bytes_left = candidate, bytes_left - size
                break
    if not listed:
        return cell
    added = {"namespace_users": {name: entry.to_plain() for name, entry in listed.items()}}
    flags = {"flags": [*detail.flags, NAMESPACE_REPLACED]} if replaced_namespaces(replace(detail, namespace_users=listed)) else {}
    return replace(cell, detail={**cell.detail, **added, **flags})


def _device_names(detail: SubsystemDetail) -> list[str]:
    """Return the names of the devices that a subsystem may have. The former ones come first, because their users have no disk."""
    present = [namespace.wwid for namespace in detail.namespaces or ()]
    lost = [namespace.wwid for namespace in detail.lost_namespaces or ()]
    return [*(wwid + FORMER_SUFFIX for wwid in (*lost, *present)), *present]


def _counted(users: NamespaceUsers) -> NamespaceUsers:
    """Return the users with the number of guests instead of their names."""
    guests = users.guests
    return replace(users, guests=Guests((), len(guests.listed) + guests.omitted, guests.complete)) if guests else users
