"""From the simulated host's I/O counters through the health collector to the cells."""

from pathlib import Path

import pytest

from apply.host.io_counters import DiskStats, KernelIoCounters
from apply.simulated.lun_file import parse_host
from apply.simulated.tree.io_counters import IoCounters
from store.errors import UsageError
from tests.apply.health.maps.views import W
from tests.apply.health.sick.simulated_counters import CounterHost, lun_file

pytestmark = pytest.mark.anyio

SDB = "fc:0x10000090fa000002>0x500a098000000002"


async def test_only_the_flag_of_a_slow_path_changes_its_cell(tmp_path: Path) -> None:
    host = CounterHost(tmp_path)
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
    cell = (await CounterHost(tmp_path).polls(6, fields))[-1]
    assert (cell.reasons, cell.detail["erring_paths"]) == (("path-errors",), [SDB])


def test_counters_stand_still_on_a_failed_path_and_restart_with_a_new_device(tmp_path: Path) -> None:
    tree, counters, seen = IoCounters(tmp_path / "io"), KernelIoCounters(tmp_path / "io"), []
    for step, fields in enumerate(["", 'state = "faulty"', "", None, ""]):
        tree.update(parse_host(lun_file(fields).encode(), tmp_path)[0], {}, 10.0 * step)
        table = counters.disk_stats()
        seen.append(table and table.get("sdb"))
    assert seen == [DiskStats(0, 0, 0, 0), DiskStats(500, 500, 0, 0, 4000), DiskStats(500, 500, 0, 0, 4000), None, DiskStats(0, 0, 0, 0)]


def test_an_invalid_latency_is_rejected(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match=r"lun\[0\].path\[1\].latency_ms: must be an integer"):
        parse_host(lun_file("latency_ms = -1").encode(), tmp_path)
