"""Tracking of the rows that changed since a version. No change is missed, and a version that is too old is reported."""

from hypothesis import given
from hypothesis import strategies as st

from agent.cluster.view.matrix.change_tracking import RowChanges, RowKey, RowVersions
from store.limits import limit

A, B = ("k", "a"), ("k", "b")


def test_changed_and_removed_rows_are_listed() -> None:
    versions = RowVersions()
    versions.mark_changed([A, B], 1)
    versions.mark_changed([A], 3)
    versions.mark_removed(B, 4)
    assert versions.since(0) == RowChanges(frozenset({A}), frozenset({B}))
    assert versions.since(3) == RowChanges(frozenset(), frozenset({B}))
    assert versions.since(4) == RowChanges(frozenset(), frozenset())
    versions.mark_changed([B], 5)
    assert versions.since(3) == RowChanges(frozenset({B}), frozenset()), "what came again is not gone"


def test_too_many_removals_expire_old_versions() -> None:
    versions = RowVersions()
    for number in range(limit("matrix_rows_gone") + 2):
        versions.mark_removed(("k", str(number)), number + 1)
    assert versions.since(1) is None
    kept = versions.since(2)
    assert kept is not None and len(kept.removed) == limit("matrix_rows_gone")


@given(st.lists(st.tuples(st.sampled_from("abcd"), st.booleans()), max_size=40), st.integers(0, 40))
def test_an_incremental_reader_has_the_current_rows(steps: list[tuple[str, bool]], version: int) -> None:
    versions = RowVersions()
    states: list[dict[RowKey, int]] = [{}]
    for number, (name, there) in enumerate(steps, 1):
        now = dict(states[-1])
        if there:
            now[("k", name)] = number
            versions.mark_changed([("k", name)], number)
        else:
            now.pop(("k", name), None)
            versions.mark_removed(("k", name), number)
        states.append(now)
    version = min(version, len(steps))
    changes = versions.since(version)
    assert changes is not None
    held = {key: at for key, at in states[version].items() if key not in changes.removed}
    held |= {key: states[-1][key] for key in changes.changed}
    assert held == states[-1]
    assert all(states[version].get(key) != states[-1][key] for key in changes.changed)
