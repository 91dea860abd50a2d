"""The replicated form of a task: its key and options, and their validation. This module does no I/O.

A retirement is stored below `cluster/`, which only admin nodes can write. The key therefore proves the author's role, and a
retirement under any other key is invalid. All nodes must validate an entry alike, so the rules may change only with a new feature
level.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass

from apply.options.wwid import check_wwid
from apply.tasks.task import Operation, Task
from store.document import ADMIN_TASK_PREFIX, TASK_PREFIX, TASK_PREFIXES, WWID_PREFIX, Changes, Options
from store.errors import UsageError, quote_for_message
from store.limits import limit
from store.replica.auth.members import MEMBER_NAME_PATTERN
from store.replica.clocks import Dot
from store.replica.registers import RegisterMap, Sibling

TASK_ID = re.compile(r"[0-9a-f]{8}")
_VOLUME = re.compile(r"[A-Za-z0-9+_.-]{1,128}/[A-Za-z0-9+_.-]{1,128}")
_TIMESTAMP = re.compile(r"[0-9]{1,11}")
_MAX_NAME_CHARS = 128
_ORIGIN_OPTIONS = ("created", "created-by", "created-reason")
"""The options in which a cancellation preserves the metadata of the edit that it replaces."""
_COMMON_OPTIONS = frozenset({"operation", "nodes", "ignored-nodes", "cancelled", *_ORIGIN_OPTIONS})
_OPERATION_OPTIONS: Mapping[Operation, frozenset[str]] = {
    Operation.RESCAN: frozenset({"namespaces"}),
    Operation.RESIZE: frozenset({"wwid", "name", "pvresize-node", "namespaces"}),
    Operation.RETIRE: frozenset({"wwid", "name", "confirmed-volumes"}),
    Operation.RETIRE_DEAD: frozenset({"wwid", "name", "confirmed-volumes", "lose-queued-writes"}),
}


class InvalidTask(UsageError):
    """A task or its entry breaks the rules of the format."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TaskEntry:
    """A task as the configuration has it. `author`, `wall` and `reason` describe its creation, also after a cancellation."""

    id: str
    key: str
    task: Task | None
    """None if the entry is invalid. `error` then has the cause."""
    dot: Dot
    """The edit that wrote the current value."""
    author: str = ""
    wall: float = 0.0
    """The time of creation by the author's clock. It is only displayed."""
    reason: str = ""
    rank: tuple[int, bytes] = (0, b"")
    """The sort key for the order of creation, which is the same on all nodes."""
    error: str = ""
    in_conflict: bool = False
    deleted: bool = False
    """Whether one side of the conflict is the task's deletion."""
    lun_added_again: bool = False
    """Whether the LUN of a retirement is configured, or another edit has replaced the retirement's deletion of it."""


def task_key(task: Task) -> str:
    """Return the key under which the task is stored."""
    return (ADMIN_TASK_PREFIX if task.operation.retires else TASK_PREFIX) + task.id


def task_id_of(key: str) -> str:
    """Return the ID in a task's key, or an empty string if the key has no valid ID."""
    name = key.removeprefix(ADMIN_TASK_PREFIX if key.startswith(ADMIN_TASK_PREFIX) else TASK_PREFIX)
    return name if name != key and TASK_ID.fullmatch(name) else ""


def task_options(task: Task) -> dict[str, str]:
    """Return the options that store the task."""
    options = {
        "operation": task.operation.value,
        "nodes": ",".join(task.nodes),
        "wwid": task.wwid,
        "name": task.name,
        "ignored-nodes": ",".join(task.ignored_nodes),
        "pvresize-node": task.pvresize_node,
        "confirmed-volumes": ",".join(task.confirmed_volumes),
        "lose-queued-writes": "yes" if task.lose_queued_writes else "",
        "namespaces": "yes" if task.namespaces else "",
        "cancelled": "yes" if task.cancelled else "",
    }
    return {name: value for name, value in options.items() if value}


def creation_changes(task: Task) -> Changes:
    """Return the changes of the one edit that creates the task. Raises `InvalidTask` if no node would accept the entry.

    A retirement also deletes a LUN that is not configured, so that a concurrent `lun add` becomes a conflict.
    """
    key, options = task_key(task), task_options(task)
    parse_task(key, options)
    return {key: options, WWID_PREFIX + task.wwid: None} if task.operation.retires else {key: options}


def cancellation_changes(entry: TaskEntry) -> Changes:
    """Return the changes that cancel a valid task. They are the same on every node, so concurrent cancellations do not conflict."""
    assert entry.task is not None
    created = str(int(entry.wall)) if 0 <= entry.wall < 10**11 else "0"
    origin = dict(zip(_ORIGIN_OPTIONS, (created, entry.author, entry.reason), strict=True))
    return {entry.key: task_options(entry.task) | {"cancelled": "yes"} | {name: value for name, value in origin.items() if value}}


