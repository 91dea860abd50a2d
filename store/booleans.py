"""Words as people write them: one reading for files, arguments, requests and settings."""

import re

TRUE_WORDS = frozenset({"1", "on", "yes", "true"})
FALSE_WORDS = frozenset({"0", "off", "no", "false"})

_AROUND = " \t\r\n\"'`,.;()"
_TOKEN = re.compile(r"(pmj[0-9]+\.)[\w-]+")


def masked(text: str) -> str:
    """A text for a message or a log: of a join token that stands in it only the beginning is left, for whoever has one can join."""
    return _TOKEN.sub(r"\1...", text)


def bare(word: str) -> str:
    """A digest or an edit's name without what came along when it was copied from a line of text: blanks, quotes, a comma, brackets."""
    return word.strip(_AROUND)


def truth(text: str) -> bool | None:
    """What a word says, in upper or lower case; None for one that says neither."""
    word = text.lower()
    return True if word in TRUE_WORDS else False if word in FALSE_WORDS else None


def who(node: object, person: object) -> str:
    """Who made an edit, as `alice@n1`; the node alone where no person is named."""
    return f"{person}@{node}" if person else str(node)
