"""Proxmox VE storages that nodes report, and their effect on expected nodes, matrix rows and findings."""

from typing import Any

import pytest

from agent.cluster.view.reported_storages import ReportedProxmoxStorages
from apply.config.expected_nodes import Consumer, ProxmoxNodes
from store.health.cells import MULTIPATH_MAP, PROXMOX_STORAGES, STORAGE, Cell
from tests.support.stand_ins import submit_edit
from tests.support.waiting import until

pytestmark = pytest.mark.anyio

A = "3624a9370e92ace0b12e941bf000cb4d5"
VM = "proxmox:vmdata"


def storages_cell(nodes: list[str] | None = None, **storages: list[str]) -> Cell:
    found = {f"proxmox:{name}": {"type": "lvm", "luns": luns, "nodes": nodes} for name, luns in storages.items()}
    return Cell(PROXMOX_STORAGES, "storages", "healthy", (), {"storages": found})


def health_cell(state: str, *reasons: Any) -> Cell:
    return Cell(STORAGE, VM, state, reasons, {"type": "lvm", "vg": "vmdata", "luns": [A] if reasons else [], "aliases": {A: "vmpool"}})


async def report_and_wait(cluster: Any, name: str, at: str, *cells: Cell) -> None:
    """Let one node report its health, and wait until another one has it."""
    cluster[name].runner.observe(cells)

    def arrived() -> bool:
        cluster[name].tick()
        stream = cluster[at].engine.health.streams.get(name)
        return (
            stream is not None
            and [c for c in cells if stream.entries.get(c.key) is None or stream.entries[c.key].cell.decoded() != c] == []
        )

    await until(f"{at} has the report of {name}", arrived)


async def test_luns_and_rows_follow_the_reported_storages(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2", "n3")
    node = cluster["n1"]
    await submit_edit(node.runner, {f"wwid/{A}": {}, "storage/san": {"type": "multipath"}})
    assert node.view.config.expected[A].source == "fallback"
    await report_and_wait(cluster, "n2", "n1", storages_cell(["n1", "n2"], vmdata=[A]), health_cell("healthy"))
    await until("the LUN's nodes follow", lambda: node.view.config.expected[A].nodes == {"n1", "n2"})
    node.runner.observe([storages_cell(["n1", "n2"], vmdata=[A]), health_cell("missing", "proxmox-missing")])
    await until("n1 reports the storage too", lambda: node.view.proxmox.nodes_of(VM).keys() == {"n1", "n2"})
    expected = node.view.config.expected[A]
    assert (expected.source, expected.consumers) == ("proxmox", (Consumer(VM, "lvm", ""),))
    assert node.view.matrix.rows(MULTIPATH_MAP)[A].nodes.keys() == {"n1", "n2"}
    assert node.writer.hosts.snapshot().proxmox_storages() == node.writer.hosts.proxmox_storages() == {A: {"vmdata"}}
    row = node.view.matrix.rows(STORAGE)[VM]
    [found] = row.findings
    assert (row.state, found.code, found.nodes) == ("partial", "proxmox-missing", ("n1",))
    assert "vmpool" in found.message and "`pvesm status --storage vmdata`" in found.hint
    await submit_edit(node.runner, {f"wwid/{A}": {"nodes": "n3"}})
    assert node.view.config.expected[A].source == "explicit"


async def test_only_a_different_report_is_a_change(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    streams, found = cluster["n1"].engine.health.streams, ReportedProxmoxStorages()
    assert not found.update(streams) and found.users == {}
    await report_and_wait(cluster, "n2", "n1", storages_cell(vmdata=[A]))
    assert found.update(streams) and found.users == {A: {Consumer(VM, "lvm", ""): ProxmoxNodes(frozenset({"n2"}))}}
    assert not found.update(streams) and found.nodes_of(VM) == {"n2": [A]}
    cluster["n1"].runner.observe([Cell(PROXMOX_STORAGES, "storages", "healthy", (), {"storages": {VM: 5, "x": {"luns": "y"}}})])
    assert found.update(streams) and found.nodes_of(VM) == {"n2": [A]}, "malformed entries from another version are ignored"


async def test_an_iscsi_storage_is_on_none_of_its_luns(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    storages = {"proxmox:fabric": {"type": "iscsi", "luns": [A, "3600b"]}, VM: {"type": "lvm", "luns": [A]}}
    await report_and_wait(cluster, "n2", "n1", Cell(PROXMOX_STORAGES, "storages", "healthy", (), {"storages": storages}))
    assert cluster["n1"].writer.hosts.proxmox_storages() == {A: {"vmdata"}}
