"""Connection quotas on the local socket: no user can lock out another, and a refusal gives the reason."""

import asyncio
import grp
import json
from collections.abc import Iterator
from contextlib import ExitStack, closing
from http.client import HTTPResponse
from typing import Any

import pytest

from agent.api import connections
from agent.base.access import clients
from agent.base.statedir.bootstrap import init_cluster
from scripts.cluster.client import Client
from scripts.cluster.nodes import wait_for
from store.limits import limit
from tests.support.nodes import LiveNode, make_settings

ROOT = clients.Client(1, 0, frozenset())
WRITER = clients.Client(1, 70_000, frozenset({1}))
READERS = [clients.Client(1, uid, frozenset()) for uid in range(70_001, 70_011)]
STREAM = {"accept": "text/event-stream"}


class Users:
    """Opens connections as arbitrary users, one at a time, and keeps them open."""

    def __init__(self, node: Any) -> None:
        self.node = node
        self.gate = node.server.config.http.gate
        self.now = ROOT
        self.exit_stack = ExitStack()

    def connect(self, who: clients.Client) -> Client:
        self.now = who
        return self.exit_stack.enter_context(closing(Client(self.node.settings.api.socket)))

    def get(self, who: clients.Client, path: str = "/healthz") -> HTTPResponse:
        client = self.connect(who)
        client.request("GET", path, headers=STREAM)
        return self.exit_stack.enter_context(client.getresponse())

    def exhaust_quota(self, who: clients.Client, path: str) -> tuple[int, Any]:
        for taken in range(limit("api_clients") + 1):
            if (answer := self.get(who, path)).status == 503:
                return taken, json.load(answer)
        raise AssertionError("never refused")


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    settings = make_settings(tmp_path_factory.mktemp("users"), api={"admin_group": grp.getgrgid(1).gr_name})
    init_cluster(settings, "n1", "san")
    with LiveNode(settings) as running:
        yield running


@pytest.fixture
def users(node: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Users]:
    made = Users(node)
    monkeypatch.setattr(connections, "peer_credentials", lambda _: made.now)
    with made.exit_stack:
        yield made
    wait_for("all slots are free", lambda: not node.call(lambda: made.gate.quota.in_use or made.gate.refused or node.node.events.streams))


@pytest.mark.parametrize(
    ("path", "bound", "code"), [("/healthz", "api_clients", "too-many-clients"), ("/v1/events", "event_streams", "too-many-streams")]
)
def test_no_user_can_lock_out_others(users: Users, path: str, bound: str, code: str) -> None:
    found = [users.exhaust_quota(who, path) for who in (*READERS, WRITER)]
    taken = [count for count, _ in found]
    assert taken[:2] == [limit(bound) // 2, limit(bound) // 4] and taken[-2:] == [0, limit(bound) // 2]
    assert all(refusal["code"] == code and "uid 700" in refusal["detail"] and refusal["hint"] for _, refusal in found)
    assert users.connect(ROOT).ask("POST", "/v1/members/tokens").status == 200
    assert users.get(ROOT, path).status == 200


def test_root_has_a_limit_too(users: Users) -> None:
    taken, refusal = users.exhaust_quota(ROOT, "/healthz")
    assert taken == limit("api_clients") and "by uid 0" in refusal["detail"] and refusal["hint"]


def test_lingering_refused_clients_are_limited(users: Users) -> None:
    users.exhaust_quota(READERS[0], "/healthz")
    for _ in range(3 * limit("api_refused")):
        assert users.get(READERS[0]).status == 503
    most = limit("api_clients") // 2 + limit("api_refused")
    wait_for("the oldest are closed", lambda: len(users.node.server.server_state.connections) <= most, 5)


def test_a_request_keeps_its_slot_after_its_client_disconnects(users: Users, monkeypatch: pytest.MonkeyPatch) -> None:
    done, state = asyncio.Event(), users.node.server.server_state
    monkeypatch.setattr(users.node.node.host, "render", done.wait)
    client = users.connect(READERS[0])
    client.request("GET", "/v1/render")
    wait_for("the request is running", lambda: len(state.tasks))
    client.close()
    wait_for("the client has disconnected", lambda: not state.connections)
    taken = users.node.call(lambda: users.gate.quota.in_use)
    users.node.call(done.set)
    assert taken == 1
