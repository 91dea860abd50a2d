"""A problem of a LUN that must stay visible on other nodes while an agent restarts, in virtual time."""

from collections.abc import Iterator

import pytest

from scripts.cluster.sample import LUN_A, write_luns
from tests.agent.cluster.san.setups.nodes import VirtualNode, VirtualNodes, virtual_nodes

pytestmark = pytest.mark.slow


@pytest.fixture
def cluster() -> Iterator[VirtualNodes]:
    with virtual_nodes(2) as cluster:
        for node in cluster.nodes:
            write_luns(node)
        with cluster.running():
            first = cluster.nodes[0]
            for words in ("defaults set learn-window=0", f"lun add {LUN_A} --alias pool nodes=n1,n2", "config rollout --wait 60"):
                first.run(*words.split())
            cluster.wait_for("the cluster is healthy", lambda: first.run("check", check=False).returncode == 0)
            yield cluster


def codes(node: VirtualNode) -> list[str]:
    return [found["code"] for found in node.get("/v1/status")["findings"]]


def test_a_shrunk_lun_stays_an_error_while_the_agent_that_saw_it_stops_and_starts(cluster: VirtualNodes) -> None:
    n1, n2 = cluster.nodes
    original = n2.luns.read_text()
    n2.luns.write_text(original.replace(f"size_bytes = {64 * 2**30}", f"size_bytes = {40 * 2**30}"))
    cluster.wait_for("it has shrunk", lambda: "lun-shrunk" in codes(n1))
    n2.ask_host("resize map pool")
    n2.stop()

    def still_at_risk_and(state: str) -> bool:
        status = n1.get("/v1/status")
        assert status["cluster_state"] == "failed" and "lun-shrunk" in [found["code"] for found in status["findings"]]
        return bool(status["luns"][0]["nodes"]["n2"]["state"] == state)

    cluster.wait_for("n2 is unreachable", lambda: still_at_risk_and("unknown"), 30, every=0.2)
    n2.start_agent()
    cluster.wait_for("n2 is back", lambda: still_at_risk_and("failed"), 30, every=0.2)
    n2.luns.write_text(original)
    cluster.wait_for("its size is back", lambda: "lun-shrunk" not in codes(n1))
