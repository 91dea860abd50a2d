"""An in-memory host for the operations: SCSI devices, the array behind them, multipathd and LVM, with the traps of the real ones."""

import json
import shlex
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from apply.cells.tasks import Answers, DiskUsers, LunInspection
from apply.host.nvme_controllers import NvmeControllers
from apply.host.run_command import HostProgramRunner, ProgramOutput
from apply.host.scsi.devices import Answer, Identity, ScsiDevice
from apply.host.udev import NoUdev
from apply.multipathd.client import CommandFailed
from apply.multipathd.control import DaemonControl, DaemonTiming
from apply.multipathd.map_states import MAP_STATES_COMMAND
from apply.tasks.context import Outcome, TaskContext, TaskHost, TaskWithdrawn
from apply.tasks.operations import OPERATIONS
from apply.tasks.task import Operation, Task
from apply.volumes.activation.guard import ActivationGuard
from apply.volumes.vg_report import PVS_FIELDS

MIB = 1 << 20
EXTENT = 4 * MIB
UNUSED = LunInspection(complete=True, disk_users=DiskUsers(known=True))


@dataclass
class FakeDisk:
    """A path. `wwid` and `size` are cached by the kernel, and `array_wwid` and `array_size` are the truth. No `array_wwid`: unmapped."""

    name: str
    wwid: str
    size: int
    array_wwid: str
    array_size: int
    responds: bool = True
    failed: bool = False
    """Whether multipathd has noticed that the path is down."""
    vendor: str = "LAB"
    refuses_capacity: bool = False
    address: str = ""
    holders: tuple[str, ...] = ()


@dataclass
class FakeMap:
    name: str
    size: int
    paths: list[str]


@dataclass
class FakeJournal:
    data: bytes = b""

    async def save(self, data: bytes) -> None:
        self.data = data


