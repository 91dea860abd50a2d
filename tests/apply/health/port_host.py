"""A sysfs tree with ports, and the collector of their facts."""

from collections.abc import Iterable, Mapping
from pathlib import Path

import msgspec

from agent.cluster.san.ports import path_ends
from apply.cells.ports import PortFacts
from apply.health.baseline import Baseline
from apply.health.observation import MapView
from apply.health.ports import PortCollector
from apply.host.kernel.nvme_records import Subsystem
from apply.host.port_sysfs import PortSysfs


class PortHost:
    """A sysfs tree, the records of its node, and a collector."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.stored: dict[str, bytes] = {}
        self.writes = 0
        self.addresses: list[tuple[str, str]] = []
        self.restart()

    def restart(self) -> None:
        self.collector = PortCollector(PortSysfs(self.root, lambda: self.addresses), self, path_ends)

    async def load(self, kind: str) -> dict[str, bytes]:
        return dict(self.stored)

    async def change(self, kind: str, put: Mapping[str, bytes], delete: Iterable[str] = ()) -> None:
        self.stored |= put
        self.writes += 1

    def write(self, name: str, content: str | bytes | Path) -> None:
        file = self.root / name
        file.parent.mkdir(parents=True, exist_ok=True)
        if isinstance(content, Path):
            (self.root / content).mkdir(parents=True, exist_ok=True)
            file.symlink_to(self.root / content)
        else:
            file.write_bytes(content if isinstance(content, bytes) else f"{content}\n".encode())

    def port_group(self, dev: str, group: int) -> None:
        self.write(f"block/{dev}/device/vpd_pg83", bytes([0, 0x83, 0, 16, 1, 0x14, 0, 4, 0, 0, 0, 9, 1, 0x15, 0, 4, 0, 0, 0, group]))

    async def poll(
        self, maps: Mapping[str, MapView], expected: Iterable[str] = (), now: float = 0, subsystems: Iterable[Subsystem] = ()
    ) -> PortFacts:
        await self.collector.load()
        self.collector.scan(maps, [*subsystems], {"a": Baseline(tuple(expected))}, now)
        cells = await self.collector.cells(now)
        return msgspec.json.decode(msgspec.json.encode(cells[0].detail), type=PortFacts) if cells else PortFacts([], [])
