"""Creating, cancelling and deleting tasks: roles, the feature level, conflicts and the history."""

from dataclasses import replace
from typing import Any

import pytest

from agent.cluster.view.history.edit_json import edit_line
from agent.edits.history.log import EditHistory
from agent.edits.write_errors import ConflictOpen
from agent.edits.writer import ExpectedDigests
from agent.features.membership.feature_level import FeatureLevels
from agent.features.tasks.cleanup import STANDBY_SECONDS, TaskCleanup
from agent.features.tasks.edits import cancel_task, create_task
from agent.host.tasks.rules import DAY_SECONDS, withdrawal
from apply.cells.tasks import TASK_PROGRESS
from apply.tasks.entry import InvalidTask, creation_changes, task_key, task_options
from apply.tasks.task import Operation, Task
from store.errors import PathmeshError
from store.health.cells import NODE_FACTS, Cell
from store.limits import limit
from store.replica.auth.members import Role
from store.replica.feature_level import LEVEL_KEY, TASKS_LEVEL, level_value
from store.replica.replica import Replica
from tests.support.edits import Scribe
from tests.support.waiting import until

pytestmark = pytest.mark.anyio

WWID = "3624a9370e92ace0b12e941bf000cb4d5"
LUN = f"wwid/{WWID}"
RETIRE = Task(id="0123abcd", operation=Operation.RETIRE, nodes=("n1", "n2"), wwid=WWID, name="vm-01")
RESIZE = replace(RETIRE, id="4567abcd", operation=Operation.RESIZE)


class NoArchive:
    async def history(self, before: int | None, limit: int) -> list[tuple[int, bytes]]:
        return []


@pytest.fixture
async def cluster(memory_cluster: Any) -> Any:
    cluster = memory_cluster("n1", "n2", "editor", "observer", roles={"editor": Role.EDITOR, "observer": Role.OBSERVER})
    await cluster["n1"].writer.record({LEVEL_KEY: level_value(TASKS_LEVEL)})
    await cluster["n1"].writer.change({LUN: {"alias": "vm-01"}}, ExpectedDigests())
    await cluster.converged()
    return cluster


async def create(node: Any, task: Task, **options: Any) -> Any:
    return await create_task(node.view, node.writer, task, **options)


def isolate(cluster: Any, name: str) -> None:
    for other in cluster.nodes.keys() - {name}:
        cluster.network.cut(cluster[name].key, cluster[other].key)


async def heal(cluster: Any) -> None:
    cluster.network.heal_all()
    await cluster.converged()


async def test_one_edit_creates_a_retirement_and_removes_the_lun(cluster: Any) -> None:
    n1, config = cluster["n1"], cluster["n1"].view.config
    assert await create(n1, RETIRE, dry_run=True) is None and n1.view.config.clock == config.clock
    dot = await create(n1, RETIRE, reason="old")
    await cluster.converged()
    edit, entry = n1.engine.replica.signed(dot).edit, cluster["observer"].view.config.tasks[RETIRE.id]
    assert edit.changes == creation_changes(RETIRE) and LUN not in n1.view.config.document
    assert (entry.task, entry.author, entry.reason) == (RETIRE, "n1", "old") and withdrawal(entry, TASKS_LEVEL) is None
    assert edit_line(edit, "n1") == "n1 created task 0123abcd to retire vm-01: old"


async def test_a_refused_request_writes_nothing(cluster: Any) -> None:
    n1 = cluster["n1"]
    await create(n1, RESIZE)
    clock = n1.view.config.clock
    with pytest.raises(InvalidTask):
        await create(n1, replace(RETIRE, wwid="/dev/sda"))
    with pytest.raises(PathmeshError, match="already exists"):
        await create(n1, RESIZE)
    with pytest.raises(PathmeshError, match="no task"):
        await cancel_task(n1.view, n1.writer, RETIRE.id)
    assert n1.view.config.clock == clock
    await n1.writer.record({f"task/{number:08x}": task_options(RESIZE) for number in range(limit("tasks") - 1)})
    with pytest.raises(PathmeshError, match="limit of 256 tasks"):
        await create(n1, replace(RESIZE, id="ffffffff"))


@pytest.mark.parametrize("name", ["editor", "observer"])
async def test_only_an_admin_retires_a_lun_or_cancels_that(cluster: Any, name: str) -> None:
    node = cluster[name]
    for operation in (Operation.RETIRE, Operation.RETIRE_DEAD):
        for dry_run in (True, False):
            with pytest.raises(PathmeshError, match=name) as refusal:
                await create(node, replace(RETIRE, operation=operation), dry_run=dry_run)
            assert refusal.value.code == "forbidden"
    assert LUN in node.view.config.document and not node.view.config.tasks
    await create(cluster["n1"], RETIRE)
    await cluster.converged()
    with pytest.raises(PathmeshError, match=name):
        await cancel_task(node.view, node.writer, RETIRE.id)


