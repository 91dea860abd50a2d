"""Growing a map and its physical volume."""

import asyncio

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.cells.tasks import StepState
from apply.multipathd.client import DaemonDown
from apply.tasks.context import TaskWithdrawn
from store.failpoints import FAILPOINTS
from tests.apply.tasks.fake_host import EXTENT, FakeHost
from tests.apply.tasks.grown_lun import GROWTH, NEW, OLD, OTHER, SHARED, WWID, host_with_grown_lun, install_proxmox, resize
from tests.apply.volumes.activation.peers import DANGER, DOUBT, guard_for

pytestmark = pytest.mark.anyio


@pytest.fixture
def host(tmp_path):
    return host_with_grown_lun(tmp_path)


async def test_the_map_grows_under_one_hold_of_the_lock(host):
    state, progress = await resize(host)
    assert (state, progress.size_bytes, progress.message) == (StepState.DONE, NEW, "the map has grown from 64 MiB to 128 MiB")
    assert (host.changes, host.lock_count, host.lvm.resized) == (GROWTH, 1, [])


@pytest.mark.parametrize("read_only", [False, True])
@pytest.mark.parametrize("activation", [DANGER, DOUBT])
async def test_not_even_the_paths_grow_while_that_may_activate_a_pool(host, activation, read_only):
    host.activation = guard_for(WWID, activation)
    host.read_only = read_only
    state, progress = await resize(host)
    assert (state, progress.code, progress.commands, host.changes) == (StepState.WAITING, "resize-would-activate", (), [])
    host.set_array_size(WWID, OLD)
    assert (await resize(host)).state is StepState.DONE


@pytest.mark.parametrize("path_down", [False, True])
async def test_a_map_that_already_has_the_size_is_done(host, path_down):
    host.set_array_size(WWID, OLD)
    host.table["sdb"].failed = path_down
    state, progress = await resize(host)
    assert (state, progress.size_bytes, progress.message) == (StepState.DONE, OLD, "the map already has the LUN's size of 64 MiB")
    assert (host.changes, host.lock_count) == ([], 0)


@pytest.mark.parametrize("fault", [{"failed": True}, {"responds": False}], ids=["failed", "not noticed yet"])
async def test_the_resize_waits_for_a_path_without_the_lock(host, fault):
    vars(host.table["sdb"]).update(fault)
    state, progress = await resize(host)
    assert (state, progress.code, progress.size_bytes) == (StepState.WAITING, "resize-path-down", None)
    assert progress.message == "path sdb is down, and a resize requires all paths"
    assert (host.changes, host.lock_count) == ([], 0)
    vars(host.table["sdb"]).update(failed=False, responds=True)
    assert ((await resize(host)).state, host.changes) == (StepState.DONE, GROWTH)


@pytest.mark.parametrize(
    ("fault", "state", "code"),
    [
        ({"array_size": OLD - 512}, StepState.FAILED, "lun-shrunk"),
        ({"array_size": OLD}, StepState.WAITING, "resize-sizes-differ"),
        ({"array_wwid": OTHER}, StepState.FAILED, "resize-other-disk"),
        ({"array_wwid": OTHER, "wwid": OTHER}, StepState.FAILED, "resize-other-disk"),
        ({"array_wwid": ""}, StepState.WAITING, "lun-unmapped"),
    ],
)
@pytest.mark.parametrize("moment", ["start", "lock", "before rescan"])
async def test_a_doubtful_path_prevents_the_resize_whenever_it_appears(host, fault, state, code, moment):
    host.after[moment] = lambda: vars(host.table["sdb"]).update(fault)
    host.after.pop("start", lambda: None)()
    outcome = await resize(host)
    assert (outcome.state, outcome.progress.code) == (state, code)
    assert "sdb" in outcome.progress.message and outcome.progress.hint
    assert host.changes == (GROWTH[:1] if moment == "before rescan" else [])


