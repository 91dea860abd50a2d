"""Writes that start or end a trial, and other writes during one."""

import asyncio
from dataclasses import replace

import pytest

from agent.edits.draft import Draft
from agent.edits.trial_writes import TrialInProgress, TrialRequest, check_independent, end_draft, start_draft
from agent.edits.write_errors import ConflictOpen
from agent.edits.writer import ExpectedDigests
from agent.features.tasks.edits import create_task
from apply.tasks.task import Operation, Task
from store.document import TRIAL_KEY
from store.errors import PathmeshError
from store.health.cells import NODE_FACTS, Cell
from store.limits import limit
from store.replica.auth.members import Role
from store.replica.clocks import short_edit_id
from store.replica.feature_level import LEVEL_KEY, TRIALS_LEVEL, level_value
from tests.support.node_facts import node_facts_cell
from tests.support.waiting import until

pytestmark = pytest.mark.anyio
A, B, C = (f"wwid/3600140500000001000040008000000{n:02}" for n in range(3))
BEFORE = {A: {"alias": "a"}, B: {"alias": "b"}}
TRIED = {"alias": "tried"}


@pytest.fixture
async def cluster(memory_cluster):
    cluster = memory_cluster("n1", "n2", roles={"n2": Role.EDITOR})
    await cluster["n1"].writer.record({LEVEL_KEY: level_value(TRIALS_LEVEL)})
    await write(cluster["n1"], BEFORE)
    await cluster.converged()
    return cluster


async def write(node, changes, *canaries, **options):
    return await node.writer.change(changes, ExpectedDigests(), trial=TrialRequest(canaries, 60) if canaries else None, **options)


async def concurrently(cluster, *writes):
    await asyncio.gather(*writes)
    await cluster.converged()


async def resolve(node, key, is_chosen):
    siblings = node.engine.replica.registers.siblings(key)
    take = next(number for number, sibling in enumerate(siblings, start=1) if is_chosen(sibling.value))
    await node.writer.resolve(key, [str(sibling.dot) for sibling in siblings], take=take, value=None, reason="")


def retirement(operation):
    return Task(id="0000000a", operation=operation, nodes=("n1", "n2"), wwid=A.removeprefix("wwid/"))


@pytest.mark.parametrize("abort", [False, True])
async def test_one_edit_starts_a_trial_and_any_editor_ends_it_with_one(cluster, abort):
    started = await write(cluster["n1"], {A: TRIED, B: None}, "n1")
    await write(cluster["n1"], {C: {}})
    await cluster.converged()
    node = cluster["n2"]
    (trial,) = node.view.config.hold.trials
    assert (started.edits, trial.author, trial.canaries, trial.soak) == ((trial.edit,), "n1", ("n1",), 60)
    assert node.view.host_config.document == BEFORE and cluster["n1"].view.host_config.document == {A: TRIED, C: {}}
    assert len((await node.writer.end_trial(trial.edit, abort=abort)).edits) == 1
    assert node.view.host_config.document == (BEFORE if abort else {A: TRIED}) | {C: {}}
    with pytest.raises(PathmeshError, match="not a trial in progress"):
        await node.writer.end_trial(trial.edit, abort=abort)


async def test_a_dry_run_or_a_change_without_effect_starts_no_trial(cluster):
    await write(cluster["n1"], {A: TRIED}, "n1", dry_run=True)
    await write(cluster["n1"], BEFORE, "n1")
    assert cluster["n1"].view.config.hold is None


async def test_writes_that_depend_on_the_trial_are_refused(cluster):
    node = cluster["n1"]
    await write(node, {A: TRIED}, "n1")
    for refused in (
        lambda: write(node, {A: None}),
        lambda: write(node, {C: {}}, "n2"),
        lambda: write(node, {B: {"alias": "a"}}),
        lambda: node.writer.replace(BEFORE, ExpectedDigests()),
        lambda: create_task(node.view, node.writer, retirement(Operation.RETIRE)),
    ):
        with pytest.raises(TrialInProgress) as caught:
            await refused()
        short = short_edit_id(node.view.config.hold.trials[0].edit)
        assert f"rollout {short} --continue" in caught.value.hint and f"rollout {short} --abort" in caught.value.hint
    assert (await node.writer.replace({A: TRIED}, ExpectedDigests())).changed == (B,)


