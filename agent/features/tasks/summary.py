"""The closing sentences of a task's report: what the task has achieved, which nodes are not done and why, and what to do."""

from collections.abc import Collection, Sequence
from typing import NamedTuple

from agent.responses.tasks import TaskNodeJson
from apply.tasks.entry import TaskEntry
from apply.tasks.task import Operation, Task
from store.codes.resize import PVRESIZE_FAILED, PVRESIZE_MANUAL, PVRESIZE_TOO_LATE, SCAN_INCOMPLETE
from store.codes.retire import RETIRE_DEVICES_KEPT, RETIRE_NUMBER_REUSED
from store.codes.tasks import TASK_DONE_BEFORE_RESTORE
from store.errors import abbreviate_list, amount, format_precise_size, list_nodes
from store.shell import shell_command

RETIRED_EVERYWHERE = "Retired on all nodes. You can now unmap it on the array."
RETIRED_AGAIN = "Retired on all nodes. Unmap it on the array, unless you have already done so."
_MAX_NAMED = 5
_VERBS = {Operation.RESCAN: "Scanned", Operation.RESIZE: "Resized", Operation.RETIRE: "Retired", Operation.RETIRE_DEAD: "Retired"}
_REASONS = {"pending": "not started yet", "running": "still running", "manual": "the commands must be run by hand"}
_WITHDRAWN = {"cancelled": "The task was cancelled.", "expired": "The task has expired.", "conflict": "The task has conflicting changes."}

_Nodes = Sequence[TaskNodeJson]


class Summary(NamedTuple):
    """The result of a task in full sentences, and the admin's next step."""

    message: str
    hint: str = ""
    retired_everywhere: bool = False
    """Whether the message states that every current node has retired the LUN."""
    advises_unmapping: bool = False
    """Whether the message only says that the LUN can be unmapped."""
    explained_nodes: Sequence[str] = ()
    """The nodes of which the message says why they are not done."""


def summarize(entry: TaskEntry, task: Task, state: str, nodes: _Nodes, members: Collection[str]) -> Summary:
    """Describe a valid task. `nodes` are the items of its report, and `members` are the cluster's current nodes."""
    node_count = len({*members, *task.nodes})
    progress = _progress(task, [node for node in nodes if node["state"] == "done"], node_count)
    if entry.lun_added_again:
        hint = f"Do not unmap the LUN because of this task. See `pathmesh task ls` and `{_show_command(task)}`"
        return Summary(" ".join([*progress, "The LUN was added again, or a later change has replaced this retirement."]), hint)
    if state == "done":
        return _completed(task, " ".join(progress), sorted(set(members).difference(task.nodes)), nodes)
    groups = _unfinished_by_reason(nodes)
    sentences = [*([_WITHDRAWN[state]] if state in _WITHDRAWN else []), *progress, *_unfinished(groups, node_count)]
    if task.operation is Operation.RETIRE:
        sentences.append("Do not unmap the LUN yet.")
    explained = [name for _, names in groups[:_MAX_NAMED] for name in names]
    return Summary(" ".join(sentences), _next_step(task, state, nodes), explained_nodes=explained)


def found_again(task: Task, nodes: Sequence[str], node_count: int) -> Summary:
    """Describe a completed retirement whose devices a later scan has brought back on these nodes."""
    message = f"The LUN was retired, but a later scan has found it again on {list_nodes(nodes, node_count, _MAX_NAMED)}."
    return Summary(message, f"Run `{shell_command('pathmesh', 'lun', 'retire', task.wwid)}` again before you unmap the LUN")


def added_since(count: int) -> str:
    """Return the sentence about the LUNs that a scan has found, and that its report does not list because they are configured."""
    return f"{amount(count, 'found LUN')} {'has' if count == 1 else 'have'} since been added to the configuration."


