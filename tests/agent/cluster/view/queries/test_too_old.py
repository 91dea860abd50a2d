"""Which members are too old, how the status and the audit show them, and what is refused meanwhile."""

import pytest

from agent.cluster.view.queries.too_old import is_too_old
from agent.cluster.view.reported_cells import GivenCells
from agent.features.audit.report.cluster import run_audit
from agent.features.tasks.edits import create_task
from agent.features.tasks.plans import plan_rescan, plan_resize
from store.errors import PathmeshError
from store.health.cells import NODE_FACTS, Cell
from store.health.matrix import Freshness
from store.replica.feature_level import LEVEL_KEY, TASKS_LEVEL, level_value
from tests.agent.features.tasks.planning import ID, A, B, Site, free, map_of
from tests.support.node_facts import node_facts_cell
from tests.support.waiting import until

pytestmark = pytest.mark.anyio


def reporting(**facts):
    return Cell(NODE_FACTS, "node", "healthy", (), {"daemon": "running", **facts})


OLD = reporting(version="0.1.20270105181538.0+g7e8c65a")


@pytest.fixture
async def site(memory_cluster):
    site = Site(memory_cluster("n1", "n2"))
    await site.writer.record({LEVEL_KEY: level_value(TASKS_LEVEL)})
    await site.configure({f"wwid/{A}": {"alias": "pool"}, f"wwid/{B}": {}})
    await site.report("n1", map_of(A), node_facts_cell(daemon="running"))
    await site.report("n2", map_of(A, alias="pool", used_by=["pv:vms"]), OLD)
    return site


def make_offline(site, monkeypatch):
    monkeypatch.setattr(site.view, "freshness_by_node", lambda: {"n1": Freshness.FRESH, "n2": Freshness.OFFLINE})


@pytest.mark.parametrize(
    ("cells", "expected"),
    [
        ([], False),
        ([node_facts_cell()], False),
        ([reporting(series="0.3", version="0.3.0+source")], False),
        ([reporting(series="0.2", version="0.2.20270110012529.0+g10e5427")], False),
        ([reporting(series="0.2", version="0.2.20270110012528.9+g0000000")], True),
        ([reporting(series="0.2", version="0.2.0+source")], False),
        ([OLD], True),
        ([reporting(version="0.1.1+source")], True),
        ([reporting()], True),
    ],
)
def test_the_last_report_decides(cells, expected):
    assert is_too_old(GivenCells({"n2": cells}), "n2") == expected


@pytest.mark.parametrize("is_offline", [False, True])
async def test_the_status_has_an_error_with_the_way_out(site, monkeypatch, is_offline):
    if is_offline:
        make_offline(site, monkeypatch)
    [problem] = [item for item in site.cluster["n1"].status()["problems"] if item["code"] == "node-too-old"]
    assert (problem["severity"], problem["nodes"]) == ("error", ["n2"]) and "pathmesh node retire" in problem["hint"]


async def test_the_audit_does_not_check_it(site):
    audit = await run_audit(site.view, await site.cluster["n1"].shown().problems.copy())
    assert audit.evidence.nodes == ["n1"] and "too old" in audit.evidence.skipped["n2"].why


async def test_pvresize_is_refused_even_if_it_is_offline_but_maps_can_grow(site, monkeypatch):
    make_offline(site, monkeypatch)
    with pytest.raises(PathmeshError, match="on n2 is too old"):
        plan_resize(site.view, ID, "pool", pvresize=True, answers={"n1": free()}, ignore_nodes=["n2"])
    assert plan_resize(site.view, ID, "pool", pvresize=False, answers={"n1": free(), "n2": free()}).task.nodes == ("n1", "n2")
    assert plan_rescan(site.view, ID, ()).task.nodes == ("n1", "n2")


@pytest.mark.parametrize("dead", [False, True])
async def test_a_lun_is_retired_only_while_its_agent_is_stopped_and_ignored(site, monkeypatch, dead):
    [refusal] = site.refusal(free(), dead=dead, ignore=["n2"])
    assert refusal.startswith("node-too-old") and "--ignore-node" in refusal
    make_offline(site, monkeypatch)
    assert site.refusal("it did not answer", dead=dead)[0].startswith("retire-unknown")
    await create_task(site.view, site.writer, site.retire("it did not answer", dead=dead, ignore=["n2"]).task)
    assert f"wwid/{A}" not in site.view.config.document


@pytest.mark.parametrize("options", [{"alias": "other"}, {}, None])
async def test_a_map_there_is_not_renamed(site, monkeypatch, options):
    make_offline(site, monkeypatch)
    with pytest.raises(PathmeshError, match="on n2 is too old to rename"):
        await site.configure({f"wwid/{A}": options})
    assert site.view.config.document[f"wwid/{A}"] == {"alias": "pool"}


@pytest.mark.parametrize("wwid", [A, B], ids=["with an alias", "without"])
async def test_an_unused_map_there_is_not_removed_because_a_stopped_guest_may_need_its_name(site, wwid):
    await site.report("n2", map_of(A, alias="pool"), map_of(B, alias=B), OLD)
    with pytest.raises(PathmeshError, match="on n2 is too old to rename"):
        await site.configure({f"wwid/{wwid}": None})
    assert f"wwid/{wwid}" in site.view.config.document


async def test_other_changes_are_written(site):
    changes = {f"wwid/{A}": {"alias": "pool", "no-path-retry": "7"}, f"wwid/{B}": {"alias": "not-mapped-there"}}
    await site.configure(changes)
    assert changes.items() <= site.view.config.document.items()


async def test_a_node_in_monitor_mode_renames_nothing(site):
    await site.report("n2", map_of(A, alias="pool"), reporting(version="0.1.0", mode="monitor"))
    await until("the mode", lambda: [node.tick() for node in site.cluster.nodes.values()] and site.view.node_facts("n2").monitor_only)
    await site.configure({f"wwid/{A}": {"alias": "other"}})
    assert site.view.config.document[f"wwid/{A}"] == {"alias": "other"}
