"""Interfaces that deviate from the list, and wrong groupings: each comparison of the sequence test must notice its own."""

import pkgutil
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import msgspec
import pytest

from agent.cluster.diagnosis.grouped.listing import with_problem_list
from agent.cluster.diagnosis.nagios import PluginStatus
from store.codes.entry import Severity
from store.health.matrix import CellState
from tests.agent.sequences import scenarios
from tests.agent.sequences.cluster import SimulatedHost
from tests.agent.sequences.truth import IO_FAILING, LUNS

Mutation = Callable[[Any], Any]
"""A function that returns the replacement of a function or a constant."""


def returning(change: Callable[[Any], Any]) -> Mutation:
    return lambda original: lambda *arguments, **options: change(original(*arguments, **options))


def other_hints(findings: Any) -> list[Any]:
    return [item._replace(advice="Reboot") for item in findings]


def critical(result: Any) -> Any:
    return result._replace(status=PluginStatus.CRITICAL)


def ids_of_this_node(snapshot: Any) -> Any:
    def mutant(problems: Any, **options: Any) -> Any:
        evidence = snapshot(problems, **options)
        for group in evidence.grouped._groups if problems.view.own_name == "n3" else ():
            group.id = "".join(sorted(group.id))  # a list is reused, so a second pass must not undo this
        return evidence

    return mutant


NOTHING, OTHER_HINTS = returning(lambda _: []), returning(other_hints)
OTHER_DIAGNOSIS = returning(lambda diagnosis: replace(diagnosis, findings=other_hints(diagnosis.findings)))
PATH, ELSEWHERE = scenarios.one_path_fails, scenarios.one_path_fails_on_another_node
FACTS, RETIREMENT = scenarios.failing_io_is_accepted_then_spreads, scenarios.failed_port_then_dead_lun_is_retired
GROUPED = "cluster.diagnosis.grouped"

