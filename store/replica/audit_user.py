"""The name of the user who requested an edit, stored in the edit's signed bytes for display only.

The name is deliberately not a field of `Edit`. Edits are decoded and validated without it, exactly as in versions that do not know
the field. Its content therefore cannot make one node reject an edit that another node accepts.
"""

import msgspec

from store.limits import limit
from store.replica.edits import Edit, SignedEdit, encode_body
from store.text_decoding import replace_unprintable


class _EditWithUser(Edit, frozen=True):
    person: str = ""


class _UserField(msgspec.Struct):
    person: str = ""


_decoder = msgspec.msgpack.Decoder(_UserField)


def encode_body_with_user(edit: Edit, person: str) -> bytes:
    """Return the bytes that the author signs. Without a user, they equal the plain encoding of the edit."""
    return encode_body(_EditWithUser(**msgspec.structs.asdict(edit), person=person) if person else edit)


def audit_user_of(signed: SignedEdit | None) -> str | None:
    """Return the edit's user name, sanitised for display, or None if it is missing or not a string."""
    if signed is None:
        return None
    try:
        return sanitize_user_name(_decoder.decode(signed.body).person) or None
    except (msgspec.MsgspecError, RecursionError, UnicodeDecodeError):
        return None


def sanitize_user_name(name: str) -> str:
    """Truncate a name to its limit and replace unprintable characters with `?`."""
    return replace_unprintable(name[: limit("person_chars")])
