"""Reading Proxmox VE's storage.cfg: it hangs, it goes, it comes back, and the last reading stays."""

import asyncio
import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from agent.loops.storage import proxmox_polling
from agent.loops.storage.proxmox_polling import PROXMOX_RECORD_KIND, STALE_AFTER_FAILURES, StorageCfgWatcher
from apply.host.run_command import HostProgramRunner
from scripts.memory_records import MemoryRecords
from store.errors import UnavailableError

pytestmark = pytest.mark.anyio

TEXT = "lvm: vmdata\n\tvgname vmdata\n\ncifs: files\n\tpassword hunter2\n"


class Rig:
    def __init__(self, directory: Path) -> None:
        self.file = directory / "pve" / "storage.cfg"
        self.records = MemoryRecords()
        self.moves = 0
        self.cfg = self.made()

    def made(self) -> StorageCfgWatcher:
        return StorageCfgWatcher(self.file, HostProgramRunner(), self.records, self.moved)

    def moved(self) -> None:
        self.moves += 1

    def write(self, text: str) -> None:
        self.file.parent.mkdir(exist_ok=True)
        self.file.write_text(text)

    def ids(self) -> list[str]:
        return [storage.id for storage in self.cfg.storages]


@pytest.fixture
def rig(tmp_path: Path) -> Rig:
    return Rig(tmp_path)


async def test_what_may_be_on_luns_is_kept_and_told_once(rig: Rig) -> None:
    rig.write(TEXT)
    await rig.cfg.poll()
    await rig.cfg.poll()
    assert (rig.ids(), rig.moves, rig.cfg.is_stale) == (["vmdata"], 1, False)
    rig.write(TEXT.replace("vmdata", "vmpool"))
    await rig.cfg.poll()
    assert (rig.ids(), rig.moves) == (["vmpool"], 2)
    assert b"hunter2" not in b"".join((await rig.records.load(PROXMOX_RECORD_KIND)).values())


async def test_a_host_without_proxmox_runs_no_program(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(HostProgramRunner, "run", None)
    await rig.cfg.poll()
    assert (rig.ids(), rig.moves, rig.cfg.is_stale) == ([], 0, False)


def gone(rig: Rig) -> None:
    rig.file.unlink()


def unmounted(rig: Rig) -> None:
    rig.file.unlink()
    rig.file.parent.rmdir()


def hanging(rig: Rig) -> None:
    """Who opens a pipe that nobody writes to waits, as who opens a file of a program that hangs."""
    rig.file.unlink()
    os.mkfifo(rig.file)


@pytest.mark.parametrize("fault", [gone, unmounted, hanging])
async def test_the_last_reading_stays_and_is_said_to_be_old(
    rig: Rig, monkeypatch: pytest.MonkeyPatch, fault: Callable[[Rig], None]
) -> None:
    rig.write(TEXT)
    await rig.cfg.poll()
    monkeypatch.setattr(proxmox_polling, "STORAGE_CFG_TIMEOUT_SECONDS", 0.05)
    fault(rig)
    for _ in range(STALE_AFTER_FAILURES):
        assert not rig.cfg.is_stale
        await rig.cfg.poll()
    assert (rig.ids(), rig.cfg.is_stale, rig.moves) == (["vmdata"], True, 2)
    rig.cfg = rig.made()
    await rig.cfg.load()
    assert rig.ids() == ["vmdata"], "an agent that starts before pmxcfs knows them"
    rig.file.unlink(missing_ok=True)
    rig.write("dir: local\n")
    monkeypatch.setattr(proxmox_polling, "STORAGE_CFG_TIMEOUT_SECONDS", 20)
    await rig.cfg.poll()
    assert (rig.ids(), rig.cfg.is_stale) == ([], False)


async def test_records_of_another_version_are_dropped(rig: Rig) -> None:
    await rig.records.change(PROXMOX_RECORD_KIND, {"storage.cfg": b'{"storages": 5}'})
    await rig.cfg.load()
    assert rig.ids() == []


async def test_a_full_disk_keeps_nobody_from_reading(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    async def full(*_: object) -> None:
        raise UnavailableError("the disk is full", code="storage-failed")

    monkeypatch.setattr(rig.records, "change", full)
    rig.write(TEXT)
    await rig.cfg.poll()
    assert (rig.ids(), rig.moves) == (["vmdata"], 1)


async def test_a_look_that_fails_is_not_the_last_and_says_nothing_of_the_text(monkeypatch: pytest.MonkeyPatch, capsys: Any) -> None:
    monkeypatch.setattr(proxmox_polling, "PROXMOX_POLL_SECONDS", 0)
    looks = 0

    async def look() -> None:
        nonlocal looks
        looks += 1
        if looks > 2:
            raise asyncio.CancelledError
        raise ValueError("hunter2")

    with pytest.raises(asyncio.CancelledError):
        await proxmox_polling.poll_periodically(look)
    said = "".join(capsys.readouterr())
    assert looks == 3 and "ValueError" in said and "hunter2" not in said
