"""Read and write permissions of socket clients, based on the peer credentials that the kernel reports."""

import grp
import json
import os
import shutil
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from agent.api.app import OPERATIONS
from agent.api.routes import Access
from agent.base.access.clients import Client, may_write, peer_credentials
from agent.base.access.name_service import LOOKUP_CACHE_SECONDS, NameService
from agent.base.statedir.bootstrap import init_cluster
from scripts.cluster.patience import patient
from scripts.cluster.ports import free_ports
from tests.support.nodes import LiveNode, make_settings

NOBODY = 65534
ADMINS = grp.getgrgid(1).gr_name

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can switch to another user")

CLIENT_SCRIPT = """
import json, os, socket, sys
uid, groups = json.loads(sys.argv[3])
os.setgroups(groups)
os.setgid(uid)
os.setuid(uid)
answers = []
for method, target in json.loads(sys.argv[2]):
    with socket.socket(socket.AF_UNIX) as s:
        try:
            s.connect(sys.argv[1])
        except OSError as fault:
            answers.append(type(fault).__name__)
            continue
        s.sendall(f"{method} {target} HTTP/1.1\\r\\nHost: x\\r\\nContent-Length: 0\\r\\nConnection: close\\r\\n\\r\\n".encode())
        answer = b""
        while chunk := s.recv(65536):
            answer += chunk
        head, _, body = answer.partition(b"\\r\\n\\r\\n")
        answers.append([int(head.split()[1]), json.loads(body or b"null")])
print(json.dumps(answers))
"""


@pytest.fixture(scope="module")
def open_node() -> Iterator[Any]:
    """Run a node whose socket and directory are accessible to all users."""
    directory = Path(tempfile.mkdtemp(prefix="pathmesh-access-"))
    directory.chmod(0o755)
    api = {"mode": 0o666, "group": ADMINS, "admin_group": ADMINS}
    settings = make_settings(directory, api=api, web={"listen": f"127.0.0.1:{free_ports(1)[0]}"})
    init_cluster(settings, "n1", "san")
    try:
        with LiveNode(settings) as node:
            yield node
    finally:
        shutil.rmtree(directory)


def request_as(node: Any, uid: int, groups: list[int], *requests: tuple[str, str]) -> Any:
    """Send the requests from a process with this UID and these groups, and return the responses."""
    command = [sys.executable, "-I", "-c", CLIENT_SCRIPT, str(node.settings.api.socket), json.dumps(requests), json.dumps([uid, groups])]
    done = subprocess.run(command, capture_output=True, text=True, timeout=patient(30), check=True)
    return json.loads(done.stdout)


def test_other_users_can_read_but_not_write(open_node: Any) -> None:
    before = open_node.digest()
    writes = [(o.method, o.path) for o in OPERATIONS if o.access is Access.WRITE]
    reads = [("GET", "/v1/status"), ("GET", "/v1/config"), ("HEAD", "/readyz")]
    answers = request_as(open_node, NOBODY, [], *writes, *reads)
    for status, body in answers[: len(writes)]:
        assert status == 403 and body["code"] == "forbidden" and str(NOBODY) in body["detail"] and ADMINS in body["hint"]
    assert [status for status, _ in answers[len(writes) :]] == [200, 200, 200]
    assert open_node.digest() == before


def test_members_of_the_admin_group_write(open_node: Any) -> None:
    [[status, body]] = request_as(open_node, NOBODY, [1], ("POST", "/v1/members/tokens"))
    assert status == 200 and body["token"].startswith("pmj1.")


def test_a_reader_gets_a_web_login_link(open_node: Any) -> None:
    [[status, body], *_] = request_as(open_node, NOBODY, [], ("POST", "/v1/web/links"))
    assert status == 200 and body["url"].startswith(f"http://{open_node.settings.web.listen}/login#")


def test_the_socket_mode_controls_read_access(open_node: Any) -> None:
    socket_path = open_node.settings.api.socket
    assert socket_path.stat().st_gid == 1
    socket_path.chmod(0o660)
    try:
        assert request_as(open_node, NOBODY, [], ("GET", "/v1/status")) == ["PermissionError"]
        [[status, _]] = request_as(open_node, NOBODY, [1], ("GET", "/v1/status"))
        assert status == 200
    finally:
        socket_path.chmod(0o666)


def test_the_kernel_reports_pid_uid_and_groups() -> None:
    here, there = socket.socketpair()
    with here, there:
        assert peer_credentials(here) == Client(os.getpid(), os.getuid(), frozenset({os.getgid(), *os.getgroups()}))


@pytest.mark.anyio
async def test_a_hanging_name_service_blocks_web_sessions_but_not_socket_clients(
    hanging: Any, unavailable: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    now = 0.0
    monkeypatch.setattr("agent.base.access.name_service.host_name_service", NameService(lambda: now))
    member, other = Client(1, NOBODY, frozenset({1})), Client(1, NOBODY, frozenset({2}))
    assert await may_write(member, ADMINS) and not await may_write(other, ADMINS)
    now += LOOKUP_CACHE_SECONDS
    monkeypatch.setattr("agent.base.access.name_service.LOOKUP_TIMEOUT_SECONDS", 0.05)
    for name in ("group_id", "groups_of"):
        monkeypatch.setattr(f"agent.base.access.name_service.{name}", hanging)
    assert await may_write(member, ADMINS) and not await may_write(other, ADMINS), "the last known ID is used"
    assert await may_write(Client(1, 0, frozenset()), "other") and await may_write(Client(1, 0, frozenset(), "web"), "other")
    await unavailable(may_write(replace(member, session="web"), ADMINS))
    await unavailable(may_write(member, "other"))


def test_a_node_whose_name_service_hangs_answers(open_node: Any, hanging: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("agent.base.access.name_service.host_name_service", NameService())
    monkeypatch.setattr("agent.base.access.name_service.LOOKUP_TIMEOUT_SECONDS", 0.05)
    for name in ("user_name", "group_id", "groups_of"):
        monkeypatch.setattr(f"agent.base.access.name_service.{name}", hanging)
    me, write = request_as(open_node, NOBODY, [1], ("GET", "/v1/whoami"), ("POST", "/v1/members/tokens"))
    assert me[0] == 200 and me[1]["user"] == str(NOBODY) and me[1]["may_write"] is None
    assert write[0] == 503 and write[1]["code"] == "names-unavailable"
    [[status, root]] = request_as(open_node, 0, [0], ("GET", "/v1/whoami"))
    assert status == 200 and root["user"] == "0" and root["may_write"] is True
