"""Killing an agent at each failpoint: after a restart the host converges and the ownership of allow-list lines is preserved."""

import ast
import contextlib
import shutil
import signal
import sqlite3
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

import pytest

import agent
from scripts.cluster.lost_writes import judging_writes
from scripts.cluster.nodes import Node, NotReached, wait_for
from scripts.cluster.patience import patient
from scripts.cluster.sample import HAND_MADE, LUN_A, LUN_B
from store.database.sqlite import DATABASE_FILE_NAME
from store.failpoints import FAILPOINTS, failpoint
from store.limits import limit
from store.replica.feature_level import MAX_LEVEL, rendering_level
from store.section_config import apply_digest

pytestmark = pytest.mark.slow
MAIN = "90-pathmesh.conf"
LOCAL = "10-local.conf"
HEAD = "# Multipath wwids, Version : 1.0\n# of an administrator\n"
COMMENT = "x" * 60_000
Drive = Callable[[Node], object]


def add(node: Node) -> None:
    """Add LUN B. The agent may die before it replies."""
    write(node, "POST", "/v1/config/wwids", {"wwid": LUN_B, "options": {"alias": "second"}})


def remove(node: Node) -> None:
    write(node, "DELETE", f"/v1/config/wwids/{LUN_B}")


def fail(node: Node) -> None:
    """Add LUN B together with a local file that makes multipathd lose its maps, so that the installed drop-in is rolled back."""
    (node.etc / "conf.d" / LOCAL).write_text('overrides {\n\tpath_selector "none 0"\n}\n')
    add(node)


def write(node: Node, method: str, path: str, body: Any = None, of: str = "/v1/config") -> bool:
    """Send a change and return whether it was acknowledged. If not, the agent has died."""
    try:
        digest = node.ask("GET", of).digest
        answer = node.ask(method, path, body, if_match=digest)
    except OSError:
        return False
    assert answer.status == 200, answer
    return True


def force_compaction(node: Node) -> int:
    """Write enough edits of one LUN that the agent compacts nearly all of them at its next check.

    Return the number of the last acknowledged edit.
    """
    for n in range(1 + limit("collect_bytes") // len(COMMENT)):
        if not write(node, "PATCH", f"/v1/config/wwids/{LUN_A}", {"set": {"comment": f"{n} {COMMENT}"}}):
            return n - 1
    return n


def comment_number(node: Node) -> int:
    """Return the number in the comment of LUN A."""
    comment: str = node.get(f"/v1/config/wwids/{LUN_A}")["options"]["comment"]
    return int(comment.partition(" ")[0])


def history_edits(node: Node) -> set[str]:
    """Return all edits in the node's history."""
    found: set[str] = set()
    page = node.get("/v1/history?limit=100")
    while True:
        found.update(edit["edit"] for edit in page["edits"])
        if page["next"] is None:
            return found
        page = node.get(f"/v1/history?limit=100&cursor={page['next']}")


DRIVES: dict[str, Drive] = {
    "store.commit.before": add,
    "store.commit.after": add,
    "store.rebase.before": force_compaction,
    "store.rebase.after": force_compaction,
    "apply.reconcile.journal.written": add,
    "apply.files.allow_list_file.owned": add,
    "apply.files.allow_list_file.appended": add,
    "apply.install.temporary": add,
    "apply.install.renamed": add,
    "apply.installed": add,
    "apply.reconfigured": add,
    "apply.verified": add,
    "apply.done": add,
    "apply.pruned": remove,
    "apply.rollback.restored": fail,
}


def test_every_failpoint_is_driven() -> None:
    # These are driven by test_keys.py, test_restore.py, test_bootstrap.py and the tests of tasks.
    elsewhere = ("keys.", "restore.", "setup.", "task.")
    assert DRIVES.keys() == {name for name in FAILPOINTS if not name.startswith(elsewhere)}


def test_the_failpoint_table_matches_the_code() -> None:
    found = set()
    root = Path(agent.__file__).parents[1]
    for package in ("agent", "apply", "gossip", "store"):
        for path in (root / package).rglob("*.py"):
            source = path.read_text(encoding="utf-8")
            if "failpoint" not in source and "on_step" not in source:
                continue  # parsing all modules would take seconds
            for node in ast.walk(ast.parse(source)):
                reaches = isinstance(node, ast.Call) and ast.unparse(node.func).rpartition(".")[2] in ("failpoint", "_failpoint", "on_step")
                if reaches and node.args and isinstance(node.args[0], ast.Constant):
                    found.add(node.args[0].value)
    assert found == FAILPOINTS.keys()


def test_an_unknown_failpoint_name_is_an_error() -> None:
    with pytest.raises(LookupError, match=r"apply\.nowhere"):
        failpoint("apply.nowhere")


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, nodes_in: Any) -> Iterator[Node]:
    """A node with LUN A applied and a foreign line in its allow-list."""
    [node] = nodes_in(tmp_path_factory.mktemp("failpoints"))
    (node.etc / "wwids").write_text(f"{HEAD}/{HAND_MADE}/\n")
    node.start_host()
    node.run("init", "--manage")
    node.start_agent()
    node.run("lun", "add", LUN_A, "--alias", "first")
    in_sync(node, {LUN_A: "first"})
    yield node