@pytest.mark.parametrize("read_only", [False, True])
@pytest.mark.parametrize("has_map", [False, True])
async def test_no_path_is_rescanned_while_one_refuses_read_capacity(host, read_only, has_map):
    host.table["sdb"].refuses_capacity, host.read_only = True, read_only
    if not has_map:
        del host.maps[WWID]
    state, progress = await resize(host)
    assert (state, host.changes, list(progress.commands)) == (StepState.WAITING, [], []) and "on sdb," in progress.message
    host.set_array_size(WWID, OLD)
    assert (await resize(host)).state is StepState.DONE


async def test_a_refusing_device_outside_the_map_is_left_alone(host):
    host.add_lun(WWID, OLD, "sdc")
    host.table["sdc"].refuses_capacity = True
    state, progress = await resize(host)
    assert (state, host.changes) == (StepState.DONE, GROWTH) and "sdc" in progress.notes[0]


async def test_a_rescan_without_effect_is_noticed(host):
    host.after["before rescan"] = lambda: vars(host.table["sdb"]).update(responds=False)
    host.after["rescan"] = lambda: vars(host.table["sdb"]).update(responds=True)
    state, progress = await resize(host)
    assert (state, progress.message) == (StepState.WAITING, "the rescan did not change the size of sdb to 128 MiB")
    assert (await resize(host)).state is StepState.DONE
    assert host.changes == ["rescan sda sdb", "rescan sdb", 'resize map "pool"']


async def test_an_ok_without_effect_is_a_failure(host):
    host.ignored_commands = ("resize",)
    state, progress = await resize(host)
    assert (state, progress.code, progress.size_bytes) == (StepState.FAILED, "resize-map-failed", None)
    assert progress.message == "map pool has 64 MiB instead of 128 MiB after multipathd answered `ok` to `resize map`"


async def test_a_path_that_was_left_out_is_added_after_the_resize(host):
    host.add_lun(WWID, NEW, "sdc", "sdd")
    host.table["sdd"].array_wwid = OTHER
    state, progress = await resize(host)
    assert (state, progress.code, host.changes) == (StepState.DONE, "", [*GROWTH, "add path sdc"])
    assert list(progress.notes) == ["left sdd unchanged: not in the map, and not responding as this LUN"]


async def test_a_path_that_stays_out_is_named(host):
    host.add_lun(WWID, NEW, "sdc")
    host.ignored_commands = ("add",)
    _, progress = await resize(host)
    assert (progress.code, progress.size_bytes) == ("path-left-out", NEW)
    assert progress.message.endswith("but does not include sdc") and "`multipathd add path sdc`" in progress.hint


async def test_without_a_map_only_the_paths_are_rescanned(host):
    del host.maps[WWID]
    state, progress = await resize(host)
    assert (state, progress.size_bytes, host.changes) == (StepState.DONE, None, GROWTH[:1])
    assert (await resize(host, "n1")).progress.message == "pvresize was not run, because the LUN has no map on this node"


async def test_the_resize_waits_for_a_stopped_daemon(host):
    async def refuse(command):
        raise DaemonDown("multipathd is not running")

    host.ask = refuse
    state, progress = await resize(host)
    assert (state, progress.message, host.changes) == (StepState.WAITING, "multipathd is not running", [])


async def test_a_withdrawn_task_changes_nothing(host):
    host.withdrawn = True
    with pytest.raises(TaskWithdrawn):
        await resize(host)
    assert host.changes == []


