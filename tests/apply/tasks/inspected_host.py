"""A directory with the layout of a real host, on which a LUN is inspected."""

import asyncio
import json
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from apply.cells.tasks import LunInspection
from apply.files.host_paths import HostPaths
from apply.host.run_command import HostProgramRunner, ProgramOutput
from apply.host.scsi.devices import Answer, Identity, ScsiDevice
from apply.multipathd.topology import DaemonPath, DaemonSnapshot, Map, PathGroup, Topology
from apply.syntax.reader import read_conf
from apply.tasks import inspect
from apply.tasks.inspection.hypervisors import HypervisorFacts, Hypervisors
from apply.tasks.retire.refusals import refusals
from apply.tasks.task import Operation, Task
from apply.volumes.vg_report import PVS_FIELDS
from tests.apply.volumes.activation.peers import volume_row

WWID, OTHER = (f"36001405{digit * 25}" for digit in "ab")
GROUP_UUID, VOLUME_UUID = "G" * 32, "V" * 32
THIS, SILENT, UNMAPPED = Identity(Answer.IDENTIFIED, frozenset({WWID})), Identity(Answer.SILENT), Identity(Answer.UNMAPPED)
VM, REMOTE_VM, DOMAIN = "pve/nodes/n1/qemu-server/104.conf", "pve/nodes/n2/qemu-server/104.conf", "libvirt/qemu/db.xml"


