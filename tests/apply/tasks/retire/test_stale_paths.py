"""An apply while a map has a path that no longer leads to its LUN, on a simulated host."""

import tempfile
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from apply.cells.apply_outcome import ApplyState
from apply.config.model import Lun
from apply.host.scsi.devices import Answer, Identity
from apply.host.scsi.kernel import KernelScsiDevices
from apply.multipathd.control import DaemonControl
from apply.reconcile.reconciler import Reconciler
from apply.tasks.inspection.paths import PathVerdict
from apply.tasks.inspection.stack import StackUsageCheck
from apply.tasks.retire.stale_paths import deletable_devices, stale_path_errors
from apply.tasks.task import Operation
from scripts.memory_records import MemoryRecords
from store.codes.storages import STORAGE_TOOLS_OFF
from store.errors import UnavailableError
from tests.apply.reconcile.maps.foreign_map_host import TIMING, desired
from tests.apply.tasks.retire.simulated_node import BYSTANDER, SUCCESSOR, WWID, Node
from tests.support.stand_ins import make_reconcile_host

pytestmark = pytest.mark.anyio


class ApplyingNode(Node):
    """A node on which only the bystander is configured."""

    def __init__(self, root):
        super().__init__(root)
        self.records, self.hooks, self.access = MemoryRecords(), {}, self.host()

    async def edit(self, *luns, **fields):
        reconciler = Reconciler(
            self.paths,
            DaemonControl(self.client, TIMING),
            self.records,
            failpoint=lambda point: self.hooks.pop(point, lambda: None)(),
            host=make_reconcile_host(stale_paths=partial(stale_path_errors, self.access, StackUsageCheck(self.tree))),
        )
        return await reconciler.converge(replace(desired(Lun(BYSTANDER, "edited"), *luns), **fields))

    async def is_edited(self):
        return (await self.names())[BYSTANDER] == "edited"


@pytest.fixture
async def node():
    with tempfile.TemporaryDirectory() as directory:
        async with ApplyingNode(Path(directory)).running() as running:
            running.change(open=True)
            yield running


async def test_an_apply_waits_for_an_unmapped_lun_until_its_devices_are_deleted(node):
    node.change(unmapped=True)
    outcome = await node.edit()
    [error] = outcome.errors
    assert (outcome.state, error.code, await node.is_edited()) == (ApplyState.PENDING, "map-at-risk", False)
    assert '"LUN not supported" on sda, sdb' in error.message and f"`pathmesh lun retire {WWID} --dead`" in error.hint
    await node.run(Operation.RETIRE_DEAD)
    assert (await node.edit()).state is ApplyState.IN_SYNC


@pytest.mark.parametrize("verb", ["fail", "del"])
async def test_a_lun_with_a_working_path_loses_only_its_stale_device(node, verb):
    await node.client.ask(f"{verb} path sdb")
    node.reused = {"sdb"}
    if verb == "del":  # the simulator has no sysfs, in which the guard would notice the device
        [error] = (await stale_path_errors(node.access, StackUsageCheck(node.tree), [WWID], ())).values()
    else:
        [error] = (await node.edit()).errors
    assert "another disk answers on sdb" in error.message and node.identified == ["sdb"]
    assert "`echo 1 | tee /sys/class/scsi_device/1:0:0:1/device/block/sdb/device/delete`" in error.hint and "--dead" not in error.hint


@pytest.mark.parametrize("change", [{}, {"sda": "offline", "sdb": "faulty"}, {"unmapped": True, "open": False}])
async def test_working_paths_silent_paths_and_unused_maps_delay_nothing(node, change):
    node.change(**change)
    assert (await node.edit()).state is ApplyState.IN_SYNC
    assert bool(node.identified) == bool(change)


async def test_the_paths_are_asked_again_just_before_the_reconfigure(node):
    node.hooks["apply.installed"] = lambda: node.change(unmapped=True)
    assert ((await node.edit()).state, await node.is_edited()) == (ApplyState.PENDING, False)


async def test_the_working_paths_of_a_dead_lun_are_asked_too(node):
    node.change(reused_by=SUCCESSOR)
    assert (await node.edit(dead=frozenset({WWID}))).state is ApplyState.PENDING


