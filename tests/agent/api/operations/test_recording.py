"""The recording of a running agent, which requires write permission and can be replayed."""

from random import Random
from typing import Any

from agent.api.app import OPERATIONS
from agent.api.routes import Access
from gossip.events import Committed, LocalEdit, LocalSnapshot
from gossip.wire.ed25519 import verify_signature
from gossip.wire.keys import NodeKeys
from scripts.simulation.recordings import load_recording, start_from_image
from store.health.cells import Cell


def test_the_recording_requires_write_permission() -> None:
    (operation,) = [o for o in OPERATIONS if o.path == "/v1/recording"]
    assert operation.method == "GET"
    assert operation.access is Access.WRITE


def test_the_recording_can_be_replayed(api: Any) -> None:
    changes = {"changes": [{"key": "defaults", "set": {"polling-interval": "7"}}]}
    assert api.write("POST", "/v1/config/edits", changes).status == 200
    api.observe(Cell("node.facts", "node", "healthy"))
    answer = api.ask("GET", "/v1/recording")
    assert answer.status == 200
    assert answer.headers["content-type"] == "application/octet-stream"
    ((image, inputs),) = load_recording(answer.body)
    assert image.name == "n1"
    assert {Committed, LocalEdit, LocalSnapshot} <= {type(event) for _, event in inputs}
    engine, _ = start_from_image(image, Random(), verify_signature)
    for at_ms, event in inputs:
        engine.handle(event, at_ms)
    live = api.node.runner.engine
    assert engine.replica.registers.clock == live.replica.registers.clock
    assert engine.replica.registers.value("defaults") == {"polling-interval": "7"}
    assert engine.health.own.stream.signature in image.signatures.values()


def test_a_recording_contains_no_key(api: Any) -> None:
    body = api.ask("GET", "/v1/recording").body
    keys = NodeKeys.load(api.settings.node.keys_dir)
    assert keys.signing_public.hex().encode() in body
    for secret in (keys.mesh_secret, keys.join_secret, keys.signing_secret.hex()):
        assert secret.encode() not in body
        assert len(secret) < 64 or bytes.fromhex(secret) not in body
