"""Tasks under partitions, restores and evictions. Each scenario passes with the product's rules, and fails if one rule is removed."""

from collections import Counter
from collections.abc import Callable
from dataclasses import replace
from random import Random
from typing import Any

import pytest

from agent.host.tasks import history, rules
from apply.tasks import entry as entries
from apply.tasks.entry import cancellation_changes, creation_changes, task_key, task_options
from apply.tasks.task import Operation, Task
from scripts.simulation.cli import run_all
from scripts.simulation.faults.byzantine import removal_changes
from scripts.simulation.run import RunPlan
from scripts.simulation.scenario import SimulatedCluster
from scripts.simulation.tasks import loop
from scripts.simulation.tasks.actions import WWIDS, TaskActions
from scripts.simulation.tasks.loop import TaskLoops
from scripts.simulation.world.observer import Violation
from store.document import TASK_PREFIX, WWID_PREFIX
from store.replica.auth.members import Role
from store.replica.feature_level import LEVEL_KEY, TASKS_LEVEL, level_value

Patch = pytest.MonkeyPatch
LUN = WWID_PREFIX + WWIDS[0]


class Story(SimulatedCluster):
    """Three admins and the editor n4. An operation ends only during `finish`."""

    def __init__(self, patch: Patch) -> None:
        super().__init__(4, roles={"n4": Role.EDITOR})
        self._patch = patch
        patch.setattr(loop, "COMPLETION_CHANCE", 0)
        self.write("n1", LEVEL_KEY, level_value(TASKS_LEVEL))
        self.write("n1", LUN, {})
        self.wait(1)
        self.loops = TaskLoops(self.check, Random(1))
        self.actions = TaskActions(self.loops)
        self.task: Task = self.actions.new_task(self.world, Operation.RETIRE, WWIDS[0])

    def retire(self, author: str = "n1") -> None:
        self.actions.request(self[author], self.task)
        self.wait(2)

    def finish(self) -> None:
        self._patch.setattr(loop, "COMPLETION_CHANCE", 1)
        self.wait(2)

    def result(self, name: str) -> str:
        return self[name].disk.tasks[self.task.id].result

    def expect_skipped(self, name: str, code: str) -> None:
        self.until(lambda: self.task.id in self[name].disk.tasks and self.result(name), 30, f"{name} has a result")
        assert self.result(name) == "skipped" and self.world.coverage[code]

    def cancel(self, name: str) -> None:
        self.world.edit(self[name], cancellation_changes(self.loops.entries(self[name])[self.task.id]))
        self.wait(2)

    def pass_days(self, days: float) -> None:
        running = [machine.label for machine in self.world.up]
        self.kill(*running)
        self.loops.skipped_seconds += days * 86_400
        self.start(*running)
        self.wait(3)


@pytest.fixture
def story(monkeypatch: Patch) -> Story:
    return Story(monkeypatch)


def cancelled_during_a_partition(story: Story) -> None:
    story.split({"n3"}, loud=True)
    story.retire()
    story.cancel("n2")
    story.heal()
    story.expect_skipped("n3", "task-cancelled")


def added_again_across_a_partition(story: Story) -> None:
    story.split({"n4"}, loud=True)
    story.write("n4", LUN, {"alias": "needed"})
    story.retire()
    story.heal()
    for name in ("n1", "n4"):
        story.expect_skipped(name, "task-lun-added")


def rewritten_concurrently(story: Story) -> None:
    story.task = replace(story.task, operation=Operation.RESIZE)
    story.retire()
    for name in ("n1", "n2"):
        story.world.edit(story[name], {task_key(story.task): task_options(replace(story.task, name=name))})
    story.expect_skipped("n3", "task-conflict")


def revoked_by_an_eviction(story: Story) -> None:
    story.split({"n3", "n4"}, loud=True)
    story.retire("n3")
    story.world.edit(story["n1"], removal_changes(story["n3"].member, evicted=True))
    story.wait(1)
    story.heal()
    story.expect_skipped("n4", "task-removed")
    assert story.value("n4", LUN) == {}


def cancellation_revoked(story: Story) -> None:
    story.retire()
    story.split({"n3", "n4"}, loud=True)
    story.cancel("n3")
    story.world.edit(story["n1"], removal_changes(story["n3"].member, evicted=True))
    story.wait(1)
    story.heal()
    story.until(lambda: "cancelled" not in (story.value("n4", task_key(story.task)) or {}), 30, "the cancellation is revoked")
    story.finish()
    assert (story.result("n1"), story.result("n4")) == ("done", "skipped")


