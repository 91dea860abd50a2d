"""The parser and data model for LVM's report on devices and volume groups. This module does no I/O.

One command provides everything: `lvm pvs --all` lists every device that LVM scans, with the group of each physical volume. The
caller identifies each device as a map or a path (`LvmDevice.kind`, `LvmDevice.wwid`).
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass

import msgspec

from store.codes.storages import LVM_GARBAGE
from store.errors import UnavailableError

PVS_FIELDS = (
    "pv_name", "pv_major", "pv_minor", "pv_uuid", "pv_missing", "pv_duplicate", "pv_in_use",
    "vg_name", "vg_uuid", "vg_size", "vg_free", "vg_missing_pv_count", "lv_count",
)  # fmt: skip
"""The requested columns (lvmreport(7)). All of them exist since LVM 2.02.158."""
AUTOACTIVATION = "vg_autoactivation"
"""An additional column, which exists since LVM 2.03.12."""


@dataclass(frozen=True)
class LvmDevice:
    """A device that LVM scans. `number` is `major:minor`, or empty for a missing physical volume. `group` is empty if it has none.

    `kind` is `map`, `partition` (of a map), `namespace`, `path` or `other`, and `wwid` identifies its LUN. `is_pv` means that it is a
    physical volume. `used` means that its header assigns it to a group, whose metadata may be on other devices. Physical volumes with
    the same `uuid` are either one device seen twice, or copies.
    """

    name: str
    number: str
    kind: str = "other"
    wwid: str = ""
    is_pv: bool = False
    used: bool = False
    duplicate: bool = False
    group: str = ""
    group_uuid: str = ""
    uuid: str = ""


@dataclass(frozen=True)
class VolumeGroup:
    """A volume group. `uuid` has no dashes. `missing` counts its missing physical volumes, and `volumes` its logical volumes.

    `autoactivation` means that LVM may activate its volumes automatically. It is always true if LVM cannot disable that.
    """

    name: str
    uuid: str
    size_bytes: int
    free_bytes: int
    missing: int
    volumes: int
    autoactivation: bool = True


@dataclass(frozen=True)
class LvmReport:
    """The devices and volume groups that LVM sees."""

    devices: tuple[LvmDevice, ...] = ()
    groups: tuple[VolumeGroup, ...] = ()

    def named(self, name: str) -> tuple[VolumeGroup, ...]:
        """Return the groups with this name. More than one is a problem."""
        return tuple(group for group in self.groups if group.name == name)

    def members(self, group: VolumeGroup) -> tuple[LvmDevice, ...]:
        """Return the physical volumes of a group that are present."""
        return tuple(d for d in self.devices if d.group_uuid == group.uuid and d.number)

    def twins(self, uuids: Collection[str] | None = None) -> dict[str, list[LvmDevice]]:
        """Return the devices of each physical volume that is on several LUNs, such as a LUN and its snapshot, by its UUID.

        `uuids` restricts the search. Each poll searches once for each volume group, so its time would otherwise grow quickly.
        """
        by_uuid: dict[str, list[LvmDevice]] = {}
        for device in self.devices:
            is_wanted = uuids is None or device.uuid in uuids
            if is_wanted and device.uuid and device.wwid:
                by_uuid.setdefault(device.uuid, []).append(device)
        return {uuid: devices for uuid, devices in by_uuid.items() if len({device.wwid for device in devices}) > 1}

    def by_wwid(self) -> dict[str, frozenset[str]]:
        """Return the names of the groups on each LUN's map or namespace."""
        names: dict[str, set[str]] = {}
        for device in self.devices:
            if device.kind in ("map", "partition", "namespace") and device.group:
                names.setdefault(device.wwid, set()).add(device.group)
        return {wwid: frozenset(groups) for wwid, groups in names.items()}


def parse_report(text: str, classify: Callable[[str], tuple[str, str]]) -> LvmReport:
    """Parse the output of `lvm pvs --all --reportformat json --units b --nosuffix` with `PVS_FIELDS`.

    `classify` returns the kind and WWID for a device number. Raises UnavailableError `lvm-garbage` for malformed output.
    """
    try:
        document = msgspec.json.decode(text.encode())
        rows = [row for part in document["report"] for row in part["pv"]]
        devices = tuple(_device(row, classify) for row in rows)
        groups = {row["vg_uuid"]: _group(row) for row in rows if row["vg_name"] and not row["pv_duplicate"]}
    except (msgspec.MsgspecError, RecursionError, LookupError, TypeError, ValueError, AttributeError) as error:
        message = f"lvm's report cannot be read: {type(error).__name__}"
        raise UnavailableError(message, code=LVM_GARBAGE) from None
    return LvmReport(devices, tuple(groups[uuid] for uuid in sorted(groups)))


def _device(row: Mapping[str, str], classify: Callable[[str], tuple[str, str]]) -> LvmDevice:
    present = not row["pv_missing"] and int(row["pv_major"]) >= 0
    number = f"{int(row['pv_major'])}:{int(row['pv_minor'])}" if present else ""
    kind, wwid = classify(number) if number else ("other", "")
    return LvmDevice(
        name=str(row["pv_name"]),
        number=number,
        kind=kind,
        wwid=wwid,
        is_pv=bool(row["pv_uuid"]),
        used=bool(row["pv_in_use"]),
        duplicate=bool(row["pv_duplicate"]),
        group=str(row["vg_name"]),
        group_uuid=_strip_dashes(row["vg_uuid"]),
        uuid=_strip_dashes(row["pv_uuid"]),
    )


def _group(row: Mapping[str, str]) -> VolumeGroup:
    size, free, missing, volumes = (int(row[name]) for name in ("vg_size", "vg_free", "vg_missing_pv_count", "lv_count"))
    autoactivation = bool(row.get(AUTOACTIVATION, "enabled"))
    return VolumeGroup(str(row["vg_name"]), _strip_dashes(row["vg_uuid"]), size, free, missing, volumes, autoactivation)


def _strip_dashes(uuid: str) -> str:
    return uuid.replace("-", "")
