"""The step that keeps one host from autoactivating some volumes: `auto_activation_volume_list` in its LVM settings (lvm.conf(5)).

Unlike the flags in a group's metadata, the list affects no other node, writes nothing to the LUN, and needs no map. It has no negation,
so it must name everything else that the host autoactivates. Without its own groups, a host with /var on LVM would not boot.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from pathlib import Path

from apply.cells.audit.boot import ListBasis
from apply.cells.storage import VolumeList
from apply.volumes.activation.list_step import SETTING
from apply.volumes.inventory.model import vg_in_dm_name
from apply.volumes.inventory.reader import Inventory
from apply.volumes.lvm import Lvm
from apply.volumes.lvm_settings import strings_in
from store.threads import run_in_thread

_HOST_TAGS = "@*"
_FIELDS = ("vg_name", "lv_name", "vg_tags", "lv_tags")


def list_without(
    unwanted: Collection[str], volumes: Mapping[str, Collection[str]], groups: Iterable[str], present: Sequence[str] | None
) -> VolumeList | None:
    """Return a list that allows the same as the `present` one, except the `unwanted` volumes. Return None if that is not certain.

    `volumes` has the tags of each volume, by `group/volume`. `groups` are the host's groups, which are all allowed while it has no list.
    """
    allowed = sorted({*groups, *map(_group_of, volumes)}) if present is None else present
    entries = []
    for entry in allowed:
        matched = [name for name, tags in sorted(volumes.items()) if _matches(entry, name, tags)]
        if not any(name in unwanted for name in matched):
            entries.append(entry)
        elif entry == _HOST_TAGS:
            return None  # the volumes that it matches depend on the host's tags
        else:
            entries += [name for name in matched if name not in unwanted]
    return VolumeList(list(dict.fromkeys(entries)), replaces=present is not None)


async def read_list_without(lvm: Lvm, root: Path, unwanted: Collection[str], devices: Sequence[str] = ()) -> VolumeList | None:
    """Return the `list_without` for this host. LVM reads all its disks, and these `devices` too. Raises UnavailableError."""
    basis = await read_list_basis(lvm, root, devices)
    return list_without(unwanted, basis.volumes, basis.groups, basis.present)


async def read_list_basis(lvm: Lvm, root: Path, devices: Sequence[str] = ()) -> ListBasis:
    """Return what `read_list_without` needs to know about this host."""
    rows = await lvm.rows("lvs", _FIELDS, "--readonly", only=())
    rows += await lvm.rows("lvs", _FIELDS, only=devices) if devices else []
    volumes = {f"{row['vg_name']}/{row['lv_name']}": f"{row['vg_tags']},{row['lv_tags']}".replace(",", " ").split() for row in rows}
    # A group that LVM cannot read at the moment is still needed at the next boot.
    groups = await run_in_thread(_groups_in_use, root)
    return ListBasis(volumes, sorted(groups.union(map(_group_of, volumes))), await read_present_list(lvm))


async def read_present_list(lvm: Lvm) -> list[str] | None:
    """Return the entries of the host's list, or None if it has none. No disk is read. Raises UnavailableError."""
    text = await lvm.setting(SETTING)
    return None if text is None else strings_in(text)


def online_groups(root: Path) -> tuple[str, ...]:
    """Return the groups that LVM has autoactivated, and therefore leaves alone (lvmautoactivation(7)). This call blocks."""
    return tuple(sorted(marker.name for marker in root.glob("run/lvm/vgs_online/*")))


def _matches(entry: str, name: str, tags: Collection[str]) -> bool:
    if entry.startswith("@"):
        return bool(tags) if entry == _HOST_TAGS else entry[1:] in tags
    return entry in (name, _group_of(name))


def _group_of(name: str) -> str:
    return name.partition("/")[0]


def _groups_in_use(root: Path) -> set[str]:
    active = {vg_in_dm_name(device.name) for device in Inventory(root).mapper_devices() if device.volume}
    return active.union(online_groups(root))
