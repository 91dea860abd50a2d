"""The references to a LUN in the files that a host boots with: fstab, mount units, crypttab and the kernel command line."""

import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from apply.host.kernel.files import kernel_name, read_or_empty
from apply.host.udev_database import udev_properties
from apply.tasks.inspection.stack import LunStack, label
from apply.volumes.boot.mount_units import mount_units
from apply.volumes.in_use import device_of, refers_to_lun
from apply.volumes.inventory.mounts import unescaped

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
_HEX_ESCAPE = re.compile(r"\\x([0-7][0-9a-f])")


class BootEntry(NamedTuple):
    """A line of fstab or crypttab, or a mount unit. `source` is as written. `target` is the mount point, or the name of the mapping."""

    file: str
    source: str
    target: str
    kind: str = ""
    """The type of the file system."""
    options: frozenset[str] = frozenset()
    has_own_order: bool = False
    """Whether the admin has replaced systemd's rules for when the entry starts."""

    @property
    def is_automount(self) -> bool:
        """Whether the file system is mounted on the first access."""
        return "x-systemd.automount" in self.options

    @property
    def starts_at_boot(self) -> bool:
        """Whether the host sets the entry up without an admin."""
        return "noauto" not in self.options or self.is_automount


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


@dataclass(frozen=True)
class LunNames:
    """The names of a LUN that do not depend on a device being present: those of its map, and paths in /dev for its contents."""

    wwid: str
    map_names: Collection[str]
    links: Collection[str]
    spanning: Collection[str] = ()
    """The UUIDs of the LUN's file systems that can have other disks as members."""


def read_references(root: Path) -> list[Reference]:
    """Return the entries of the host's files. This call blocks."""
    references = []
    for entry in _mount_entries(root):
        text = f"{entry.file} ({entry.source} on {entry.target})"
        reference = Reference(_path(entry.source), text, entry.target in SYSTEM_MOUNTS, on_demand=not entry.starts_at_boot)
        extra = sorted(option.partition("=")[2] for option in entry.options if option.startswith(("device=", "logdev=", "rtdev=")))
        references += [reference._replace(entry=entry), *(reference._replace(device=_path(device)) for device in extra)]
    for name, spec, *rest in _entries(root / "etc" / "crypttab"):
        entry = BootEntry("/etc/crypttab", spec, name, options=_options(rest))
        references.append(Reference(_path(spec), f"/etc/crypttab ({spec} as {name})", creates=name, entry=entry))
    for file in ("proc/cmdline", "etc/kernel/cmdline"):
        arguments = (argument for argument in read_or_empty(root / file).split() if argument.startswith("root="))
        references += [Reference(_path(argument.removeprefix("root=")), f"/{file} ({argument})", True) for argument in arguments]
    for uuid in read_or_empty(root / "etc/kernel/proxmox-boot-uuids").split():
        references.append(Reference(_path(f"UUID={uuid}"), f"/etc/kernel/proxmox-boot-uuids ({uuid})", True))
    return references


def has_absent_file_system(references: Collection[Reference], root: Path) -> bool:
    """Return whether an entry names a UUID or a label that no device has now. It may be inside an inactive logical volume."""
    tagged = (entry.device for entry in references if entry.device.startswith(("/dev/disk/by-uuid/", "/dev/disk/by-label/")))
    return any(not kernel_name(device, root) for device in tagged)


def references_to(references: Collection[Reference], names: LunNames, stack: LunStack) -> list[Reference]:
    """Return the entries that refer to the LUN, or to anything on it. This call blocks."""
    own = {device.kernel for device in stack.devices}
    links = {*names.links, *(link for device in stack.devices for link in links_for(udev_properties(device.number, stack.root)))}
    links.update(f"/dev/mapper/{device.name}" for device in stack.devices if device.name)

    def refers(device: str) -> bool:
        present = kernel_name(device, stack.root)
        if present in own or refers_to_lun(device, names.wwid, ""):
            return True
        if present and (number := _device_number(present, stack.root)):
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
    return (_path(f"/dev/disk/{directory}/{properties[key]}") for key, directory in _LINK_PROPERTIES.items() if properties.get(key))


def words_of(value: str) -> list[str]:
    """Split a value of a guest's configuration, such as `file=/dev/sdb,if=none`, so that each device path is one word."""
    return _WORD.findall(value)


def iscsi_links(address: str, root: Path) -> Iterator[str]:
    """Yield the links in /dev/disk/by-path to an iSCSI LUN, through all portals. `address` has the form `TARGET-lun-NUMBER`."""
    return (f"/dev/disk/by-path/{link.name}" for link in root.glob("dev/disk/by-path/*") if link.name.endswith(f"-iscsi-{address}"))


def _through_other_portals(device: str, root: Path) -> Iterator[str]:
    """Yield the links to the same iSCSI target and LUN number. The entry's own portal may have no session now."""
    return iscsi_links(re.sub(r"-part[0-9]+$", "", device.partition("-iscsi-")[2]), root)


def _mount_entries(root: Path) -> Iterator[BootEntry]:
    for spec, where, *rest in _entries(root / "etc" / "fstab"):
        options = _options(rest)
        has_own_order = any(option.startswith(("x-systemd.wanted-by=", "x-systemd.required-by=")) for option in options)
        yield BootEntry("/etc/fstab", spec, unescaped(where).rstrip("/") or "/", rest[0] if rest else "", options, has_own_order)
    for unit in mount_units(root):
        # In a unit, `noauto` has no effect.
        options = frozenset(unit.options.split(",")) - {"noauto", "x-systemd.automount"}
        if unit.is_automount:
            options |= {"x-systemd.automount"}
        yield BootEntry(unit.file, unit.what, unit.where.rstrip("/") or "/", unit.kind, options, unit.has_own_order)


def _options(fields: Sequence[str]) -> frozenset[str]:
    """Return the options of a line of fstab or crypttab, given its fields from the third on."""
    return frozenset(fields[1].split(",") if len(fields) > 1 else ())


def _path(spec: str) -> str:
    """Return the path in /dev for an entry's device, without udev's escapes."""
    return _HEX_ESCAPE.sub(lambda match: chr(int(match[1], 16)), device_of(spec.replace("'", '"')))


def _entries(path: Path) -> list[list[str]]:
    lines = map(str.split, read_or_empty(path).splitlines())
    return [fields for fields in lines if len(fields) > 1 and not fields[0].startswith("#")]


def _device_number(name: str, root: Path) -> str:
    return read_or_empty(root / "sys/block" / name / "dev") or read_or_empty(root / "sys/class/block" / name / "dev")
