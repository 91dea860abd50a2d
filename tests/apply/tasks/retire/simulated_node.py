"""One node for the tests of a retirement: a simulated host on a real socket, with a journal and a lock that record their use."""

import json
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest

from apply.files.host_paths import HostPaths
from apply.host.nvme_controllers import NvmeControllers
from apply.host.scsi.devices import Answer, Identity, ScsiDevice
from apply.host.scsi.simulated import SimulatedScsiDevices
from apply.host.udev import NoUdev
from apply.multipathd.client import READ_COMMANDS, MultipathdClient
from apply.multipathd.control import DaemonControl, DaemonTiming
from apply.tasks.context import Outcome, TaskContext, TaskHost
from apply.tasks.inspect import LunInspector
from apply.tasks.inspection.hypervisors import HypervisorFacts
from apply.tasks.operations import OPERATIONS
from apply.tasks.task import Operation, Task
from tests.apply.reconcile.hosts import SimulatedHost

WWID, BYSTANDER, SUCCESSOR = (f"36001405{digit * 25}" for digit in "abc")
Hook = Callable[[], Awaitable[object]]


class Node(SimulatedHost):
    """A host with the LUN `old` on sda and sdb, and a bystander on sdc and sdd.

    `changes` lists the commands that changed the host. `after` has a function to run once after a command that starts with the key.
    The devices in `reused` answer as another disk, those in `anonymous` without a WWID, and those in `holders` have further holders.
    """

    def __init__(self, root: Path) -> None:
        super().__init__(root)
        self.client = MultipathdClient(self.client.socket, self.program, 30.0)
        self.paths = HostPaths(self.etc, root / "state", machine_id=root / "machine-id")
        self.tree = root / "sock.host"
        self.release = "0.11.1"
        self.lun: dict[str, Any] = {}
        self.states = {"sda": "ready", "sdb": "ready"}
        self.data = b""
        self.changes: list[str] = []
        self.after: dict[str, Hook] = {}
        self.before_lock: Hook | None = None
        self.undeletable: set[str] = set()
        self.reused: set[str] = set()
        self.anonymous: set[str] = set()
        self.holders: dict[str, tuple[str, ...]] = {}
        self.identified: list[str] = []
        self.booting = False
        self.hypervisors = HypervisorFacts()
        self._locked = False
        self.paths.conf_dir.mkdir(parents=True)
        self.paths.wwids.write_text(f"/{WWID}/\n/{BYSTANDER}/\n")
        self.configure("strict")
        self.change()

    def configure(self, find_multipaths: str) -> None:
        (self.paths.conf_dir / "50.conf").write_text(
            f"defaults {{\n\tfind_multipaths {find_multipaths}\n\tno_path_retry queue\n}}\n"
            f"multipaths {{\n\tmultipath {{\n\t\twwid {WWID}\n\t\talias old\n\t}}\n}}\n"
        )

    def change(self, *, sda: str = "", sdb: str = "", **fields: Any) -> None:
        """Change the states of the LUN's paths, or its fields in the LUN file. None removes a field."""
        self.states |= {dev: state for dev, state in (("sda", sda), ("sdb", sdb)) if state}
        self.lun = {key: value for key, value in (self.lun | fields).items() if value is not None}
        lines = [f'release = "{self.release}"']
        luns = ((WWID, self.lun, self.states), (BYSTANDER, {}, {"sdc": "ready", "sdd": "ready"}))
        for number, (wwid, extra, paths) in enumerate(luns, 1):
            values = {"wwid": wwid, "vendor": "LAB", "product": "SAN", "rev": "1", "serial": f"S{number}", "size_bytes": 64 << 20, **extra}
            lines += ["[[lun]]", *(f"{key} = {json.dumps(value)}" for key, value in values.items())]
            for adapter, (dev, state) in enumerate(paths.items()):
                lines += ["[[lun.path]]", f'dev = "{dev}"', f'hcil = "{adapter}:0:0:{number}"', f'state = "{state}"']
        staged = self.root / "staged.toml"
        staged.write_text("\n".join(lines) + "\n")
        staged.replace(self.luns)

    def host(self, *, read_only: bool = False) -> TaskHost:
        daemon, devices = DaemonControl(self, DaemonTiming()), _Devices(self, read_only=read_only)
        inspector = LunInspector(root=self.tree, paths=self.paths, daemon=daemon, devices=devices, programs=None, is_real=False)
        return TaskHost(
            controllers=NvmeControllers(self.tree, read_only=True),
            node="n1",
            read_only=read_only,
            paths=self.paths,
            root=self.tree,
            daemon=daemon,
            devices=devices,
            udev=NoUdev(),
            programs=None,
            inspect=lambda wwid: inspector.inspect(wwid, self.hypervisors),
        )

    async def run(self, operation: Operation = Operation.RETIRE, *, read_only: bool = False, **fields: Any) -> Outcome:
        """Make one pass."""
        context = TaskContext(
            task=Task(id="0000000a", operation=operation, nodes=("n1",), wwid=WWID, name="old", **fields),
            host=self.host(read_only=read_only),
            journal=self,
            exclusive=self._exclusive,
            report=lambda step: None,
            configured=dict,
            retired=tuple,
            nodes_without_size=lambda size: {},
            inspect_everywhere=lambda: pytest.fail("a retirement asks no other node"),
            booting=self.booting,
        )
        return await OPERATIONS[operation](context)

    async def save(self, data: bytes) -> None:
        self.data = data

    async def ask(self, command: str) -> str:
        if command.startswith(READ_COMMANDS):
            return await self.client.ask(command)
        self.note_change(command)
        reply = await self.client.ask(command)
        for prefix in [prefix for prefix in self.after if command.startswith(prefix)]:
            await self.after.pop(prefix)()
        return reply

    def note_change(self, change: str) -> None:
        assert self._locked, f"`{change}` was sent without the lock"
        self.changes.append(change)

    async def disks(self) -> list[str]:
        return [disk["name"] for disk in json.loads(await self.client.ask("show scsi disks"))]

    async def queueing(self) -> str:
        return json.loads(await self.client.ask("show map old json"))["map"]["queueing"]

    async def state(self) -> tuple[list[str], list[str], list[str]]:
        """Return the allowed WWIDs, the WWIDs with a map, and the disks."""
        return self.active, sorted(await self.names()), await self.disks()

    @asynccontextmanager
    async def _exclusive(self) -> AsyncIterator[None]:
        assert not self._locked
        if hook := self.before_lock:
            self.before_lock = None
            await hook()
        self._locked = True
        try:
            yield
        finally:
            self._locked = False


