"""Random sequences of faults, recoveries and admin actions: no interface is better than the truth, all agree, and alerts keep up."""

from functools import partial

import pytest
from hypothesis import settings
from hypothesis.stateful import run_state_machine_as_test

from tests.agent.problems_of import current_diagnosis
from tests.agent.sequences.machine import Sequences
from tests.agent.sequences.scenarios import LUN, SCENARIOS, Scenario, play
from tests.agent.sequences.truth import NODES


@pytest.mark.slow
def test_random_sequences() -> None:
    examples = min(settings().max_examples // 3, 100)  # each takes several seconds
    # Hypothesis derives its seed from the factory's source. A partial has none, so an edit of the class keeps the seed.
    run_state_machine_as_test(partial(Sequences), settings=settings(max_examples=examples, stateful_step_count=12))


@pytest.mark.slow
@pytest.mark.parametrize("scenario", SCENARIOS)
def test_known_sequences(scenario: Scenario) -> None:
    play(scenario)


def test_alert_failed_ends_on_all_nodes_when_the_destination_works_again() -> None:
    def scenario(steps: Sequences) -> None:
        def failing_nodes() -> list[str]:
            with steps.clock.installed():
                findings = current_diagnosis(steps.cluster.agents["n1"]).findings
            return [node for each in findings if each.code == "alert-failed" for node in each.nodes]

        steps.cluster.inbox_is_down = True
        steps.paths_fail(["n2"], LUN, [0])
        steps.seconds_pass()
        assert failing_nodes() == list(NODES)
        steps.cluster.inbox_is_down = False
        steps.minutes_pass(long=False)
        assert failing_nodes() == [] and len(steps.cluster.inbox) == 1

    play(scenario)