def away_for_a_week(story: Story) -> None:
    story.kill("n3")
    story.retire()
    story.pass_days(7.01)
    story.start("n3")
    story.expect_skipped("n3", "task-expired")


def author_lost_before_it_reported_the_age(story: Story) -> None:
    story.loops.checker.on_created(task_key(story.task), None, story.loops.now)
    story.world.edit(story["n1"], creation_changes(story.task))
    story.wait(5)
    assert story.world.coverage["task-age-unknown"] and not story.world.coverage["task pass"]


def database_restored(story: Story) -> None:
    story.task = replace(story.task, ignored_nodes=("n1", "n2", "n4"))
    story.backup("n3")
    story.retire()
    story.split({"n3"}, loud=True)
    story.finish()
    assert story.result("n3") == "done"
    story.restore("n3", whole=False)
    story.heal()
    story.expect_skipped("n3", "task-restored")


def machine_restored(story: Story) -> None:
    story.retire()
    story.backup("n3")
    story.finish()
    story.restore("n3", whole=True)
    story.converge()
    story.loops.finish()
    assert story.result("n3") == "done"


def cut_off_while_waiting(story: Story) -> None:
    story.retire()
    story.split({"n3"})
    story.until(lambda: story.world.coverage["task-cut-off"], 30, "n3 knows that it is cut off")
    story.cancel("n1")
    story.finish()
    story.heal()
    story.expect_skipped("n3", "task-cancelled")


def added_again_and_compacted(story: Story) -> None:
    story.retire()
    story.finish()
    story.backup("n3")
    story.write("n1", LUN, {})
    story.wait(1)
    story.write("n1", LUN, None)
    story.world.compact_edits = 1
    story.pass_days(0)
    story.until(lambda: not any(machine.running.replica.registers.siblings(LUN) for machine in story.world.up), 120, "all have compacted")
    story.restore("n3", whole=True)
    story.until(lambda: story["n3"].disk.tasks[story.task.id].history.lun_added_again, 30, "n3 knows")


def created_at_shutdown(story: Story) -> None:
    story.stop("n2", "n3", "n4")
    story.actions.request(story["n1"], story.task)
    story.until(lambda: story.value("n1", task_key(story.task)), 5, "the task is stored")
    story.kill("n1")
    story.converge()
    story.loops.finish()


def monitor_node_restored(story: Story) -> None:
    story["n3"].monitor_only = True
    story.wipe("n3")
    story.converge()
    story.wait(1)
    story.retire()
    story.loops.finish()
    assert story.result("n3") == "done" and LUN in story["n3"].host


def restarted_alone(story: Story) -> None:
    story.retire()
    story.kill("n3")
    story.cancel("n1")
    story.split({"n3"}, loud=True)
    story.start("n3")
    story.wait(3)
    assert story.world.coverage["task-catching-up"] and not story.result("n3")


def forged_by_an_editor(story: Story) -> None:
    key = TASK_PREFIX + story.task.id
    story.actions.start_clock(story["n4"], key, story.task)
    story.world.edit(story["n4"], {key: task_options(story.task), LUN: None})
    story.expect_skipped("n2", "task-invalid")


def ignoring(**fields: Any) -> Callable[[Patch], None]:
    """Return a mutation after which the rules see these values in place of the node's standing or the entry's properties."""

    def mutate(patch: Patch) -> None:
        decide = rules.eligibility

        def mutant(entry: Any, standing: rules.NodeStanding) -> rules.Eligibility:
            task, entry_fields, own = ({k: v for k, v in fields.items() if hasattr(of, k)} for of in (entry.task, entry, standing))
            return decide(replace(entry, task=replace(entry.task, **task), **entry_fields), replace(standing, **own))

        patch.setattr(rules, "eligibility", mutant)

    return mutate


def keeping_removed_entries(patch: Patch) -> None:
    read, kept = TaskLoops.entries, dict[Any, dict[str, Any]]()
    patch.setattr(TaskLoops, "entries", lambda loops, m: kept.setdefault(m, {}).update(read(loops, m)) or kept[m])


def forgetting_a_refusal(patch: Patch) -> None:
    patch.setattr(rules, "_never", lambda code, message: rules.Eligibility(rules.Clearance.NOT_YET, code, message))


def counting_from_receipt(patch: Patch) -> None:
    patch.setattr(rules, "known_age", lambda own, _: own or 0.0)


