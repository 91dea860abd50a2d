"""The next step of a waiting retirement omits the node's commands unless they are known to lose no data."""

from dataclasses import replace
from types import SimpleNamespace

import pytest
from msgspec import UNSET

from agent.features.tasks import findings
from agent.features.tasks.report import NodeReport
from apply.cells.tasks import TASK_PROGRESS, TaskProgress
from apply.tasks.task import Operation
from store.codes.retire import RETIRE_USERS_REMAIN
from store.health.cells import Cell
from tests.agent.features.tasks.reports import DONE, RETIRE, report

DEAD = replace(RETIRE, operation=Operation.RETIRE_DEAD)


@pytest.mark.parametrize(("loses_data", "role"), [(False, "first"), (True, "loses-data"), (UNSET, "quoted")])
def test_the_node_says_whether_its_commands_lose_data(monkeypatch, loses_data, role):
    progress = TaskProgress(RETIRE_USERS_REMAIN, "in use", commands=["stop it"], commands_lose_data=loses_data)
    cell = Cell(TASK_PROGRESS, DEAD.id, "waiting", (), progress.to_plain())
    view = SimpleNamespace(config=SimpleNamespace(tasks={DEAD.id: SimpleNamespace(id=DEAD.id, task=DEAD)}), cell=lambda *_: cell)
    monkeypatch.setattr(findings, "task_report", lambda *_: report({"n1": NodeReport(True, "waiting", progress), "n2": DONE}, DEAD))
    [item] = findings.task_problems(SimpleNamespace(view=view, nodes=["n1"])).findings
    assert [step["role"] for step in item.json()["steps"] if "`stop it`" in step["text"]] == [role]
    assert ("`stop it`" in item.first_steps().text) == (role == "first")


def test_the_repetition_of_a_dead_retirement_loses_data():
    failed = {"n1": NodeReport(True, "failed"), "n2": DONE}
    assert [step["role"] for task in (RETIRE, DEAD) for step in report(failed, task)["steps"]] == ["first", "loses-data"]
