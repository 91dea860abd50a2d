"""The startup gate: which requests wait for missed edits after a start, and for how long."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from agent.api import startup_gate
from agent.api.startup_gate import StartupGate
from agent.base.statedir.bootstrap import init_cluster
from gossip.engine import Engine
from scripts.cluster.client import Answer, Client
from scripts.cluster.nodes import wait_for
from scripts.cluster.patience import patient
from tests.support.nodes import LiveNode, make_settings, plant

A = "3624a9370e92ace0b12e941bf000cb4d5"


@pytest.mark.anyio
@pytest.mark.parametrize("end", [{"caught_up": True}, {"now": 2.0}])
async def test_the_gate_opens_permanently(end: dict[str, Any], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(startup_gate, "MAX_CATCH_UP_SECONDS", 2)
    state: dict[str, Any] = {"caught_up": False, "now": 0.0}
    start = StartupGate(lambda: state["caught_up"], lambda: state["now"])
    state["now"] = 1.9
    waiting = asyncio.create_task(start.wait())
    await asyncio.sleep(0)
    assert not waiting.done()
    state.update(end)
    await asyncio.wait_for(waiting, patient(10))
    state["caught_up"] = False
    await asyncio.wait_for(start.wait(), patient(10))


def test_the_only_member_is_caught_up(lone: Any) -> None:
    assert lone.get("/readyz")["caught_up"] is True


@pytest.mark.parametrize("heard", [True, False])
def test_readiness_digests_and_writes_wait_and_the_status_does_not(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, heard: bool) -> None:
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    plant(settings, {"n2": {f"wwid/{A}": {}}})
    monkeypatch.setattr(startup_gate, "MAX_CATCH_UP_SECONDS", 600)

    def ask(*request: Any) -> Answer:
        with closing(Client(settings.api.socket)) as client:
            return client.ask(*request)

    with LiveNode(settings) as node, ThreadPoolExecutor(3) as pool:
        requests = [("GET", "/readyz"), ("GET", "/v1/config"), ("PUT", "/v1/members/n2/maintenance", {"on": True})]
        ready, read, written = asked = [pool.submit(ask, *request) for request in requests]
        wait_for("all wait", lambda: len(node.server.server_state.tasks) == 3)
        assert node.get("/healthz") and node.get("/v1/status")
        node.run(node.node.writer.record({f"wwid/{A}": {"alias": "missed"}}))
        assert not any(each.done() for each in asked)
        if heard:
            monkeypatch.setattr(Engine, "caught_up", True)
        else:
            monkeypatch.setattr(startup_gate, "MAX_CATCH_UP_SECONDS", 0)
        assert ready.result().status == 200 and ready.result().json == {"ready": True, "node": "n1", "caught_up": heard}
        assert read.result().digest == node.digest() and written.result().json["edit"]
