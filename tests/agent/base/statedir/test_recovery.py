"""Opening a state directory after data loss: detection, preserved files, and the identity that the node continues with."""

import contextlib
import shutil
import sqlite3
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Any

import msgspec
import pytest
from anyio.to_thread import run_sync

from agent.base.statedir import watermark as guard_module
from agent.base.statedir.bootstrap import init_cluster
from agent.base.statedir.recovery import OpenedState, open_state
from agent.base.statedir.watermark import Watermark, read_watermark, write_watermark
from store.database.sqlite import DATABASE_FILE_NAME
from store.errors import PathmeshError
from tests.support.nodes import make_settings, plant

pytestmark = pytest.mark.anyio
Open = Callable[..., Any]


@pytest.fixture
async def settings(tmp_path: Path) -> Any:
    """Return the settings of a previously started node in a two-node cluster."""
    settings = make_settings(tmp_path)
    await run_sync(init_cluster, settings, "n1", "san")
    await run_sync(plant, settings, {"n1": {"ack/x": {"n": "1"}}, "n2": {"ack/y": {"n": "2"}}})
    async with opened(settings):
        pass
    return settings


@contextlib.asynccontextmanager
async def opened(settings: Any, *, clean: bool = True) -> AsyncIterator[OpenedState]:
    """Open the node's state. On exit, close it cleanly or, without `clean`, leave it as a killed process would."""
    state = await open_state(settings)
    try:
        yield state
    finally:
        if clean:
            await state.watermark_file.close(state.replica.registers.clock.get(state.identity.actor, 0))
        await state.database.close()


def path(settings: Any) -> Path:
    return settings.node.state_dir / DATABASE_FILE_NAME


def watermark_of(settings: Any) -> Watermark:
    found = read_watermark(settings.node.state_dir)
    assert found is not None
    return found


def codes(state: OpenedState) -> list[str]:
    return [notice.code for notice in state.notices]


def copy(settings: Any, target: Path) -> None:
    """Copy the database of a stopped node, as a backup tool would."""
    with contextlib.closing(sqlite3.connect(path(settings))) as database:
        database.execute("PRAGMA wal_checkpoint(TRUNCATE)")
    shutil.copy(path(settings), target)


def restore_database(settings: Any, source: Path) -> None:
    for part in ("-wal", "-shm"):
        path(settings).with_name(DATABASE_FILE_NAME + part).unlink(missing_ok=True)
    shutil.copy(source, path(settings))


async def refused(settings: Any) -> PathmeshError:
    before = {p: p.read_bytes() for p in settings.node.state_dir.iterdir()} if settings.node.state_dir.exists() else {}
    with pytest.raises(PathmeshError) as caught:
        await open_state(settings)
    after = {p: p.read_bytes() for p in settings.node.state_dir.iterdir()} if settings.node.state_dir.exists() else {}
    ignored = {"lock", f"{DATABASE_FILE_NAME}-wal", f"{DATABASE_FILE_NAME}-shm"}
    assert {p for p in after if p.name not in ignored} == {p for p in before if p.name not in ignored}, "nothing moved"
    assert "\n" not in caught.value.message
    return caught.value


async def test_a_normal_start_reports_nothing_and_advances_the_epoch(settings: Any) -> None:
    for clean in (True, False, True):
        before = watermark_of(settings)
        async with opened(settings, clean=clean) as state:
            assert (state.restored, state.notices, state.epoch) == (False, (), before.epoch + 1)
            assert watermark_of(settings).epoch == state.epoch, "durable before anything is sent"
            assert state.identity.bootstrap == ()
    assert [m.name for m in watermark_of(settings).members] == ["n1", "n2"]


async def test_a_database_from_a_backup_is_detected_and_reported_once(settings: Any, tmp_path: Path) -> None:
    copy(settings, tmp_path / "backup")
    async with opened(settings):
        pass
    newest = watermark_of(settings)
    restore_database(settings, tmp_path / "backup")
    async with opened(settings) as state:
        assert state.restored and codes(state) == ["database-restored"] and "new prefix" in state.notices[0].hint
        assert state.epoch == newest.epoch + 1, "the epoch was never used before"
        assert [m.name for m in state.identity.bootstrap] == ["n1", "n2"]
    async with opened(settings) as state:
        assert state.restored and state.notices == (), "still restored, but not reported again"
        state.watermark_file.mark_caught_up(state.replica.registers.clock, state.replica.was_admitted)
    async with opened(settings) as state:
        assert not state.restored and state.notices == ()


