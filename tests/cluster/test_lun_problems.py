"""Problems of a LUN that must stay visible on other nodes, with two real agents."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from scripts.cluster.nodes import Cluster, Node, running, wait_for
from scripts.cluster.sample import LUN_A, LUN_B, path_id, write_luns
from tests.cluster.conftest import QUICK
from tests.cluster.test_monitoring import run

pytestmark = pytest.mark.slow


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[list[Node]]:
    cluster = Cluster(tmp_path, 2, settings=QUICK)
    for node in cluster.nodes:
        write_luns(node)
    with running(cluster):
        first = cluster.nodes[0]
        for words in ("defaults set learn-window=0", f"lun add {LUN_A} --alias pool nodes=n1,n2", "config rollout --wait 60"):
            assert run(first, words)[0] == 0
        wait_for("the cluster is healthy", lambda: run(first, "check")[0] == 0)
        yield cluster.nodes


def codes(node: Node) -> list[str]:
    return [found["code"] for found in node.get("/v1/status")["findings"]]


def test_a_flapping_path_is_a_named_warning_while_it_is_up(nodes: list[Node]) -> None:
    n1, n2 = nodes
    # The event log compares states in batches, so it can miss a state that the test does not wait for.
    wait_for("the LUN is logged as healthy", lambda: "LUN pool is healthy" in run(n1, "events")[1])
    for _ in range(3):
        n2.ask_host("fail path sda")
        wait_for("the failure is seen", lambda: "path-failed" in codes(n1))
        wait_for("an event names the path", lambda: f"{path_id(n2, 1)} (sda) failed" in run(n1, "events")[1])
        n2.ask_host("reinstate path sda")
        wait_for("the path is up", lambda: "path-failed" not in codes(n1))
    status, line = run(n1, "check")
    assert status == 1 and "flapping" in line
    for node, command in ((n1, "status"), (n1, "lun show pool"), (n2, "doctor")):
        assert f"path {path_id(n2, 1)} is flapping" in run(node, command)[1], command
    assert [float(line.split()[-1]) for line in run(n2, "metrics")[1].splitlines() if line.startswith("pathmesh_lun_status{")] == [1]


def test_a_shrunk_lun_stays_an_error_while_the_agent_that_saw_it_stops_and_starts(nodes: list[Node]) -> None:
    n1, n2 = nodes
    original = n2.luns.read_text()
    n2.luns.write_text(original.replace(f"size_bytes = {64 * 2**30}", f"size_bytes = {40 * 2**30}"))
    wait_for("it has shrunk", lambda: "lun-shrunk" in codes(n1))
    n2.ask_host("resize map pool")
    n2.stop()

    def still_at_risk_and(state: str) -> bool:
        status = n1.get("/v1/status")
        assert status["cluster_state"] == "failed" and "lun-shrunk" in [found["code"] for found in status["findings"]]
        return bool(status["luns"][0]["nodes"]["n2"]["state"] == state)

    wait_for("n2 is unreachable", lambda: still_at_risk_and("unknown"), 30)
    n2.start_agent()
    wait_for("n2 is back", lambda: still_at_risk_and("failed"), 30)
    n2.luns.write_text(original)
    wait_for("its size is back", lambda: "lun-shrunk" not in codes(n1))


def test_a_lun_in_use_through_one_path_is_named_until_the_use_ends(nodes: list[Node]) -> None:
    n1, n2 = nodes
    original, header = n2.luns.read_text(), f'wwid = "{LUN_B}"\n'
    users = 'direct = "sdd"\nmount = "/srv"\nvolume_group = "data"\nguest = [{id = 104, disk = "raw"}]\n'
    n2.luns.write_text(original.replace(header, header + users))
    wait_for("the use is reported", lambda: "path-used-directly" in codes(n1))
    message = f"{LUN_B} on n2: in use through sdd (mounted on /srv, opened by kvm 104, volume group data) without a map"
    wait_for("all users are named", lambda: message in run(n1, "check")[1])
    assert run(n1, "check")[0] == 1 and message in " ".join(run(n1, "status")[1].split())
    status, output = run(n1, f"check --lun {LUN_B}")
    assert status == 1 and message in output
    assert "in use through sdd" in " ".join(run(n1, f"lun show {LUN_B}")[1].split())
    document = n1.get("/v1/nodes")
    assert message in document["direct_use"][0]["message"]
    assert [disk["path"] for disk in document["nodes"][1]["direct_disks"]["disks"]] == [path_id(n2, 2)]
    wait_for("an event is logged", lambda: f"n2 uses {LUN_B} through one path" in run(n1, "events")[1])
    n2.luns.write_text(original)
    wait_for("the cluster is healthy", lambda: run(n1, "check")[0] == 0)
