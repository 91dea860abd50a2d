"""From the simulated host's I/O counters through the health collector to the cells."""

from pathlib import Path

import pytest

from apply.health.collect import HealthCollector
from apply.health.maps.inputs import PollContext
from apply.host.io_counters import DiskStats, KernelIoCounters
from apply.simulated.commands import execute_command
from apply.simulated.lun_file import parse_luns
from apply.simulated.multipathd import SimulatedDaemon
from apply.simulated.tree.host import HostTree
from apply.simulated.tree.io_counters import IoCounters
from scripts.memory_records import MemoryRecords
from store.errors import UsageError
from store.health.cells import Cell
from tests.apply.health.maps.views import W, model

pytestmark = pytest.mark.anyio

SDB = "fc:0x10000090fa000002>0x500a098000000002"


def lun_file(sdb: str | None) -> str:
    """Return a LUN with a normal path, and a second one with these fields."""
    text = f'[[lun]]\nwwid = "{W}"\nvendor = "LAB"\nproduct = "SAN"\nsize_bytes = 1048576\n'
    for number, (dev, fields) in enumerate((("sda", ""), ("sdb", sdb)), 1):
        ports = f'host_wwpn = "0x10000090fa00000{number}"\ntarget_wwpn = "0x500a09800000000{number}"'
        text += f'[[lun.path]]\ndev = "{dev}"\n{ports}\niops = 50\n{fields}\n' if fields is not None else ""
    return text


class Host:
    """A simulated host and its collector, on one fake clock."""

    def __init__(self, base: Path) -> None:
        self.now, self.file = 0.0, base / "luns.toml"
        (base / "etc").mkdir()
        (base / "etc/multipath.conf").write_text("defaults {\npath_grouping_policy multibus\n}\n")
        (base / "etc/wwids").write_text(f"/{W}/\n")
        self.file.write_text(lun_file(""))
        self.daemon, self.tree = SimulatedDaemon(base / "etc", self.file, lambda: self.now), HostTree(base / "io")
        context, counters = PollContext("n1", model()), KernelIoCounters(base / "io")
        self.collector = HealthCollector(self, MemoryRecords(), lambda: context, io_counters=counters, monotonic=lambda: self.now)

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


async def test_only_the_flag_of_a_slow_path_changes_its_cell(tmp_path: Path) -> None:
    host = Host(tmp_path)
    healthy = (await host.polls(3))[-1]
    *waiting, slow = await host.polls(7, "latency_ms = 100")
    assert healthy.state == "healthy" and all(cell is healthy for cell in waiting)
    assert (slow.state, slow.reasons, slow.detail["slow_paths"]) == ("degraded", ("path-slow",), [SDB])
    for cell in await host.polls(3, "latency_ms = 250"):
        assert (cell.detail, cell.measures) == (slow.detail, healthy.measures)
    assert host.collector.path_io()[W, SDB] == (50, 0.25, 0, 0)
    recovered = (await host.polls(8))[-1]
    assert (recovered.state, recovered.detail) == ("healthy", healthy.detail)


@pytest.mark.parametrize("fields", ["errors_per_minute = 30", "timeouts_per_minute = 6"])
async def test_an_erring_path_is_named(tmp_path: Path, fields: str) -> None:
    cell = (await Host(tmp_path).polls(6, fields))[-1]
    assert (cell.reasons, cell.detail["erring_paths"]) == (("path-errors",), [SDB])


def test_counters_stand_still_on_a_failed_path_and_restart_with_a_new_device(tmp_path: Path) -> None:
    tree, counters, seen = IoCounters(tmp_path / "io"), KernelIoCounters(tmp_path / "io"), []
    for step, fields in enumerate(["", 'state = "faulty"', "", None, ""]):
        tree.update(parse_luns(lun_file(fields).encode(), tmp_path), {}, 10.0 * step)
        table = counters.disk_stats()
        seen.append(table and table.get("sdb"))
    assert seen == [DiskStats(0, 0, 0, 0), DiskStats(500, 500, 0, 0, 4000), DiskStats(500, 500, 0, 0, 4000), None, DiskStats(0, 0, 0, 0)]


def test_an_invalid_latency_is_rejected(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match=r"lun\[0\].path\[1\].latency_ms: must be an integer"):
        parse_luns(lun_file("latency_ms = -1").encode(), tmp_path)
