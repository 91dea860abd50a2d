"""The resize of a native namespace, and the check before its physical volume grows."""

import pytest

from apply.cells.tasks import DiskUsers, LunInspection, StepState
from apply.tasks.task import Operation
from tests.apply.tasks.nvme_host import NEW, OLD, nvme_host, wwid

pytestmark = pytest.mark.anyio


async def resize(host, pvresize_node="n1"):
    return await host.run(Operation.RESIZE, wwid=wwid(1), namespaces=True, pvresize_node=pvresize_node)


@pytest.mark.parametrize(("announced", "scanned"), [((), ["nvme0", "nvme1"]), (("nvme0",), ["nvme1"]), (("nvme0", "nvme1"), [])])
async def test_only_lagging_paths_are_rescanned_and_the_volume_grows_once(tmp_path, announced, scanned):
    host, nvme = nvme_host(tmp_path)
    nvme.grow()
    nvme.scan(*announced)
    for _ in range(2):
        state, progress = await resize(host)
        assert (state, progress.size_bytes, nvme.scanned, host.lvm.resized) == (StepState.DONE, NEW, scanned, ["/dev/nvme0n1"])


@pytest.mark.parametrize("read_only", [False, True])
@pytest.mark.parametrize(
    ("prepare", "state", "code"),
    [
        (lambda nvme: nvme.grow(1, "nvme1", size=OLD), StepState.WAITING, "resize-sizes-differ"),
        (lambda nvme: nvme.grow(size=OLD), StepState.FAILED, "lun-shrunk"),
        (lambda nvme: nvme.grow(2, "nvme1", size=OLD // 2), StepState.WAITING, "resize-sizes-differ"),
        (lambda nvme: nvme.identities.update({("nvme1", 1): wwid(9)}), StepState.FAILED, "resize-other-disk"),
        (lambda nvme: nvme.array["nvme1"].pop(1), StepState.WAITING, "lun-unmapped"),
        (lambda nvme: nvme.silent.add("nvme1"), StepState.WAITING, "resize-path-down"),
        (lambda nvme: nvme.states.update(nvme0="connecting", nvme1="connecting"), StepState.WAITING, "resize-path-down"),
    ],
    ids=["outdated gateway", "shrunk", "outdated for a neighbour", "other disk", "detached", "silent", "no live path"],
)
async def test_no_controller_scans_and_no_command_is_shown_unless_that_is_safe(tmp_path, read_only, prepare, state, code):
    host, nvme = nvme_host(tmp_path, read_only=read_only)
    nvme.grow()
    nvme.scan("nvme0")
    prepare(nvme)
    nvme.write()
    outcome = await resize(host)
    assert (outcome.state, outcome.progress.code) == (state, code)
    assert not (nvme.scanned or host.lvm.resized or outcome.progress.commands)


async def test_paths_with_the_new_size_do_not_count_if_their_controller_reports_the_old_one(tmp_path):
    host, nvme = nvme_host(tmp_path)
    nvme.grow()
    nvme.scan("nvme0", "nvme1")
    nvme.grow(1, "nvme1", size=OLD)
    assert (await resize(host, "n2")).state is StepState.WAITING


async def test_the_array_is_asked_again_after_the_wait_for_the_lock(tmp_path):
    host, nvme = nvme_host(tmp_path)
    nvme.grow()
    nvme.scan("nvme0")
    host.after["lock"] = lambda: nvme.grow(1, "nvme1", size=OLD)
    assert ((await resize(host)).state, nvme.scanned) == (StepState.WAITING, [])


async def test_a_neighbour_that_grows_with_the_scan_keeps_all_paths(tmp_path):
    host, nvme = nvme_host(tmp_path)
    nvme.grow()
    nvme.scan("nvme0")
    nvme.grow(2)
    assert (await resize(host)).state is StepState.DONE
    assert nvme.usable(2) == {"nvme0", "nvme1"}


async def test_a_controller_that_is_down_does_not_hold_up_the_resize(tmp_path):
    host, nvme = nvme_host(tmp_path)
    nvme.grow()
    nvme.states["nvme1"] = "connecting"
    nvme.write()
    state, progress = await resize(host)
    assert (state, nvme.scanned, len(host.lvm.resized)) == (StepState.DONE, ["nvme0"], 1) and "nvme1" in progress.notes[0]


async def test_monitor_mode_shows_each_step_and_notices_it(tmp_path):
    host, nvme = nvme_host(tmp_path, read_only=True)
    nvme.grow()
    nvme.scan("nvme0")
    state, progress = await resize(host)
    assert (state, progress.commands) == (StepState.MANUAL, ["nvme ns-rescan /dev/nvme1"])
    nvme.scan("nvme1")
    state, progress = await resize(host)
    assert (state, progress.commands, host.lvm.resized) == (StepState.MANUAL, [f"pvresize /dev/disk/by-id/nvme-{wwid(1)}"], [])
    nvme.grow(size=2 * NEW)
    nvme.scan("nvme0", "nvme1")
    assert (await resize(host)).state is StepState.FAILED


@pytest.mark.parametrize(
    "prepare",
    [
        lambda host, nvme: host.peer_sizes.update(n2=OLD),
        lambda host, nvme: host.answers.update(n2=LunInspection(disk_users=DiskUsers(known=True, guests=["open by kvm"]))),
        lambda host, nvme: nvme.identities.update({("nvme1", 2): wwid(9)}),
        lambda host, nvme: host.after.update(lock=lambda: nvme.grow(size=2 * NEW)),
    ],
    ids=["peer behind", "guest's disk", "another disk in the group", "grown again"],
)
async def test_the_physical_volume_is_left_alone(tmp_path, prepare):
    host, nvme = nvme_host(tmp_path)
    host.lvm.nsids = (1, 2)
    nvme.grow()
    nvme.scan("nvme0", "nvme1")
    prepare(host, nvme)
    assert (await resize(host)).state in (StepState.WAITING, StepState.FAILED) and not host.lvm.resized


async def test_a_node_without_the_namespace_is_done_but_one_without_native_multipath_is_not(tmp_path):
    host, _ = nvme_host(tmp_path)
    assert (await host.run(Operation.RESIZE, wwid=wwid(7), namespaces=True)).state is StepState.DONE
    (tmp_path / "sys/module/nvme_core/parameters").mkdir(parents=True)
    (tmp_path / "sys/module/nvme_core/parameters/multipath").write_text("N\n")
    assert (await resize(host, "")).state is StepState.FAILED


async def test_a_namespace_with_two_devices_is_not_resized(tmp_path):
    host, nvme = nvme_host(tmp_path)
    nvme.grow()
    nvme.set_wwid(2, wwid(1))
    state, progress = await resize(host)
    assert (state, progress.code, nvme.scanned) == (StepState.FAILED, "nvme-failed", [])


async def test_the_node_that_should_run_pvresize_fails_without_the_namespace(tmp_path):
    host, _ = nvme_host(tmp_path, namespaces=0)
    state, progress = await resize(host)
    assert (state, progress.code) == (StepState.FAILED, "pvresize-failed")


@pytest.mark.parametrize(("pvresize_node", "resized"), [("", []), ("n2", []), ("n1", ["/dev/nvme0n1"])])
async def test_only_the_chosen_node_grows_a_volume_in_a_group_of_two_namespaces(tmp_path, pvresize_node, resized):
    host, nvme = nvme_host(tmp_path)
    host.lvm.nsids = (1, 2)
    nvme.grow()
    assert ((await resize(host, pvresize_node)).state, host.lvm.resized) == (StepState.DONE, resized)


async def test_a_rescan_without_effect_is_noticed(tmp_path, monkeypatch):
    monkeypatch.setattr("apply.host.nvme_controllers.SCAN_SECONDS", 0)
    host, nvme = nvme_host(tmp_path)
    nvme.ignores_scans = True
    nvme.grow()
    state, progress = await resize(host, "n2")
    assert (state, progress.code, progress.size_bytes) == (StepState.WAITING, "resize-sizes-differ", None)
