"""The cluster manager of a host, which may mount file systems and activate volumes on whichever node it chooses.

While one runs, a mount, volume or array that the boot would not set up is not checked, unless a resource of Pacemaker names it.
"""

from collections.abc import Collection
from functools import cached_property
from pathlib import Path

from apply.host.daemon_process import DaemonProcess
from apply.host.kernel.files import KernelFiles
from apply.volumes.pacemaker import cib_parameters

_DAEMONS = {
    "pacemakerd": "Pacemaker",
    "pacemaker-remot": "Pacemaker",
    "had": "Veritas Cluster Server",
    "cmcld": "Serviceguard",
    "ohasd.bin": "Oracle Clusterware",
}
"""By the name of the process, which the kernel cuts to 15 characters."""
_UNITS = {"pacemakerd": "pacemaker.service", "pacemaker-remot": "pacemaker_remote.service"}
_PARAMETERS = ("directory", "vgname", "volgrpname", "crypt_dev", "md_dev", "raiddev", "pool")
"""The parameters of Pacemaker's resource agents that name a mount point, a volume group, a LUKS volume, an array or a ZFS pool."""


class ClusterManager:
    """One reading of the host below `root`. All properties block."""

    def __init__(self, root: Path) -> None:
        self._root = root

    @property
    def name(self) -> str:
        """The name of the manager that is running, or an empty string."""
        return _DAEMONS.get(self._daemon, "")

    @property
    def unit(self) -> str:
        """The service of the running manager, if its resources can be read."""
        return _UNITS.get(self._daemon, "")

    @cached_property
    def _daemon(self) -> str:
        return next((daemon for daemon in _DAEMONS if DaemonProcess(daemon, self._root).is_running()), "")

    def manages(self, name: str) -> bool:
        """Return whether a resource of the running manager has this mount point, group, mapping, array or pool."""
        return bool(self.unit) and name in self._values

    @cached_property
    def _values(self) -> Collection[str]:
        return {value.rstrip("/") for name, value in cib_parameters(KernelFiles(self._root)) if name in _PARAMETERS}
