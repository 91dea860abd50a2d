"""Fixtures that run the command line against a fake agent."""

import os
import re
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from click.testing import Result

from agent.cli.root import root
from scripts.cluster.patience import patient
from tests.agent.cli.fake_agent import FakeAgent
from tests.agent.cli.fake_server import FakeAgentServer, Handler
from tests.support.command_line import runner


@pytest.fixture
def fake_agent(tmp_path: Path) -> Iterator[FakeAgent]:
    path = str(tmp_path / "agent.sock")
    fake = FakeAgent(path)
    server = FakeAgentServer(path, type("BoundHandler", (Handler,), {"fake": fake}))
    thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.02})
    thread.start()
    yield fake
    server.shutdown()
    server.server_close()
    thread.join()


@pytest.fixture
def run(fake_agent: FakeAgent, checked_steps: None) -> Callable[..., Result]:
    """Run the command line in this process against the fake agent."""

    def invoke(*args: str, input: str | None = None, env: dict[str, str] | None = None) -> Result:
        environment = {"PATHMESH_SOCKET": fake_agent.socket, "PATHMESH_CONFIG": None, "NO_COLOR": None, **(env or {})}
        result = runner().invoke(root, args, input=input, env=environment, prog_name="pathmesh")
        if result.exception is not None and not isinstance(result.exception, SystemExit):
            raise result.exception
        return result

    return invoke


@pytest.fixture
def spawn(fake_agent: FakeAgent) -> Callable[..., "subprocess.CompletedProcess[str]"]:
    """Run the command line in a subprocess against the fake agent."""

    def start(*args: str, input: str | None = None) -> "subprocess.CompletedProcess[str]":
        environment = {k: v for k, v in os.environ.items() if not re.match(r"PATHMESH_|NO_COLOR", k)}
        environment["PATHMESH_SOCKET"] = fake_agent.socket
        command = [sys.executable, "-m", "agent.cli", *args]
        return subprocess.run(command, input=input, capture_output=True, text=True, env=environment, timeout=patient(30), check=False)

    return start
