"""A base class for reconciler test hosts: a directory and a simulated multipathd on a real socket."""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Self

from apply.files.host_paths import HostPaths
from apply.multipathd.client import MultipathdClient
from apply.simulated.server import serve_simulated_host
from scripts.cluster.patience import patient


class SimulatedHost:
    """A simulated host. `used` maps a WWID to the reason that it is in use, and `asked` lists the commands sent to multipathd."""

    paths: HostPaths

    def __init__(self, root: Path) -> None:
        self.used: dict[str, str] = {}
        self.set_root(root)

    def set_root(self, root: Path) -> None:
        self.root = root
        self.etc = root / "multipath"
        self.luns = root / "luns.toml"
        self.program = root / "multipathd"
        self.client = MultipathdClient(str(root / "sock"), self.program, patient(2))
        self.points: list[str] = []
        self.asked: list[str] = []

    @asynccontextmanager
    async def running(self) -> AsyncIterator[Self]:
        ready = asyncio.Event()
        task = asyncio.create_task(serve_simulated_host(str(self.root / "sock"), self.etc, self.luns, self.program, ready=ready.set))
        waiting = asyncio.create_task(ready.wait())
        await asyncio.wait([task, waiting], return_when=asyncio.FIRST_COMPLETED)
        if task.done():
            task.result()
        try:
            yield self
        finally:
            waiting.cancel()
            task.cancel()
            await asyncio.gather(task, waiting, return_exceptions=True)

    async def reason(self, wwid: str, name: str = "") -> str:
        """Return the reason that a LUN is in use. This makes the host its own in-use check."""
        return self.used.get(wwid, "")

    async def ask(self, command: str) -> str:
        self.asked.append(command)
        return await self.client.ask(command)

    async def names(self) -> dict[str, str]:
        return {m["uuid"]: m["name"] for m in json.loads(await self.client.ask("show maps json"))["maps"]}

    @property
    def reconfigures(self) -> int:
        return self.asked.count("reconfigure")

    @property
    def active(self) -> list[str]:
        return sorted(line.strip("/") for line in self.paths.wwids.read_text().splitlines() if line.startswith("/"))
