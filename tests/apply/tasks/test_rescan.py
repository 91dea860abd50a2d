"""Scanning for new LUNs."""

import msgspec
import pytest

from apply.cells.tasks import FoundLun, StepState
from apply.host.scsi.scan_scope import ScanScope
from apply.tasks.rescan import MAX_FOUND_LUNS, MAX_NOTES
from apply.tasks.task import Operation
from store.codes.resize import SCSI_FAILED
from store.errors import UnavailableError
from store.failpoints import FAILPOINTS
from store.limits import limit
from tests.apply.tasks.fake_host import MIB, FakeDisk, FakeHost

pytestmark = pytest.mark.anyio

CONFIGURED, SPARE, NEW = "3600a", "3600b", "3600c"
FOUND = [FoundLun(NEW, 2, MIB, "LAB", "DISK", new=True), FoundLun(SPARE, 1, MIB, "LAB", "DISK")]


def exported(name, wwid):
    return FakeDisk(name, wwid, MIB, wwid, MIB)


@pytest.fixture
def host():
    host = FakeHost(configured={CONFIGURED: "pool"}, undiscovered=[exported("sdc", NEW), exported("sdd", NEW)])
    host.add_lun(CONFIGURED, MIB, "sda", map_name="pool")
    host.add_lun(SPARE, MIB, "sdb")
    return host


async def test_new_luns_are_listed_first_and_configured_or_local_disks_are_omitted(host):
    host.add_lun("0QEMU_HARDDISK_drive-scsi0", MIB, "sdy")
    host.add_lun("35002538", MIB, "sdz")
    host.table["sdz"].vendor = "ATA"
    state, progress = await host.run(Operation.RESCAN)
    assert (state, progress.message, list(progress.found), host.changes) == (StepState.DONE, "found 1 new LUN", FOUND, ["scan"])


async def test_a_retired_lun_that_returns_is_marked(host):
    host.retired = [NEW]
    assert [lun.retired for lun in (await host.run(Operation.RESCAN)).progress.found] == [True, False]


async def test_new_paths_and_sessions_that_were_not_scanned_are_noted(host):
    host.undiscovered, host.scan_messages = [exported("sdc", CONFIGURED)], ["iSCSI session2 was not scanned"]
    _, progress = await host.run(Operation.RESCAN)
    assert progress.message == "found 1 unconfigured LUN that the host already had"
    assert list(progress.notes) == ["found new paths of pool", "iSCSI session2 was not scanned"]
    assert progress.code == "scan-incomplete"


@pytest.mark.parametrize(("now", "note"), [("", "the array no longer presents"), ("3600f", "hides another disk")])
async def test_a_leftover_device_is_not_offered_as_a_lun(host, now, note):
    host.table["sdb"].array_wwid = now
    _, progress = await host.run(Operation.RESCAN)
    assert list(progress.found) == FOUND[:1] and note in progress.notes[0]


@pytest.mark.parametrize(("now", "map_name", "offered"), [("3600f", "", True), ("3600f", "held", False), ("", "", False)])
async def test_the_commands_that_uncover_a_hidden_disk_are_shown(host, now, map_name, offered):
    host.add_lun(SPARE, MIB, "sdb", map_name=map_name)
    host.table["sdb"].array_wwid = now
    _, progress = await host.run(Operation.RESCAN)
    commands = ["echo 1 | tee /sys/class/scsi_device/sdb/device/block/sdb/device/delete", "pathmesh lun rescan --node n1"]
    assert list(progress.commands) == (commands if offered else []) and "sdb" in host.table


async def test_the_result_is_bounded_and_fits_into_a_cell(host):
    host.undiscovered = [exported(f"sd{number}", f"37{number:0120}") for number in range(200)]
    host.scan_messages = ["x" * 1000] * 50
    _, progress = await host.run(Operation.RESCAN)
    assert (progress.message, len(progress.found), len(progress.notes)) == ("found 200 new LUNs", MAX_FOUND_LUNS, MAX_NOTES)
    assert all(lun.new for lun in progress.found) and progress.notes[0] == "only 128 of 201 unconfigured LUNs are listed"
    assert len(msgspec.msgpack.encode(progress)) < limit("cell_bytes")


async def test_a_scan_that_cannot_run_fails(host):
    async def refuse():
        raise UnavailableError("cannot scan host1 (Read-only file system)", code=SCSI_FAILED)

    host.scan_hosts = refuse
    state, progress = await host.run(Operation.RESCAN)
    assert (state, progress.code, progress.message) == (StepState.FAILED, "scsi-failed", "cannot scan host1 (Read-only file system)")


@pytest.mark.parametrize("name", [name for name in FAILPOINTS if name.startswith("task.rescan.")])
async def test_a_lun_is_still_new_after_an_interruption(host, monkeypatch, name):
    def kill(reached):
        if reached == name:
            raise InterruptedError

    with monkeypatch.context() as patch, pytest.raises(InterruptedError):
        patch.setattr("apply.tasks.rescan.failpoint", kill)
        await host.run(Operation.RESCAN)
    assert list((await host.run(Operation.RESCAN)).progress.found) == FOUND


async def test_monitor_mode_shows_the_command_until_a_manual_scan_has_ended(host):
    host.read_only = True
    for arriving in ([], [], host.undiscovered[:1], host.undiscovered[1:]):
        host.table |= {disk.name: disk for disk in arriving}
        state, progress = await host.run(Operation.RESCAN)
        assert (state, list(progress.commands)) == (StepState.MANUAL, ["echo '- - -' | tee /sys/class/scsi_host/host*/scan"])
    state, progress = await host.run(Operation.RESCAN)
    assert (state, list(progress.found)) == (StepState.DONE, FOUND)


@pytest.mark.parametrize(
    ("before", "arriving", "state"),
    [
        ("1", {CONFIGURED: "2"}, "manual"),
        ("1", {CONFIGURED: "2", NEW: "2"}, "manual"),
        ("12", {NEW: "2"}, "manual"),
        ("", {CONFIGURED: "12", NEW: "12"}, "manual"),
        ("1", {CONFIGURED: "2", NEW: "12"}, "done"),
        ("12", {NEW: "34"}, "done"),
    ],
    ids=["a path returns", "with a new LUN", "a blocked port returns", "all ports return", "a scan follows", "a new array"],
)
async def test_monitor_mode_does_not_take_returning_paths_for_a_scan(before, arriving, state):
    host = FakeHost(configured={CONFIGURED: "pool"}, read_only=True)
    for luns in ({CONFIGURED: before}, arriving, {}):
        for wwid, ports in luns.items():
            host.table |= {wwid + port: FakeDisk(wwid + port, wwid, MIB, wwid, MIB, address=f"{port}:0:0:1") for port in ports}
        outcome = await host.run(Operation.RESCAN)
    assert outcome.state == state


async def test_monitor_mode_does_not_wait_for_a_scan_if_every_session_is_excluded(host, monkeypatch):
    monkeypatch.setattr("apply.tasks.rescan.scan_scope", lambda root: ScanScope([], ["iSCSI session2 was not scanned"]))
    host.read_only = True
    state, progress = await host.run(Operation.RESCAN)
    assert (state, progress.code, list(progress.commands)) == (StepState.DONE, "scan-incomplete", [])
