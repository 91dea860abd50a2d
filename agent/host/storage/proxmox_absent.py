"""The unconfigured LUNs of shared Proxmox VE storages to which this node has no path."""

import math
from collections.abc import Collection, Mapping

from agent.cluster.view.reported_cells import ReportedCells
from apply.health.maps.missing_map import MAP_PENDING_SECONDS
from apply.syntax.storage_cfg import NVMEOF, ProxmoxStorage, namespace_in_base, wwid_in_base
from apply.volumes.proxmox import LocalStorageView


def absent_luns(
    storage: ProxmoxStorage, node: str, local: LocalStorageView, elsewhere: Mapping[str, Collection[str]], reports: ReportedCells
) -> set[str]:
    """Return the LUNs of a shared storage that the node does not see. `elsewhere` has the storage's LUNs on the other nodes."""
    if storage.type == NVMEOF and local.namespaces_of(storage.subsysnqn):
        return set()
    lvm = local.groups.report if local.groups is not None else None
    groups = lvm.named(storage.vgname) if lvm is not None else ()
    if groups and not any(group.missing for group in groups):
        return set()
    needed: set[str] = set()
    for peer, luns in elsewhere.items():
        # A peer without the map only repeats other reports. Two such nodes would keep a removed LUN in the storage forever.
        needed.update(wwid for wwid in luns if wwid not in local.maps and wwid in reports.maps(peer).cells)
    base = wwid_in_base(storage.base)
    if lvm is not None and base and base not in local.maps:  # without LVM's answer, the group may be on a blacklisted disk
        needed.add(base)
    namespaces = _absent_namespaces(storage, local, elsewhere, reports)
    if not needed and not namespaces:
        return needed
    facts = reports.node_facts(node)
    if facts.omits_maps:
        return set()
    needed = namespaces | (needed if facts.daemon in ("running", "busy") else set())
    # The storage works on paths without a map. The audit reports those.
    needed.difference_update(lun.wwid for lun in reports.visible_luns(node))
    return needed.difference(disk.wwid for disk in reports.direct_disks(node).disks)


def _absent_namespaces(
    storage: ProxmoxStorage, local: LocalStorageView, elsewhere: Mapping[str, Collection[str]], reports: ReportedCells
) -> set[str]:
    if local.omits_namespaces:
        return set()
    needed: set[str] = set()
    for peer, luns in elsewhere.items():
        if unseen := set(luns).difference(local.maps):
            needed.update(wwid for wwid, cell in reports.namespaces(peer).items() if wwid in unseen and cell.state != "missing")
    has_lvm_answer = local.groups is not None and local.groups.report is not None
    if has_lvm_answer and (base := namespace_in_base(storage.base)) and base not in local.maps:
        needed.add(base)
    return needed


class LoginGrace:
    """The time that Proxmox VE gets to log in and scan for the LUN of a new storage."""

    def __init__(self) -> None:
        self._since: dict[str, float] = {}

    def is_waiting(self, storage: str, absent: Collection[str], previous_luns: Collection[str], now: float) -> bool:
        """Return whether the absent LUNs may still appear. A LUN that the storage had before gets no time, even after a restart."""
        if not absent:
            self._since.pop(storage, None)
            return False
        is_new = not any(wwid in previous_luns for wwid in absent)
        return now - self._since.setdefault(storage, now if is_new else -math.inf) < MAP_PENDING_SECONDS

    def retain(self, storages: Collection[str]) -> None:
        """Forget all other storages."""
        self._since = {name: since for name, since in self._since.items() if name in storages}
