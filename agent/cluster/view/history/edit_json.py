"""The JSON and text forms of an edit: its changes to each key, their current state, and the concurrent edits."""

import heapq
from collections.abc import Mapping

from agent.cluster.view.expiry.maintenance import MAINTENANCE_PREFIX, SAN_MAINTENANCE_PREFIX, maintenance_reason
from agent.cluster.view.history.edit_states import key_state, overall_state
from agent.cluster.view.history.previous_values import KeyHistory, edit_sort_key
from agent.cluster.view.history.rejected_checkers import AppliedClock, rolled_back_on
from agent.cluster.view.time_format import format_timestamp
from agent.responses.history import ChangeJson, EditJson
from apply.options.wwid import FRIENDLY_NAME
from apply.tasks.entry import InvalidTask, parse_task, task_id_of
from apply.tasks.task import Operation
from store.document import TASK_PREFIXES, WWID_PREFIX, Changes, Options
from store.errors import abbreviate_list, format_author
from store.replica.audit_user import audit_user_of
from store.replica.auth.members import MEMBER_PREFIX, Member, MemberState, read_member
from store.replica.clocks import Dot, covers
from store.replica.edits import LATE, Edit, SignedEdit
from store.replica.registers import RegisterMap, Sibling, value_beats_deletion
from store.replica.replica import Replica

_TASK_GOALS = {
    Operation.RESCAN: "scan for new LUNs",
    Operation.RESIZE: "resize {lun}",
    Operation.RETIRE: "retire {lun}",
    Operation.RETIRE_DEAD: "retire the dead LUN {lun}",
}
MAX_CONCURRENT_SHOWN = 16


def history_entry_json(
    replica: Replica,
    signed: SignedEdit,
    past: KeyHistory,
    rejecting: Mapping[str, AppliedClock],
    *,
    keys: int | None = None,
    sought: str | None = None,
) -> EditJson:
    """Return the JSON form of an edit. `past` must cover all keys of the edit, and `rejecting` comes from `rejecting_nodes`.

    The changes of at most `keys` keys are listed, and the key `sought` is always one of them.
    """
    edit = signed.edit
    void = replica.is_void(signed)
    shown = sorted(sorted(edit.changes, key=lambda key: (key != sought, key))[:keys])
    states = {key: "void" if void else key_state(replica.registers, past, edit, key) for key in edit.changes}
    entry: EditJson = {
        "edit": str(edit.dot),
        "kind": edit.kind,
        "author": replica.signed_by(edit),
        "person": audit_user_of(signed),
        "wall": format_timestamp(edit.wall),
        "reason": edit.reason,
        "state": overall_state(states),
        "late": is_late(replica, edit),
        "keys": shown,
        "more_keys": len(edit.changes) - len(shown),
        "changes": [_change_json(replica, edit, key, states[key], past) for key in shown],
        "concurrent_with": [] if void else _concurrent_edits(edit, past),
    }
    if entry["state"] in ("applied", "partial") and (nodes := rolled_back_on(edit, past, rejecting)):
        entry["state"] = "rolled-back"
        entry["rolled_back_on"] = nodes
    return entry


def writer_of(replica: Replica, sibling: Sibling) -> str:
    """Return the user and the node that wrote a value."""
    return format_author(sibling.author, audit_user_of(replica.signed(sibling.dot)))


def describe_winner(registers: RegisterMap, key: str) -> str:
    """Describe which of a key's concurrent values all nodes apply."""
    winner = registers.winner(key)
    return "" if winner is None else f"the {'removal' if winner.value is None else 'value'} from {winner.author} is applied"


def explain_winner(registers: RegisterMap, key: str) -> str:
    """Explain why the winner among a key's concurrent values was chosen."""
    if key.startswith(TASK_PREFIXES):
        return "a fixed rule picks the same one on all nodes, but no node runs a task that has a conflict"
    if value_beats_deletion(key, registers.level) and any(s.value is None for s in registers.siblings(key)):
        is_retired = registers.value(key) is None
        return "a retirement takes precedence over a trial" if is_retired else "a value takes precedence over a removal"
    return "a fixed rule picks the same one on all nodes. It need not be the newer one"


