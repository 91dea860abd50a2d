"""Forked `pathmesh` processes behave like new ones, and never stand in for other code."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from agent.demo.nodes import Launcher
from scripts.cluster import fork_client
from scripts.cluster.forked import ForkedProcess, ForkingLauncher
from scripts.cluster.nodes import PATHMESH, Cluster, wait_for
from scripts.cluster.patience import patient

pytestmark = pytest.mark.slow


@pytest.fixture
def node(tmp_path):
    cluster = Cluster(tmp_path, 1)
    yield cluster.nodes[0]
    cluster.stop()


def test_a_command_has_the_same_input_output_and_status(node):
    forked = node.run("join", "-", stdin="no token", check=False)
    node.launcher = Launcher((str(PATHMESH),))
    new = node.run("join", "-", stdin="no token", check=False)
    assert forked.returncode != 0 and "token" in forked.stderr
    assert (forked.returncode, forked.stdout, forked.stderr) == (new.returncode, new.stdout, new.stderr)


@pytest.mark.parametrize(("number", "status"), [(signal.SIGTERM, 0), (signal.SIGKILL, -signal.SIGKILL)])
def test_an_agent_receives_signals_and_reports_its_status(node, number, status):
    node.run("init")
    node.start_agent()
    assert isinstance(node.agent, ForkedProcess)
    with pytest.raises(subprocess.TimeoutExpired):
        node.agent.wait(0.01)
    assert node.stop("agent", number) == status


def test_an_agent_ends_with_its_client(node):
    node.run("init")
    node.start_agent()
    agent, node.agent = node.agent, None
    agent._channel.close()
    wait_for("the agent is gone", lambda: not Path(f"/proc/{agent.pid}").exists())


def test_a_shell_gets_the_output_and_the_status_of_a_forked_command(node):
    variables, descriptor = ForkingLauncher.server.share()
    command = [PATHMESH, "--config", node.directory / "pathmesh.toml", "join", "-"]
    options = {"input": "no token", "capture_output": True, "text": True, "timeout": patient(60)}
    forked = subprocess.run(
        [sys.executable, "-IS", fork_client.__file__, *command], env=os.environ | variables, pass_fds=[descriptor], **options
    )
    direct = node.run("join", "-", stdin="no token", check=False)
    assert forked.returncode != 0 and "token" in forked.stderr
    assert (forked.returncode, forked.stdout, forked.stderr) == (direct.returncode, direct.stdout, direct.stderr)


def test_other_code_on_the_python_path_is_really_run(node, tmp_path, monkeypatch):
    (tmp_path / "other/agent").mkdir(parents=True)
    (tmp_path / "other/agent/__init__.py").write_text("raise SystemExit(42)")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path / "other"), prepend=os.pathsep)
    assert node.run("init", check=False).returncode == 42
    node.start_agent(wait=False)
    assert node.agent.wait(patient(60)) == 42
