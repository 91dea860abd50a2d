"""The decoding of stored records."""

import pytest

from store.kv import decode_json


def test_a_record_is_decoded_as_its_type() -> None:
    assert decode_json(b'["a"]', tuple[str, ...]) == ("a",)


@pytest.mark.parametrize("data", [b"", b'["a"', b"[1]", b'["\xff"]'])
def test_an_empty_or_damaged_record_has_no_value(data: bytes) -> None:
    assert decode_json(data, list[str]) is None
