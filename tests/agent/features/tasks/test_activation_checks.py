"""Writes and plans that would make LVM activate volumes on another node."""

import asyncio

import pytest

from agent.cluster.view.exclusive_volumes import PeerVolumes
from agent.edits.write_errors import EditRejected
from agent.edits.writer import ExpectedDigests
from agent.features.tasks.plans import plan_rescan, plan_resize
from apply.cells.audit.current_mounts import CurrentMount, CurrentMountFacts
from apply.cells.audit.facts import facts_cell
from apply.cells.nvme_subsystem import ListedNamespace, NamespaceUsers, SubsystemDetail
from apply.cells.tasks import Activation, LunInspection
from store.errors import UsageError
from store.health.cells import NODE_FACTS, NVME_SUBSYSTEM, Cell
from store.replica.feature_level import LEVEL_KEY, NVMEOF_LEVEL, level_value
from tests.agent.features.tasks.planning import ID, A, B, free, map_of
from tests.apply.volumes.activation.peers import DANGER, DOUBT, HARMLESS, POOL
from tests.support.node_facts import node_facts_cell

pytestmark = pytest.mark.anyio

ACTIVE = [CurrentMount([(A, f"LVM-{'g' * 32}{POOL.uuid}-tpool")], POOL.name)]
MAP = map_of(A, alias="pool", used_by=["pv:san"])
RENAME = {f"wwid/{A}": {"alias": "other"}}
PLAIN = Activation(volumes=["san/data"], groups=["san"])
IDLE_POOL = Activation(volumes=["san/pool"], exclusive=["san/pool"])
REFUSED = "would-activate-twice"


def mounts(**facts):
    return facts_cell(CurrentMountFacts.SUBJECT, CurrentMountFacts(**facts))


@pytest.fixture
def answers(site):
    """The inspections that the nodes send, by node."""
    answers = {"n1": free(activation=HARMLESS), "n2": free(activation=DANGER)}

    async def inspect(wwid, seconds):
        return answers

    site.writer._inspect = inspect
    return answers


async def share(site, **facts):
    await site.report("n1", MAP, mounts(**facts))
    await site.report("n2", MAP)


async def verdict(site, changes, dry_run=True):
    """Return the errors or the warnings about LVM."""
    try:
        return list((await site.writer.change(changes, ExpectedDigests(), dry_run=dry_run)).host_warnings)
    except EditRejected as error:
        return error.problems


def codes(findings):
    return [finding.code for finding in findings]


@pytest.mark.parametrize("dry_run", [False, True])
@pytest.mark.parametrize("options", [{"alias": "other"}, {}, None])
async def test_a_rename_is_refused_with_the_step(site, answers, options, dry_run):
    await share(site, pools=ACTIVE)
    [error] = await verdict(site, {f"wwid/{A}": options}, dry_run)
    assert error.code == REFUSED and "san/pool (active on n1)" in error.message and error.hint.startswith("On n2, run `")
    assert site.view.config.document[f"wwid/{A}"] == {"alias": "pool"}
    assert not await verdict(site, {f"wwid/{A}": {"alias": "pool", "no_path_retry": "9"}, f"wwid/{B}": {"alias": "b"}})


async def test_the_refusal_uses_the_reports_that_the_write_has_asked_for(site, answers):
    await share(site)

    async def refresh():
        await site.report("n1", MAP, mounts(snapshots=ACTIVE), map_of(B))
        return ()

    site.writer._refresh_names = refresh
    [error] = await verdict(site, RENAME)
    assert error.code == REFUSED and "snapshot" in error.message


async def test_a_new_map_is_refused_unless_lvm_cannot_be_asked(site, answers):
    await site.configure({f"wwid/{A}": None})
    await site.report("n1", MAP, mounts(pools=ACTIVE))
    add = {f"wwid/{A}": {"alias": "pool"}}
    assert codes(await verdict(site, add)) == [REFUSED]
    for answer in (free(activation=DOUBT), free(inactive_volumes=["san/pool"], map_name="")):
        answers["n2"] = answer
        assert codes(await verdict(site, add)) == ["may-activate"]
    answers["n2"] = free(map_name="", devices=[], activation=Activation())
    assert not await verdict(site, add)


@pytest.mark.parametrize(
    ("answer", "expected"),
    [
        ("it is unreachable", ["may-activate"]),
        (free(activation=DOUBT), ["may-activate"]),
        (free(activation=HARMLESS), []),
        (LunInspection(unknown=["the inspection did not finish"]), [REFUSED]),
    ],
)
async def test_a_node_may_be_in_doubt_but_its_inspection_may_not_fail(site, answers, answer, expected):
    await share(site, pools=ACTIVE)
    answers["n2"] = answer
    assert codes(await verdict(site, RENAME)) == expected


async def test_a_monitoring_node_renames_nothing(site, answers):
    await share(site, pools=ACTIVE)
    await site.report("n2", MAP, Cell(NODE_FACTS, "node", "healthy", (), {"mode": "monitor"}))
    assert not await verdict(site, RENAME)


