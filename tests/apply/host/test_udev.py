"""Triggering udev events for path devices, and reporting failures to do so."""

from pathlib import Path

import pytest

from apply.host.run_command import HostProgramRunner
from apply.host.udev import TRIGGER_BATCH_SIZE, NoUdev, Udev

pytestmark = pytest.mark.anyio


def udevadm(directory: Path, script: str) -> HostProgramRunner:
    program = directory / "udevadm"
    program.write_text(f"#!/bin/sh\n{script}\n")
    program.chmod(0o755)
    return HostProgramRunner(f"{directory}:/usr/bin:/bin")


async def test_events_are_triggered_only_for_path_devices(tmp_path: Path) -> None:
    log = tmp_path / "log"
    udev = Udev(udevadm(tmp_path, f'echo "$@" >> {log}'))
    assert await udev.trigger_change(["sdb", "sda", "sdb", "../x", "-", "nvme0n1"]) == ""
    matches = "--sysname-match=nvme0n1 --sysname-match=sda --sysname-match=sdb"
    assert log.read_text() == f"trigger --action=change --subsystem-match=block {matches}\n"
    assert await udev.trigger_change(["-"]) == "" == await NoUdev().trigger_change(["sda"])
    assert len(log.read_text().splitlines()) == 1


async def test_a_host_without_udev(tmp_path: Path) -> None:
    assert await Udev(HostProgramRunner(str(tmp_path))).trigger_change(["sda"]) == ""


def names(count: int) -> list[str]:
    """Return `count` distinct disk names."""
    letters = "abcdefghijklmnopqrstuvwxyz"
    return [f"sd{letters[n // 676]}{letters[n // 26 % 26]}{letters[n % 26]}" for n in range(count)]


async def test_many_devices_are_triggered_in_batches(tmp_path: Path) -> None:
    udev = Udev(udevadm(tmp_path, f'echo "$#" >> {tmp_path}/log'))
    assert await udev.trigger_change(names(2 * TRIGGER_BATCH_SIZE + 1)) == ""
    assert [int(line) - 3 for line in (tmp_path / "log").read_text().splitlines()] == [TRIGGER_BATCH_SIZE, TRIGGER_BATCH_SIZE, 1]


async def test_a_failed_batch_is_reported_and_the_others_are_still_sent(tmp_path: Path) -> None:
    udev = Udev(udevadm(tmp_path, f'echo "$#" >> {tmp_path}/log; case "$*" in *sdaaa*) echo "No such thing" >&2; exit 1;; esac'))
    assert await udev.trigger_change(names(TRIGGER_BATCH_SIZE + 1)) == "udevadm: No such thing"
    assert len((tmp_path / "log").read_text().splitlines()) == 2


async def test_an_event_that_cannot_be_sent_is_reported(tmp_path: Path) -> None:
    udev = Udev(udevadm(tmp_path, f"touch {tmp_path}/ran"))
    assert await udev.trigger_change(["sd" + "a" * 200_000])  # more than the kernel takes as one argument
    assert not (tmp_path / "ran").exists()


async def test_a_slow_trigger_is_not_killed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("apply.host.udev.TRIGGER_SECONDS", 0.2)
    programs = udevadm(tmp_path, f"while [ ! -e {tmp_path}/go ]; do sleep 0.05; done; touch {tmp_path}/done")
    assert "still running" in await Udev(programs).trigger_change(["sda"])
    (tmp_path / "go").touch()
    [process] = programs._overdue["udevadm"]
    assert process.wait(20) == 0 and (tmp_path / "done").exists()


async def test_waiting_for_udev_is_bounded_and_never_fails(tmp_path):
    await Udev(HostProgramRunner(str(tmp_path))).settle()
    await Udev(udevadm(tmp_path, f'echo "$@" > {tmp_path}/log; exit 1')).settle()
    assert (tmp_path / "log").read_text() == "settle --timeout=5\n"