def parse_task(key: str, options: Options) -> Task:
    """Return the task in an entry. Raises `InvalidTask`, also for an unknown option, because it might restrict the operation."""
    if not (task_id := task_id_of(key)):
        raise InvalidTask(f"{quote_for_message(key)} is not the key of a task")
    if options.get("operation") not in _OPERATION_OPTIONS:
        raise _bad_option("operation", options.get("operation", ""))
    operation = Operation(options["operation"])
    if operation.retires != key.startswith(ADMIN_TASK_PREFIX):
        raise InvalidTask(f"a task with the operation {operation} cannot be stored as {key}")
    if unknown := options.keys() - _COMMON_OPTIONS - _OPERATION_OPTIONS[operation]:
        raise InvalidTask(f"the operation {operation} has no option {quote_for_message(min(unknown))}")
    task = Task(
        id=task_id,
        operation=operation,
        nodes=_parse_list(options, "nodes", MEMBER_NAME_PATTERN, limit("members")),
        wwid="" if operation is Operation.RESCAN else _parse_wwid(options.get("wwid", "")),
        name=options.get("name", ""),
        ignored_nodes=_parse_list(options, "ignored-nodes", MEMBER_NAME_PATTERN, limit("members")),
        pvresize_node=options.get("pvresize-node", ""),
        confirmed_volumes=_parse_list(options, "confirmed-volumes", _VOLUME, limit("value_bytes")),
        lose_queued_writes=_parse_flag(options, "lose-queued-writes"),
        namespaces=_parse_flag(options, "namespaces"),
        cancelled=_parse_flag(options, "cancelled"),
    )
    _check_consistency(task, options)
    return task


def _check_consistency(task: Task, options: Options) -> None:
    if not task.nodes:
        raise InvalidTask("the task names no node")
    if strangers := {*task.ignored_nodes, task.pvresize_node} - {"", *task.nodes}:
        raise InvalidTask(f"node {quote_for_message(min(strangers))} does not take part in the task")
    if len(task.name) > _MAX_NAME_CHARS or not task.name.isprintable():
        raise _bad_option("name", task.name)
    if not task.cancelled and not options.keys().isdisjoint(_ORIGIN_OPTIONS):
        raise InvalidTask("only a cancelled task can have the options `created`, `created-by` and `created-reason`")
    for name, pattern in (("created", _TIMESTAMP), ("created-by", MEMBER_NAME_PATTERN)):
        if name in options and not pattern.fullmatch(options[name]):
            raise _bad_option(name, options[name])


def _parse_list(options: Options, name: str, pattern: re.Pattern[str], max_items: int) -> tuple[str, ...]:
    items = tuple(options[name].split(",")) if name in options else ()
    if len(items) > max_items or len(set(items)) != len(items) or not all(map(pattern.fullmatch, items)):
        raise _bad_option(name, options[name])
    return items


def _parse_flag(options: Options, name: str) -> bool:
    if options.get(name, "yes") != "yes":
        raise _bad_option(name, options[name])
    return name in options


def _parse_wwid(text: str) -> str:
    try:
        return check_wwid(text)
    except UsageError:
        raise _bad_option("wwid", text) from None


def _bad_option(name: str, value: str) -> InvalidTask:
    return InvalidTask(f"the task's option `{name}` has the invalid value {quote_for_message(value)}")


def read_tasks(registers: RegisterMap, winners: Mapping[str, Sibling]) -> dict[str, TaskEntry]:
    """Return the tasks by ID, in the order of creation. `winners` has the current values of the keys outside the documents.

    An editor can neither replace nor displace a retirement: it takes precedence over a task with the same ID, and the limit on the
    number of tasks applies to each prefix separately.
    """
    contested = (key for key in registers.conflicts if key.startswith(TASK_PREFIXES) and key not in winners)
    winners = {**winners, **{key: _best_value(registers, key) for key in contested}}
    entries: dict[str, TaskEntry] = {}
    for prefix in (TASK_PREFIX, ADMIN_TASK_PREFIX):
        ranked = sorted((winner.rank, key) for key, winner in winners.items() if key.startswith(prefix) and task_id_of(key))
        entries |= {task_id_of(key): _read_entry(registers, key, winners[key]) for _, key in ranked[: limit("tasks")]}
    return {entry.id: entry for entry in sorted(entries.values(), key=lambda entry: (entry.rank, entry.id))}


def _best_value(registers: RegisterMap, key: str) -> Sibling:
    """Return the value that represents a task whose deletion wins a conflict, so that the task stays listed until that is resolved."""
    return max((sibling for sibling in registers.siblings(key) if sibling.value is not None), key=lambda sibling: sibling.rank)


def _read_entry(registers: RegisterMap, key: str, winner: Sibling) -> TaskEntry:
    options, task, error = winner.value or {}, None, ""
    try:
        task = parse_task(key, options)
    except InvalidTask as invalid:
        options, error = {}, invalid.message
    return TaskEntry(
        id=task_id_of(key),
        key=key,
        task=task,
        dot=winner.dot,
        author=options.get("created-by", winner.author),
        wall=float(options.get("created", winner.wall)),
        reason=options.get("created-reason", "" if "created" in options else winner.reason),
        rank=winner.rank,
        error=error,
        in_conflict=registers.in_conflict(key),
        deleted=any(sibling.value is None for sibling in registers.siblings(key)),
        lun_added_again=task is not None and _is_added_again(registers, task, winner.dot),
    )


def _is_added_again(registers: RegisterMap, task: Task, dot: Dot) -> bool:
    """Return whether a retirement's deletion of its LUN no longer holds. A key without siblings is a compacted deletion."""
    siblings = registers.siblings(WWID_PREFIX + task.wwid) if task.operation.retires else ()
    if any(sibling.value is not None for sibling in siblings):
        return True
    return not task.cancelled and bool(siblings) and all(sibling.dot != dot for sibling in siblings)
