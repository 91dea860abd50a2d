"""The person who asked for an edit: a field of its signed bytes that decides nothing.

It is no field of `Edit`. An edit is read and judged without it, as by the versions that do not know it, so nothing that stands there can
make one node refuse what another takes. It is read only to be shown.
"""

import msgspec

from store.limits import limit
from store.replica.edits import Edit, SignedEdit, encode_body


class _WithPerson(Edit, frozen=True):
    person: str = ""


class _PersonAlone(msgspec.Struct):
    person: str = ""


_decoder = msgspec.msgpack.Decoder(_PersonAlone)


def body_with(edit: Edit, person: str) -> bytes:
    """The bytes that the author signs; without a person they are those of the edit alone."""
    return encode_body(_WithPerson(**msgspec.structs.asdict(edit), person=person) if person else edit)


def person_of(signed: SignedEdit | None) -> str | None:
    """Whom the edit's author names, fit to be shown; None if nobody, or if what stands there is no text."""
    if signed is None:
        return None
    try:
        return plain_name(_decoder.decode(signed.body).person) or None
    except (msgspec.MsgspecError, RecursionError, UnicodeDecodeError):
        return None


def plain_name(name: str) -> str:
    """A name cut to its bound, with `?` for each character that cannot be printed."""
    return "".join(c if c.isprintable() else "?" for c in name[: limit("person_chars")])
