"""Takes the keys of SCSI reservations out of a document that is handed on. Pure."""

import re

_NAMED = re.compile(rb'reservation[-_]key(?:","before":(?:null|"[\w:]*"),"after":(?:null|"[\w:]*")|(?:[^"\\]|\\[^n])*)')
"""The option's change in the history; or, in a file or a message, the rest of the line that names it."""
_KEY = re.compile(
    rb"""(?x)
    ( ^reservation.key (?:[ =]|\\t)+ | ["'] | \b(?=0[xX]) )
    (?:0[xX])? [0-9a-fA-F]{1,16} \b
    """
)
"""Hex digits right behind the name, in quotes, or with 0x."""


def without_keys(document: bytes) -> bytes:
    """This compact JSON with `(hidden)` for each key. It is not decoded: a dump is large, and comes in encoded pieces."""
    return _NAMED.sub(lambda named: _KEY.sub(rb"\1(hidden)", named[0]), document)
