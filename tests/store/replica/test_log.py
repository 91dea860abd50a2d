"""The in-memory edit log."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from store.replica.clocks import Dot
from store.replica.edits import SignedEdit
from store.replica.log import EditLog
from tests.support.edits import Scribe


def filled(count: int) -> tuple[EditLog, list[SignedEdit]]:
    """Return a log with edits by three alternating authors, and those edits."""
    log, edits, clock = EditLog(), [], dict[bytes, int]()
    for n in range(count):
        name = f"n{n % 3}"
        edit = Scribe.edit(name, {f"wwid/{n}": {}}, clock)
        clock = clock | {edit.edit.actor: edit.edit.counter}
        log.append(edit, void=n % 4 == 0)
        edits.append(edit)
    return log, edits


@given(st.sets(st.integers(0, 19)), st.integers(0, 8), st.integers(0, 8))
def test_removing_edits_leaves_the_others_unchanged(gone: set[int], first: int, second: int) -> None:
    log, edits = filled(20)
    copy = log.copy()
    log.remove({edits[n].dot for n in gone} | {Dot(bytes(16), 1)})
    kept = [edit for n, edit in enumerate(edits) if n not in gone]
    assert list(log.edits()) == kept
    assert list(log.raw_edits()) == [edit.raw for edit in kept]
    assert (log.count, log.size) == (len(kept), sum(len(edit.raw) for edit in kept))
    for n, edit in enumerate(edits):
        entry = log.entry(edit.dot)
        assert (entry is None) == (n in gone)
        if entry is not None:
            assert entry.raw == edit.raw
            assert entry.keys == (() if n % 4 == 0 else (f"wwid/{n}",))
    vector = {Scribe.actor("n0"): first, Scribe.actor("n1"): second}
    after = [edit.raw for edit in kept if edit.edit.counter > vector.get(edit.edit.actor, 0)]
    assert [entry.raw for entry in log.after(vector)] == after
    assert {entry.dot for entry in log} == {edit.dot for edit in kept}
    assert list(copy.edits()) == edits and copy.count == 20
    more = Scribe.edit("n0", {}, {Scribe.actor("n0"): 7})
    log.append(more, void=False)
    assert list(log.edits())[-1] == more


def test_edits_of_one_author_must_be_appended_in_order() -> None:
    log, edits = filled(6)
    for edit in edits:
        with pytest.raises(ValueError, match="follow"):
            log.append(edit, void=False)
    assert log.entry(Dot(Scribe.actor("n0"), 9)) is None
    assert log.entry(Dot(bytes(16), 1)) is None
