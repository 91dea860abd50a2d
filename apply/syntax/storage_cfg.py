"""A parser for Proxmox VE's storage.cfg that follows PVE::SectionConfig and PVE::Storage::Plugin, but extracts only a few properties.

The file can contain passwords. Only the properties that locate a storage are read. All others are skipped and never appear in a
result, so a caller of this module cannot leak them.
"""

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from apply.options.portals import NVME_PORT, canonical_portal
from apply.options.values import NODE_NAME_PATTERN, STORAGE_ID, split_list
from store.document import parse_bool
from store.limits import limit

NVMEOF = "nvmeof"
"""The storage type that connects each of its nodes to the TCP portals of one NVMe subsystem."""
BLOCK_TYPES = frozenset({"lvm", "lvmthin", "iscsi", "iscsidirect", NVMEOF, "zfspool"})
"""Storage types whose data may be on a LUN of this host."""
PATHLESS_TYPES = frozenset({"iscsidirect", "zfs"})
"""Storage types whose guests connect to the portal themselves. `zfs` is ZFS over iSCSI."""
PROXMOX_TYPES = BLOCK_TYPES | frozenset(
    {"btrfs", "cephfs", "cifs", "dir", "drbd", "esxi", "glusterfs", "nfs", "pbs", "rbd", "sheepdog", "zfs"}
)
"""All storage types in current and past Proxmox VE documentation."""
READ_PROPERTIES = (
    "vgname",
    "pool",
    "base",
    "portal",
    "target",
    "subsysnqn",
    "portals",
    "nodes",
    "shared",
    "disable",
    "managed-multipath",
    "fast-io-fail-tmo",
)
"""The properties that are read in addition to type and ID."""

HEADER = re.compile(r"(?=\S++(?:(?<=:)\s++\S++)?\s*+\Z)(\S+):\s*+(\S++)\s*", re.ASCII)
"""The lookahead counts the words first. Without it, each colon in a non-header line would start a scan to the end of the line."""
_MALFORMED_HEADER = re.compile(r"\s*+[\w-]++\s*+:", re.ASCII)
_PLUGIN_TYPE = re.compile(r"[a-z][a-z0-9_-]{0,63}")
_CREDENTIAL = re.compile(r"pass|pw|secret|token|key|user|auth|cred")
PROPERTY = re.compile(r"\s+(\S+)(?:\s++(.*\S))?\s*", re.ASCII)
_WORD = re.compile(r"[!-~]{1,255}")
_LUN_VOLUME = re.compile(r"(?:\d+\.)*((?:scsi|dm-uuid-mpath)-.+)")
_NAMESPACE_VOLUME = re.compile(r"nvme-((?:eui|uuid|nvme)\..+)")
_WWID_LINK = re.compile(r"dm-uuid-mpath-(.+)|scsi-([23][0-9a-f]{16,})")
_FLAGS = frozenset({"shared", "disable", "managed-multipath"})
_ALWAYS_SHARED = frozenset({"iscsi", "iscsidirect", NVMEOF})
"""Types that are always shared, regardless of their `shared` property."""


@dataclass(frozen=True)
class ProxmoxStorage:
    """One storage. `line` is the 1-based line of its header. A missing property is "", and `nodes` is None for all nodes.

    `base` is a volume of another storage, `<storage>:<volume>`. `shared` means that all its nodes access the same storage.
    """

    type: str
    id: str
    line: int = 0
    vgname: str = ""
    pool: str = ""
    base: str = ""
    portal: str = ""
    target: str = ""
    nodes: frozenset[str] | None = None
    shared: bool = False
    disable: bool = False
    managed_multipath: bool = False
    """Whether Proxmox VE manages the maps of this iSCSI target's LUNs."""
    subsysnqn: str = ""
    portals: tuple[str, ...] = ()
    """The subsystem of an `nvmeof` storage, and its portals as `address:port`."""
    fast_io_fail_tmo: str = ""

    def is_enabled_on(self, names: Collection[str]) -> bool:
        """Return whether the storage is enabled for the host with these names."""
        is_for_host = self.nodes is None or not {name.lower() for name in names}.isdisjoint(node.lower() for node in self.nodes)
        return is_for_host and not self.disable

    def manages_maps_on(self, names: Collection[str]) -> bool:
        """Return whether Proxmox VE adds every LUN of the storage's target to the allow-list of the host with these names."""
        return self.type == "iscsi" and self.managed_multipath and self.is_enabled_on(names)