@pytest.mark.parametrize("used", [True, False])
@pytest.mark.parametrize("query", ["identify", "disks"])
async def test_paths_that_cannot_be_asked_are_not_safe(node, monkeypatch, query, used):
    async def refuse(*_):
        raise UnavailableError("the agent may not send SCSI commands", code="scsi-failed")

    monkeypatch.setattr(node.access.devices, query, refuse)
    node.change(unmapped=True, open=used)
    [error] = (await node.edit()).errors
    assert "may not send SCSI commands" in error.message and not await node.is_edited()
    assert SUCCESSOR in await stale_path_errors(node.access, StackUsageCheck(node.tree), [WWID, SUCCESSOR], ()), "it has no map yet"


async def test_a_host_without_sysfs_can_get_a_new_map(node, tmp_path):
    host = replace(node.access, root=tmp_path, devices=KernelScsiDevices(root=tmp_path, read_only=True))
    assert await stale_path_errors(host, StackUsageCheck(tmp_path), [SUCCESSOR], ()) == {}


async def test_a_forced_apply_names_the_risk(node):
    node.change(unmapped=True)
    outcome = await node.edit(may_harm=True)
    assert await node.is_edited() and any("to another disk" in note.message for note in outcome.notes)


async def test_a_path_to_another_disk_delays_the_apply_even_for_an_unused_map(node):
    node.change(open=False, sdb="faulty")
    node.reused = {"sdb"}
    assert (await node.edit()).state is ApplyState.PENDING


async def test_no_map_is_built_on_the_devices_that_a_retirement_left_alone(node):
    node.change(open=False, reused_by=SUCCESSOR)
    await node.run()
    [error] = (await node.edit(Lun(WWID, "old"))).errors
    assert WWID not in node.active and WWID not in await node.names()
    assert "another disk answers on sda, sdb" in error.message and error.hint.index("echo offline") < error.hint.index("echo 1")


@pytest.mark.parametrize("read_only", [False, True])
async def test_a_scan_is_refused_while_a_map_leads_to_another_disk(node, read_only):
    node.reused = {"sdb"}
    progress = (await node.run(Operation.RESCAN, read_only=read_only)).progress
    assert (progress.code, list(progress.commands)) == ("scan-other-disk", []) and "sdb/device/delete" in progress.hint


async def test_a_free_lun_number_does_not_prevent_the_scan_for_the_new_one(node):
    node.change(unmapped=True)
    assert (await node.run(Operation.RESCAN)).state == "done"


async def test_a_daemon_without_disks_to_ask_delays_nothing(node, monkeypatch):
    async def refuse():
        raise UnavailableError("the storage tools are off", code=STORAGE_TOOLS_OFF)

    monkeypatch.setattr(node.access.devices, "disks", refuse)
    assert await stale_path_errors(node.access, StackUsageCheck(node.tree), [WWID], ()) == {}


async def test_a_stale_device_of_another_lun_is_not_deleted(node):
    answers = [(device, PathVerdict.UNMAPPED) for device in await node.access.devices.disks()]
    deletable, kept = await deletable_devices(node.access, WWID, answers)
    assert ([device.name for device in deletable], kept) == (["sda", "sdb"], {})


async def test_a_lun_that_answers_on_a_failed_path_is_not_offered_for_retirement(node, monkeypatch):
    async def identify(devices):
        return [Identity(Answer.IDENTIFIED, frozenset({WWID if device.name == "sda" else SUCCESSOR})) for device in devices]

    monkeypatch.setattr(node.access.devices, "identify", identify)
    for name in ("sda", "sdb"):
        await node.client.ask(f"fail path {name}")
    [error] = (await stale_path_errors(node.access, StackUsageCheck(node.tree), [WWID], ())).values()
    assert "sdb/device/delete" in error.hint and "--dead" not in error.hint


async def test_no_deletion_is_shown_while_a_stale_device_is_in_use(node):
    node.reused = {"sda", "sdb"}
    node.holders = {"sdb": ("LVM-new",)}
    hint = (await node.run(Operation.RESCAN)).progress.hint
    assert "sdb is held by LVM-new" in hint and "`" not in hint
