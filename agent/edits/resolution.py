"""The checks of a conflict resolution against the current sides of the conflict."""

from agent.edits.empty_input_check import check_overrides_not_emptied
from store.document import OVERRIDES, TASK_PREFIXES, Changes, Options, in_document
from store.errors import ConflictError, UsageError
from store.replica.clocks import parse_dot
from store.replica.registers import RegisterMap, Sibling
from store.shell import shell_command


def check_dots(registers: RegisterMap, key: str, dots: list[str]) -> dict[str, Sibling]:
    """Raise an error unless `dots` are sides of an open conflict in the key. Return all of its sides, by change ID."""
    siblings = {str(s.dot): s for s in registers.siblings(key)}
    if not registers.in_conflict(key):
        raise UsageError(f"{key} has no open conflict", code="no-conflict")
    if not dots or len(set(dots)) != len(dots):
        raise UsageError(
            "a change ID is specified twice" if dots else "no change ID is specified",
            code="bad-dots",
            hint="Specify each change that `pathmesh conflicts` lists for this section exactly once",
        )
    for dot in dots:
        try:
            parse_dot(dot)
        except ValueError as error:
            raise UsageError(str(error), code="bad-dots") from None
        if dot not in siblings:
            raise ConflictError(
                f"change {dot} is not one of the current versions of {key}",
                code="stale-digest",
                hint="Run `pathmesh conflicts` to see the current versions",
            )
    return siblings


def resolution_changes(registers: RegisterMap, key: str, dots: list[str], take: int | None, value: Options | None) -> Changes:
    """Check a conflict resolution against the current siblings and return its change."""
    siblings = check_dots(registers, key, dots)
    if take is not None:
        if not 1 <= take <= len(dots):
            raise UsageError(f"take: {take} is not between 1 and {len(dots)}", code="bad-take")
        value = siblings[dots[take - 1]].value
        if key.startswith(TASK_PREFIXES) and value is not None and "cancelled" not in value:
            command = shell_command("pathmesh", "task", "cancel", key.rpartition("/")[2])
            raise UsageError(
                f"version {take} of {key} would start the task again",
                code="bad-take",
                hint=f"Run `{command}`, and repeat the original command if it is still needed",
            )
    elif not in_document(key):
        raise UsageError(
            f"the conflict in {key} cannot be resolved with a new value",
            code="bad-take",
            hint=f"Choose an existing version with `{shell_command('pathmesh', 'resolve', key, '--take', 'N')}`",
        )
    elif key == OVERRIDES and value is not None:
        for sibling in siblings.values():
            check_overrides_not_emptied(value.get("text", ""), sibling.value, "pathmesh resolve overrides --value /dev/null")
    return {key: value}
