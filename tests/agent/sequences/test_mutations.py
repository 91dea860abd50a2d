"""Fixed bugs, put back by a patch: the sequence test must notice each by the invariant that it breaks."""

import math
from collections.abc import Callable
from typing import Any

import msgspec
import pytest

import agent.cluster.diagnosis.rows.maps
import agent.features.alerts.pending
import apply.health.arrivals
import apply.health.classify
import apply.health.holddown
import apply.health.maps.lun_fields
import apply.host.sysfs
from agent.features.alerts.problem_tracker import ProblemTracker
from agent.features.alerts.schedule import Schedule
from store.codes.entry import Severity
from store.codes.maps import FLAPPING
from tests.agent.sequences import scenarios

Patch = pytest.MonkeyPatch


def flapping_hides_warnings(patch: Patch) -> None:
    """Alerts drop the other warnings of a flapping LUN."""
    update = ProblemTracker.update

    def mutant(tracker: ProblemTracker, found: Any, *rest: Any, **options: Any) -> Any:
        flapping = {each.location for each in found if each.finding.code == FLAPPING}
        remaining = [
            each
            for each in found
            if each.location not in flapping or each.finding.code == FLAPPING or each.finding.severity is Severity.ERROR
        ]
        return update(tracker, remaining, *rest, **options)

    patch.setattr(ProblemTracker, "update", mutant)


def flapping_reads_healthy(patch: Patch) -> None:
    """A flapping LUN is healthy while its paths are up."""
    with_history = apply.health.holddown.with_history

    def mutant(cell: Any, history: Any) -> Any:
        return msgspec.structs.replace(with_history(cell, history), state=cell.state)

    patch.setattr(apply.health.holddown, "with_history", mutant)


def errors_wait_for_the_gathering_time(patch: Patch) -> None:
    patch.setattr(agent.features.alerts.pending, "has_new_error", lambda *_: False)


def every_change_is_sent_immediately(patch: Patch) -> None:
    """Alerts do not wait for a recovery to finish."""
    patch.setattr(Schedule, "_is_due", lambda schedule, *_: schedule.waiting or schedule._pending.unconfirmed)


def maintenance_resolves_problems(patch: Patch) -> None:
    update = ProblemTracker.update
    patch.setattr(ProblemTracker, "update", lambda *arguments, maintenance, **options: update(*arguments, **options))


def risk_ends_with_the_agent(patch: Patch) -> None:
    """The last report of an unreachable node does not count."""
    disk_reports = agent.cluster.diagnosis.rows.maps.disk_reports
    patch.setattr(
        agent.cluster.diagnosis.rows.maps,
        "disk_reports",
        lambda shown: {n: each for n, each in disk_reports(shown).items() if each.current},
    )


def size_is_not_remembered(patch: Patch) -> None:
    patch.setattr(apply.health.maps.lun_fields, "update_record", lambda record, *_: record)


def blocked_paths_work(patch: Patch) -> None:
    patch.setattr(apply.host.sysfs, "is_interrupted", lambda *_: False)


def a_block_is_never_a_problem(patch: Patch) -> None:
    patch.setattr(apply.health.classify, "BLOCKED_SECONDS", math.inf)


def handled_devices_keep_arriving(patch: Patch) -> None:
    patch.setattr(apply.health.arrivals, "AFTER_UDEV_SECONDS", math.inf)
    patch.setattr("agent.host.health.arrival_grace.MAX_ARRIVING_SECONDS", math.inf)  # only an agent that starts in a boot waits for them


MUTATIONS = [
    (blocked_paths_work, scenarios.the_other_ports_are_blocked_then_fail, "wrong yes: ok-to-stop"),
    (a_block_is_never_a_problem, scenarios.the_other_ports_are_blocked_then_fail, "better than the truth"),
    (handled_devices_keep_arriving, scenarios.paths_arrive_across_a_restart_and_stay_outside, "better than the truth"),
    (flapping_hides_warnings, scenarios.flapping_then_last_path, "better than the truth: the last alert"),
    (flapping_reads_healthy, scenarios.flapping_then_up, "better than the truth"),
    (errors_wait_for_the_gathering_time, scenarios.warning_then_outage, "better than the truth: the last alert"),
    (every_change_is_sent_immediately, scenarios.outage_then_recovery_node_by_node, "a recovery sent an outage"),
    (maintenance_resolves_problems, scenarios.failure_then_maintenance, "was reported as resolved"),
    (risk_ends_with_the_agent, scenarios.shrunk_then_agent_stops, "better than the truth"),
    (size_is_not_remembered, scenarios.shrunk_then_reboot, "better than the truth"),
]


@pytest.mark.parametrize(("mutate", "scenario", "broken"), MUTATIONS, ids=[each[0].__name__ for each in MUTATIONS])
def test_the_bug_is_found(monkeypatch: Patch, mutate: Callable[[Patch], None], scenario: scenarios.Scenario, broken: str) -> None:
    mutate(monkeypatch)
    with pytest.raises(AssertionError, match=broken):
        scenarios.play(scenario)
