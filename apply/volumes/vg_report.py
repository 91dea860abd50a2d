"""Volume groups as LVM reports them: pure.

One command tells all: `lvm pvs --all` lists every device that LVM looks at, with the group of each that is a physical volume. What stands
behind a device (a map, a path of one) is told by whoever asked (`Device.kind`, `Device.wwid`).
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass

import msgspec

from store.codes.storages import LVM_GARBAGE
from store.errors import UnavailableError

FIELDS = (
    "pv_name", "pv_major", "pv_minor", "pv_uuid", "pv_missing", "pv_duplicate", "pv_in_use",
    "vg_name", "vg_uuid", "vg_size", "vg_free", "vg_missing_pv_count", "lv_count",
)  # fmt: skip
"""The columns that are asked for (lvmreport(7)); all of them are known since LVM 2.02.158."""
AUTOACTIVATION = "vg_autoactivation"
"""One more, since LVM 2.03.12."""


@dataclass(frozen=True)
class Device:
    """A device that LVM looks at. `number` is `major:minor`, "" for a physical volume that is missing; `group` is "" if it is in none.

    `kind` is `map`, `partition` (of a map), `path` or `other`, `wwid` the LUN behind it. `member`: it is a physical volume; `used`: its
    header says that it belongs to a group, whose metadata may be elsewhere. Physical volumes of one `uuid` are one device twice, or copies.
    """

    name: str
    number: str
    kind: str = "other"
    wwid: str = ""
    member: bool = False
    used: bool = False
    duplicate: bool = False
    group: str = ""
    group_uuid: str = ""
    uuid: str = ""


@dataclass(frozen=True)
class VolumeGroup:
    """A volume group. `uuid` has no dashes; sizes in bytes; `missing` physical volumes are not there; `volumes` are logical volumes.

    `autoactivation`: LVM may activate its volumes by itself. An LVM that cannot leave that always does.
    """

    name: str
    uuid: str
    size_bytes: int
    free_bytes: int
    missing: int
    volumes: int
    autoactivation: bool = True


@dataclass(frozen=True)
class Report:
    """What LVM sees."""

    devices: tuple[Device, ...] = ()
    groups: tuple[VolumeGroup, ...] = ()

    def named(self, name: str) -> tuple[VolumeGroup, ...]:
        """The groups of a name; more than one is a fault."""
        return tuple(group for group in self.groups if group.name == name)

    def members(self, group: VolumeGroup) -> tuple[Device, ...]:
        """The physical volumes of a group that are there."""
        return tuple(d for d in self.devices if d.group_uuid == group.uuid and d.number)

    def copies(self, originals: Collection[str] = ()) -> dict[str, str]:
        """The LUNs that carry a copy of what another one carries (a snapshot, a clone), with that one, by WWID.

        The original is the one that is named in `originals`, or else the one that LVM would use.
        """
        equal: dict[str, list[Device]] = {}
        for device in self.devices:
            if device.uuid and device.wwid:
                equal.setdefault(device.uuid, []).append(device)
        firsts = [(min(alike, key=lambda d: (d.wwid not in originals, d.duplicate)).wwid, alike) for alike in equal.values()]
        return {device.wwid: first for first, alike in firsts for device in alike if device.wwid != first}

    def by_wwid(self) -> dict[str, frozenset[str]]:
        """The names of the groups on each LUN's map."""
        found: dict[str, set[str]] = {}
        for device in self.devices:
            if device.kind in ("map", "partition") and device.group:
                found.setdefault(device.wwid, set()).add(device.group)
        return {wwid: frozenset(groups) for wwid, groups in found.items()}


def parse_report(text: str, kind_of: Callable[[str], tuple[str, str]]) -> Report:
    """The report of `lvm pvs --all --reportformat json --units b --nosuffix` with `FIELDS`; `kind_of` says what a device number is.

    UnavailableError `lvm-garbage` for anything else.
    """
    try:
        document = msgspec.json.decode(text.encode())
        rows = [row for part in document["report"] for row in part["pv"]]
        devices = tuple(_device(row, kind_of) for row in rows)
        groups = {row["vg_uuid"]: _group(row) for row in rows if row["vg_name"] and not row["pv_duplicate"]}
    except (msgspec.MsgspecError, RecursionError, LookupError, TypeError, ValueError, AttributeError) as fault:
        message = f"lvm's report cannot be read: {type(fault).__name__}"
        raise UnavailableError(message, code=LVM_GARBAGE) from None
    return Report(devices, tuple(groups[uuid] for uuid in sorted(groups)))


def _device(row: Mapping[str, str], kind_of: Callable[[str], tuple[str, str]]) -> Device:
    there = not row["pv_missing"] and int(row["pv_major"]) >= 0
    number = f"{int(row['pv_major'])}:{int(row['pv_minor'])}" if there else ""
    kind, wwid = kind_of(number) if number else ("other", "")
    return Device(
        name=str(row["pv_name"]),
        number=number,
        kind=kind,
        wwid=wwid,
        member=bool(row["pv_uuid"]),
        used=bool(row["pv_in_use"]),
        duplicate=bool(row["pv_duplicate"]),
        group=str(row["vg_name"]),
        group_uuid=_plain(row["vg_uuid"]),
        uuid=_plain(row["pv_uuid"]),
    )


def _group(row: Mapping[str, str]) -> VolumeGroup:
    size, free, missing, volumes = (int(row[name]) for name in ("vg_size", "vg_free", "vg_missing_pv_count", "lv_count"))
    by_itself = bool(row.get(AUTOACTIVATION, "enabled"))
    return VolumeGroup(str(row["vg_name"]), _plain(row["vg_uuid"]), size, free, missing, volumes, by_itself)


def _plain(uuid: str) -> str:
    return uuid.replace("-", "")
