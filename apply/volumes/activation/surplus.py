"""The volumes of shared groups that a host's boot activates although it does not need them."""

from collections.abc import Collection, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from apply.cells.storage import VolumeList
from apply.volumes.activation.volume_list import read_list_without
from apply.volumes.lvm import Lvm
from store.errors import UnavailableError

MAX_LIST_ENTRIES = 64
"""A longer list is described in words, so that it fits into a cell and a hint."""


class Surplus(NamedTuple):
    """The `groups` that have such volumes, the volumes that the boot needs by group, and the list that would allow only those."""

    groups: Collection[str] = ()
    needed: Mapping[str, Sequence[str]] = {}
    volume_list: VolumeList | None = None


async def read_surplus(lvm: Lvm, root: Path, shared: Sequence[str], at_boot: Collection[str]) -> Surplus:
    """Return the surplus in the `shared` groups. `at_boot` has the needed volumes as `group/volume`. Raises UnavailableError."""
    needed = {group: sorted(name.partition("/")[2] for name in at_boot if name.startswith(f"{group}/")) for group in shared}
    groups = []
    unwanted: set[str] = set()
    for group in shared:
        if not await lvm.activated_at_boot(group):
            continue
        if not needed[group]:
            groups.append(group)
        elif others := await _other_volumes(lvm, group, needed[group]):
            groups.append(group)
            unwanted |= others
    if not groups:
        return Surplus(needed=needed)
    try:
        protected = await lvm.protected_groups()
        groups = [group for group in groups if group not in protected]
        for group in groups:
            if not needed[group]:
                unwanted |= {f"{group}/{name}" for name in await lvm.volumes(group)}
        volume_list = await read_list_without(lvm, root, unwanted) if groups else None
    except UnavailableError:  # the warning is right without a list
        return Surplus(groups, needed)
    fits = volume_list is not None and len(volume_list.entries) <= MAX_LIST_ENTRIES
    return Surplus(groups, needed, volume_list if fits else None)


async def _other_volumes(lvm: Lvm, group: str, needed: Collection[str]) -> set[str]:
    """Return the volumes of a group that no needed one brings with it, as `group/volume`, or nothing if the boot activates none."""
    families = await lvm.volumes(group)
    kept = {families.get(name) for name in needed}
    others = {f"{group}/{name}" for name, family in families.items() if family not in kept}
    return others if others and not others.isdisjoint(await lvm.volumes_at_boot()) else set()
