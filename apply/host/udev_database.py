"""Read access to the properties that udev has recorded for a block device."""

from pathlib import Path

from apply.host.kernel.files import read_or_empty


def udev_properties(number: str, root: Path = Path("/")) -> dict[str, str]:
    """Return the properties of the device with this number (`major:minor`), or an empty dict if udev has none."""
    lines = read_or_empty(root / "run/udev/data" / f"b{number}").splitlines()
    return dict(line[2:].split("=", 1) for line in lines if line.startswith("E:") and "=" in line)
