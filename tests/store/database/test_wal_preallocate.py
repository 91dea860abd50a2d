import shutil

import pytest

from store.database import wal_preallocate
from store.database.sqlite import Database

pytestmark = pytest.mark.anyio


@pytest.mark.parametrize("empty", [False, True])
async def test_commits_do_not_lengthen_the_log_and_survive_a_crash(tmp_path, monkeypatch, empty):
    monkeypatch.setattr(wal_preallocate, "MIN_FREE_BYTES", 0)
    database = await Database.open(tmp_path / "a")
    await database.put_meta({"before": b"1"})
    if empty:
        await database.close()
        database = await Database.open(tmp_path / "a")
    await database.preallocate_wal()
    log = tmp_path / "a/pathmesh.db-wal"
    size = log.stat().st_size
    await database.put_meta({"after": b"2" * 100_000})
    assert log.stat().st_size == size
    shutil.copytree(tmp_path / "a", tmp_path / "crashed")
    await database.close()
    crashed = await Database.open(tmp_path / "crashed")
    assert (await crashed.load()).meta == {"before": b"1", "after": b"2" * 100_000}
    await crashed.close()


def test_a_disk_that_is_nearly_full_keeps_its_room(tmp_path, monkeypatch):
    monkeypatch.setattr(wal_preallocate, "MIN_FREE_BYTES", 2**62)
    for name in ("db", "db-wal"):
        (tmp_path / name).touch()
    wal_preallocate.preallocate(tmp_path / "db")
    assert (tmp_path / "db-wal").stat().st_size == 0
