"""Backup and restore at the file level, without a running agent."""

import asyncio
import errno
import itertools
import os
import shutil
import signal
import sqlite3
import subprocess
import sys
import tracemalloc
from contextlib import closing
from pathlib import Path
from typing import Any

import msgspec
import pytest

from agent.base.settings.schema import Settings
from agent.base.statedir import applied_clock, backup_format, key_change
from agent.base.statedir.backup import create_backup
from agent.base.statedir.backup_format import pack_backup, unpack_backup
from agent.base.statedir.bootstrap import init_cluster
from agent.base.statedir.recovery import OpenedState, open_state
from agent.base.statedir.restore import restore_node
from agent.base.statedir.restore_swap import read_key_files, write_key_files
from agent.base.statedir.watermark import write_watermark
from agent.cli.root import root
from agent.host import apply_loop, last_applied
from apply.reconcile import journal_store
from apply.reconcile.maps import repair
from gossip.join import tokens
from store.database.export import open_snapshot
from store.errors import PathmeshError
from store.failpoints import FAILPOINTS
from tests.support.command_line import runner
from tests.support.nodes import make_settings

GOLDEN = Path(__file__).parents[3] / "data" / "golden"


@pytest.fixture
def node(tmp_path: Path) -> Settings:
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    return settings


@pytest.fixture
def file(node: Settings, tmp_path: Path) -> Path:
    create_backup(node, tmp_path / "backup")
    return tmp_path / "backup"


def sql(directory: Path, statement: str, *values: Any) -> list[Any]:
    with closing(sqlite3.connect(directory / "pathmesh.db")) as connection, connection:
        return connection.execute(statement, values).fetchall()


def start_once(settings: Settings) -> OpenedState:
    async def start() -> OpenedState:
        state = await open_state(settings)
        await state.database.close()
        return state

    return asyncio.run(start())


def refusal(node: Settings, file: Path) -> str:
    def files() -> dict[Path, Any]:
        return {path: path.is_file() and path.read_bytes() for top in (node.node.state_dir, node.node.keys_dir) for path in top.rglob("*")}

    before = files()
    with pytest.raises(PathmeshError) as caught:
        restore_node(node, file)
    assert files() == before and caught.value.hint
    return caught.value.code


def test_a_backup_is_private_and_replaces_nothing(node: Settings, file: Path) -> None:
    assert file.stat().st_mode & 0o777 == 0o600
    for target, words in ((file, "exists"), (file / "below", "cannot be written")):
        with pytest.raises(PathmeshError, match=words):
            create_backup(node, target)


def test_a_damaged_database_leaves_no_backup(node: Settings, tmp_path: Path) -> None:
    [(page,)] = sql(node.node.state_dir, "SELECT rootpage FROM sqlite_master WHERE name = 'edits'")
    with (node.node.state_dir / "pathmesh.db").open("r+b") as database:
        database.seek((page - 1) * 4096)
        database.write(b"\xff" * 64)
    with pytest.raises(PathmeshError, match="nothing was written"):
        create_backup(node, tmp_path / "backup")
    assert not list(tmp_path.glob("*backup*"))


def test_rows_are_a_consistent_snapshot_and_block_no_writer(node: Settings) -> None:
    with open_snapshot(node.node.state_dir / "pathmesh.db") as found:
        sql(node.node.state_dir, "INSERT INTO history SELECT * FROM edits")
        assert {table for table, _ in found.rows()} == {"edits", "meta"}


@pytest.mark.slow
def test_memory_does_not_grow_with_the_database(node: Settings, file: Path, tmp_path: Path) -> None:
    restore_node(node, file)  # warm-up, so that one-time allocations are not measured
    file.unlink()
    numbers = "WITH RECURSIVE n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n WHERE i < 200)"
    sql(node.node.state_dir, f"{numbers} INSERT INTO events SELECT i, 0, zeroblob(100000) FROM n")
    tracemalloc.start()
    try:
        create_backup(node, tmp_path / "backup")
        restore_node(node, tmp_path / "backup")
        assert tracemalloc.get_traced_memory()[1] < 10_000_000
    finally:
        tracemalloc.stop()
    assert sql(node.node.state_dir, "SELECT sum(length(body)) FROM events") == [(20_000_000,)]


