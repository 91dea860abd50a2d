"""The plans of new tasks, and the refusals that depend on the whole cluster."""

import dataclasses
from typing import Any

import pytest

from agent.cluster.problems.sources import Scope
from agent.features.tasks.edits import create_task
from agent.features.tasks.plans import plan_rescan, plan_resize
from agent.features.tasks.report import task_report
from agent.features.tasks.returned import ReturnedLuns
from agent.features.tasks.summary import RETIRED_AGAIN, RETIRED_EVERYWHERE
from apply.cells.tasks import TASK_PROGRESS, DiskUsers, LunInspection
from store.errors import PathmeshError
from store.health.cells import MULTIPATH_MAP, PROXMOX_LUNS, PROXMOX_STORAGES, STORAGE_GROUPS, Cell
from tests.agent.features.tasks.planning import ID, A, B, Site, free, map_of
from tests.support.node_facts import node_facts_cell

pytestmark = pytest.mark.anyio

SAN = {"storage/san": {"type": "multipath"}}
ISCSI = {"type": "iscsi", "portals": "192.0.2.1", "target": "iqn.2004-04.com.example:a", "multipath": "1"}
ON_A = {**SAN, "storage/vms": {"type": "lvm", "vgname": "vms", "base": f"san:{A}"}}


async def test_the_plan_lists_the_steps_of_each_node(site: Site) -> None:
    plan = site.retire(free(foreign_allow_list_entry=True, devices=["sdx"]))
    assert (plan.task.wwid, plan.task.name, plan.task.nodes, plan.warnings) == (A, "pool", ("n1", "n2"), [])
    assert plan.actions["n2"] == [
        "Remove the allow-list entry, which Pathmesh did not write.",
        "Remove the map pool.",
        "Delete 1 path device.",
    ]


@pytest.mark.parametrize(
    ("facts", "warning"),
    [
        ({"silent_paths": ["sdc"]}, "recheck_wwid is not in effect on n2"),
        ({"silent_paths": ["sdc"], "rechecks_wwid": True}, ""),
        ({"listed_in": ["/etc/fstab"]}, "on n2, the LUN stays listed in /etc/fstab"),
    ],
)
async def test_the_plan_for_a_dead_lun_names_the_remaining_risks(site: Site, facts: dict[str, Any], warning: str) -> None:
    plan = site.retire(free(unmapped=True, **facts), dead=True)
    assert [text.startswith(warning) for text in plan.warnings] == [True] * bool(warning)
    assert ("only recheck_wwid protects them: sdc" in str(plan.actions["n2"])) == ("silent_paths" in facts)


async def test_a_plain_retirement_of_a_dead_lun_leads_to_dead_and_does_not_block_it(site: Site) -> None:
    assert "--dead`" in site.refusal("it is unreachable", first=free(unmapped=True))[0]
    await create_task(site.view, site.writer, site.retire(free()).task, reason="", dry_run=False)
    await site.report("n2", Cell(TASK_PROGRESS, ID, "waiting", (), {}))
    assert site.refusal(free())[0].startswith("task-open")
    assert site.retire(free(unmapped=True), dead=True).task.wwid == A


async def test_a_refusal_offers_dead_only_if_no_node_has_a_usable_path(site: Site) -> None:
    used = free(unmapped=True, usable_paths=[], users=["VM 100"])
    assert "--dead`" in site.refusal(used, first=free(unmapped=True, usable_paths=[]))[0]
    [refusal] = site.refusal(used, first=free(usable_paths=["sdb"]))
    assert refusal.startswith("retire-in-use") and "--dead" not in refusal


async def test_an_iscsi_storage_of_proxmox_is_no_dependency(site: Site) -> None:
    await site.report(
        "n2", Cell(PROXMOX_STORAGES, "storages", "healthy", (), {"storages": {"proxmox:san": {"type": "iscsi", "luns": [A]}}})
    )
    assert A in site.view.proxmox.users
    plan = site.retire(free(rescanned_by=["san"]))
    assert [plan.actions[node][-1].split()[0] for node in ("n1", "n2")] == ["Delete", "Leave"]
    [advice], [risk] = plan.warnings, plan.json()["risks"]
    assert advice == f"{risk['message']}. {risk['hint']}" and "`" not in risk["message"]
    assert risk["steps"][0]["commands"] == [{"name": "lun retire", "arguments": [A], "placeholders": []}]
    assert advice.endswith(f"unmap the LUN on the array, and then run `pathmesh lun retire {A}` once more")