class _Devices(SimulatedScsiDevices):
    def __init__(self, node: Node, *, read_only: bool) -> None:
        super().__init__(node.client, read_only=read_only)
        self._node = node

    async def delete(self, devices: Sequence[ScsiDevice]) -> None:
        self._node.note_change(f"delete {' '.join(device.name for device in devices)}")
        await super().delete([device for device in devices if device.name not in self._node.undeletable])
        if hook := self._node.after.pop("delete", None):
            await hook()

    async def disks(self) -> Sequence[ScsiDevice]:
        return [disk._replace(holders=disk.holders + self._node.holders.get(disk.name, ())) for disk in await super().disks()]

    async def identify(self, devices: Sequence[ScsiDevice]) -> Sequence[Identity]:
        self._node.identified += [device.name for device in devices]
        overrides = dict.fromkeys(self._node.reused, Identity(Answer.IDENTIFIED, frozenset({SUCCESSOR})))
        overrides |= dict.fromkeys(self._node.anonymous, Identity(Answer.IDENTIFIED, frozenset()))
        answers = await super().identify(devices)
        return [overrides.get(device.name, answer) for device, answer in zip(devices, answers, strict=True)]

    async def take_offline(self, devices: Sequence[ScsiDevice]) -> None:
        self._node.note_change(f"offline {' '.join(device.name for device in devices)}")
        await super().take_offline(devices)
