"""The reasons for which a write is refused before it becomes an edit."""

from store.codes.finding import Finding
from store.document import is_config_key
from store.errors import ConflictError, UsageError
from store.shell import shell_command


class EditRejected(UsageError):
    """The edit failed validation. `problems` lists all errors."""

    def __init__(self, problems: list[Finding]) -> None:
        first = problems[0]
        more = f" (and {len(problems) - 1} more)" if len(problems) > 1 else ""
        super().__init__(f"{first.message}{more}", code=first.code, hint=first.advice)
        self.problems = problems

    def with_common_cause(self, hint: str) -> "EditRejected":
        """Return a rejection with only the first error. `hint` resolves all errors, and a long list would hide it."""
        return EditRejected([self.problems[0]._replace(advice=hint)])


class StaleDigest(ConflictError):
    """The write is based on an outdated digest. `current` is the current digest."""

    def __init__(self, document: str, current: str, given: str) -> None:
        super().__init__(
            f"the {document} changed in the meantime (from version {given[:12]} to {current[:12]})",
            code="stale-digest",
            hint="Review the current version, then repeat your change",
        )
        self.current = current


class ConflictOpen(ConflictError):
    """The write touches a key that has an unresolved conflict."""

    def __init__(self, key: str) -> None:
        step = f"`{shell_command('pathmesh', 'resolve', key, '--take', 'N')}`"
        if is_config_key(key):
            # Only the history shows whether a merge can keep all changes, and that command reads it.
            step = "resolve the conflict with one of the commands that it prints"
        super().__init__(
            f"cannot change {key}, because it has an open conflict",
            code="conflict-open",
            hint=f"Run `pathmesh conflicts` to compare the versions, then {step}",
        )
        self.key = key
