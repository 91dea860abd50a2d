"""Acceptances that clear an error or a warning, tested from the command line against a running agent."""

import contextlib
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from agent.base.statedir.bootstrap import init_cluster
from scripts.cluster.nodes import wait_for
from tests.support.nodes import LiveNode, make_settings

WWID = "3624a9370e92ace0b12e941bf000cb4d5"
GIB = 2**30


def luns(gib: int = 64, serials: str = "AA", priority: int = 50) -> str:
    """Return the simulated host's file for one ALUA LUN with a path for each letter of `serials`."""
    text = ""
    for serial in dict.fromkeys(serials):
        text += f'[[lun]]\nwwid = "{WWID}"\nvendor = "LAB"\nproduct = "DISK"\nserial = "{serial}"\nsize_bytes = {gib * GIB}\n'
        text += 'hwhandler = "1 alua"\n'
        for port in (port for port, own in zip("ab", serials, strict=True) if own == serial):
            text += f'[[lun.path]]\ndev = "sd{port}"\nhost_wwpn = "0x{port}"\ntarget_wwpn = "0x5{port}"\nprio = {priority}\n'
            text += f'hcil = "{ord(port)}:0:0:1"\n'
    return text


class Agent:
    """A running agent and its command line."""

    def __init__(self, node: Any, run: Callable[..., Any]) -> None:
        self.node = node
        self._run = run

    def run(self, line: str, status: int = 0) -> str:
        done = self._run(*line.split())
        assert done.exit_code == status, done.stderr
        return str(done.stdout + done.stderr)

    def wait_for_problems(self, *codes: str) -> None:
        def reached() -> bool:
            lun = self.node.get(f"/v1/luns/{WWID}")
            return lun["state"] in ("healthy", "degraded", "failed") and tuple(found["code"] for found in lun["findings"]) == codes

        wait_for(f"the LUN's problems are {codes}", reached, 20)


@pytest.fixture
def started(tmp_path: Path, run: Any) -> Callable[[str], contextlib.AbstractContextManager[Agent]]:
    """Return a function that starts the same node, each time on a host with the given LUN file."""
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")

    @contextlib.contextmanager
    def start(lun_file: str) -> Iterator[Agent]:
        with LiveNode(settings, luns=lun_file) as node:
            agent = Agent(node, lambda *words: run("--socket", str(settings.api.socket), *words))
            if not node.get("/v1/config/wwids")["wwids"]:
                agent.run("defaults set learn-window=0")
                agent.run(f"lun add {WWID} --alias pool")
            yield agent

    return start


def test_a_lun_that_shrank_during_a_restart_is_an_error_until_its_size_is_accepted(started: Any) -> None:
    with started(luns(64)) as agent:
        agent.wait_for_problems()
        assert "is not reported as shrunk" in agent.run("lun accept-size pool", status=1)
    with started(luns(40)) as agent:
        agent.wait_for_problems("lun-shrunk")
        assert "resize map" not in agent.run("status")
        agent.run("lun accept pool")
        wait_for("the paths are accepted", lambda: agent.node.get(f"/v1/luns/{WWID}")["nodes"]["n1"]["acked"])
        assert "40" in agent.run("lun accept-size pool --dry-run")
        assert agent.node.ask("POST", "/v1/luns/pool/accept-size", {"size_bytes": GIB}).json["code"] == "accept-changed"
        agent.wait_for_problems("lun-shrunk")
        agent.run("lun accept-size pool")
        agent.wait_for_problems()


def test_a_confirmed_disk_is_healthy_until_it_reports_a_new_serial_number(started: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    with started(luns(serials="AB")) as agent:
        agent.wait_for_problems("merged-luns")
        other = {"shown": {"serials": ["A"], "products": ["DISK"]}}
        assert agent.node.ask("POST", "/v1/luns/pool/confirm-disk", other).json["code"] == "accept-changed"
        with monkeypatch.context() as patch:
            patch.setattr(agent.node.node.view.config, "level", 3)
            assert "requires level 4" in agent.run("lun confirm-disk pool", status=1)
        assert agent.node.get("/v1/dump")["acks"] == {}
        agent.run("lun confirm-disk pool")
        agent.wait_for_problems()
    with started(luns(serials="AC")) as agent:
        agent.wait_for_problems("merged-luns")


def test_accepting_non_optimized_paths_ends_the_warning(started: Any) -> None:
    with started(luns()) as agent:
        agent.wait_for_problems()
        agent.run("lun accept pool")
    with started(luns(priority=10)) as agent:
        agent.wait_for_problems("no-optimized")  # the earlier acceptance covered optimized paths
        agent.run("lun accept pool")
        agent.wait_for_problems()
        agent.run("lun accept pool --reason again")
        wait_for("it is accepted again", lambda: agent.node.get(f"/v1/luns/{WWID}")["nodes"]["n1"]["acked"]["reason"] == "again")
        assert agent.node.get(f"/v1/luns/{WWID}")["findings"] == []


def test_the_size_of_a_lun_that_is_not_enabled_cannot_be_accepted(started: Any) -> None:
    with started(luns(64)) as agent:
        agent.run("lun set pool disable=1")
        assert "is disabled or not configured" in agent.run("lun accept-size pool", status=1)
