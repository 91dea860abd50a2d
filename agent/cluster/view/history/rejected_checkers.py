"""The edits behind `checker-rejected`. A node reports only the checker, and which edits it has applied."""

from collections.abc import Mapping

from agent.cluster.view.history.previous_values import DotRanges, KeyHistory, checkpoint_state, dots_of, edit_sort_key
from apply.config.checker_changes import CHECKER_SECTIONS, changes_checker
from store.codes.advice import NO_ADVICE, Advice
from store.codes.host import RETRY_CHECKER
from store.errors import abbreviate_list
from store.replica.clocks import short_edit_id
from store.replica.edits import CHANGE, Edit
from store.replica.replica import Replica
from store.shell import shell_command

AppliedClock = Mapping[str, int]
"""The edits that a node has applied, as in its report."""


def rolled_back_on(edit: Edit, past: KeyHistory, rejecting: Mapping[str, AppliedClock]) -> list[str]:
    """Return the nodes that have rolled the edit back. `rejecting` comes from `rejecting_nodes`."""
    nodes = sorted(node for node, applied in rejecting.items() if not _is_applied(edit, applied))
    return nodes if nodes and _changes_checker(edit, past) else []


def revert_hint(replica: Replica, applied: AppliedClock) -> Advice:
    """Return the advice that names the change to undo, or none if that is unknown or belongs to a trial, which ends otherwise."""
    if replica.hold is not None:
        return NO_ADVICE
    logged = [signed for signed in map(replica.signed, dots_of(replica.registers.clock)) if signed is not None]
    edits = [signed.edit for signed in logged if _touches_checker_section(signed.edit) and not replica.is_void(signed)]
    past = KeyHistory(edits, DotRanges(signed.dot for signed in logged), checkpoint_state(replica), replica.level_at)
    culprits = [edit for edit in sorted(edits, key=edit_sort_key) if not _is_applied(edit, applied) and _changes_checker(edit, past)]
    if not culprits:
        return NO_ADVICE
    ids = [short_edit_id(edit.dot) for edit in culprits]
    if len(culprits) == 1 and _can_revert_alone(replica, culprits[0]):
        return Advice.of(f"Run `{shell_command('pathmesh', 'config', 'revert', ids[0])}`, or select another checker", RETRY_CHECKER)
    changes = f"{'change' if len(ids) == 1 else 'changes'} {abbreviate_list(ids, 4)}"
    return Advice.of(
        f"Restore the checker from before {changes}, which `pathmesh config history` shows, or select another one", RETRY_CHECKER
    )


def _can_revert_alone(replica: Replica, edit: Edit) -> bool:
    """Return whether a revert would be accepted, and would leave all LUNs and storages in the configuration."""
    is_latest = all([sibling.dot for sibling in replica.registers.siblings(key)] == [edit.dot] for key in edit.changes)
    return is_latest and edit.kind == CHANGE and edit.changes.keys() <= set(CHECKER_SECTIONS)


def _touches_checker_section(edit: Edit) -> bool:
    return not edit.changes.keys().isdisjoint(CHECKER_SECTIONS)


def _is_applied(edit: Edit, applied: AppliedClock) -> bool:
    return applied.get(edit.actor.hex(), 0) >= edit.counter


def _changes_checker(edit: Edit, past: KeyHistory) -> bool:
    for key in edit.changes.keys() & CHECKER_SECTIONS:
        before = past.value_before(edit, key)
        if before.known and changes_checker(key, before.value, edit.changes[key]):
            return True
    return False
