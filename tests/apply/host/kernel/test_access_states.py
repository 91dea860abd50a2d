"""Which devices are read for their ALUA state, and when."""

from pathlib import Path

import msgspec
import pytest

from agent.cluster.san.patterns import direct_pattern, map_pattern
from apply.cells.direct_disks import DirectDisks
from apply.host.kernel.access_states import AccessStates
from store.health.cells import Cell


@pytest.mark.parametrize("state", ["transitioning", "unavailable", "offline", "standby", "active/non-optimized", "lba-dependent", ""])
def test_only_states_without_access_are_flagged(state: str) -> None:
    states = AccessStates(lambda _dev: state)
    states.request()
    assert states.update(["sda"]) == ({"sda": state} if state in ("transitioning", "unavailable", "offline") else {})


def test_without_a_request_only_flagged_devices_are_read() -> None:
    kernel = {"sda": "transitioning", "sdb": "active/optimized"}
    reads: list[str] = []

    def read(dev: str) -> str:
        reads.append(dev)
        return kernel[dev]

    states = AccessStates(read)
    assert (states.update(kernel), reads) == ({}, [])
    states.request()
    assert states.update(kernel) == states.update(kernel) == {"sda": "transitioning"}
    kernel["sda"] = "active/optimized"
    assert states.update(kernel) == states.update(kernel) == {}
    assert reads == ["sda", "sdb", "sda", "sda"]


@pytest.mark.parametrize(("count", "sweeps"), [(4, 6), (200, 2), (2000, 2)])
def test_sweeps_find_only_transitions_and_are_rarer_on_a_large_host(count: int, sweeps: int) -> None:
    devices = [f"sd{number}" for number in range(count)]
    reads: list[str] = []

    def read(dev: str) -> str:
        reads.append(dev)
        return "transitioning" if dev == "sd1" else "unavailable"

    states = AccessStates(read)
    for now in range(0, 120, 10):
        states.sweep(devices, now)
    assert len(reads) == sweeps * count
    assert states.update(devices) == {"sd1": "transitioning"}


def test_the_released_cells_are_readable() -> None:
    golden = Path(__file__).parents[3] / "data/golden/access_states-1"
    disks, mpath = (msgspec.msgpack.decode((golden / name).read_bytes(), type=Cell) for name in ("disks.cell", "map.cell"))
    patterns = [map_pattern(mpath), *map(direct_pattern, disks.read(DirectDisks).disks)]
    assert [path.state for pattern in patterns for path in pattern.paths] == ["no-access", "no-access"]
