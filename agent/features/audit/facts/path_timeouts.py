"""The timeouts of paths, from sysfs, where multipathd may have overwritten the values of iscsid.conf and of the drivers."""

from pathlib import Path

from apply.cells.audit.failover import OTHER_TRANSPORT, PathTimeouts
from apply.host.kernel import disks, fc, iscsi, nvme
from apply.host.kernel.attachment import attachment_of
from apply.host.path_facts import Attachment, Bus

_UNREADABLE = PathTimeouts()


class TimeoutReader:
    """One reading of the sysfs that is mounted at `root`. The paths of a session or a remote port share its attributes."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._by_endpoint: dict[tuple[str, int], PathTimeouts] = {}

    def of_path(self, dev: str) -> PathTimeouts:
        """Return the timeouts of a map's path device."""
        if dev.startswith("nvme"):
            timeouts = self.of_controller(dev)
            # Requests of device-mapper fail immediately while the controller reconnects.
            return PathTimeouts(timeouts.transport, timeouts.stall, timeouts.silent_stall, setting=timeouts.setting)
        command, attachment = disks.command_timeout(self._root, dev), attachment_of(self._root, dev)
        if command is None:
            return _UNREADABLE
        key = (attachment.endpoint, command)
        if key not in self._by_endpoint:
            self._by_endpoint[key] = self._of_endpoint(attachment, command)
        return self._by_endpoint[key]

    def target_of(self, dev: str) -> str:
        """Return the iSCSI target of a path device, or an empty string."""
        attachment = attachment_of(self._root, dev)
        return iscsi.target_name(self._root, attachment.endpoint) if attachment.bus is Bus.ISCSI else ""

    def of_controller(self, name: str) -> PathTimeouts:
        """Return the timeouts of an NVMe controller, given its name or that of its namespace."""
        try:
            return nvme.timeouts(self._root, name)
        except ValueError:
            return _UNREADABLE

    def _of_endpoint(self, attachment: Attachment, command: int) -> PathTimeouts:
        try:
            if attachment.bus is Bus.ISCSI:
                return iscsi.timeouts(self._root, attachment, command)
            if attachment.bus is Bus.FC:
                return fc.timeouts(self._root, attachment.endpoint, command)
        except ValueError:
            return _UNREADABLE
        return PathTimeouts(OTHER_TRANSPORT, silent_stall=command)
