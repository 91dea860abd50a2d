"""The storages and the Proxmox VE settings that depend on a LUN, each with the command that removes the dependency."""

from collections.abc import Collection, Iterator
from typing import NamedTuple

from agent.view.cluster_view import ClusterView
from apply.cells.storage import PROXMOX_PREFIX
from apply.config.model import Model, Storage
from store.errors import list_nodes
from store.shell import shell_command


class Dependent(NamedTuple):
    """Something that needs a LUN. `removal` is an instruction in the imperative, without an initial capital."""

    title: str
    removal: str


def dependents(view: ClusterView, wwid: str, volume_groups: Collection[str], outdated: Collection[str]) -> list[Dependent]:
    """Return everything that depends on the LUN, including disabled storages.

    `volume_groups` are the groups that nodes have just found on the LUN. The reports of the `outdated` nodes are disregarded. They
    would otherwise list a Proxmox VE storage for as long as the node is off, even after the storage was removed.
    """
    groups = {*volume_groups, *view.config.inferred_groups.get(wwid, ())}
    found = list(_configured_storages(view.config.model, wwid, groups))
    # An `iscsi` storage only offers the LUNs of its target. The nodes report the guests and storages that use one of them.
    consumers = {user: nodes for user, nodes in view.proxmox.users.get(wwid, {}).items() if user.type != "iscsi"}
    for name in sorted({user.storage.removeprefix(PROXMOX_PREFIX) for user, nodes in consumers.items() if nodes.reporting - {*outdated}}):
        found.append(Dependent(f"the Proxmox VE storage {name}", f"remove the storage {name} in Proxmox VE"))
    if nodes := [node for node in view.config.nodes_requesting(wwid) if node not in outdated]:
        title = f"the multipath configuration of Proxmox VE on {list_nodes(nodes, len(view.config.members), 5)}"
        found.append(Dependent(title, "remove the LUN there, because Proxmox VE would create its map again"))
    return found


def _configured_storages(model: Model, wwid: str, groups: Collection[str]) -> Iterator[Dependent]:
    for _, storage in sorted(model.storages.items()):
        listed = storage.offers_maps and wwid in (storage.wwids or ())
        if listed and (others := sorted((storage.wwids or frozenset()) - {wwid})):
            command = shell_command("pathmesh", "storage", "set", storage.id, f"wwids={','.join(others)}")
            yield Dependent(f"storage {storage.id}", f"run `{command}`")
        elif listed or _is_on_lun(storage, model, wwid, groups):
            yield Dependent(f"storage {storage.id}", f"run `{shell_command('pathmesh', 'storage', 'rm', storage.id)}`")


def _is_on_lun(storage: Storage, model: Model, wwid: str, groups: Collection[str]) -> bool:
    """Return whether the storage's chain of bases ends on the LUN, or in a volume group on it. The model has no circular chains."""
    while storage.base is not None:
        base = model.storages[storage.base[0]]
        if base.offers_maps or storage.base[1] == wwid:
            return storage.base[1] == wwid
        storage = base
    return storage.options.get("vgname") in groups
