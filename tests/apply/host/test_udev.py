"""Triggering udev events for path devices, and reporting failures to do so."""

from functools import partial
from pathlib import Path

import pytest

from apply.host.run_command import HostProgramRunner
from apply.host.udev import LINK_SECONDS, TRIGGER_BATCH_SIZE, NoUdev, Udev
from apply.volumes.direct_use import paths_used_by_kernel
from scripts.cluster.patience import patient

pytestmark = pytest.mark.anyio


def udevadm(directory: Path, script: str) -> HostProgramRunner:
    program = directory / "udevadm"
    program.write_text(f"#!/bin/sh\n{script}\n")
    program.chmod(0o755)
    return HostProgramRunner(f"{directory}:/usr/bin:/bin")


def notifier(programs: HostProgramRunner) -> Udev:
    async def none_is_used(_devices):
        return set()

    return Udev(programs, none_is_used)


def host_with(root: Path, changes: dict[str, str]) -> Udev:
    """Return the notifier of a host on which sda is a path of a map, and sdb has a partition. It logs the events to `log`."""
    files = {
        "sys/block/sda/dev": "8:0",
        "sys/block/sda/holders/dm-0": "",
        "sys/block/dm-0/dev": "253:0",
        "sys/block/dm-0/dm/uuid": "mpath-36001",
        "sys/block/sdb/dev": "8:16",
        "sys/block/sdb/sdb1/dev": "8:17",
        "sys/block/sdb/sdb1/partition": "1",
        "proc/self/mountinfo": "",
    }
    for name, text in (files | changes).items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(f"{text}\n")
    return Udev(udevadm(root, f'shift 3; echo "$@" >> {root}/log'), partial(paths_used_by_kernel, root=root))


@pytest.mark.parametrize(
    ("file", "text"),
    [
        ("proc/self/mountinfo", "36 1 8:16 / /srv rw - ext4 /dev/sdb rw"),
        ("proc/self/mountinfo", "36 1 8:17 / /srv rw - ext4 /dev/sdb1 rw"),
        ("sys/block/sdb/sdb1/holders/dm-7", ""),
    ],
)
async def test_a_path_in_direct_use_gets_its_event_only_after_the_use(tmp_path: Path, file: str, text: str) -> None:
    udev = host_with(tmp_path, {file: text})
    assert await udev.trigger_change(["sda", "sdb"]) == "" == await udev.trigger_change([])
    assert (tmp_path / "log").read_text().split() == ["--sysname-match=sda"]
    (tmp_path / file).unlink()
    (tmp_path / "proc/self/mountinfo").touch()
    assert await udev.trigger_change([]) == "" == await udev.trigger_change([])
    assert (tmp_path / "log").read_text().split() == ["--sysname-match=sda", "--sysname-match=sdb"]


async def test_no_event_is_sent_if_the_mounts_are_unknown(tmp_path: Path) -> None:
    udev = host_with(tmp_path, {})
    (tmp_path / "proc/self/mountinfo").unlink()
    assert "mountinfo" in await udev.trigger_change(["sdb"])
    assert not (tmp_path / "log").exists()


async def test_events_are_triggered_only_for_path_devices(tmp_path: Path) -> None:
    log = tmp_path / "log"
    udev = notifier(udevadm(tmp_path, f'echo "$@" >> {log}'))
    assert await udev.trigger_change(["sdb", "sda", "sdb", "../x", "-", "nvme0n1"]) == ""
    matches = "--sysname-match=nvme0n1 --sysname-match=sda --sysname-match=sdb"
    assert log.read_text() == f"trigger --action=change --subsystem-match=block {matches}\n"
    assert await udev.trigger_change(["-"]) == "" == await NoUdev().trigger_change(["sda"])
    assert len(log.read_text().splitlines()) == 1


async def test_a_host_without_udev(tmp_path: Path) -> None:
    assert await notifier(HostProgramRunner(str(tmp_path))).trigger_change(["sda"]) == ""


def names(count: int) -> list[str]:
    """Return `count` distinct disk names."""
    letters = "abcdefghijklmnopqrstuvwxyz"
    return [f"sd{letters[n // 676]}{letters[n // 26 % 26]}{letters[n % 26]}" for n in range(count)]


async def test_many_devices_are_triggered_in_batches(tmp_path: Path) -> None:
    udev = notifier(udevadm(tmp_path, f'echo "$#" >> {tmp_path}/log'))
    assert await udev.trigger_change(names(2 * TRIGGER_BATCH_SIZE + 1)) == ""
    assert [int(line) - 3 for line in (tmp_path / "log").read_text().splitlines()] == [TRIGGER_BATCH_SIZE, TRIGGER_BATCH_SIZE, 1]


async def test_a_failed_batch_is_reported_and_the_others_are_still_sent(tmp_path: Path) -> None:
    udev = notifier(udevadm(tmp_path, f'echo "$#" >> {tmp_path}/log; case "$*" in *sdaaa*) echo "No such thing" >&2; exit 1;; esac'))
    assert await udev.trigger_change(names(TRIGGER_BATCH_SIZE + 1)) == "udevadm: No such thing"
    assert len((tmp_path / "log").read_text().splitlines()) == 2


async def test_an_event_that_cannot_be_sent_is_reported(tmp_path: Path) -> None:
    udev = notifier(udevadm(tmp_path, f"touch {tmp_path}/ran"))
    assert await udev.trigger_change(["sd" + "a" * 200_000])  # more than the kernel takes as one argument
    assert not (tmp_path / "ran").exists()


async def test_a_slow_trigger_is_not_killed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("apply.host.udev.TRIGGER_SECONDS", 0.2)
    programs = udevadm(tmp_path, f"while [ ! -e {tmp_path}/go ]; do sleep 0.05; done; touch {tmp_path}/done")
    assert "still running" in await notifier(programs).trigger_change(["sda"])
    (tmp_path / "go").touch()
    [process] = programs._overdue["udevadm"]
    assert process.wait(patient(20)) == 0 and (tmp_path / "done").exists()


async def test_waiting_for_udev_is_bounded_and_never_fails(tmp_path):
    await notifier(HostProgramRunner(str(tmp_path))).settle()
    await notifier(udevadm(tmp_path, f'echo "$@" > {tmp_path}/log; exit 1')).settle()
    assert (tmp_path / "log").read_text() == "settle --timeout=5\n"


@pytest.mark.parametrize(
    ("target", "script", "rounds"),
    [
        ("dm-1", "exit 1", 0),
        ("", "[ $(wc -l < log) = 7 ] && ln -s dm-1 data; exit 1", 7),
        ("dm-0", "[ $(wc -l < log) = 2 ] && ln -sf dm-1 data; exit 1", 2),
        ("", "exit 0", 1),
        ("", "exit 1", LINK_SECONDS),
    ],
    ids=["present", "udev stays busy", "link of another map", "udev is idle", "never"],
)
async def test_waiting_for_links_ends_with_them_or_with_the_work_of_udev(tmp_path, target, script, rounds):
    (tmp_path / "log").touch()
    if target:
        (tmp_path / "data").symlink_to(target)
    await notifier(udevadm(tmp_path, f'cd {tmp_path}; echo "$@" >> log; {script}')).wait_for_links({tmp_path / "data": "dm-1"})
    assert (tmp_path / "log").read_text() == "settle --timeout=1\n" * rounds