async def test_a_trial_needs_the_level_and_names_an_older_node(memory_cluster):
    cluster = memory_cluster("n1", "n2")
    with pytest.raises(PathmeshError, match="requires level 9"):
        await write(cluster["n1"], BEFORE, "n1")
    await cluster["n1"].writer.record({LEVEL_KEY: level_value(TRIALS_LEVEL)})
    cluster["n2"].runner.observe([Cell(NODE_FACTS, "node", "healthy", (), {"level": 8}, {}, 1.0)])
    await cluster.converged()
    await until("the downgrade is known", lambda: cluster["n2"].tick() or cluster["n1"].view.node_facts("n2").level)
    with pytest.raises(PathmeshError, match="not supported by n2"):
        await write(cluster["n1"], BEFORE, "n1")


async def test_a_start_is_never_split_and_a_split_abort_ends_the_hold_last(cluster, monkeypatch):
    node, many = cluster["n1"], {f"{C}{n:02}": {"alias": f"lun-{n}-{'x' * 40}"} for n in range(12)}
    monkeypatch.setattr(node.engine, "available_bytes", lambda *_: 1000)
    with pytest.raises(PathmeshError, match="too large for one trial"):
        await write(node, many, "n1")
    await write(node, many)
    await write(node, dict.fromkeys(many), "n1")
    *earlier, last = (node.engine.replica.signed(dot).edit.changes for dot in (await node.writer.end_trial(None, abort=True)).edits)
    assert earlier and not any(TRIAL_KEY in changes for changes in earlier) and TRIAL_KEY in last
    assert node.view.config.document == BEFORE | many


async def test_a_trial_can_be_ended_although_the_log_is_full(cluster, monkeypatch):
    await write(cluster["n1"], {A: TRIED}, "n1")
    monkeypatch.setattr("gossip.sync.actor_choice.log_usage", lambda _: 1.0)
    with pytest.raises(PathmeshError, match="not compacted during a trial"):
        await write(cluster["n1"], {C: {}})
    assert (await cluster["n1"].writer.end_trial(None, abort=True)).after == BEFORE


@pytest.mark.parametrize("tried", [{A: TRIED}, {A: None}, {C: {}}])
async def test_a_dead_lun_leaves_the_held_configuration_and_an_abort_does_not_restore_it(cluster, tried):
    node = cluster["n1"]
    await write(node, tried, "n2")
    await create_task(node.view, node.writer, retirement(Operation.RETIRE_DEAD))
    assert node.view.host_config.document == {B: BEFORE[B]}
    await node.writer.end_trial(None, abort=True)
    assert node.view.config.document == {B: BEFORE[B]} and not node.view.config.tasks["0000000a"].lun_added_again


async def test_the_resolution_of_another_key_reaches_the_held_nodes(cluster):
    n1, n2 = cluster.nodes.values()
    await concurrently(cluster, write(n1, {B: {"alias": "x"}}), write(n2, {B: {"alias": "y"}}))
    await write(n1, {A: TRIED}, "n2")
    winner = n1.view.config.document[B]
    await resolve(n1, B, lambda value: value != winner)
    assert n1.view.host_config.document == {A: BEFORE[A], B: n1.view.config.document[B]}


async def test_the_resolution_of_a_tried_key_stays_held_even_against_a_concurrent_abort(cluster):
    n1, n2 = cluster.nodes.values()
    await concurrently(cluster, write(n1, {A: TRIED}, "n1"), write(n2, {A: {"alias": "concurrent"}}))
    await concurrently(cluster, resolve(n1, A, TRIED.__eq__), n2.writer.end_trial(None, abort=True))
    assert n2.view.config.hold.in_conflict and n2.view.host_config.document[A] == {"alias": "concurrent"}
    await n2.writer.end_trial(None, abort=True)
    assert n2.view.config.document[A] == {"alias": "concurrent"} and not n2.view.config.conflicts


