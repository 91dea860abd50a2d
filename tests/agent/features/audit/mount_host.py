"""A host made of files for the checks of mounts. Its LUN `data` is on iSCSI, and it has a second, unused LUN and a local disk."""

import json
from pathlib import Path
from types import SimpleNamespace

from agent.cluster.view.reported_cells import GivenCells
from agent.features.audit.checks.mounts import CHECKS
from agent.features.audit.model.check import Examined
from apply.cells.multipath_map import no_paths
from apply.host.run_command import ProgramOutput
from apply.volumes.unmounts import Unmounts
from store.codes.maps import NO_PATHS
from store.health.cells import MULTIPATH_MAP, Cell
from store.kv import MemoryRecords
from tests.agent.features.audit.boot_host import WWID, BootHost
from tests.agent.features.audit.evidence import evidence_of
from tests.agent.features.audit.host_programs import run_program

OTHER = WWID[:-1] + "b"
GROUP_UUID = "a" * 32
WORKING = Cell(MULTIPATH_MAP, WWID, "healthy", (), {"paths": {**no_paths(), "usable": 2, "visible": 2}})
DEAD = Cell(MULTIPATH_MAP, WWID, "failed", (NO_PATHS,), {"paths": no_paths()})


class MountHost(BootHost):
    """It is also its own runner of programs, with an LVM that lists `groups` and `volumes`."""

    def __init__(self, root):
        super().__init__(root)
        self.device(9, "other", f"mpath-{OTHER}", "sdc")
        self.change({"dev/sda": "", "dev/sdz1": "", "dev/disk/by-uuid/u1": Path("dev/dm-0")})
        self.records, self.cells, self.groups, self.ran_lvm = MemoryRecords(), {"n1": [WORKING]}, [], False
        self.volumes, self.lvm_conf, self.lvm_version = [], {}, "2.03.31"
        self.san_entries, self.unmounts = {}, Unmounts()
        self.access = SimpleNamespace(is_real=False, has_tools=True, is_proxmox_host=False, programs=self)

    def add_volume(self):
        self.device(1, "data-part1", f"part1-mpath-{WWID}", "dm-0")
        self.device(2, "vg-lv", f"LVM-{GROUP_UUID}{'b' * 32}", "dm-1")
        self.change({"dev/vg/lv": Path("dev/dm-2")})

    def mount(self, places, kind="ext4"):
        """Replace the mount table. `places` has the kernel name for each mount point."""
        lines = [f"1 1 0:{number} / {where} rw - {kind} /dev/{kernel} rw" for number, (where, kernel) in enumerate(places.items())]
        self.change({"proc/self/mountinfo": "\n".join(lines)})

    def sibling(self):
        return self

    async def run(self, program, *arguments, seconds, directory=None):
        if program != "lvm":
            return await run_program(self.root, program, *arguments, seconds=seconds)
        self.ran_lvm = True
        if arguments[0] == "lvmconfig":
            return ProgramOutput(0 if arguments[1] in self.lvm_conf else 5, f"name={self.lvm_conf.get(arguments[1])}", "")
        if arguments[0] == "version":
            return ProgramOutput(0, f"LVM version: {self.lvm_version}", "")
        assert "--readonly" in arguments
        if arguments[0] == "lvs":
            return ProgramOutput(0, json.dumps({"report": [{"lv": self.volumes}]}), "")
        return ProgramOutput(5 if self.groups is None else 0, json.dumps({"report": [{"vg": self.groups}]}), "")

    def audit_host(self):
        pve = self.root / "etc/pve"
        settings = SimpleNamespace(simulated_root=self.root, proxmox_dir=pve, storage_cfg=pve / "storage.cfg")
        cells = GivenCells(self.cells)
        return SimpleNamespace(
            node="n1",
            settings=settings,
            access=self.access,
            records=self.records,
            cells=cells,
            is_local=False,
            devices=None,
            unmounts=self.unmounts,
            san_entries=lambda: dict(self.san_entries),
        )

    def run_check(self, code, *facts, config=None):
        [check] = [check for check in CHECKS if check.code == code]
        return list(check.run(evidence_of(config, n1=[*facts, *self.cells["n1"]])))


def verdict(results):
    """Return the type of the first result that is no count, `passed` if there is only a count, and otherwise an empty string."""
    return next((type(result).__name__ for result in results if not isinstance(result, Examined)), "passed" if results else "")