async def test_a_database_missing_local_edits_is_detected(settings: Any, tmp_path: Path) -> None:
    copy(settings, tmp_path / "backup")
    guard = watermark_of(settings)
    # The agent wrote three more edits in one incarnation, and the copy was restored without a start in between.
    write_watermark(settings.node.state_dir, Watermark(guard.birth, guard.epoch, guard.least + 3, guard.ceiling + 300, guard.members))
    async with opened(settings) as state:
        assert codes(state) == ["database-restored"] and f"at least {guard.least + 3}" in state.notices[0].message
        assert state.watermark_file.watermark.ceiling == guard.ceiling + 300, "reserved counters stay reserved"


async def test_a_database_missing_applied_edits_is_detected(settings: Any, tmp_path: Path) -> None:
    """The database was copied while the node ran and then restored.

    Within one boot and within the reserved counter range, only the applied clock reveals this.
    """
    async with opened(settings) as state:
        seen = dict(state.replica.registers.clock)
        other = next(actor for actor in seen if actor != state.identity.actor)
        await state.watermark_file.advance_applied(seen | {other: seen[other] + 1})
    for notices in (["database-restored"], []):
        async with opened(settings) as state:
            assert state.restored and codes(state) == notices
            assert not notices or "already applied" in state.notices[0].message
            assert watermark_of(settings).applied == {**seen, other: seen[other] + 1}, "until no peer can have the edit"
            if not notices:
                state.watermark_file.mark_caught_up(seen, state.replica.was_admitted)
    async with opened(settings) as state:
        assert not state.restored and watermark_of(settings).applied == seen


async def test_a_watermark_older_than_the_database_is_detected(settings: Any) -> None:
    guard = watermark_of(settings)
    write_watermark(settings.node.state_dir, msgspec.structs.replace(guard, least=1, ceiling=guard.ceiling - 1))
    async with opened(settings) as state:
        assert state.restored and codes(state) == ["database-restored"] and "at most" in state.notices[0].message


@pytest.mark.parametrize("content", [None, b"", b"nonsense", b"\xc1"], ids=["gone", "empty", "text", "bytes"])
async def test_without_a_valid_watermark_the_database_cannot_be_verified(settings: Any, content: bytes | None) -> None:
    file = settings.node.state_dir / guard_module.WATERMARK_FILE
    file.unlink()
    if content is not None:
        file.write_bytes(content)
    async with opened(settings) as state:
        assert state.restored and codes(state) == ["guard-missing"] and str(file) in state.notices[0].message
    async with opened(settings) as state:
        assert state.restored and codes(state) == []


def wipe(settings: Any) -> None:
    for file in settings.node.state_dir.glob(f"{DATABASE_FILE_NAME}*"):
        file.unlink()


def leave_only_journal(settings: Any) -> None:
    wipe(settings)
    path(settings).with_name(DATABASE_FILE_NAME + "-wal").write_bytes(b"an old journal")


def overwrite_with_garbage(settings: Any) -> None:
    path(settings).write_bytes(b"this is no database at all" * 400)


def corrupt_last_edit(settings: Any) -> None:
    with contextlib.closing(sqlite3.connect(path(settings))) as file:
        file.execute("UPDATE edits SET raw = x'00' WHERE position = (SELECT max(position) FROM edits)")
        file.commit()


def delete_first_edit(settings: Any) -> None:
    with contextlib.closing(sqlite3.connect(path(settings))) as file:
        file.execute("DELETE FROM edits WHERE position = (SELECT min(position) FROM edits)")
        file.commit()


def empty(settings: Any) -> None:
    wipe(settings)
    path(settings).touch()


def corrupt_node_record(settings: Any) -> None:
    with contextlib.closing(sqlite3.connect(path(settings))) as file:
        file.execute("UPDATE meta SET value = x'c1' WHERE name = 'node'")
        file.commit()


