"""One node's passes through `retire` and `retire-dead`, on a simulated host."""

import json
import tempfile
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from apply.cells.tasks import StepState
from apply.files.ownership_file import OwnershipFile, OwnershipRecord
from apply.host.udev import NoUdev
from apply.multipathd.client import NotInstalled
from apply.multipathd.control import DaemonControl, DaemonTiming
from apply.tasks.context import Outcome, TaskWithdrawn
from apply.tasks.inspection.hypervisors import HypervisorFacts
from apply.tasks.retire import steps
from apply.tasks.retire.record import decode_record, encode_record
from apply.tasks.task import Operation
from store.failpoints import FAILPOINTS
from tests.apply.tasks.retire.simulated_node import BYSTANDER, SUCCESSOR, WWID, Hook, Node

pytestmark = pytest.mark.anyio

DEAD = Operation.RETIRE_DEAD
ALL_DISKS = ["sda", "sdb", "sdc", "sdd"]
UNTOUCHED = ([WWID, BYSTANDER], [WWID, BYSTANDER], ALL_DISKS)
RETIRED = ([BYSTANDER], [BYSTANDER], ["sdc", "sdd"])
ONLY_MAP = ([WWID, BYSTANDER], [WWID, BYSTANDER], ["sdc", "sdd"])
ONLY_DEVICES = ([BYSTANDER], [BYSTANDER], ALL_DISKS)


@pytest.fixture
async def node() -> AsyncIterator[Node]:
    with tempfile.TemporaryDirectory() as directory:  # the path of a socket must be short
        async with Node(Path(directory)).running() as running:
            yield running


def result(outcome: Outcome) -> tuple[StepState, str]:
    return outcome.state, outcome.progress.code


def changing(node: Node, **fields: Any) -> Hook:
    async def hook() -> None:
        node.change(**fields)
        await node.client.ask("show maps json")

    return hook


class Killed(Exception):
    """The stand-in for the death of the process at a failpoint."""


