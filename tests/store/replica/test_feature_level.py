"""The stored feature level and the edit kinds that each level supports."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from store.replica.auth.members import Role, may_author
from store.replica.edits import CHANGE, LATE, RESOLVE
from store.replica.feature_level import (
    FIRST_LEVEL,
    KIND_LEVELS,
    LEVEL_KEY,
    MAX_LEVEL,
    KindSupport,
    classify_kind,
    level_value,
    members_below_level,
    read_level,
)


@given(st.integers(1, 999_999))
def test_a_level_round_trips(level: int) -> None:
    assert read_level(level_value(level)) == level


@given(st.none() | st.dictionaries(st.sampled_from(["level", "x"]), st.text(max_size=10)))
def test_a_missing_or_invalid_level_is_the_first_level(value: dict[str, str] | None) -> None:
    assert read_level(value) >= FIRST_LEVEL
    if value is None or not value.get("level", "").isdigit():
        assert read_level(value) == FIRST_LEVEL


@given(st.dictionaries(st.sampled_from(["n1", "n2", "n3"]), st.none() | st.integers(1, 5)), st.integers(1, 5))
def test_nodes_that_do_not_support_a_level_are_listed(spoken: dict[str, int | None], level: int) -> None:
    missing = members_below_level(level, spoken)
    assert list(missing) == sorted(missing)
    for name, highest in spoken.items():
        assert (name in missing) is (highest is None or highest < level)


def test_this_version_supports_the_level_it_writes_and_only_admins_write_it() -> None:
    assert MAX_LEVEL >= FIRST_LEVEL
    assert [role for role in Role if may_author(role, [LEVEL_KEY])] == [Role.ADMIN]


@st.composite
def versions(draw: st.DrawFn) -> tuple[int, dict[str, int]]:
    """Draw the level that a version supports, and the level that introduced each edit kind."""
    brought = {CHANGE: FIRST_LEVEL, **draw(st.dictionaries(st.sampled_from(["merge", "split", "move"]), st.integers(FIRST_LEVEL, 5)))}
    speaks = draw(st.integers(FIRST_LEVEL, 6))
    return speaks, brought


@given(
    versions(), st.integers(FIRST_LEVEL, 6), st.integers(FIRST_LEVEL, 6), st.sampled_from([CHANGE, "merge", "split", "move", "nonsense"])
)
def test_all_versions_that_can_decide_classify_a_kind_identically(
    found: tuple[int, dict[str, int]], other: int, written_at: int, kind: str
) -> None:
    one, brought = found

    def classify(speaks: int) -> KindSupport:
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr("store.replica.feature_level.MAX_LEVEL", speaks)
            patch.setattr("store.replica.feature_level.KIND_LEVELS", {name: level for name, level in brought.items() if level <= speaks})
            return classify_kind(kind, written_at)

    there = kind in brought and brought[kind] <= written_at
    for speaks in (one, other):
        if speaks >= written_at:
            assert classify(speaks) is (KindSupport.KNOWN if there else KindSupport.IMPOSSIBLE)
        elif kind in brought and brought[kind] <= speaks:
            assert classify(speaks) is KindSupport.KNOWN
        else:
            assert classify(speaks) is KindSupport.LATER


def test_this_version_knows_nothing_beyond_its_own_level() -> None:
    assert KIND_LEVELS.keys() == {CHANGE, RESOLVE, LATE} and max(KIND_LEVELS.values()) <= MAX_LEVEL
