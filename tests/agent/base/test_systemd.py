"""Integration with systemd: readiness notification and core dumps."""

import resource
import socket
from pathlib import Path

import pytest

from agent.base.systemd import notify
from scripts.cluster.nodes import Cluster, running
from scripts.cluster.patience import patient


@pytest.mark.parametrize("abstract", [False, True])
def test_the_state_is_sent(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, abstract: bool) -> None:
    address = f"@pathmesh-test-{tmp_path.name}" if abstract else str(tmp_path / "notify")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind("\0" + address[1:] if abstract else address)
        manager.settimeout(patient(5))
        monkeypatch.setenv("NOTIFY_SOCKET", address)
        notify("READY=1")
        notify("STOPPING=1")
        assert [manager.recv(100), manager.recv(100)] == [b"READY=1", b"STOPPING=1"]


@pytest.mark.parametrize("address", ["", "/nowhere/at/all", "relative", "x" * 200])
def test_a_missing_notify_socket_is_not_an_error(monkeypatch: pytest.MonkeyPatch, address: str) -> None:
    monkeypatch.setenv("NOTIFY_SOCKET", address)
    notify("READY=1")


def test_without_a_service_manager_nothing_is_sent(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("NOTIFY_SOCKET", raising=False)
    notify("READY=1")


@pytest.mark.slow
def test_the_agent_leaves_no_core_dump(tmp_path: Path) -> None:
    with running(Cluster(tmp_path, 1), hosts=False) as cluster:
        pid = cluster.nodes[0].agent.pid
        assert resource.prlimit(pid, resource.RLIMIT_CORE) == (0, 0)
        assert int(Path(f"/proc/{pid}/coredump_filter").read_text(), 16) == 0
