"""The problems that open retirements of dead LUNs contribute to the cluster's diagnosis."""

from collections.abc import Collection, Iterator

from msgspec import UNSET

from agent.cluster.problems.sources import Contribution, Scope
from agent.cluster.view.cluster_view import ClusterView
from agent.features.tasks.report import node_advice, task_report
from apply.cells.tasks import TASK_PROGRESS, StepState, TaskProgress
from apply.tasks.task import Operation
from store.codes.advice import Advice, Hint, Role, Step
from store.codes.entry import Code
from store.codes.finding import Finding, Subject, finding
from store.codes.table import lookup_condition
from store.shell import shell_command

_BEING_RETIRED = "The LUN is being retired as dead. Stop its users, and do not add its paths to the map"
_ROLES = {False: Role.FIRST, True: Role.LOSES_DATA, UNSET: Role.QUOTED}
"""The role of a node's commands, by whether they lose data."""


def task_problems(scope: Scope) -> Contribution:
    """Return why retirements of dead LUNs wait. The usual hints for such a LUN would bring its paths back, and a stale one among them."""
    findings = list(_dead_lun_findings(scope.view, scope.nodes))
    return Contribution(findings, hints={problem.wwid: _BEING_RETIRED for problem in findings})


def _dead_lun_findings(view: ClusterView, nodes: Collection[str]) -> Iterator[Finding]:
    """Yield a finding for each of these nodes on which `lun retire --dead` waits, with the commands to run there."""
    for entry in view.config.tasks.values():
        task = entry.task
        if task is None or task.operation is not Operation.RETIRE_DEAD or task.cancelled:
            continue
        for part in task_report(view, entry.id)["nodes"]:
            waits = part["state"] in (StepState.WAITING, StepState.MANUAL)
            if not waits or part["node"] not in nodes or lookup_condition(part["code"]) is None:
                continue
            cell = view.cell(part["node"], TASK_PROGRESS, task.id)
            progress = cell.read(TaskProgress) if cell is not None else TaskProgress()
            steps: list[Hint | Step] = [node_advice(task, part["node"], progress)]
            if part["commands"]:
                commands = ", then ".join(f"`{command}`" for command in part["commands"])
                steps.append(Step(f"On {part['node']}, run {commands}", _ROLES[progress.commands_lose_data], nodes=(part["node"],)))
            steps.append(f"For details, run `{shell_command('pathmesh', 'task', 'show', task.id)}`")
            message = "task {task} (`lun retire --dead`) is waiting: {cause}"
            code, advice, node = Code(part["code"]), Advice.of(*steps), part["node"]
            yield finding(code, message, advice, about=Subject.LUN, ids=(task.wwid,), nodes=(node,), task=task.id, cause=part["message"])
