"""Stopping and starting the agents of the demo. The tour does so with real agents, which `sleep` replaces here."""

import os
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from agent.cli.errors import AgentUnreachable
from agent.demo import agents
from agent.demo.agents import View, views_agree
from agent.demo.control import Reply, answer_request, listening, send_request
from agent.demo.nodes import Cluster, Launcher, Node
from scripts.cluster.patience import patient
from store.errors import PathmeshError


class Demo:
    """Two stopped nodes, and the socket of their demo."""

    def __init__(self, directory, listener):
        self.directory, self.listener = directory, listener
        launcher = Launcher(("sh", "-c", "exec sleep 60"))
        self.cluster = Cluster([Node(name, directory / name, (0, 0, 0), launcher=launcher) for name in ("n1", "n2")])
        for node in self.cluster.nodes:
            node.prepare()

    def ask(self, action, *names):
        with ThreadPoolExecutor(1) as client:
            reply = client.submit(send_request, self.directory, action, names)
            answer_request(self.listener, self.cluster)
            return reply.result()


@pytest.fixture
def demo():
    with tempfile.TemporaryDirectory() as name, listening(Path(name)) as listener:  # pytest's own directories are too long for sockets
        listener.settimeout(patient(30))
        demo = Demo(Path(name), listener)
        yield demo
        demo.cluster.stop()


def test_only_the_named_agents_change_and_a_repetition_changes_nothing(demo):
    assert demo.ask("start", "n1", "n2", "n2") == Reply(["n1", "n2"], ["n1", "n2"])
    first, second = (node.agent for node in demo.cluster.nodes)
    assert demo.ask("start", "n1") == Reply([], ["n1", "n2"])
    assert demo.ask("stop", "n2") == Reply(["n2"], ["n1"])
    assert demo.ask("stop", "n2") == Reply([], ["n1"])
    assert first.poll() is None and second.poll() is not None


def test_an_agent_that_has_crashed_counts_as_stopped_and_ends_with_the_demo_after_a_restart(demo):
    node = demo.cluster.nodes[0]
    demo.ask("start", "n1")
    node.agent.kill()
    node.agent.wait()
    assert demo.ask("stop", "n1") == Reply([], [])
    assert demo.ask("start", "n1") == Reply(["n1"], ["n1"])
    restarted = node.agent
    demo.cluster.stop()
    assert restarted.poll() is not None


def test_another_user_cannot_start_or_stop_an_agent(demo, monkeypatch):
    other_user = os.geteuid() + 1
    monkeypatch.setattr(os, "geteuid", lambda: other_user)
    with pytest.raises(AgentUnreachable, match="does not reply"):
        demo.ask("start", "n1")
    assert demo.cluster.nodes[0].agent is None


def test_a_repeated_stop_is_reported(demo, monkeypatch):
    monkeypatch.setattr(agents, "send_request", lambda *_: Reply(["n2"], []))
    assert agents.stop_agents(demo.directory, ["n1", "n2"]) == ["stopped: n2", "already stopped: n1"]


def test_an_agent_that_exits_at_its_start_is_reported(demo, monkeypatch):
    monkeypatch.setattr(agents, "send_request", lambda *_: Reply(["n2"], []))
    with pytest.raises(PathmeshError, match="the agent of n2 has exited"):
        agents.start_agents(demo.directory, ["n2"])


BOTH_ONLINE = {"n1": "online", "n2": "online"}
N2_OFFLINE = {"n1": "online", "n2": "offline"}


@pytest.mark.parametrize(
    ("views", "agree"),
    [
        pytest.param({"n1": View(BOTH_ONLINE, 1)}, False, id="stop not noticed"),
        pytest.param({"n1": View(N2_OFFLINE, 1)}, True, id="stop noticed"),
        pytest.param({"n1": View(N2_OFFLINE, 1), "n2": View(BOTH_ONLINE, 1)}, False, id="start not noticed"),
        pytest.param({"n1": View(BOTH_ONLINE, 2), "n2": View(BOTH_ONLINE, 1)}, False, id="a change is missing"),
        pytest.param({"n1": View(BOTH_ONLINE, 2), "n2": View(BOTH_ONLINE, 2)}, True, id="caught up"),
        pytest.param({"n1": View({"n1": "online"}, 2), "n2": View({"n1": "offline", "n2": "online"}, 1)}, True, id="retired"),
        pytest.param({"n2": View({"n1": "online"}, 1)}, True, id="left"),
    ],
)
def test_the_commands_wait_until_the_views_agree(views, agree):
    assert views_agree(views) is agree