@dataclass
class FakeHost:
    """`changes` lists everything that modified the host, and `after` has a callback to run after the change with that first word."""

    root: Path = Path("/nonexistent")
    read_only: bool = False
    table: dict[str, FakeDisk] = field(default_factory=dict)
    undiscovered: list[FakeDisk] = field(default_factory=list)
    maps: dict[str, FakeMap] = field(default_factory=dict)
    configured: dict[str, str] = field(default_factory=dict)
    retired: list[str] = field(default_factory=list)
    peer_sizes: dict[str, int] = field(default_factory=dict)
    scan_messages: list[str] = field(default_factory=list)
    ignored_commands: tuple[str, ...] = ()
    """The beginnings of commands that multipathd answers with `ok` without doing anything."""
    lvm: "FakeLvm | None" = None
    journal: FakeJournal = field(default_factory=FakeJournal)
    changes: list[str] = field(default_factory=list)
    after: dict[str, Callable[[], object]] = field(default_factory=dict)
    locked: bool = False
    lock_count: int = 0
    withdrawn: bool = False
    recent: bool | None = True
    proxmox_nodes: tuple[str, ...] = ()
    answers: dict[str, LunInspection | str] = field(default_factory=lambda: {"n1": UNUSED})
    agentless: tuple[str, ...] = ()
    other_disks: list[str] = field(default_factory=list)
    inspection_count: int = 0
    controllers: NvmeControllers | None = None
    activation: ActivationGuard = field(default_factory=ActivationGuard)

    def add_lun(self, wwid: str, size: int, *names: str, map_name: str = "") -> None:
        self.table |= {name: FakeDisk(name, wwid, size, wwid, size) for name in names}
        if map_name:
            self.maps[wwid] = FakeMap(map_name, size, list(names))

    def set_array_size(self, wwid: str, size: int) -> None:
        for disk in self.table.values():
            disk.array_size = size if disk.array_wwid == wwid else disk.array_size

    def task_host(self, *, client: Any = None, devices: Any = None, programs: Any = None) -> TaskHost:
        """Return the access to this host. The arguments replace the fake multipathd, the fake SCSI devices and the fake LVM."""
        unused: Any = None
        return TaskHost(
            node="n1",
            read_only=self.read_only,
            paths=unused,
            root=self.root,
            daemon=DaemonControl(client or self, DaemonTiming()),
            devices=devices or self,
            controllers=self.controllers or NvmeControllers(self.root, read_only=self.read_only),
            udev=NoUdev(),
            programs=programs or self.lvm,
            inspect=unused,
            activation=self.activation,
            report_other_disk=self.other_disks.append,
            storage_cfg=self.root / "etc/pve/storage.cfg",
        )

    async def inspect_everywhere(self) -> Answers:
        assert not self.locked, "waiting for other nodes must not delay an apply"
        self.inspection_count += 1
        self.after.pop("inspection", lambda: None)()
        return self.answers

    async def run(self, operation: Operation, *, client: Any = None, devices: Any = None, **fields: Any) -> Outcome:
        """Make one pass of an operation."""
        context = TaskContext(
            task=Task(id="0a1b2c3d", operation=operation, nodes=("n1",), **fields),
            host=self.task_host(client=client, devices=devices),
            journal=self.journal,
            exclusive=self._exclusive,
            report=lambda step: None,
            configured=lambda: self.configured,
            retired=lambda: self.retired,
            is_recent=lambda: self.recent,
            inspect_everywhere=self.inspect_everywhere,
            nodes_without_agent=lambda: self.agentless,
            proxmox_nodes=lambda: self.proxmox_nodes,
            nodes_without_size=lambda size: {node: "another size" for node, theirs in self.peer_sizes.items() if theirs != size},
        )
        return await OPERATIONS[operation](context)

    @asynccontextmanager
    async def _exclusive(self) -> AsyncIterator[None]:
        assert not self.locked, "the lock is not reentrant"
        self.after.pop("lock", lambda: None)()
        if self.withdrawn:
            raise TaskWithdrawn
        self.locked, self.lock_count = True, self.lock_count + 1
        try:
            yield
        finally:
            self.locked = False

    def _changed(self, change: str) -> None:
        assert self.locked and not self.read_only, change
        self.changes.append(change)
        self.after.pop(change.split()[0], lambda: None)()

    # -- ScsiDevices --------------------------------------------------------------------------------------------------

    async def disks(self) -> Sequence[ScsiDevice]:
        holders = {name: (f"mpath-{wwid}",) for wwid, mpath in self.maps.items() for name in mpath.paths}
        return [
            ScsiDevice(
                d.name,
                d.address or d.name,
                "",
                frozenset({d.wwid}),
                d.size,
                "running",
                holders.get(d.name, d.holders),
                d.vendor,
                "DISK",
                d.wwid,
            )
            for d in self.table.values()
        ]

    async def map_size(self, wwid: str) -> int | None:
        return self.maps[wwid].size if wwid in self.maps else None

    async def identify(self, devices: Sequence[ScsiDevice]) -> Sequence[Identity]:
        def identity(disk: FakeDisk) -> Identity:
            if not disk.responds:
                return Identity(Answer.SILENT)
            return Identity(Answer.IDENTIFIED, frozenset({disk.array_wwid})) if disk.array_wwid else Identity(Answer.UNMAPPED)

        return [identity(self.table[device.name]) for device in devices]

    async def capacities(self, devices: Sequence[ScsiDevice]) -> Sequence[int | None]:
        disks = (self.table[device.name] for device in devices)
        return [disk.array_size if disk.responds and disk.array_wwid and not disk.refuses_capacity else None for disk in disks]

    async def rescan(self, devices: Sequence[ScsiDevice]) -> None:
        self.after.pop("before rescan", lambda: None)()
        for disk in (self.table[device.name] for device in devices):
            if disk.responds:
                disk.wwid, disk.size = disk.array_wwid or disk.wwid, disk.array_size if disk.array_wwid and not disk.refuses_capacity else 0
        self._changed(f"rescan {' '.join(device.name for device in devices)}")

    async def scan_hosts(self) -> Sequence[str]:
        self.table |= {disk.name: disk for disk in self.undiscovered}
        self._changed("scan")
        return self.scan_messages

    async def delete(self, devices: Sequence[ScsiDevice]) -> None:
        for device in devices:
            del self.table[device.name]
        self._changed(f"delete {' '.join(device.name for device in devices)}")

    # -- multipathd ---------------------------------------------------------------------------------------------------

    async def ask(self, command: str) -> str:
        if command == MAP_STATES_COMMAND:
            return "".join(f"{wwid}|dm-0|1M|on|2|0|rw|0|{mpath.name}\n" for wwid, mpath in self.maps.items())
        if command.startswith(self.ignored_commands):
            return "ok\n"
        verb, _, name, *_ = shlex.split(command)
        if verb == "add":
            disk = self.table[name]
            if disk.size != self.maps[disk.wwid].size:
                raise CommandFailed(command)
            self.maps[disk.wwid].paths.append(name)
        else:
            [(wwid, mpath)] = [(wwid, mpath) for wwid, mpath in self.maps.items() if mpath.name == name]
            if verb == "show":
                return self._describe(wwid, mpath)
            assert verb == "resize", command
            if len({self.table[path].size for path in mpath.paths}) != 1:
                raise CommandFailed(command)
            mpath.size = self.table[mpath.paths[0]].size
        self._changed(command)
        return "ok\n"

    def _describe(self, wwid: str, mpath: FakeMap) -> str:
        states = {False: {"dm_st": "active", "chk_st": "ready"}, True: {"dm_st": "failed", "chk_st": "faulty"}}
        paths = [{"dev": name, "dev_t": "8:0", "dev_st": "running", **states[self.table[name].failed]} for name in mpath.paths]
        return json.dumps({"map": {"name": mpath.name, "uuid": wwid, "path_groups": [{"paths": paths}]}}, indent=1)


