"""A health collector on the I/O counters of a simulated host."""

from pathlib import Path

from apply.health.maps.inputs import PollContext
from apply.host.io_counters import KernelIoCounters
from apply.simulated.commands import execute_command
from apply.simulated.multipathd import SimulatedDaemon
from apply.simulated.tree.host import HostTree
from scripts.memory_records import MemoryRecords
from store.health.cells import Cell
from tests.apply.health.maps.views import W, model
from tests.support.stand_ins import make_collector


def lun_file(sdb: str | None) -> str:
    """Return a LUN with a normal path, and a second one with these fields."""
    text = f'[[lun]]\nwwid = "{W}"\nvendor = "LAB"\nproduct = "SAN"\nsize_bytes = 1048576\n'
    for number, (dev, fields) in enumerate((("sda", ""), ("sdb", sdb)), 1):
        ports = f'host_wwpn = "0x10000090fa00000{number}"\ntarget_wwpn = "0x500a09800000000{number}"'
        text += f'[[lun.path]]\ndev = "{dev}"\n{ports}\niops = 50\n{fields}\n' if fields is not None else ""
    return text


class CounterHost:
    """A simulated host and its collector, on one fake clock."""

    def __init__(self, base: Path) -> None:
        self.now, self.file = 0.0, base / "luns.toml"
        (base / "etc").mkdir()
        (base / "etc/multipath.conf").write_text("defaults {\npath_grouping_policy multibus\n}\n")
        (base / "etc/wwids").write_text(f"/{W}/\n")
        self.file.write_text(lun_file(""))
        self.daemon, self.tree = SimulatedDaemon(base / "etc", self.file, lambda: self.now), HostTree(base / "io")
        context, counters = PollContext("n1", model()), KernelIoCounters(base / "io")
        self.collector = make_collector(self, MemoryRecords(), lambda: context, io_counters=counters, monotonic=lambda: self.now)

    async def ask(self, command: str) -> str:
        reply = execute_command(self.daemon, command, root=True)
        self.tree.update(self.daemon)
        return reply

    async def polls(self, count: int, sdb: str = "") -> list[Cell]:
        self.file.write_text(lun_file(sdb))
        cells = []
        for _ in range(count):
            self.now += 10
            cells.append((await self.collector.poll())[0])
        return cells
