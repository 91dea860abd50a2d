"""The rollout status of an edit, which is derived from the members' reports and is unknown for unreachable members."""

import asyncio
import re
from typing import Any

import msgspec
import pytest

from agent.cluster.view.queries.unapplied import may_keep_more_queueing
from agent.edits.history.log import EditHistory
from agent.edits.history.rollout import newest_config_edit, rollout_json
from agent.edits.trial_writes import TrialRequest
from agent.edits.writer import ExpectedDigests
from apply.cells.apply_outcome import APPLIED_CLOCK, ApplyError, ApplyOutcome, ApplyState, apply_cell, reported_clock
from apply.cells.kept_queueing import KeptQueueing
from store.document import DEFAULTS, WWID_PREFIX
from store.errors import UsageError
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, Cell
from store.health.matrix import Freshness
from store.replica.auth.members import MEMBER_PREFIX, MemberState, member_value
from store.replica.feature_level import LEVEL_KEY, TRIALS_LEVEL, level_value
from tests.support.waiting import until

pytestmark = pytest.mark.anyio

A = "3624a9370e92ace0b12e941bf000cb4d5"
KEY = WWID_PREFIX + A


class EmptyArchive:
    """An empty archive."""

    async def history(self, before: int | None, limit: int) -> list[tuple[int, bytes]]:
        return []


def history(node: Any) -> EditHistory:
    return EditHistory(node.engine, node.view, node.writer, EmptyArchive())


def rollout_of(node: Any, edit: str) -> dict[str, Any]:
    return rollout_json(node.engine, node.view, history(node).resolve(edit))


def states(node: Any, edit: str) -> dict[str, str]:
    return {each["node"]: each["state"] for each in rollout_of(node, edit)["nodes"]}


def report(node: Any, state: ApplyState, *, applied: bool = False, clock: bool = True, desired: str | None = None, code: str = "") -> None:
    """Make a node report its apply status, as its host would."""
    digest = desired or node.view.config.apply_digest
    errors = (ApplyError(code, "it is not there"),) if code else ()
    applied_clock = reported_clock(node.engine.replica.registers.clock) if applied and clock else {}
    outcome = ApplyOutcome(state, digest, digest if applied else "", errors=errors, applied_clock=applied_clock)
    node.runner.observe([apply_cell(outcome, 1.0)])


async def write(node: Any, value: str) -> str:
    return str((await node.writer.change({KEY: {"alias": value}}, ExpectedDigests())).edit)


async def wait_until_reachable(cluster: Any, *viewers: str) -> None:
    def fresh() -> bool:
        for node in cluster.nodes.values():
            node.tick()
        return all(set(cluster[name].view.freshness_by_node().values()) == {Freshness.FRESH} for name in viewers or cluster.nodes)

    await until("all nodes are reachable", fresh)


@pytest.fixture
async def pair(memory_cluster: Any) -> Any:
    cluster = memory_cluster("n1", "n2")
    await cluster.converged()
    for node in cluster.nodes.values():
        report(node, ApplyState.IN_SYNC, applied=True)
    await wait_until_reachable(cluster)
    return cluster


async def wait_for_states(cluster: Any, viewer: str, wanted: dict[str, str], edit: str) -> None:
    def holds() -> bool:
        for node in cluster.nodes.values():
            node.tick()
        return states(cluster[viewer], edit) == wanted

    await until(f"{wanted}", holds)


async def test_an_edit_is_followed_from_commit_to_apply(pair: Any) -> None:
    pair.network.cut(pair["n1"].key, pair["n2"].key)
    edit = await write(pair["n1"], "a")
    assert states(pair["n1"], edit)["n2"] in ("waiting", "unknown") and states(pair["n1"], edit)["n1"] == "committed"
    assert not rollout_of(pair["n1"], edit)["done"]
    pair.network.heal_all()
    await wait_for_states(pair, "n1", {"n1": "committed", "n2": "committed"}, edit)
    report(pair["n2"], ApplyState.IN_SYNC, applied=True)
    await wait_for_states(pair, "n1", {"n1": "committed", "n2": "applied"}, edit)
    report(pair["n1"], ApplyState.IN_SYNC, applied=True)
    for viewer in ("n1", "n2"):
        await wait_for_states(pair, viewer, {"n1": "applied", "n2": "applied"}, edit)
    body = rollout_of(pair["n1"], edit)
    assert body["edit"] == edit and body["done"] and body["counts"]["applied"] == 2 and body["keys"] == [KEY] and body["author"] == "n1"
    assert rollout_of(pair["n2"], edit[:6] + ":" + edit.partition(":")[2]) | {"nodes": []} == body | {"nodes": []}


