"""Errors that people see, and the one base class by which every face of the program recognises them.

PathmeshError            something a person can act on: one line, a stable code, a hint
├── UsageError           the request is malformed or refused (bad option, bad WWID, bad settings)
├── ConflictError        a stale digest or an open conflict; nothing was changed
└── UnavailableError     something this node needs cannot be reached or used now (socket, database, disk)
"""

from collections.abc import Sequence
from typing import Self

from store.codes.entry import Code


def one_line(fault: object) -> str:
    """A foreign fault's text as part of one line: a decoder quotes what it was sent, line breaks and all."""
    return "".join(c if c.isprintable() else ascii(c)[1:-1] for c in str(fault))


def listed(names: Sequence[str], most: int) -> str:
    """The first `most` names, and how many more there are."""
    return ", ".join(names[:most]) + (f" and {len(names) - most} more" if len(names) > most else "")


def _advice(code: str) -> str:
    from store.codes.table import advice  # a command that goes well needs no table, and starts sooner without

    return advice(code)


class PathmeshError(Exception):
    """A fault that a person can act on.

    `message` is one line that names the place (file, line, field, peer), then what is wrong there, then the rule. `code` is stable and
    machine readable. `hint` says what to do: if not given, what the table of codes advises, which may be nothing.
    """

    def __init__(self, message: str, *, code: str = "failed", hint: str = "") -> None:
        super().__init__(message)
        self.message = message
        self.code = code
        self.hint = hint or _advice(code)

    def detached(self) -> Self:
        """A copy without traceback and cause: to keep, and to raise what was kept.

        An error in a variable of a frame that it went through keeps all that those frames hold, until the collector comes.
        """
        copy = type(self).__new__(type(self), *self.args)
        vars(copy).update(vars(self))
        return copy


class UsageError(PathmeshError):
    """What was asked for is malformed or refused."""

    def __init__(self, message: str, *, code: str = "invalid", hint: str = "") -> None:
        super().__init__(message, code=code, hint=hint)


class ConflictError(PathmeshError):
    """The write was made from an older state than the present one, or touches a key in conflict."""

    def __init__(self, message: str, *, code: str = "conflict", hint: str = "") -> None:
        super().__init__(message, code=code, hint=hint)


class UnavailableError(PathmeshError):
    """Something that this node needs cannot be used now: others see it too, so its code is one of the table's."""

    code: Code

    def __init__(self, message: str, *, code: Code, hint: str = "") -> None:
        super().__init__(message, code=code, hint=hint)
