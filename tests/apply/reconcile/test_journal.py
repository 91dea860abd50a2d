"""Ownership of allow-list lines after a crash: a line is managed only if the journaled append is the only change."""

import hashlib

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.cells.apply_outcome import ApplyError, ApplyOutcome, ApplyState
from apply.files.allow_list import AllowList
from apply.reconcile.journal import (
    AppendIntent,
    CommittedFiles,
    Journal,
    JournalState,
    OwnedLine,
    resolve_unconfirmed,
    size_before_torn_append,
)
from apply.reconcile.journal_store import JOURNAL_KIND, OWNERSHIP_KIND, JournalStore
from scripts.memory_records import MemoryRecords

BEFORE = b"# header\n/360hand/\n"
ROW = OwnedLine(1.0, "d")
JOURNAL = Journal("d", {"a": ("h",)}, saved={"a": "g"})


def interrupted(before: bytes = BEFORE, wwids: tuple[str, ...] = ("361", "362")) -> tuple[JournalState, bytes]:
    payload = AllowList(before).addition(wwids).payload
    appending = AppendIntent(len(before), hashlib.sha256(before).hexdigest(), payload, wwids)
    owned = dict.fromkeys(wwids, ROW) | {"369": OwnedLine(0.0, "c", True)}
    return JournalState(journal=Journal("d", {}, appending), owned=owned), payload


def test_a_completed_append_is_managed() -> None:
    remembered, payload = interrupted()
    confirmed, forgotten = resolve_unconfirmed(remembered, BEFORE + payload)
    assert confirmed == {"361": OwnedLine(1.0, "d", True), "362": OwnedLine(1.0, "d", True)}
    assert forgotten == frozenset()


@pytest.mark.parametrize("content", [BEFORE, b"", BEFORE + b"/other/\n", b"x" + BEFORE])
def test_an_append_that_did_not_happen_is_forgotten(content: bytes) -> None:
    remembered, _ = interrupted()
    assert resolve_unconfirmed(remembered, content) == ({}, frozenset({"361", "362"}))


def test_anything_else_that_changed_makes_the_lines_foreign() -> None:
    remembered, payload = interrupted()
    for content in (BEFORE + payload + b"/later/\n", BEFORE + b"/other/\n" + payload, BEFORE.replace(b"hand", b"HAND") + payload):
        assert resolve_unconfirmed(remembered, content) == ({}, frozenset({"361", "362"}))


def test_a_part_of_the_append_proves_nothing() -> None:
    remembered, payload = interrupted()
    for end in range(len(payload)):
        assert resolve_unconfirmed(remembered, BEFORE + payload[:end]) == ({}, frozenset({"361", "362"}))


def test_a_torn_append_is_distinguished_from_foreign_lines() -> None:
    remembered, payload = interrupted()
    cuts = {end for end in range(len(payload) + 1) if size_before_torn_append(remembered, BEFORE + payload[:end]) == len(BEFORE)}
    assert {payload[:end] for end in cuts} == {b"/", b"/3", b"/36", b"/361", *(b"/361/\n" + b for b in (b"/", b"/3", b"/36", b"/362"))}
    for content in (BEFORE.replace(b"hand", b"HAND") + b"/36", BEFORE + b"/36x", BEFORE + b"/36\n", BEFORE + b"x/36", b"/36"):
        assert size_before_torn_append(remembered, content) is None
    for content in (b"# Multipath wwids, Ver", b"/36"):
        assert (size_before_torn_append(interrupted(b"")[0], content) == 0) == content.startswith(b"#")


def test_only_an_open_append_can_be_torn() -> None:
    remembered, payload = interrupted()
    half = BEFORE + payload[:3]
    confirmed = {wwid: OwnedLine(1.0, "d", True) for wwid in ("361", "362")}
    for owned in ({}, confirmed):
        assert size_before_torn_append(JournalState(journal=remembered.journal, owned=owned), half) is None
    assert size_before_torn_append(JournalState(owned=remembered.owned), half) is None


def test_lines_enabled_in_place_are_managed_if_nothing_else_changed() -> None:
    before = BEFORE + b"#361/\n#363/\n"
    addition = AllowList(before).addition({"361", "362", "363"})
    appending = AppendIntent(len(before), hashlib.sha256(before).hexdigest(), addition.payload, ("362",), addition.enable)
    remembered = JournalState(journal=Journal("d", {}, appending), owned=dict.fromkeys(("361", "362", "363"), ROW))

    def managed(content: bytes) -> set[str]:
        confirmed, forgotten = resolve_unconfirmed(remembered, content)
        assert confirmed.keys() | forgotten == {"361", "362", "363"}
        return set(confirmed)

    enabled = BEFORE + b"/361/\n/363/\n"
    assert managed(before) == set()
    assert managed(BEFORE + b"/361/\n#363/\n") == {"361"}
    assert managed(enabled) == managed(enabled + b"/other/\n") == {"361", "363"}
    assert managed(enabled + addition.payload) == {"361", "362", "363"}
    assert managed(enabled.replace(b"hand", b"HAND")) == set()
    assert size_before_torn_append(remembered, enabled + addition.payload[:3]) == len(before)


def test_rows_without_a_journal_are_forgotten_and_confirmed_ones_stay() -> None:
    assert resolve_unconfirmed(JournalState(owned={"361": ROW, "369": OwnedLine(0.0, "c", True)}), BEFORE + b"/361/\n") == (
        {},
        frozenset({"361"}),
    )


@given(st.binary(max_size=60), st.binary(max_size=60))
def test_only_the_journaled_content_confirms_ownership(before: bytes, after: bytes) -> None:
    remembered, payload = interrupted(before)
    confirmed, forgotten = resolve_unconfirmed(remembered, after)
    assert confirmed.keys() | forgotten == {"361", "362"}
    if confirmed:
        assert after == before + payload


@pytest.mark.anyio
async def test_records_survive() -> None:
    records = MemoryRecords()
    ledger = JournalStore(records)
    assert await ledger.load() == JournalState()
    outcome = ApplyOutcome(ApplyState.IN_SYNC, "d", "d", 5.0, (ApplyError("a", "b", "c", 1.0, 2),))
    await ledger.open(JOURNAL)
    await ledger.update_ownership({"361": ROW})
    assert await JournalStore(records).load() == JournalState(journal=JOURNAL, owned={"361": ROW})
    committed = CommittedFiles({"f": "h"}, "print", 7)
    await ledger.commit(outcome, committed, {"369"})
    assert await JournalStore(records).load() == JournalState(None, outcome, committed, ("369",), {"361": ROW})
    await ledger.record(outcome, pruned=True)
    await ledger.update_ownership({}, ["361"])
    assert await JournalStore(records).load() == JournalState(None, outcome, committed)


@pytest.mark.anyio
async def test_unreadable_records_make_nothing_managed() -> None:
    records = MemoryRecords()
    await records.change(JOURNAL_KIND, {"journal": b"\xff", "committed": b"junk", "outcome": b"", "pruning": b"\x01"})
    await records.change(OWNERSHIP_KIND, {"361": b"\x00"})
    assert await JournalStore(records).load() == JournalState()


def test_the_hashes_that_make_a_file_managed() -> None:
    committed = CommittedFiles({"a": "c"})
    assert JournalState(committed=committed).known_hashes("a") == ("c",)
    assert JournalState(journal=JOURNAL, committed=committed).known_hashes("a") == ("c", "g", "h")
    assert JournalState(journal=JOURNAL, committed=committed).known_hashes("b") == ()
