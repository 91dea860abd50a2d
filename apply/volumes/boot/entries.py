"""The one reader of the entries that a host sets up at boot: fstab(5), crypttab(5) and the admin's mount units (systemd.mount(5)).

Nothing is cached, because guards use this reader.
"""

import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from apply.cells.audit.boot import Start
from apply.host.kernel.files import KernelFiles, kernel_name
from apply.host.kernel.mounts import unescaped
from apply.multipathd.topology import sanitize
from apply.volumes.boot.systemd_syntax import unit_settings
from apply.volumes.boot.units import Units
from apply.volumes.inventory.model import BlockDevice

FSTAB, CRYPTTAB = "/etc/fstab", "/etc/crypttab"
INITRAMFS_MOUNTS = ("/", "/usr")
_KERNEL_NAME = re.compile(r"/dev/(?:sd[a-z]+[0-9]*|nvme[0-9]+n[0-9]+(?:p[0-9]+)?|dm-[0-9]+)")
_UNIT_DIRECTORY = "etc/systemd/system"
_MAY_START = (Start.ENABLED, Start.NEEDS_FILE)
"""The file that a unit's condition asks for can appear at any time."""
_FALSE = frozenset({"0", "no", "false", "off"})
_AUTOMOUNT = "x-systemd.automount"
_TAG_DIRECTORIES = {"UUID": "by-uuid", "LABEL": "by-label", "PARTUUID": "by-partuuid", "PARTLABEL": "by-partlabel"}
_HEX_ESCAPE = re.compile(r"\\x([0-7][0-9a-f])")
_DISK_LINK = re.compile(r"(/dev/disk/[a-z-]+/)(.+)")
_ESCAPED_BY_UDEV = re.compile(r"[^0-9A-Za-z#+\-.:=@_\x80-\U0010ffff]")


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
    def device(self) -> str:
        """The path in /dev that the source stands for. A source that is no device, such as an NFS export, is unchanged."""
        return device_path(self.source)

    @property
    def other_devices(self) -> list[str]:
        """The paths of the file system's further members, such as an external log."""
        named = (option.partition("=")[2] for option in self.options if option.startswith(("device=", "logdev=", "rtdev=")))
        return sorted(map(device_path, named))

    @property
    def is_automount(self) -> bool:
        """Whether the file system is mounted on the first access."""
        return _AUTOMOUNT in self.options

    @property
    def starts_at_boot(self) -> bool:
        """Whether the host sets the entry up without an admin."""
        return "noauto" not in self.options or self.is_automount


class BootEntries(NamedTuple):
    """The entries of one host. A file in `unread` may name any device."""

    entries: Sequence[BootEntry]
    unread: Sequence[str]
    """The files that exist but cannot be read, each with the reason."""


def read_entries(root: Path) -> BootEntries:
    """Return the lines of fstab, the enabled units that mount a block device, and the lines of crypttab. This call blocks."""
    files = KernelFiles(root)
    entries = list(_fstab_entries(files))
    try:
        entries += _unit_entries(files)
    except OSError as error:  # it is unknown which units are enabled
        files.record(_UNIT_DIRECTORY, error, required=True)
    for name, source, *rest in _lines(files, CRYPTTAB):
        entries.append(BootEntry(CRYPTTAB, source, name, options=_options(rest)))
    return BootEntries(entries, sorted(files.unread))


def device_path(source: str) -> str:
    """Return the path in /dev for a source, with tags such as `UUID=` resolved, and without fstab's and udev's escapes."""
    path = unescaped(source)
    tag, equals, value = path.partition("=")
    if equals and tag in _TAG_DIRECTORIES:
        path = f"/dev/disk/{_TAG_DIRECTORIES[tag]}/" + value.strip("\"'")
    return _HEX_ESCAPE.sub(lambda match: chr(int(match[1], 16)), path)


def present_device(path: str, root: Path) -> str:
    """Return the kernel name of the device that a result of `device_path` leads to now, or an empty string. This call blocks."""
    if name := kernel_name(path, root):
        return name
    link = _DISK_LINK.fullmatch(path)
    if link is None:
        return ""
    return kernel_name(link[1] + _ESCAPED_BY_UDEV.sub(lambda match: f"\\x{ord(match[0]):02x}", link[2]), root)


def stable_name(device: BlockDevice) -> str:
    """Return a name of a device of the device mapper that survives a reboot, or an empty string for any other device."""
    if device.wwid:
        return sanitize(f"/dev/disk/by-id/dm-uuid-{device.uuid}")
    return sanitize(f"/dev/mapper/{device.name}") if device.name else ""


def is_unstable_name(device: str) -> bool:
    """Return whether a path in /dev can lead to another disk after a boot."""
    return _KERNEL_NAME.fullmatch(device) is not None


def _fstab_entries(files: KernelFiles) -> Iterator[BootEntry]:
    for source, where, *rest in _lines(files, FSTAB):
        options = _options(rest)
        has_own_order = any(option.startswith(("x-systemd.wanted-by=", "x-systemd.required-by=")) for option in options)
        yield BootEntry(FSTAB, source, unescaped(where).rstrip("/") or "/", rest[0] if rest else "", options, has_own_order)


def _unit_entries(files: KernelFiles) -> Iterator[BootEntry]:
    units = Units(files.root)
    for name in files.names(_UNIT_DIRECTORY):
        if not name.endswith(".mount"):
            continue
        file = f"{_UNIT_DIRECTORY}/{name}"
        settings = _unit_settings(files, file)
        source = settings.get("Mount.What", "")
        where = settings.get("Mount.Where", "")
        if not where or not device_path(source).startswith("/dev/"):
            continue
        # In a unit, these two options have no effect.
        options = frozenset(settings.get("Mount.Options", "").split(",")) - {"noauto", _AUTOMOUNT}
        if units.service(name).start not in _MAY_START:
            if units.service(f"{name.removesuffix('.mount')}.automount").start not in _MAY_START:
                continue
            options |= {_AUTOMOUNT}
        has_own_order = settings.get("Unit.DefaultDependencies", "").lower() in _FALSE
        yield BootEntry(f"/{file}", source, where.rstrip("/") or "/", settings.get("Mount.Type", ""), options, has_own_order)


def _unit_settings(files: KernelFiles, file: str) -> dict[str, str]:
    """Return the last value of each setting of a unit, after its drop-ins."""
    drop_ins = [f"{file}.d/{name}" for name in files.names(f"{file}.d") if name.endswith(".conf")]
    settings = unit_settings(map(files.text, (file, *drop_ins)))
    return {name: values[-1] for name, values in settings.items()}


def _lines(files: KernelFiles, file: str) -> list[list[str]]:
    """Return the fields of each line of fstab or crypttab that has at least two."""
    lines = map(str.split, files.text(file.removeprefix("/")).splitlines())
    return [fields for fields in lines if len(fields) > 1 and not fields[0].startswith("#")]


def _options(fields: Sequence[str]) -> frozenset[str]:
    """Return the options of a line of fstab or crypttab, given its fields from the third on."""
    return frozenset(fields[1].split(",") if len(fields) > 1 else ())
