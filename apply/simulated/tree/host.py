"""The root directory of the simulated host. It remains when the simulator stops, as the kernel's devices do when multipathd stops.

The ports, remote ports, sessions and mounts are always there. The disks and maps take about 15 entries for each path, so they appear only
once the LUN file needs them (`_needs_devices`), and then stay. The users of the maps are known only if `run/open-counts` exists.
"""

from collections.abc import Sequence
from pathlib import Path

from apply.simulated.attachment import Bus, bus_of
from apply.simulated.lun_file import HostPortSpec, LunSpec, Phase
from apply.simulated.multipathd import SimulatedDaemon
from apply.simulated.scsi_disks import ScsiDisks
from apply.simulated.tree.endpoints import endpoint_entries
from apply.simulated.tree.io_counters import IoCounters
from apply.simulated.tree.maps import OPEN_COUNTS, MapLayout
from apply.simulated.tree.path_devices import device_fault, identification_pages, path_device_entries
from apply.simulated.tree.places import HostPlaces, host_port_places
from apply.simulated.tree.ports import port_entries
from apply.simulated.tree.writer import Entries, TreeWriter
from apply.simulated.users import Users


class HostTree:
    """The tree on disk. Each of its parts is built again only if its inputs have changed."""

    def __init__(self, root: Path) -> None:
        self._root = root.absolute()
        self._ports, self._disks, self._maps = (TreeWriter(root, part) for part in ("ports", "disks", "maps"))
        self._counters = IoCounters(root)
        self._shows_users = OPEN_COUNTS in self._maps.entries
        self._shows_devices = self._shows_users or bool(self._disks.entries)
        self._luns: Sequence[LunSpec] | None = None
        self._host_ports: Sequence[HostPortSpec] = ()
        self._places: HostPlaces = {}
        self._instances: dict[str, int | None] = {}
        self._map_inputs: object = None
        self._volume_minors: dict[str, int] = {}

    def update(self, daemon: SimulatedDaemon) -> None:
        """Make the tree show the daemon's host. The server calls this before each reply. A failure is logged."""
        if daemon.scsi.luns is not self._luns or daemon.scsi.host_ports is not self._host_ports:
            self._update_kernel(daemon)
        if self._shows_devices:
            self._counters.update(daemon.scsi.luns, self._places, daemon.now)
        maps = [(m.wwid, m.name, m.minor, m.sectors, m.table) for m in daemon.maps.values()] if self._shows_devices else []
        if (daemon.config, maps) != self._map_inputs:
            self._map_inputs = (daemon.config, maps)
            self._maps.write(self._map_entries(daemon))

    def _update_kernel(self, daemon: SimulatedDaemon) -> None:
        scsi = daemon.scsi
        self._luns, self._host_ports, self._map_inputs = scsi.luns, scsi.host_ports, None
        self._places = host_port_places(scsi.host_ports, scsi.numbering.host_of)
        self._shows_users = self._shows_users or bool(daemon.users)
        self._shows_devices = self._shows_devices or self._shows_users or any(map(_needs_devices, scsi.luns))
        paths = scsi.paths
        self._ports.write(port_entries(scsi.host_ports, paths, self._places) | endpoint_entries(scsi.host_ports, paths, self._places))
        if self._shows_devices:
            self._update_disks(scsi)

    def _update_disks(self, scsi: ScsiDisks) -> None:
        entries: Entries = {}
        for lun in scsi.luns:
            entries |= identification_pages(lun, self._places) | path_device_entries(lun, self._places)
        before, self._instances = self._instances, {path.dev: scsi.instance(path.dev) for lun in scsi.luns for path in lun.paths}
        for dev, instance in self._instances.items():
            if before.get(dev, instance) != instance:  # readers recognize a new device with an old name by the inode of this link
                self._disks.renew(f"sys/block/{dev}")
        self._disks.write(entries)

    def _map_entries(self, daemon: SimulatedDaemon) -> Entries:
        layout = MapLayout(self._root, self._places, self._volume_minors)
        if self._shows_devices:
            for lun in daemon.scsi.luns:
                layout.add_paths(lun, daemon.maps.get(lun.wwid), daemon.config)
            for m in daemon.maps.values():
                layout.add_map(m, daemon.users.get(m.wwid, Users()))
        return layout.finish(with_users=self._shows_users)


def _needs_devices(lun: LunSpec) -> bool:
    """Return whether a LUN has a fact that only the entries of its disks can show."""
    for path in lun.paths:
        if path.portal or path.port_group is not None or path.io.iops or device_fault(lun, path):
            return True
        if path.phase in (Phase.BLOCKED, Phase.SCANNED, Phase.HANDLED) or bus_of(path) in (Bus.SAS, Bus.SATA, Bus.RAID):
            return True
    return False
