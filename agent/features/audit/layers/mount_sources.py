"""The device that a mount's entry names: whether it exists, and whether its file system has the entry's type."""

from pathlib import Path

from agent.features.audit.layers.devices import Devices
from agent.features.audit.layers.entry_options import ENDS_IN_EMERGENCY, EntryOptions
from agent.features.audit.layers.model import fails, not_checked
from apply.cells.audit.layers import Verdict
from apply.host.kernel.mounts import Mount
from apply.host.udev_database import udev_properties
from apply.multipathd.topology import sanitize
from apply.volumes.boot.entries import present_device
from apply.volumes.boot.mount_options import is_bind
from store.codes.audit.mounts import MOUNT_SOURCE_WRONG

_OTHER_NETWORK_DEVICES = ("/dev/rbd", "/dev/nbd", "/dev/drbd")
_EXT = ("ext2", "ext3", "ext4")


class MountSources:
    """The verdicts on the sources of mount units. `mount` is the current mount at the unit's place, if any. All methods block."""

    def __init__(self, devices: Devices, options: EntryOptions) -> None:
        self._root = devices.boot.root
        self._units = devices.boot.units
        self._inventory = devices.backings.inventory
        self._options = options

    def file_system_type(self, source: str) -> str:
        """Return the type of the file system on a device, if udev knows it."""
        device = self._inventory.device_or_partition(present_device(source, self._root))
        return udev_properties(device.number, self._root).get("ID_FS_TYPE", "")

    def type_obstacle(self, unit: str, source: str, mount: Mount | None) -> Verdict | None:
        """Return the verdict on an entry whose type cannot mount the file system on its device."""
        mounted_type = mount.kind if mount else ""
        content = self.file_system_type(source) or mounted_type
        accepted = {"", "auto", content, mounted_type}
        if content in _EXT:
            accepted.update(_EXT[_EXT.index(content) :])  # a later driver also mounts the earlier formats
        entry_types = self._units.value(unit, "Mount.Type").split(",")
        is_comparable = content and not mounted_type.startswith("fuse")
        if not is_comparable or accepted.intersection(entry_types):
            return None
        problem = f"its entry has the type {sanitize(entry_types[0])}, but the file system is {sanitize(content)}"
        return fails("other-type", problem, "Correct the type, and run `systemctl daemon-reload`", MOUNT_SOURCE_WRONG)

    def doubt_without_lun(self, unit: str, source: str, mount: Mount | None) -> Verdict | None:
        """Return the verdict on an entry that matters although it is not known to be on a LUN."""
        if danger := self._danger_of_absence(unit, source, mount):
            reason = f"its source {sanitize(source)} does not exist, and {danger}"
            return not_checked("absent-source", reason, "Restore the source, or correct or remove the entry", MOUNT_SOURCE_WRONG)
        if mount is not None:
            return None
        content = self.file_system_type(source) if source.startswith("/dev/") else ""
        return self._options.local_doubt(unit, content or self._units.value(unit, "Mount.Type"))

    def _danger_of_absence(self, unit: str, source: str, mount: Mount | None) -> str:
        """Return why a missing source matters although it is not known to be on a LUN, or an empty string."""
        options = self._options.of(unit)
        if not is_absent_device(source, self._root) or is_bind(options):
            return ""
        if "_netdev" in options.split(",") and mount is None and not source.startswith(_OTHER_NETWORK_DEVICES):
            return "it may be a LUN, because the entry has `_netdev`"
        return f"without it {ENDS_IN_EMERGENCY}" if self._options.stops_boot(unit) else ""


def is_absent_device(source: str, root: Path) -> bool:
    """Return whether a source names a device that the host does not have."""
    return source.startswith("/dev/") and not present_device(source, root)
