"""The change behind a rejected path checker, in the history and in the step."""

from typing import Any

import pytest

from agent.cluster.view.history.rejected_checkers import revert_hint
from apply.cells.apply_outcome import ApplyError, ApplyOutcome, ApplyState, apply_cell, reported_clock
from store.codes.host import CHECKER_REJECTED
from store.replica.clocks import parse_dot, short_edit_id
from tests.agent.edits.history.harness import KEY, history_of, listed, write

pytestmark = pytest.mark.anyio

BAD = {"path-checker": "directio"}


@pytest.mark.parametrize(
    ("changes", "later", "reverts"),
    [
        ({"defaults": BAD}, {KEY: {"alias": "data"}}, True),
        ({"defaults": BAD}, {"defaults": {**BAD, "failback": "manual"}}, False),
        ({"defaults": BAD}, {"overrides": {"text": "overrides {\n detect_checker no\n}\n"}}, False),
        ({"defaults": BAD, KEY: {"alias": "data"}}, None, False),
    ],
    ids=["another section", "the revert would be refused", "two suspects", "the revert would remove a LUN"],
)
async def test_the_step_offers_a_revert_only_if_it_is_safe(memory_cluster: Any, changes: Any, later: Any, reverts: bool) -> None:
    node = memory_cluster("n1")["n1"]
    replica = node.engine.replica
    await write(node, {"defaults": {"path-checker": "rdac"}})
    applied = reported_clock(replica.registers.clock)
    assert not revert_hint(replica, applied)
    change = short_edit_id(parse_dot(await write(node, changes)))
    if later:
        await write(node, later)
    hint = revert_hint(replica, applied)
    assert change in hint.text and ("config revert" in hint.text) == reverts
    assert "apply --now" in hint.text and "apply --now" not in hint.first_steps().text


async def test_only_the_unapplied_change_of_the_checker_is_rolled_back(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    await write(node, {"defaults": {"detect-checker": "no"}})
    applied = reported_clock(node.engine.replica.registers.clock)
    await write(node, {"defaults": {"detect-checker": "no", **BAD}})
    await write(node, {"defaults": {"detect-checker": "no", **BAD, "failback": "manual"}})

    async def states(*errors: ApplyError) -> list[str]:
        node.runner.observe([apply_cell(ApplyOutcome(ApplyState.FAILED, "d", errors=errors, applied_clock=applied), 1.0)])
        node.tick()
        return [entry["state"] for entry in await listed(history_of(node), "defaults")]

    assert await states() == ["applied"] * 3
    assert await states(ApplyError(CHECKER_REJECTED, "no paths")) == ["applied", "rolled-back", "applied"]