def configured(node: Node) -> dict[str, str]:
    return {lun["wwid"]: lun["options"]["alias"] for lun in node.get("/v1/config/wwids")["wwids"]}


def allowed(node: Node) -> set[str]:
    lines = (node.etc / "wwids").read_text().splitlines()
    return {line[1:].partition("/")[0] for line in lines if line.startswith("/")}


def in_sync(node: Node, luns: dict[str, str]) -> None:
    """Wait until the node is in sync, then assert that its files, allow-list and maps contain exactly these LUNs."""

    def settled() -> bool:
        status = node.get("/v1/status")
        wanted = apply_digest(status["config"]["digest"], status["config"]["overrides_digest"], rendering_level(MAX_LEVEL))
        apply = status["nodes"][0]["apply"]
        return bool(apply["state"] == "in-sync" and apply["applied"] == apply["desired"] == wanted)

    def maps() -> dict[str, str]:
        lines = [line.split() for line in node.ask_host('show maps raw format "%w %n"').splitlines()]
        return dict(line for line in lines if len(line) == 2)

    with judging_writes():
        assert configured(node) == luns
    # After a crash, the stored outcome is already in sync while the interrupted removal of a map has not been resumed.
    wait_for(f"the node is in sync and has the maps {luns}", lambda: settled() and maps() == luns, 30)
    assert allowed(node) == {HAND_MADE, *luns}, "exactly the managed lines and the foreign one"
    text = (node.etc / "wwids").read_text()
    assert text.startswith(f"{HEAD}/{HAND_MADE}/\n"), "foreign lines are untouched"
    assert all(text.count(f"\n/{wwid}/") == 1 for wwid in luns), text
    rendered = node.get("/v1/render")
    files = {path.name: path.read_text() for path in (node.etc / "conf.d").iterdir() if path.is_file()}
    assert files == rendered["files"] and rendered["diff"] == ""


class Stored(NamedTuple):
    """The database of a stopped agent: its checkpoint, and the dots of the logged and the compacted edits."""

    base: bytes | None
    logged: frozenset[tuple[bytes, int]]
    compacted: frozenset[tuple[bytes, int]]


def stored(node: Node, scratch: Path) -> Stored:
    """Read a copy of the database, so that the original is not modified."""
    shutil.rmtree(scratch, ignore_errors=True)
    scratch.mkdir()
    for path in (node.directory / "state").glob(f"{DATABASE_FILE_NAME}*"):
        shutil.copy(path, scratch)
    with contextlib.closing(sqlite3.connect(scratch / DATABASE_FILE_NAME)) as connection:
        with judging_writes():
            assert connection.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        base = connection.execute("SELECT body FROM base").fetchone()
        logged, compacted = (frozenset(connection.execute(f"SELECT actor, counter FROM {table}")) for table in ("edits", "history"))
    return Stored(base[0] if base else None, logged, compacted)


