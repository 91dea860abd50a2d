"""Files of /etc/pve that are missing for a moment."""

from collections import Counter
from pathlib import Path

import pytest

from agent.host.storage.guests.names import GuestNames
from agent.host.storage.proxmox_polling import StorageCfgWatcher
from apply.cells.guests import Guest
from apply.host.pmxcfs import run_reader
from apply.host.run_command import HostProgramRunner
from scripts.cluster.patience import patient
from scripts.memory_records import MemoryRecords

pytestmark = pytest.mark.anyio


class Replacing(HostProgramRunner):
    """A runner for which each file is being replaced during every other read."""

    def __init__(self):
        super().__init__()
        self.reads = Counter()

    async def run(self, *argv, **options):
        file = Path(argv[-1])
        self.reads[file.name] += 1
        if self.reads[file.name] % 2 == 0 or not file.exists():
            return await super().run(*argv, **options)
        temporary = file.rename(f"{file}.tmp")
        try:
            return await super().run(*argv, **options)
        finally:
            temporary.rename(file)


async def test_a_file_that_stays_missing_is_an_error(tmp_path):
    programs = Replacing()
    assert (await run_reader(programs, "cat", str(tmp_path / "none"), seconds=patient(20))).status
    assert programs.reads == {"none": 3}


async def test_the_cluster_wide_files_are_read_again(tmp_path):
    (tmp_path / "storage.cfg").write_text("iscsidirect: one\n\tportal nas\n")
    (tmp_path / "multipath.cfg").write_text("wwid: 36a\n")
    (tmp_path / ".vmlist").write_text('{"version": 1}')
    (tmp_path / ".members").write_text('{"nodename": "pve1", "version": 0}')
    cfg = StorageCfgWatcher(tmp_path / "storage.cfg", Replacing(), MemoryRecords(), lambda: None, is_proxmox_host=True)
    await cfg.poll()  # most hosts have no multipath.cfg, so it is expected only once it was read
    for _ in range(3):
        await cfg.poll()
        assert (len(cfg.pathless), len(cfg.luns), cfg.unread, cfg.members_error) == (1, 1, (), "")


async def test_the_name_of_a_guest_is_read_again(tmp_path):
    (tmp_path / ".vmlist").write_text('{"ids": {"100": {"node": "pve1", "type": "qemu"}}}')
    (tmp_path / "nodes/pve1/qemu-server").mkdir(parents=True)
    (tmp_path / "nodes/pve1/qemu-server/100.conf").write_text("name: db1\n")
    names = GuestNames(tmp_path, Replacing(), lambda: 0.0, lambda: None)
    await names.read({100})
    assert names.by_id == {100: Guest("vm", 100, "db1")}
