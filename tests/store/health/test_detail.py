"""Lenient reading of cell details: malformed fields from another node are dropped and valid ones are preserved."""

from collections.abc import Mapping, Sequence
from typing import Annotated, Any, TypedDict

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec import UNSET, UnsetType, convert, field

from store.health.cells import Cell, pack
from store.health.detail import ALL_OR_NOTHING, Detail


class Part(Detail, frozen=True):
    name: str = ""
    number: int = 0


class Counts(TypedDict):
    good: int
    bad: int | None


class Whole(Detail, frozen=True):
    text: str = "none"
    kind: str = field(name="class", default="")
    size: int | None = None
    share: float = 0.0
    names: Sequence[str] = []
    users: Annotated[Sequence[str], ALL_OR_NOTHING] | UnsetType = UNSET
    part: Part | None = None
    parts: Sequence[Part] = []
    by_name: Mapping[str, Sequence[str]] = {}
    counts: Counts = field(default_factory=lambda: Counts(good=0, bad=None))


def read_both(detail: dict[str, Any]) -> Whole:
    """Read the detail both unpacked, as its own node does, and packed, as other nodes do."""
    cell = Cell("k", "x", "healthy", (), detail, {"counter": 1})
    found = cell.read(Whole)
    assert pack(cell).read(Whole) == found
    return found


@pytest.mark.parametrize(
    ("detail_input", "found"),
    [
        ({}, Whole()),
        ({"text": "a", "class": "b", "size": 5, "from the future": {"a": [1]}}, Whole("a", "b", 5)),
        ({"text": 7, "class": "b", "size": "5", "share": 3}, Whole(kind="b", share=3.0)),
        ({"text": None, "size": True, "share": "x"}, Whole()),
        ({"names": ["a", 7, None, "b"]}, Whole(names=["a", "b"])),
        ({"names": "ab"}, Whole()),
        ({"users": ["a", 7]}, Whole()),
        ({"users": []}, Whole(users=[])),
        ({"part": {"name": "a", "number": "7"}}, Whole(part=Part("a"))),
        ({"part": ["a"]}, Whole()),
        ({"parts": [{"name": 7, "number": 7}, "odd", {}]}, Whole(parts=[Part(number=7), Part()])),
        ({"by_name": {"a": ["x", 7], "b": "x", "c": []}}, Whole(by_name={"a": ["x"], "c": []})),
        ({"counts": {"good": "x", "bad": 7, "ugly": 1}}, Whole(counts=Counts(good=0, bad=7))),
        ({"counts": {"good": 7}}, Whole(counts=Counts(good=7, bad=None))),
        ({"counts": 7}, Whole()),
    ],
)
def test_malformed_fields_are_dropped(detail_input: dict[str, Any], found: Whole) -> None:
    assert read_both(detail_input) == found


PLAIN = st.recursive(
    st.none() | st.booleans() | st.integers(-(2**60), 2**60) | st.floats(allow_nan=False, allow_infinity=False) | st.text(max_size=5),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.sampled_from(["name", "number", "good", "a"]), inner, max_size=3),
    max_leaves=8,
)
FIELDS = ["text", "class", "size", "share", "names", "users", "part", "parts", "by_name", "counts", "later"]


@given(st.dictionaries(st.sampled_from(FIELDS), PLAIN))
def test_any_input_is_read_as_a_valid_detail(detail_input: dict[str, Any]) -> None:
    found = read_both(detail_input)
    assert convert(found.to_plain(), Whole) == found


WHOLES = st.builds(
    Whole,
    st.text(),
    st.text(),
    st.none() | st.integers(0, 2**60),
    st.floats(0, 1e9),
    st.lists(st.text()),
    st.just(UNSET) | st.lists(st.text()),
    st.none() | st.builds(Part, st.text(), st.integers(0, 9)),
    st.lists(st.builds(Part, st.text(), st.integers(0, 9))),
    st.dictionaries(st.text(), st.lists(st.text())),
    st.builds(Counts, good=st.integers(0, 9), bad=st.none() | st.integers(0, 9)),
)


@given(WHOLES, st.sampled_from(FIELDS), PLAIN)
def test_a_detail_round_trips_and_one_malformed_field_does_not_affect_others(whole: Whole, name: str, odd: Any) -> None:
    detail_input = whole.to_plain()
    assert read_both(detail_input) == whole
    assert list(detail_input) == [each for each in FIELDS if each in detail_input], "it travels in the order of the fields"
    found = read_both({**detail_input, name: odd}).to_plain()
    assert {key: value for key, value in found.items() if key != name} == {key: value for key, value in detail_input.items() if key != name}
