"""The audit user of an edit, which is signed with the edit but has no effect on its validity."""

import msgpack
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from store.replica.audit_user import audit_user_of, encode_body_with_user
from store.replica.edits import Edit, EditError, SignedEdit, encode_body, seal
from store.replica.snapshot_merge import LateChange

EDIT = Edit(b"a" * 16, 1, {}, 1, "n1", 0.0, {"defaults": {"a": "b"}})
BODY = encode_body(EDIT)


def with_field(field: str, packed: bytes) -> SignedEdit | None:
    """Return the edit with one more field, or None if it is refused."""
    try:
        return seal(EDIT, bytes([BODY[0] + 1]) + BODY[1:] + msgpack.packb(field) + packed, bytes(64))
    except EditError:
        return None


def test_the_user_is_one_more_signed_field() -> None:
    assert encode_body_with_user(EDIT, "") == BODY
    assert msgpack.unpackb(encode_body_with_user(EDIT, "alice")) == msgpack.unpackb(BODY) | {"person": "alice"}


@given(st.binary(max_size=12) | (st.text() | st.floats() | st.lists(st.text()) | st.binary()).map(msgpack.packb))
@example(b"\xa2\xff\xfe")
@example(b"\x91" * 100 + b"\xc0")
@example(b"\x91" * 100_000 + b"\xc0")
def test_any_user_value_is_accepted_or_refused_like_an_unknown_field(packed: bytes) -> None:
    known, unknown = with_field("person", packed), with_field("nobody", packed)
    assert (known and known.edit) == (unknown and unknown.edit)
    assert (audit_user_of(known) or "").isprintable()


@pytest.mark.parametrize(
    ("written", "shown"),
    [("jörg", "jörg"), ("a\x1b\n\u202e", "a???"), pytest.param("x" * 50_000, "x" * 64, id="long"), ("", None), (7, None), (b"x", None)],
)
def test_only_text_is_shown(written: object, shown: str | None) -> None:
    signed = with_field("person", msgpack.packb(written))
    assert signed is not None and signed.edit == EDIT and audit_user_of(signed) == shown


def test_a_rewritten_edit_keeps_the_user_and_the_original_node() -> None:
    late = LateChange({}, {}, "late: n2: why", (), 0.0, 1, EDIT.dot, "n2", "alice")
    assert late.reason_and_user("n2") == ("late: n2: why", "alice")
    assert late.reason_and_user("n3") == ("late: alice@n2: why", "")
