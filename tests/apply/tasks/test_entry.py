"""The stored form of a task, and its validation."""

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.cells.tasks import Inspections, TaskProgress
from apply.tasks.entry import InvalidTask, creation_changes, parse_task, read_tasks, task_key, task_options
from apply.tasks.task import Operation, Task
from gossip.sync.pipelined_push import may_be_early
from scripts.golden.host.task_journal import OPERATION_RECORDS
from scripts.golden.tasks import (
    ACTIVATION_INSPECTIONS,
    CONTENT_INSPECTIONS,
    HISTORY,
    INSPECTIONS,
    PROGRESS,
    RESIZE_INSPECTIONS,
    TASKS,
    USER_INSPECTIONS,
)
from store.health.cells import Cell
from store.health.detail import read_detail
from store.limits import limit
from store.replica.auth.members import Role, may_author
from store.replica.registers import RegisterMap
from tests.support.edits import Scribe

GOLDEN = Path(__file__).parents[2] / "data/golden/tasks-1"
WWID = "3624a9370e92ace0b12e941bf000cb4d5"
RETIRE = Task(id="0123abcd", operation=Operation.RETIRE, nodes=("n1", "n2"), wwid=WWID)
RESIZE = replace(RETIRE, operation=Operation.RESIZE)


def read(*edits: Any) -> Any:
    registers = RegisterMap()
    for changes in edits:
        registers.apply(Scribe.edit("n1", changes, registers.clock).edit)
    return read_tasks(registers, registers.winners().others)


def test_the_golden_entries_are_read() -> None:
    entries = read(json.loads((GOLDEN / "entries.json").read_text()))
    assert {name: entry.task for name, entry in entries.items()} == {task.id: task for task in TASKS}
    cancelled = entries[TASKS[-1].id]
    assert (cancelled.author, cancelled.wall, cancelled.reason) == ("n2", 1_700_000_000, "unmapped by mistake")


def test_the_golden_entries_for_namespaces_are_read_and_written() -> None:
    stored = json.loads((GOLDEN / "namespace-entries.json").read_text())
    tasks = [entry.task for entry in read(stored).values()]
    assert [task.namespaces for task in tasks] == [True, True] and {task_key(task): task_options(task) for task in tasks} == stored


@pytest.mark.parametrize(
    ("name", "detail"),
    [
        ("progress.cell", PROGRESS),
        ("history.cell", HISTORY),
        ("inspections.cell", INSPECTIONS),
        ("resize-inspections.cell", RESIZE_INSPECTIONS),
        ("../activation-1/inspections.cell", ACTIVATION_INSPECTIONS),
        ("content-inspections.cell", CONTENT_INSPECTIONS),
        ("user-inspections.cell", USER_INSPECTIONS),
    ],
)
def test_the_golden_cells_are_read(name: str, detail: TaskProgress | Inspections) -> None:
    cell = msgspec.msgpack.decode((GOLDEN / name).read_bytes(), type=Cell)
    assert msgspec.json.encode(read_detail(cell.detail, type(detail))) == msgspec.json.encode(detail)


@pytest.mark.parametrize("task", TASKS, ids=lambda task: task.operation.value)
def test_a_task_needs_the_right_role_and_is_never_sent_before_its_commit(task: Task) -> None:
    changes = creation_changes(task)
    assert parse_task(task_key(task), task_options(task)) == task
    assert {role for role in Role if may_author(role, changes)} == ({Role.ADMIN} if task.operation.retires else {Role.ADMIN, Role.EDITOR})
    assert not may_be_early(changes) and not may_be_early([task_key(task)])


