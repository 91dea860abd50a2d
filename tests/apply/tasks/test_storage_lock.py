"""The lock that a volume group needs on this host."""

from pathlib import Path

import pytest

from apply.host.run_command import HostProgramRunner
from apply.tasks.storage_lock import StorageLock, pvresize_command, read_storage_lock, storage_lock_in
from store.codes.host import PROGRAM_TIMEOUT
from store.errors import UnavailableError
from store.limits import limit


def test_the_manual_shows_the_same_command():
    page = (Path(__file__).parents[3] / "docs/how-to/proxmox.md").read_text()
    assert pvresize_command("/dev/mapper/vmpool-c", "data", StorageLock(storages=("vmstore",))) in page


@pytest.mark.anyio
async def test_a_proxmox_host_that_may_not_read_its_storages_needs_the_lock(tmp_path):
    assert not (await read_storage_lock(HostProgramRunner(), tmp_path, None, "data")).required
    (tmp_path / "etc/pve").mkdir(parents=True)
    assert (await read_storage_lock(HostProgramRunner(), tmp_path, None, "data")).required


class HangingPrograms:
    async def run(self, *argv, seconds):
        raise UnavailableError("cat did not finish", code=PROGRAM_TIMEOUT)


@pytest.mark.anyio
@pytest.mark.parametrize(
    ("file", "group", "unknown"),
    [("storage.cfg", "data", "cannot be read"), (None, "data", "proxmox.storage_cfg is empty"), ("storage.cfg", "", "")],
    ids=["hanging", "no setting", "no group"],
)
async def test_only_a_group_needs_the_lock_while_the_storages_are_unknown(tmp_path, file, group, unknown):
    (tmp_path / "etc/pve").mkdir(parents=True)
    lock = await read_storage_lock(HangingPrograms(), tmp_path, file and tmp_path / "etc/pve" / file, group)
    assert lock.required == bool(unknown) and unknown in lock.unknown


def test_a_file_that_is_read_only_in_part_requires_the_lock():
    assert storage_lock_in("#" * (limit("storage_cfg_bytes") + 1), "data").required


def test_a_group_needs_the_lock_if_the_file_has_a_header_without_an_empty_line():
    local = "lvm: own\n\tvgname data\n"
    assert not storage_lock_in(f"{local}\ndir: backup\n", "data").required
    assert storage_lock_in(f"{local}dir: backup\n", "data").required
