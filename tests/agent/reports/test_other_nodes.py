"""Faults of paths as the commands of other nodes report them, with complete agents in virtual time."""

import contextlib
from collections.abc import Iterator

import pytest

from agent.cluster.events.open_outages import REPORT_WAIT_SECONDS
from scripts.cluster.sample import LUN_A, LUN_B, path_id, write_luns
from tests.agent.cluster.san.setups.nodes import VirtualNode, VirtualNodes, virtual_nodes

pytestmark = pytest.mark.slow

SHARED_LUNS = (f"lun add {LUN_A} --alias pool-a", f"lun add {LUN_B} --alias pool-b", "storage add multipath san")


def run(node: VirtualNode, words: str) -> tuple[int, str]:
    result = node.run(*words.split(), check=False)
    return result.returncode, result.stdout + result.stderr


def codes(node: VirtualNode) -> list[str]:
    return [found["code"] for found in node.get("/v1/status")["findings"]]


@contextlib.contextmanager
def healthy_cluster(count: int, *commands: str) -> Iterator[VirtualNodes]:
    """Yield a cluster with the sample's LUNs that these commands have configured."""
    with virtual_nodes(count) as cluster:
        for node in cluster.nodes:
            write_luns(node)
        with cluster.running():
            for words in ("defaults set learn-window=0", *commands, "config rollout --wait 60"):
                cluster.nodes[0].run(*words.split())
            cluster.wait_for("the cluster is healthy", lambda: all(run(node, "check")[0] == 0 for node in cluster.nodes))
            yield cluster


@pytest.fixture
def cluster() -> Iterator[VirtualNodes]:
    with healthy_cluster(2, f"lun add {LUN_A} --alias pool nodes=n1,n2") as cluster:
        yield cluster


@pytest.fixture
def two() -> Iterator[VirtualNodes]:
    with healthy_cluster(2, *SHARED_LUNS) as cluster:
        yield cluster


@pytest.fixture
def three() -> Iterator[VirtualNodes]:
    with healthy_cluster(3, *SHARED_LUNS) as cluster:
        yield cluster


def test_a_flapping_path_is_a_named_warning_while_it_is_up(cluster: VirtualNodes) -> None:
    n1, n2 = cluster.nodes
    # The event log compares states in batches, so it can miss a state that the test does not wait for.
    cluster.wait_for("the LUN is logged as healthy", lambda: "LUN pool is healthy" in run(n1, "events")[1])
    for _ in range(3):
        n2.ask_host("fail path sda")
        cluster.wait_for("the failure is seen", lambda: "path-failed" in codes(n1))
        cluster.wait_for("an event names the path", lambda: f"{path_id(n2, 1)} (sda) failed" in run(n1, "events")[1])
        n2.ask_host("reinstate path sda")
        cluster.wait_for("the path is up", lambda: "path-failed" not in codes(n1))
    status, line = run(n1, "check")
    assert status == 1 and "flapping" in line
    for node, command in ((n1, "status"), (n1, "lun show pool"), (n2, "doctor")):
        assert f"path {path_id(n2, 1)} is flapping" in run(node, command)[1], command
    assert [float(line.split()[-1]) for line in run(n2, "metrics")[1].splitlines() if line.startswith("pathmesh_lun_status{")] == [1]


def test_a_lun_in_use_through_one_path_is_named_until_the_use_ends(cluster: VirtualNodes) -> None:
    n1, n2 = cluster.nodes
    original, header = n2.luns.read_text(), f'wwid = "{LUN_B}"\n'
    users = 'direct = "sdd"\nmount = "/srv"\nvolume_group = "data"\nguest = [{id = 104, disk = "raw"}]\n'
    n2.luns.write_text(original.replace(header, header + users))
    cluster.wait_for("the use is reported", lambda: "path-used-directly" in codes(n1))
    message = f"{LUN_B} on n2: in use through sdd (mounted on /srv, opened by kvm 104, volume group data) without a map"
    cluster.wait_for("all users are named", lambda: message in run(n1, "check")[1])
    assert run(n1, "check")[0] == 1 and message in " ".join(run(n1, "status")[1].split())
    status, output = run(n1, f"check --lun {LUN_B}")
    assert status == 1 and message in output
    assert "in use through sdd" in " ".join(run(n1, f"lun show {LUN_B}")[1].split())
    document = n1.get("/v1/nodes")
    assert message in document["direct_use"][0]["message"]
    assert [disk["path"] for disk in document["nodes"][1]["direct_disks"]["disks"]] == [path_id(n2, 2)]
    cluster.wait_for("an event is logged", lambda: f"n2 uses {LUN_B} through one path" in run(n1, "events")[1])
    n2.luns.write_text(original)
    cluster.wait_for("the cluster is healthy", lambda: run(n1, "check")[0] == 0)


