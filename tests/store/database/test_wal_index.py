"""The wait for a hanging disk before SQLite writes to its shared mapping. `tests/host/test_dead_boot_lun.py` shows the effect."""

import os

import pytest

from store.database.sqlite import Database


@pytest.mark.anyio
async def test_the_index_is_touched_before_a_transaction_begins(tmp_path, monkeypatch):
    database, touched = await Database.open(tmp_path), []
    driver = database._durable.connection.driver_connection
    monkeypatch.setattr(os, "utime", lambda file: touched.append((file, driver.in_transaction)))
    await database.put_meta({"name": b"value"})
    await database._worker.run(database._commit_edits, ())
    await database.close()
    assert touched == [(f"{database.path}-shm", False)] * 2
