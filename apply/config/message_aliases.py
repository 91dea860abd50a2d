"""Aliases for the LUNs that a message mentions. The checks and the reconciler identify a LUN by its WWID, but people read its name."""

import re
from collections.abc import Callable, Iterable

from store.codes.finding import Finding
from store.document import WWID_PREFIX, Document

AliasLookup = Callable[[str], str | None]

_COMMAND_OR_WORD = re.compile(r"`[^`]*`|(?<!\S)\S+?(?=[,:;.]?(?:\s|$))")


def with_aliases(message: str, alias_of: AliasLookup) -> str:
    """Return the message with `ALIAS (WWID)` in place of each bare WWID, unless the message already contains that alias.

    A WWID inside a command, a file name or a section name is left unchanged.
    """

    def name(word: re.Match[str]) -> str:
        alias = alias_of(word[0])
        if not alias or re.search(rf"(?<![\w./-]){re.escape(alias)}(?![\w-])", message):
            return word[0]
        return f"{alias} ({word[0]})"

    return _COMMAND_OR_WORD.sub(name, message)


def document_aliases(*documents: Document) -> AliasLookup:
    """Return a function that finds a WWID's alias in the first of the documents that has one."""
    return lambda wwid: next(filter(None, (document.get(WWID_PREFIX + wwid, {}).get("alias") for document in documents)), None)


def findings_with_aliases(findings: Iterable[Finding], *documents: Document) -> tuple[Finding, ...]:
    """Return the findings with the aliases from `documents` in their messages."""
    alias_of = document_aliases(*documents)
    named = (item._replace(message=with_aliases(item.unlocated_message or item.message, alias_of)) for item in findings)
    return tuple(item.at(item.line, item.column) for item in named)
