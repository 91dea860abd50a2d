"""The timeouts of paths, from sysfs, where multipathd may have overwritten the values of iscsid.conf and of the drivers.

The kernel has all these attributes in memory. The directories of sessions and NVMe controllers also contain secrets, so attributes are
only read by name. The formulas follow libiscsi.c, scsi_transport_iscsi.c, scsi_transport_fc.c and drivers/nvme/host of Linux 6.12.
"""

import math
import os
import re
from pathlib import Path

from apply.cells.audit.boot import UNLIMITED
from apply.cells.audit.failover import FC, ISCSI, NVME, NVME_FC, OTHER_TRANSPORT, PathTimeouts, longest, total
from apply.host.kernel.files import read_attribute
from apply.host.kernel.iscsi import FIRMWARE_DRIVER

_UNREADABLE = PathTimeouts()
_SESSION = re.compile(r"/(host[0-9]+)/session([0-9]+)/")
_REMOTE_PORT = re.compile(r"/(rport-[0-9:-]+)/")
_KEEP_ALIVE_FACTOR = 1.5
"""The host sends a keep-alive after half of `kato`, and waits for `kato`."""


class TimeoutReader:
    """One reading of the sysfs that is mounted at `root`. The paths of a session or a remote port share its attributes."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._texts: dict[str, str] = {}

    def of_path(self, dev: str) -> PathTimeouts:
        """Return the timeouts of a map's path device."""
        device = f"block/{dev}/device"
        if dev.startswith("nvme"):
            timeouts = self.of_controller(device)
            # Requests of device-mapper fail immediately while the controller reconnects.
            return PathTimeouts(timeouts.transport, timeouts.stall, timeouts.silent_stall, setting=timeouts.setting)
        try:
            command = self._seconds(f"{device}/timeout")
            location = self._location(dev)
            if session := _SESSION.search(location):
                return self._iscsi(session[1], session[2], command)
            if port := _REMOTE_PORT.search(location):
                return self._fibre_channel(port[1], command)
        except ValueError:
            return _UNREADABLE
        return PathTimeouts(OTHER_TRANSPORT, silent_stall=command)

    def target_of(self, dev: str) -> str:
        """Return the iSCSI target of a path device, or an empty string."""
        session = _SESSION.search(self._location(dev))
        return self._text(f"class/iscsi_session/session{session[2]}/targetname") if session else ""

    def of_controller(self, directory: str) -> PathTimeouts:
        """Return the timeouts of the NVMe controller that has this directory below the root."""
        transport = self._text(f"{directory}/transport")
        try:
            command = self._seconds("module/nvme_core/parameters/io_timeout")
            if transport == "pcie":
                return PathTimeouts(OTHER_TRANSPORT, silent_stall=command)
            keep_alive = math.ceil(self._seconds(f"{directory}/kato") * _KEEP_ALIVE_FACTOR)
            limits = {self._limit(f"{directory}/{name}") for name in ("fast_io_fail_tmo", "ctrl_loss_tmo")}
        except ValueError:
            return _UNREADABLE
        stall, setting = (keep_alive, "kato") if 0 < keep_alive < command else (command, "io_timeout")
        hold = min(limits - {UNLIMITED}, default=UNLIMITED)
        return PathTimeouts(NVME_FC if transport == "fc" else NVME, stall, hold=hold, setting=setting)

    def _iscsi(self, host: str, number: str, command: int) -> PathTimeouts:
        session, connection = f"class/iscsi_session/session{number}", f"class/iscsi_connection/connection{number}:0"
        recovery = self._limit(f"{session}/recovery_tmo")
        if self._text(f"class/scsi_host/{host}/proc_name") == FIRMWARE_DRIVER:
            # The firmware sends its own pings, at an interval that the host cannot see.
            return PathTimeouts(ISCSI, recovery, recovery, recovery, "recovery_tmo")
        idle, answer = self._seconds(f"{connection}/recv_tmo"), self._seconds(f"{connection}/ping_tmo")
        if not idle:
            silent = total(command, self._seconds(f"{session}/abort_tmo"), recovery)
            return PathTimeouts(ISCSI, recovery, silent, recovery, "recovery_tmo", pings_off=True)
        setting = "recovery_tmo" if longest(recovery, idle + answer) == recovery else "ping_tmo"
        return PathTimeouts(ISCSI, total(idle, answer, recovery), hold=recovery, setting=setting)

    def _fibre_channel(self, port: str, command: int) -> PathTimeouts:
        directory = f"class/fc_remote_ports/{port}"
        setting = "dev_loss_tmo" if self._limit(f"{directory}/fast_io_fail_tmo") == UNLIMITED else "fast_io_fail_tmo"
        hold = self._seconds(f"{directory}/{setting}")
        return PathTimeouts(FC, hold, command, hold, setting)

    def _location(self, dev: str) -> str:
        return os.path.realpath(f"{self._root}/block/{dev}/device")

    def _limit(self, name: str) -> int:
        """Return a timeout that can be turned off. Raises ValueError."""
        seconds = UNLIMITED if self._text(name) == "off" else self._seconds(name)
        return UNLIMITED if seconds < 0 else seconds

    def _seconds(self, name: str) -> int:
        return int(self._text(name))

    def _text(self, name: str) -> str:
        if name not in self._texts:
            self._texts[name] = read_attribute(f"{self._root}/{name}")
        return self._texts[name]
