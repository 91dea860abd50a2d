"""The LUNs that a storage needs on this node. The disappearance of such a LUN is never a clean detach, even if it is not configured."""

from collections.abc import Collection, Mapping

from apply.config.expected_nodes import ProxmoxUsers, storage_nodes
from apply.config.model import Model


def needed_luns(node: str, model: Model, proxmox: ProxmoxUsers, uses: Mapping[str, Collection[str]]) -> frozenset[str]:
    """Return the WWIDs of the LUNs behind this node's storages, including those of Proxmox VE. `uses` are the maps' users by WWID."""
    needed = {wwid for wwid, storages in proxmox.items() if any(node in nodes.reporting for nodes in storages.values())}
    groups = set()
    for storage in model.storages.values():
        if storage.enabled and storage_nodes(storage, model, (node,)):
            needed.update(storage.wwids or (), storage.base[1:] if storage.base else ())
            if "vgname" in storage.options:
                groups.add(f"pv:{storage.options['vgname']}")
    if groups:
        needed.update(wwid for wwid, map_uses in uses.items() if not groups.isdisjoint(map_uses))
    return frozenset(needed)
