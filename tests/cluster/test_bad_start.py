"""Startup failures of the agent: each gives one error line with the location, a hint and the right status, and changes nothing."""

import contextlib
import os
import socket
import sqlite3
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from scripts.cluster.nodes import Node, wait_for
from scripts.cluster.sample import LUN_A

pytestmark = pytest.mark.slow

Change = Callable[[Node], Any]


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, nodes_in: Any) -> Node:
    """An initialized node with an allow-list whose loss the tests would detect."""
    [node] = nodes_in(tmp_path_factory.mktemp("bad"))
    node.run("init", "--manage")
    (node.etc / "wwids").write_text(f"/{LUN_A}/\n")
    return node


@contextlib.contextmanager
def replaced(path: Path, content: bytes) -> Iterator[None]:
    """Replace the content of a file temporarily."""
    before, mode = path.read_bytes(), path.stat().st_mode
    path.write_bytes(content)
    try:
        yield
    finally:
        path.write_bytes(before)
        path.chmod(mode)


def assert_start_fails(node: Node, check_failure: Any, tree: Any, *words: str) -> str:
    """Assert that the agent fails to start with these words in its error, and changes nothing."""
    before = tree(node.directory)
    text: str = check_failure(node.run("agent", check=False, seconds=30), *words)
    after = tree(node.directory)
    changed = {path.name for path in before.keys() | after.keys() if before.get(path) != after.get(path)}
    assert changed <= {"pathmesh.db", "guard"}, "the boot counter may have moved, nothing else"
    assert not node.socket.exists()
    return text


@pytest.mark.parametrize(("which", "setting"), [(0, "gossip.listen"), (2, "gossip.join_listen")])
def test_a_port_in_use(node: Node, check_failure: Any, tree: Any, which: int, setting: str) -> None:
    with socket.socket() as other:
        other.bind(("127.0.0.1", node.ports[which]))
        other.listen()
        assert_start_fails(
            node, check_failure, tree, f"{setting} = tcp://127.0.0.1:{node.ports[which]}", "in use", f"another port in {setting}"
        )


def test_a_socket_that_another_process_listens_on(node: Node, check_failure: Any, tree: Any) -> None:
    with socket.socket(socket.AF_UNIX) as other:
        other.bind(str(node.socket))
        other.listen()
        try:
            check_failure(node.run("agent", check=False), str(node.socket), "another agent is already listening")
        finally:
            node.socket.unlink()


def test_a_file_where_the_socket_should_be(node: Node, check_failure: Any, tree: Any) -> None:
    node.socket.write_text("mine")
    try:
        check_failure(node.run("agent", check=False), str(node.socket), "not a socket")
        assert node.socket.read_text() == "mine"
    finally:
        node.socket.unlink()


def test_a_second_agent(node: Node, check_failure: Any) -> None:
    node.start_agent()
    try:
        check_failure(node.run("agent", check=False), str(node.directory / "state"), "another pathmesh process")
        check_failure(node.run("init", check=False), "already set up", "nothing was changed")
        assert node.ask("GET", "/readyz").status == 200
    finally:
        assert node.stop() == 0


def test_a_database_of_a_newer_version(node: Node, check_failure: Any, tree: Any) -> None:
    path = node.directory / "state" / "pathmesh.db"
    with contextlib.closing(sqlite3.connect(path)) as database:
        [[revision]] = database.execute("SELECT version_num FROM alembic_version").fetchall()
        database.execute("UPDATE alembic_version SET version_num = '9999'")
        database.commit()
        database.execute("PRAGMA wal_checkpoint(TRUNCATE)")
    try:
        assert_start_fails(node, check_failure, tree, str(path), "9999", "Install the newer version again")
    finally:
        with contextlib.closing(sqlite3.connect(path)) as database:
            database.execute("UPDATE alembic_version SET version_num = ?", (revision,))
            database.commit()


@pytest.mark.parametrize(
    "garbage", [b"this is no database at all" * 400, b"SQLite format 3\0" + b"\xff" * 8000], ids=["another file", "a damaged database"]
)
def test_a_file_that_is_no_database(node: Node, check_failure: Any, tree: Any, garbage: bytes) -> None:
    path = node.directory / "state" / "pathmesh.db"
    with replaced(path, garbage):
        for suffix in ("-wal", "-shm"):
            path.with_name(path.name + suffix).unlink(missing_ok=True)
        assert_start_fails(node, check_failure, tree, str(path), "Keep the file")
        assert path.read_bytes() == garbage


def test_a_database_that_another_program_holds(node: Node, check_failure: Any, tree: Any) -> None:
    path = node.directory / "state" / "pathmesh.db"
    with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as database:
        database.execute("BEGIN EXCLUSIVE")
        assert_start_fails(node, check_failure, tree, str(path), "locked by another process", "fuser")
        database.execute("ROLLBACK")


