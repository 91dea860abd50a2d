"""The warnings of a task's plan about the nodes of Proxmox VE that have no agent, and therefore do not run the task."""

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.agentless_nodes import agentless_nodes
from apply.tasks.task import Operation, Task

_ADVICE = {Operation.RESCAN: "Scan on that node yourself", Operation.RESIZE: "Grow that node's map yourself"}
_PVRESIZE_ADVICE = "Grow that node's map first, before the physical volume grows"
_RETIRE_ADVICE = "Check that it does not use the LUN, and remove its map and path devices yourself before you unmap the LUN"


def agentless_warnings(view: ClusterView, task: Task) -> list[str]:
    """Return a warning for each such node that may use the task's LUN. A scan of selected nodes has none."""
    if task.operation is Operation.RESCAN and not view.config.members.issubset(task.nodes):
        return []
    users = agentless_nodes(view, view.config.members, view.fresh_nodes()).using([task.wwid] if task.wwid else None)
    advice = _PVRESIZE_ADVICE if task.pvresize_node else _ADVICE.get(task.operation, _RETIRE_ADVICE)
    if task.namespaces and task.operation is Operation.RESIZE:
        advice = "Check there that the namespace has the new size, before its contents grow"
    return [*(f"{node.describe()}. {advice}" for node in users.certain), *(f"not checked: {reason}" for reason in users.unknown)]
