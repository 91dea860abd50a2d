"""A host with one NVMe subsystem, as files in sysfs, and the array behind it.

As in the kernel, a controller scans all namespaces, and each takes the size of the path that was scanned last.
"""

import json
import shutil
from dataclasses import dataclass, field
from pathlib import Path

from apply.host.kernel.nvme_records import ControllerAnswer, NamespaceAnswer
from apply.host.nvme_controllers import NvmeControllers
from apply.host.run_command import ProgramOutput
from apply.volumes.vg_report import PVS_FIELDS
from tests.apply.tasks.fake_host import EXTENT, MIB, FakeHost

NQN = "nqn.2001-05.com.example:shelf"
OLD, NEW = 64 * MIB, 128 * MIB


def wwid(nsid):
    return f"eui.{nsid:032x}"


class FakeControllers(NvmeControllers):
    """`array` has the size that each controller reports by NSID, `paths` the cached ones, and `heads` those of the devices."""

    def __init__(self, root: Path, *, controllers=2, namespaces=2, read_only=False):
        super().__init__(root, read_only=read_only, ask=self._answer)
        self.heads = dict.fromkeys(range(1, namespaces + 1), OLD)
        self.array = {f"nvme{number}": dict(self.heads) for number in range(controllers)}
        self.paths = {name: dict(self.heads) for name in self.array}
        self.states = dict.fromkeys(self.array, "live")
        self.ana = dict.fromkeys(self.array, "optimized")
        self.identities = {}
        """The WWIDs that a controller reports instead of the namespaces' own."""
        self.silent = set()
        self.scanned = []
        self.ignores_scans = False
        self.shrunk = False
        self.write()

    def grow(self, nsid=1, *controllers, size=NEW):
        for name in controllers or self.array:
            self.array[name][nsid] = size

    def scan(self, *controllers):
        """Scan as the kernel does when the array announces a change."""
        for name in controllers:
            self.paths[name] = dict(self.array[name])
            self.shrunk |= any(size < self.heads.get(nsid, 0) for nsid, size in self.array[name].items())
            self.heads |= self.array[name]
        self.write()

    def usable(self, nsid):
        return {name for name, sizes in self.paths.items() if self.states[name] == "live" and sizes.get(nsid) == self.heads[nsid]}

    def write(self):
        sysfs = self._root / "sys"
        top = sysfs / "class/nvme-subsystem/nvme-subsys0"
        files = {"subsysnqn": NQN}
        for number, name in enumerate(self.array):
            files |= {f"{name}/transport": "tcp", f"{name}/state": self.states[name], f"{name}/address": f"traddr=10.0.0.{number}"}
            for nsid, size in self.paths[name].items():
                files |= {f"{name}/nvme0c{number}n{nsid}/size": size // 512, f"{name}/nvme0c{number}n{nsid}/ana_state": self.ana[name]}
        for nsid, size in self.heads.items():
            attributes = {"nsid": nsid, "wwid": wwid(nsid), "size": size // 512, "dev": f"259:{nsid}"}
            files |= {f"nvme0n{nsid}/{name}": value for name, value in attributes.items()}
        shutil.rmtree(top, ignore_errors=True)
        for name, value in files.items():
            (top / name).parent.mkdir(parents=True, exist_ok=True)
            (top / name).write_text(f"{value}\n")
        for nsid in self.heads:
            head = top / f"nvme0n{nsid}"
            links = {sysfs / f"block/{head.name}": head, sysfs / f"dev/block/259:{nsid}": head, head / "device": top}
            links[self._root / f"dev/disk/by-id/nvme-{wwid(nsid)}"] = self._root / "dev" / head.name
            for link, target in links.items():
                link.parent.mkdir(parents=True, exist_ok=True)
                if not link.is_symlink():
                    link.symlink_to(target)
            (self._root / "dev" / head.name).touch()

    def set_wwid(self, nsid, text):
        """Change the WWID that the kernel has for a namespace, until the next `write`."""
        (self._root / f"sys/block/nvme0n{nsid}/wwid").write_text(f"{text}\n")

    def _request_scan(self, controller):
        self.scanned.append(controller)
        if not self.ignores_scans:
            self.scan(controller)

    def _answer(self, root, controller, nsids):
        if controller in self.silent:
            raise BlockingIOError
        sizes = self.array[controller]
        answers = {
            nsid: NamespaceAnswer(sizes.get(nsid, 0), frozenset({self.identities.get((controller, nsid), wwid(nsid))})) for nsid in nsids
        }
        return ControllerAnswer(answers, frozenset(sizes))


@dataclass
class NamespaceLvm:
    """LVM with a group on these namespaces. `size` is that of the first physical volume."""

    controllers: FakeControllers
    nsids: tuple[int, ...] = (1,)
    size: int = OLD - EXTENT
    resized: list[str] = field(default_factory=list)

    async def has(self, name):
        return True

    async def run(self, *argv, seconds):
        row = dict.fromkeys(PVS_FIELDS, "") | dict.fromkeys(("vg_size", "vg_free", "vg_missing_pv_count", "lv_count"), "0")
        row |= {"vg_name": "data", "vg_uuid": "vg", "pv_major": "259"}
        rows = [row | {"pv_name": f"/dev/nvme0n{nsid}", "pv_minor": str(nsid), "pv_uuid": f"pv{nsid}"} for nsid in self.nsids]
        sizes = {"pv_size": self.size, "dev_size": self.controllers.heads[1], "pe_start": MIB, "vg_extent_size": EXTENT}
        sizes |= {"pv_mda_count": 1, "pv_mda_size": MIB}
        return ProgramOutput(0, json.dumps({"report": [{"pv": rows if "--all" in argv else [sizes]}]}), "")

    async def run_modifying(self, *argv, seconds):
        self.resized.append(argv[2])
        self.size = self.controllers.heads[1] - EXTENT
        return ProgramOutput(0, "", "")


def nvme_host(root, *, read_only=False, **sizes):
    """Return a host and its controllers."""
    controllers = FakeControllers(root, read_only=read_only, **sizes)
    host = FakeHost(root=root, read_only=read_only, controllers=controllers)
    host.lvm = NamespaceLvm(controllers)
    return host, controllers
