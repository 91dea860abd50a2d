"""The storages and the Proxmox VE settings that depend on a LUN, each with the command that removes the dependency."""

from collections.abc import Collection, Iterator
from typing import NamedTuple

from agent.cluster.view.cluster_view import ClusterView
from apply.cells.storage import PROXMOX_PREFIX
from apply.cells.tasks import LunInspection
from apply.config.model import Model, Storage
from apply.options.option import Scope
from store.errors import list_nodes
from store.shell import shell_command


class Dependent(NamedTuple):
    """Something that needs a LUN. `removal` is an instruction in the imperative, without an initial capital."""

    title: str
    removal: str


def dependents(view: ClusterView, wwid: str, inspections: Collection[LunInspection], outdated: Collection[str]) -> list[Dependent]:
    """Return everything that depends on the LUN, including disabled storages. No advice removes a storage that other LUNs need.

    `inspections` are the nodes' answers about the LUN. The reports of the `outdated` nodes are disregarded. They would otherwise list
    a Proxmox VE storage for as long as the node is off, even after the storage was removed.
    """
    found = [*_configured_storages(view, wwid, inspections), *_proxmox_storages(view, wwid, inspections, outdated)]
    if nodes := [node for node in view.config.nodes_requesting(wwid) if node not in outdated]:
        title = f"the multipath configuration of Proxmox VE on {list_nodes(nodes, len(view.config.members), 5)}"
        found.append(Dependent(title, "remove the LUN there, because Proxmox VE would create its map again"))
    return found


def _proxmox_storages(
    view: ClusterView, wwid: str, inspections: Collection[LunInspection], outdated: Collection[str]
) -> Iterator[Dependent]:
    # An `iscsi` storage only offers the LUNs of its target. The nodes report the guests and storages that use one of them.
    consumers = {user: nodes for user, nodes in view.proxmox.users.get(wwid, {}).items() if user.type != "iscsi"}
    has_other_disks = any(inspection.other_disks for inspection in inspections)
    for row_id in sorted({user.storage for user, nodes in consumers.items() if nodes.reporting - {*outdated}}):
        name = row_id.removeprefix(PROXMOX_PREFIX)
        has_other_luns = any(lun != wwid for luns in view.proxmox.nodes_of(row_id).values() for lun in luns)
        removal = _take_out(name) if has_other_luns or has_other_disks else f"remove the storage {name} in Proxmox VE"
        yield Dependent(f"the Proxmox VE storage {name}", removal)


def _configured_storages(view: ClusterView, wwid: str, inspections: Collection[LunInspection]) -> Iterator[Dependent]:
    model, inferred = view.config.model, view.config.inferred_groups
    groups = {*(inspection.volume_group for inspection in inspections), *inferred.get(wwid, ())} - {""}
    groups_elsewhere = {group for lun, names in inferred.items() if lun != wwid for group in names}
    groups_elsewhere.update(inspection.volume_group for inspection in inspections if inspection.other_disks)
    for _, storage in sorted(model.storages.items()):
        chain = _chain(storage, model, wwid)
        if storage.offers_maps and wwid in (storage.wwids or ()):
            removal = _unlist(storage, wwid)
        elif not _is_on_lun(chain[-1], wwid, groups):
            continue
        elif any(link.options.get("vgname") in groups_elsewhere for link in chain):
            removal = _take_out(storage.id) + (", and give it another base" if chain == [storage] and storage.base else "")
        else:
            removal = f"run `{shell_command('pathmesh', 'storage', 'rm', storage.id)}`"
        yield Dependent(f"storage {storage.id}", removal)


def _take_out(storage: str) -> str:
    return f"take the LUN out of {storage}. Keep that storage for its other disks"


def _unlist(storage: Storage, wwid: str) -> str:
    """Return the instruction for a storage that lists the LUN in its option `wwids`."""
    if others := sorted((storage.wwids or frozenset()) - {wwid}):
        command = shell_command("pathmesh", "storage", "set", storage.id, f"wwids={','.join(others)}")
    elif storage.type == Scope.ISCSI:  # it also logs in for the LUNs that it does not list
        command = shell_command("pathmesh", "storage", "set", storage.id, "--delete", "wwids")
    else:
        command = shell_command("pathmesh", "storage", "rm", storage.id)
    return f"run `{command}`"


def _chain(storage: Storage, model: Model, wwid: str) -> list[Storage]:
    """Return the storage and its bases, down to the one that is directly on a LUN or has no base. The model has no circular chains."""
    chain = [storage]
    while (base := chain[-1].base) is not None and base[1] != wwid and not model.storages[base[0]].offers_maps:
        chain.append(model.storages[base[0]])
    return chain


def _is_on_lun(lowest: Storage, wwid: str, groups: Collection[str]) -> bool:
    """Return whether the last storage of a chain is based on the LUN, or is a volume group on it."""
    return lowest.base[1] == wwid if lowest.base is not None else lowest.options.get("vgname") in groups
