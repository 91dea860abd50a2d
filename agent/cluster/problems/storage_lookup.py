"""The lookup of the storages that use a LUN, a namespace or a subsystem on a node."""

from collections.abc import Mapping
from functools import cache

from agent.cluster.diagnosis.impact.collect import StoragesOn
from agent.cluster.view.config_view import ConfigView
from apply.config.expected_nodes import ProxmoxUsers
from apply.config.expected_portals import is_enabled_on
from apply.health.nvme.luns import namespace_cells
from store.health.matrix import Row


def storage_lookup(
    config: ConfigView, proxmox_users: ProxmoxUsers, groups: Mapping[str, frozenset[str]], subsystems: Mapping[str, Row]
) -> StoragesOn:
    """Return the lookup. `groups` are the volume groups by WWID. The arguments must not change, because worker threads may call it."""
    on_namespaces: dict[str, set[str]] = {}
    for storage in config.model.storages.values():
        if base := config.model.base_namespace(storage):
            on_namespaces.setdefault(base, set()).add(storage.id)

    def find(wwid: str, node: str) -> list[str]:
        if wwid not in subsystems:
            return of_lun(wwid, node)
        cell = subsystems[wwid].nodes[node].cell if node in subsystems[wwid].nodes else None
        return sorted({name for namespace in (namespace_cells(cell) if cell is not None else ()) for name in of_lun(namespace, node)})

    def of_lun(wwid: str, node: str) -> list[str]:
        expected, storages = config.expected.get(wwid), config.model.storages
        names = {consumer.storage for consumer in expected.consumers} & storages.keys() if expected else set()
        if expected is None and wwid in groups:  # a namespace is never configured
            names = {name for name, storage in storages.items() if storage.base is None and storage.options.get("vgname") in groups[wwid]}
        names |= on_namespaces.get(wwid, set())
        proxmox = {consumer.storage for consumer, nodes in proxmox_users.get(wwid, {}).items() if node in nodes.reporting}
        return sorted(proxmox.union(name for name in names if is_enabled_on(storages[name], node)))

    samples: dict[object, str] = {}

    @cache
    def users_of(wwid: str) -> str:
        """Return the first LUN that had the same users. It is cheaper to hash than they are."""
        expected = config.expected.get(wwid)
        users = (tuple(expected.consumers) if expected else (), tuple(proxmox_users.get(wwid, {}).items()))
        return samples.setdefault((users, groups.get(wwid), wwid if wwid in subsystems or wwid in on_namespaces else ""), wwid)

    return StoragesOn(find, users_of)
