"""The rules that group findings into problems, as pure functions."""

from dataclasses import replace

import pytest

from agent.cluster.diagnosis.cluster import NO_ROWS, Evidence, all_findings, diagnose_cluster
from agent.cluster.diagnosis.grouped.listing import ProblemList, problems_in, with_problem_list
from agent.cluster.diagnosis.nagios import check_cluster
from agent.cluster.diagnosis.outages import Outage, Outages
from agent.cluster.diagnosis.scope import scope_to_node
from agent.cluster.problems.starts import SETTLE_SECONDS, ProblemStarts
from apply.cells.multipath_map import no_paths
from scripts.reference.situations import LUN, SITUATIONS, Situation, lun_cell
from store.codes.advice import Advice, Role, Step
from store.codes.entry import Severity
from store.codes.finding import finding
from store.codes.hints import commands_in
from store.codes.host import DAEMON_DOWN
from store.codes.maps import (
    ALL_PATHS_FAILED,
    IO_HANGS,
    LAST_PATH_IN_MAINTENANCE,
    PATH_FAILED,
    PATH_LEFT_OUT,
    PATH_LOST,
    PATH_REASSIGNED,
    SINGLE_PATH,
    SUSPENDED,
)
from store.codes.storages import MAP_UNKNOWN, PROXMOX_LUN_DEGRADED, PROXMOX_LUN_LOST
from store.codes.table import CONDITIONS, OVERRULES_PATHS, RISKS_DATA
from store.health.matrix import Freshness, RollUp
from tests.agent.cluster.diagnosis.findings import codes, degraded_lun, evidence, grouped, of_lun, of_storage


@pytest.mark.parametrize("name", SITUATIONS)
def test_every_finding_is_in_a_problem_that_is_at_least_as_severe(name):
    whole = evidence(SITUATIONS[name])
    problems, order = ProblemList(whole).problems, list(Severity)
    for item in all_findings(whole):
        owners = [problem for problem in problems if item.code in problem.codes]
        assert owners and min(order.index(problem.severity) for problem in owners) <= order.index(item.severity)
    assert len({problem.id for problem in problems}) == len(problems)


def test_the_findings_about_the_paths_of_a_lun_are_one_problem_under_the_fault():
    assert codes(grouped(of_lun(SINGLE_PATH), of_lun(PATH_LOST))) == [(PATH_LOST, {PATH_LOST, SINGLE_PATH})]
    assert codes(grouped(of_lun(IO_HANGS), of_lun(ALL_PATHS_FAILED))) == [(ALL_PATHS_FAILED, {ALL_PATHS_FAILED, IO_HANGS})]


@pytest.mark.parametrize("code", sorted({*RISKS_DATA, *OVERRULES_PATHS, LAST_PATH_IN_MAINTENANCE}))
def test_a_risk_to_data_or_a_warning_against_a_step_is_never_a_symptom(code):
    problems = grouped(of_lun(ALL_PATHS_FAILED), of_lun(IO_HANGS), of_lun(code), of_lun(PATH_REASSIGNED))
    assert code in [problem.code for problem in problems]


def test_a_warning_that_leads_an_error_does_not_lower_it():
    [problem] = grouped(of_lun(ALL_PATHS_FAILED), of_lun(PATH_REASSIGNED))
    assert (problem.code, problem.severity) == (PATH_REASSIGNED, Severity.ERROR) and problem.next_step.startswith("Do not rescan")


def test_a_maintenance_never_lowers_an_error():
    part = Outage("fc:1", "port", "It is down.", ("fc:1",), 2, 1, ("a",), ("n1",), frozenset(), planned=True, harmed={"n1": frozenset("a")})
    [problem] = grouped(of_lun(ALL_PATHS_FAILED), outages=Outages([part]))
    assert problem.severity is Severity.ERROR and "No action" not in problem.next_step


def test_a_storage_is_a_symptom_of_the_lun_that_explains_it():
    dead, degraded = grouped(of_lun(ALL_PATHS_FAILED, "a"), of_lun(PATH_FAILED, "b"), of_storage(PROXMOX_LUN_LOST))
    assert (PROXMOX_LUN_LOST in dead.codes, degraded.severity) == (True, Severity.WARNING)
    assert len(grouped(of_lun(PATH_FAILED, "b"), of_storage(PROXMOX_LUN_DEGRADED))) == 1


