"""The ownership file, which mirrors the reconciler's records."""

import pytest

from apply.cells.apply_outcome import ApplyOutcome, ApplyState
from apply.files.ownership_file import OwnershipFile
from apply.files.render import MAIN_DROP_IN
from apply.reconcile.journal import CommittedFiles, OwnedLine
from apply.reconcile.journal_store import JournalStore
from store.kv import MemoryRecords

pytestmark = pytest.mark.anyio

IN_SYNC = ApplyOutcome(ApplyState.IN_SYNC, "d1")
COMMITTED = CommittedFiles({MAIN_DROP_IN: "hash"})


@pytest.fixture
def mirror(tmp_path):
    return OwnershipFile(tmp_path / "written", tmp_path / "machine-id")


@pytest.mark.parametrize("is_lost", [False, True])
async def test_a_new_line_is_mirrored_with_the_verified_files(mirror, is_lost):
    store = JournalStore(MemoryRecords(), mirror)
    await store.commit(IN_SYNC, COMMITTED)
    if is_lost:
        mirror.path.unlink()
    await store.update_ownership({"361": OwnedLine(0.0, "d1", confirmed=True, name="data")})
    assert (mirror.read().files, mirror.read().lines) == (COMMITTED.hashes, {"361": "data"})


async def test_an_unchanged_record_is_not_written_again(mirror):
    store = JournalStore(MemoryRecords(), mirror)
    await store.commit(IN_SYNC, COMMITTED)
    first = mirror.read()
    await store.commit(IN_SYNC, COMMITTED)
    assert mirror.read() == first
