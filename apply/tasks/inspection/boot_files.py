"""The references to a LUN in the files that a host boots with: fstab, mount units, crypttab and the kernel command line."""

import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from apply.host.kernel import disks
from apply.host.kernel.files import kernel_name, read_or_empty
from apply.host.udev_database import udev_properties
from apply.tasks.inspection.stack import LunStack, label
from apply.volumes.boot.entries import CRYPTTAB, BootEntry, device_path, present_device, read_entries
from apply.volumes.in_use import refers_to_lun

SYSTEM_MOUNTS = frozenset({"/", "/boot", "/boot/efi", "/efi", "/etc", "/usr", "/var"})
"""The mount points without which a host cannot boot or run."""
_LINK_PROPERTIES = {
    "ID_FS_UUID": "by-uuid",
    "ID_FS_LABEL": "by-label",
    "ID_FS_LABEL_ENC": "by-label",
    "ID_PART_ENTRY_UUID": "by-partuuid",
    "ID_PART_ENTRY_NAME": "by-partlabel",
}
_WORD = re.compile(r"""[^\s,="']+""")


class Reference(NamedTuple):
    """One entry that names a device. `device` is the path in /dev that the entry stands for, and `text` describes the entry."""

    device: str
    text: str
    boot: bool = False
    guest: str = ""
    """The guest whose configuration has the entry, such as `VM 101`."""
    on_demand: bool = False
    """Whether the host does not need the device until an admin asks for it."""
    creates: str = ""
    """The name in /dev/mapper that the entry sets up."""
    entry: BootEntry | None = None
    """The entry whose source the device is."""
    storage: str = ""
    """The storage of Proxmox VE whose volume the device is."""
    target: str = ""
    """The lower-case iSCSI target or NVMe subsystem to which that storage connects when the guest starts."""
    is_unsaved: bool = False
    """Whether a running guest has the disk, but its stored configuration does not."""
    is_of_last_boot: bool = False
    """Whether the running kernel's command line has the device. The boot loader may have been changed since."""


@dataclass(frozen=True)
class LunNames:
    """The names of a LUN that do not depend on a device being present: those of its map, and paths in /dev for its contents."""

    wwid: str
    map_names: Collection[str]
    links: Collection[str]
    spanning: Collection[str] = ()
    """The UUIDs of the LUN's file systems that can have other disks as members."""


def read_references(root: Path) -> tuple[list[Reference], Sequence[str]]:
    """Return the entries of the host's files, and the unreadable files as in `BootEntries`. This call blocks."""
    references = []
    entries, unread = read_entries(root)
    for entry in entries:
        if entry.file == CRYPTTAB:
            references.append(Reference(entry.device, f"{CRYPTTAB} ({entry.source} as {entry.target})", creates=entry.target, entry=entry))
            continue
        text = f"{entry.file} ({entry.source} on {entry.target})"
        reference = Reference(entry.device, text, entry.target in SYSTEM_MOUNTS, on_demand=not entry.starts_at_boot)
        references += [reference._replace(entry=entry), *(reference._replace(device=device) for device in entry.other_devices)]
    for file in ("proc/cmdline", "etc/kernel/cmdline"):
        for argument in read_or_empty(root / file).split():
            if argument.startswith("root="):
                device = device_path(argument.removeprefix("root="))
                references.append(Reference(device, f"/{file} ({argument})", True, is_of_last_boot=file == "proc/cmdline"))
    for uuid in read_or_empty(root / "etc/kernel/proxmox-boot-uuids").split():
        references.append(Reference(device_path(f"UUID={uuid}"), f"/etc/kernel/proxmox-boot-uuids ({uuid})", True))
    return references, unread


def has_absent_file_system(references: Collection[Reference], root: Path) -> bool:
    """Return whether an entry names a UUID or a label that no device has now. It may be inside an inactive logical volume."""
    tagged = (entry.device for entry in references if entry.device.startswith(("/dev/disk/by-uuid/", "/dev/disk/by-label/")))
    return any(not present_device(device, root) for device in tagged)


def references_to(references: Collection[Reference], names: LunNames, stack: LunStack) -> list[Reference]:
    """Return the entries that refer to the LUN, or to anything on it. This call blocks."""
    own = {device.kernel for device in stack.devices}
    links = {*names.links, *(link for device in stack.devices for link in links_for(udev_properties(device.number, stack.root)))}
    links.update(f"/dev/mapper/{device.name}" for device in stack.devices if device.name)

    def refers(device: str) -> bool:
        present = kernel_name(device, stack.root)
        if present in own or refers_to_lun(device, names.wwid, ""):
            return True
        if present and (number := disks.number(stack.root / "sys", present)):
            # A guest's disk can contain the labels and volume names that the host's own disk has, so only a fellow member counts.
            return udev_properties(number, stack.root).get("ID_FS_UUID") in names.spanning
        if "-iscsi-" in device and any(kernel_name(link, stack.root) in own for link in _through_other_portals(device, stack.root)):
            return True
        return device in links or any(refers_to_lun(device, names.wwid, name) for name in names.map_names)

    return [entry for entry in references if refers(entry.device)]


def system_mounts(stack: LunStack) -> list[str]:
    """Describe the file systems of the operating system that are mounted from the stack."""
    return [
        f"{where} is mounted from {label(device)}"
        for device in stack.devices
        for where in stack.mounts[device.kernel]
        if where in SYSTEM_MOUNTS
    ]


def links_for(properties: dict[str, str]) -> Iterator[str]:
    """Yield the paths in /dev/disk that udev creates for a device with these properties."""
    return (device_path(f"/dev/disk/{directory}/{properties[key]}") for key, directory in _LINK_PROPERTIES.items() if properties.get(key))


def words_of(value: str) -> list[str]:
    """Split a value of a guest's configuration, such as `file=/dev/sdb,if=none`, so that each device path is one word."""
    return _WORD.findall(value)


def iscsi_links(address: str, root: Path) -> Iterator[str]:
    """Yield the links in /dev/disk/by-path to an iSCSI LUN, through all portals. `address` has the form `TARGET-lun-NUMBER`."""
    return (f"/dev/disk/by-path/{link.name}" for link in root.glob("dev/disk/by-path/*") if link.name.endswith(f"-iscsi-{address}"))


def _through_other_portals(device: str, root: Path) -> Iterator[str]:
    """Yield the links to the same iSCSI target and LUN number. The entry's own portal may have no session now."""
    return iscsi_links(re.sub(r"-part[0-9]+$", "", device.partition("-iscsi-")[2]), root)
