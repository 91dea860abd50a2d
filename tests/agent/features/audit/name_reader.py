"""The reader of the device names that guests use, on a host made of files."""

from types import SimpleNamespace

from agent.cluster.view.reported_cells import GivenCells
from agent.features.audit.facts.names import NameReader
from agent.host.readers.source import AuditHost

OWN_VM, OTHER_VM = "etc/pve/nodes/n1/qemu-server/150.conf", "etc/pve/nodes/n2/qemu-server/151.conf"


def reader_of(host, *cells, reads_proxmox=True):
    settings = SimpleNamespace(simulated_root=host.root, proxmox_dir=host.root / "etc/pve" if reads_proxmox else None)
    access = SimpleNamespace(is_real=False, programs=host.programs)
    return NameReader(AuditHost("n1", settings, access, GivenCells({"n1": cells}), None, host.snapshot))