async def write_on_both_sides(pair: Any, first: dict[str, Any], second: dict[str, Any]) -> list[str]:
    """Return the edits of n1 and n2, once both nodes have applied both."""
    pair.network.cut(pair["n1"].key, pair["n2"].key)
    results = [await pair[name].writer.change(changes, ExpectedDigests()) for name, changes in (("n1", first), ("n2", second))]
    pair.network.heal_all()
    await pair.converged()
    for node in pair.nodes.values():
        report(node, ApplyState.IN_SYNC, applied=True)
    return [str(result.edit) for result in results]


@pytest.mark.parametrize("rival", [{"alias": "b"}, None], ids=["change", "removal"])
async def test_an_edit_that_has_lost_a_conflict_is_not_applied(pair: Any, rival: Any) -> None:
    earlier = await write(pair["n1"], "earlier")
    await pair.converged()
    edits = await write_on_both_sides(pair, {KEY: {"alias": "a"}}, {KEY: rival})
    winner, loser = edits if pair["n1"].engine.replica.registers.value(KEY) == {"alias": "a"} else reversed(edits)
    for viewer in ("n1", "n2"):
        await wait_for_states(pair, viewer, {"n1": "applied", "n2": "applied"}, winner)
        body = rollout_of(pair[viewer], loser)
        assert not body["done"] and [(node["state"], node["code"]) for node in body["nodes"]] == 2 * [("failed", "conflicts")]
        assert KEY in body["nodes"][0]["message"]
        assert rollout_of(pair[viewer], earlier)["done"]


async def test_equal_edits_on_both_sides_are_both_applied(pair: Any) -> None:
    for edit in await write_on_both_sides(pair, {KEY: {"alias": "a"}}, {KEY: {"alias": "a"}}):
        await wait_for_states(pair, "n1", {"n1": "applied", "n2": "applied"}, edit)


async def test_a_reachable_member_without_the_edit_is_waiting(pair: Any) -> None:
    pair["n1"].log.gate.clear()
    edit = await write(pair["n2"], "a")
    assert states(pair["n2"], edit) == {"n1": "waiting", "n2": "committed"}
    assert [node["message"] for node in rollout_of(pair["n2"], edit)["nodes"]] == ["has not received the change", None]
    pair["n1"].log.gate.set()
    await wait_for_states(pair, "n2", {"n1": "committed", "n2": "committed"}, edit)


async def test_a_failed_apply_shows_its_error_unless_it_is_for_another_configuration(pair: Any) -> None:
    edit = await write(pair["n1"], "a")
    await pair.converged()
    report(pair["n2"], ApplyState.FAILED, desired="0" * 64, code="not-installed")
    await wait_for_states(pair, "n1", {"n1": "committed", "n2": "committed"}, edit)
    report(pair["n2"], ApplyState.FAILED, code="not-installed")
    await wait_for_states(pair, "n1", {"n1": "committed", "n2": "failed"}, edit)
    rollout = rollout_of(pair["n1"], edit)
    assert [(n["code"], n["message"]) for n in rollout["nodes"]] == [(None, None), ("not-installed", "it is not there")]
    assert rollout["counts"]["failed"] == 1 and not rollout["done"]


async def test_an_older_edit_stays_applied_while_a_newer_one_fails(pair: Any) -> None:
    old = await write(pair["n1"], "a")
    await pair.converged()
    clock = reported_clock(pair["n2"].engine.replica.registers.clock)
    new = await write(pair["n1"], "b")
    await pair.converged()
    wanted = pair["n2"].view.config.apply_digest
    outcome = ApplyOutcome(ApplyState.FAILED, wanted, "", errors=(ApplyError("refused", "no"),), applied_clock=clock)
    pair["n2"].runner.observe([apply_cell(outcome, 1.0)])
    await wait_for_states(pair, "n1", {"n1": "committed", "n2": "applied"}, old)
    await wait_for_states(pair, "n1", {"n1": "committed", "n2": "failed"}, new)