class Skipped(NamedTuple):
    """A part of the file that was not read as a storage: its 1-based first line, and the reason."""

    line: int
    message: str


@dataclass(frozen=True)
class StorageCfg:
    """The parsed contents of a storage.cfg.

    `swallowed` lists the 1-based lines of headers that are ignored because no empty line precedes them. `skipped` lists all other
    sections that are not among the storages.
    """

    storages: tuple[ProxmoxStorage, ...] = ()
    swallowed: tuple[int, ...] = ()
    skipped: tuple[Skipped, ...] = ()
    truncated: bool = False
    """Whether the file exceeds the limit on bytes or on storages."""


def lun_link(base: str) -> str:
    """Return the name of the link in /dev/disk/by-id that a `base` refers to, or "" if its volume is not a LUN.

    Proxmox VE names a LUN by channel, id and LUN number, followed by the link: `san:0.0.3.scsi-WWID`, or `san:0.0.3.dm-uuid-mpath-WWID`
    where the map has no `scsi-` link. It names an NVMe namespace by its link alone: `fabric:nvme-WWID`.
    """
    volume = base.partition(":")[2]
    match = _LUN_VOLUME.fullmatch(volume)
    return match[1] if match else volume if namespace_in_base(base) else ""


def namespace_in_base(base: str) -> str:
    """Return the WWID of the NVMe namespace that a `base` refers to, or ""."""
    match = _NAMESPACE_VOLUME.fullmatch(base.partition(":")[2])
    return match[1] if match else ""


def wwid_in_base(base: str) -> str:
    """Return the WWID that a `base` contains, or "" if its link may be named after something else.

    udev creates a `scsi-` link for each identifier of a disk, such as `scsi-SVENDOR_MODEL_SERIAL`. The WWID is the NAA or EUI
    identifier if the disk has one, so a link of another kind does not reveal the WWID.
    """
    match = _WWID_LINK.fullmatch(lun_link(base))
    return (match[1] or match[2]) if match else ""


def bounded_lines(text: str | bytes, skipped: list[Skipped]) -> list[str]:
    """Return the lines of a Proxmox VE file that are within the size limit. If the file is longer, add a note to `skipped`."""
    max_bytes = limit("storage_cfg_bytes")
    head = text[:max_bytes]
    lines = (head.decode("utf-8", "replace") if isinstance(head, bytes) else head).split("\n")
    if len(text) > max_bytes:
        skipped.append(Skipped(len(lines), f"the rest of the file is skipped: only {max_bytes:,} bytes are read"))
        lines.pop()  # a truncated line could name a different LUN
    return lines


def read_storage_cfg(text: str | bytes) -> StorageCfg:
    """Return the storages in a text with LF line endings, in file order. This never raises.

    Only an empty line ends a section. Of two properties with the same name, the first is used. Of two sections with the same ID,
    the second is used. Undocumented types are skipped, as is everything beyond the limits on bytes and storages.
    """
    reader = _Reader()
    for number, line in enumerate(bounded_lines(text, reader.skipped), start=1):
        reader.feed(number, line)
    reader.end_section()
    storages, max_storages, skipped = list(reader.storages.values()), limit("storage_cfg_storages"), reader.skipped
    for storage in storages[max_storages:]:
        skipped.append(Skipped(storage.line, f"storage {storage.id} is skipped: only {max_storages} storages are read"))
    truncated = len(text) > limit("storage_cfg_bytes") or len(storages) > max_storages
    return StorageCfg(tuple(storages[:max_storages]), tuple(reader.swallowed), tuple(sorted(skipped)), truncated)