@pytest.mark.parametrize(
    ("key", "options", "message"),
    [
        ("task/0123abcd", {}, "cannot be stored as task/"),
        ("task/0123abcd", {"operation": "retire-dead"}, "cannot be stored as task/"),
        ("cluster/task/0123abcd", {"operation": "resize"}, "cannot be stored as cluster/"),
        ("cluster/task/0123ABCD", {}, "not the key of a task"),
        ("0123abcd", {}, "not the key of a task"),
        ("", {"operation": "wipe"}, "`operation`"),
        ("", {"lose-queued-writes": "yes"}, "has no option"),
        ("", {"only-if": "x"}, "has no option"),
        *(("", {"wwid": text}, "`wwid`") for text in ("", "-f", "../sda", f"{WWID}\n", f"{WWID} x")),
        *(("", {"nodes": text}, "`nodes`") for text in ("", "n1,n1", "n1,", "n 1")),
        ("", {"ignored-nodes": "n9"}, "does not take part"),
        ("", {"name": "a\x1b[2J"}, "`name`"),
        ("", {"name": "a" * 129}, "`name`"),
        ("", {"nodes": ",".join(f"n{number}" for number in range(limit("members") + 1))}, "`nodes`"),
        ("", {"confirmed-volumes": "no-group"}, "`confirmed-volumes`"),
        ("", {"cancelled": "no"}, "`cancelled`"),
        ("", {"created-by": "n2"}, "only a cancelled task"),
        ("", {"cancelled": "yes", "created": "nan"}, "`created`"),
    ],
)
def test_an_invalid_entry_is_rejected(key: str, options: dict[str, str], message: str) -> None:
    with pytest.raises(InvalidTask, match=message):
        parse_task(key or task_key(RETIRE), task_options(RETIRE) | options)


_NAMES = sorted({name for task in TASKS for name in task_options(task)})
_VALUES = st.sampled_from([value for task in TASKS for value in task_options(task).values()]) | st.text(max_size=8)


@given(st.sampled_from(TASKS), st.dictionaries(st.sampled_from(_NAMES), st.none() | _VALUES, max_size=2))
def test_an_accepted_entry_has_no_option_that_the_task_loses(task: Task, changes: dict[str, str | None]) -> None:
    options = {name: value for name, value in {**task_options(task), **changes}.items() if value is not None}
    try:
        parsed = parse_task(task_key(task), options)
    except InvalidTask:
        return
    assert task_options(parsed) == {name: value for name, value in options.items() if value}


def test_an_editor_cannot_hide_a_retirement() -> None:
    flood = {f"task/{number:08x}": task_options(RESIZE) for number in range(limit("tasks") + 5)}
    entries = read(flood, creation_changes(RETIRE))
    assert len(entries) == limit("tasks") + 1 and [*entries.values()][-1].task == RETIRE
    assert read(creation_changes(RETIRE), creation_changes(RESIZE))[RETIRE.id].task == RETIRE


def test_a_lun_counts_as_added_again_after_any_later_edit_of_it() -> None:
    created, key = creation_changes(RETIRE), f"wwid/{WWID}"
    assert not read({key: {}}, created)[RETIRE.id].lun_added_again
    assert read(created, {key: {}})[RETIRE.id].lun_added_again
    assert read(created, {key: {}}, {key: None})[RETIRE.id].lun_added_again
    assert not read({key: {}}, creation_changes(RESIZE))[RETIRE.id].lun_added_again


def test_the_golden_records_of_operations_are_read() -> None:
    for name, record in OPERATION_RECORDS.items():
        assert msgspec.json.decode((GOLDEN.parent / "journal-1" / name).read_bytes(), type=type(record)) == record


def test_a_task_without_nodes_is_rejected() -> None:
    with pytest.raises(InvalidTask, match="names no node"):
        creation_changes(replace(RETIRE, nodes=()))


def test_the_lun_of_a_cancelled_retirement_counts_as_added_again_only_while_it_is_configured() -> None:
    cancelled = {task_key(RETIRE): task_options(replace(RETIRE, cancelled=True))}
    assert not read(creation_changes(RETIRE), cancelled)[RETIRE.id].lun_added_again
    assert read(creation_changes(RETIRE), cancelled, {f"wwid/{WWID}": {}})[RETIRE.id].lun_added_again