@pytest.mark.parametrize("name", ["mesh.key", "join.key", "signing.key"])
def test_key_files_that_are_open_to_others_missing_or_damaged(node: Node, check_failure: Any, tree: Any, name: str) -> None:
    path = node.directory / "keys" / name
    with replaced(path, path.read_bytes()):
        path.chmod(0o640)
        assert_start_fails(node, check_failure, tree, str(path), "mode 0640", f"chmod 600 {path}")
    with replaced(path, b"public = x\nwhat is this\n"):
        assert_start_fails(node, check_failure, tree, str(path), "line 2")
    content = path.read_bytes()
    path.unlink()
    try:
        assert_start_fails(node, check_failure, tree, str(path), "missing")
    finally:
        path.write_bytes(content)
        path.chmod(0o600)


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (b"[node\n", ("not valid TOML", "line 1")),
        (b"[node]\nname = \0\n", ("line 2", "a NUL byte")),
        (b"[gosip]\nlisten = 1\n", ("gosip", "Did you mean 'gossip'")),
        (b"[gossip]\nlissen = 'tcp://127.0.0.1:1'\n", ("gossip.lissen", "Did you mean 'listen'")),
        (b"[gossip]\nlisten = 'tcp://127.0.0.1'\n", ("gossip.listen", "tcp://HOST:PORT")),
        (b"[multipath]\npoll_interval_ms = 5\n", ("multipath.poll_interval_ms", "from 100")),
        (b"[node]\nstate_dir = 'var'\n[log]\nlevel = 'loud'\n", ("node.state_dir", "1 more")),
    ],
)
def test_settings_that_are_wrong(node: Node, check_failure: Any, tree: Any, text: bytes, words: tuple[str, ...]) -> None:
    path = node.directory / "pathmesh.toml"
    with replaced(path, text):
        assert_start_fails(node, check_failure, tree, str(path), *words)


def test_settings_that_are_not_there(node: Node, check_failure: Any) -> None:
    path = node.directory / "pathmesh.toml"
    path.rename(path.with_suffix(".aside"))
    try:
        check_failure(node.run("agent", check=False), str(path), "no such settings file")
    finally:
        path.with_suffix(".aside").rename(path)


def test_an_uninitialized_node(tmp_path: Path, nodes_in: Any, check_failure: Any) -> None:
    [node] = nodes_in(tmp_path)
    check_failure(node.run("agent", check=False), str(node.directory / "state"), "does not belong to a cluster", "pathmesh init")
    check_failure(node.run("status", check=False), str(node.socket), status=3)


def test_the_agent_starts_after_all_failures_are_fixed(node: Node) -> None:
    node.start_agent()
    assert node.get("/v1/config")["sections"] == []
    assert node.stop() == 0
    assert "Traceback" not in node.log("agent")


# -- a host that cannot be written -------------------------------------------------------------------------------------


def write_lun(node: Node) -> None:
    digest = node.ask("GET", "/v1/config").digest
    assert node.ask("POST", "/v1/config/wwids", {"wwid": LUN_A, "options": {"alias": "a"}}, if_match=digest).status == 200


def failed_with(node: Node, *codes: str) -> Any:
    """Wait until the apply fails with one of these codes and return the error."""

    def find_error() -> Any:
        apply = node.get("/v1/apply")["apply"]
        return next((e for e in apply["errors"] if apply["state"] == "failed" and e["code"] in codes), None)

    return wait_for(f"apply fails with {' or '.join(codes)}", find_error, 30)


def test_a_multipath_directory_that_cannot_be_a_directory(tmp_path: Path, nodes_in: Any) -> None:
    (tmp_path / "file").write_text("mine")
    [node] = nodes_in(tmp_path / "nodes", settings={"multipath": {"etc_dir": str(tmp_path / "file" / "multipath")}})
    node.start_host()
    node.run("init", "--manage")
    node.start_agent()
    write_lun(node)
    error = failed_with(node, "write-failed", "wwids-readonly", "etc-dir")
    assert str(tmp_path / "file") in error["message"] and error["message"].count("\n") == 0
    assert (tmp_path / "file").read_text() == "mine"
    assert node.get("/v1/config/wwids")["wwids"], "the configuration is the cluster's: it is kept"
    assert node.stop() == 0
    assert "Traceback" not in node.log("agent")


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can mount")
def test_a_multipath_directory_on_a_read_only_mount(tmp_path: Path, nodes_in: Any, tree: Any) -> None:
    [node] = nodes_in(tmp_path)
    (node.etc / "wwids").write_text("# by hand\n")
    node.start_host()
    node.run("init", "--manage")
    before = tree(node.etc)
    mount = f"mount --bind {node.etc} {node.etc} && mount -o remount,ro,bind {node.etc}"
    node.start_agent(prefix=("unshare", "-m", "sh", "-c", f'{mount} && exec "$0" "$@"'))
    write_lun(node)
    error = failed_with(node, "write-failed", "wwids-readonly")
    assert str(node.etc) in error["message"] and "read-only" in (error["message"] + error["hint"]).lower()
    [shown] = [n for n in node.get("/v1/status")["nodes"] if n["node"] == "n1"]
    assert shown["apply"]["state"] == "failed" and shown["daemon"] == "running"
    assert tree(node.etc) == before
    assert node.stop() == 0
    assert "Traceback" not in node.log("agent")
    node.start_agent()
    wait_for("it is in sync where it may write", lambda: node.get("/v1/apply")["apply"]["state"] == "in-sync", 30)
    assert (node.etc / "wwids").read_text() == f"# by hand\n/{LUN_A}/\n"
    assert node.stop() == 0