@pytest.mark.parametrize("name", ["editor", "observer"])
async def test_a_forged_retirement_has_no_effect(cluster: Any, name: str) -> None:
    replica = Replica(Scribe.cluster, Scribe.verify, list(cluster["n1"].engine.replica.edits()))
    forged = Scribe.edit(name, creation_changes(RETIRE), replica.registers.clock)
    replica.commit(forged)
    assert replica.is_void(forged) and replica.registers.value(task_key(RETIRE)) is None and replica.registers.value(LUN)


async def test_a_retirement_under_the_editors_prefix_is_invalid_and_can_be_deleted(cluster: Any) -> None:
    n1 = cluster["n1"]
    await cluster["editor"].writer.record({f"task/{RETIRE.id}": task_options(RETIRE), LUN: None})
    await cluster.converged()
    entry = n1.view.config.tasks[RETIRE.id]
    verdict = withdrawal(entry, TASKS_LEVEL)
    assert entry.task is None and entry.author == "editor" and verdict is not None and verdict.code == "task-invalid"
    await cancel_task(n1.view, n1.writer, RETIRE.id)
    assert not n1.view.config.tasks


async def test_adding_an_unconfigured_lun_conflicts_with_its_retirement(cluster: Any) -> None:
    n1, task = cluster["n1"], replace(RETIRE, wwid=WWID[:-1] + "6")
    key = f"wwid/{task.wwid}"
    isolate(cluster, "editor")
    dots = [str(await create(n1, task)), str((await cluster["editor"].writer.change({key: {}}, ExpectedDigests())).edit)]
    await heal(cluster)
    assert n1.view.config.conflicts == (key,) and n1.view.config.tasks[task.id].lun_added_again
    with pytest.raises(ConflictOpen):
        await create(n1, replace(task, id="ffffffff"))
    await n1.writer.resolve(key, dots, take=1, value=None, reason="")
    assert key not in n1.view.config.document and n1.view.config.tasks[task.id].lun_added_again


async def test_concurrent_cancellations_agree_and_keep_the_origin(cluster: Any) -> None:
    n1, n2 = cluster["n1"], cluster["n2"]
    await create(cluster["editor"], RESIZE, reason="grown")
    await cluster.converged()
    isolate(cluster, "n2")
    dots = [await cancel_task(node.view, node.writer, RESIZE.id, reason=node.name) for node in (n1, n2)]
    await heal(cluster)
    entry = n2.view.config.tasks[RESIZE.id]
    assert entry.task.cancelled and (entry.author, entry.reason) == ("editor", "grown") and not n2.view.config.conflicts
    assert await cancel_task(n1.view, n1.writer, RESIZE.id) is None
    assert edit_line(n1.engine.replica.signed(dots[0]).edit, "n1") == "n1 cancelled task 4567abcd to resize vm-01: n1"


async def test_neither_a_revert_nor_a_resolution_revives_a_task(cluster: Any) -> None:
    n1, key = cluster["n1"], task_key(RESIZE)
    history = EditHistory(n1.engine, n1.view, n1.writer, NoArchive())
    dots = [await create(n1, RETIRE), await cancel_task(n1.view, n1.writer, RETIRE.id), await n1.writer.record({task_key(RETIRE): None})]
    for dot in dots:
        with pytest.raises(PathmeshError, match="changes to tasks cannot be reverted"):
            await history.revert(str(dot), n1.view.config.digest)
    assert len((await history.page(task_key(RETIRE), 10))["edits"]) == 3
    assert edit_line(n1.engine.replica.signed(dots[2]).edit, "n1") == "n1 deleted task 0123abcd"

    isolate(cluster, "n2")
    versions = [str(await create(node, replace(RESIZE, name=node.name))) for node in (n1, cluster["n2"])]
    await heal(cluster)
    with pytest.raises(PathmeshError, match="would start the task again"):
        await n1.writer.resolve(key, versions, take=1, value=None, reason="")
    await cancel_task(n1.view, n1.writer, RESIZE.id)
    assert n1.view.config.tasks[RESIZE.id].task.cancelled and not n1.view.config.conflicts


async def test_replacing_the_configuration_leaves_tasks_alone(cluster: Any) -> None:
    n1 = cluster["n1"]
    text = n1.view.config.text
    await create(n1, RESIZE)
    assert n1.view.config.text == text
    await n1.writer.replace({}, ExpectedDigests(), may_empty=True)
    assert n1.view.config.tasks[RESIZE.id].task == RESIZE


