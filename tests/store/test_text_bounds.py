"""Checks of length and nesting, which report the line at which a bound is exceeded."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from store.limits import limit
from store.text_bounds import check_length, check_toml_nesting
from store.text_decoding import InvalidText

MOST = limit("nesting_depth")
PUNCTUATION = st.text("[]{}.\"'\\#\n a", max_size=80)


def test_the_line_in_which_the_length_is_exceeded_is_reported() -> None:
    check_length(b"a\nb\n", 4)
    with pytest.raises(InvalidText, match="line 3: the file is longer than 4 bytes"):
        check_length(b"a\nb\n\n", 4)


@given(PUNCTUATION, st.integers(MOST - 1, MOST + 2))
def test_only_brackets_outside_strings_count(content: str, depth: int) -> None:
    value = json.dumps(content) + ",\n" + "[" * (depth - 1) + "]" * (depth - 1)
    if depth <= MOST:
        check_toml_nesting(f"a = [{value}]")
    else:
        with pytest.raises(InvalidText, match="line 2: "):
            check_toml_nesting(f"a = [{value}]")


@pytest.mark.parametrize("form", ["# {}", "a = '{}'", "a = '''\n'{}'\n'''", 'a = """\n"{}\\"""\n"""', "a = [" + "1.5, " * 40 + "] # {}"])
def test_toml_comments_strings_and_floats_are_no_nesting(form: str) -> None:
    text = form.format("[{." * 40) + "\n"
    check_toml_nesting(text)
    with pytest.raises(InvalidText, match=f"line {len(text.splitlines()) + 1}: "):
        check_toml_nesting(text + "b." * (MOST + 1) + "b = 1\n")
