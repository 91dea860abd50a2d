"""A search for known LUNs whose identifier is contained in a text, such as `san:WWID`, a WWID with dashes, or VMware's `vml.…`.

A match is only ever suggested to the user. It never selects a LUN, because the rest of the text is not understood.
"""

import re
from collections.abc import Iterable

from store.limits import limit

_PUNCTUATION = re.compile(r"[^0-9a-z]")
_NUMERIC_WWID = re.compile(r"(?:[23]|eui|uuid)([0-9a-f]{16}|[0-9a-f]{32})")
"""The identifier without the prefix that Linux adds, which arrays and hypervisors do not show."""
_MIN_LENGTH = 12
"""A shorter identifier could occur in a text by chance."""


class WwidDigits:
    """An index of WWIDs by their identifiers, ignoring case and punctuation."""

    def __init__(self, wwids: Iterable[str]) -> None:
        self._wwids = {_identifier(wwid): wwid for wwid in sorted(wwids)}
        self._lengths = sorted({len(identifier) for identifier in self._wwids if len(identifier) >= _MIN_LENGTH}, reverse=True)

    def contained_in(self, text: str) -> str | None:
        """Return the WWID with the longest identifier that the text contains, unless that WWID is the text itself."""
        plain = _strip_punctuation(text[: limit("wwid_search_chars")])
        pieces = (plain[start : start + length] for length in self._lengths for start in range(len(plain) - length + 1))
        wwid = next((self._wwids[piece] for piece in pieces if piece in self._wwids), None)
        return None if wwid == text else wwid


def _strip_punctuation(text: str) -> str:
    return _PUNCTUATION.sub("", text.lower())


def _identifier(wwid: str) -> str:
    plain = _strip_punctuation(wwid)
    numeric = _NUMERIC_WWID.fullmatch(plain)
    return numeric[1] if numeric else plain
