"""Pathmesh owns only the lines that it has added, also if another program or a failing database interferes with the append."""

import pytest

from apply.files.allow_list import WWIDS_FILE_HEADER
from apply.files.allow_list_file import WwidsError, read_allow_list
from apply.reconcile.allow_list_ownership import AllowListOwnership
from apply.reconcile.journal import Journal
from apply.reconcile.journal_store import JournalStore
from store.errors import UnavailableError
from store.kv import MemoryRecords

pytestmark = pytest.mark.anyio

A, B = "3600a", "3600b"
BEFORE_APPEND, AFTER_APPEND = "apply.files.allow_list_file.owned", "apply.files.allow_list_file.appended"


class AllowListHost:
    """An allow-list with its records. `hooks` has the actions to run at each failpoint, one for each time that it is reached."""

    def __init__(self, path):
        path.write_bytes(WWIDS_FILE_HEADER)
        self.path = path
        self.records = MemoryRecords()
        self.hooks = {}

    def write_foreign_line(self, wwid):
        self.path.write_text(f"{self.path.read_text()}/{wwid}/\n")

    async def allow(self, *wwids):
        ownership = AllowListOwnership(self.path, JournalStore(self.records), lambda: 0.0, self._run_hook)
        return await ownership.allow(Journal("digest", {}), wwids, {})

    async def owned(self):
        return set((await JournalStore(self.records).load()).owned)

    def _run_hook(self, point):
        if self.hooks.get(point):
            self.hooks[point].pop()()


@pytest.fixture
def host(tmp_path):
    return AllowListHost(tmp_path / "wwids")


async def test_a_line_that_another_program_adds_first_stays_foreign(host):
    host.hooks[BEFORE_APPEND] = [lambda: host.write_foreign_line(A)]
    assert await host.allow(A, B) == (B,)
    assert (read_allow_list(host.path).active, await host.owned()) == ({A, B}, {B})


async def test_a_file_that_keeps_changing_is_an_error_and_leaves_no_owned_line(host):
    host.hooks[BEFORE_APPEND] = [lambda: host.write_foreign_line(B)] * 100
    with pytest.raises(WwidsError, match="keeps changing"):
        await host.allow(A)
    assert (read_allow_list(host.path).active, await host.owned()) == ({B}, set())


async def test_lines_whose_ownership_cannot_be_confirmed_are_withdrawn(host):
    async def fail(*_):
        raise UnavailableError("the disk is full", code="disk-full")

    host.hooks[AFTER_APPEND] = [lambda: setattr(host.records, "change", fail)]
    with pytest.raises(UnavailableError, match="disk is full"):
        await host.allow(A)
    assert not read_allow_list(host.path).active


async def test_nothing_is_recorded_if_every_line_exists(host):
    host.write_foreign_line(A)
    assert await host.allow(A) == ()
    records = await JournalStore(host.records).load()
    assert (records.journal, records.owned) == (None, {})