def ignoring_reported_ages(patch: Patch) -> None:
    known = rules.known_age
    patch.setattr(rules, "known_age", lambda own, reported: None if known(own, reported) is None else own or 0.0)


def accepting_any_prefix(patch: Patch) -> None:
    parse = entries.parse_task
    patch.setattr(entries, "parse_task", lambda key, options: parse(f"cluster/{key}", options))


def forgetting_results(patch: Patch) -> None:
    patch.setattr(history, "was_done_before_restore", lambda *_, **__: False)


def overlooking_a_restore(patch: Patch) -> None:
    forgetting_results(patch)
    ignoring(inherited=False, finished_according_to=())(patch)


def forgetting_an_added_lun(patch: Patch) -> None:
    extend = history.extend_history
    patch.setattr(history, "extend_history", lambda *arguments: extend(*arguments)._replace(lun_added_again=False))


def not_storing_the_age(patch: Patch) -> None:
    patch.setattr(TaskActions, "start_clock", lambda actions, machine, key, _: actions._loops.checker.on_created(key, machine, 0))


def requiring_an_apply(patch: Patch) -> None:
    advance = TaskLoops._advance

    def mutant(loops: TaskLoops, machine: Any, task_id: str, entry: Any, record: Any, inherited: bool) -> Any:
        return advance(loops, machine, task_id, entry, record, inherited) if machine.disk.applied else record

    patch.setattr(TaskLoops, "_advance", mutant)


CASES = [
    (cancelled_during_a_partition, ignoring(cancelled=False, lun_added_again=False), "it was cancelled"),
    (added_again_across_a_partition, ignoring(lun_added_again=False), "the LUN was added again"),
    (rewritten_concurrently, ignoring(in_conflict=False), "it is in conflict"),
    (revoked_by_an_eviction, keeping_removed_entries, "it was revoked"),
    (cancellation_revoked, forgetting_a_refusal, "it was cancelled"),
    (away_for_a_week, ignoring_reported_ages, "it is older than a week"),
    (author_lost_before_it_reported_the_age, counting_from_receipt, "its age is unknown"),
    (database_restored, ignoring(inherited=False), "the node has completed it before"),
    (machine_restored, overlooking_a_restore, "the node has completed it before"),
    (restarted_alone, ignoring(caught_up=True, cut_off_from=()), "the node has not caught up"),
    (forged_by_an_editor, accepting_any_prefix, "its author is no admin"),
    (cut_off_while_waiting, ignoring(cut_off_from=()), "the node is cut off"),
    (machine_restored, forgetting_results, "a peer has seen it succeed"),
    (added_again_and_compacted, forgetting_an_added_lun, "the LUN was added again"),
    (created_at_shutdown, not_storing_the_age, "the node has caught up"),
    (monitor_node_restored, requiring_an_apply, "the node has caught up"),
]
NAMES = [scenario.__name__ for scenario, _, _ in CASES]


@pytest.mark.parametrize("scenario", list(dict.fromkeys(scenario for scenario, _, _ in CASES)))
def test_the_rules_keep_the_invariant(story: Story, scenario: Callable[[Story], None]) -> None:
    scenario(story)


@pytest.mark.parametrize(("scenario", "mutate", "reason"), CASES, ids=NAMES)
def test_the_checker_finds_a_missing_rule(story: Story, monkeypatch: Patch, scenario: Any, mutate: Any, reason: str) -> None:
    mutate(monkeypatch)
    with pytest.raises(Violation, match=f"invariant 10 .*, although {reason}"):
        scenario(story)


def test_a_node_that_was_away_for_six_days_finishes_whatever_the_wall_clocks_say(story: Story) -> None:
    story["n1"].wall_offset_ms = -365 * 86_400_000
    story.kill("n3")
    story.retire()
    story.finish()
    story.destroy("n1")
    story.pass_days(6)
    story.start("n3")
    story.until(lambda: story.world.coverage["task done"] == 4, 30, "all nodes are done")
    assert story.result("n3") == "done"


@pytest.mark.slow
def test_random_runs_with_tasks() -> None:
    results = list(run_all([RunPlan(seed, tasks=True, churn=seed % 5 == 0) for seed in range(1, 13)], 1))
    assert [(result.seed, result.violation) for result in results if result.violation] == []
    coverage = sum((result.coverage for result in results), Counter[str]())
    expected = ("task done", "task done in monitor mode", "task-cancelled", "task-cut-off", "task-restored", "task-lun-added", "edit fell")
    assert [name for name in expected if not coverage[name]] == []
