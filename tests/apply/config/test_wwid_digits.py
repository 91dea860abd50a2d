"""Suggestions for a text that contains the digits of a known LUN."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.config.checks.unseen_luns import with_suggestions
from apply.config.importing.bindings_wwids import read_bindings, read_wwids
from apply.config.model import build_model
from apply.config.wwid_digits import WwidDigits
from apply.options.wwid import parse_wwid
from store.errors import UsageError
from tests.apply.config.checks.test_unseen_luns import Seeing, hints
from tests.apply.config.test_lun_names import names

A = "3600a098038314353763f505349676e35"
SIBLING = "3600a098038314353763f505349676e36"
NOTATIONS = [f"san:{A}", "3600a0980-3831-4353-763f-505349676e35", f"vml.0200010000{A[1:].upper()}4c554e20432d", f"san:0.0.1.scsi-{A}"]


@given(st.text("gh.:-_/ ", min_size=1), st.lists(st.sampled_from(["", "-", ":", " "]), min_size=32, max_size=32), st.text("gh.:-_/ "))
def test_the_digits_are_found_whatever_separates_or_surrounds_them(before: str, separators: list[str], after: str) -> None:
    digits = "".join(digit + separator for digit, separator in zip(A[1:], separators, strict=True))
    assert WwidDigits([SIBLING, A]).contained_in(before + digits + after) == A


def test_other_kinds_of_wwid_are_found_and_weak_matches_are_not() -> None:
    digits = WwidDigits([A, "eui.0025385b71b0a1c2", "1IET_00010001", "1abc"])
    assert digits.contained_in("ns:00-25-38-5B-71-B0-A1-C2") == "eui.0025385b71b0a1c2"
    assert digits.contained_in("san:1IET_00010001") == "1IET_00010001"
    assert [digits.contained_in(text) for text in (A, SIBLING, "san:1abc", "")] == [None] * 4


@pytest.mark.parametrize("text", NOTATIONS)
def test_every_place_that_takes_a_wwid_suggests_the_visible_lun(text: str) -> None:
    assert hints({}, text, seen=(A, SIBLING)) == {text: f"did you mean {A}, which is seen and not allow-listed?"}
    assert hints({f"wwid/{A}": {}}, text, seen=(A, SIBLING)) == {text: f"did you mean {A}, which is allow-listed already?"}
    suggestion = f"did you mean {A}?"
    assert names(seen=(A, SIBLING)).hint(text) == names(A).hint(text) == suggestion
    for importing in (read_wwids(f"/{text}/\n"), read_bindings(f"data {text}\n")):
        assert [note.hint for note in importing({}, Seeing(A), build_model)[1]] == [suggestion]
    document = {"storage/san": {"type": "multipath", "wwids": text}, "storage/vg": {"type": "lvm", "vgname": "vg", "base": f"san:{text}"}}
    assert [problem.hint for problem in with_suggestions(build_model(document, {}).problems, document, Seeing(A))] == [suggestion] * 2


def test_a_text_that_cannot_be_a_wwid_is_refused_with_the_suggestion() -> None:
    with pytest.raises(UsageError) as typed:
        names(seen=(A,)).resolve_new(f"LUN id/{A[1:]}")
    with pytest.raises(UsageError) as imported:
        parse_wwid(f"san/{A}")
    assert typed.value.hint == imported.value.hint == f"did you mean {A}?"
