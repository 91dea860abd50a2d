"""A fake host whose LUN has grown on the array, and the task that resizes it."""

from apply.tasks.task import Operation
from tests.apply.tasks.fake_host import EXTENT, MIB, FakeHost, FakeLvm

WWID, OTHER = "3600a", "3600b"
OLD, NEW = 64 * MIB, 128 * MIB
GROWTH = ["rescan sda sdb", 'resize map "pool"']
SHARED = "lvm: vms\n\tvgname data\n\tshared 1\n"


def host_with_grown_lun(tmp_path):
    """Return a host whose LUN has grown on the array, with a physical volume on it, next to another LUN."""
    host = FakeHost(root=tmp_path)
    host.add_lun(WWID, OLD, "sda", "sdb", map_name="pool")
    host.add_lun(OTHER, OLD, "sdx", map_name="other")
    host.set_array_size(WWID, NEW)
    host.set_array_size(OTHER, NEW)
    host.lvm = FakeLvm(host, WWID, OLD - EXTENT)
    host.lvm.add_volume("/dev/mapper/pool", f"mpath-{WWID}")
    return host


async def resize(host, pvresize_node=""):
    return await host.run(Operation.RESIZE, wwid=WWID, pvresize_node=pvresize_node)


def install_proxmox(host, storage_cfg):
    (host.root / "etc/pve").mkdir(parents=True, exist_ok=True)
    if storage_cfg is not None:
        (host.root / "etc/pve/storage.cfg").write_text(storage_cfg)
