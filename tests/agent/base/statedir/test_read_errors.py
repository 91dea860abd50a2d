"""A read error moves neither database aside, whichever read it hits and however long it lasts."""

import contextlib
import errno
import itertools
import math
import shutil
import sqlite3
from pathlib import Path
from unittest.mock import patch

import pytest
from anyio.to_thread import run_sync

from agent.base.statedir import recovery
from agent.base.statedir.bootstrap import init_cluster
from agent.features.incidents.archive import FILE_NAME, Archive
from agent.reports.own_node.offline_doctor import _check_state_dir
from store.database.files import database_exists, require_readable
from store.database.sqlite import DATABASE_FILE_NAME
from store.errors import UnavailableError
from tests.agent.base.statedir.failing_reads import Fault, failing_reads
from tests.support.nodes import make_settings, plant

pytestmark = pytest.mark.anyio
once_or_lasting = pytest.mark.parametrize("count", [1, math.inf])


@pytest.fixture
async def settings(tmp_path):
    """Return the settings of a node that would replace a damaged database, because it has a peer."""
    settings = make_settings(tmp_path)
    await run_sync(init_cluster, settings, "n1", "san")
    await run_sync(plant, settings, {"n2": {"ack/y": {"n": "2"}}})
    await start(settings)
    return settings


async def start(settings):
    """Open and close the state. Return the codes of the notices or of the error."""
    try:
        state = await recovery.open_state(settings)
    except UnavailableError as error:
        return [error.code]
    await state.database.close()
    return [notice.code for notice in state.notices]


def at_each_read(path, count):
    """Yield a fault for each read of an operation, until the operation ends before the fault begins."""
    for skip in itertools.count():
        fault = Fault(path, count, skip)
        yield fault
        assert not list(path.parent.glob("*.damaged-*")), skip
        if fault.skip:
            return


@once_or_lasting
async def test_a_start_keeps_the_database(settings, monkeypatch, count):
    path = settings.node.state_dir / DATABASE_FILE_NAME
    checked = []

    def require_closed_and_readable(database):
        checked.append([link for link in Path("/proc/self/fd").iterdir() if link.resolve() == path])
        require_readable(database)

    monkeypatch.setattr(recovery, "require_readable", require_closed_and_readable)
    for fault in at_each_read(path, count):
        with failing_reads(fault):
            assert await start(settings) in ([], ["database-failed"])
    assert checked and not any(checked), "SQLite reported damage, and no connection was open during the direct read"
    assert await start(settings) == []


async def test_a_running_node_recovers_from_lasting_errors(settings):
    database = (await recovery.open_state(settings)).database
    database.is_in_service = True
    records = {"larger than the cache": bytes(500_000)}
    await database.change_records("test", records)
    with failing_reads(Fault(Path(f"{database.path}-wal"), math.inf)):
        for _ in range(3):
            with pytest.raises(UnavailableError) as caught:
                await database.load_records("test")
            assert caught.value.code == "database-failed"
    assert await database.load_records("test") == records
    await database.close()
    assert await start(settings) == []


@once_or_lasting
async def test_the_doctor_does_not_call_the_database_damaged(settings, count):
    codes = set()
    for fault in at_each_read(settings.node.state_dir / DATABASE_FILE_NAME, count):
        with failing_reads(fault):
            codes.update(finding.code for finding in _check_state_dir(settings))
    assert codes == {"database-failed"}


@once_or_lasting
@pytest.mark.parametrize("use", [Archive.load, lambda archive: archive.save(None, [], [], expired=1)], ids=["start", "running"])
def test_the_incidents_are_kept(tmp_path, use, count):
    shutil.copy(Path(__file__).parents[3] / "data/golden/incidents-1" / FILE_NAME, tmp_path)
    archive = Archive(tmp_path)
    errors = []
    for fault in at_each_read(tmp_path / FILE_NAME, count):
        with failing_reads(fault):
            try:
                use(archive)
            except UnavailableError as error:
                errors.append(error.message)
    assert any(("malformed" if count == 1 else "Input/output error") in message for message in errors)
    assert archive.load().episodes


def test_the_incidents_are_kept_if_the_disk_fails_again_during_the_check(tmp_path, monkeypatch):
    archive = Archive(tmp_path)
    archive.load()
    fault = Fault(tmp_path / FILE_NAME, 1, skip=2)
    checks = []

    def read_and_fail_again(path):
        checks.append(path)
        require_readable(path)
        fault.count = math.inf
        fault.skip = 2

    monkeypatch.setattr("agent.features.incidents.archive.require_readable", read_and_fail_again)
    with failing_reads(fault), pytest.raises(UnavailableError):
        archive.load()
    assert checks and (tmp_path / FILE_NAME).exists()


@pytest.mark.parametrize("damage", ["DROP TABLE gaps", "ALTER TABLE node_gaps RENAME stop TO stoq"])
def test_incidents_with_a_damaged_schema_are_moved_aside(tmp_path, damage):
    archive = Archive(tmp_path)
    archive.load()
    with contextlib.closing(sqlite3.connect(tmp_path / FILE_NAME)) as database:
        database.execute(damage)
    with pytest.raises(UnavailableError):
        archive.save(None, [], [], expired=1)
    assert (tmp_path / f"{FILE_NAME}.damaged-1").exists()


@pytest.mark.parametrize("name", ["db", "db-wal", "db-journal"])
def test_each_file_is_read_to_its_end(tmp_path, name):
    (tmp_path / name).write_bytes(bytes(3_000_000))
    with failing_reads(Fault(tmp_path / name, 1, skip=2)), pytest.raises(UnavailableError, match=f"{name}: cannot be read"):
        require_readable(tmp_path / "db")


def test_an_unreadable_inode_is_no_missing_database(tmp_path):
    with pytest.raises(UnavailableError), patch.object(Path, "stat", side_effect=OSError(errno.EIO, "Input/output error")):
        database_exists(tmp_path / "db")