def paths_are_back(task: Task, nodes: Sequence[str], node_count: int) -> str:
    """Return the sentence that follows the advice to unmap if these nodes have paths again. Without a map, they do not prevent it."""
    names = list_nodes(nodes, node_count, _MAX_NAMED)
    return f"Its paths are back on {names}, without a map, so run `{repeat_command(task)}` once more afterwards."


def _progress(task: Task, done: _Nodes, node_count: int) -> list[str]:
    """Return the sentences about the nodes that are done."""
    forgotten = [node for node in done if task.operation is Operation.RESIZE and node["code"] == TASK_DONE_BEFORE_RESTORE]
    done = [node for node in done if node not in forgotten]
    unchanged = [node for node in done if task.operation is Operation.RESIZE and not _has_grown(node)]
    groups = (
        (_VERBS[task.operation], [node for node in done if node not in unchanged]),
        ("Nothing to do" if task.namespaces else "No map had to grow", unchanged),
        ("Finished before a restore", forgotten),
        ("Some ports or sessions were not scanned", [node for node in done if node["code"] == SCAN_INCOMPLETE]),
    )
    return [f"{text} on {list_nodes([node['node'] for node in nodes], node_count, _MAX_NAMED)}." for text, nodes in groups if nodes]


def _has_grown(node: TaskNodeJson) -> bool:
    return node["grown"] is not False


def _completed(task: Task, progress: str, other_nodes: Sequence[str], nodes: _Nodes) -> Summary:
    """Describe a task whose nodes are all done. The result has a hint only if the goal was not reached, which fails the command."""
    sized = sorted((node["size_bytes"], node["node"]) for node in nodes if node["size_bytes"])
    if sized and sized[0][0] != sized[-1][0]:
        smallest, largest = (f"{format_precise_size(size)} on {name}" for size, name in (sized[0], sized[-1]))
        hint = f"If `{_show_command(task)}` still reports different sizes, run `{repeat_command(task)}` again"
        return Summary(f"The nodes finished with different sizes: {smallest}, and {largest}.", hint)
    if task.operation is Operation.RESCAN:
        is_partial = other_nodes or any(node["code"] == SCAN_INCOMPLETE for node in nodes)
        return Summary(progress if is_partial else "Scanned on all nodes.")
    if task.operation is Operation.RESIZE:
        if any(node["code"] == TASK_DONE_BEFORE_RESTORE for node in nodes):  # it is unknown whether their maps grew
            return Summary(progress)
        if task.namespaces:  # the kernel usually grows a namespace before the task, so only the size is known
            return Summary(f"All live paths have {format_precise_size(sized[0][0])}." if sized else "No node has the namespace.")
        if not sized:
            return Summary("No node has a map of the LUN.")
        if not any(map(_has_grown, nodes)):
            return Summary(f"No map has grown. The maps already had the LUN's size of {format_precise_size(sized[0][0])}.")
        return Summary("Resized on all nodes." if all(map(_has_grown, nodes)) and not other_nodes else progress)
    is_dead = task.operation is Operation.RETIRE_DEAD
    if other_nodes:
        message = f"{progress} Not done on {abbreviate_list(other_nodes, _MAX_NAMED)}, which joined the cluster later."
        return Summary(message, f"Run `{repeat_command(task)}` again" + ("" if is_dead else " before you unmap the LUN"))
    message = "Retired on all nodes." if is_dead else _restricted_unmapping(task, nodes)
    return Summary(message or RETIRED_EVERYWHERE, retired_everywhere=True, advises_unmapping=not message)


def _restricted_unmapping(task: Task, nodes: _Nodes) -> str:
    """Return the message of a plain retirement that all nodes have done, or an empty string if the LUN can simply be unmapped."""
    if reused := [node["node"] for node in nodes if node["code"] == RETIRE_NUMBER_REUSED]:
        names = list_nodes(reused, len(nodes), _MAX_NAMED)
        return f"Retired on all nodes. Do not unmap the LUN by its number, which already belongs to another disk on {names}."
    if kept := [node["node"] for node in nodes if node["code"] == RETIRE_DEVICES_KEPT]:
        names = list_nodes(kept, len(nodes), _MAX_NAMED)
        return f"{RETIRED_EVERYWHERE} Then run `{repeat_command(task)}` once more, to delete its path devices on {names}."
    return ""