async def test_monitor_mode_lists_the_remaining_commands_until_it_sees_their_effect(host):
    host.read_only = True
    host.add_lun(WWID, NEW, "sdc")
    rescan = "echo 1 | tee /sys/block/sda/device/rescan /sys/block/sdb/device/rescan"
    state, progress = await resize(host, "n1")
    assert (state, list(progress.commands)) == (StepState.MANUAL, [rescan, "multipathd resize map pool", "multipathd add path sdc"])
    host.table["sda"].size = host.table["sdb"].size = NEW
    assert (await resize(host, "n1")).progress.commands[0] == "multipathd resize map pool"
    host.maps[WWID].size = NEW
    state, progress = await resize(host, "n1")
    assert (state, list(progress.commands), progress.size_bytes) == (StepState.MANUAL, ["pvresize /dev/mapper/pool"], NEW)
    host.lvm.size = NEW - EXTENT
    assert (await resize(host, "n1")).state is StepState.DONE


async def test_monitor_mode_never_suggests_shrinking(host):
    host.read_only = True
    host.set_array_size(WWID, OLD // 2)
    state, progress = await resize(host)
    assert (state, progress.code, list(progress.commands)) == (StepState.FAILED, "lun-shrunk", [])


async def test_pvresize_runs_once_on_the_chosen_node_after_all_others(host):
    host.peer_sizes = {"n2": NEW, "n3": OLD}
    assert (await resize(host, "n2")).state is StepState.DONE
    state, progress = await resize(host, "n1")
    assert (state, progress.step, progress.size_bytes) == (StepState.WAITING, "pvresize", NEW)
    assert progress.message == "the map has 128 MiB, and pvresize is waiting for n3 (another size)"
    assert (host.lvm.resized, host.lock_count) == ([], 1)
    host.peer_sizes["n3"] = NEW
    for _ in range(2):
        state, progress = await resize(host, "n1")
        assert state is StepState.DONE and progress.message.endswith("physical volume /dev/mapper/pool has 124 MiB")
    assert (host.lvm.resized, host.changes) == (["/dev/mapper/pool"], GROWTH)


@pytest.mark.parametrize(
    "event",
    [lambda host: host.set_array_size(WWID, 2 * NEW), lambda host: host.peer_sizes.update(n2=OLD)],
    ids=["the LUN grows again", "a node returns with the old size"],
)
async def test_the_sizes_are_checked_again_immediately_before_pvresize(host, event):
    host.after["pvs"] = lambda: event(host)
    assert ((await resize(host, "n1")).state, host.lvm.resized) == (StepState.WAITING, [])


async def test_a_task_that_is_withdrawn_while_lvm_reports_runs_no_pvresize(host):
    host.after["pvs"] = lambda: setattr(host, "withdrawn", True)
    with pytest.raises(TaskWithdrawn):
        await resize(host, "n1")
    assert host.lvm.resized == []


@pytest.mark.parametrize(
    ("prepare", "message"),
    [
        (lambda lvm: setattr(lvm, "size", 2 * NEW), "it would shrink /dev/mapper/pool from 256 MiB to 128 MiB"),
        (lambda lvm: lvm.add_volume("/dev/mapper/pool-part1", f"part1-mpath-{WWID}"), "is on partition /dev/mapper/pool-part1"),
        (lambda lvm: lvm.add_volume("/dev/mapper/other", f"mpath-{OTHER}"), "/dev/mapper/other has the same LVM identifier"),
        (lambda lvm: lvm.rows.clear(), "LVM finds no physical volume on the map"),
        (lambda lvm: setattr(lvm.host, "lvm", None), "LVM is not installed"),
        (lambda lvm: setattr(lvm, "error", "Cannot change VG data"), "lvm pvresize: Cannot change VG data"),
    ],
)
async def test_a_volume_that_cannot_grow_fails_the_task_but_keeps_the_grown_map(host, prepare, message):
    lvm = host.lvm
    prepare(lvm)
    state, progress = await resize(host, "n1")
    assert (state, progress.code, progress.size_bytes, lvm.resized) == (StepState.FAILED, "pvresize-failed", NEW, [])
    assert message in progress.message


@pytest.mark.parametrize(
    "storage_cfg",
    [SHARED, f"{SHARED}\tdisable\n\tnodes elsewhere\n", None, SHARED.replace("lvm:", "plugin:"), f"lvm: a\n\tvgname pve\n{SHARED}"],
    ids=["shared", "not for this node", "unreadable", "unknown type", "no empty line"],
)
async def test_a_possibly_shared_storage_of_proxmox_is_left_to_the_admin(host, storage_cfg):
    install_proxmox(host, storage_cfg)
    host.peer_sizes = {"n2": OLD}
    assert not (await resize(host, "n1")).progress.commands
    host.peer_sizes = {"n2": NEW}
    state, progress = await resize(host, "n1")
    [command] = progress.commands
    assert state is StepState.MANUAL and "cfs_lock_storage" in command and "on n1" in progress.hint
    assert not host.journal.data.isdigit(), "an older agent would continue with pvresize"
    install_proxmox(host, "")
    assert (await resize(host, "n1")).state is StepState.MANUAL
    host.lvm.size = NEW - EXTENT
    assert ((await resize(host, "n1")).state, host.lvm.resized) == (StepState.DONE, [])


async def test_a_local_storage_of_proxmox_is_grown(host):
    install_proxmox(host, SHARED.replace("data", "data2") + "\nlvm: own\n\tvgname data\n\nplugin: other\n\tshared 1\n")
    host.proxmox_nodes = ("n1", "n2")
    assert ((await resize(host, "n1")).state, host.lvm.resized) == (StepState.DONE, ["/dev/mapper/pool"])


async def test_a_host_without_proxmox_does_not_change_a_lun_that_proxmox_has(host):
    host.proxmox_nodes = ("n2",)
    state, progress = await resize(host, "n1")
    assert (state, list(progress.commands), host.lvm.resized) == (StepState.FAILED, [], []) and "n2" in progress.hint


@pytest.mark.parametrize(("recent", "state", "commands"), [(False, "manual", ["pvresize /dev/mapper/pool"]), (None, "waiting", [])])
async def test_the_age_is_checked_immediately_before_pvresize(host, recent, state, commands):
    await resize(host)
    host.after["lock"] = lambda: setattr(host, "recent", recent)
    outcome = await resize(host, "n1")
    assert (outcome.state, list(outcome.progress.commands), host.lvm.resized) == (state, commands, [])


async def test_after_ten_minutes_the_nodes_that_are_behind_are_named(host):
    host.recent, host.peer_sizes = False, {"n2": NEW, "n3": OLD}
    state, progress = await resize(host, "n1")
    assert (state, list(progress.commands), host.changes) == (StepState.FAILED, [], GROWTH)
    assert progress.message.endswith("behind: n3 (another size)") and f"`pathmesh lun resize {WWID} --pvresize`" in progress.hint


async def test_a_task_that_was_left_to_the_admin_does_not_follow_the_next_growth(host):
    host.recent = False
    await resize(host, "n1")
    host.set_array_size(WWID, 2 * NEW)
    state, progress = await resize(host, "n1")
    assert (state, list(progress.commands), host.changes) == (StepState.FAILED, [], GROWTH)


async def test_a_pvresize_without_effect_is_a_failure(host):
    host.lvm.loses_resize = True
    state, progress = await resize(host, "n1")
    assert state is StepState.FAILED and "still has 60 MiB" in progress.message


async def test_a_second_metadata_area_is_not_free_space(host):
    host.lvm.size, host.lvm.metadata_areas = NEW - 2 * EXTENT, 2
    assert ((await resize(host, "n1")).state, host.lvm.resized) == (StepState.DONE, [])


async def test_a_result_says_whether_anything_has_grown(host):
    for node, grown in (("", True), ("", False), ("n1", True), ("n1", False)):
        host.journal.data = b""
        _, progress = await resize(host, node)
        assert (progress.grown, bool(progress.hint)) == (grown, not grown)


@pytest.mark.parametrize(
    ("partition", "alias", "arguments"),
    [("pool-part1", "pool", "-part /dev/mapper/pool"), ("pool1", "", f"'' /dev/disk/by-id/dm-uuid-mpath-{WWID}")],
)
async def test_the_hint_for_a_partition_keeps_its_name_and_takes_the_lock(host, partition, alias, arguments):
    install_proxmox(host, SHARED)
    host.configured[WWID] = alias
    host.lvm.add_volume(f"/dev/mapper/{partition}", f"part1-mpath-{WWID}")
    update, grow = (await resize(host, "n1")).progress.hint.split("`")[1::2]
    assert update == f"kpartx -u -p {arguments}" and "cfs_lock_storage" in grow and grow.endswith(f"/dev/mapper/{partition} vms")


class Killed(BaseException):
    pass


@pytest.mark.parametrize("name", [name for name in FAILPOINTS if name.startswith("task.resize.")])
async def test_an_interrupted_resize_resumes_without_repeating_a_step(host, monkeypatch, name):
    def kill(reached):
        if reached == name:
            raise Killed

    host.add_lun(WWID, NEW, "sdc")
    with monkeypatch.context() as patch, pytest.raises(Killed):
        patch.setattr("apply.tasks.resize.failpoint", kill)
        patch.setattr("apply.tasks.pvresize.failpoint", kill)
        await resize(host, "n1")
    state, progress = await resize(host, "n1")
    assert state is StepState.DONE and progress.message.startswith("the map has grown from 64 MiB to 128 MiB")
    assert (host.changes, host.lvm.resized) == ([*GROWTH, "add path sdc"], ["/dev/mapper/pool"])


SIZES = st.sampled_from([512, OLD - 512, OLD, OLD + 512, NEW])
EVENTS = st.tuples(
    st.sampled_from(["start", "lock", "before rescan", "rescan", "resize"]),
    st.just({"sda", "sdb", "sdc"}) | st.sets(st.sampled_from(["sda", "sdb", "sdc"])),
    st.one_of(
        st.fixed_dictionaries({"array_size": SIZES}),
        st.fixed_dictionaries({"array_size": SIZES, "array_wwid": st.sampled_from([WWID, OTHER, ""])}),
        st.fixed_dictionaries({"responds": st.booleans(), "failed": st.booleans()}),
    ),
)


@given(st.lists(st.lists(EVENTS, max_size=3), max_size=6), st.tuples(SIZES, SIZES, SIZES))
def test_no_sequence_of_sizes_shrinks_a_map(passes, cached_sizes):
    host = FakeHost()
    host.add_lun(WWID, OLD, "sda", "sdb", map_name="pool")
    host.add_lun(WWID, OLD, "sdc")
    for disk, size in zip(host.table.values(), cached_sizes, strict=True):
        disk.size = size

    def change(names, fields):
        return lambda: [vars(host.table[name]).update(fields) for name in names]

    async def run():
        for events in passes:
            host.after = {moment: change(names, fields) for moment, names, fields in events}
            host.after.pop("start", lambda: None)()
            before = host.maps[WWID].size
            state, progress = await resize(host)
            assert host.maps[WWID].size >= before
            assert state is not StepState.DONE or progress.size_bytes == host.maps[WWID].size
        host.after = {}
        change(host.table, {"array_size": 2 * NEW, "array_wwid": WWID, "responds": True, "failed": False})()
        assert ((await resize(host)).state, host.maps[WWID].size) == (StepState.DONE, 2 * NEW)

    asyncio.run(run())


async def test_a_lun_that_grows_again_during_the_resize_needs_another_pass(host):
    host.after["resize"] = lambda: host.set_array_size(WWID, 2 * NEW)
    state, progress = await resize(host)
    assert (state, progress.code, progress.size_bytes) == (StepState.WAITING, "resize-sizes-differ", None)
    assert ((await resize(host)).state, host.maps[WWID].size) == (StepState.DONE, 2 * NEW)