async def test_without_a_clock_the_digest_shows_whether_the_edit_was_applied(pair: Any) -> None:
    edit = await write(pair["n1"], "a")
    await pair.converged()
    report(pair["n2"], ApplyState.IN_SYNC, applied=True, clock=False)
    await wait_for_states(pair, "n1", {"n1": "committed", "n2": "applied"}, edit)
    await write(pair["n1"], "b")
    assert states(pair["n1"], edit)["n2"] == "committed", "the desired digest has changed"


@pytest.mark.parametrize("clock", [{"00" * 16: "many"}, [], "x", {"nonsense": 3}])
async def test_an_invalid_clock_proves_nothing(pair: Any, clock: Any) -> None:
    edit = await write(pair["n1"], "a")
    await pair.converged()
    pair["n2"].runner.observe([Cell(MULTIPATH_APPLY, "config", "healthy", (), {"state": "in-sync", APPLIED_CLOCK: clock, "applied": 7})])
    await wait_for_states(pair, "n1", {"n1": "committed", "n2": "committed"}, edit)


async def test_a_host_that_needs_no_multipath_tools_has_nothing_to_apply(pair: Any) -> None:
    edit = await write(pair["n1"], "a")
    report(pair["n1"], ApplyState.IN_SYNC, applied=True)
    await pair.converged()
    report(pair["n2"], ApplyState.NOT_APPLICABLE)
    await wait_for_states(pair, "n1", {"n1": "applied", "n2": "not-applicable"}, edit)
    assert rollout_of(pair["n1"], edit)["done"]


async def test_an_edit_that_affects_no_host_is_done_when_committed(pair: Any) -> None:
    edit = str(await pair["n1"].writer.record({f"ack/n1/{A}": {"paths": "a"}}))
    await wait_for_states(pair, "n1", {"n1": "committed", "n2": "committed"}, edit)
    body = rollout_of(pair["n1"], edit)
    assert body["done"] and body["hosts"] is False


async def test_an_unreachable_member_is_unknown_and_retains_its_progress(pair: Any) -> None:
    had = await write(pair["n1"], "a")
    await pair.converged()
    for node in pair.nodes.values():
        report(node, ApplyState.IN_SYNC, applied=True)
    await wait_for_states(pair, "n1", {"n1": "applied", "n2": "applied"}, had)
    pair.network.cut(pair["n1"].key, pair["n2"].key)
    new = await write(pair["n1"], "b")

    def lost() -> bool:
        pair["n1"].tick()
        return pair["n1"].view.freshness_by_node()["n2"] is not Freshness.FRESH

    await until("n2 is lost", lost)
    assert states(pair["n1"], new) == {"n1": "committed", "n2": "unknown"}
    assert re.fullmatch(r"no contact for \d+ s", rollout_of(pair["n1"], new)["nodes"][1]["message"])
    assert states(pair["n1"], had)["n2"] == "applied", "earlier progress is retained"


async def test_only_active_members_are_waited_for(pair: Any) -> None:
    member = pair["n1"].engine.replica.registry.by_name["n2"]
    await pair["n1"].writer.record({MEMBER_PREFIX + "n2": member_value(msgspec.structs.replace(member, state=MemberState.RETIRED))})
    edit = await write(pair["n1"], "a")
    assert states(pair["n1"], edit) == {"n1": "committed"}


