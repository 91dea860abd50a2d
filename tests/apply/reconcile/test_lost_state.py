"""Recovery of file and line ownership on a node whose state was lost or restored from an older copy."""

import copy
import shutil
from typing import Any

import pytest

from apply.cells.apply_outcome import ApplyState
from apply.config.model import Lun
from apply.files.ownership_file import OwnershipFile
from apply.files.render import MAIN_DROP_IN
from apply.reconcile.journal_store import JournalStore
from scripts.memory_records import MemoryRecords

pytestmark = pytest.mark.anyio

A, B, HAND = (f"3600000000000000{n:02x}" for n in range(3))


@pytest.fixture
def host(old_host: Any) -> Any:
    """Return a host without user-friendly names and with one foreign allow-list line."""
    old_host.write("10-local.conf", "")
    old_host.visible(A, B, HAND)
    old_host.paths.wwids.write_text(f"/{HAND}/\n")
    return old_host


def discard_state(host: Any) -> None:
    """Discard the state directory, as the manual instructs for rejoining."""
    host.records = MemoryRecords()
    shutil.rmtree(host.paths.state_dir)


async def owned(host: Any) -> set[str]:
    return set((await JournalStore(host.records).load()).owned)


async def test_a_rejoined_node_resumes_managing_its_files(host: Any) -> None:
    async with host.running():
        await host.converge(Lun(A, "a"), Lun(B, "b"))
        discard_state(host)
        before = host.files()
        waiting = await host.converge(Lun(A, "new"), may_remove=False)
        assert (waiting.state, [note.code for note in waiting.notes]) == (ApplyState.PENDING, ["prune-deferred"])
        assert (host.files(), host.active) == (before, [A, B, HAND]), "as long as it may not know everything"
        host.used[B] = "mounted on /srv"
        outcome = await host.converge(Lun(A, "new"))
        assert (outcome.state, [error.code for error in outcome.errors]) == (ApplyState.IN_SYNC, ["prune-deferred"])
        assert (await host.names(), await owned(host)) == ({A: "new", B: "b", HAND: HAND}, {A, B})
        host.used.clear()
        assert (await host.converge(Lun(A, "new"))).removed == (B,)
        assert (host.active, await owned(host)) == ([A, HAND], {A})


@pytest.mark.parametrize("what", ["text", "header", "older version"])
async def test_an_edited_file_is_never_overwritten(host: Any, what: str) -> None:
    path = host.paths.conf_dir / MAIN_DROP_IN
    async with host.running():
        await host.converge(Lun(A, "a"))
        text = path.read_text()
        edited = {
            "text": text.replace('"a"', '"mine"'),
            "header": "# Written by pathmesh. I changed this.\n" + text.partition("\n")[2],
            "older version": "".join(line for line in text.splitlines(keepends=True) if not line.startswith("# sha256")) + "# mine\n",
        }[what]
        path.write_text(edited)
        discard_state(host)
        outcome = await host.converge(Lun(A, "b"))
        assert (outcome.state, [error.code for error in outcome.errors]) == (ApplyState.FAILED, ["foreign-or-edited-file"])
        assert path.read_text() == edited


async def test_a_file_of_an_older_version_is_known_by_the_ownership_file(host: Any) -> None:
    """The file has no checksum, and an upgrade does not add one."""
    path = host.paths.conf_dir / MAIN_DROP_IN
    async with host.running():
        await host.converge(Lun(A, "a"))
        old = b"".join(line for line in path.read_bytes().splitlines(keepends=True) if not line.startswith(b"# sha256"))
        path.write_bytes(old)
        records = JournalStore(host.records)
        remembered = await records.load()
        assert remembered.outcome is not None
        from apply.files.render import sha256  # what the older version remembered of its file

        committed = type(remembered.committed)({MAIN_DROP_IN: sha256(old)}, host.paths.fingerprint())
        await records.commit(remembered.outcome, committed)
        host.paths.ownership_file.unlink()
        shutil.copyfile(path, host.paths.backup_dir / MAIN_DROP_IN)
        assert (await host.converge(Lun(A, "a"))).changed is False
        assert path.read_bytes() == old, "an upgrade alone changes no file"
        discard_state(host)
        assert (await host.converge(Lun(A, "b"))).state is ApplyState.IN_SYNC
        assert (await host.names())[A] == "b" and b"# sha256" in path.read_bytes()


async def test_a_restored_older_state_claims_no_foreign_line(host: Any) -> None:
    async with host.running():
        await host.converge(Lun(A), Lun(B))
        old = copy.deepcopy(host.records)
        await host.converge(Lun(A))
        assert host.active == [A, HAND]
        host.paths.wwids.write_text(host.paths.wwids.read_text() + f"/{B}/\n")  # by hand, for something else
        host.records = old
        outcome = await host.converge(Lun(A))
        assert (outcome.state, outcome.removed, host.active, await owned(host)) == (ApplyState.IN_SYNC, (), [A, B, HAND], {A})