def kill_at(monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    armed = {name}

    def failpoint(reached: str) -> None:
        assert reached in FAILPOINTS
        if reached in armed:
            armed.clear()
            raise Killed

    monkeypatch.setattr(steps, "failpoint", failpoint)


async def test_an_unused_lun_loses_its_entry_its_map_and_all_devices_together(node: Node) -> None:
    OwnershipFile(node.paths.ownership_file, node.paths.machine_id).write(OwnershipRecord(lines={WWID: "old"}))
    outcome = await node.run()
    assert (outcome.state, list(outcome.progress.notes), await node.state()) == (StepState.DONE, [], RETIRED)
    assert not (node.tree / "run/open-counts").exists()
    assert (await node.run()).state is StepState.DONE
    assert node.changes == ['del map "old"', "delete sda sdb"]


async def test_all_entries_that_others_wrote_are_removed_and_reported(node: Node) -> None:
    node.paths.wwids.write_text(f"/{WWID}/\n/{BYSTANDER}/\n/{WWID}/ # kept by hand\n")
    outcome = await node.run()
    assert await node.state() == RETIRED
    assert outcome.progress.notes == [f"removed an entry from {node.paths.wwids} that Pathmesh did not write"]


async def test_a_used_lun_is_refused_with_the_user(node: Node) -> None:
    node.change(mount="/srv/data")
    outcome = await node.run()
    assert result(outcome) == (StepState.FAILED, "retire-in-use")
    assert outcome.progress.message == "old is in use: old is mounted on /srv/data"
    assert f"`pathmesh lun retire {WWID}`" in outcome.progress.hint
    assert (node.changes, node.data, await node.state()) == ([], b"", UNTOUCHED)


async def test_a_user_that_appears_while_an_apply_has_the_lock_is_seen(node: Node) -> None:
    node.before_lock = changing(node, open=True)
    assert result(await node.run()) == (StepState.FAILED, "retire-in-use")
    assert (node.changes, await node.state()) == ([], UNTOUCHED)


async def test_a_withdrawn_task_changes_nothing(node: Node) -> None:
    async def withdraw() -> None:
        raise TaskWithdrawn

    node.before_lock = withdraw
    with pytest.raises(TaskWithdrawn):
        await node.run()
    assert await node.state() == UNTOUCHED


@pytest.mark.parametrize("release", ["0.9.4", "0.11.1"])
async def test_a_map_that_cannot_be_removed_gets_its_entry_back(node: Node, monkeypatch: pytest.MonkeyPatch, release: str) -> None:
    node.release = release
    monkeypatch.setattr(steps, "failpoint", lambda name: node.change(open=True) if name == "task.retire.disallowed" else None)
    assert result(await node.run()) == (StepState.WAITING, "retire-map-remains")
    assert await node.state() == UNTOUCHED
    assert result(await node.run()) == (StepState.FAILED, "retire-in-use")


async def test_a_refusal_after_a_crash_restores_the_entry(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    kill_at(monkeypatch, "task.retire.disallowed")
    with pytest.raises(Killed):
        await node.run()
    assert node.active == [BYSTANDER]
    node.change(mount="/srv/data")
    assert result(await node.run()) == (StepState.FAILED, "retire-in-use")
    assert await node.state() == UNTOUCHED


async def test_a_node_waits_while_multipathd_is_stopped() -> None:
    with tempfile.TemporaryDirectory() as directory:
        stopped = Node(Path(directory))
        assert result(await stopped.run()) == (StepState.WAITING, "retire-unknown")
        assert (await stopped.run(DEAD)).state is StepState.WAITING
        assert stopped.active == [WWID, BYSTANDER]


async def test_a_host_that_has_just_booted_waits_for_its_paths(node: Node) -> None:
    node.booting = True
    assert (result(await node.run()), await node.state()) == ((StepState.WAITING, "retire-booting"), UNTOUCHED)
    node.booting = False
    assert ((await node.run()).state, await node.state()) == (StepState.DONE, RETIRED)


async def test_a_reused_number_is_left_alone(node: Node) -> None:
    node.after["del map"] = changing(node, reused_by=SUCCESSOR)
    outcome = await node.run()
    assert (result(outcome), await node.state()) == ((StepState.DONE, "retire-number-reused"), ONLY_DEVICES)
    assert result(await node.run(read_only=True)) == (StepState.DONE, "retire-number-reused")
    assert "left alone, because the array has given the LUN's number to another disk: sda, sdb" in outcome.progress.notes


async def test_a_silent_path_is_deleted_with_the_others(node: Node) -> None:
    node.after["del map"] = changing(node, sdb="offline")
    assert ((await node.run()).state, await node.state()) == (StepState.DONE, RETIRED)


async def test_no_device_is_deleted_while_one_is_in_use(node: Node) -> None:
    node.after["del map"] = changing(node, direct="sdb", open=True)
    outcome = await node.run()
    assert result(outcome) == (StepState.FAILED, "retire-devices-remain")
    assert outcome.progress.message == "old has no map now, but 2 path devices remain: sdb is open by dd"
    assert await node.state() == ONLY_DEVICES


async def test_a_single_remaining_path_is_reported(node: Node) -> None:
    node.undeletable = {"sdb"}
    outcome = await node.run()
    assert result(outcome) == (StepState.FAILED, "retire-devices-remain")
    assert "one path device remains, on which LVM can activate its volumes: the kernel did not delete sdb" in outcome.progress.message
    node.undeletable, node.data = set(), b""
    assert ((await node.run()).state, await node.state()) == (StepState.DONE, RETIRED)


async def test_a_map_that_comes_back_is_removed_again_before_its_paths(node: Node) -> None:
    node.configure("greedy")
    await node.client.ask("reconfigure")
    await DaemonControl(node.client, DaemonTiming()).wait_idle()
    node.after["del map"] = lambda: node.client.ask(f"add map {WWID}")
    outcome = await node.run()
    assert node.changes == ['del map "old"', 'del map "old"', "delete sda sdb"]
    assert (outcome.state, await node.state()) == (StepState.DONE, RETIRED)
    assert "find_multipaths is `greedy` on this host" in outcome.progress.notes[-1]


@pytest.mark.parametrize("point", ["recorded", "disallowed", "map_removed", "devices_deleted"])
async def test_a_killed_retirement_resumes(node: Node, monkeypatch: pytest.MonkeyPatch, point: str) -> None:
    kill_at(monkeypatch, f"task.retire.{point}")
    with pytest.raises(Killed):
        await node.run()
    node.change(sda="offline")
    outcome = await node.run()
    assert (outcome.state, await node.state()) == (StepState.DONE, RETIRED)
    assert "that Pathmesh did not write" in outcome.progress.notes[0]


async def test_a_dead_lun_stops_queueing_and_is_removed_once_its_users_are_gone(node: Node) -> None:
    node.change(unmapped=True, open=True)
    outcome = await node.run(DEAD)
    assert result(outcome) == (StepState.WAITING, "retire-users-remain")
    assert "old is open by dd" in outcome.progress.message
    assert node.changes[:3] == ['disablequeueing map "old"', "offline sda sdb", "delete sda sdb"]
    assert (await node.queueing(), await node.state()) == ("off", ONLY_MAP)
    assert outcome.progress.commands == ["fuser --kill /dev/mapper/old"] and "`pathmesh lun rescan`" in outcome.progress.notes[0]
    assert outcome.progress.commands_lose_data is True
    await node.client.ask("restorequeueing map old")
    node.change(sda="offline", sdb="offline")  # the array's confirmation is not needed a second time
    assert result(await node.run(DEAD)) == (StepState.WAITING, "retire-users-remain")
    assert await node.queueing() == "off"
    node.change(open=False)
    assert ((await node.run(DEAD)).state, await node.state()) == (StepState.DONE, RETIRED)


@pytest.mark.parametrize(
    ("change", "override", "code"),
    [
        ({"sda": "offline"}, True, "retire-not-dead"),
        ({"sda": "offline", "sdb": "ghost"}, True, "retire-not-dead"),
        ({"sda": "offline", "sdb": "offline"}, False, "retire-maybe-outage"),
        ({"unmapped": True, "sda": "offline"}, False, "retire-maybe-outage"),
        ({"unmapped": True, "mount": "/"}, True, "retire-boot-disk"),
    ],
)
async def test_queueing_stays_on_unless_the_lun_is_dead(node: Node, change: dict[str, Any], override: bool, code: str) -> None:
    node.change(**change)
    assert result(await node.run(DEAD, lose_queued_writes=override)) == (StepState.FAILED, code)
    assert (node.changes, await node.queueing()) == ([], "on")


async def test_the_override_retires_a_silent_lun(node: Node) -> None:
    node.change(sda="offline", sdb="offline")
    assert ((await node.run(DEAD, lose_queued_writes=True)).state, await node.state()) == (StepState.DONE, RETIRED)


async def test_a_path_with_a_free_lun_number_is_deleted_although_another_is_silent(node: Node) -> None:
    node.change(unmapped=True, open=True, sda="offline")
    assert result(await node.run(DEAD, lose_queued_writes=True)) == (StepState.WAITING, "retire-users-remain")
    assert [change for change in node.changes if change.startswith("del")] == ["delete sdb"]


async def test_the_paths_are_checked_after_the_wait_for_the_lock(node: Node) -> None:
    node.change(unmapped=True, open=True)
    node.before_lock = changing(node, unmapped=False)
    assert result(await node.run(DEAD)) == (StepState.FAILED, "retire-not-dead")
    assert node.changes == []


async def test_a_lun_that_returns_gets_its_paths_and_its_queueing_back(node: Node) -> None:
    node.change(unmapped=True, open=True)
    await node.run(DEAD)
    await changing(node, unmapped=False)()
    await node.client.ask("scsi scan")
    outcome = await node.run(DEAD)
    assert result(outcome) == (StepState.FAILED, "retire-not-dead")
    assert "`pathmesh lun rescan`" in outcome.progress.notes[0] and "I/O may have failed" in outcome.progress.notes[-1]
    assert node.changes[-1] == 'restorequeueing map "old"'
    groups = json.loads(await node.client.ask("show map old json"))["map"]["path_groups"]
    assert sorted(path["dev"] for group in groups for path in group["paths"]) == ["sda", "sdb"]
    assert (await node.queueing(), await node.state()) == ("on", UNTOUCHED)


async def test_a_silent_path_that_returns_as_another_disk_is_deleted_unless_something_holds_it(node: Node) -> None:
    node.change(sda="offline", sdb="offline", open=True)
    await node.run(DEAD, lose_queued_writes=True)
    assert await node.state() == UNTOUCHED
    node.change(sda="ready", sdb="ready")
    node.reused = {"sda", "sdb"}

    async def activate_a_volume() -> None:
        node.holders["sdb"] = ("LVM-new",)

    node.before_lock = activate_a_volume
    outcome = await node.run(DEAD, lose_queued_writes=True)
    assert result(outcome) == (StepState.WAITING, "retire-device-reused") and "sdb is held by LVM-new" in outcome.progress.message
    assert (await node.disks(), await node.queueing()) == (["sdb", "sdc", "sdd"], "off") and "fail path sdb" in node.changes
    node.holders.clear()
    assert result(await node.run(DEAD, lose_queued_writes=True)) == (StepState.WAITING, "retire-users-remain")
    assert await node.state() == ONLY_MAP


async def test_queueing_is_ended_again_after_the_new_table(node: Node) -> None:
    node.change(unmapped=True, open=True)
    node.after["delete"] = lambda: node.client.ask("restorequeueing map old")  # as the real multipathd does with each table
    await node.run(DEAD)
    assert (node.changes[-2:], await node.queueing()) == (["delete sda sdb", 'disablequeueing map "old"'], "off")


async def test_a_map_that_disappears_with_its_last_path_needs_no_admin(node: Node) -> None:
    async def close_and_flush() -> None:
        node.change(open=False)
        await node.client.ask("del map old")

    node.change(unmapped=True, open=True)
    node.after["delete"] = close_and_flush
    outcome = await node.run(DEAD)
    assert result(outcome) == (StepState.WAITING, "retire-unknown") and "dmsetup" not in outcome.progress.message
    node.after.clear()
    assert ((await node.run(DEAD)).state, await node.state()) == (StepState.DONE, RETIRED)


async def test_no_deletion_activates_a_failed_path_to_another_disk(node: Node) -> None:
    node.change(unmapped=True, open=True)
    node.reused, node.holders = {"sdb"}, {"sdb": ("LVM-new",)}
    assert result(await node.run(DEAD)) == (StepState.WAITING, "retire-device-reused")
    assert node.changes == ['disablequeueing map "old"', "offline sda"]
    node.holders.clear()
    assert (result(await node.run(DEAD)), await node.state()) == ((StepState.WAITING, "retire-users-remain"), ONLY_MAP)


async def test_the_stale_devices_of_a_map_that_never_queued_are_deleted_too(node: Node) -> None:
    await node.client.ask("disablequeueing map old")
    node.change(unmapped=True, open=True)
    for _ in range(2):
        assert (result(await node.run(DEAD)), await node.state()) == ((StepState.WAITING, "retire-users-remain"), ONLY_MAP)


async def test_no_device_is_deleted_if_the_lun_returns_during_the_wait_for_the_lock(node: Node) -> None:
    await node.client.ask("disablequeueing map old")
    node.change(unmapped=True, open=True)
    node.before_lock = changing(node, unmapped=False)
    assert (result(await node.run(DEAD)), node.changes) == ((StepState.WAITING, "retire-unknown"), [])


async def test_a_stale_device_that_stays_in_the_table_is_reported(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(steps, "TABLE_SECONDS", 0.0)
    node.change(unmapped=True, open=True)
    node.undeletable = {"sdb"}
    outcome = await node.run(DEAD)
    assert (outcome.progress.message, await node.queueing()) == ("the map of old still has the stale devices sdb", "off")


@pytest.mark.parametrize("point", ["queueing_recorded", "queueing_ended", "path_dropped"])
async def test_a_killed_retirement_of_a_dead_lun_resumes(node: Node, monkeypatch: pytest.MonkeyPatch, point: str) -> None:
    node.change(unmapped=True, open=True)
    kill_at(monkeypatch, f"task.retire.{point}")
    with pytest.raises(Killed):
        await node.run(DEAD)
    assert (result(await node.run(DEAD)), await node.queueing()) == ((StepState.WAITING, "retire-users-remain"), "off")
    node.change(open=False)
    assert ((await node.run(DEAD)).state, await node.state()) == (StepState.DONE, RETIRED)


async def test_a_node_in_monitor_mode_lists_the_remaining_commands(node: Node) -> None:
    files = " ".join(f"/sys/class/scsi_device/{n}:0:0:1/device/block/{dev}/device/delete" for n, dev in enumerate(("sda", "sdb")))
    outcome = await node.run(read_only=True)
    assert (outcome.state, await node.state()) == (StepState.MANUAL, UNTOUCHED)
    assert outcome.progress.commands == [f"multipath -w {WWID}", f"multipathd del map old && echo 1 | tee {files}"]
    node.paths.wwids.write_text(f"/{BYSTANDER}/\n")
    await node.client.ask("del map old")
    assert (await node.run(read_only=True)).progress.commands == [f"echo 1 | tee {files}"]
    for disk in json.loads(await node.client.ask("show scsi disks"))[:2]:
        await node.client.ask(f"scsi delete {disk['name']} {disk['instance']}")
    outcome = await node.run(read_only=True)
    assert (outcome.state, node.changes) == (StepState.DONE, [])
    assert decode_record(node.data).foreign_entry and not outcome.progress.notes, "the admin has removed the entry, not the node"


def rescan_like_proxmox(node: Node) -> None:
    node.hypervisors = HypervisorFacts(scanned_targets={"target0:0:0": "san"})
    node.change(rescanned=True)


async def test_a_node_waits_while_an_unknown_program_brings_the_devices_back(node: Node) -> None:
    node.change(rescanned=True)
    assert (result(await node.run()), await node.state()) == ((StepState.WAITING, "retire-map-remains"), ONLY_DEVICES)


async def test_the_devices_on_a_rescanned_target_are_deleted_only_after_the_unmapping(node: Node) -> None:
    rescan_like_proxmox(node)
    outcome = await node.run()
    assert (result(outcome), node.changes) == ((StepState.DONE, "retire-devices-kept"), ['del map "old"'])
    assert f"`pathmesh lun retire {WWID}` once more" in outcome.progress.notes[0]
    node.data = b""
    node.change(unmapped=True)
    assert (result(await node.run()), await node.state()) == ((StepState.DONE, ""), RETIRED)


async def test_the_devices_on_a_rescanned_target_are_deleted_if_it_is_unmapped_meanwhile(node: Node) -> None:
    rescan_like_proxmox(node)
    node.after["del map"] = changing(node, unmapped=True)
    assert (result(await node.run()), await node.state()) == ((StepState.DONE, ""), RETIRED)


@pytest.mark.parametrize("user", ["process", "holder"])
async def test_a_node_is_not_done_while_a_kept_device_is_in_use(node: Node, user: str) -> None:
    async def activate_a_volume() -> None:
        node.holders["sdb"] = ("LVM-new",)

    rescan_like_proxmox(node)
    node.after["del map"] = activate_a_volume if user == "holder" else changing(node, direct="sdb", open=True)
    assert result(await node.run()) == (StepState.FAILED, "retire-devices-remain")


async def test_monitor_mode_does_not_race_with_the_rescans_of_proxmox(node: Node) -> None:
    rescan_like_proxmox(node)
    assert (await node.run(read_only=True)).progress.commands == [f"multipath -w {WWID}", "multipathd del map old"]
    await node.client.ask("del map old")
    assert (await node.run(read_only=True)).progress.commands == [f"multipath -w {WWID}"]
    node.paths.wwids.write_text(f"/{BYSTANDER}/\n")
    assert (result(await node.run(read_only=True)), await node.state()) == ((StepState.DONE, "retire-devices-kept"), ONLY_DEVICES)
    node.data = b""
    node.change(unmapped=True)
    [deletion] = (await node.run(read_only=True)).progress.commands
    assert deletion.count("/delete") == 2


async def test_a_refusal_undoes_nothing_once_the_node_is_in_monitor_mode(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    kill_at(monkeypatch, "task.retire.disallowed")
    with pytest.raises(Killed):
        await node.run()
    node.change(mount="/srv/data")
    assert result(await node.run(read_only=True)) == (StepState.FAILED, "retire-in-use")
    assert node.active == [BYSTANDER]


async def test_monitor_mode_shows_no_removal_while_a_dead_lun_has_users(node: Node) -> None:
    node.change(unmapped=True, open=True)
    outcome = await node.run(DEAD, read_only=True)
    first, _, deletion, _, last = outcome.progress.commands
    assert (outcome.state, {first, last}, deletion.count("/delete")) == (StepState.MANUAL, {"multipathd disablequeueing map old"}, 2)
    for disk in json.loads(await node.client.ask("show scsi disks"))[:2]:
        await node.client.ask(f"scsi delete {disk['name']} {disk['instance']}")
    await node.client.ask("disablequeueing map old")
    assert result(await node.run(DEAD, read_only=True)) == (StepState.WAITING, "retire-users-remain")
    node.change(open=False)
    assert (await node.run(DEAD, read_only=True)).progress.commands[0] == f"multipath -w {WWID}"
    assert node.changes == []


async def test_the_arrays_confirmation_is_required_again_after_a_reboot(node: Node) -> None:
    node.change(unmapped=True, open=True)
    await node.run(DEAD)
    node.data = encode_record(replace(decode_record(node.data), boot_id="an earlier boot"))
    await changing(node, unmapped=False)()
    for command in ("scsi scan", "restorequeueing map old"):
        await node.client.ask(command)
    node.change(sda="offline", sdb="offline")
    assert (result(await node.run(DEAD)), await node.queueing()) == ((StepState.FAILED, "retire-maybe-outage"), "on")


@pytest.mark.parametrize("operation", [Operation.RETIRE, DEAD, Operation.RESIZE])
async def test_a_node_without_multipath_tools_finishes_unless_the_kernel_has_a_map(
    node: Node, monkeypatch: pytest.MonkeyPatch, operation: Operation
) -> None:
    async def not_installed(command: str) -> str:
        raise NotInstalled("multipathd is not installed")

    monkeypatch.setattr(node, "ask", not_installed)
    node.change(unmapped=operation is DEAD)
    assert ((await node.run(operation)).state, await node.disks()) == (StepState.WAITING, ALL_DISKS)
    await node.client.ask("del map old")
    assert (await node.run(operation)).state is StepState.DONE
    assert await node.disks() == (["sdc", "sdd"] if operation.retires else ALL_DISKS)


async def test_udev_finishes_its_probes_before_the_map_is_removed(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    async def settle(udev: NoUdev) -> None:
        node.changes.append("settle")

    monkeypatch.setattr(NoUdev, "settle", settle)
    await node.run()
    assert node.changes[:2] == ["settle", 'del map "old"']


async def test_a_map_that_stays_gets_no_entry_that_it_never_had(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    async def refuse_removal(command: str) -> str:
        return "fail\n" if command.startswith("del map") else await node.client.ask(command)

    node.paths.wwids.write_text(f"/{BYSTANDER}/\n")
    monkeypatch.setattr(node, "ask", refuse_removal)
    assert (result(await node.run()), node.active) == ((StepState.WAITING, "retire-map-remains"), [BYSTANDER])


async def test_a_removed_map_does_not_get_its_entry_back(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    kill_at(monkeypatch, "task.retire.map_removed")
    with pytest.raises(Killed):
        await node.run()
    node.before_lock = changing(node, direct="sdb", open=True)
    assert (result(await node.run()), await node.state()) == ((StepState.FAILED, "retire-in-use"), ONLY_DEVICES)


@pytest.mark.parametrize("operation", [Operation.RETIRE, DEAD])
async def test_paths_that_go_silent_after_the_removal_of_the_map_are_deleted(
    node: Node, monkeypatch: pytest.MonkeyPatch, operation: Operation
) -> None:
    await node.client.ask("disablequeueing map old")
    node.change(unmapped=operation is DEAD)
    kill_at(monkeypatch, "task.retire.map_removed")
    with pytest.raises(Killed):
        await node.run(operation)
    node.change(sda="offline", sdb="offline")
    assert ((await node.run(operation)).state, await node.state()) == (StepState.DONE, RETIRED)


async def test_no_device_is_deleted_while_the_map_still_queues(node: Node) -> None:
    node.change(unmapped=True, open=True)
    node.after["disablequeueing"] = lambda: node.client.ask("restorequeueing map old")
    assert result(await node.run(DEAD)) == (StepState.WAITING, "retire-map-remains")
    assert (node.changes, await node.state()) == (['disablequeueing map "old"'], UNTOUCHED)


async def test_a_held_path_to_another_disk_is_failed_although_nothing_can_be_deleted(node: Node) -> None:
    node.change(sda="offline", open=True)
    node.reused = {"sdb"}
    node.holders = {"sdb": ("LVM-new",)}
    assert result(await node.run(DEAD, lose_queued_writes=True)) == (StepState.WAITING, "retire-device-reused")
    assert node.changes == ['disablequeueing map "old"', "fail path sdb"]


@pytest.mark.parametrize(
    ("fault", "code"), [({"anonymous": {"sdb"}}, "retire-unknown"), ({"holders": {"sdb": ("LVM-new",)}}, "retire-in-use")]
)
async def test_monitor_mode_shows_no_removal_if_a_device_must_not_be_deleted(node: Node, fault: dict[str, Any], code: str) -> None:
    vars(node).update(fault)
    outcome = await node.run(read_only=True)
    assert (result(outcome), list(outcome.progress.commands)) == ((StepState.FAILED, code), [])
    assert "must not be deleted: sdb" in outcome.progress.message


async def test_monitor_mode_ends_the_queueing_of_a_dead_lun_before_its_removal(node: Node) -> None:
    node.change(unmapped=True)
    progress = (await node.run(DEAD, read_only=True)).progress
    assert (progress.commands[:2], progress.commands_lose_data) == (["multipathd disablequeueing map old", f"multipath -w {WWID}"], True)
