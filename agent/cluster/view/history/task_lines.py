"""The wording of edits that create, cancel or delete tasks."""

from apply.options.wwid import FRIENDLY_NAME
from apply.tasks.entry import InvalidTask, parse_task, task_id_of
from apply.tasks.task import Operation
from store.document import TASK_PREFIXES, WWID_PREFIX, Changes
from store.errors import abbreviate_list

_GOALS = {
    Operation.RESCAN: "scan for new LUNs",
    Operation.RESIZE: "resize {lun}",
    Operation.RETIRE: "retire {lun}",
    Operation.RETIRE_DEAD: "retire the dead LUN {lun}",
}


def describe_task_changes(changes: Changes) -> str:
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
    goal = _GOALS[task.operation].format(lun=f"{task.name} ({task.wwid})" if is_generated else task.name or task.wwid)
    return f"{'cancelled' if task.cancelled else 'created'} task {task.id} to {goal}"