async def test_files_from_before_the_state_loss_stay_while_nothing_is_configured(host: Any) -> None:
    """When a lost cluster is recreated, the node starts before the configuration is restored."""
    async with host.running():
        await host.converge(Lun(A, "a"), Lun(B, "b"))
        before = host.files(), host.active, await host.names()
        discard_state(host)
        for force in (False, True, False):
            outcome = await host.converge(waits=True, force=force)
            assert (outcome.state, "--allow-removals" in outcome.notes[0].hint) == (ApplyState.PENDING, True)
        assert (host.files(), host.active, await host.names()) == before
        assert (await host.converge(Lun(A, "a"), Lun(B, "b"))).state is ApplyState.IN_SYNC
        assert (await host.names(), await owned(host)) == (before[2], {A, B})
        discard_state(host)
        assert (await host.converge(force=True)).state is ApplyState.IN_SYNC
        assert (host.files(), host.active, host.paths.ownership_file.exists()) == ({}, [HAND], False)


async def test_an_ownership_file_that_a_crash_left_behind_is_brought_up_to_date(host: Any) -> None:
    async with host.running():
        await host.converge(Lun(A))
        old = host.paths.ownership_file.read_bytes()
        await host.converge(Lun(A), Lun(B))
        new = host.paths.ownership_file.read_bytes()
        for lost in (old, None):
            host.paths.ownership_file.unlink()
            if lost is not None:
                host.paths.ownership_file.write_bytes(lost)
            await host.converge(Lun(A), Lun(B))
            assert await owned(host) == {A, B}, "the database knows better"
            found = OwnershipFile(host.paths.ownership_file, host.paths.machine_id).read()
            assert found is not None and found.lines.keys() == {A, B}
        assert new != host.paths.ownership_file.read_bytes(), "its number has grown"


@pytest.mark.parametrize("how", ["another host", "cut", "changed", "later version", "absent", "a directory"])
async def test_an_invalid_ownership_file_makes_nothing_managed(host: Any, how: str) -> None:
    note = host.paths.ownership_file
    async with host.running():
        await host.converge(Lun(A), Lun(B))
        text = note.read_text()
        match how:
            case "another host":
                host.paths.machine_id.write_text("other\n")
            case "cut":
                note.write_text(text[:-20])
            case "changed":
                note.write_text(text.replace(B, HAND))
            case "later version":
                note.write_text(text.replace("pathmesh-written-1", "pathmesh-written-2"))
            case _:
                note.unlink()
        if how == "a directory":
            note.mkdir()
        discard_state(host)
        outcome = await host.converge(Lun(A))
        assert (outcome.state, outcome.removed, host.active) == (ApplyState.IN_SYNC, (), [A, B, HAND])
        assert await owned(host) == set()
        assert ([n.code for n in (await host.converge(Lun(A))).notes] == ["write-failed"]) == (how == "a directory")


async def test_the_ownership_file_records_the_current_ownership(host: Any) -> None:
    record = OwnershipFile(host.paths.ownership_file, host.paths.machine_id)
    async with host.running():
        await host.converge(Lun(A, "a"), Lun(HAND))
        found = record.read()
        assert found is not None and (found.lines, found.files.keys()) == ({A: "a"}, {MAIN_DROP_IN})
        assert host.paths.ownership_file.stat().st_mode & 0o777 == 0o600
        stamp = host.paths.ownership_file.stat().st_mtime_ns
        await host.converge(Lun(A, "a"), Lun(HAND))
        assert host.paths.ownership_file.stat().st_mtime_ns == stamp
        await host.converge(Lun(A, "z"), Lun(HAND))
        found = record.read()
        assert found is not None and found.lines == {A: "z"}, "fstab may have the name when it is to go"


async def test_foreign_names_survive_the_loss_of_the_records_too(old_host: Any) -> None:
    old_host.visible(A, B, HAND, held=[HAND])
    async with old_host.running():
        before = await old_host.names()
        await old_host.converge(Lun(A, "a"))
        discard_state(old_host)
        for luns in ((Lun(A, "b"),), (Lun(A, "b"), Lun(B, "c"))):
            assert (await old_host.converge(*luns)).state is ApplyState.IN_SYNC
        assert await old_host.names() == {A: "b", B: "c", HAND: before[HAND]}
        discard_state(old_host)
        assert (await old_host.converge(force=True)).state is ApplyState.IN_SYNC
        assert await old_host.names() == before
