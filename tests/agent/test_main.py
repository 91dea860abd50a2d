"""Opening an agent: startup errors, and the cleanup after them. The cluster tests cover the running process."""

import contextlib
import shutil
import socket
import sqlite3
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from anyio.to_thread import run_sync
from structlog.testing import capture_logs

from agent.base.statedir.bootstrap import init_cluster
from agent.base.statedir.watermark import WATERMARK_FILE
from agent.main import open_agent
from store.database.sqlite import DATABASE_FILE_NAME, Database
from store.errors import PathmeshError
from tests.support.nodes import make_settings

pytestmark = pytest.mark.anyio
InitNode = Callable[..., Any]


@pytest.fixture
def init_node() -> InitNode:
    """Return a function that initializes a node in a directory and returns its settings."""

    async def make(directory: Path, **tables: Any) -> Any:
        settings = make_settings(directory, **tables)
        await run_sync(init_cluster, settings, "n1", "san")  # it has an event loop of its own
        return settings

    return make


async def open_error(settings: Any) -> PathmeshError:
    """Return the error from opening the agent, and assert that no socket is left behind."""
    with pytest.raises(PathmeshError) as caught:
        async with open_agent(settings):
            pass
    assert not settings.api.socket.is_socket()
    assert "\n" not in caught.value.message
    return caught.value


async def test_every_start_is_a_new_epoch(tmp_path: Path, init_node: InitNode) -> None:
    settings = await init_node(tmp_path)
    epochs = []
    for _ in range(3):
        async with open_agent(settings) as (node, _, local_socket, _, _):
            epochs.append(node.runner.engine.identity.epoch)
            assert settings.api.socket.is_socket() and local_socket.fileno() >= 0
            assert node.runner.engine.member is not None and node.identity.name == "n1"
            assert node.counters()["transport_received"] == 0
        assert not settings.api.socket.exists()
    assert epochs == [1, 2, 3]


async def test_an_uninitialized_node_does_not_open(tmp_path: Path) -> None:
    fault = await open_error(make_settings(tmp_path))
    assert fault.code == "not-a-member" and "pathmesh init" in fault.hint and "pathmesh join" in fault.hint


async def test_a_port_in_use_is_reported_with_its_setting(tmp_path: Path, init_node: InitNode) -> None:
    settings = await init_node(tmp_path)
    for endpoint, setting in ((settings.gossip.listen, "gossip.listen"), (settings.gossip.join_listen, "gossip.join_listen")):
        with socket.socket() as other:
            other.bind(("127.0.0.1", int(endpoint.rpartition(":")[2])))
            other.listen()
            fault = await open_error(settings)
        assert fault.code == "address-in-use" and setting in fault.message and endpoint in fault.message
    async with open_agent(settings):
        pass


async def test_a_second_agent_on_the_same_state_directory_is_refused(tmp_path: Path, init_node: InitNode) -> None:
    settings = await init_node(tmp_path)
    async with open_agent(settings):
        with pytest.raises(PathmeshError) as caught:
            async with open_agent(settings):
                pass
        assert caught.value.code == "already-running" and settings.api.socket.is_socket()


async def test_a_socket_in_use_by_another_agent_is_refused(tmp_path: Path, init_node: InitNode) -> None:
    first = await init_node(tmp_path / "a")
    second = await init_node(tmp_path / "b", api={"socket": first.api.socket})
    async with open_agent(first):
        with pytest.raises(PathmeshError) as caught:
            async with open_agent(second):
                pass
        assert caught.value.code == "socket-in-use" and first.api.socket.is_socket()
    async with open_agent(second):
        pass


async def test_a_startup_notice_is_logged_even_if_the_socket_cannot_be_bound(tmp_path: Path, init_node: InitNode) -> None:
    """Opening the state directory repairs it, so the next start has no notice."""
    first = await init_node(tmp_path / "a")
    second = await init_node(tmp_path / "b", api={"socket": first.api.socket})
    (second.node.state_dir / WATERMARK_FILE).unlink()
    async with open_agent(first):
        with capture_logs() as lines, pytest.raises(PathmeshError) as caught:
            async with open_agent(second):
                pass
    assert caught.value.code == "socket-in-use"
    assert [line["code"] for line in lines if "code" in line] == ["guard-missing"]


async def test_a_damaged_record_of_the_node(tmp_path: Path, init_node: InitNode) -> None:
    settings = await init_node(tmp_path)
    database = await Database.open(settings.node.state_dir)
    await database.put_meta({"node": b"\xc1 nonsense"})
    await database.close()
    fault = await open_error(settings)
    assert fault.code == "database-corrupt" and DATABASE_FILE_NAME in fault.message


async def test_a_damaged_log_of_edits(tmp_path: Path, init_node: InitNode) -> None:
    settings = await init_node(tmp_path)
    with contextlib.closing(sqlite3.connect(settings.node.state_dir / DATABASE_FILE_NAME)) as file:
        file.execute("UPDATE edits SET raw = x'00'")
        file.commit()
    fault = await open_error(settings)
    assert fault.code == "database-corrupt" and "change log" in fault.message and "backup" in fault.hint


async def test_a_damaged_row_of_health_is_dropped(tmp_path: Path, init_node: InitNode) -> None:
    settings = await init_node(tmp_path)
    with contextlib.closing(sqlite3.connect(settings.node.state_dir / DATABASE_FILE_NAME)) as file:
        file.execute("INSERT INTO health VALUES ('n2', x'ffff', 1.0)")
        file.commit()
    async with open_agent(settings) as (node, *_):
        assert list(node.runner.engine.health.streams) == ["n1"]


@pytest.mark.parametrize("name", ["mesh.key", "join.key", "signing.key"])
async def test_keys_that_are_missing_open_to_others_or_damaged(tmp_path: Path, init_node: InitNode, name: str) -> None:
    settings = await init_node(tmp_path)
    path = settings.node.keys_dir / name
    content = path.read_text()
    path.chmod(0o644)
    fault = await open_error(settings)
    assert fault.code == "key-mode" and str(path) in fault.message and "chmod 600" in fault.hint
    path.chmod(0o600)
    path.write_text(content.replace("secret = ", "secret = x"))
    assert (await open_error(settings)).code in ("key-malformed", "key-mismatch")
    path.unlink()
    fault = await open_error(settings)
    assert fault.code == "key-missing" and str(path) in fault.message


async def test_an_older_copy_of_the_state_still_opens(tmp_path: Path, init_node: InitNode) -> None:
    settings = await init_node(tmp_path)
    shutil.copytree(settings.node.state_dir, tmp_path / "copy")
    async with open_agent(settings) as (node, *_):
        await node.writer.record({"ack/n1/x": {"paths": "a"}})
    shutil.rmtree(settings.node.state_dir)
    shutil.move(tmp_path / "copy", settings.node.state_dir)
    async with open_agent(settings) as (node, *_):
        assert len(node.runner.engine.replica) == 1
