"""The problem of a mount that ended because its source vanished, for a map and for a namespace."""

from pathlib import Path
from unittest.mock import patch

import pytest

from apply.cells.audit.mounts import OUTAGE_MARK
from apply.host.kernel.system import device_mounts
from apply.volumes.boot.backing import Backings
from apply.volumes.boot.boot_mounts import BootMount
from apply.volumes.boot.needs import decode_list
from apply.volumes.unmounts import Unmounts
from scripts.golden.host import after_boot
from store.codes.audit.mounts import MOUNT_MISSING_AFTER_BOOT
from tests.agent.features.audit.cells import subsystem
from tests.agent.features.audit.layers.nvme_host import NAMESPACE, add_namespace
from tests.agent.features.audit.mount_host import DEAD, WORKING
from tests.agent.features.audit.rebooting_host import host_with_fstab

pytestmark = pytest.mark.anyio

MISSING = [MOUNT_MISSING_AFTER_BOOT]


@pytest.fixture
def host(tmp_path, monkeypatch):
    return host_with_fstab(tmp_path, monkeypatch)


class Volume:
    """The device of /srv. While `is_watched`, the agent sees each change of the mount table."""

    def __init__(self, host, kernel):
        self.host, self.kernel, self.is_watched, self._removals = host, kernel, True, 0
        self.entry = host.root / "sys/block" / kernel
        host.change({"dev/disk/by-uuid/u1": Path("dev", kernel)})

    def mount(self, *, mounted=True):
        host, before = self.host, device_mounts(self.host.root)
        host.mount({"/srv": self.kernel} if mounted else {})
        if self.is_watched:
            host.unmounts.update(host.root, before, device_mounts(host.root), host.uptime)

    def remove(self):
        self._removals += 1
        self._removed = self.entry.rename(self.host.root / f"removed{self._removals}")
        self.host.change({f"dev/{self.kernel}": None})

    def restore(self):
        self.entry.mkdir()
        for child in self._removed.iterdir():
            child.rename(self.entry / child.name)
        self.host.change({f"dev/{self.kernel}": ""})

    async def problems(self):
        """Return the problems after nothing is late any longer."""
        await self.host.problems()
        self.host.uptime += 60
        return await self.host.problems()

    def restart_agent(self):
        self.host.unmounts = Unmounts()
        self.host.restart_agent()


@pytest.fixture(params=["dm-0", "nvme0n1"])
async def volume(host, request):
    add_namespace(host)
    volume = Volume(host, request.param)
    volume.mount()
    assert await volume.problems() == {}
    return volume


@pytest.mark.parametrize("is_watched", [True, False])
async def test_an_outage_leaves_an_error_until_the_file_system_is_mounted(volume, is_watched):
    volume.is_watched = is_watched
    volume.remove()
    volume.mount(mounted=False)
    volume.restore()
    volume.host.change({f"sys/block/{volume.kernel}/stat": "1 0 0 0 7"})
    if not is_watched:
        volume.restart_agent()
    assert "`mount /srv`" in str((await volume.problems())[MOUNT_MISSING_AFTER_BOOT].cure)
    volume.restart_agent()
    assert list(await volume.host.problems()) == MISSING
    volume.mount()
    assert await volume.problems() == {}


@pytest.mark.parametrize("is_watched", [True, False])
async def test_a_mount_that_an_admin_ends_is_no_error_even_if_its_device_is_removed(volume, is_watched):
    volume.is_watched = is_watched
    volume.mount(mounted=False)
    if not is_watched:
        volume.restart_agent()
        assert await volume.problems() == {}
    volume.remove()
    assert await volume.problems() == {}
    volume.restore()
    volume.restart_agent()
    assert await volume.problems() == {}


async def test_an_outage_while_no_agent_runs_is_reported_by_the_first_scan(volume):
    volume.is_watched = False
    volume.remove()
    volume.mount(mounted=False)
    volume.restore()
    volume.restart_agent()
    assert list(await volume.host.problems(requested=False)) == MISSING


async def test_after_a_reboot_the_mount_of_an_earlier_outage_may_be_late(volume):
    volume.remove()
    volume.mount(mounted=False)
    volume.restore()
    assert list(await volume.problems()) == MISSING
    volume.host.boot, volume.host.uptime = volume.host.boot + 1, 30.0
    volume.restart_agent()
    assert await volume.host.problems() == {} and volume.host.is_undecided


async def test_an_earlier_unmount_and_an_acceptance_do_not_cover_a_later_outage(volume):
    volume.mount(mounted=False)
    keys = set()
    for _ in range(2):
        volume.mount()
        await volume.problems()
        volume.remove()
        volume.mount(mounted=False)
        volume.restore()
        keys.add((await volume.problems())[MOUNT_MISSING_AFTER_BOOT].key)
    assert len(keys) == 2


async def test_the_mount_is_missing_only_after_it_has_ended_and_the_luns_own_error_too(volume):
    host = volume.host
    volume.remove()
    assert await volume.problems() == {}, "the dead mount is still there"
    volume.mount(mounted=False)
    host.cells["n1"] = [DEAD, subsystem({}, lost_namespaces=[{"wwid": NAMESPACE}])]
    assert await volume.problems() == {}
    host.cells["n1"] = [WORKING]
    assert list(await host.problems()) == MISSING


async def test_a_scan_during_the_removal_does_not_forget_the_mount(volume):
    with patch.object(Backings, "inodes_below", return_value=()):
        await volume.host.problems()
    volume.remove()
    volume.mount(mounted=False)
    assert list(await volume.problems()) == MISSING


@pytest.mark.parametrize("files", [{"dev/disk/by-uuid/u1": None}, {"run/udev/data/b0:0": "E:SYSTEMD_READY=0"}])
async def test_a_map_that_stays_can_lose_its_source(host, files):
    volume = Volume(host, "dm-0")
    volume.mount()
    await volume.problems()
    host.change(files)
    volume.mount(mounted=False)
    host.change({"dev/disk/by-uuid/u1": Path("dev/dm-0"), "run/udev/data/b0:0": None})
    await host.problems(requested=False)
    host.uptime += 10
    assert list(await host.problems(requested=False)) == MISSING


async def test_a_volume_that_is_deactivated_right_after_its_unmount_is_no_outage(host):
    host.add_volume()
    volume = Volume(host, "dm-2")
    volume.mount()
    await volume.problems()
    volume.remove()
    volume.mount(mounted=False)
    assert await volume.problems() == {}


def test_the_golden_record_is_read():
    mounts = decode_list((Path(__file__).parents[3] / "data/golden/outage_mounts-1/mounts.record").read_bytes(), list[BootMount])
    assert mounts == after_boot.OUTAGE_MOUNTS and OUTAGE_MARK in mounts[1].boot
