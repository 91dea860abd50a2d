"""LVM's devices file. If a host has one, its LVM ignores every device that the file does not list. Source: lvmdevices(8)."""

from pathlib import Path

from apply.host.kernel.files import read_or_empty

_DEVICES_FILE = "etc/lvm/devices/system.devices"


def devices_file_lacks(wwid: str, root: Path, is_namespace: bool = False) -> bool:
    """Return whether the host below `root` has a devices file without an entry for the LUN's map or namespace. This call blocks."""
    text = read_or_empty(root / _DEVICES_FILE)
    entries = (line.split() for line in text.splitlines() if not line.startswith("#"))
    names = {f"IDNAME=mpath-{wwid}", *([f"IDNAME={wwid}"] if is_namespace else [])}
    return bool(text) and all(names.isdisjoint(fields) for fields in entries)