class InspectedHost:
    """A host that boots from vda. The map `old` (dm-0) has the paths sda and sdb, and an unused partition map (dm-1).

    It stands in for multipathd, the SCSI devices and the programs.
    """

    def __init__(self, root: Path) -> None:
        self.root = root
        self.numbers: dict[str, str] = {}
        self.answers = {"sda": THIS, "sdb": THIS}
        self.checker = "ready"
        self.has_map = True
        self.open_counts: Callable[[], dict[str, int]] = lambda: {"dm-0": 1}
        self.reports: dict[str, list[dict[str, str]]] = {"pvs": [], "lvs": [], "segments": []}
        self.signatures: list[dict[str, str]] = []
        self.unreadable: set[str] = set()
        self.features = self.defaults = ""
        self.hypervisors: Hypervisors | None = None
        self.lvm_hangs = False
        self.calls: list[tuple[str, ...]] = []
        for name in ("vda", "sda", "sdb"):
            self.add(name)
        self.add("sdb1", parent="sdb")
        self.add("dm-0", "old", f"mpath-{WWID}", on=("sda", "sdb"))
        self.add("dm-1", "old-part1", f"part1-mpath-{WWID}", on=("dm-0",))
        self.mount("vda", "/")

    def write(self, path: str, text: str) -> None:
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        with (self.root / path).open("a") as file:
            file.write(f"{text}\n")

    def link(self, path: str, target: Path | str) -> None:
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path).symlink_to(target)

    def add(self, kernel: str, name: str = "", uuid: str = "", *, on: Sequence[str] = (), parent: str = "") -> None:
        directory = f"sys/block/{parent}/{kernel}"
        self.numbers[kernel] = f"8:{len(self.numbers)}"
        self.write(f"{directory}/dev", self.numbers[kernel])
        self.write(f"dev/{kernel}", "")
        if parent:
            self.write(f"{directory}/partition", "1")
        if name:
            self.write(f"{directory}/dm/name", name)
            self.write(f"{directory}/dm/uuid", uuid)
        for lower in on:
            self.link(f"sys/block/{lower}/holders/{kernel}", self.root / directory)

    def add_volume(self, on: str = "dm-1") -> None:
        self.add("dm-2", "my--vg-data", f"LVM-{GROUP_UUID}{VOLUME_UUID}", on=(on,))

    def mount(self, kernel: str, where: str) -> None:
        self.write("proc/self/mountinfo", f"1 1 {self.numbers[kernel]} / {where} rw - ext4 /dev/{kernel} rw")

    def process(self, pid: int, program: str, target: str, cgroup: str = "/user.slice") -> None:
        self.write(f"proc/{pid}/comm", program)
        self.write(f"proc/{pid}/cgroup", f"0::{cgroup}")
        self.link(f"proc/{pid}/fd/3", target if target.startswith("/") else self.root / "dev" / target)

    def udev(self, kernel: str, **properties: str) -> None:
        for key, value in properties.items():
            self.write(f"run/udev/data/b{self.numbers[kernel]}", f"E:{key}={value}")

    def physical_volume(self, kernel: str | None, uuid: str) -> None:
        major, minor = self.numbers[kernel].split(":") if kernel else ("-1", "-1")
        row = dict.fromkeys(PVS_FIELDS, "") | dict.fromkeys(("vg_size", "vg_free", "vg_missing_pv_count", "lv_count"), "0")
        row |= {"pv_name": f"/dev/{kernel}", "pv_major": major, "pv_minor": minor, "pv_uuid": uuid, "pv_in_use": "used"}
        self.reports["pvs"].append(row | {"vg_name": "my-vg", "vg_uuid": GROUP_UUID, "pv_missing": "" if kernel else "missing"})

    def inactive_volume(self) -> None:
        self.signatures = [{"type": "dos"}]
        self.physical_volume("dm-1", "P1")
        self.reports["lvs"].append(volume_row("my-vg/vm-1", vg_uuid=GROUP_UUID, lv_uuid="I" * 32))
        place = {"pe_start": "1048576", "vg_extent_size": "4194304", "pvseg_start": "2", "seg_start": "0"}
        self.reports["segments"].append({"pv_uuid": "P1", "vg_name": "my-vg", "lv_name": "vm-1", **place})

    async def inspect(self, *, has_tools: bool = True, wwid: str = WWID) -> LunInspection:
        fake: Any = self
        paths = HostPaths(self.root / "etc/multipath", self.root / "state")
        facts = await self.hypervisors.read() if self.hypervisors else HypervisorFacts()
        programs = fake if has_tools else None
        inspector = inspect.LunInspector(root=self.root, paths=paths, daemon=fake, devices=fake, programs=programs, is_real=True)
        return await inspector.inspect(wwid, facts)

    async def read(self) -> DaemonSnapshot:
        state = "active" if self.checker == "ready" else "failed"
        group = PathGroup(paths=tuple(DaemonPath(dev, dm_st=state, chk_st=self.checker) for dev in self.answers))
        maps = (Map(WWID, "old", "dm-0", dm_st="active", features=self.features, path_groups=(group,)),) if self.has_map else ()
        return DaemonSnapshot(1, read_conf(f"defaults {{\n{self.defaults}\n}}\n"), Topology(maps), {})

    async def disks(self) -> list[ScsiDevice]:
        return [ScsiDevice(name, "1:0:0:1", "iqn.2004-04.com.example:a,1", frozenset({WWID}), 1, "running", ()) for name in self.answers]

    async def identify(self, devices: Sequence[ScsiDevice]) -> list[Identity]:
        return [self.answers[device.name] for device in devices]

    async def has(self, name: str) -> bool:
        return True

    async def wait_for_readers(self, seconds: float) -> frozenset[int]:
        return frozenset()

    async def run(self, *argv: str, seconds: float) -> ProgramOutput:
        self.calls.append(argv)
        if argv[0] == "dmsetup":
            counts = self.open_counts().items()
            return ProgramOutput(0, "".join(f"{self.numbers[name].replace(':', ' ')} {count}\n" for name, count in counts), "")
        if argv[0] == "dd" and argv[1].removeprefix("if=/dev/") in self.unreadable:
            return ProgramOutput(1, "", "Input/output error")
        outputs = {
            "blockdev": str(64 << 20),
            "dd": "" if "of=/dev/null" in argv else "\0" * (4 << 20),
            "partx": "1 2048 8192\n",
            "wipefs": json.dumps({"signatures": self.signatures}),
        }
        if argv[0] in outputs:
            return ProgramOutput(0, outputs[argv[0]], "")
        if argv[0] == "blkid" and "--size" in argv:
            return ProgramOutput(0, "ID_FS_TYPE=LVM2_member\n", "")
        if argv[0] == "blkid":
            return ProgramOutput(0, "ID_FS_UUID=inside\n", "") if str(9 << 20) in argv else ProgramOutput(2, "", "")
        if self.lvm_hangs:
            await asyncio.Event().wait()
        if argv[1] == "version":
            return ProgramOutput(0, "LVM version: 2.03.16(2)", "")
        if argv[1] == "lvmconfig":
            return ProgramOutput(5, "", "")
        rows = self.reports["segments" if "--segments" in argv else argv[1]]
        return ProgramOutput(0, json.dumps({"report": [{argv[1][:2]: rows}]}), "")

    @property
    def lvm_devices(self) -> set[str]:
        """The device lists of all LVM queries."""
        return {call[call.index("--devices") + 1] for call in self.calls if call[0] == "lvm" and call[1] not in ("version", "lvmconfig")}


def codes(inspection: LunInspection, operation: Operation = Operation.RETIRE, **fields: Any) -> list[str]:
    return [reason.code for reason in refusals(Task(id="a", operation=operation, nodes=(), wwid=WWID, **fields), inspection)]


def host_with_hypervisors(tmp_path, monkeypatch):
    """Return a host on which an inspection also reads the files of guests."""
    monkeypatch.setattr(inspect, "OPEN_COUNT_PAUSE_SECONDS", 0.0)
    host = InspectedHost(tmp_path)
    host.hypervisors = Hypervisors(tmp_path, HostProgramRunner(), tmp_path / "etc/pve", tmp_path / "etc/pve/storage.cfg")
    return host
