"""The scans of the storage loop after events, path failures and requests. No periodic poll is due during these tests."""

import asyncio
import shutil
from collections.abc import AsyncIterator
from pathlib import Path
from types import SimpleNamespace

import pytest

from agent.host.slow_readers import SlowReaders
from agent.host.storage import poll
from apply.cells.link_ages import Purpose
from apply.volumes.inventory.reader import Inventory
from store.health.cells import MULTIPATH_MAP, Cell
from tests.agent.host.storage.rig import A, Rig
from tests.support.waiting import until

pytestmark = pytest.mark.anyio

VOLUME = "LVM-" + "a" * 64


def map_cell(usable: int) -> Cell:
    return Cell(MULTIPATH_MAP, A, "degraded", (), {"flags": [], "paths": {"usable": usable}})


def add_silent_holder(rig: Rig) -> None:
    """Stack an existing device on the map, which changes no entry of /sys/block."""
    (rig.root / "sys/block/dm-0/holders/dm-9").touch()


@pytest.fixture
async def rig(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Rig]:
    """A running loop that receives events, and has found the map of `A` unused."""
    monkeypatch.setattr(poll, "CHANGE_DELAY_SECONDS", 0.0)
    monkeypatch.setattr(poll, "PROBE_SECONDS", 0.0)
    made = Rig(tmp_path, monkeypatch, poll_interval_ms=3_600_000)
    made.dm(0, f"mpath-{A}", "pool")
    made.dm(9, "CRYPT-x", "safe")
    made.program("dmsetup", "echo 253 0 0; echo 253 1 0")
    made.reports()
    made.loop.on_listening(True)
    made.loop.cells([map_cell(2)])
    await made.loop.users.poll()
    task = asyncio.create_task(made.loop.run())
    await until("the map is unused", lambda: made.loop.uses == {A: ()})
    yield made
    task.cancel()
    await asyncio.wait([task])
    await asyncio.gather(*(process.wait() for process in made.tools._stuck))


async def test_an_event_is_published_without_a_poll_and_starts_no_program(rig: Rig) -> None:
    calls = rig.calls()
    rig.now += 1
    rig.dm(1, VOLUME, "vg-lv", 0)
    rig.loop.on_device("dm-1")
    await until("the volume is reported", lambda: rig.loop.uses == {A: ("pv:vg",)})
    assert rig.calls() == calls and rig.state.poll.is_set()
    assert not rig.loop.map_usage.is_newer_than(0.5), "only a poll may decide on a detach"


async def test_lost_events_make_all_devices_be_read(rig: Rig) -> None:
    add_silent_holder(rig)
    rig.loop.on_device(None)
    await until("the holder is reported", lambda: rig.loop.uses == {A: ("dm:safe",)})


async def test_a_poll_finds_a_holder_without_an_event_by_its_open_count(rig: Rig) -> None:
    add_silent_holder(rig)
    await rig.loop.users.poll()
    assert rig.loop.users.uses == {A: ()}, "the device was not read again"
    rig.program("dmsetup", "echo 253 0 1")
    await rig.loop.users.poll()
    assert rig.loop.users.uses == {A: ("dm:safe",)}


async def test_a_request_reads_all_devices(rig: Rig) -> None:
    add_silent_holder(rig)
    await rig.loop.refresh_users()
    assert rig.loop.uses == {A: ("dm:safe",)}


async def test_the_slow_readers_of_a_request_see_no_cached_device(rig: Rig) -> None:
    holders = []

    async def refresh(purpose: Purpose) -> None:
        holders.extend(Inventory(rig.root, rig.loop.users.devices).device("dm-0").holders)

    add_silent_holder(rig)
    await SlowReaders.refresh(SimpleNamespace(_storage_loop=rig.loop, runner=SimpleNamespace(refresh=refresh)), Purpose.FULL)
    assert holders == ["dm-9"]


async def test_the_decision_on_a_detach_reads_all_devices(rig: Rig) -> None:
    add_silent_holder(rig)
    rig.now += 1
    rig.loop.request_scan()
    await until("the scan is published", lambda: rig.loop.map_usage.is_newer_than(0.5))
    assert rig.loop.map_usage.in_use == {A: True}


async def test_a_path_failure_finds_the_guest_that_has_just_started_and_does_not_wait_for_it(rig: Rig) -> None:
    process = rig.root / "proc/7"
    (process / "fd").mkdir(parents=True)
    (process / "comm").write_text("kvm")
    (process / "cgroup").write_text("0::/qemu.slice/104.scope")
    (rig.root / "dev").mkdir()
    (rig.root / "dev/dm-0").touch()
    (process / "fd/3").symlink_to(rig.root / "dev/dm-0")
    rig.program("dmsetup", "echo 253 0 1")
    cells = [map_cell(1)]
    assert rig.loop.cells(cells)[0].detail["used_by"] == []
    await until("the guest is reported", lambda: rig.loop.cells(cells)[0].detail["used_by"] == ["open:kvm 104"])
    assert rig.loop.users.guests[A].complete

    shutil.rmtree(process)
    rig.program("dmsetup", "echo 253 0 0")
    rig.loop.cells([map_cell(0)])
    await until("the next failure finds that it has stopped", lambda: rig.loop.uses == {A: ()})