async def test_tasks_wait_until_all_nodes_support_them(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    n1, n2 = cluster["n1"], cluster["n2"]
    levels = FeatureLevels(n1.engine, n1.writer, n1.view)

    async def upgrade_peer(level: int) -> None:
        n2.runner.observe([Cell(NODE_FACTS, "node", "healthy", (), {"level": level})])
        await until("n2 has reported", lambda: n1.tick() or n2.tick() or levels.supported_levels()["n2"] == level)

    await upgrade_peer(TASKS_LEVEL - 1)
    await levels.raise_to(TASKS_LEVEL - 1)
    for task in (RESIZE, RETIRE):
        with pytest.raises(PathmeshError, match="requires level 6"):
            await create(n1, task, dry_run=True)
    with pytest.raises(PathmeshError, match="level 6 is not supported by n2"):
        await levels.raise_to(TASKS_LEVEL)

    await upgrade_peer(TASKS_LEVEL)
    _, effects = await levels.raise_to(TASKS_LEVEL, dry_run=True)
    assert [remark.code for remark in effects.remarks] == ["tasks-enabled", "backported-options"]  # no multipathd has answered
    assert not effects.luns and not effects.sections
    await levels.raise_to(TASKS_LEVEL)
    digest = n1.view.config.apply_digest
    await create(n1, RESIZE)
    await cluster.converged()
    assert n2.view.config.tasks[RESIZE.id].task == RESIZE and n2.view.config.apply_digest == digest and not n2.view.config.problems


# -- cleanup ----------------------------------------------------------------------------------------------------------


@pytest.fixture
async def cleanups(cluster: Any) -> dict[str, TaskCleanup]:
    await create(cluster["n1"], RETIRE)
    await cluster.converged()
    nodes = cluster.nodes.values()

    def is_settled(node: Any) -> bool:
        node.tick()
        return node.engine.caught_up and len(node.view.fresh_nodes()) == len(nodes)

    await until("all have met", lambda: sum(map(is_settled, nodes)) == len(nodes))
    return {node.name: TaskCleanup(node.engine, node.view, node.writer) for node in nodes}


async def test_a_task_is_deleted_a_day_after_the_last_node_finished(cluster: Any, cleanups: Any) -> None:
    n1, n2 = cluster["n1"], cluster["n2"]

    async def remains(now: float) -> bool:
        await cleanups["n1"].run({RETIRE.id: now}, now)
        return RETIRE.id in n1.view.config.tasks

    async def report(node: Any, state: str) -> None:
        node.runner.observe([Cell(TASK_PROGRESS, RETIRE.id, state)])
        await until("it arrived", lambda: node.tick() or getattr(n1.view.cell(node.name, TASK_PROGRESS, RETIRE.id), "state", "") == state)

    await report(n1, "done")
    await report(n2, "manual")
    assert await remains(0) and await remains(2 * DAY_SECONDS)
    await report(n2, "failed")
    assert await remains(3 * DAY_SECONDS) and await remains(4 * DAY_SECONDS - 1) and not await remains(4 * DAY_SECONDS)


async def test_the_first_permitted_node_deletes_an_old_task_and_others_do_not_conflict(cluster: Any, cleanups: Any) -> None:
    old = {RETIRE.id: 8.0 * DAY_SECONDS}
    for name, ages in (("editor", {RETIRE.id: 99.0 * DAY_SECONDS}), ("n2", old), ("n1", {RETIRE.id: None})):
        await cleanups[name].run(ages, 0)
        assert cluster[name].view.config.tasks
    isolate(cluster, "n2")
    await cleanups["n1"].run({}, 8 * DAY_SECONDS)  # the age is unknown, but this process has seen the task for that long
    await cleanups["n2"].run({RETIRE.id: old[RETIRE.id] + STANDBY_SECONDS}, 1)
    assert not cluster["n1"].view.config.tasks and not cluster["n2"].view.config.tasks
    await heal(cluster)
    assert not cluster["editor"].view.config.conflicts


@pytest.mark.parametrize("later", ["n1", "n2"])
async def test_a_deletion_that_conflicts_with_a_cancellation_is_repeated(cluster: Any, cleanups: Any, later: str) -> None:
    n1, n2 = cluster["n1"], cluster["n2"]
    isolate(cluster, "n2")
    await cluster[later].writer.record({"san/label/x": {"name": "x"}})  # makes this node's next edit the winner
    await n1.writer.record({task_key(RETIRE): None})
    await cancel_task(n2.view, n2.writer, RETIRE.id)
    await heal(cluster)
    await until("n1 has caught up", lambda: n1.tick() or n1.engine.caught_up)
    assert n1.view.config.tasks[RETIRE.id].in_conflict
    await cleanups["n1"].run({}, 0)
    assert not n1.view.config.tasks and not n1.view.config.conflicts
