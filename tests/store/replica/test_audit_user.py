"""The person of an edit is signed with it, and decides nothing."""

import msgpack
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from store.replica.audit_user import audit_user_of, encode_body_with_user
from store.replica.edits import Edit, EditError, SignedEdit, encode_body, seal
from store.replica.snapshot_merge import LateChange

EDIT = Edit(b"a" * 16, 1, {}, 1, "n1", 0.0, {"defaults": {"a": "b"}})
BODY = encode_body(EDIT)


def having(field: str, packed: bytes) -> SignedEdit | None:
    """The edit with one more field; None if it is refused."""
    try:
        return seal(EDIT, bytes([BODY[0] + 1]) + BODY[1:] + msgpack.packb(field) + packed, bytes(64))
    except EditError:
        return None


def test_it_is_one_more_field_of_what_is_signed() -> None:
    assert encode_body_with_user(EDIT, "") == BODY
    assert msgpack.unpackb(encode_body_with_user(EDIT, "alice")) == msgpack.unpackb(BODY) | {"person": "alice"}


@given(st.binary(max_size=12) | (st.text() | st.floats() | st.lists(st.text()) | st.binary()).map(msgpack.packb))
@example(b"\xa2\xff\xfe")
@example(b"\x91" * 100 + b"\xc0")
@example(b"\x91" * 100_000 + b"\xc0")
def test_whatever_stands_there_is_taken_or_refused_as_in_a_field_that_nobody_knows(packed: bytes) -> None:
    known, unknown = having("person", packed), having("nobody", packed)
    assert (known and known.edit) == (unknown and unknown.edit)
    assert (audit_user_of(known) or "").isprintable()


@pytest.mark.parametrize(
    ("written", "shown"),
    [("jörg", "jörg"), ("a\x1b\n\u202e", "a???"), pytest.param("x" * 50_000, "x" * 64, id="long"), ("", None), (7, None), (b"x", None)],
)
def test_only_text_is_shown(written: object, shown: str | None) -> None:
    signed = having("person", msgpack.packb(written))
    assert signed is not None and signed.edit == EDIT and audit_user_of(signed) == shown


def test_written_anew_the_person_stays_with_their_node() -> None:
    late = LateChange({}, {}, "late: n2: why", (), 0.0, 1, EDIT.dot, "n2", "alice")
    assert late.reason_and_user("n2") == ("late: n2: why", "alice")
    assert late.reason_and_user("n3") == ("late: alice@n2: why", "")
