"""Read access to the properties that udev has recorded for a block device."""

from pathlib import Path

from apply.host.kernel.files import read_or_empty


def udev_properties(number: str, root: Path = Path("/")) -> dict[str, str]:
    """Return the properties of the device with this number (`major:minor`), or an empty dict if udev has none."""
    lines = read_or_empty(root / "run/udev/data" / f"b{number}").splitlines()
    return dict(line[2:].split("=", 1) for line in lines if line.startswith("E:") and "=" in line)


def handled_at(record: str) -> float | None:
    """Return when udev first saw the device of a record (monotonic seconds, or 0 if unknown), or None unless it has finished with it.

    Since systemd 256, udev writes the record before it runs the rules' programs, and marks it as `ID_PROCESSING` until then.
    """
    lines = record.splitlines()
    if not lines or "E:ID_PROCESSING=1" in lines:
        return None
    microseconds = next((line[2:] for line in lines if line.startswith("I:")), "")
    return int(microseconds) / 1e6 if microseconds.isdecimal() else 0.0
