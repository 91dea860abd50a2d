"""Emptying is said by name: a text that says nothing is what a failed producer leaves, and takes nothing away."""

from apply.syntax.reader import parse
from store.document import Document, Options, config_keys
from store.errors import UsageError


class NoSection(UsageError):
    """A text without a single section stands where something would be replaced or taken over."""

    def __init__(self, message: str, hint: str) -> None:
        super().__init__(message, code="no-section", hint=hint)


def check_replaced(document: Document, present: Document) -> None:
    """Raise NoSection if a document without a section is to replace one that has some."""
    if not document and config_keys(present):
        raise NoSection(
            "there is no entry in it: the whole configuration would go",
            "if that is meant, say it: `pathmesh config apply /dev/null`",
        )


def check_overrides_replaced(text: str, present: Options | None, name: str = "pathmesh overrides clear") -> None:
    """Raise NoSection if a text without a section is to replace overrides that have some; `name` is how one says that they shall go."""
    if not _has_section(text) and _has_section((present or {}).get("text", "")):
        raise NoSection(
            "there is no section in it: all overrides would go",
            f"if that is meant, say it: `{name}`",
        )


def _has_section(text: str) -> bool:
    """Whether overrides say anything; one that is only begun, or wrong, counts: it is refused for what is wrong with it."""
    root, faults = parse(text)
    return bool(root.children or faults)
