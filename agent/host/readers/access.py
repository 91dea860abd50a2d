"""The part of `HostAccess` that the audit gets. It offers no way to start a program that is not confined."""

from agent.host.access import HostAccess
from apply.host.confinement.runner import ConfinedRunner
from apply.host.scsi.devices import ScsiDevices


class AuditAccess:
    """The audit's access to one host. `HostAccess` describes the attributes."""

    def __init__(self, access: HostAccess) -> None:
        self._access = access
        self.programs = ConfinedRunner(access.programs)
        self.is_real = access.is_real
        self.has_tools = access.has_tools
        self.is_proxmox_host = access.is_proxmox_host
        self.polled_root = access.polled_root
        self.sysfs = access.sysfs
        self.disks = access.disks
        self.paths = access.paths
        self.scanned = access.scanned
        self.notes = access.notes
        self.io_counters = access.io_counters
        self.daemon_control = access.daemon_control

    def scsi_devices(self) -> ScsiDevices:
        """Return the host's SCSI devices. The first call imports the modules of the tasks."""
        return self._access.task_host.devices

    def report_other_disk(self, wwid: str) -> None:
        """Report that a path of this LUN leads to another disk."""
        self._access.task_host.report_other_disk(wwid)
