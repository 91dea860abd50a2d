"""A process of the demo that exits is reported immediately, with its output."""

import pytest

from agent.demo.nodes import Cluster, Launcher, Node, NotReached


@pytest.fixture
def node(tmp_path):
    return Node("n1", tmp_path, (0, 0, 0), launcher=Launcher(("sh", "-c", "echo no module named agent >&2; exit 3")))


def test_a_dead_host_ends_the_start(node):
    cluster = Cluster([node])
    for wait in (cluster.start, cluster.wait_online):
        with pytest.raises(NotReached, match="n1's host ended with 3: no module named agent"):
            wait()


def test_a_dead_agent_ends_the_wait_for_the_cluster(node):
    node.start_agent(wait=False)
    with pytest.raises(NotReached, match="n1's agent ended with 3: no module named agent"):
        Cluster([node]).wait_online(10)


def test_a_later_exit_is_reported_once(node, capsys):
    node.start_agent(wait=False)
    node.agent.wait()
    cluster = Cluster([node])
    cluster.report_exits()
    cluster.report_exits()
    assert capsys.readouterr().err.strip() == "n1's agent ended with 3: no module named agent"