async def test_the_dry_run_names_plain_volumes(site, answers):
    await share(site)
    answers["n2"] = free(activation=PLAIN, autoactivated_groups=["san"])
    result = await site.writer.change(RENAME, ExpectedDigests(), dry_run=True)
    assert any("on n2 makes LVM activate san/data" in warning["message"] for warning in result.json()["warnings"])
    assert "san/data" in plan_resize(site.view, ID, "pool", pvresize=False, answers=answers).warnings[0]


@pytest.mark.parametrize("dry_run", [False, True])
async def test_an_idle_pool_may_become_active_on_only_one_node(site, answers, dry_run):
    await share(site)
    answers.update(n1=free(activation=IDLE_POOL), n2=free(activation=IDLE_POOL))
    assert codes(await verdict(site, RENAME, dry_run)) == [REFUSED] * 2
    answers["n2"] = free(activation=HARMLESS)
    assert codes(await verdict(site, RENAME, dry_run)) == ["activates-volumes"]


async def test_a_resize_is_refused_or_will_wait(site, answers):
    await share(site, pools=ACTIVE)
    with pytest.raises(EditRejected) as refusal:
        plan_resize(site.view, ID, "pool", pvresize=False, answers=answers)
    assert refusal.value.code == REFUSED
    answers["n2"] = free(activation=DOUBT)
    assert "will wait" in plan_resize(site.view, ID, "pool", pvresize=False, answers=answers).warnings[0]


async def test_a_rescan_and_a_login_name_the_risk_on_nodes_without_the_lun(site):
    await site.report("n1", MAP, mounts(pools=ACTIVE))
    storage = {"type": "iscsi", "target": "iqn.2001-05.com.example:a", "portals": "192.0.2.1", "login": "yes"}
    assert codes(await verdict(site, {"storage/san": storage})) == ["may-activate"]
    assert not await verdict(site, {"storage/san": storage | {"nodes": "n1"}, "storage/other": storage | {"login": "no"}})
    assert "appears on n2" in plan_rescan(site.view, ID, ()).warnings[-1]
    await site.report("n2", MAP)
    assert not plan_rescan(site.view, ID, ()).warnings


@pytest.mark.parametrize("facts", [{"pools": ACTIVE}, {"omitted_pools": 1}, {"omitted_snapshots": 1}])
async def test_every_lun_of_the_group_is_guarded_once_the_report_has_arrived(site, facts):
    peers = PeerVolumes(site.view, patience=3600)
    waiting = asyncio.create_task(peers.await_reports())
    await asyncio.sleep(0)
    assert not waiting.done()
    await site.report("n2", MAP, map_of(B, used_by=["pv:san"]), map_of("3600c", used_by=["ext4"]), mounts(**facts))
    await waiting
    assert peers.read().keys() == {A, B}


@pytest.mark.parametrize("booting", [False, True])
async def test_a_booting_peer_keeps_its_volumes(site, booting):
    peers = PeerVolumes(site.view)
    await site.report("n2", MAP, mounts(pools=ACTIVE))
    assert peers.read().keys() == {A}
    await site.report("n2", mounts(), node_facts_cell(booting=booting))
    assert (A in peers.read()) == booting


def namespaces(*wwids):
    listed = [ListedNamespace(nsid, wwid, 2**30, "healthy") for nsid, wwid in enumerate(wwids, 1)]
    detail = SubsystemDetail(namespaces=listed, namespace_users=dict.fromkeys(wwids, NamespaceUsers(["pv:san"])))
    return Cell(NVME_SUBSYSTEM, "nqn.a", "healthy", (), detail.to_plain())


async def test_a_namespace_activates_its_group_when_it_appears_but_not_when_it_grows(site):
    await site.writer.record({LEVEL_KEY: level_value(NVMEOF_LEVEL)})
    pool = CurrentMount([("eui.01", f"LVM-{'g' * 32}{POOL.uuid}-tpool")], POOL.name)
    await site.report("n1", namespaces("eui.01", "eui.02"), mounts(pools=[pool]))
    await site.report("n2", namespaces("eui.01"))
    await site.view.matrix.refresh_in_batches()
    scan = plan_rescan(site.view, ID, ["n2"])
    assert scan.task.namespaces and any("LVM may activate" in warning for warning in scan.warnings)
    plan = plan_resize(site.view, ID, "eui.01", pvresize=False, answers={"n1": free(), "n2": free(activation=DANGER)})
    assert plan.task.namespaces and not plan.warnings


async def test_no_task_for_namespaces_is_planned_below_their_feature_level(site):
    await site.writer.record({LEVEL_KEY: level_value(NVMEOF_LEVEL - 1)})
    await site.report("n1", namespaces("eui.01"))
    await site.view.matrix.refresh_in_batches()
    assert not plan_rescan(site.view, ID, ()).task.namespaces
    with pytest.raises(UsageError) as refusal:
        plan_resize(site.view, ID, "eui.01", pvresize=False)
    assert refusal.value.code == "level-too-low"