def outage_events(node: VirtualNode) -> list[tuple[str, bool]]:
    events = node.get("/v1/events?limit=1000")["events"]
    return [(event["kind"], event["planned"]) for event in events if event["kind"].startswith("cause-")]


def change_port(nodes: list[VirtualNode], verb: str) -> None:
    for node in nodes:
        node.ask_host(f"{verb} path sda")
        node.ask_host(f"{verb} path sdc")


def test_a_planned_outage_begins_once_and_ends_although_the_agent_restarts(two: VirtualNodes) -> None:
    n1 = two.nodes[0]
    two.wait(REPORT_WAIT_SECONDS)
    assert run(n1, "san maintenance 50:01:43:80:24:2b:01:01 on --even-if-unsafe")[0] == 0
    change_port(two.nodes, "fail")
    two.wait_for("the outage is logged", lambda: outage_events(n1))
    n1.stop()
    n1.start_agent()
    two.wait(2 * REPORT_WAIT_SECONDS)
    assert outage_events(n1) == [("cause-began", True)]
    n1.stop()
    change_port(two.nodes, "reinstate")
    n1.start_agent()
    two.wait(2 * REPORT_WAIT_SECONDS)
    assert outage_events(n1) == [("cause-began", True), ("cause-ended", True)]


def test_a_restarted_agent_does_not_end_an_outage_before_the_other_nodes_have_reported(three: VirtualNodes) -> None:
    n1, *others = three.nodes
    three.wait(REPORT_WAIT_SECONDS)
    change_port(three.nodes, "fail")
    three.wait_for("the outage is logged", lambda: outage_events(n1))
    for node in three.nodes:
        node.stop()
    change_port([n1], "reinstate")
    n1.start_agent()
    three.wait(REPORT_WAIT_SECONDS / 3)
    for node in others:
        node.start_agent()
    three.wait(2 * REPORT_WAIT_SECONDS)
    assert outage_events(n1) == [("cause-began", False)]


def test_the_maintenance_of_a_node_does_not_end_the_outage_of_its_port(two: VirtualNodes) -> None:
    n1, n2 = two.nodes
    two.wait(REPORT_WAIT_SECONDS)
    change_port([n2], "fail")
    two.wait_for("the outage is logged", lambda: outage_events(n1))
    assert run(n1, "node maintenance n2 on")[0] == 0
    two.wait(REPORT_WAIT_SECONDS)
    assert outage_events(n1) == [("cause-began", False)]
    change_port([n2], "reinstate")
    two.wait_for("the outage ends", lambda: outage_events(n1)[1:] == [("cause-ended", False)])


def test_a_dead_array_port_is_one_event_and_can_be_put_into_maintenance(three: VirtualNodes) -> None:
    nodes = three.nodes
    n1, port = nodes[0], "50014380242b0101"

    def change_paths(verb: str, awaited: str) -> None:
        for node in nodes:
            node.ask_host(f"{verb} path sda")
            node.ask_host(f"{verb} path sdc")
        three.wait_for(awaited, lambda: awaited in run(n1, "events")[1])

    # The event log compares states in batches. It logs a failed path only if it has seen that path working.
    for alias in ("pool-a", "pool-b"):
        three.wait_for("the LUN is logged as healthy", lambda alias=alias: f"LUN {alias} is healthy" in run(n1, "events -v")[1])
    change_paths("fail", f"All 6 paths to array port {port}")
    assert f"WARNING - All 6 paths to array port {port}" in run(n1, "check")[1]
    assert run(n1, "events -v")[1].count("path-failed  ") == 6 > run(n1, "events")[1].count("path-failed  ")
    assert run(n1, "san maintenance 50:01:43:80:24:2b:01:01 on --even-if-unsafe --expires 1h")[0] == 0
    three.wait_for("the check is OK on another node", lambda: run(nodes[1], "check")[0] == 0)
    assert "(maintenance)" in run(n1, "san ls")[1]
    assert run(n1, f"san maintenance {port} off")[0] == 0
    assert run(n1, "check")[0] == 1
    change_paths("reinstate", "cause-ended")
    assert [run(n1, "events")[1].count(kind) for kind in ("cause-began", "cause-ended")] == [1, 1]