async def test_all_reasons_are_given_with_their_nodes(site: Site) -> None:
    await site.configure(ON_A)
    used, listed, storage = site.refusal(
        free(users=["VM 100"], usable_paths=["sdb"], listed_in=["/etc/fstab"]), first=free(users=["VM 100"], usable_paths=["sdb"])
    )
    assert used.startswith("retire-in-use: on n1, n2: pool is in use: VM 100") and listed.startswith("retire-listed: on n2: ")
    assert storage == "storage-depends: storage vms depends on pool. First run `pathmesh storage rm vms`"


@pytest.mark.parametrize("answer", ["it is unreachable", LunInspection(), free(lvm_known=False)])
async def test_an_unknown_node_must_be_ignored_by_name(site: Site, answer: LunInspection | str) -> None:
    (problem,) = site.refusal(answer)
    assert problem.startswith("retire-unknown: on n2: ") and f"`pathmesh lun retire {A} --ignore-node n2`" in problem
    assert site.retire(answer, ignore=["n2"]).task.ignored_nodes == ("n2",)
    assert site.refusal(answer, ignore=["n9"])[0].startswith("unknown-node")
    assert "all nodes are ignored" in site.refusal(answer, first=LunInspection(), ignore=["n1", "n2"])[0]


async def test_an_ignored_node_that_answers_counts_like_any_other(site: Site) -> None:
    assert site.retire(free(), ignore=["n2"]).task.ignored_nodes == ()
    assert site.refusal(LunInspection(users=["VM 100"]), ignore=["n2"])[0].startswith("retire-in-use: on n2")
    await site.report("n2", map_of(A, used_by=["mount:/srv"], path_list=[{"id": "p1", "class": "standby"}]))
    assert site.refusal("it did not answer", ignore=["n2"])[0].startswith("retire-in-use: on n2")
    assert site.refusal("it did not answer", ignore=["n2"], dead=True)[0].startswith("retire-not-dead: on n2")


async def test_a_dry_run_lists_the_confirmations_that_the_request_requires(site: Site) -> None:
    volumes = free(inactive_volumes=["vg/a", "vg/b"])
    assert site.retire(volumes, dry_run=True).inactive_volumes == ["vg/a", "vg/b"]
    assert "volumes: vg/b." in site.refusal(volumes, confirmed_volumes=("vg/a",))[0]
    assert site.retire(volumes, confirmed_volumes=("vg/a", "vg/b")).task.confirmed_volumes == ("vg/a", "vg/b")
    assert not site.retire(free(unmapped=True), dead=True).needs_override
    assert site.retire(free(), dead=True, dry_run=True).needs_override
    assert site.refusal(free(), dead=True)[0].startswith("retire-maybe-outage: on n2")
    assert site.retire(free(), dead=True, lose_queued_writes=True).needs_override


@pytest.mark.parametrize(
    ("storages", "command"),
    [
        ({**SAN, "storage/vms": ON_A["storage/vms"] | {"disable": "1"}}, "storage rm vms"),
        ({"storage/vms": {"type": "lvm", "vgname": "found"}}, "storage rm vms"),
        ({"storage/san": {"type": "multipath", "wwids": A}}, "storage rm san"),
        ({"storage/san": {"type": "multipath", "wwids": f"{A},{B}"}}, f"storage set san wwids={B}"),
        ({"storage/san": {**ISCSI, "wwids": A}}, "storage set san --delete wwids"),
    ],
)
async def test_every_kind_of_dependent_storage_is_found(site: Site, storages: dict[str, Any], command: str) -> None:
    await site.configure(storages)
    (problem,) = site.refusal(free(volume_group="found"))
    assert problem.startswith("storage-depends") and f"`pathmesh {command}`" in problem