def test_a_storage_stays_a_problem_if_its_luns_do_not_explain_it():
    assert len(grouped(of_lun(PATH_FAILED, "a"), of_storage(PROXMOX_LUN_LOST))) == 2, "a lost path does not explain a lost LUN"
    assert len(grouped(of_lun(ALL_PATHS_FAILED, "c"), of_storage(PROXMOX_LUN_LOST))) == 2, "another LUN"
    assert len(grouped(of_lun(ALL_PATHS_FAILED, "a", "n2"), of_storage(PROXMOX_LUN_LOST, "n1"))) == 2, "another node"


@pytest.mark.parametrize(
    ("code", "follows"), [(PATH_FAILED, True), (PATH_LOST, True), (SUSPENDED, False), (PATH_LEFT_OUT, False), (SINGLE_PATH, False)]
)
def test_a_lun_that_is_dead_on_one_node_explains_only_its_down_paths_on_another(code, follows):
    dead = Outage("lun:a", "", "LUN a is down.", (), 4, 0, ("a",), ("n1",), frozenset(), harmed={"n1": frozenset("a")})
    problems = grouped(of_lun(ALL_PATHS_FAILED, "a", "n1"), of_lun(code, "a", "n2"), outages=Outages(lun_causes=[dead]))
    assert sorted(problem.nodes for problem in problems) == ([["n1", "n2"]] if follows else [["n1"], ["n2"]])


@pytest.mark.parametrize("outages", [Outages(), Outages(explained={"n1": {}})])
@pytest.mark.parametrize("item", [of_lun(PATH_FAILED), of_lun(PATH_REASSIGNED), of_storage(PROXMOX_LUN_LOST)])
def test_a_finding_that_names_no_node_is_a_problem(item, outages):
    problems = grouped(item._replace(nodes=()), item._replace(ids=("b",)), item._replace(ids=("c",), nodes=("n2",)), outages=outages)
    assert sorted(name for problem in problems for name in problem.ids) == sorted([*item.ids, "b", "c"])


def test_a_stopped_multipathd_is_one_problem():
    problems = grouped(of_lun(DAEMON_DOWN), of_storage(MAP_UNKNOWN), notes={"n1": [DAEMON_DOWN]})
    assert codes(problems) == [(DAEMON_DOWN, {DAEMON_DOWN, MAP_UNKNOWN})]


def test_a_stopped_multipathd_does_not_explain_a_storage_that_has_lost_its_lun():
    problems = grouped(of_storage(PROXMOX_LUN_LOST), notes={"n1": [DAEMON_DOWN]})
    assert dict(codes(problems)) == {DAEMON_DOWN: {DAEMON_DOWN}, PROXMOX_LUN_LOST: {PROXMOX_LUN_LOST}}


@pytest.mark.parametrize(("parts", "notable"), [(("fc:1",), {ALL_PATHS_FAILED}), ((), {ALL_PATHS_FAILED, PATH_LOST})])
def test_a_failed_part_replaces_the_codes_of_its_warnings_but_not_those_of_errors(parts, notable):
    cause = Outage("cause", "port", "It is down.", parts, 2, 0, ("a",), ("n1",), frozenset(), harmed={"n1": frozenset("a")})
    outages = Outages([cause]) if parts else Outages(lun_causes=[cause])
    [problem] = grouped(of_lun(ALL_PATHS_FAILED), of_lun(PATH_LOST), outages=outages)
    assert (problem.outage, set(problem.notable_codes)) == (cause, notable)


def test_problems_that_differ_only_in_their_words_have_different_ids():
    first, second = grouped(*(finding(DAEMON_DOWN, message, nodes=["n1"]) for message in ("one", "two")))
    assert first.id != second.id


def test_a_part_of_the_cluster_has_the_ids_of_the_whole():
    whole = with_problem_list(evidence(degraded_lun("a", 3, 3), degraded_lun("b", 3, 3)))
    [part], [problem] = problems_in(scope_to_node(whole, "n2")), whole.grouped.problems
    assert (part.id, part.nodes, problem.nodes) == (problem.id, ["n2"], ["n1", "n2"])