def test_every_truncation_and_every_changed_byte_is_refused(node: Settings, file: Path) -> None:
    whole = file.read_bytes()
    for place in range(len(whole)):
        for data in (whole[:place], whole[:place] + bytes([whole[place] ^ 1]) + whole[place + 1 :]):
            file.unlink()
            file.write_bytes(data)
            with pytest.raises(PathmeshError, match=r"truncated or damaged|not a backup"):
                restore_node(node, file)
    assert refusal(node, file) == "backup-damaged"
    assert refusal(node, file.parent) == refusal(node, file.with_name("none")) == "file-unreadable"


def test_a_correct_checksum_is_not_enough(node: Settings, file: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with file.open("rb") as opened:
        label, keys, stream = unpack_backup(opened)
        rows = list(stream)
    for parts in (
        (label, {}, rows),
        (label, keys | {"other": b""}, rows),
        (label, keys, []),
        (label, keys, rows * 2),
        (label, keys, [*rows, ("other", {})]),
        (label, keys, [*rows, 7]),
        (label, keys, [*rows, ("base", {"id": 1, "body": b"x"})]),
        (msgspec.structs.replace(label, revision="0000"), keys, rows),
    ):
        file.write_bytes(b"".join(pack_backup(*parts)))
        assert refusal(node, file) == "backup-damaged"
    file.write_bytes(b"".join(pack_backup(msgspec.structs.replace(label, revision="9999"), keys, rows)))
    assert refusal(node, file) == "backup-newer"
    with monkeypatch.context() as later:
        later.setattr(backup_format, "BACKUP_FORMAT_VERSION", 99)
        file.write_bytes(b"".join(pack_backup(label, keys, rows)))
    assert refusal(node, file) == "backup-newer"


@pytest.mark.parametrize("lost", ["keys_dir", "state_dir"])
def test_another_node_is_not_replaced(node: Settings, lost: str) -> None:
    for path in getattr(node.node, lost).glob("[!l]*"):
        path.unlink()
    assert refusal(node, GOLDEN / "backups-1" / "0002.backup") == "other-node"


def test_damaged_files_are_replaced_and_set_aside(node: Settings, file: Path) -> None:
    state, keys = node.node.state_dir, read_key_files(node.node.keys_dir)
    for path in (state / "pathmesh.db", state / "pathmesh.db-wal", state / "guard", node.node.keys_dir / "mesh.key"):
        path.write_text("damaged")
    kept = restore_node(node, file).previous
    assert restore_node(node, file)[1] != kept
    assert {(kept / name).read_text() for name in ("pathmesh.db", "pathmesh.db-wal", "guard", "keys/mesh.key")} == {"damaged"}
    assert start_once(node).keys.files() == keys


def test_neither_keys_nor_epoch_are_rolled_back(node: Settings, file: Path) -> None:
    first = start_once(node)
    key_change.write_key_change(node.node.keys_dir, key_change.prepare_key_change(first.identity, first.keys, leaked=True))
    before = start_once(node)
    restore_node(node, file)
    after = start_once(node)
    assert after.keys == before.keys != first.keys and after.identity.actor == before.identity.actor and after.epoch > before.epoch


def test_tokens_and_pending_host_operations_are_not_restored(node: Settings, tmp_path: Path) -> None:
    of_host = (
        journal_store.JOURNAL_KIND,
        journal_store.OWNERSHIP_KIND,
        repair.REPAIRS_KIND,
        apply_loop._HOST,
        last_applied._KIND,
        applied_clock.APPLIED_RECORD_KIND,
    )
    for kind in (*of_host, tokens.TOKEN_RECORD_KIND, "terms"):
        sql(node.node.state_dir, "INSERT INTO records VALUES (?, 'x', x'00')", kind)
    create_backup(node, tmp_path / "backup")
    restore_node(node, tmp_path / "backup")
    assert sql(node.node.state_dir, "SELECT kind FROM records WHERE id = 'x'") == [("terms",)]


@pytest.mark.slow
@pytest.mark.parametrize("failpoint", [name for name in FAILPOINTS if name.startswith("restore.")])
def test_a_crash_leaves_the_former_node_or_the_restored_one(node: Settings, file: Path, tmp_path: Path, failpoint: str) -> None:
    state = node.node.state_dir
    sql(state, "INSERT INTO meta VALUES ('later', x'00')")
    config = tmp_path / "restore.toml"
    config.write_text(f'[node]\nstate_dir = "{state}"\nkeys_dir = "{node.node.keys_dir}"\n')
    command = [sys.executable, "-m", "agent.cli", "--config", config, "restore", file]
    assert subprocess.run(command, env=os.environ | {"PATHMESH_FAILPOINT": failpoint}, check=False).returncode == -signal.SIGKILL
    crashed = shutil.copytree(state, tmp_path / "crashed")
    opened = start_once(node)
    assert opened.restored == ("later" not in opened.meta) == (failpoint != "restore.prepared")
    shutil.rmtree(state)
    crashed.rename(state)
    restore_node(node, file)
    assert "later" not in start_once(node).meta and not list(state.glob("restoring*"))
    assert sql(state / "before-restore-1", "SELECT 1 FROM meta WHERE name = 'later'")


def files_with_keys(settings: Settings, original: Settings) -> set[str]:
    """Return the files of a node that contain a secret key of `original`."""
    secrets = [content.rpartition(b"secret = ")[2].strip() for content in read_key_files(original.node.keys_dir).values()]
    top = settings.node.state_dir.parent
    return {str(path.relative_to(top)) for path in top.rglob("*") if path.is_file() and any(key in path.read_bytes() for key in secrets)}


INSTALLED = {"keys/mesh.key", "keys/join.key", "keys/signing.key"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("failpoint", "left"),
    [("restore.prepared", set()), ("restore.decided", {"state/restoring/keys.backup"}), ("restore.half", INSTALLED)],
)
def test_a_killed_restore_leaves_keys_only_once_it_is_committed(
    node: Settings, file: Path, tmp_path: Path, failpoint: str, left: set[str]
) -> None:
    spare = make_settings(tmp_path / "spare")
    command = [sys.executable, "-m", "agent.cli", "--config", spare.source, "restore", file]
    assert subprocess.run(command, env=os.environ | {"PATHMESH_FAILPOINT": failpoint}, check=False).returncode == -signal.SIGKILL
    assert files_with_keys(spare, node) == left
    if left:
        with pytest.raises(PathmeshError, match="already set up"):
            init_cluster(spare, "other", "other")
    else:
        init_cluster(spare, "other", "other")
    assert start_once(spare).identity.name == ("n1" if left else "other")
    assert files_with_keys(spare, node) == (INSTALLED if left else set()) and not list(spare.node.state_dir.glob("*restor*"))


@pytest.mark.slow
@pytest.mark.parametrize("fault", [KeyboardInterrupt(), OSError(errno.ENOSPC, "No space left on device")], ids=["ctrl-c", "error"])
@pytest.mark.parametrize("occupied", [False, True], ids=["new-host", "same-host"])
def test_a_restore_that_fails_at_any_sync_is_complete_or_undone(
    node: Settings, file: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, fault: BaseException, occupied: bool
) -> None:
    sql(node.node.state_dir, "INSERT INTO meta VALUES ('later', x'00')")
    outcomes = set()
    for failing in itertools.count():
        host, calls = make_settings(tmp_path / f"host{failing}"), itertools.count()
        if occupied:
            shutil.copytree(node.node.state_dir, host.node.state_dir)
            shutil.copytree(node.node.keys_dir, host.node.keys_dir)

        def fsync(_: int, calls: Any = calls, failing: int = failing) -> None:
            if next(calls) == failing:
                raise fault

        with monkeypatch.context() as patched:
            patched.setattr(os, "fsync", fsync)
            try:
                restore_node(host, file)
                break
            except (PathmeshError, KeyboardInterrupt):
                pass
        state = host.node.state_dir
        complete = (state / "pathmesh.db").exists() and not sql(state, "SELECT 1 FROM meta WHERE name = 'later'")
        outcomes.add(complete)
        found = files_with_keys(host, node)
        if complete:
            assert {name for name in found if "before-restore-1" not in name} == INSTALLED, failing
        else:
            assert found == (INSTALLED if occupied else set()) and not list(state.glob("restoring*")), failing
            assert not occupied or (state / "guard").read_bytes() == (node.node.state_dir / "guard").read_bytes()
    assert outcomes == {False, True}


@pytest.mark.parametrize("folder", ["restoring", "restoring.tmp"])
def test_the_leftovers_of_an_earlier_version_are_finished_or_removed(node: Settings, file: Path, tmp_path: Path, folder: str) -> None:
    spare = make_settings(tmp_path / "spare")
    write_key_files(shutil.copytree(node.node.state_dir, spare.node.state_dir / folder) / "keys", read_key_files(node.node.keys_dir))
    if folder == "restoring":
        assert start_once(spare).identity.name == "n1"
    else:
        with pytest.raises(PathmeshError, match="does not belong to a cluster"):
            start_once(spare)
    assert files_with_keys(spare, node) == (INSTALLED if folder == "restoring" else set())


async def finds_no_original(*_: object) -> bool:
    """Replace the probe, because the port in a golden backup does not belong to the test."""
    return False


@pytest.mark.parametrize("golden", sorted(GOLDEN.glob("backups-*/*")), ids=lambda path: path.name)
def test_every_released_backup_is_read(golden: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("gossip.wire.clone_probe.holds_mesh_key", finds_no_original)
    settings = make_settings(tmp_path)
    label, kept, _ = restore_node(settings, golden, was_managed=True)
    state = start_once(settings)
    assert (label.node, label.cluster, kept) == ("n1", "golden", None)
    assert state.replica.registers.value("wwid/3600a") == {"alias": "vmpool"}
    assert [notice.code for notice in state.notices] == ["database-restored"]
    assert sql(settings.node.state_dir, "SELECT cursor, at, body FROM events") == [(1, 1_700_000_000.5, b"{}")]


def test_the_released_files_of_a_restore_are_read(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("gossip.wire.clone_probe.holds_mesh_key", finds_no_original)
    source, spare = make_settings(tmp_path / "source"), make_settings(tmp_path / "spare")
    restore_node(source.with_mode("manage"), GOLDEN / "backups-1/0002.backup")
    committed = shutil.copytree(source.node.state_dir, spare.node.state_dir / "restoring")
    shutil.copy(GOLDEN / "restores-1/keys.backup", committed)
    shutil.copy(GOLDEN / "restores-1/restored-copy", spare.node.state_dir)
    assert start_once(spare).is_copy and not start_once(source).is_copy
    assert read_key_files(spare.node.keys_dir) == read_key_files(source.node.keys_dir)


@pytest.mark.parametrize("mode", ["manage", "monitor"])
def test_the_last_mode_outlasts_the_settings_and_each_file(node: Settings, tmp_path: Path, mode: str) -> None:
    start_once(node.with_mode("monitor" if mode == "manage" else "manage"))
    assert start_once(node.with_mode(mode)).mode == start_once(node).mode == mode
    (node.node.state_dir / "guard").unlink()
    assert start_once(node).mode == mode
    create_backup(node, tmp_path / "backup")
    shutil.rmtree(node.node.state_dir)
    assert restore_node(node, tmp_path / "backup", was_managed=True).mode == start_once(node).mode == mode


def test_an_older_backup_does_not_undo_a_switch_to_monitor_mode(node: Settings, file: Path) -> None:
    start_once(node.with_mode("monitor"))
    assert restore_node(node, file).mode == start_once(node).mode == "monitor"


@pytest.mark.parametrize(("has_applied", "mode"), [(True, "manage"), (False, "monitor")])
def test_an_upgraded_node_keeps_its_mode_without_the_setting(node: Settings, has_applied: bool, mode: str) -> None:
    async def run_older_release() -> None:
        state = await open_state(node)
        if has_applied:
            await state.database.change_records(journal_store.JOURNAL_KIND, {"outcome": b""})
        await state.database.close()
        write_watermark(node.node.state_dir, msgspec.structs.replace(state.watermark_file.watermark, mode=msgspec.UNSET))

    asyncio.run(run_older_release())
    sql(node.node.state_dir, "DELETE FROM meta WHERE name = 'mode'")
    assert start_once(node).mode == mode


def test_a_backup_without_a_mode_needs_one(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("gossip.wire.clone_probe.holds_mesh_key", finds_no_original)
    settings = make_settings(tmp_path)
    command = ["--config", str(settings.source), "restore", str(GOLDEN / "backups-1/0002.backup")]
    refused = runner().invoke(root, command)
    assert refused.exit_code == 1 and "--monitor" in refused.stderr and not (settings.node.state_dir / "pathmesh.db").exists()
    assert "`systemctl enable --now pathmesh`" in runner().invoke(root, [*command, "--monitor"]).stderr
    assert start_once(settings).mode == "monitor"