@dataclass
class FakeLvm:
    """LVM with the physical volumes that `add_volume` lists. Like the real one, `pvresize` follows the map's size in both directions."""

    host: FakeHost
    wwid: str
    size: int
    rows: list[dict[str, str]] = field(default_factory=list)
    error: str = ""
    metadata_areas: int = 1
    loses_resize: bool = False
    resized: list[str] = field(default_factory=list)

    def add_volume(self, name: str, dm_uuid: str) -> None:
        minor = str(len(self.rows))
        directory = self.host.root / "sys/dev/block" / f"253:{minor}" / "dm"
        directory.mkdir(parents=True)
        (directory / "uuid").write_text(dm_uuid)
        numbers = dict.fromkeys(("vg_size", "vg_free", "vg_missing_pv_count", "lv_count"), "0")
        values = {"pv_name": name, "pv_major": "253", "pv_minor": minor, "pv_uuid": "pv", "vg_name": "data", "vg_uuid": "vg"}
        self.rows.append(dict.fromkeys(PVS_FIELDS, "") | numbers | values)

    async def has(self, name: str) -> bool:
        return True

    async def run(self, *argv: str, seconds: float) -> ProgramOutput:
        assert not self.host.locked, "LVM can hang, so it must not run under the lock"
        if argv[0] == "cat":
            return await HostProgramRunner().run(*argv, seconds=seconds)
        self.host.after.pop("pvs", lambda: None)()
        sizes = {"pv_size": self.size, "dev_size": self.host.maps[self.wwid].size, "pe_start": MIB, "vg_extent_size": EXTENT}
        sizes |= {"pv_mda_count": self.metadata_areas, "pv_mda_size": EXTENT}
        rows = self.rows if "--all" in argv else [{name: str(value) for name, value in sizes.items()}]
        return ProgramOutput(0, json.dumps({"report": [{"pv": rows}]}), "")

    async def run_modifying(self, *argv: str, seconds: float) -> ProgramOutput:
        assert argv[:2] == ("lvm", "pvresize") and not self.host.locked and not self.host.read_only
        if self.error:
            return ProgramOutput(5, "", self.error)
        if self.loses_resize:
            return ProgramOutput(0, "", "")
        self.resized.append(argv[2])
        self.size = (self.host.maps[self.wwid].size - MIB) // EXTENT * EXTENT
        return ProgramOutput(0, "", "")

    async def wait_for_readers(self, seconds: float) -> frozenset[int]:
        return frozenset()