async def test_without_any_configuration_there_is_nothing_to_follow(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    with pytest.raises(UsageError) as caught:
        await newest_config_edit(history(node))
    assert caught.value.code == "not-found" and caught.value.hint
    with pytest.raises(UsageError):
        rollout_of(node, "ff:1")


async def test_the_newest_edit_may_be_a_removal(pair: Any) -> None:
    node = pair["n1"]
    await write(node, "a")
    removal = (await node.writer.change({KEY: None}, ExpectedDigests())).edit
    await node.writer.record({f"ack/n1/{A}": {"paths": "a"}})
    assert await newest_config_edit(history(node)) == removal


@pytest.mark.parametrize(
    ("code", "desired", "shown"), [("map-at-risk", None, True), ("map-at-risk", "older", False), ("prune-deferred", None, False)]
)
async def test_a_waiting_apply_shows_its_reason(pair: Any, code: str, desired: str | None, shown: bool) -> None:
    edit = await write(pair["n1"], "a")
    report(pair["n1"], ApplyState.PENDING, code=code, desired=desired)
    node = rollout_of(pair["n1"], edit)["nodes"][0]
    assert (node["state"], node["code"], node["message"]) == ("committed", *((code, "it is not there") if shown else (None, None)))


async def status_with(node: Any, edit: Any, **fields: Any) -> Any:
    """Return the status of a node that has applied an edit, and whose outcome has these fields."""
    digest = node.view.config.apply_digest
    clock = reported_clock(node.engine.replica.registers.clock)
    outcome = ApplyOutcome(ApplyState.IN_SYNC, digest, digest, applied_clock=clock, **fields)
    node.runner.observe([apply_cell(outcome, 1.0), Cell(MULTIPATH_MAP, A, "healthy", (), {"alias": "db"})])
    return rollout_json(node.engine, node.view, edit, effects=await history(node).effects_of(edit))["nodes"][0]


KEPT = {A: KeptQueueing(A, "db", "outage", "60")}


@pytest.mark.parametrize(
    ("changes", "is_noted"),
    [
        ({KEY: {"no-path-retry": "5"}}, True),
        ({DEFAULTS: {"polling-interval": "1"}}, True),
        ({KEY: {"no-path-retry": "60", "comment": "books"}}, False),
        ({DEFAULTS: {"failback": "manual"}}, False),
        ({KEY[:-1] + "6": {"no-path-retry": "5"}}, False),
    ],
)
async def test_a_node_that_keeps_queueing_against_an_edit_has_applied_it_with_a_note(pair: Any, changes: Any, is_noted: bool) -> None:
    node = pair["n1"]
    await node.writer.change({KEY: {"no-path-retry": "60"}}, ExpectedDigests())
    status = await status_with(node, (await node.writer.change(changes, ExpectedDigests())).edit, kept_queueing=KEPT)
    assert (status["state"], status["code"]) == ("applied", "queueing-kept" if is_noted else None)
    if is_noted:
        assert status["message"] == KEPT[A].to_finding().message
        assert status["steps"][-1]["role"] == "loses-data" and "n1" in status["hint"]


async def test_the_end_of_a_trial_names_many_kept_maps_in_one_note(pair: Any) -> None:
    node = pair["n1"]
    await node.writer.record({LEVEL_KEY: level_value(TRIALS_LEVEL)})
    await node.writer.change({DEFAULTS: {"no-path-retry": "5"}}, ExpectedDigests(), trial=TrialRequest(["n2"], 60))
    kept = {f"w{n:03}": KeptQueueing(f"w{n:03}", f"vm-{n:03}", "outage", "60") for n in range(300)}
    message = (await status_with(node, (await node.writer.end_trial(None, abort=False)).edit, kept_queueing=kept))["message"]
    assert "vm-000" in message and "vm-001, vm-002" in message and "252" in message and len(message) < 700


async def test_the_previous_release_reports_kept_queueing_only_as_a_note(pair: Any) -> None:
    node = pair["n1"]
    edit = (await node.writer.change({KEY: {"no-path-retry": "5"}}, ExpectedDigests())).edit
    status = await status_with(node, edit, notes=(ApplyError("queueing-kept", "in its own words", wwid=A),))
    assert status["message"] == KeptQueueing(A, "db", "conflict").to_finding().message
    assert may_keep_more_queueing(node.view, "n1")
    await status_with(node, edit, kept_queueing=KEPT)
    assert not may_keep_more_queueing(node.view, "n1")


@pytest.mark.parametrize("take", [1, 2])
async def test_a_resolution_names_the_kept_map_also_if_it_takes_the_version_in_effect(pair: Any, take: int) -> None:
    writes = (pair[name].writer.change({KEY: {"no-path-retry": name[1]}}, ExpectedDigests()) for name in ("n1", "n2"))
    await asyncio.gather(*writes)
    await pair.converged()
    node = pair["n1"]
    dots = [str(sibling.dot) for sibling in node.engine.replica.registers.siblings(KEY)]
    resolved = await node.writer.resolve(KEY, dots, take=take, value=None, reason="")
    assert (await status_with(node, resolved.edit, kept_queueing=KEPT))["code"] == "queueing-kept"