@dataclass
class _Reader:
    """The state of one pass over a text."""

    storages: dict[str, ProxmoxStorage] = field(default_factory=dict)
    swallowed: list[int] = field(default_factory=list)
    skipped: list[Skipped] = field(default_factory=list)
    in_section: bool = False
    header: tuple[str, str, int] | None = None
    """The type, ID and line of the current section, or None in a skipped section."""
    options: dict[str, str] = field(default_factory=dict)

    def feed(self, number: int, line: str) -> None:
        if line.lstrip().startswith("#"):
            return
        if line in ("", "0"):  # the strings that are false in Perl
            self.end_section()
        elif self.in_section:
            self.read_property(number, line)
        elif match := HEADER.fullmatch(line):
            kind, name = match[1].lower(), match[2]
            self.in_section, self.options = True, {}
            if not (STORAGE_ID.fullmatch(name) and _WORD.fullmatch(name)):
                self.skipped.append(Skipped(number, "this storage is skipped: its ID is not valid"))
            elif kind not in PROXMOX_TYPES:
                self.skipped.append(Skipped(number, _unknown_type(kind, name)))
            else:
                self.header = (kind, name, number)
        elif _MALFORMED_HEADER.match(line):
            self.skipped.append(Skipped(number, "this section is skipped: its first line must be `TYPE: ID`, without indentation"))

    def read_property(self, number: int, line: str) -> None:
        match = PROPERTY.fullmatch(line)
        if match is None:
            if HEADER.fullmatch(line):
                self.swallowed.append(number)
        elif match[1] in READ_PROPERTIES and match[1] not in self.options and (match[2] or match[1] in _FLAGS):
            self.options[match[1]] = match[2] or "1"

    def end_section(self) -> None:
        if self.in_section and self.header is not None:
            storage = _build_storage(*self.header, self.options)
            if earlier := self.storages.pop(storage.id, None):
                self.skipped.append(Skipped(earlier.line, f"storage {storage.id} is skipped: line {storage.line} defines it again"))
            self.storages[storage.id] = storage
        self.in_section, self.header, self.options = False, None, {}


def _unknown_type(kind: str, name: str) -> str:
    """Describe a section of an unknown type, without its words if the line may be a password that lost its indentation."""
    if not _PLUGIN_TYPE.fullmatch(kind) or _CREDENTIAL.search(kind):
        return "this section is skipped: Pathmesh does not know its type"
    return f"storage {name} is skipped: Pathmesh does not know the type {kind}, which may belong to a plugin"


def _build_storage(kind: str, name: str, line: int, options: Mapping[str, str]) -> ProxmoxStorage:
    def word(option: str) -> str:
        value = options.get(option, "")
        return value if _WORD.fullmatch(value) else ""

    return ProxmoxStorage(
        type=kind,
        id=name,
        line=line,
        vgname=word("vgname"),
        pool=word("pool"),
        base=word("base"),
        portal=word("portal"),
        target=word("target"),
        nodes=frozenset(filter(NODE_NAME_PATTERN.fullmatch, split_list(options["nodes"]))) if "nodes" in options else None,
        shared=kind in _ALWAYS_SHARED or parse_bool(options.get("shared", "")) is True,
        disable=parse_bool(options.get("disable", "")) is True,
        managed_multipath=parse_bool(options.get("managed-multipath", "")) is True,
        fast_io_fail_tmo=word("fast-io-fail-tmo"),
        subsysnqn=word("subsysnqn"),
        portals=tuple(filter(None, (canonical_portal(portal, NVME_PORT) for portal in split_list(options.get("portals", ""))))),
    )
