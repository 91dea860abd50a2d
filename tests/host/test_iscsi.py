"""Three nodes and a target with two portals on two networks: a portal that one node cannot reach, and one that no node can reach."""

import time
from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Any

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.network import Net
from scripts.hostlab.node import Node, begin, each, wait_cells
from scripts.hostlab.san import TARGET, log_in, serve_iscsi
from tests.host import path_reasons


def paths(viewer: Node, of: str, wwid: str) -> list[Any]:
    maps = viewer.get(f"/v1/nodes/{of}/maps")["maps"]
    found = next(entry for entry in maps if entry["wwid"] == wwid)
    return [path for group in found["path_groups"] for path in group["paths"]]


def cut_a_portal_for_all_nodes(nodes: list[Node], target: Node, wwid: str) -> None:
    """Check that the portal is named as the cause, and that the other portal may be stopped only while this one works."""
    n1, network = nodes[0], target.guest.network
    kept, cut = (f"{net.address(target.guest.number)}:3260" for net in (Net.SAN_A, Net.SAN_B))

    def wait_answer(answer: str) -> Any:
        route = f"/v1/san/ok-to-stop?parts={kept}&settle=0"
        for node in nodes:
            wait_for(f"{node.name} answers {answer}", lambda node=node: node.get(route)["answer"] == answer, 90, every=0.5)
        return n1.get(route)

    wait_answer("yes")
    earlier = {incident["id"] for node in nodes for incident in node.get("/v1/incidents")["incidents"]}
    cut_at = time.monotonic()
    network.cut(target.guest.number, Net.SAN_B)
    wait_cells(nodes, wwid, "degraded", {node.name: "degraded" for node in nodes}, seconds=60)
    for viewer in nodes:
        [cause] = viewer.get("/v1/status")["causes"]
        assert cause["parts"][0] == f"iscsi:{cut}" and (cause["paths"], cause["nodes"], cause["paths_left"]) == (3, 3, 1), cause
    assert cut in cause["message"] and cause["message"] in " ".join(n1.run("status").out.split())
    assert {(entry["node"], entry["lun"]) for entry in wait_answer("no")["would_lose"]} == {(node.name, wwid) for node in nodes}

    network.mend(target.guest.number, Net.SAN_B)
    wait_cells(nodes, wwid, "healthy", {node.name: "healthy" for node in nodes}, seconds=90)
    n1.run("san", "ok-to-stop", kept, "--wait", "--settle", "2")
    assert n1.get("/v1/status")["causes"] == []
    for viewer in nodes:
        [incident] = [item for item in viewer.get("/v1/incidents")["incidents"] if item["id"] not in earlier]
        assert (incident["what"], incident["nodes"], incident["fewest_paths"]) == (f"array port {cut} down", ["n1", "n2", "n3"], 1)
        assert incident["end"] and 0 < incident["seconds"] < time.monotonic() - cut_at, incident


@pytest.mark.nightly  # Four guests take minutes. The ordinary run has these faults and answers on simulated hosts.
def test_a_portal_that_one_node_or_all_nodes_cannot_reach(guests: Callable[..., AbstractContextManager[list[Node]]]) -> None:
    with guests("n1", "n2", "n3", "target") as booted:
        *nodes, target = booted
        n1, n2, n3 = nodes
        serve_iscsi(target.guest, 1)
        each(nodes, lambda node: log_in(node.guest, target.guest))
        wwids = {line for node in nodes for line in node.guest.run('multipathd show paths raw format "%w"').out.split()}
        assert len(wwids) == 1, wwids
        wwid = wwids.pop()
        begin(nodes, ("defaults", "set", "no-path-retry=12"), ("lun", "add", wwid, "--alias", "shared"))
        wait_cells(nodes, wwid, "healthy", {node.name: "healthy" for node in nodes})
        each(nodes, lambda node: node.guest.run("udevadm settle"))
        portals = {f"{net.address(target.guest.number)}:3260,1,{TARGET}" for net in (Net.SAN_A, Net.SAN_B)}
        for node in nodes:
            ends = {path["id"].partition(">")[2] for path in paths(n1, node.name, wwid)}
            assert ends == portals, (node.name, ends)
            starts = {path["id"].partition(">")[0] for path in paths(n1, node.name, wwid)}
            assert starts == {f"iscsi:{net.address(node.guest.number)}" for net in (Net.SAN_A, Net.SAN_B)}, (node.name, starts)

        cut_a_portal_for_all_nodes(nodes, target, wwid)

        network = n2.guest.network
        network.cut(n2.guest.number, Net.SAN_B)
        wait_cells(nodes, wwid, "degraded", {"n1": "healthy", "n2": "degraded", "n3": "healthy"}, seconds=60)
        cut = f"{Net.SAN_B.address(target.guest.number)}:3260"
        for viewer in nodes:
            cell = viewer.lun(wwid)["nodes"]["n2"]
            assert cell["redundancy"] == "single" and cell["paths"]["usable"] == 1, cell
            failed = [path["id"] for path in paths(viewer, "n2", wwid) if path["class"] == "failed"]
            assert [cut in name for name in failed] == [True], (viewer.name, failed)
        output = n1.run("status").out
        assert any("Failed: " in line and cut in line for line in output.splitlines()), output
        n2.guest.run("dd if=/dev/mapper/shared of=/dev/null bs=64k count=4 iflag=direct", seconds=30)
        n2.guest.run("ip neighbour flush dev vec2")  # otherwise the kernel trusts its entry for most of a minute
        assert f"The portal {cut} does not answer n2" in path_reasons.wait_reason(n1, "portal-silent")["hint"]

        network.mend(n2.guest.number, Net.SAN_B)
        wait_cells(nodes, wwid, "healthy", {node.name: "healthy" for node in nodes}, seconds=90)

        portal = f"{Net.SAN_A.address(target.guest.number)}:3260"
        n3.guest.run(f"iscsiadm -m node -T {TARGET} -p {portal} --logout")
        wait_cells(nodes, wwid, "degraded", {"n1": "healthy", "n2": "healthy", "n3": "degraded"})
        cell = wait_for("the lost path is named", lambda: (c := n1.lun(wwid)["nodes"]["n3"])["missing_paths"] and c)
        assert "path-lost" in cell["reasons"] and len(cell["missing_paths"]) == 1 and portal in cell["missing_paths"][0], cell
        assert cell["paths"]["expected"] == 2, cell
        assert portal in n2.run("status").out
        n3.guest.run(f"iscsiadm -m node -T {TARGET} -p {portal} --login")
        wait_cells(nodes, wwid, "healthy", {node.name: "healthy" for node in nodes})

        path_reasons.remove_the_address(n1, "vec1", Net.SAN_A)
        path_reasons.set_offline(n1, wwid, "echo running")