def _unfinished_by_reason(nodes: _Nodes) -> list[tuple[str, list[str]]]:
    names_by_reason: dict[str, list[str]] = {}
    for node in nodes:
        if node["state"] != "done":
            reason = str(node["message"] or _REASONS.get(node["state"], node["state"]))
            names_by_reason.setdefault(reason.rstrip("."), []).append(node["node"])
    return list(names_by_reason.items())


def _unfinished(groups: Sequence[tuple[str, list[str]]], node_count: int) -> list[str]:
    """Return one sentence for each reason why nodes are not done."""
    if groups and len(groups[0][1]) == node_count > _MAX_NAMED:
        return [f"Not done on any of the {node_count} nodes: {groups[0][0]}."]
    sentences = [f"Not done on {abbreviate_list(names, _MAX_NAMED)}: {reason}." for reason, names in groups[:_MAX_NAMED]]
    rest = [name for _, names in groups[_MAX_NAMED:] for name in names]
    return [*sentences, *([f"Not done on {abbreviate_list(rest, _MAX_NAMED)} for other reasons."] if rest else [])]


def _next_step(task: Task, state: str, nodes: _Nodes) -> str:
    repeat = repeat_command(task)
    codes = {node["code"] for node in nodes}
    if PVRESIZE_TOO_LATE in codes:
        return f"The physical volume has not grown. When all nodes have the new size, run `{repeat}` again"
    if PVRESIZE_FAILED in codes:  # repeating does not always help, for example on a partition
        return f"The physical volume has not grown. Follow the step for {task.pvresize_node}"
    if state == "failed":
        return f"Fix the cause, then run `{repeat}` again"
    if state in _WITHDRAWN and task.operation.retires:
        add = shell_command("pathmesh", "lun", "add", task.wwid)
        return f"The LUN is no longer configured. Run `{repeat}` to finish, or `{add}` to keep the LUN"
    if state in _WITHDRAWN:
        return f"Run `{repeat}` to start again"
    states = {node["state"] for node in nodes}
    show, cancel = (shell_command("pathmesh", "task", verb, task.id) for verb in ("show", "cancel"))
    steps = ["An unreachable node does its part when it returns within a week"] if "unknown" in states else []
    if PVRESIZE_MANUAL in codes:
        steps.append(f"The physical volume has not grown yet. Run the command on {task.pvresize_node}")
    elif "manual" in states and task.operation is Operation.RESCAN:
        steps.append(
            "A node in monitor mode notices your scan only if a new LUN appears on all paths. "
            f"Otherwise the task stays open: end it with `{cancel}` when the other nodes are done"
        )
    elif "manual" in states:
        steps.append("A node in monitor mode reports that it is done after you have run its commands")
    if any(node["node"] == task.pvresize_node and node["state"] not in ("done", "manual") for node in nodes):
        steps.append(f"If pvresize has not started ten minutes after the request, run `{repeat}` again when all nodes have the new size")
    return ". ".join([*steps, f"The task continues. Run `{show}` to see its progress"])


def _show_command(task: Task) -> str:
    return shell_command("pathmesh", "lun", "show", task.wwid)


def repeat_command(task: Task) -> str:
    """Return the command that creates the task again. It names the WWID, because a retired LUN's alias may be reused."""
    if task.operation is Operation.RESCAN:
        return "pathmesh lun rescan"
    if task.operation is Operation.RESIZE:
        return shell_command("pathmesh", "lun", "resize", task.wwid) + (" --pvresize" if task.pvresize_node else "")
    return shell_command("pathmesh", "lun", "retire", task.wwid) + (" --dead" if task.operation is Operation.RETIRE_DEAD else "")
