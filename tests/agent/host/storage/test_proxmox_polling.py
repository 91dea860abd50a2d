"""Watching Proxmox VE's storage.cfg. The last reading is retained while the file is missing or reads hang."""

import os
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from agent.host.storage import proxmox_polling
from agent.host.storage.proxmox_polling import PROXMOX_RECORD_KIND, STALE_AFTER_FAILURES, StorageCfgWatcher
from apply.host.run_command import HostProgramRunner
from apply.syntax.proxmox_members import Members
from scripts.memory_records import MemoryRecords

pytestmark = pytest.mark.anyio

TEXT = "lvm: vmdata\n\tvgname vmdata\n\ncifs: files\n\tpassword hunter2\n"


class Rig:
    def __init__(self, directory: Path) -> None:
        self.file = directory / "pve" / "storage.cfg"
        self.records = MemoryRecords()
        self.changes = 0
        self.cfg = self.new_watcher()

    def new_watcher(self) -> StorageCfgWatcher:
        return StorageCfgWatcher(self.file, HostProgramRunner(), self.records, self.on_change)

    def on_change(self) -> None:
        self.changes += 1

    def write(self, text: str) -> None:
        self.file.parent.mkdir(exist_ok=True)
        self.file.write_text(text)

    def ids(self) -> list[str]:
        return [storage.id for storage in self.cfg.storages]


@pytest.fixture
def rig(tmp_path: Path) -> Rig:
    return Rig(tmp_path)


async def test_storages_that_may_be_on_luns_are_stored_and_announced_once(rig: Rig) -> None:
    rig.write(TEXT)
    await rig.cfg.poll()
    await rig.cfg.poll()
    assert (rig.ids(), rig.changes, rig.cfg.is_stale) == (["vmdata"], 1, False)
    rig.write(TEXT.replace("vmdata", "vmpool"))
    await rig.cfg.poll()
    assert (rig.ids(), rig.changes) == (["vmpool"], 2)
    assert b"hunter2" not in b"".join((await rig.records.load(PROXMOX_RECORD_KIND)).values())


