"""Parsing of booleans and cleanup of short user input, shared by files, arguments, requests and settings."""

import re

TRUE_WORDS = frozenset({"1", "on", "yes", "true"})
FALSE_WORDS = frozenset({"0", "off", "no", "false"})

_PUNCTUATION = " \t\r\n\"'`,.;()"
_TOKEN = re.compile(r"(pmj[0-9]+\.)[\w-]+")


def redact_tokens(text: str) -> str:
    """Redact join tokens in a message or log line, because anyone who has a token can join. Only the prefix is kept."""
    return _TOKEN.sub(r"\1...", text)


def strip_punctuation(word: str) -> str:
    """Strip the whitespace, quotes and punctuation that may be copied along with a digest or an edit ID."""
    return word.strip(_PUNCTUATION)


def parse_bool(text: str) -> bool | None:
    """Parse a boolean word, ignoring case. Return None if the word is not a boolean."""
    word = text.lower()
    return True if word in TRUE_WORDS else False if word in FALSE_WORDS else None


def format_author(node: object, person: object) -> str:
    """Format the author of an edit as `alice@n1`, or as the node alone if no user is recorded."""
    return f"{person}@{node}" if person else str(node)
