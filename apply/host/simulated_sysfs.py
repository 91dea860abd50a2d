"""The path facts of a host with a simulated multipathd, whose iSCSI paths have portals but no sessions in the kernel."""

from pathlib import Path

from apply.host.kernel.files import read_attribute
from apply.host.path_facts import IscsiPortal
from apply.host.sysfs import Sysfs


class SimulatedSysfs(Sysfs):
    """The host's own sysfs or else the real one, and the portals in the directory `ports` (see `apply.simulated.tree.ports`)."""

    def __init__(self, ports: Path) -> None:
        own_tree = ports.with_suffix(".sys")  # the hosts of the demo have one, as does a host with native NVMe
        if own_tree.is_dir():
            super().__init__(own_tree, own_tree / "udev")
        else:
            super().__init__()
        self._portals = ports / "portals"

    def iscsi_portal(self, dev: str) -> IscsiPortal | None:
        address, _, port = read_attribute(f"{self._portals}/{dev}").rpartition(":")
        return IscsiPortal(address, int(port), 1) if port.isdecimal() else super().iscsi_portal(dev)
