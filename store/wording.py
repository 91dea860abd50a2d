"""The typography of finished texts. These functions work on any wording, so they may be applied to a message or a hint."""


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
