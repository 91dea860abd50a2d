"""Words as people write and copy them."""

import pytest

from store.booleans import redact_tokens, strip_punctuation


@pytest.mark.parametrize("written", ["9f3a21c0:17", " 9f3a21c0:17\n", "`9f3a21c0:17`,", '"9f3a21c0:17".', "(9f3a21c0:17)"])
def test_what_was_copied_along_is_left_out(written: str) -> None:
    assert strip_punctuation(written) == "9f3a21c0:17"


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("no such command 'pmj1.c2Vj_cmV-0'", "no such command 'pmj1....'"),
        ("pmj1.AAAA and pmj23.BBBB", "pmj1.... and pmj23...."),
        ("LUN pmj is not here", "LUN pmj is not here"),
    ],
)
def test_no_token_is_shown(text: str, shown: str) -> None:
    assert redact_tokens(text) == shown
