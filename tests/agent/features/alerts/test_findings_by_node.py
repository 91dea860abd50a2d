"""The problems that alerts derive from the cluster view."""

from typing import Any

import pytest

from agent.features.alerts.message import compose
from agent.features.alerts.origin import Origin
from agent.features.alerts.problem_tracker import ProblemTracker
from agent.features.alerts.schedule import AlertKind, DueAlert
from apply.cells.agent_findings import AGENT_CELL, AgentFindings
from apply.cells.multipath_map import no_paths
from store.codes.cluster import FLOOR_BLOCKED
from store.codes.entry import Code
from store.codes.maps import (
    ALL_PATHS_FAILED,
    ANA_INACCESSIBLE,
    CONTROLLER_LOST,
    FLAPPING,
    IO_HANGS,
    MAP_NOT_RESIZED,
    MAP_VANISHED,
    NAMESPACE_LOST,
    NO_PATHS,
    PATH_FAILED,
    RECOVERING,
    STANDBY_ONLY,
    SUSPENDED,
)
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, Cell
from tests.agent.problems_of import alert_collector


def test_a_recovering_lun_is_no_new_problem_and_a_flapping_lun_is_not_healthy(lone: Any) -> None:
    survey = alert_collector(lone.node)

    def seen(state: str, usable: int, *reasons: Code) -> list[tuple[str, int]]:
        lone.observe(Cell(MULTIPATH_MAP, "3600a", state, reasons, {"paths": {**no_paths(), "usable": usable}}))
        return [(each.finding.code, each.paths.usable) for each in lone.run(survey.collect()).problems if each.paths]

    assert seen("degraded", 1, PATH_FAILED) == seen("degraded", 2, PATH_FAILED, RECOVERING) == [(PATH_FAILED, 1)]
    assert seen("degraded", 2, FLAPPING) == [(FLAPPING, 2)]
    assert seen("healthy", 2) == []


def test_an_alert_lists_luns_in_the_order_of_the_status_tables(lone: Any) -> None:
    luns = {"a": ("degraded", 2, FLAPPING), "b": ("degraded", 3, PATH_FAILED), "c": ("degraded", 1, PATH_FAILED)}
    lone.observe(
        *(Cell(MULTIPATH_MAP, name, state, (why,), {"paths": {**no_paths(), "usable": n}}) for name, (state, n, why) in luns.items())
    )
    due = DueAlert(AlertKind.PROBLEM, {}, lone.run(alert_collector(lone.node).collect()).problems)
    assert [each["wwid"] for each in compose(due, Origin("san", "n1"), 0)["luns"]] == list("cab")


def test_an_outage_is_unchanged_until_its_end_is_confirmed(lone: Any) -> None:
    survey = alert_collector(lone.node)
    lone.observe(Cell(MULTIPATH_MAP, "3600a", "failed", (ALL_PATHS_FAILED,), {"paths": no_paths(), "flags": [IO_HANGS]}))
    outage = lone.run(survey.collect()).problems
    lone.observe(Cell(MULTIPATH_MAP, "3600a", "failed", (ALL_PATHS_FAILED, RECOVERING), {"paths": {**no_paths(), "usable": 2}}))
    assert len(outage) == 2 and lone.run(survey.collect()).problems == [each._replace(recovering=True) for each in outage]


def test_the_controllers_of_an_nvme_subsystem_count_as_paths(lone: Any) -> None:
    lone.observe(Cell(NVME_SUBSYSTEM, "nqn.a", "degraded", (CONTROLLER_LOST,), {"paths": {**no_paths(), "usable": 2, "expected": 4}}))
    assert [each.paths[:2] for each in lone.run(alert_collector(lone.node).collect()).problems] == [(2, 4)]


def test_the_hints_of_an_alert_have_real_arguments_and_name_the_host(lone: Any) -> None:
    grown = Cell(MULTIPATH_MAP, "3600a", "degraded", (MAP_NOT_RESIZED,), {"alias": "vm-01", "paths": {**no_paths(), "usable": 2}})
    lone.observe(grown, Cell(*AGENT_CELL, "healthy", detail=AgentFindings([FLOOR_BLOCKED]).to_plain()))
    due = DueAlert(AlertKind.PROBLEM, {}, lone.run(alert_collector(lone.node).collect()).problems)
    hints = {each["code"]: each["hint"] for each in compose(due, Origin("san", "n1"), 0)["findings"]}
    assert "`multipathd resize map vm-01`" in hints[MAP_NOT_RESIZED] and "n1" in hints[MAP_NOT_RESIZED]
    assert hints[FLOOR_BLOCKED] == "Run `pathmesh doctor` (on n1) for details"


def test_a_problem_of_a_subsystem_knows_the_affected_namespaces(lone: Any) -> None:
    namespaces = [
        {"wwid": "eui.1", "state": "healthy"},
        {"wwid": "eui.2", "state": "degraded", "missing_paths": ["nvme:a"]},
        {"wwid": "eui.3", "state": "failed"},
    ]
    detail = {"paths": {**no_paths(), "usable": 2}, "namespaces": namespaces, "lost_namespaces": [{"wwid": "eui.4"}]}
    lone.observe(Cell(NVME_SUBSYSTEM, "nqn.a", "failed", (ANA_INACCESSIBLE, ALL_PATHS_FAILED, NAMESPACE_LOST), detail))
    affected = {each.finding.code: each.namespaces for each in lone.run(alert_collector(lone.node).collect()).problems}
    assert affected == {ANA_INACCESSIBLE: {"eui.2"}, ALL_PATHS_FAILED: {"eui.3"}, NAMESPACE_LOST: {"eui.4"}}


@pytest.mark.parametrize(
    ("kind", "code", "released_fingerprint"),
    [
        (MULTIPATH_MAP, NO_PATHS, "33435e25e3e8"),
        (MULTIPATH_MAP, ALL_PATHS_FAILED, "33435e25e3e8"),
        (MULTIPATH_MAP, STANDBY_ONLY, "33435e25e3e8"),
        (MULTIPATH_MAP, MAP_VANISHED, "bb83614dd080"),
        (NVME_SUBSYSTEM, NAMESPACE_LOST, "e7c6849fb2f0"),
    ],
)
def test_failing_io_is_reported_and_an_upgrade_does_not_repeat_it(lone: Any, kind: str, code: Code, released_fingerprint: str) -> None:
    lone.observe(Cell(kind, "a", "failed", (code,), {"paths": no_paths()}))
    problems = lone.run(alert_collector(lone.node).collect()).problems
    message = compose(DueAlert(AlertKind.PROBLEM, {}, problems), Origin("san", "n1"), 0)
    assert [lun["io_fails"] for lun in message["luns"]] == [True]
    assert ProblemTracker(30).update(problems, {}, 0, healthy=False).hashes == {f"n1 {code}": released_fingerprint}


@pytest.mark.parametrize(("reasons", "flags"), [((NO_PATHS,), [IO_HANGS]), ((NO_PATHS, SUSPENDED), []), ((Code("from-the-future"),), [])])
def test_io_that_waits_or_is_unknown_is_not_reported_as_failing(lone: Any, reasons: tuple[Code, ...], flags: list[Code]) -> None:
    lone.observe(Cell(MULTIPATH_MAP, "a", "failed", reasons, {"paths": no_paths(), "flags": flags}))
    assert {problem.paths.io_fails for problem in lone.run(alert_collector(lone.node).collect()).problems} == {False}
