"""The lock that a volume group needs on this host."""

from pathlib import Path

import pytest

from apply.host.run_command import HostProgramRunner
from apply.tasks.storage_lock import StorageLock, pvresize_command, read_storage_lock


def test_the_manual_shows_the_same_command():
    page = (Path(__file__).parents[3] / "docs/how-to/proxmox.md").read_text()
    assert pvresize_command("/dev/mapper/vmpool-c", "data", StorageLock(storages=("vmstore",))) in page


@pytest.mark.anyio
async def test_a_proxmox_host_that_may_not_read_its_storages_needs_the_lock(tmp_path):
    assert not (await read_storage_lock(HostProgramRunner(), tmp_path, None, "data")).required
    (tmp_path / "etc/pve").mkdir(parents=True)
    assert (await read_storage_lock(HostProgramRunner(), tmp_path, None, "data")).required
