"""Redaction of SCSI reservation keys from a document that is passed on. This module does no I/O."""

import re

_OPTION_MENTION = re.compile(rb'reservation[-_]key(?:","before":(?:null|"[\w:]*"),"after":(?:null|"[\w:]*")|(?:[^"\\]|\\[^n])*)')
"""Matches a change of the option in the history, or the rest of a line that names the option in a file or a message."""
_KEY = re.compile(
    rb"""(?x)
    ( ^reservation.key (?:[ =]|\\t)+ | ["'] | \b(?=0[xX]) )
    (?:0[xX])? [0-9a-fA-F]{1,16} \b
    """
)
"""Matches hex digits that directly follow the option's name, are quoted, or start with 0x."""


def redact_reservation_keys(document: bytes) -> bytes:
    """Replace each key in compact JSON with `(hidden)`. The JSON is not parsed, because a dump is large and arrives as encoded pieces."""
    return _OPTION_MENTION.sub(lambda match: _KEY.sub(rb"\1(hidden)", match[0]), document)
