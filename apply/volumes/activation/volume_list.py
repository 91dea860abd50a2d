"""The step that keeps one host from autoactivating some volumes: `auto_activation_volume_list` in its LVM settings (lvm.conf(5)).

Unlike the flags in a group's metadata, the list affects no other node, writes nothing to the LUN, and needs no map. It has no negation,
so it must name everything else that the host autoactivates. Without its own groups, a host with /var on LVM would not boot.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from pathlib import Path

from apply.cells.storage import VolumeList
from apply.volumes.inventory.model import vg_in_dm_name
from apply.volumes.inventory.reader import Inventory
from apply.volumes.lvm import AUTOMATIC_LIST, Lvm
from apply.volumes.lvm_settings import strings_in
from store.errors import abbreviate_list
from store.shell import in_sentence, shell_command
from store.threads import run_in_thread

SETTING = f"activation/{AUTOMATIC_LIST}"
_LOCAL_FILE = "/etc/lvm/lvmlocal.conf"
_HOST_TAGS = "@*"
_FIELDS = ("vg_name", "lv_name", "vg_tags", "lv_tags")
_MAX_NAMED = 8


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
    rows = await lvm.rows("lvs", _FIELDS, "--readonly", only=())
    rows += await lvm.rows("lvs", _FIELDS, only=devices) if devices else []
    volumes = {f"{row['vg_name']}/{row['lv_name']}": f"{row['vg_tags']},{row['lv_tags']}".replace(",", " ").split() for row in rows}
    # A group that LVM cannot read at the moment is still needed at the next boot.
    groups = await run_in_thread(_groups_in_use, root)
    return list_without(unwanted, volumes, groups, await read_present_list(lvm))


async def read_present_list(lvm: Lvm) -> list[str] | None:
    """Return the entries of the host's list, or None if it has none. No disk is read. Raises UnavailableError."""
    text = await lvm.setting(SETTING)
    return None if text is None else strings_in(text)


def online_groups(root: Path) -> tuple[str, ...]:
    """Return the groups that LVM has autoactivated, and therefore leaves alone (lvmautoactivation(7)). This call blocks."""
    return tuple(sorted(marker.name for marker in root.glob("run/lvm/vgs_online/*")))


def list_step(node: str, volume_list: VolumeList | None, groups: Collection[str]) -> str:
    """Return the instruction to set the list on a node. It begins with "On", and has no final full stop.

    Without a `volume_list`, it says in words that the list must leave out these `groups`.
    """
    if volume_list is None:
        return (
            f"On {node}, set {SETTING} in {_LOCAL_FILE} to all volume groups that the host needs, including those of its own "
            f"file systems, but not {abbreviate_list(sorted(groups), _MAX_NAMED)}"
        )
    quoted = ", ".join(f'"{entry}"' for entry in volume_list.entries)
    line = f"{AUTOMATIC_LIST} = [{quoted}]"
    if volume_list.replaces:
        return f"On {node}, replace the {AUTOMATIC_LIST} in {_LOCAL_FILE} or lvm.conf with this line: {in_sentence(line)}"
    # A second list in the file would be ignored, so the command adds none.
    check = shell_command("lvmconfig", SETTING)
    write = shell_command("printf", r"\n%s\n", f"activation {{ {line} }}")
    command = f"{check} 2>/dev/null || {write} >> {_LOCAL_FILE}"
    return f"On {node}, run `{command}`. It keeps the host's other volumes, but you must add future ones to that list"


def _matches(entry: str, name: str, tags: Collection[str]) -> bool:
    if entry.startswith("@"):
        return bool(tags) if entry == _HOST_TAGS else entry[1:] in tags
    return entry in (name, _group_of(name))


def _group_of(name: str) -> str:
    return name.partition("/")[0]


def _groups_in_use(root: Path) -> set[str]:
    active = {vg_in_dm_name(device.name) for device in Inventory(root).mapper_devices() if device.volume}
    return active.union(online_groups(root))
