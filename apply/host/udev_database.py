"""Read access to the properties that udev has recorded for a block device or a network interface."""

from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

from apply.host.kernel.files import read_or_empty


class UdevRecord(NamedTuple):
    """The properties of a device, and the uptime at which udev first saw it, or 0."""

    properties: Mapping[str, str] = {}
    appeared: float = 0.0


def interface_record(index: int, root: Path) -> UdevRecord:
    """Return the record of the network interface with this index, which is empty if udev has none."""
    record = read_or_empty(root / "run/udev/data" / f"n{index}")
    return UdevRecord(record_properties(record), handled_at(record) or 0.0)


def udev_properties(number: str, root: Path = Path("/")) -> dict[str, str]:
    """Return the properties of the device with this number (`major:minor`), or an empty dict if udev has none."""
    return record_properties(udev_record(number, root))


def record_properties(record: str) -> dict[str, str]:
    """Return the properties in a device's record."""
    properties = dict(line[2:].split("=", 1) for line in record.splitlines() if line.startswith("E:") and "=" in line)
    # udev does not read a map again when a path joins or fails. The rules of multipath-tools 0.11 then keep only the encoded UUID and
    # label, which differ from the plain ones only in how they write unusual characters.
    for name in ("ID_FS_UUID", "ID_FS_LABEL"):
        if encoded := properties.get(f"{name}_ENC"):
            properties.setdefault(name, encoded)
    return properties


def udev_record(number: str, root: Path) -> str:
    """Return the record of the block device with this number, or an empty string."""
    return read_or_empty(f"{root}/run/udev/data/b{number}")


def character_seen_at(number: str, root: Path, started: float) -> float | None:
    """Return an uptime at which udev saw a character device, or None. `started` is the wall-clock time of the boot.

    If no rule has set a property, as for an NVMe controller, the record is empty. Only its file then shows a time, that of the last event.
    """
    file = root / "run/udev/data" / f"c{number}"
    if record := read_or_empty(file):
        return handled_at(record)
    try:
        uptime = file.stat().st_mtime - started
    except OSError:
        return None
    return uptime if uptime > 0 else None


def udev_links(number: str, root: Path) -> list[str]:
    """Return the paths of the links that udev has created for a block device."""
    return record_links(udev_record(number, root))


def record_links(record: str) -> list[str]:
    """Return the paths of the links in a record."""
    return [f"/dev/{line[2:]}" for line in record.splitlines() if line.startswith("S:")]


def udev_record_time(number: str, root: Path) -> float:
    """Return the wall-clock time at which udev last ran its rules for a block device, or 0."""
    try:
        return (root / "run/udev/data" / f"b{number}").stat().st_mtime
    except OSError:
        return 0.0


def handled_at(record: str) -> float | None:
    """Return when udev first saw the device of a record (monotonic seconds, or 0 if unknown), or None unless it has finished with it.

    Since systemd 256, udev writes the record before it runs the rules' programs, and marks it as `ID_PROCESSING` until then.
    """
    lines = record.splitlines()
    if not lines or "E:ID_PROCESSING=1" in lines:
        return None
    microseconds = next((line[2:] for line in lines if line.startswith("I:")), "")
    return int(microseconds) / 1e6 if microseconds.isdecimal() else 0.0
