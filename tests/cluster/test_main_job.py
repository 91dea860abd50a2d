"""The main job, on two real agents that gossip over ZeroMQ. These are the only agent processes that the quick run starts."""

import signal

import pytest

from scripts.cluster.lost_writes import judging_writes
from scripts.cluster.nodes import Cluster, running, together, wait_for
from scripts.cluster.sample import LUN_A, LUN_B, device, write_luns
from tests.cluster.agents import QUICK


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """Two nodes with simulated hosts. Both LUNs were added on n1."""
    cluster = Cluster(tmp_path_factory.mktemp("job"), 2, relayed=True, settings=QUICK)
    for node in cluster.nodes:
        write_luns(node)
    with running(cluster):
        for wwid, alias in ((LUN_A, "vmpool-a"), (LUN_B, "vmpool-b")):
            cluster.nodes[0].run("lun", "add", wwid, "--alias", alias)
        together(*cluster.nodes)
        wait_for("n2 has both LUNs", lambda: options(cluster.nodes[1], LUN_B))
        yield cluster


def options(node, wwid):
    return node.get(f"/v1/config/wwids/{wwid}")["options"]


def conflicts(node):
    return [conflict["key"] for conflict in node.get("/v1/conflicts")["conflicts"]]


def wait_until_applied(node, line):
    """Wait until the node's drop-in has this line, and its multipathd has read it."""

    def is_applied():
        texts = (node.etc / "conf.d/90-pathmesh.conf").read_text(), node.ask_host("show config")
        return all(line in text.replace('"', "").partition("multipaths {")[2] for text in texts)

    wait_for(f"{node.name} applies {line}", is_applied, 60)


def test_a_change_is_applied_on_another_node(cluster):
    n1, n2 = cluster.nodes
    n1.run("lun", "set", "vmpool-a", "no-path-retry=11")
    wait_until_applied(n2, "no_path_retry 11")


def test_a_conflict_is_detected_and_resolved(cluster):
    n1, n2 = cluster.nodes
    key = f"wwid/{LUN_B}"
    cluster.partition([n1], [n2])
    n1.run("lun", "set", "vmpool-b", "no-path-retry=18")
    n2.run("lun", "set", "vmpool-b", "no-path-retry=24")
    cluster.heal()
    wait_for("both nodes see the conflict", lambda: conflicts(n1) == conflicts(n2) == [key], 60)

    # Keep the version that does not apply during the conflict, so that the resolution must change both hosts.
    versions = n2.get("/v1/conflicts")["conflicts"][0]["siblings"]
    ((number, kept),) = [(number, version) for number, version in enumerate(versions, 1) if not version["winner"]]
    n2.run("resolve", key, "--take", str(number))
    wait_for("the conflict has ended", lambda: conflicts(n1) == conflicts(n2) == [], 60)
    for node in cluster.nodes:
        wait_until_applied(node, "no_path_retry " + kept["value"]["no-path-retry"])


def test_a_restart_loses_nothing(cluster):
    n1, n2 = cluster.nodes
    cluster.partition([n1], [n2])  # The change exists only in the database of n2.
    n2.run("lun", "set", "vmpool-a", "comment=before the crash")
    before = n2.get("/v1/config")
    n2.stop("agent", signal.SIGKILL)
    n2.start_agent()
    with judging_writes():
        assert n2.get("/v1/config") == before
    cluster.heal()
    with judging_writes():
        wait_for("n1 receives the change", lambda: options(n1, LUN_A).get("comment") == "before the crash", 60)


def test_the_socket_answers_the_matrix_and_the_dump(cluster):
    n1, n2 = cluster.nodes
    n2.ask_host(f"fail path {device(0, 1)}")

    def states():
        rows = n1.get("/v1/matrix?kind=multipath.map")["resources"]
        return {row["id"]: {name: cell["state"] for name, cell in row["nodes"].items()} for row in rows}

    expected = {LUN_A: {"n1": "healthy", "n2": "degraded"}, LUN_B: {"n1": "healthy", "n2": "healthy"}}
    wait_for("the matrix of n1 shows the failed path of n2", lambda: states() == expected, 60)
    maps = {node["node"]: node["maps"] for node in n1.get("/v1/dump?sections=all")["maps"]["nodes"]}
    assert [entry["wwid"] for entry in maps["n2"] if entry["failed_paths"]] == [LUN_A]
