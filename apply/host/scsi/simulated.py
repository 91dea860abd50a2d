"""The SCSI disks of a simulated host, which its multipathd provides through additional commands (`apply.simulated.scsi_commands`)."""

import json
from collections.abc import Sequence
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Protocol

from apply.host.scsi.devices import Answer, Identity, ScsiDevice
from store.codes.storages import STORAGE_TOOLS_OFF
from store.errors import MonitorModeError, UnavailableError
from store.threads import run_in_thread


class _Conversation(Protocol):
    async def ask(self, command: str) -> str: ...


class _Client(Protocol):
    """The part of `MultipathdClient` that is needed here."""

    socket: str

    def conversation(self, *, patient: bool = False) -> AbstractContextManager[_Conversation]: ...


class SimulatedScsiDevices:
    """The `ScsiDevices` of a simulated host.

    The settings cannot prove that a host is simulated: `multipath.storage_tools = "off"` is also valid on a real one. Therefore each
    connection first checks that the daemon is the process whose ID the simulator has written to `<socket>.simulator`.
    """

    def __init__(self, client: _Client, *, read_only: bool) -> None:
        self._client = client
        self._read_only = read_only

    async def disks(self) -> Sequence[ScsiDevice]:
        (reply,) = await self._ask(["show scsi disks"])
        return [ScsiDevice(**disk | {"holders": tuple(disk["holders"]), "wwids": frozenset({disk["wwid"]})}) for disk in json.loads(reply)]

    async def map_size(self, wwid: str) -> int | None:
        (reply,) = await self._ask([f"show scsi map {wwid}"])
        size: int | None = json.loads(reply)
        return size

    async def identify(self, devices: Sequence[ScsiDevice]) -> Sequence[Identity]:
        replies = await self._ask([f"show scsi identity {device.name} {device.instance}" for device in devices])
        return [Identity(Answer(answer), frozenset([wwid] if wwid else [])) for answer, wwid in map(json.loads, replies)]

    async def capacities(self, devices: Sequence[ScsiDevice]) -> Sequence[int | None]:
        return list(map(json.loads, await self._ask([f"show scsi capacity {device.name} {device.instance}" for device in devices])))

    async def rescan(self, devices: Sequence[ScsiDevice]) -> None:
        await self._change("rescan SCSI disks", [f"scsi rescan {device.name} {device.instance}" for device in devices])

    async def scan_hosts(self) -> Sequence[str]:
        await self._change("scan the SCSI hosts", ["scsi scan"])
        return []

    async def take_offline(self, devices: Sequence[ScsiDevice]) -> None:
        await self._change("disable SCSI disks", [f"scsi offline {device.name} {device.instance}" for device in devices])

    async def delete(self, devices: Sequence[ScsiDevice]) -> None:
        await self._change("delete SCSI disks", [f"scsi delete {device.name} {device.instance}" for device in devices])

    async def _change(self, action: str, commands: Sequence[str]) -> None:
        if self._read_only:
            raise MonitorModeError(action)
        await self._ask(commands)

    async def _ask(self, commands: Sequence[str]) -> list[str]:
        with self._client.conversation(patient=True) as daemon:
            status = await daemon.ask("show daemon")
            pid = await run_in_thread(self._simulator_pid)
            if not pid or status.split()[:2] != ["pid", pid]:
                raise UnavailableError(
                    f"the SCSI disks cannot be used: `multipath.storage_tools` is `off`, and {self._client.socket} is not a simulated host",
                    code=STORAGE_TOOLS_OFF,
                    hint='Set `storage_tools = "auto"` in the [multipath] table of pathmesh.toml, and restart the agent',
                )
            return [await daemon.ask(command) for command in commands]

    def _simulator_pid(self) -> str:
        if self._client.socket.startswith("@"):
            return ""
        try:
            return Path(f"{self._client.socket}.simulator").read_text(errors="replace").strip()
        except OSError:
            return ""