async def test_unchanged_files_cost_one_program_and_a_change_of_each_is_found(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    rig.write(TEXT)
    await rig.cfg.poll()
    started, run = [], HostProgramRunner.run
    monkeypatch.setattr(HostProgramRunner, "run", lambda *argv, seconds: started.append(argv) or run(*argv, seconds=seconds))
    await rig.cfg.poll()
    assert len(started) == 1
    rig.file.with_name("multipath.cfg").write_text("wwid: 3624a9370e92ace0b12e941bf000cb4d5\n")
    await rig.cfg.poll()
    assert rig.cfg.luns
    rig.file.with_name(".members").mkdir()
    await rig.cfg.poll()
    assert "unreadable" in rig.cfg.members_error


async def test_a_host_without_proxmox_runs_no_program(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(HostProgramRunner, "run", None)
    await rig.cfg.poll()
    assert (rig.ids(), rig.changes, rig.cfg.is_stale) == ([], 0, False)


def delete_file(rig: Rig) -> None:
    rig.file.unlink()


def delete_directory(rig: Rig) -> None:
    rig.file.unlink()
    rig.file.parent.rmdir()


def replace_with_fifo(rig: Rig) -> None:
    """Replace the file with a FIFO. Opening it blocks, like opening a file on a hung FUSE file system."""
    rig.file.unlink()
    os.mkfifo(rig.file)


@pytest.mark.parametrize("fault", [delete_file, delete_directory, replace_with_fifo])
async def test_the_last_reading_is_retained_and_marked_stale(
    rig: Rig, monkeypatch: pytest.MonkeyPatch, fault: Callable[[Rig], None]
) -> None:
    rig.write(TEXT)
    await rig.cfg.poll()
    monkeypatch.setattr(proxmox_polling, "STORAGE_CFG_TIMEOUT_SECONDS", 0.05)
    fault(rig)
    for _ in range(STALE_AFTER_FAILURES):
        assert not rig.cfg.is_stale
        await rig.cfg.poll()
    assert (rig.ids(), rig.cfg.is_stale, rig.changes) == (["vmdata"], True, 3), "the first failure and the staleness are announced"
    rig.cfg = rig.new_watcher()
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


async def test_multipath_cfg_survives_an_unmounted_pmxcfs_and_a_restart_but_not_its_removal(rig: Rig) -> None:
    rig.write("")
    entries = rig.file.with_name("multipath.cfg")
    entries.write_text("wwid: 36a\n")
    await rig.cfg.poll()
    entries.unlink()
    rig.file.unlink()
    rig.cfg = rig.new_watcher()
    await rig.cfg.load()
    for _ in range(STALE_AFTER_FAILURES):
        await rig.cfg.poll()
    assert ([lun.wwid for lun in rig.cfg.luns], rig.cfg.is_stale) == (["36a"], True)
    rig.write("")
    await rig.cfg.poll()
    assert ([lun.wwid for lun in rig.cfg.luns], rig.cfg.is_stale) == ([], False)


@pytest.mark.parametrize("parser", ["read_storage_cfg", "read_multipath_cfg"])
async def test_the_files_are_parsed_off_the_event_loop(rig: Rig, monkeypatch: pytest.MonkeyPatch, parser: str) -> None:
    parse, threads = getattr(proxmox_polling, parser), []

    def observed_parse(text: str) -> Any:
        threads.append(threading.current_thread())
        return parse(text)

    monkeypatch.setattr(proxmox_polling, parser, observed_parse)
    rig.write(TEXT)
    await rig.cfg.poll()
    assert threads and threading.current_thread() not in threads


async def test_storages_without_paths_are_known_only_while_the_file_is_readable(rig: Rig) -> None:
    rig.write(f"{TEXT}\niscsidirect: one\n\tportal nas\n\nzfs: two\n\tportal 10.0.0.1\n")
    assert rig.cfg.unread
    await rig.cfg.poll()
    assert ([storage.portal for storage in rig.cfg.pathless], bool(rig.cfg.unread)) == (["nas", "10.0.0.1"], False)
    rig.file.unlink()
    await rig.cfg.poll()
    assert rig.cfg.pathless and rig.cfg.unread
    rig.write("".join(f"dir: d{number}\n\n" for number in range(300)))
    await rig.cfg.poll()
    assert "too large" in rig.cfg.unread[0]


@pytest.mark.parametrize(("installed", "other_file", "unread"), [(True, "x", True), (True, ".vmlist", False), (False, "x", False)])
async def test_a_missing_file_is_unread_only_if_pmxcfs_is_down(rig: Rig, installed: bool, other_file: str, unread: bool) -> None:
    rig.write("")
    rig.file.rename(rig.file.with_name(other_file))
    cfg = StorageCfgWatcher(rig.file, HostProgramRunner(), rig.records, rig.on_change, is_proxmox_host=installed)
    await cfg.poll()
    assert bool(cfg.unread) is unread


MEMBERS = '{"nodename": "pve1", "cluster": {"name": "lab"}, "nodelist": {"pve9": {"id": 2, "online": 0}, "pve1": {"id": 1, "online": 1}}}'


@pytest.mark.parametrize(
    "text", [None, "", '{"other": ' + "[" * 100_000, '{"nodelist": {}}', '{"nodename": "pve1", "nodelist": {"a b": {}}}'], ids=range(5)
)
async def test_the_members_are_retained_with_an_error_while_they_are_unreadable(rig: Rig, text: str | None) -> None:
    rig.write(TEXT)
    file, members = rig.file.with_name(".members"), Members("pve1", "lab", ("pve1", "pve9"))
    file.write_text(MEMBERS)
    await rig.cfg.poll()
    assert (rig.cfg.members, rig.cfg.members_error, rig.changes) == (members, "", 2)
    file.unlink()
    if text is not None:
        file.write_text(text)
    await rig.cfg.poll()
    assert rig.cfg.members == members and "cannot read .members" in rig.cfg.members_error


@pytest.mark.parametrize(("installed", "members"), [(True, None), (False, Members())])
async def test_only_a_host_without_proxmox_may_lack_the_members(rig: Rig, installed: bool, members: Members | None) -> None:
    rig.write(TEXT)
    cfg = StorageCfgWatcher(rig.file, HostProgramRunner(), rig.records, rig.on_change, is_proxmox_host=installed)
    await cfg.poll()
    assert (cfg.members, bool(cfg.members_error)) == (members, installed)
    rig.file.with_name(".members").write_text('{"nodename": "single", "version": 0}')
    await cfg.poll()
    assert (cfg.members, cfg.members_error) == (Members("single"), "")
    rig.file.unlink()
    await cfg.poll()
    assert "storage.cfg" in cfg.members_error
