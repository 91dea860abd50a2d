"""One canonical text of a document for all who need it or its digest: only the sections that changed are written anew."""

from bisect import bisect_left
from collections.abc import Sequence
from typing import NamedTuple

from store.document import Document, config_keys, config_rank, differing
from store.section_config import write_section

KEPT = 2
"""How many texts are held: of the document as it is, and as an edit would make it."""


class Text(NamedTuple):
    """The canonical text of a document: its keys in their order, the section of each, and all of them joined."""

    document: Document
    keys: Sequence[str] = ()
    sections: Sequence[str] = ()
    whole: str = ""

    def span(self, key: str) -> slice:
        """The place of a key among the sections; an empty one where it would stand, if it is not there."""
        place = bisect_left(self.keys, config_rank(key), key=config_rank)
        return slice(place, place + (key in self.document))

    def of(self, document: Document) -> "Text":
        """The text of another document. Raises UsageError as `write` does."""
        changed = config_keys(differing(self.document, document))
        if not changed:
            return self._replace(document=document)
        written = {key: write_section(key, document[key]) for key in changed if key in document}
        keys, sections = [*self.keys], [*self.sections]
        for key in reversed(changed):
            span = self.span(key)
            keys[span], sections[span] = ([key], [written[key]]) if key in written else ([], [])
        return Text(document, keys, sections, "".join(sections))


class SharedTexts:
    """Does what `write` does, from the last documents that were asked for, on any thread. They must not be changed."""

    def __init__(self) -> None:
        self._written = [Text({})]

    def __call__(self, document: Document) -> str:
        return self.by_section(document).whole

    def by_section(self, document: Document) -> Text:
        """The same with its sections."""
        held = self._written
        found = next((text for text in held if text.document is document), None) or held[0].of(document)
        self._written = [found, *(text for text in held if text.sections is not found.sections)][:KEPT]
        return found
