"""The check at each start for a running original. All listeners are on loopback ports of the test."""

import asyncio
import contextlib
import shutil
from dataclasses import replace

import pytest

from agent.base.statedir.bootstrap import init_cluster
from agent.base.statedir.clone_guard import detect_original, is_marked_copy
from agent.base.statedir.recovery import open_state
from agent.base.statedir.watermark import read_watermark
from agent.main import open_agent
from gossip.wire.keys import NodeKeys
from gossip.wire.zeromq import ZeroMQTransport
from store.database.sqlite import DATABASE_FILE_NAME
from tests.support.nodes import make_settings, plant

pytestmark = pytest.mark.anyio


@pytest.fixture
def original(tmp_path):
    settings = make_settings(tmp_path / "a")
    init_cluster(settings, "n1", "san")
    return settings


@pytest.fixture
def elsewhere(tmp_path):
    return make_settings(tmp_path / "b")


def clone(source, target):
    shutil.copytree(source.node.state_dir, target.node.state_dir)
    shutil.copytree(source.node.keys_dir, target.node.keys_dir)


def listening(settings, keys=None):
    keys = keys or NodeKeys.load(settings.node.keys_dir)
    return contextlib.closing(ZeroMQTransport(keys, settings.gossip.listen, lambda _: False, lambda _: None))


async def starts_as_copy(settings):
    state = await open_state(settings)
    await state.database.close()
    return state.is_copy


async def test_a_clone_stays_withdrawn_and_never_locks_out_its_original(original, elsewhere):
    clone(original, elsewhere)
    with listening(original):
        assert await starts_as_copy(elsewhere)
    async with open_agent(elsewhere) as copy:
        error = copy.node.runner.refusal()
        assert copy.node.runner.withdrawn and error.code == "cloned"
        assert original.gossip.listen in error.message and elsewhere.gossip.listen in error.message
        assert "node take-over" in error.hint and "pathmesh join" in error.hint
    async with open_agent(replace(elsewhere, gossip=original.gossip)):
        assert not await starts_as_copy(replace(original, gossip=elsewhere.gossip)), "the two hosts have swapped their addresses"


async def test_a_clone_without_its_database_is_detected(original, elsewhere):
    await asyncio.to_thread(plant, original, {"n2": {"ack/x": {"n": "1"}}})
    assert not await starts_as_copy(original)
    clone(original, elsewhere)
    (elsewhere.node.state_dir / DATABASE_FILE_NAME).unlink()
    with listening(original):
        assert await starts_as_copy(elsewhere)


async def test_a_node_that_has_moved_or_swapped_addresses_is_no_copy(original, elsewhere):
    moved = replace(original, gossip=elsewhere.gossip)
    assert not await starts_as_copy(moved)
    with listening(original, NodeKeys.generate()):
        assert not await starts_as_copy(moved)


@pytest.mark.parametrize("host", ["127.0.0.1", "0.0.0.0", "[::]"])
async def test_the_port_that_the_agent_will_bind_is_probed_only_on_another_host(original, host, monkeypatch):
    settings = replace(original, gossip=replace(original.gossip, listen=original.gossip.listen.replace("127.0.0.1", host)))
    arguments = (settings, read_watermark(settings.node.state_dir), NodeKeys.load(settings.node.keys_dir))
    with listening(original):
        assert not await detect_original(*arguments) and not is_marked_copy(settings.node.state_dir)
        monkeypatch.setattr("agent.base.statedir.clone_guard.is_local", lambda _: False)
        assert await detect_original(*arguments)
