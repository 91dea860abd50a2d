"""The building blocks of the code table: codes, severities, entries and chapters.

`Code` is a distinct type, so mypy rejects any code that is not a constant defined by a chapter. At run time it is a plain string. A
code from another node or an older version is also a `Code`, but may be missing from the table.
"""

from enum import StrEnum
from typing import Literal, NamedTuple, NewType

Code = NewType("Code", str)
MaybeCode = Code | Literal[""]
"""A code, or "" if there is nothing to report."""


class Severity(StrEnum):
    """The severity of a code, worst first."""

    ERROR = "error"  # data or access is at risk, or a node is not working: an admin must act
    WARNING = "warning"  # still working, but an admin should check
    INFO = "info"  # resolves automatically, or is purely informational


ERROR, WARNING, INFO = Severity


class CodeEntry(NamedTuple):
    """The table entry for one code.

    `description` is a generic message without case-specific details, and `german` is its translation for the web page. `hint` says
    what to do, and is empty if no action is needed. Words in capitals are placeholders, as in `pathmesh storage create-vg ID`.
    """

    severity: Severity
    description: str
    hint: str
    german: str


class Chapter:
    """A group of related codes, which is also one section of the reference page. `about` is that section's introduction."""

    def __init__(self, title: str, about: str = "") -> None:
        self.title = title
        self.about = about
        self.entries: dict[Code, CodeEntry] = {}

    def code(self, name: str, severity: Severity, description: str, german: str, hint: str = "") -> Code:
        """Add a code to the chapter and return its constant."""
        code = Code(name)
        assert code not in self.entries, f"{name} is there twice"
        self.entries[code] = CodeEntry(severity, description, hint, german)
        return code