def edit_line(edit: Edit, author: str, *, late: bool = False) -> str:
    """Summarize an edit in one line: its author, action and reason."""
    action, reason = f"changed {abbreviate_list(sorted(edit.changes), 3)}", edit.reason
    key, value = next(iter(edit.changes.items()))
    if len(edit.changes) == 1 and key.startswith((MAINTENANCE_PREFIX, SAN_MAINTENANCE_PREFIX)):
        name = key.removeprefix(MAINTENANCE_PREFIX).removeprefix(SAN_MAINTENANCE_PREFIX)
        action = f"{'ended' if value is None else 'started'} maintenance for {name}"
        reason = "" if reason == maintenance_reason(name, on=value is not None) else reason
    elif any(key.startswith(TASK_PREFIXES) for key in edit.changes):
        action = _describe_task_changes(edit.changes) or action
    return f"{author} {action}{' (late)' if late else ''}{': ' if reason else ''}{reason}"


def _describe_task_changes(changes: Changes) -> str:
    """Return a phrase such as "created task 1f0c2a91 to resize vm-01", or an empty string if the edit does anything else."""
    if all(value is None and task_id_of(key) for key, value in changes.items()):
        return f"deleted {'task' if len(changes) == 1 else 'tasks'} {abbreviate_list(sorted(map(task_id_of, changes)), 3)}"
    key = next((key for key in changes if key.startswith(TASK_PREFIXES)), "")
    try:
        task = parse_task(key, changes.get(key) or {})
    except InvalidTask:
        return ""
    others = {other: value for other, value in changes.items() if other != key}
    if others and not (task.operation.retires and others == {WWID_PREFIX + task.wwid: None}):
        return ""
    is_generated = FRIENDLY_NAME.fullmatch(task.name) is not None  # such a name may mean another LUN by now
    goal = _TASK_GOALS[task.operation].format(lun=f"{task.name} ({task.wwid})" if is_generated else task.name or task.wwid)
    return f"{'cancelled' if task.cancelled else 'created'} task {task.id} to {goal}"


def is_late(replica: Replica, edit: Edit) -> bool:
    """Return whether the edit arrived late: it was reissued by a node that was behind, or its author had been retired."""
    return edit.kind == LATE or _after_retirement(replica, edit)


def _change_json(replica: Replica, edit: Edit, key: str, state: str, past: KeyHistory) -> ChangeJson:
    """Describe the edit's change to one key. If the previous value is unknown, all new options are listed without old values."""
    before_known, before = past.value_before(edit, key)
    after = edit.changes[key]
    old, new = before or {}, after or {}
    names = sorted(name for name in old.keys() | new.keys() if old.get(name) != new.get(name))
    winner = replica.registers.winner(key)
    return {
        "key": key,
        "name": (new.get("alias") or old.get("alias")) if key.startswith(WWID_PREFIX) else None,
        "action": _action(before_known, before, after),
        "state": state,
        "winner": winner is not None and winner.dot == edit.dot,
        "before_known": before_known,
        "options": [{"option": name, "before": old.get(name), "after": new.get(name)} for name in names],
    }


def _action(before_known: bool, before: Options | None, after: Options | None) -> str:
    if after is None:
        return "removed" if not before_known or before is not None else "unchanged"
    if not before_known:
        return "set"
    if before is None:
        return "added"
    return "changed" if before != after else "unchanged"


def _concurrent_edits(edit: Edit, past: KeyHistory) -> list[str]:
    """Return the ids of the newest edits that touch the same keys and are concurrent with this edit."""
    concurrent: dict[Dot, Edit] = {}
    for key in edit.changes:
        for other in past.edits_of(key):
            if other.dot != edit.dot and not covers(edit.context, other.dot) and not covers(other.context, edit.dot):
                concurrent[other.dot] = other
    return [str(other.dot) for other in heapq.nlargest(MAX_CONCURRENT_SHOWN, concurrent.values(), key=edit_sort_key)]


def _after_retirement(replica: Replica, edit: Edit) -> bool:
    """Return whether the edit's author was retired by an edit that had not seen this edit."""
    member = replica.registry.by_actor.get(edit.owner)
    if member is None or member.state is not MemberState.RETIRED:
        return False
    retirements = [s.dot for s in replica.registers.siblings(MEMBER_PREFIX + member.name) if _retires(member, s.value)]
    contexts = [signed.edit.context for dot in retirements if (signed := replica.signed(dot)) is not None]
    return any(not covers(context, edit.dot) for context in contexts)


def _retires(member: Member, value: Options | None) -> bool:
    record = read_member(member.name, value) if value is not None else None
    return record is not None and record.actor == member.actor and record.state is MemberState.RETIRED