@pytest.mark.parametrize("name", [name for name, drive in DRIVES.items() if drive is force_compaction])
def test_compaction_is_atomic(node: Node, name: str, tmp_path: Path) -> None:
    """Every edit is in either the log or the history, never in both, and the configuration does not change."""
    in_sync(node, {LUN_A: "first"})
    assert node.stop() == 0
    before = stored(node, tmp_path / "db")
    node.start_agent({"PATHMESH_FAILPOINT": name})
    process = node.agent
    assert process is not None
    number = force_compaction(node)
    try:
        assert process.wait(patient(30)) == -signal.SIGKILL, "the agent passed the failpoint by"
    finally:
        node.stop("agent")
    crashed = stored(node, tmp_path / "db")
    with judging_writes():
        assert not crashed.logged & crashed.compacted and crashed.logged | crashed.compacted > before.logged | before.compacted
    if name == "store.rebase.before":
        assert (crashed.base, crashed.compacted) == (before.base, before.compacted)
    else:
        assert crashed.base not in (None, before.base) and len(crashed.compacted) > len(before.compacted)
        assert len(crashed.logged) < 20

    node.start_agent()
    with judging_writes():
        assert comment_number(node) in (number, number + 1), "the last one may have been written and not acknowledged"
    number = comment_number(node)
    in_sync(node, {LUN_A: "first"})
    with judging_writes():
        assert history_edits(node) == {f"{actor.hex()}:{counter}" for actor, counter in crashed.logged | crashed.compacted}
    if name == "store.rebase.before":
        wait_for("the interrupted compaction is repeated", lambda: node.get("/v1/status")["config"]["edits"] < 20, 30)
    with judging_writes():
        assert comment_number(node) == number
    assert node.stop() == 0
    after = stored(node, tmp_path / "db")
    with judging_writes():
        assert not after.logged & after.compacted and after.logged | after.compacted == crashed.logged | crashed.compacted
    assert after.base is not None and len(after.logged) < 20
    node.start_agent()
    in_sync(node, {LUN_A: "first"})
    assert "Traceback" not in node.log("agent")


@pytest.mark.parametrize("name", sorted(name for name, drive in DRIVES.items() if drive is not force_compaction))
def test_the_host_converges_after_a_crash(node: Node, name: str) -> None:
    drive = DRIVES[name]
    before = {LUN_A: "first"}
    if drive is remove:
        add(node)
        before[LUN_B] = "second"
    in_sync(node, before)
    assert node.stop() == 0
    node.start_agent({"PATHMESH_FAILPOINT": name})
    process = node.agent
    assert process is not None
    drive(node)
    try:
        assert process.wait(patient(30)) == -signal.SIGKILL, "the agent passed the failpoint by"
    finally:
        node.stop("agent")
    (node.etc / "conf.d" / LOCAL).unlink(missing_ok=True)

    node.start_agent()
    if name == "store.commit.before":
        after = before  # it was never acknowledged, and never durable
    elif drive is remove:
        after = {LUN_A: "first"}
    else:
        after = {LUN_A: "first", LUN_B: "second"}
    in_sync(node, after)
    edits = node.get("/v1/status")["config"]["edits"]

    if LUN_B in after:
        remove(node)
        assert node.get("/v1/status")["config"]["edits"] == edits + 1
        in_sync(node, {LUN_A: "first"})
    assert "Traceback" not in node.log("agent")


def test_no_managed_file_or_line_is_left_at_the_end(node: Node) -> None:
    in_sync(node, {LUN_A: "first"})
    write(node, "DELETE", f"/v1/config/wwids/{LUN_A}")
    in_sync(node, {})
    assert not (node.etc / "conf.d" / MAIN).exists()


def test_a_failed_wait_reports_its_last_observation() -> None:
    with pytest.raises(NotReached, match=r"after 0 s of waiting until it counts \(last result: 0\)"):
        wait_for("it counts", lambda: 0, 0)
    with pytest.raises(NotReached, match=r"waiting until it is true$"):
        wait_for("it is true", lambda: False, 0)
