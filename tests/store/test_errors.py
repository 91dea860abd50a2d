"""Helpers for error messages."""

import pytest

from store.errors import redact_tokens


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
