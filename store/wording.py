"""The typography of finished texts. These functions work on any wording, so they may be applied to a message or a hint."""

import re


def capitalized(text: str) -> str:
    """Return the text with a capital first letter."""
    return text[:1].upper() + text[1:]


def uncapitalized(text: str) -> str:
    """Return the text with a small first letter, to continue a sentence."""
    return text[:1].lower() + text[1:]


def without_full_stop(text: str) -> str:
    """Return the text without its last full stop, so that more can follow."""
    return text.removesuffix(".")


def with_full_stop(text: str) -> str:
    """Return the text with a last full stop. A command gets none, because it could be copied with the command."""
    return text if text.endswith((".", "?", "`")) else f"{text}."


def first_sentence(text: str) -> str:
    """Truncate a text of several sentences, such as a node's report of an error, and omit the full stop."""
    return without_full_stop(re.split(r"\. (?=[A-Z\d])", text, maxsplit=1)[0])


def without_figures(text: str) -> str:
    """Truncate a sentence before the figures in its last parentheses."""
    return re.sub(r" \(\d[^()]*\)$", "", text)


def main_clause(text: str) -> str:
    """Truncate a sentence before the clause that explains it. Without such a clause, it is only cut at another word later."""
    return re.sub(r", (?:so|because) .*", "", text)


def position_prefix(line: int, column: int = 0) -> str:
    """Return the beginning of a message about a position in a text."""
    return f"line {line}, column {column}: " if column else f"line {line}: "
