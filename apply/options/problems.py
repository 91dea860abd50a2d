"""Validation problems in a configuration document, and helpers for their messages."""

from dataclasses import dataclass

from store.codes.entry import Severity


@dataclass(frozen=True)
class Problem:
    """One validation result.

    An edit that introduces an error is rejected. If concurrent edits produce an error anyway, the option is ignored.

    `key` identifies the section and `option` the option in it. `code` is stable. For a problem in a text, `line` and `column` are
    1-based and `message` begins with them. Otherwise both are 0.
    """

    code: str
    key: str
    message: str
    option: str = ""
    hint: str = ""
    severity: Severity = Severity.ERROR
    line: int = 0
    column: int = 0


def describe_bad_value(value: str, rule: str, cause: object = "") -> str:
    """Describe an invalid value, as text that follows the option's name. Pass `cause` if `rule` alone does not explain the error."""
    return f"cannot be {quote_for_message(value)}: {f'{cause}; ' if str(cause) else ''}it must be {rule}"


def quote_for_message(text: str) -> str:
    """Quote user input for a message: on one line, with non-ASCII letters preserved, and truncated if it is long."""
    return repr(text if len(text) <= 60 else text[:57] + "...")