ACCEPT = Step("Run `pathmesh accept ID --reason TEXT`", Role.ACCEPT)


def test_a_hint_that_offers_an_acceptance_has_the_id_of_its_problem():
    offers = [of_lun(PATH_LOST, wwid, "n1", "n2")._replace(advice=Advice.of(ACCEPT)) for wwid in "ab"]
    whole = with_problem_list(Evidence(NO_ROWS, {"n1": Freshness.FRESH, "n2": Freshness.FRESH}, contributed=offers))
    [problem], [shown] = whole.grouped.problems, diagnose_cluster(scope_to_node(whole, "n2")).findings
    assert problem.next_step == shown.instructions() == f"Run `pathmesh accept {problem.id} --reason TEXT`"


@pytest.mark.parametrize("role", [Role.ACCEPT, Role.FIRST])
@pytest.mark.parametrize("words", [ACCEPT.template, "Live with it"])
def test_the_role_of_a_step_makes_a_problem_acceptable(role, words):
    item = of_lun(SINGLE_PATH)._replace(advice=Advice.of(Step(words, role)))
    [problem] = ProblemList(Evidence(NO_ROWS, {"n1": Freshness.FRESH}, contributed=[item])).problems
    assert problem.offers_acceptance == (role is Role.ACCEPT)


def test_a_finding_that_has_ended_offers_no_acceptance():
    ended = of_lun(PATH_LOST)._replace(advice=Advice.of("Restore the path", ACCEPT))
    assert ProblemList(Evidence(NO_ROWS, {})).with_ids(ended).hint == "Restore the path"


@pytest.mark.parametrize("reason", ["apply-in-progress", "host-starting", "paths-settling", "a-code-of-another-version"])
def test_an_unknown_state_has_a_reason(reason):
    whole = evidence(Situation("", lun_cell("pending", reason), lun_cell()))
    assert diagnose_cluster(whole).state in (RollUp.UNKNOWN, RollUp.PENDING)
    assert [(problem.code, problem.ids, problem.nodes) for problem in ProblemList(whole).problems] == [(reason, [LUN], ["n1"])]


def test_a_node_that_may_be_offline_is_the_reason_for_an_unknown_state():
    whole = replace(evidence(SITUATIONS["well"]), reporters={"n1": Freshness.FRESH, "n2": Freshness.SUSPECT})
    assert [(problem.code, problem.severity) for problem in ProblemList(whole).problems] == [("reporter-suspect", Severity.INFO)]


@pytest.mark.parametrize("code", [code for code, entry in CONDITIONS.items() if entry.hint])
def test_the_next_step_keeps_every_warning_and_gives_up_no_data(code):
    hint = CONDITIONS[code].hint
    step = CONDITIONS[code].advice.first_steps().text
    assert step and step.lower().count("do not") == hint.lower().count("do not")
    assert not any("--dead" in command or "disablequeueing" in command for command in commands_in(step))


def test_a_start_is_exact_only_if_the_node_was_watched_before():
    starts, nodes = ProblemStarts(), {"n1": Freshness.FRESH}
    old, new = of_lun(PATH_FAILED, "a"), of_lun(ALL_PATHS_FAILED, "b")
    for now in range(0, 100, 10):
        starts.observe([old, new] if now >= 60 else [old], (), nodes, now)
    assert [starts.of(problem, 100) for problem in grouped(old, new)] == [(60, False), (0, True)]
    late = of_lun(PATH_LOST, "c")
    starts.observe([late], (), nodes, 100 + SETTLE_SECONDS)
    starts.observe([late, old], (), nodes, 101 + SETTLE_SECONDS)
    assert {starts.of(problem, 0) for problem in grouped(late, old)} == {(100 + SETTLE_SECONDS, True), (101 + SETTLE_SECONDS, True)}


def test_a_lun_that_a_monitoring_node_has_not_learned_is_named():
    cell = lun_cell(allowed=False, paths=no_paths() | {"usable": 2, "visible": 2})
    whole = evidence(Situation("", cell, cell, configured=False))
    assert "not learned yet" in check_cluster(replace(whole, learning_nodes={"n1"})).summary
    assert "not learned yet" not in check_cluster(whole).summary
