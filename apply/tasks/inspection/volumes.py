"""The volume groups and logical volumes on one LUN. LVM reads the LUN, so the caller must know that it has a working path."""

from collections.abc import Collection, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from apply.host.kernel import disks
from apply.host.run_command import ProgramRunner
from apply.host.udev_database import udev_properties
from apply.tasks.inspection.boot_files import links_for
from apply.tasks.inspection.contents import probe_at
from apply.tasks.inspection.stack import LunStack
from apply.volumes.inventory.model import BlockDevice, vg_in_dm_name
from apply.volumes.lvm import Lvm
from apply.volumes.vg_report import LvmDevice
from store.codes.storages import LVM_GARBAGE
from store.errors import UnavailableError
from store.threads import run_in_thread

_VOLUME_FIELDS = ("vg_uuid", "vg_name", "lv_name", "lv_uuid")
_SEGMENT_FIELDS = ("pv_uuid", "pe_start", "vg_extent_size", "pvseg_start", "vg_name", "lv_name", "seg_start")


class LunVolumes(NamedTuple):
    """The facts of LVM. `unknown` says why they could not be read, and `links` has the paths in /dev that stand for the volumes."""

    groups: Sequence[str] = ()
    other_disks: Sequence[str] = ()
    inactive: Sequence[str] = ()
    links: Collection[str] = ()
    unknown: str = ""
    devices: Sequence[str] = ()
    """The devices through which LVM has read the LUN."""


def volumes_without_lvm(stack: LunStack, *, unknown: str = "") -> LunVolumes:
    """Return what the active volumes show, for a LUN that LVM is not asked about."""
    return LunVolumes(sorted({vg_in_dm_name(device.name) for device in stack.above if device.volume}), unknown=unknown)


def has_lvm_label(stack: LunStack) -> bool:
    """Return whether udev has seen a physical volume on the LUN. This call blocks."""
    return any(udev_properties(device.number, stack.root).get("ID_FS_TYPE") == "LVM2_member" for device in stack.devices)


async def read_volumes(programs: ProgramRunner, stack: LunStack, devices: Sequence[BlockDevice], *, probe_contents: bool) -> LunVolumes:
    """Return the volumes on `devices`, which are one path or the partitions. Raises UnavailableError.

    With `probe_contents`, the links include the UUIDs and labels of the file systems in inactive volumes.
    """
    lvm, nodes = Lvm(programs, stack.root), [f"/dev/{device.kernel}" for device in devices]
    report, numbers = await lvm.report(nodes), {device.number for device in stack.devices}
    members = [device for device in report.devices if device.is_pv and device.number in numbers]
    groups = {member.group_uuid: member.group for member in members if member.group}
    own = {member.uuid for member in members}
    others = [device for device in report.devices if device.group_uuid in groups and device.uuid not in own]
    other_disks = await run_in_thread(_disk_names, others, stack.root) if others else []
    if any(member.used and not member.group for member in members):
        other_disks.append("the disks that contain the group's metadata")
    elif not others and any(group.missing for group in report.groups if group.uuid in groups):
        other_disks.append("a missing physical volume")
    rows = await lvm.rows("lvs", _VOLUME_FIELDS, only=nodes) if groups else []
    if groups and not rows:  # lvs omits an exported group. pvs lists its volumes, with the internal ones in brackets.
        rows = [row for row in await lvm.rows("pvs", _VOLUME_FIELDS, "--segments", only=nodes) if not row["lv_name"].startswith("[")]
    rows = [row for row in rows if row["vg_uuid"].replace("-", "") in groups and row["lv_name"]]
    active = {f"{vg_in_dm_name(device.name)}/{device.volume}" for device in stack.above if device.volume}
    inactive = {f"{row['vg_name']}/{row['lv_name']}" for row in rows} - active
    links = {link for row in rows for link in _volume_links(row)}
    if probe_contents and inactive:
        links.update(await _content_links(programs, await lvm.rows("pvs", _SEGMENT_FIELDS, "--segments", only=nodes), members, inactive))
    return LunVolumes(sorted(groups.values()), other_disks, sorted(inactive), links, devices=nodes)


def _volume_links(row: dict[str, str]) -> Iterator[str]:
    group, volume = row["vg_name"], row["lv_name"]
    name = f"{group.replace('-', '--')}-{volume.replace('-', '--')}"
    yield from (f"/dev/{group}/{volume}", f"/dev/mapper/{name}", f"/dev/disk/by-id/dm-name-{name}")
    yield f"/dev/disk/by-id/dm-uuid-LVM-{(row['vg_uuid'] + row['lv_uuid']).replace('-', '')}"


async def _content_links(
    programs: ProgramRunner, segments: Sequence[dict[str, str]], members: Sequence[LvmDevice], volumes: Collection[str]
) -> list[str]:
    """Return the links of the file systems at the start of these volumes, without activating them. Thin volumes have no such place."""
    nodes, links = {member.uuid: member.name for member in members}, list[str]()
    for row in segments:
        node, volume = nodes.get(row["pv_uuid"].replace("-", "")), f"{row['vg_name']}/{row['lv_name']}"
        if node is None or volume not in volumes or row["seg_start"] != "0":
            continue
        try:
            offset = int(row["pe_start"]) + int(row["pvseg_start"]) * int(row["vg_extent_size"])
        except ValueError:
            raise UnavailableError(f"lvm does not report where {volume} starts", code=LVM_GARBAGE) from None
        links += links_for(await probe_at(programs, node, offset))
    return links


def _disk_names(members: Sequence[LvmDevice], root: Path) -> list[str]:
    """Return the names of physical volumes. LVM was not allowed to read them, so udev's database provides the names."""
    names: dict[str, str] = {}
    for name, number in disks.numbers(root / "sys").items():
        uuid = udev_properties(number, root).get("ID_FS_UUID", "").replace("-", "")
        names.setdefault(uuid, disks.dm_name(root / "sys", name) or name)  # `dm-N` sorts before its paths
    return sorted(member.name if member.number else names.get(member.uuid, f"physical volume {member.uuid}") for member in members)
