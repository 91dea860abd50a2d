"""User-facing exceptions, with one base class that every interface of the program handles, and helpers for their messages.

PathmeshError            an error that a user can act on: a one-line message, a stable code, a hint
├── UsageError           the request is malformed or refused (bad option, bad WWID, bad settings)
│   └── MonitorModeError the request would change the host of a node that is in monitor mode
├── ConflictError        the digest is stale or a conflict is open, and nothing was changed
└── UnavailableError     a resource that this node needs is unavailable (socket, database, disk)
"""

import re
from collections.abc import Mapping, Sequence
from typing import Self

from store.codes.advice import Advice, Hint, as_advice
from store.codes.entry import Code


def escape_unprintable(error: object) -> str:
    """Return an error's text with unprintable characters escaped. Decoders quote their input, including line breaks."""
    return "".join(c if c.isprintable() else ascii(c)[1:-1] for c in str(error))


def format_author(node: object, person: object) -> str:
    """Format the author of an edit as `alice@n1`, or as the node alone if no user is recorded."""
    return f"{person}@{node}" if person else str(node)


def abbreviate_list(names: Sequence[str], max_shown: int) -> str:
    """Join the first `max_shown` names and count the rest, as in "a, b and 3 more"."""
    return ", ".join(names[:max_shown]) + (f" and {len(names) - max_shown} more" if len(names) > max_shown else "")


def list_nodes(names: Sequence[str], node_count: int, max_shown: int) -> str:
    """Abbreviate like `abbreviate_list`, but as "all 4 nodes" if the names are all `node_count` nodes of the cluster."""
    return f"all {node_count} nodes" if len(names) == node_count > max_shown else abbreviate_list(names, max_shown)


def amount(count: int, noun: str) -> str:
    """Return a number with its noun, as in "1 path" or "3 paths"."""
    return f"{count} {noun}{'' if count == 1 else 's'}"


def format_precise_size(size: int) -> str:
    """Format a size with two decimals, so that small differences are visible."""
    value, unit = float(size), "B"
    for unit in ("B", "KiB", "MiB", "GiB", "TiB", "PiB"):
        if value < 1024 or unit == "PiB":
            break
        value /= 1024
    return f"{value:.2f}".rstrip("0").rstrip(".") + f" {unit}"


def describe_bad_value(value: str, rule: str, cause: object = "") -> str:
    """Describe an invalid value, as text that follows the option's name. Pass `cause` if `rule` alone does not explain the error."""
    return f"cannot be {quote_for_message(value)}: {f'{cause}; ' if str(cause) else ''}it must be {rule}"


def quote_for_message(text: str) -> str:
    """Quote user input for a message: on one line, with non-ASCII letters preserved, and truncated if it is long."""
    return repr(text if len(text) <= 60 else text[:57] + "...")


def _default_advice(code: str) -> Advice:
    from store.codes.table import advice_for  # imported lazily, so that successful commands start faster

    return advice_for(code)


class PathmeshError(Exception):
    """An error that a user can act on.

    `message` is one line that gives the location (file, line, field, peer), then the problem, then the rule. `code` is stable and
    machine-readable. `advice` is the suggested action. It defaults to the hint in the code table, which may be empty.
    """

    parameters: Mapping[str, str] = {}
    """The facts that a client acts on, if the code does not tell them."""

    def __init__(self, message: str, *, code: str = "failed", hint: Hint = "") -> None:
        super().__init__(message)
        self.message = message
        self.code = code
        self.advice = as_advice(hint or _default_advice(code))

    @property
    def hint(self) -> str:
        """The advice as text. To extend it, assign `Advice.of(error.advice, ...)`, which keeps the roles."""
        return self.advice.text

    @hint.setter
    def hint(self, hint: Hint) -> None:
        self.advice = as_advice(hint)

    def with_parameters(self, **parameters: str) -> Self:
        """Set the parameters, and return the error."""
        self.parameters = parameters
        return self

    def detached(self) -> Self:
        """Return a copy without traceback and cause. Use it to store an error, and to raise a stored error.

        An exception that is stored in one of its own traceback's frames forms a reference cycle. That keeps the locals of all those
        frames alive until the garbage collector runs.
        """
        copy = type(self).__new__(type(self), *self.args)
        vars(copy).update(vars(self))
        return copy


class UsageError(PathmeshError):
    """The request is malformed or was refused."""

    def __init__(self, message: str, *, code: str = "invalid", hint: Hint = "") -> None:
        super().__init__(message, code=code, hint=hint)


class MonitorModeError(UsageError):
    """A change to the host of a node that is in monitor mode. `action` completes the clause "so it does not"."""

    def __init__(self, action: str, hint: Hint = "") -> None:
        super().__init__(f"this node is in monitor mode, so it does not {action}", code="monitor-mode", hint=hint)


class ConflictError(PathmeshError):
    """The write is based on an outdated state, or changes a key that is in conflict."""

    def __init__(self, message: str, *, code: str = "conflict", hint: Hint = "") -> None:
        super().__init__(message, code=code, hint=hint)


class UnavailableError(PathmeshError):
    """A resource that this node needs is unavailable. The error is visible to others too, so its code must be in the code table."""

    code: Code

    def __init__(self, message: str, *, code: Code, hint: Hint = "") -> None:
        super().__init__(message, code=code, hint=hint)


def append_hint(hint: str, sentence: str) -> str:
    """Return `hint`, which may be empty, followed by another sentence."""
    if not hint:
        return sentence
    return f"{hint} {sentence}" if hint.endswith((".", "?")) else f"{hint}. {sentence}"


def redact_tokens(text: str) -> str:
    """Redact join tokens in a message or log line, because anyone who has a token can join. Only the prefix is kept."""
    return re.sub(r"(pmj[0-9]+\.)[\w-]+", r"\1...", text)
