"""The check before `pvresize`, and that no write avoids the check. The tests of the storage actions cover `vgcreate`."""

import ast
import contextlib
import dataclasses
from pathlib import Path
from types import SimpleNamespace

import pytest

from apply.cells.tasks import DiskUsers, LunInspection, StepState
from apply.host.scsi.devices import Answer, Identity, ScsiDevice
from apply.tasks.inspection.paths import PathVerdict, verdict_before_change
from apply.tasks.task import Operation
from apply.tasks.writes import guard as guard_module
from apply.tasks.writes.guard import WriteGuard
from apply.volumes.lvm import Lvm
from store.codes.storages import STORAGE_TOOLS_OFF
from store.errors import PathmeshError
from tests.apply.tasks.grown_lun import GROWTH, NEW, OLD, OTHER, SHARED, WWID, host_with_grown_lun, install_proxmox, resize

pytestmark = pytest.mark.anyio

ROOT = Path(__file__).parents[4]
WRITES = {"vgcreate", "pvresize", "pvcreate"}
GUEST = LunInspection(disk_users=DiskUsers(known=True, guests=["pool is open by kvm (guest 104)"]))


@pytest.fixture
def host(tmp_path):
    return host_with_grown_lun(tmp_path)


def test_only_the_guard_reaches_the_commands_that_write_to_a_lun():
    """A program is started only with a call whose first arguments name it, and a method of `Lvm` only through a variable or a new `Lvm`."""
    started, used = set(), set()
    for file in (file for package in ("agent", "apply", "gossip", "store") for file in (ROOT / package).rglob("*.py")):
        text = file.read_text()
        for node in ast.walk(ast.parse(text)) if any(name in text for name in WRITES) else ():
            name = str(file.relative_to(ROOT))
            if isinstance(node, ast.Attribute) and node.attr in WRITES and ast.unparse(node.value) != "body":
                used.add(name)
            is_program = isinstance(node, ast.Call) and getattr(node.func, "attr", "").lstrip("_").startswith(("run", "change", "query"))
            if is_program and any(getattr(argument, "value", None) in WRITES for argument in node.args):
                started.add(name)
    assert (started, used) == ({"apply/volumes/lvm.py"}, {"apply/tasks/writes/guard.py"})


@pytest.mark.parametrize("node", ["n1", "n2"])
@pytest.mark.parametrize(
    "prepare",
    [
        lambda host: None,
        lambda host: install_proxmox(host, SHARED),
        lambda host: setattr(host, "recent", False),
        lambda host: host.lvm.add_volume("/dev/mapper/pool-part1", f"part1-mpath-{WWID}"),
        lambda host: host.lvm.rows.clear(),
    ],
    ids=["volume", "name of a shared group", "left to the admin", "partition", "filtered"],
)
async def test_a_guests_disk_gets_larger_maps_and_no_command(host, prepare, node):
    prepare(host)
    host.answers[node] = GUEST
    state, progress = await resize(host, "n1")
    assert (state, progress.code, host.changes, host.lvm.resized) == (StepState.FAILED, "pvresize-failed", GROWTH, [])
    assert "guest 104" in progress.message and "in the guest" in progress.hint and "`" not in progress.hint and not progress.commands


async def test_ignoring_a_node_excuses_its_answer_but_not_its_map(host):
    host.answers["n2"] = "it is unreachable"
    state, progress = await resize(host, "n1")
    assert (state, host.lvm.resized) == (StepState.FAILED, []) and " --pvresize --ignore-node n2`" in progress.hint
    request = {"wwid": WWID, "pvresize_node": "n1", "ignored_nodes": ("n2",)}
    host.peer_sizes = {"n2": OLD}
    assert ((await host.run(Operation.RESIZE, **request)).state, host.lvm.resized) == (StepState.WAITING, [])
    host.peer_sizes = {}
    state, progress = await host.run(Operation.RESIZE, **request)
    assert (state, len(host.lvm.resized)) == (StepState.DONE, 1) and progress.notes[0].startswith("n2 is ignored")


async def test_a_proxmox_node_without_an_agent_must_grow_its_map_first(host):
    host.agentless = ("pve3",)
    state, progress = await resize(host, "n1")
    assert (state, host.lvm.resized) == (StepState.MANUAL, []) and progress.hint.startswith("First grow the map on pve3")


async def test_a_writer_without_its_own_answer_does_not_write(host):
    host.answers = {}
    assert ((await resize(host, "n1")).state, host.lvm.resized) == (StepState.FAILED, [])


async def test_a_step_that_is_left_to_the_admin_asks_the_nodes_once(host):
    install_proxmox(host, SHARED)
    for _ in range(3):
        assert (await resize(host, "n1")).state is StepState.MANUAL
    assert host.inspection_count == 1


async def test_pvresize_waits_while_the_node_inspects_other_luns(host):
    def busy():
        raise PathmeshError("this node is already inspecting 4 LUNs", code="busy")

    host.after["inspection"] = busy
    assert [(await resize(host, "n1")).state for _ in range(2)] == [StepState.WAITING, StepState.DONE]


async def checked_resize(host):
    guard = WriteGuard(host=host.task_host(), wwid=WWID, name="pool", inspect_everywhere=host.inspect_everywhere)
    lvm = Lvm(host.lvm, host.root)
    report = await lvm.report()
    return await guard.resize_volume(lvm, report.devices[0], report)


@pytest.mark.parametrize(("group", "is_refused"), [("vg", True), ("another", False)])
async def test_the_other_luns_of_the_group_are_asked_too(host, group, is_refused):
    host.lvm.add_volume("/dev/mapper/other", f"mpath-{OTHER}")
    host.lvm.rows[-1].update(pv_uuid="second", vg_uuid=group)
    write = await checked_resize(host)
    host.table["sdx"].array_wwid = "3600c"
    for step in (write.run, lambda: checked_resize(host)):
        with pytest.raises(PathmeshError, match=r"another disk .* answers on sdx") if is_refused else contextlib.nullcontext():
            await step()
    assert bool(host.lvm.resized) != is_refused


