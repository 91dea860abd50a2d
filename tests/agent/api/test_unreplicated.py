"""The warning about a write on a node that reaches none of its peers."""

import contextlib
import json
import tempfile
from pathlib import Path
from types import SimpleNamespace

import pytest

from agent.api.unreplicated import is_isolated
from gossip.peers.failure_detector import PeerStatus
from tests.agent.cluster.san.setups.cluster import VirtualCluster

WARNING = "no other node has this change yet"


@contextlib.contextmanager
def running(nodes):
    with tempfile.TemporaryDirectory(prefix="san-") as directory:
        cluster = VirtualCluster(Path(directory), nodes)
        for number in range(nodes):
            (cluster.directory / f"n{number + 1}/luns.toml").touch()
        with cluster.running():
            cluster.wait(5)
            yield cluster


@pytest.mark.parametrize(
    ("connected", "status", "isolated"),
    [
        pytest.param(True, PeerStatus.ONLINE, False, id="reachable"),
        pytest.param(False, PeerStatus.ONLINE, True, id="the peer has just stopped"),
        pytest.param(True, PeerStatus.OFFLINE, True, id="the network drops packets"),
    ],
)
def test_a_peer_counts_only_if_it_is_connected_and_answers(connected, status, isolated):
    me, peer = SimpleNamespace(name="n1"), SimpleNamespace(name="n2")
    engine = SimpleNamespace(
        identity=me,
        replica=SimpleNamespace(registry=SimpleNamespace(active=[me, peer])),
        connected=lambda _: connected,
        failure_detector=SimpleNamespace(status=lambda _: status),
    )
    assert is_isolated(engine) is isolated


@pytest.mark.slow
def test_only_a_saved_write_without_any_peer_warns():
    with running(3) as cluster:
        cluster.stop("n3", "agent")
        cluster.wait(10)
        assert WARNING not in cluster.run("defaults", "set", "no-path-retry=5").stderr
        cluster.isolate("n1")
        cluster.wait(10)
        write = ("defaults", "set", "no-path-retry=6")
        assert WARNING not in cluster.run(*write, "--dry-run").stderr
        saved = cluster.run(*write, "--json")
        assert json.loads(saved.stdout)["edit"] and saved.stderr.count(WARNING) == 1
        assert WARNING not in cluster.run(*write).stderr
        assert WARNING in cluster.run("node", "retire", "n3").stderr


@pytest.mark.slow
def test_a_cluster_of_one_does_not_warn():
    with running(2) as cluster:
        cluster.stop("n2", "agent")
        cluster.wait(10)
        cluster.run("node", "retire", "n2")
        result = cluster.run("defaults", "set", "no-path-retry=5")
        assert "changed defaults" in result.stderr and WARNING not in result.stderr