@pytest.mark.parametrize(
    ("harm", "code"),
    [
        (wipe, "database-lost"),
        (leave_only_journal, "database-lost"),
        (overwrite_with_garbage, "database-damaged"),
        (corrupt_last_edit, "database-damaged"),
        (delete_first_edit, "database-damaged"),
        (empty, "database-damaged"),
        (corrupt_node_record, "database-damaged"),
    ],
)
async def test_a_lost_database_is_recreated_for_the_peers_to_fill(settings: Any, harm: Callable[[Any], None], code: str) -> None:
    before = watermark_of(settings)
    harm(settings)
    content = path(settings).read_bytes() if path(settings).exists() else None
    async with opened(settings) as state:
        assert state.restored and codes(state) == [code] and len(state.replica) == 0
        assert (state.identity.name, state.identity.actor, state.identity.cluster_id) == (
            before.birth.name,
            before.birth.actor,
            before.birth.cluster_id,
        )
        assert state.identity.bootstrap == before.members and state.epoch == before.epoch + 1
        if code == "database-damaged":
            aside = path(settings).with_name(f"{DATABASE_FILE_NAME}.damaged-1")
            assert str(aside) in state.notices[0].message
            assert content is not None and aside.stat().st_size >= len(content)
    async with opened(settings) as state:
        assert state.restored and state.notices == () and state.identity.bootstrap == before.members, "until it has been filled"
        assert watermark_of(settings).members == before.members


async def test_a_start_interrupted_at_any_point_is_completed_by_the_next(settings: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    before = watermark_of(settings)
    overwrite_with_garbage(settings)
    with monkeypatch.context() as broken:

        def full(*_: Any) -> None:
            raise PathmeshError("no space", code="guard-not-written")

        broken.setattr("agent.base.statedir.recovery.write_watermark", full)
        with pytest.raises(PathmeshError, match="no space"):
            await open_state(settings)
    async with opened(settings) as state:
        assert state.restored and state.identity.bootstrap == before.members and state.epoch == before.epoch + 2


async def test_a_node_that_is_alone_does_not_start_without_its_database(tmp_path: Path) -> None:
    settings = make_settings(tmp_path)
    await run_sync(init_cluster, settings, "n1", "san")
    kept = path(settings).read_bytes()
    path(settings).write_bytes(b"this is no database at all" * 400)
    fault = await refused(settings)
    assert fault.code == "database-corrupt" and "alone" in fault.message and "backup" in fault.hint and "pathmesh init" in fault.hint
    wipe(settings)
    fault = await refused(settings)
    assert fault.code == "database-lost" and "alone" in fault.message
    path(settings).write_bytes(kept)


async def test_a_lone_node_with_an_older_database_reports_it_and_continues(tmp_path: Path) -> None:
    settings = make_settings(tmp_path)
    await run_sync(init_cluster, settings, "n1", "san")
    copy(settings, tmp_path / "backup")
    async with opened(settings):
        pass
    restore_database(settings, tmp_path / "backup")
    async with opened(settings) as state:
        assert state.restored and codes(state) == ["database-restored"] and "lost" in state.notices[0].hint
    async with opened(settings) as state:
        assert not state.restored, "there is no peer to catch up with"
        seen = dict(state.replica.registers.clock)
        await state.watermark_file.advance_applied({state.identity.actor: seen[state.identity.actor] + 1})
    for _ in range(2):
        async with opened(settings) as state:
            assert state.restored and "apply --now" in state.notices[0].hint, "until an admin confirms"
    async with opened(settings) as state:
        await state.watermark_file.lower_applied(seen)
    async with opened(settings) as state:
        assert not state.restored


async def test_the_watermark_of_another_node_is_refused(settings: Any, tmp_path: Path) -> None:
    other = make_settings(tmp_path / "other")
    await run_sync(init_cluster, other, "n9", "elsewhere")
    shutil.copy(other.node.state_dir / "guard", settings.node.state_dir / "guard")
    fault = await refused(settings)
    assert fault.code == "guard-mismatch" and "n9" in fault.message and "n1" in fault.message and "copied" in fault.hint


async def test_a_lost_database_is_not_recreated_with_the_keys_of_another_node(settings: Any, tmp_path: Path) -> None:
    other = make_settings(tmp_path / "other")
    await run_sync(init_cluster, other, "n9", "elsewhere")
    shutil.rmtree(settings.node.keys_dir)
    shutil.copytree(other.node.keys_dir, settings.node.keys_dir)
    wipe(settings)
    assert (await refused(settings)).code == "guard-mismatch"


async def test_nothing_is_recreated_without_keys(settings: Any) -> None:
    (settings.node.keys_dir / "signing.key").unlink()
    wipe(settings)
    fault = await refused(settings)
    assert fault.code == "key-missing" and "backup" in fault.hint
    assert not path(settings).exists()


async def test_a_node_without_database_and_watermark_is_uninitialized(settings: Any) -> None:
    wipe(settings)
    (settings.node.state_dir / "guard").unlink()
    assert (await refused(settings)).code == "not-a-member"
