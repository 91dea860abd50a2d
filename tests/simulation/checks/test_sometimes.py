"""The table of rare code paths that simulation runs must reach."""

from scripts.simulation.checks.sometimes import COVERAGE_EVENTS, COVERED_ELSEWHERE, collect_coverage, coverage_table, uncovered_events
from scripts.simulation.scenario import SimulatedCluster
from scripts.simulation.world import product_hooks


def test_paths_that_were_never_reached_are_reported() -> None:
    happened = dict.fromkeys(COVERAGE_EVENTS, 3) | {"late edit": 0}
    assert uncovered_events(happened) == ["late edit"]
    lines = coverage_table(happened).splitlines()
    assert len(lines) == len(COVERAGE_EVENTS)
    assert next(line for line in lines if line.startswith("late edit")).split()[-1] == "never"
    assert next(line for line in lines if line.startswith("send refused")).split()[-1] == "3"


def test_paths_that_random_runs_cannot_reach_are_not_reported() -> None:
    assert set(COVERED_ELSEWHERE) < set(COVERAGE_EVENTS)
    assert uncovered_events({}) == [name for name in COVERAGE_EVENTS if name not in COVERED_ELSEWHERE]


def test_transient_conditions_are_counted() -> None:
    story = SimulatedCluster(5)
    story.split({"n1"})
    story.wait(30)
    for _ in range(3):
        story.kill("n2")
        story.wait(5)
        story.start("n2")
        story.wait(5)
    product_hooks.corrupt_state_hash(story["n3"].running, 7)
    story.wait(30)
    story.converge()
    happened = collect_coverage(story.world, story.check.oracle)
    assert not {"suspicion withheld", "member flapping", "divergence found", "state refolded"} & set(uncovered_events(happened))
    assert story["n3"].running.counters["states_refolded"] == 1 and not happened["keys frozen"] and not happened["guest"]
