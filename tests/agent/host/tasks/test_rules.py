"""The decision whether a node may run a task, and the arithmetic of ages. The simulator tests both under faults."""

from dataclasses import replace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.host.tasks.rules import (
    AGE_STEP_SECONDS,
    DAY_SECONDS,
    RECONNECT_SECONDS,
    Clearance,
    NodeStanding,
    PeerContact,
    eligibility,
    known_age,
    reported_age,
)
from apply.tasks.entry import TaskEntry
from apply.tasks.task import Operation, Task
from store.codes.cluster import FROZEN
from store.codes.finding import Finding
from store.replica.clocks import Dot

TASK = Task(id="0123abcd", operation=Operation.RESCAN, nodes=("n1",))
ENTRY = TaskEntry(id=TASK.id, key="task/0123abcd", task=TASK, dot=Dot(b"a" * 16, 1))
READY = NodeStanding(node="n1", level=6, caught_up=True, age_seconds=0.0)


@pytest.mark.parametrize(
    ("facts", "verdict", "code"),
    [
        ({"age_seconds": 6.7 * DAY_SECONDS}, Clearance.RUN, ""),
        ({"age_seconds": 7 * DAY_SECONDS}, Clearance.NEVER, "task-expired"),
        ({"age_seconds": None}, Clearance.NOT_YET, "task-age-unknown"),
        ({"caught_up": False}, Clearance.NOT_YET, "task-catching-up"),
        ({"hold": Finding(FROZEN, "frozen")}, Clearance.NOT_YET, "frozen"),
        ({"level": 5}, Clearance.NEVER, "task-invalid"),
        ({"node": "n2"}, Clearance.NEVER, "task-other-nodes"),
        ({"inherited": True, "caught_up": False}, Clearance.NEVER, "task-restored"),
        ({"finished_according_to": ["n2"]}, Clearance.NEVER, "task-restored"),
    ],
)
def test_the_standing_of_the_node_decides(facts: dict[str, Any], verdict: Clearance, code: str) -> None:
    assert eligibility(ENTRY, replace(READY, **facts))[:2] == (verdict, code)


def test_a_task_for_namespaces_runs_only_at_their_feature_level() -> None:
    entry = replace(ENTRY, task=replace(TASK, namespaces=True))
    assert [eligibility(entry, replace(READY, level=level)).verdict for level in (10, 11)] == [Clearance.NEVER, Clearance.RUN]


def test_an_age_is_unknown_without_a_plausible_report() -> None:
    assert known_age(None, [None, 0, -5]) is None and reported_age(None) is None
    assert known_age(None, [AGE_STEP_SECONDS]) == 0 and known_age(10.0, [AGE_STEP_SECONDS]) == 10
    assert reported_age(known_age(None, [2**64 - 1])) == 365 * DAY_SECONDS + AGE_STEP_SECONDS, "the report still fits into a cell"


@given(st.integers(0, 9 * DAY_SECONDS))
def test_relaying_an_age_never_raises_it_and_loses_less_than_a_step(age: int) -> None:
    relayed = known_age(None, [reported_age(age)])
    assert relayed is not None and age - AGE_STEP_SECONDS < relayed <= age
    assert known_age(age, [reported_age(relayed)]) == age and reported_age(relayed) == reported_age(age)


def test_a_node_counts_as_cut_off_until_a_peer_has_been_back_for_a_while() -> None:
    contact, back = PeerContact(), 20 + RECONNECT_SECONDS
    for now, has_peer, cut_off in ((0, False, True), (1, True, False), (10, False, True), (20, True, True), (back, True, False)):
        contact.update(has_peer, now)
        assert contact.is_cut_off(now) == cut_off, now
