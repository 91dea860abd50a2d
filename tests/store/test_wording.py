"""The typography of finished texts."""

import pytest

from store.wording import capitalized, uncapitalized, with_full_stop, without_full_stop


def test_only_the_first_letter_changes_its_case():
    assert (capitalized("the LUN"), uncapitalized("The LUN"), capitalized(""), uncapitalized("")) == ("The LUN", "the LUN", "", "")


@pytest.mark.parametrize(("text", "expected"), [("Wait", "Wait."), ("Wait.", "Wait."), ("Is it?", "Is it?"), ("Run `pvs`", "Run `pvs`")])
def test_a_full_stop_is_added_only_after_words(text, expected):
    assert with_full_stop(text) == expected


def test_only_the_last_full_stop_is_removed():
    assert without_full_stop("One. Two.") == "One. Two"