MUTATIONS: list[tuple[str, Mutation, scenarios.Scenario, str]] = [
    ("reports.status.with_cause_findings", OTHER_HINTS, PATH, "status disagrees"),
    ("reports.problem_lookup.problem_details_json", returning(lambda body: body | {"hint": ""}), PATH, "status ID disagrees"),
    ("api.operations.luns.resource_findings", NOTHING, FACTS, "lun show disagrees with the list:"),
    ("api.operations.luns.group_findings", OTHER_HINTS, PATH, "lun show disagrees with the list about the hint"),
    ("cli.screens.state_labels._has_healthy_paths", returning(lambda _: False), FACTS, "lun ls disagrees"),
    ("reports.guests.report.GuestReport._findings", NOTHING, FACTS, "guest show disagrees with the list:"),
    ("reports.guests.report.GuestReport._state", returning(lambda _: CellState.HEALTHY), FACTS, "guest show disagrees.*healthy"),
    ("reports.own_node.doctor.diagnose_cluster", OTHER_DIAGNOSIS, PATH, "doctor disagrees"),
    ("reports.check.check_cluster", returning(critical), PATH, "check disagrees"),
    ("cluster.diagnosis.nagios.check_lun_health", returning(critical), PATH, "check --lun disagrees"),
    ("reports.check.scope_to_node", lambda _: lambda evidence, _node: evidence, ELSEWHERE, "check --node disagrees"),
    ("reports.metrics._Scrape.add_findings", lambda _: lambda *_: None, PATH, "metrics disagrees"),
    ("reports.headlines.MAX_ERRORS", lambda _: 0, FACTS, "the page disagrees"),
    ("reports.headlines.problem_json", returning(lambda body: body | {"id": ""}), PATH, "the page disagrees"),
    ("features.alerts.findings_by_node.row_findings", OTHER_HINTS, PATH, "the next alert disagrees"),
    ("features.incidents.observation.NO_INCIDENT", lambda codes: codes | {IO_FAILING}, FACTS, "incidents disagrees"),
    ("features.incidents.observation.NO_INCIDENT", lambda _: set(), RETIREMENT, "incidents disagrees"),
    ("features.trials.evidence._NO_HARM", lambda codes: codes | {IO_FAILING}, FACTS, "a trial disagrees"),
    ("features.audit.report.cluster.host_problems", NOTHING, PATH, "host-problem disagrees with the list:"),
    ("features.audit.report.linked_problems.ShownProblems.cure", lambda _: lambda *_: None, RETIREMENT, "the audit has another step"),
    ("features.audit.report.linked_problems._sources", NOTHING, FACTS, "the audit has a warning beside its problem"),
    ("features.audit.report.cluster.problems_including", NOTHING, PATH, "the audit has other problems"),
    ("reports.own_node.doctor.problems_including", NOTHING, PATH, "doctor has other problems"),
    ("reports.metrics.problem_samples", NOTHING, PATH, "the metrics have other problems"),
    (
        "features.alerts.headline.first_sentence_of",
        returning(lambda found: found._replace(fault=found.fault.upper())),
        PATH,
        "the subject is not",
    ),
    ("features.audit.checks.core.results.own_results", NOTHING, FACTS, "io-failing disagrees"),
    (
        "features.audit.report.status_problems.Acceptances",
        lambda original: lambda _: original({}),
        FACTS,
        "the list differs from the truth",
    ),
    ("features.tasks.findings._dead_lun_findings", NOTHING, RETIREMENT, "the list differs from the truth"),
    ("features.tasks.findings.Contribution", returning(lambda found: type(found)(found.findings)), RETIREMENT, "contradicts"),
    (f"{GROUPED}.attribution.merged_groups", NOTHING, FACTS, "not every finding is in a problem"),
    (f"{GROUPED}.problem.Problem.severity", lambda _: Severity.WARNING, FACTS, "grouping has lowered a severity"),
    (f"{GROUPED}.problem.Problem.code", lambda _: "no-paths", scenarios.shrunk_then_reboot, "a risk is only a symptom"),
    (f"{GROUPED}.problem.Problem.harmed", lambda _: {"n3": frozenset(LUNS[:1])}, PATH, "the harm of another"),
    (f"{GROUPED}.harm.MAX_GUESTS", lambda _: 0, RETIREMENT, "a problem omits a guest"),
    (
        f"{GROUPED}.problem.Advice.with_problem_ids",
        lambda _: lambda advice, _ids: advice,
        scenarios.port_vanishes,
        "a hint has a placeholder",
    ),
    (f"{GROUPED}.listing.ProblemList._described", returning(lambda found: found * 2), FACTS, "IDs are not unique"),
    ("cluster.problems.collector.Problems.snapshot", ids_of_this_node, PATH, "IDs differ between nodes"),
    (
        "cluster.diagnosis.nagios.problems_in",
        lambda original: lambda part: original(replace(part, grouped=None)),
        PATH,
        "check has other IDs",
    ),
    ("features.alerts.message._problems", NOTHING, PATH, "an alert has other IDs"),
]


@pytest.mark.slow
@pytest.mark.parametrize(("name", "mutate", "scenario", "broken"), MUTATIONS, ids=[each[0].rpartition(".")[2] for each in MUTATIONS])
def test_the_disagreement_is_found(
    monkeypatch: pytest.MonkeyPatch, name: str, mutate: Mutation, scenario: scenarios.Scenario, broken: str
) -> None:
    monkeypatch.setattr(f"agent.{name}", mutate(pkgutil.resolve_name(f"agent.{name}")))
    with pytest.raises(AssertionError, match=broken):
        scenarios.play(scenario)


@pytest.mark.slow
def test_an_unknown_state_without_a_reason_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    passed = []

    def pending(cells: list[Any]) -> list[Any]:
        return [
            msgspec.structs.replace(cell, state="pending", reasons=("apply-in-progress",)) if cell.id == LUNS[1] else cell for cell in cells
        ]

    def scenario(steps: scenarios.Sequences) -> None:
        PATH(steps)
        passed.append(steps)
        monkeypatch.setattr(f"agent.{GROUPED}.listing.unknown_reasons", lambda *_: [])
        monkeypatch.setattr("agent.cluster.problems.list_cache.ProblemListCache.with_list", lambda _, evidence: with_problem_list(evidence))
        PATH(steps)

    monkeypatch.setattr(SimulatedHost, "with_guests_and_facts", returning(pending)(SimulatedHost.with_guests_and_facts))
    with pytest.raises(AssertionError, match="an unknown state has no reason"):
        scenarios.play(scenario)
    assert passed, "the state had no reason before the mutation"
