"""The report of a task whose nodes have given states."""

from typing import Any

from agent.features.tasks.report import NodeReport, build_report
from apply.tasks.entry import TaskEntry, task_key
from apply.tasks.task import Operation, Task
from store.replica.clocks import Dot

WWID = "3624a9370e92ace0b12e941bf000cb4d5"
RETIRE = Task(id="0123abcd", operation=Operation.RETIRE, nodes=("n1", "n2"), wwid=WWID, name="pool")
DONE, AWAY = NodeReport(True, "done"), NodeReport(False)


def report(reports: dict[str, NodeReport], task: Task = RETIRE, **entry: Any) -> dict[str, Any]:
    return build_report(TaskEntry(id=task.id, key=task_key(task), task=task, dot=Dot(b"a" * 16, 1), **entry), reports, {"configured"})
