"""What an alert says about a change: its direction for every pair of states, and the duration of what has ended."""

from itertools import permutations

import pytest

from agent.features.alerts.problem_tracker import AlertFinding, PathSummary, ProblemTracker
from agent.features.alerts.schedule import Schedule
from agent.features.alerts.short_message import short_body
from store.codes.entry import Code
from tests.agent.features.alerts.schedules import NAMES, World, lun


def state(usable: int, codes: str, *, io_fails: bool = False) -> list[AlertFinding]:
    paths = PathSummary(usable, 4, tuple("wxyz"[usable:]), io_fails=io_fails)
    return [lun("a", code=Code(code))._replace(paths=paths) for code in codes.split()]


STATES = {
    "slow": state(4, "path-slow"),
    "flapping": state(4, "flapping"),
    "flapping and down": state(3, "path-failed flapping"),
    "one failed": state(3, "path-failed"),
    "failed and lost": state(2, "path-failed path-lost"),
    "two lost": state(2, "path-lost"),
    "last path": state(1, "path-failed single-path"),
    "standby, hangs": state(1, "standby-only io-hangs"),
    "hangs": state(0, "all-paths-failed io-hangs"),
    "empty, hangs": state(0, "no-paths io-hangs"),
    "standby, fails": state(1, "standby-only", io_fails=True),
    "fails": state(0, "all-paths-failed", io_fails=True),
    "empty, fails": state(0, "no-paths", io_fails=True),
}
"""From mild to severe."""


def settled_world() -> World:
    world = World()
    world.run(60, step=30)
    return world


def restart(world: World) -> None:
    """Restart all agents, which keep only the hashes of the last alert."""
    sent = world.nodes["n1"][1].report.sent
    for name in NAMES:
        world.nodes[name] = (ProblemTracker(30), Schedule(name, 120, 86_400))
        world.nodes[name][1].merge_sent(sent, world.now - sent.at, world.now)


@pytest.mark.parametrize("restarted", [False, True])
def test_no_change_for_the_worse_is_called_an_improvement(restarted: bool) -> None:
    order, improvements = list(STATES), set()
    for before, after in permutations(STATES, 2):
        world = settled_world()
        world.run(20, *STATES[before], step=10)
        if restarted:
            restart(world)
        prompt = world.run(20, *STATES[after], step=10)
        if after.endswith("fails") and not before.endswith("fails"):
            assert prompt and "ERROR: " in world.last["subject"] and "I/O fails" in world.last["subject"], (before, after)
        assert prompt or world.run(2100, *STATES[after], step=700), (before, after)
        assert ("I/O to a on n3 now fails" in world.last["text"]) == after.endswith("fails")
        if "improved" in world.last["subject"] + world.last["text"]:
            assert order.index(after) < order.index(before), (before, after)
            improvements.add((before, after))
    assert restarted or {("fails", "last path"), ("hangs", "one failed"), ("last path", "one failed")} <= improvements


def test_the_duration_spans_all_codes_and_excludes_the_delay_of_the_alert() -> None:
    world = settled_world()
    for _ in range(2):
        world.run(20, *STATES["one failed"], step=5)
        assert world.last["duration"] is None
        world.run(25, *STATES["two lost"], step=5)
        world.run(300, step=5)
        assert all("The problems lasted 45 s." in text for text in (world.last["text"], short_body(world.last)))


def test_an_outage_has_its_own_duration_beside_a_lasting_problem_and_with_another_sender() -> None:
    world = settled_world()
    world.run(1000, lun("b"), step=100)
    world.run(300, lun("b"), lun("a"), step=10)
    world.broken = {"n1"}
    world.run(200, lun("b"), step=10)
    assert world.last["node"] == "n2" and "The problems that have ended lasted 5 min." in world.last["text"]


def test_the_outage_of_a_node_ends_when_it_returns() -> None:
    world = settled_world()
    world.sides = [("n1", "n2")]
    world.run(300, step=10)
    world.sides = [NAMES]
    world.run(200, step=10)
    assert world.last["duration"] == {"seconds": 300, "exact": True}


def test_after_a_restart_the_duration_is_a_minimum() -> None:
    world = settled_world()
    world.run(310, lun("a"), step=10)
    restart(world)
    world.run(300, lun("a"), step=10)
    world.run(10, step=10)
    assert "The problems lasted at least 10 min." in world.last["text"]


def test_a_problem_does_not_end_because_its_node_becomes_unreachable() -> None:
    world = settled_world()
    world.run(200, lun("a"), step=10)
    world.sides = [("n1", "n2")]
    assert world.run(200, lun("a"), step=10) and world.last["duration"] is None
