"""The nodes and paths that an acceptance of paths covers, its refusals, and its warnings."""

import pytest

from agent.edits.accept.paths import NodePaths, accept_paths, cell_with_paths, lost_lun_hint, path_acceptance
from apply.health.collect import NON_OPTIMIZED
from store.codes.maps import MAP_VANISHED
from store.health.matrix import Freshness
from tests.agent.edits.refusals import refused
from tests.agent.edits.reporting import WWID, lun_cell, reporting

pytestmark = pytest.mark.anyio

A, B, C = (f"fc:0x{digit}>0x{digit * 4}" for digit in "abc")
KEY = f"ack/n1/{WWID}"
WORKING = lun_cell(A, B)
WITHOUT_PATHS = lun_cell(state="failed", missing_paths=[A, B])
UNKNOWN = lun_cell(state="unknown")


async def accept(node, nodes=None, shown=None):
    return await accept_paths(node.view, node.writer, WWID, nodes, by="n1", reason="", expires_seconds=None, dry_run=False, shown=shown)


def stored_paths(node):
    return {key.split("/")[1]: value["paths"].split() for key, (_, value) in node.view.config.acks.items()}


@pytest.mark.parametrize(("cells", "freshness"), [([WORKING], Freshness.STALE), ([UNKNOWN], Freshness.FRESH), ([], Freshness.FRESH)])
async def test_a_node_with_unknown_paths_is_refused_if_named_and_otherwise_skipped(memory_cluster, monkeypatch, cells, freshness):
    node = await reporting(memory_cluster, n1=[WORKING], n2=cells)
    await node.writer.record({f"wwid/{WWID}": {"nodes": "n1,n2"}})
    monkeypatch.setattr(node.view, "freshness_by_node", lambda: {"n1": Freshness.FRESH, "n2": freshness})
    with refused(node, "cell-unknown"):
        await accept(node, ["n1", "n2"])
    assert (await accept(node)).left_out == {"n2": "cell-unknown"}
    assert stored_paths(node) == {"n1": [A, B]}


async def test_the_loss_of_all_paths_is_accepted_only_on_a_named_node(memory_cluster):
    node = await reporting(memory_cluster, n1=[WORKING], n2=[WITHOUT_PATHS])
    assert (await accept(node)).left_out == {"n2": "no-paths"}
    await accept(node, ["n2"])
    assert stored_paths(node) == {"n1": [A, B], "n2": []}


async def test_a_vanished_map_is_accepted_without_naming_its_node(memory_cluster):
    node = await reporting(memory_cluster, n1=[lun_cell(state="failed", reasons=(MAP_VANISHED,), missing_paths=[A])])
    await accept(node)
    assert stored_paths(node) == {"n1": []}


@pytest.mark.parametrize(
    ("cells", "nodes", "code"),
    [
        ([], None, "not-found"),
        ([WORKING], ["n9"], "not-found"),
        ([UNKNOWN], None, "cell-unknown"),
        ([WITHOUT_PATHS], None, "nothing-usable"),
        ([lun_cell(A, B, path_fields={"dev_state": "blocked"})], ["n1"], "cell-unknown"),
        ([lun_cell(A, B, state="failed", path_fields={"class": "failed"})], ["n1"], "nothing-usable"),
    ],
)
async def test_an_acceptance_is_refused(memory_cluster, cells, nodes, code):
    node = await reporting(memory_cluster, n1=cells)
    with refused(node, code):
        await accept(node, nodes)


@pytest.mark.parametrize("shown", [{}, {"n1": [A]}, {"n1": [A, B], "n2": [A, B]}])
async def test_only_the_paths_that_were_shown_are_accepted(memory_cluster, shown):
    node = await reporting(memory_cluster, n1=[WORKING])
    with refused(node, "accept-changed"):
        await accept(node, shown=shown)
    assert (await accept(node, shown={"n1": [B, A]})).edit


@pytest.mark.parametrize("lost", [[], [C]])
async def test_a_repeated_acceptance_is_written_only_if_it_gives_up_a_path(memory_cluster, lost):
    node = await reporting(memory_cluster, n1=[lun_cell(A, B, missing_paths=lost)])
    assert (await accept(node)).edit
    assert bool((await accept(node)).edit) == bool(lost)


async def test_accepting_again_keeps_the_acceptance_of_non_optimized_paths(memory_cluster):
    node = await reporting(memory_cluster, n1=[WORKING])
    await node.writer.record({KEY: {"paths": A, "expires": "", NON_OPTIMIZED: "yes"}})
    await accept(node)
    assert stored_paths(node) == {"n1": [A, B]} and node.view.config.acks[KEY][1][NON_OPTIMIZED] == "yes"


@pytest.mark.parametrize(
    ("earlier", "requested", "accepted"),
    [({}, False, False), ({}, True, True), ({NON_OPTIMIZED: "yes"}, False, True), ({NON_OPTIMIZED: "yes", "expires": "9"}, False, False)],
)
async def test_non_optimized_paths_are_accepted_on_request_or_if_they_were_permanently(memory_cluster, earlier, requested, accepted):
    node = memory_cluster("n1")["n1"]
    await node.writer.record({KEY: {"paths": A, "expires": "", **earlier}})
    _, value = path_acceptance(node.view, "n1", WWID, [A], "", non_optimized=requested)
    assert (NON_OPTIMIZED in value) == accepted


async def test_a_lun_that_is_no_longer_reported_is_unknown(memory_cluster):
    node = memory_cluster("n1")["n1"]
    with refused(node, "cell-unknown"):
        cell_with_paths(node.view, "n1", WWID)


@pytest.mark.parametrize(
    ("paths", "warning"),
    [
        (NodePaths((A,), (B,)), "no redundancy"),
        (NodePaths((A, B), (C,)), "only 2 of 3 paths"),
        (NodePaths((A, B, C), (), failing=(C,)), f"not usable remain expected: {C}"),
        (NodePaths((A, B), (), expected=4, configured=True), "`pathmesh lun set db expected-paths=2`"),
        (NodePaths((A, B), (), expected=4, from_proxmox=True), "Proxmox VE still expects 4"),
    ],
)
def test_a_risk_that_remains_causes_a_warning(paths, warning):
    assert warning in paths.warning("db")


def test_the_removal_of_a_lun_is_not_advised_while_other_nodes_reach_it():
    assert "lun rm db" in lost_lun_hint("db")
    assert "lun rm" not in lost_lun_hint("db", is_reached=True)
