"""The reasons why a canary's report does not show that a change is in effect."""

import pytest

from agent.features.trials.coverage import Coverage
from agent.features.trials.evidence import UNKNOWN_HEALTH, health_snapshot, observe
from apply.cells.apply_outcome import APPLY_ID
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, NODE_FACTS, Cell

WWID = "3624a9370e92ace0b12e941bf000cb4d5"


def obstacles(lone, *, apply_state="in-sync", applied=None, map_state="healthy", paths=(), **apply):
    """Return the obstacles of a canary with this report. By default, it has applied the current configuration."""
    digest = lone.call(lambda: lone.node.view.config.apply_digest)
    lone.observe(
        Cell(NODE_FACTS, "node", "healthy", (), {"daemon": "running"}, {}, 0.0),
        Cell(
            MULTIPATH_APPLY,
            APPLY_ID,
            "healthy",
            (),
            {"state": apply_state, "desired": digest, "applied": applied or digest, **apply},
            {},
            0.0,
        ),
        Cell(MULTIPATH_MAP, WWID, map_state, (), {"path_list": list(paths)}, {}, 0.0),
    )
    return lone.call(lambda: observe(lone.node.problems, Coverage(lone.node.view, ["n1"], {}, {}), UNKNOWN_HEALTH).obstacles)


@pytest.mark.parametrize("state", ["in-sync", "teardown"])
def test_a_canary_must_have_applied_the_current_configuration(lone, state):
    assert obstacles(lone, apply_state=state) == []
    assert obstacles(lone, apply_state=state, applied="0" * 64) == ["n1 has not applied the change yet"]


@pytest.mark.parametrize("state", ["pending", "failed", "held"])
def test_an_equal_digest_counts_only_after_a_finished_apply(lone, state):
    assert obstacles(lone, apply_state=state) == ["n1 has not applied the change yet"]


@pytest.mark.parametrize("state", ["pending", "unknown"])
def test_a_canary_must_know_the_state_of_its_maps(lone, state):
    [obstacle] = obstacles(lone, map_state=state)
    assert obstacle.startswith("n1 does not know the state of")


def test_a_canary_with_a_blocked_path_does_not_pass(lone):
    assert len(obstacles(lone, paths=[{"id": "fc:1>a", "class": "active", "dev_state": "blocked"}])) == 1


@pytest.mark.parametrize(
    ("code", "counts"), [("path-failed", True), ("from-the-future", True), ("sizes-differ", False), ("map-differs", False)]
)
def test_a_problem_counts_against_a_trial_unless_a_trait_excuses_it(lone, code, counts):
    lone.observe(Cell(MULTIPATH_MAP, WWID, "degraded", (code,), {}, {}, 0.0))
    assert [key.code for key in lone.call(lambda: health_snapshot(lone.node.problems)).problems] == ([code] if counts else [])


@pytest.mark.parametrize(("cause", "blocks"), [("root", False), ("outage", True)])
def test_only_a_root_disk_may_keep_its_queueing_against_a_trial(lone, cause, blocks):
    kept = [{"wwid": WWID, "name": "db", "cause": cause, "retries": "60"}]
    notes = [{"code": "queueing-kept", "message": "the map db keeps its queueing", "wwid": WWID}]
    assert ["the map db keeps" in obstacle for obstacle in obstacles(lone, kept_queueing=kept, notes=notes)] == [True] * blocks