@pytest.mark.parametrize("evidence", ["reports", "inspection"])
async def test_a_storage_that_has_other_luns_is_never_to_be_removed(site: Site, evidence: str) -> None:
    await site.configure(ON_A)
    luns, other_disks = ([A, B], []) if evidence == "reports" else ([A], ["sdx"])
    storages = Cell(PROXMOX_STORAGES, "storages", "healthy", (), {"storages": {"proxmox:guests": {"type": "lvm", "luns": luns}}})
    await site.report("n2", storages, Cell(STORAGE_GROUPS, "groups", "healthy", (), {"groups": {wwid: ["vms"] for wwid in luns}}))
    own, proxmox = site.retire(free(unmapped=True, volume_group="vms", other_disks=other_disks), dead=True).warnings
    assert own.endswith("Take the LUN out of vms. Keep that storage for its other disks, and give it another base")
    assert proxmox.endswith("Take the LUN out of guests. Keep that storage for its other disks")


async def test_a_storage_on_another_lun_is_no_obstacle(site: Site) -> None:
    await site.configure({**SAN, "storage/vms": {"type": "lvm", "vgname": "vms", "base": f"san:{B}"}})
    assert site.retire(free(volume_group="vms")).warnings == []


async def test_proxmox_storages_count_unless_only_an_absent_ignored_node_reports_them(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    storages = Cell(PROXMOX_STORAGES, "storages", "healthy", (), {"storages": {"proxmox:guests": {"type": "lvm", "luns": [A]}}})
    await site.report("n2", storages, Cell(PROXMOX_LUNS, "0", "healthy", (), {"luns": {A: {}}}))
    storage, multipath = site.refusal("it did not answer", ignore=["n2"])
    assert "Proxmox VE storage guests depends on pool" in storage and "configuration of Proxmox VE on n2" in multipath
    monkeypatch.setattr(site.view, "fresh_nodes", lambda: ["n1"])
    assert site.retire("it is unreachable", ignore=["n2"]).task.ignored_nodes == ("n2",)


async def test_a_dead_lun_is_retired_below_its_storage_which_stays_editable(site: Site) -> None:
    await site.configure(ON_A)
    plan = site.retire(free(unmapped=True, users=["VM 100"]), dead=True)
    assert plan.users["n2"] == ["VM 100"] and "`pathmesh storage rm vms`" in plan.warnings[0]
    await create_task(site.view, site.writer, plan.task)
    assert A not in site.view.config.model.luns and not site.view.config.tasks[ID].lun_added_again
    assert [(problem.code, problem.severity) for problem in site.view.config.problems] == [("unknown-wwid", "warning")]
    await site.configure({"defaults": {"comment": "unrelated"}})
    await site.configure({"storage/vms": None})
    assert site.view.config.problems == ()


async def test_a_retirement_can_be_repeated_by_its_old_name_once_it_has_failed(site: Site) -> None:
    await create_task(site.view, site.writer, site.retire(free()).task)
    await site.report("n1", Cell(TASK_PROGRESS, ID, "waiting"))
    await site.report("n2", Cell(TASK_PROGRESS, ID, "running"))
    assert site.refusal(free())[0].startswith(f"task-open: task {ID} (retire pool) has not finished on n1, n2")
    await site.report("n2", Cell(TASK_PROGRESS, ID, "failed"))
    again = site.retire(free()).task
    assert (again.wwid, again.name) == (A, "pool")


async def test_unmapping_is_no_longer_advised_after_a_scan_has_found_the_lun_again(site: Site) -> None:
    done = Cell(TASK_PROGRESS, ID, "done")
    await create_task(site.view, site.writer, site.retire(free()).task)
    await create_task(site.view, site.writer, plan_rescan(site.view, "00000001", ()).task)
    await site.report("n1", done)
    await site.report("n2", done)
    assert task_report(site.view, ID)["message"] == RETIRED_EVERYWHERE
    await site.report("n2", done, Cell(TASK_PROGRESS, "00000001", "done", (), {"found": [{"wwid": A, "paths": 2, "retired": True}]}))
    assert task_report(site.view, ID)["message"] == "The LUN was retired, but a later scan has found it again on n2."


@pytest.mark.parametrize(("first", "message"), [("done", RETIRED_AGAIN), ("failed", RETIRED_EVERYWHERE)])
async def test_a_repeated_retirement_allows_for_a_lun_that_is_already_unmapped(site: Site, first: str, message: str) -> None:
    task, repeated = site.retire(free()).task, Cell(TASK_PROGRESS, "00000002", "done")
    await create_task(site.view, site.writer, task)
    await site.report("n1", Cell(TASK_PROGRESS, ID, "done"), repeated)
    await site.report("n2", Cell(TASK_PROGRESS, ID, first), repeated)
    await create_task(site.view, site.writer, dataclasses.replace(task, id=repeated.id))
    assert task_report(site.view, repeated.id)["message"] == message
    assert task_report(site.view, ID)["message"] != RETIRED_AGAIN


async def test_a_scan_that_finds_the_kept_devices_does_not_withdraw_the_advice_to_unmap(site: Site) -> None:
    await create_task(site.view, site.writer, site.retire(free()).task)
    await create_task(site.view, site.writer, plan_rescan(site.view, "00000001", ()).task)
    kept = Cell(TASK_PROGRESS, ID, "done", (), {"code": "retire-devices-kept"})
    await site.report("n1", kept)
    await site.report("n2", kept, Cell(TASK_PROGRESS, "00000001", "done", (), {"found": [{"wwid": A, "paths": 2, "retired": True}]}))
    assert task_report(site.view, ID)["message"].startswith(RETIRED_EVERYWHERE)


async def test_a_leftover_must_exist_and_must_not_be_an_internal_disk(site: Site) -> None:
    leftover, local, nothing = A[:-1] + "7", A[:-1] + "8", LunInspection(complete=True, lvm_known=True)
    facts = node_facts_cell(visible=[{"wwid": local, "paths": 1, "local": True}])
    await site.report("n2", map_of(leftover, alias="mpathq"), facts)
    plan = site.retire(free(), "mpathq")
    assert plan.task.wwid == leftover and "not in the configuration" in plan.warnings[0] and "leftover" not in plan.warnings[0]
    assert site.refusal(free(map_name=""), local, first=nothing)[0].startswith("local-disk")
    assert site.refusal(nothing, A[:-1] + "9", first=nothing)[0].startswith("not-found")
    assert site.retire(free(map_name=""), A[:-1] + "9", first=nothing).actions["n2"] == ["Delete 2 path devices."]
    assert "Did you mean pool" in site.refusal(free(), "pooll")[0]


async def test_pvresize_runs_on_a_node_that_has_the_map_and_may_change_its_host(site: Site) -> None:
    with pytest.raises(PathmeshError, match="no map of LUN pool is known, but these nodes have not reported yet: n1, n2"):
        plan_resize(site.view, ID, "pool", pvresize=True)
    for node in site.view.config.members:
        await site.report(node, node_facts_cell())
    with pytest.raises(PathmeshError, match="no node has a map of LUN pool"):
        plan_resize(site.view, ID, "pool", pvresize=True)
    await site.report("n2", map_of(A), node_facts_cell())
    await site.report("n1", map_of(A))
    assert plan_resize(site.view, ID, "pool", pvresize=False).task.pvresize_node == ""
    assert plan_resize(site.view, ID, "pool", pvresize=True).task.pvresize_node == "n1"
    await site.report("n1", map_of(A), node_facts_cell(mode="monitor"))
    plan = plan_resize(site.view, ID, "pool", pvresize=True)
    assert plan.task.pvresize_node == "n2" and "monitor mode" in plan.actions["n1"][0]


async def test_a_rescan_accepts_only_the_names_of_nodes(site: Site) -> None:
    assert plan_rescan(site.view, ID, ()).task.nodes == ("n1", "n2")
    assert plan_rescan(site.view, ID, ["n2", "n2"]).task.nodes == ("n2",)
    with pytest.raises(PathmeshError, match="no node 'n9'"):
        plan_rescan(site.view, ID, ["n9"])


async def test_a_retirement_says_when_a_problem_is_on_all_nodes(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("agent.features.tasks.retirement.MAX_NAMED", 1)
    listed = free(unmapped=True, listed_in=["/etc/fstab"])
    assert "on all 2 nodes, the LUN stays listed in /etc/fstab" in site.retire(listed, first=listed, dead=True).warnings
    used = free(users=["mount:/srv"], usable_paths=["sdb"])
    assert "on all 2 nodes: " in site.refusal(used, first=used)[0]


def node_facts(daemon: str, *visible: dict[str, Any]) -> Cell:
    return node_facts_cell(daemon=daemon, visible=list(visible))


@pytest.mark.parametrize(("daemon", "state"), [("running", "failed"), ("busy", "waiting")])
async def test_a_finished_retirement_never_advises_unmapping_while_a_node_has_the_map(site: Site, daemon: str, state: str) -> None:
    await create_task(site.view, site.writer, site.retire(free()).task)
    await site.report("n1", Cell(TASK_PROGRESS, ID, "done"))
    await site.report("n2", Cell(TASK_PROGRESS, ID, "done"), node_facts(daemon), map_of(A))
    report = task_report(site.view, ID)
    assert (
        report["state"] == state and "Do not unmap" in report["message"] and [node["state"] for node in report["nodes"]] == ["done", state]
    )


async def test_returned_paths_are_reported_but_do_not_undo_a_retirement(site: Site) -> None:
    await create_task(site.view, site.writer, site.retire(free()).task)
    await site.report("n1", Cell(TASK_PROGRESS, ID, "done"))
    await site.report("n2", Cell(TASK_PROGRESS, ID, "done"), node_facts("running", {"wwid": A, "paths": 2, "retired": True}))
    report = task_report(site.view, ID)
    assert (report["state"], report["hint"]) == ("done", "") and "paths are back on n2" in report["message"]


async def test_the_steps_for_a_restored_map_come_after_all_other_obstacles_and_with_the_contents(site: Site) -> None:
    restored = free(usable_paths=["sdb"], map_restored_by=["san"], map_name="mpathb", inactive_volumes=["vg/disk"])
    steps, contents = site.refusal(restored, dry_run=True)
    assert steps.startswith("retire-map-restored: on n2") and "disablequeueing map mpathb" in steps and "--dead" in steps
    assert "vg/disk" in contents and "--with-volumes" not in contents
    assert "--dead" not in str(site.refusal(restored, first=free(usable_paths=["sdb"], users=["VM 100"])))


@pytest.mark.parametrize(
    ("owner", "expected"), [("n2", "on n2: pool is listed in VM 1."), ("pve3", "on n1: pool is listed in VM 1 on pve3.")]
)
async def test_a_guests_configuration_is_reported_for_the_node_that_has_the_guest(site: Site, owner: str, expected: str) -> None:
    reader = free(usable_paths=["sdb"], listed_in=["VM 1"], disk_users=DiskUsers(guest_nodes={"VM 1": owner}))
    [refusal] = site.refusal(free(usable_paths=["sdb"], listed_in=["VM 1"] * (owner == "n2")), first=reader)
    assert expected in refusal


@pytest.mark.parametrize(
    ("daemon", "cell", "codes"),
    [
        ("running", map_of(B), ["retired-paths-back"]),
        ("running", map_of(A), ["retired-map-back"]),
        ("busy", map_of(A), []),
        ("running", Cell(MULTIPATH_MAP, A, "failed"), ["retired-map-back"]),
        ("running", Cell(TASK_PROGRESS, ID, "done", (), {"code": "retire-devices-kept"}), []),
        ("running", Cell(PROXMOX_LUNS, "0", "healthy", (), {"luns": {A: {}}}), []),
        ("running", Cell(PROXMOX_STORAGES, "storages", "healthy", (), {"storages": {"pve:vm": {"type": "lvm", "luns": [A]}}}), []),
    ],
)
async def test_a_retired_lun_is_a_problem_only_if_it_is_back_and_unwanted(site: Site, daemon: str, cell: Cell, codes: list[str]) -> None:
    await create_task(site.view, site.writer, site.retire(free()).task)
    await site.report("n2", node_facts(daemon, {"wwid": A, "paths": 2, "retired": True}), cell)
    assert [problem.code for problem in ReturnedLuns()(Scope(site.view, ["n2"], {MULTIPATH_MAP: {}}, {})).findings] == codes