@pytest.mark.parametrize(
    ("paths", "event", "code"),
    [
        (["sdb"], {"array_wwid": OTHER}, "other-disk"),
        (["sdb"], {"array_wwid": OTHER, "wwid": OTHER}, "other-disk"),
        (["sdb"], {"array_wwid": OTHER, "failed": True}, "other-disk"),
        (["sdb"], {"array_wwid": ""}, "map-unknown"),
        (["sdb"], {"responds": False}, "map-unknown"),
        (["sda", "sdb"], {"responds": False, "failed": True}, "no-usable-path"),
        (["sdb"], {"responds": False, "failed": True}, None),
    ],
)
async def test_the_paths_are_asked_immediately_before_the_write(host, paths, event, code):
    write = await checked_resize(host)
    for name in paths:
        vars(host.table[name]).update(event)
    try:
        await write.run()
    except PathmeshError as error:
        assert (error.code, host.lvm.resized) == (code, [])
    else:
        assert (code, len(host.lvm.resized)) == (None, 1)


@pytest.mark.parametrize(("event", "code"), [("released", None), ("reassigned", "other-disk"), ("held", "lvm-failed")])
async def test_the_paths_are_asked_again_after_waiting_for_a_lock_of_lvm(host, monkeypatch, event, code):
    async def pause(seconds):
        if event != "held":
            host.lvm.error = ""
        if event == "reassigned":
            host.table["sdb"].array_wwid = OTHER

    write = await checked_resize(host)
    host.lvm.error = "  /run/lock/lvm/V_data: flock failed: Resource temporarily unavailable"
    monkeypatch.setattr(guard_module, "asyncio", SimpleNamespace(sleep=pause))
    try:
        await write.run()
    except PathmeshError as error:
        assert (error.code, host.lvm.resized) == (code, [])
    else:
        assert (code, len(host.lvm.resized)) == (None, 1)


async def test_a_path_that_only_the_kernel_has_in_the_map_is_asked_too(host):
    write = await checked_resize(host)
    host.table["sdx"].holders = (f"mpath-{WWID}",)
    host.maps[OTHER].paths.remove("sdx")
    with pytest.raises(PathmeshError, match="answers on sdx"):
        await write.run()


@pytest.mark.parametrize("operation", [Operation.RESIZE, Operation.RESCAN, None])
async def test_the_health_poll_learns_of_another_disk(host, operation):
    host.table["sdb"].array_wwid = OTHER
    with contextlib.suppress(PathmeshError):
        await (host.run(operation, wwid=WWID) if operation else checked_resize(host))
    assert host.other_disks == [WWID]


async def test_a_wwid_from_udev_passes_with_a_warning(host):
    for name in ("sda", "sdb"):
        vars(host.table[name]).update(wwid="1VENDOR_7", array_wwid="1VENDOR_7")
    state, progress = await resize(host, "n1")
    assert (state, host.maps[WWID].size, len(host.lvm.resized)) == (StepState.DONE, NEW, 1) and "udev" in progress.notes[0]


async def test_nvme_paths_pass_with_a_warning(host):
    host.add_lun(WWID, OLD, "nvme0n1", "nvme1n1", map_name="pool")

    async def no_scsi_disks():
        return []

    host.disks = no_scsi_disks
    [warning] = (await checked_resize(host)).warnings
    assert "nvme0n1, nvme1n1 was not verified" in warning


@pytest.mark.parametrize(
    ("wwid", "answer", "expected"),
    [
        ("SQEMU_disk_7", {"0QEMU_drive"}, PathVerdict.UNVERIFIABLE),
        ("SQEMU_disk_7", set(), PathVerdict.UNVERIFIABLE),
        ("1IET_00010001", {"1IET_00010002"}, PathVerdict.OTHER_DISK),
        ("3" + "6" * 32, set(), PathVerdict.OTHER_DISK),
    ],
)
def test_an_answer_that_equals_the_kernels_cache_can_still_be_another_disk(wwid, answer, expected):
    device = ScsiDevice("sda", "1:0:0:1", "", frozenset(answer), 1, "running", ())
    assert verdict_before_change(wwid, device, Identity(Answer.IDENTIFIED, frozenset(answer))) is expected


async def test_nothing_is_written_if_the_map_has_gone_since_the_check(host):
    write = await checked_resize(host)
    del host.maps[WWID]
    with pytest.raises(PathmeshError) as refused:
        await write.run()
    assert (refused.value.code, host.lvm.resized) == ("device-missing", [])


async def test_a_disk_of_the_group_that_is_no_map_passes_with_a_warning(host):
    host.lvm.add_volume("/dev/mapper/secret", "CRYPT-1")
    host.lvm.rows[-1].update(pv_uuid="second")
    [warning] = (await checked_resize(host)).warnings
    assert "/dev/mapper/secret was not verified" in warning


async def test_no_group_is_created_on_a_lun_whose_contents_cannot_be_probed(host):
    without_programs = dataclasses.replace(host.task_host(), programs=None)
    guard = WriteGuard(host=without_programs, wwid=WWID, name="pool", inspect_everywhere=host.inspect_everywhere)
    with pytest.raises(PathmeshError) as refused:
        await guard.create_group(Lvm(host.lvm, host.root), "new", "/dev/mapper/pool", autoactivate=False, overwrite_unknown_data=True)
    assert refused.value.code == STORAGE_TOOLS_OFF