@pytest.mark.parametrize("way", ["abort", "continue", "resolve"])
async def test_two_trials_hold_all_nodes_until_at_most_one_is_chosen(cluster, way):
    n1, n2 = cluster.nodes.values()
    await concurrently(cluster, write(n1, {A: TRIED}, "n1"), write(n2, {A: {"alias": "rival"}, B: None}, "n2"))
    assert n1.view.host_config.document == n2.view.host_config.document == BEFORE
    with pytest.raises(ConflictOpen):
        await n1.writer.end_trial(None, abort=False)
    if way == "resolve":
        await resolve(n1, TRIAL_KEY, lambda value: value["canaries"] == "n1")
    else:
        await n1.writer.end_trial(next(trial.edit for trial in n1.view.config.hold.trials if trial.author == "n1"), abort=way == "abort")
    config, changed = n1.view.config, BEFORE | {A: TRIED}
    assert not config.conflicts and config.for_node("n1").document == (BEFORE if way == "abort" else changed)
    assert config.for_node("n2").document == (changed if way == "continue" else BEFORE)


@pytest.mark.parametrize(("state", "value"), [("continued", TRIED), ("aborted", BEFORE[A])])
async def test_resolve_decides_between_a_continue_and_an_abort(cluster, state, value):
    n1, n2 = cluster.nodes.values()
    await concurrently(cluster, write(n1, {A: TRIED}, "n1"))
    await concurrently(cluster, n1.writer.end_trial(None, abort=False), n2.writer.end_trial(None, abort=True))
    assert n1.view.config.hold.in_conflict
    await resolve(n1, TRIAL_KEY, lambda record: state in record)
    assert n1.view.config.hold is None and n1.view.config.document[A] == value


@pytest.mark.parametrize("abort", [False, True])
async def test_equal_ends_do_not_conflict(cluster, abort):
    await concurrently(cluster, write(cluster["n1"], {A: TRIED}, "n1"))
    await concurrently(cluster, *(node.writer.end_trial(None, abort=abort) for node in cluster.nodes.values()))
    assert cluster["n1"].view.config.hold is None and not cluster["n1"].view.config.conflicts


async def test_continuing_one_trial_does_not_roll_out_a_rival_value_that_was_resolved(cluster):
    n1, n2 = cluster.nodes.values()
    await concurrently(cluster, write(n1, {A: TRIED}, "n1"), write(n2, {A: {"alias": "rival"}}, "n2"))
    await resolve(n1, A, TRIED.__ne__)
    own = next(trial for trial in n1.view.config.hold.trials if trial.author == "n1")
    assert (await n1.writer.end_trial(own.edit, abort=False)).after[A] == TRIED


async def test_no_lun_is_retired_during_a_trial_of_another(cluster):
    node = cluster["n1"]
    await write(node, {B: TRIED}, "n1")
    with pytest.raises(TrialInProgress, match="only a dead LUN"):
        await create_task(node.view, node.writer, retirement(Operation.RETIRE))


async def test_only_the_edit_of_the_trial_ends_it(cluster):
    node = cluster["n1"]
    await write(node, {A: TRIED}, "n1")
    other = await write(node, {C: {}})
    with pytest.raises(PathmeshError, match="not a trial in progress"):
        await node.writer.end_trial(other.edit, abort=True)
    assert node.view.config.hold is not None


async def test_without_the_earlier_values_a_tried_key_can_be_changed_but_not_reverted(cluster):
    node = cluster["n1"]
    await write(node, {A: TRIED}, "n1")
    hold, registers = replace(node.view.config.hold, sections=None, reverts={}), node.engine.replica.registers
    check_independent(hold, node.view.config.document, Draft({A: BEFORE[A]}, BEFORE, (), ()))
    with pytest.raises(PathmeshError) as caught:
        end_draft(hold, registers, None, 10**6)
    assert caught.value.code == "history-gone"
    assert end_draft(hold, registers, hold.trials[0], 10**6).after[A] == TRIED


async def test_an_older_node_below_the_level_needs_both_an_upgrade_and_the_level(memory_cluster):
    node = memory_cluster("n1")["n1"]
    node.runner.observe([node_facts_cell(level=TRIALS_LEVEL - 1)])
    with pytest.raises(PathmeshError, match="not supported by n1") as caught:
        await write(node, BEFORE, "n1")
    assert f"`pathmesh cluster level --raise {TRIALS_LEVEL}`" in caught.value.hint


def test_the_record_of_a_trial_counts_towards_the_keys_of_its_edit():
    changes = {f"wwid/{number}": None for number in range(limit("edit_keys"))}
    with pytest.raises(PathmeshError, match="too large for one trial"):
        start_draft(Draft(changes, {}, (), ()), TrialRequest(["n1"], 60), 10**9)
