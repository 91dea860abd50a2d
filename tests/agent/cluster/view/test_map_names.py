"""Unconfigured maps across the cluster: their names, accepting their paths, and the LUNs that storages need."""

import json
from typing import Any

import pytest

from agent.cluster.view.queries.display_names import command_aliases, display_names
from agent.cluster.view.queries.lun_names import lun_names, resolve_lun
from agent.edits.accept.paths import accept_paths
from agent.host.health.poll_context import needed_luns
from apply.config.expected_nodes import Consumer, ProxmoxNodes
from apply.config.model import Model, Storage
from store.errors import UsageError
from store.health.cells import MULTIPATH_MAP, Cell
from store.limits import limit
from tests.support.memory_nodes import wait_until_fresh
from tests.support.waiting import until

A, B = "3600140500000000a0000000000000001", "3600140500000000b0000000000000002"


def named(wwid: str, name: str, state: str = "healthy", *reasons: Any) -> Cell:
    return Cell(MULTIPATH_MAP, wwid, state, reasons, {"alias": name})


def test_a_storage_needs_its_luns_only_on_its_nodes() -> None:
    storages = {"vm": Storage("vm", "lvm", nodes=frozenset({"n1"}), options={"vgname": "vg"})}
    proxmox = {B: {Consumer("pve", "lvm", ""): ProxmoxNodes(frozenset({"n2"}))}}
    uses = {A: ("pv:vg",), "36other": ("pv:other",)}
    assert [needed_luns(node, Model(storages=storages), proxmox, uses) for node in ("n1", "n2", "n3")] == [{A}, {B}, set()]


@pytest.mark.anyio
async def test_a_map_is_accepted_by_its_name_on_the_affected_node(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    await wait_until_fresh(cluster)
    cluster["n1"].runner.observe([named(A, "mpatha"), named(B, "mpathb")])
    cluster["n2"].runner.observe([named(A, "mpathb", "failed", "map-vanished")])
    view = cluster["n1"].view
    await until("n2 has reported", lambda: A in view.cells_of("n2", MULTIPATH_MAP))
    assert display_names(view).full(A) == A
    assert (resolve_lun(view, "/dev/mapper/mpatha"), resolve_lun(view, "mpathb", ["n2"], writing=True)) == (A, A)
    with pytest.raises(UsageError, match=f"{B} on n1 and {A} on n2|{B} on n1, {A} on n2"):
        resolve_lun(view, "mpathb", writing=True)
    result = await accept_paths(view, cluster["n1"].writer, A, None, by="n1", reason="", expires_seconds=None, dry_run=False)
    assert list(result.paths) == ["n2"] and list(view.config.acks) == [f"ack/n2/{A}"]


async def reporting(memory_cluster: Any, **cells: list[Cell]) -> Any:
    """Return the first node of a cluster whose nodes have reported these cells."""
    cluster = memory_cluster(*cells)
    await wait_until_fresh(cluster)
    for name, reported in cells.items():
        cluster[name].runner.observe(reported)
    view = cluster["n1"].view
    await until("all have reported", lambda: all(len(view.maps(name).cells) == len(cells[name]) for name in cells))
    return cluster["n1"]


@pytest.mark.anyio
@pytest.mark.parametrize(
    "other",
    [
        named(B, "mpatha"),
        named(B, "mpatha", "failed", "map-vanished"),
        Cell(MULTIPATH_MAP, B, "unknown", ("daemon-down",), {"last": {"state": "healthy", "alias": "mpatha"}}),
    ],
)
async def test_a_write_refuses_a_name_that_has_another_meaning_elsewhere(memory_cluster: Any, other: Cell) -> None:
    view = (await reporting(memory_cluster, n1=[named(A, "mpatha")], n2=[other])).view
    for local_names in ({"mpatha": A}, {}):
        view.device_names = local_names.copy
        for resolve in (lun_names(view).resolve_new, lambda text: resolve_lun(view, text, writing=True)):
            with pytest.raises(UsageError, match=f"{A} on n1.*{B} on n2") as refusal:
                resolve("/dev/mapper/mpatha")
            assert refusal.value.code == "ambiguous-name"


@pytest.mark.anyio
async def test_an_alias_that_a_node_uses_for_another_lun_selects_no_lun_for_a_task(memory_cluster: Any) -> None:
    node = await reporting(memory_cluster, n1=[named(A, "mail")], n2=[named(B, "mail")])
    await node.writer.record({f"wwid/{A}": {"alias": "mail"}}, reason="")
    assert (resolve_lun(node.view, "mail"), lun_names(node.view).find("mail", writing=True)) == (A, A)
    assert command_aliases(node.view) == {}
    with pytest.raises(UsageError, match=f"alias of {A}, but also the name of {B} on n2"):
        resolve_lun(node.view, "mail", writing=True)


@pytest.mark.anyio
async def test_the_page_gets_a_row_again_when_another_lun_takes_its_name(memory_cluster: Any) -> None:
    node = await reporting(memory_cluster, n1=[], n2=[named(A, "mpatha")])
    key, view = (MULTIPATH_MAP, A), node.view
    assert json.loads(view.json_cache.brief_rows([key])[0])["alias"] == "mpatha"
    version = view.matrix.version
    node.runner.observe([named(B, "mpatha")])
    await until("the row has changed", lambda: key in view.matrix.changes_since(version).changed)
    assert json.loads(view.json_cache.brief_rows([key])[0])["alias"] is None


@pytest.mark.anyio
@pytest.mark.slow
async def test_the_reports_of_2000_detached_volumes_do_not_accumulate(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    for cycle in range(2000):
        cluster["n1"].runner.observe([named(f"36001405{cycle:025x}", "mpatha")])
        cluster["n1"].runner.observe([])
    cluster["n1"].runner.observe([named(A, "mpatha")])
    await until("n2 has the last report", lambda: A in cluster["n2"].view.cells_of("n1", MULTIPATH_MAP))
    for node in cluster.nodes.values():
        assert len(node.view.entries("n1")) <= limit("stream_tombstones") + 2
        assert list(node.view.matrix.rows(MULTIPATH_MAP)) == [A]
