"""The node that a plan chooses for pvresize, and the plan's warnings about LVM."""

from dataclasses import replace

import pytest

from agent.cluster.view.queries.proxmox_nodes import proxmox_nodes
from agent.features.tasks.edits import create_task
from agent.features.tasks.plans import plan_resize
from agent.features.tasks.resize_risks import activation_warnings
from apply.cells.tasks import TASK_PROGRESS, DiskUsers
from store.errors import PathmeshError
from store.health.cells import PROXMOX_STORAGES, Cell
from tests.agent.features.tasks.planning import ID, A, B, free, map_of
from tests.agent.pasting import commands_in

pytestmark = pytest.mark.anyio

GROUP = free(volume_group="vms", disk_users=DiskUsers(known=True))


def plan(site, second=GROUP, pvresize=True, **request):
    return plan_resize(site.view, ID, "pool", pvresize=pvresize, answers={"n1": GROUP, "n2": second}, **request)


async def test_the_plan_says_who_must_not_change_a_shared_group(site):
    await site.report("n1", map_of(A))
    await site.report("n2", map_of(A))
    [warning] = plan(site).warnings
    assert warning.startswith("several nodes see volume group vms")
    locked = plan(site, free(volume_group="vms", needs_storage_lock=True, disk_users=GROUP.disk_users))
    assert locked.task.pvresize_node == "n2" and "lock" in locked.actions["n2"][-1] and "does not run pvresize" in locked.warnings[0]


async def test_the_plan_for_a_guests_disk_advises_no_write(site):
    for node in ("n1", "n2"):
        await site.report(node, map_of(A))
    users = DiskUsers(known=True, guests=["pool is open by kvm (guest 104)"])
    result = plan(site, free(volume_group="inside", autoactivated_groups=["inside"], disk_users=users))
    activation, refusal = result.warnings
    assert "global_filter" in activation and "vgchange" not in activation
    assert "guest 104" in refusal and "in the guest" in refusal and not any("pvresize" in step for step in result.actions["n1"])


async def test_only_a_node_whose_users_are_unknown_is_ignored(site):
    await site.report("n1", map_of(A))
    await site.report("n2", map_of(B))
    silent = plan(site, "it did not answer")
    assert f"`pathmesh lun resize {A} --pvresize --ignore-node n2`" in silent.warnings[-1] and silent.json()["unknown_nodes"] == ["n2"]
    assert plan(site).unknown_nodes == plan(site, "it did not answer", pvresize=False).unknown_nodes == []
    excused = plan(site, "it did not answer", ignore_nodes=["n1", "n2"])
    assert excused.task.ignored_nodes == ("n2",) and "pvresize" in excused.actions["n1"][-1]
    assert plan(site, ignore_nodes=["n2"]).task.ignored_nodes == ()
    with pytest.raises(PathmeshError, match="no node 'n9'"):
        plan(site, ignore_nodes=["n9"])


async def test_two_nodes_never_run_pvresize_at_the_same_time(site):
    await site.report("n1", map_of(A))
    other = replace(plan(site).task, id="0000000b", wwid=B, pvresize_node="n2")
    await create_task(site.view, site.writer, other, reason="", dry_run=False)
    with pytest.raises(PathmeshError, match="task 0000000b is still open on n2"):
        plan(site)
    await site.report("n2", map_of(B, used_by=["pv:another"]))
    assert plan(site).task.pvresize_node == "n1"
    await site.report("n2", Cell(TASK_PROGRESS, other.id, "done", (), {}))
    assert plan(site).task.pvresize_node == "n1"


async def test_groups_that_may_be_activated_are_named_with_the_cure(site):
    for node in ("n1", "n2"):
        await site.report(node, map_of(A))
    for groups in (["vms"], None):
        [warning] = plan(site, free(inactive_volumes=["vms/a"], autoactivated_groups=groups), pvresize=False).warnings
        assert "group vms on n2," in warning and "`vgchange --setautoactivation n vms`" in warning
    assert plan(site, free(inactive_volumes=["vms/a"], autoactivated_groups=[]), pvresize=False).warnings == []
    assert "unknown" in plan(site, "it did not answer", pvresize=False).warnings[0]


AT_RISK = free(volume_group="vms", autoactivated_groups=["vms"])


@pytest.mark.parametrize(
    ("second", "programs", "place"),
    [
        (free(volume_group="vms", autoactivated_groups=[]), ["vgchange"], "` on n1, while"),
        (free(volume_group="vms", autoactivated_groups=[], needs_storage_lock=True), ["perl"], "` on n2. It takes"),
        (free(volume_group="vms"), ["perl", "vgchange"], "` on a node of Proxmox VE if"),
        (free(volume_group="another", autoactivated_groups=[]), ["perl", "vgchange"], "` on a node of Proxmox VE if"),
    ],
)
def test_the_cure_takes_the_lock_if_any_node_needs_it_or_has_not_ruled_that_out(second, programs, place):
    [warning] = activation_warnings({"n1": AT_RISK, "n2": second}, 2)
    assert [words[0] for words in commands_in(warning.hint)] == programs and place in warning.hint


async def test_a_rescan_concerns_all_hosts_of_proxmox(site):
    await site.report("n2", Cell(PROXMOX_STORAGES, "storages", "healthy", (), {}))
    assert (proxmox_nodes(site.view, ""), proxmox_nodes(site.view, A)) == (["n2"], [])


@pytest.mark.parametrize(("node_count", "nodes"), [(9, "on all 9 nodes"), (10, "n8 and 1 more")])
@pytest.mark.parametrize("inspection", [free(autoactivated_groups=["vms"]), free(lvm_known=False)])
def test_a_warning_says_when_it_applies_to_all_nodes(inspection, node_count, nodes):
    [warning] = activation_warnings({f"n{number}": inspection for number in range(1, 10)}, node_count)
    assert nodes in warning.message
