"""The watcher of the mount table, on a simulated host in virtual time and on the real kernel."""

import asyncio
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from agent.host import mount_watcher
from agent.host.mount_watcher import MountWatcher
from apply.host.kernel.system import MOUNT_TABLE, device_mounts
from apply.volumes.unmounts import Watcher
from scripts.cluster.patience import patient
from tests.agent.cluster.san.setups.virtual_time import virtual_loop

DISK = "70 1 259:2 / /srv/books rw - ext4 /dev/nvme0n2 rw"


class Rig:
    def __init__(self, root: Path, loop: asyncio.AbstractEventLoop) -> None:
        self.root, self.loop, self.changes, self.readings = root, loop, 0, 0
        self.watcher = MountWatcher(root, self._count)

    def _count(self) -> None:
        self.changes += 1

    def read(self, root: Path) -> object:
        self.readings += 1
        return device_mounts(root)

    def mount(self, *lines: str) -> None:
        table = self.root / MOUNT_TABLE
        table.parent.mkdir(parents=True, exist_ok=True)
        table.with_suffix(".new").write_text("\n".join(lines))
        table.with_suffix(".new").replace(table)
        self.wait(2)

    def wait(self, seconds: float) -> None:
        self.loop.run_until_complete(asyncio.sleep(seconds))


@pytest.fixture
def rig(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Rig]:
    with virtual_loop() as loop:
        rig = Rig(tmp_path, loop)
        monkeypatch.setattr(mount_watcher, "device_mounts", rig.read)
        task = loop.create_task(rig.watcher.run())
        rig.wait(1)
        yield rig
        assert task.cancel()


@pytest.mark.parametrize("line", [DISK, "71 1 0:40 / /srv/pool rw - btrfs /dev/dm-3 rw", "72 1 0:41 / /tank rw - zfs tank rw"])
def test_a_mount_and_an_unmount_are_passed_on_and_an_idle_table_is_not_read(rig: Rig, line: str) -> None:
    rig.mount(line)
    assert rig.changes == 1
    rig.mount()
    readings = rig.readings
    rig.wait(60)
    assert (rig.changes, rig.readings) == (2, readings)


def test_the_mounts_of_containers_are_not_passed_on(rig: Rig) -> None:
    rig.mount(DISK)
    rig.mount(DISK, "80 1 0:51 / /run/c1/rootfs rw - overlay overlay rw", "81 1 0:52 / /run/c1/shm rw - tmpfs shm rw")
    assert rig.changes == 1


def test_a_storm_of_events_is_read_at_a_bounded_rate(rig: Rig) -> None:
    for _ in range(200):
        rig.watcher._due.trigger()
        rig.wait(mount_watcher.MIN_PAUSE_SECONDS / 20)
    assert 5 <= rig.readings <= 12


@pytest.mark.parametrize("before", ["nothing", "another unmount", "a reading without the device"])
def test_an_unmount_is_missed_only_through_the_pause(rig: Rig, before: str, monkeypatch: pytest.MonkeyPatch) -> None:
    device = rig.root / "sys/block/nvme0n2"
    device.mkdir(parents=True)
    (device / "dev").write_text("259:2")
    (rig.root / "sys/dev/block").mkdir(parents=True)
    (rig.root / "sys/dev/block/259:2").symlink_to(device)
    rig.mount(DISK)
    since = time.monotonic()
    monkeypatch.setattr(mount_watcher, "MIN_PAUSE_SECONDS", 5.0)
    if before == "a reading without the device":
        shutil.rmtree(device)
    if before != "nothing":
        rig.mount(DISK)
    shutil.rmtree(device, ignore_errors=True)
    rig.mount()
    unmounts = rig.watcher.unmounts
    for _ in ("during the pause", "after it"):
        assert unmounts.was_missed("nvme0n2", since) == (before == "another unmount")
        rig.wait(5)
    assert unmounts._watcher is Watcher.PROMPT and not unmounts.was_missed("nvme0n2", time.monotonic())


IN_NAMESPACE = """
import asyncio, subprocess, sys
from pathlib import Path
from agent.host.mount_watcher import MountWatcher

async def main():
    changed = asyncio.Event()
    watcher = MountWatcher(Path("/"), changed.set)
    task = asyncio.create_task(watcher.run())
    async with asyncio.timeout(30):
        while not watcher._due.pause_left or watcher._due.pending:
            await asyncio.sleep(0.01)
        for command in (["mount", "-t", "tmpfs", "/dev/example"], ["umount"]):
            changed.clear()
            subprocess.run([*command, sys.argv[1]], check=True)
            await changed.wait()
    await asyncio.sleep(0.01)
    assert not watcher._due.pending, "the watcher wakes without a change"

asyncio.run(main())
"""


@pytest.mark.slow
def test_the_kernel_announces_mounts_and_unmounts(tmp_path: Path) -> None:
    unshare = ["unshare", "--map-root-user", "--mount"]
    if subprocess.run([*unshare, "mount", "-t", "tmpfs", "none", tmp_path], capture_output=True, check=False).returncode:
        pytest.skip("needs a mount namespace")
    subprocess.run([*unshare, sys.executable, "-c", IN_NAMESPACE, tmp_path], check=True, timeout=patient(120))
