"""Equal verdicts are one finding for people, and stay separate for scripts."""

import json
import shlex

import pytest

from agent.cli.commands.audit import outline
from agent.cli.commands.audit.page import report_page
from agent.cli.commands.audit.text import records
from agent.features.audit.acceptances.covers import Acceptances, Place, acceptance_value
from agent.features.audit.checks.core.results import run_check
from agent.features.audit.model.check import DetailNote, NotChecked, Warn, about
from agent.features.audit.report import document, folds
from agent.features.audit.report.document import report_json
from agent.features.audit.report.linked_problems import ProblemLinks, ShownProblems
from apply.cells.audit.layers import Verdict
from tests.agent.api.schema_check import SchemaCheck
from tests.agent.features.audit.blacklisting import blacklisting_cluster
from tests.agent.features.audit.evidence import evidence_of
from tests.agent.features.audit.reports import SOUND, giving, report_of, screen

CODE = "layer-not-persistent"


def layer(name, evidence, noun="map"):
    return about("{noun} {layer}: {reason}", layer=name, noun=noun, reason=evidence)


def fails(name, evidence="a rule hides it", cure="Narrow the rule", node="n1", **fields):
    return Warn(node, layer(name, evidence), cure, key=f"map {name}", verdict=Verdict(evidence=evidence), **fields)


def doubt(name):
    verdict = Verdict(evidence="a rule may hide it")
    return NotChecked("n1", layer(name, verdict.evidence), layer=f"map {name}", can_accept=True, verdict=verdict)


def report_with(*results, cluster="san", stored=None, problems=None):
    evidence = evidence_of(n1=SOUND, n2=SOUND)
    outcomes = [run_check(giving(CODE, *results), evidence, Acceptances(stored or {}))]
    return report_json(outcomes, evidence, cluster=cluster, refreshed=True, problems=problems)


def folds_of(report):
    return [entry["fold"] for check in report["checks"] for entry in (*check["warnings"], *check["not_checked"]) if "fold" in entry]


def test_equal_verdicts_are_one_finding_with_all_objects_and_one_command():
    report = report_of(giving(CODE, fails("a"), fails("<b>"), fails("c", node="n2")), n1=SOUND, n2=SOUND)
    [fold], ids = folds_of(report), [warning["id"] for warning in report["checks"][0]["warnings"]]
    assert (fold["where"], fold["ids"]) == ("map <b>, a on n1; c on n2", ids) and len(set(ids)) == 3
    for form in (screen(report), report_page(report)):
        assert form.count("a rule hides it") == form.count("Narrow the rule") == form.count("pathmesh accept") == 1
        assert fold["accept_command"] in form and "1 finding needs" in form
    assert "&lt;b&gt;, a on n1" in report_page(report)
    assert all(f"ID: {name}" in screen(report, verbose=True) for name in ids)
    assert [row[2] for row in records(report) if row[0] == CODE] == ids


@pytest.mark.parametrize("other", [fails("b", "it has no entry"), fails("b", broken=True), fails("b", consequence="Data is lost")])
def test_other_verdicts_stay_apart(other):
    assert folds_of(report_of(giving(CODE, fails("a"), other))) == []


@pytest.mark.parametrize(
    "judgement",
    [
        {"repeated_by": lambda *_: [{"id": "p"}]},
        {"can_accept": lambda _self, _check, item: item.warning.key == "map a"},
    ],
)
def test_a_warning_that_the_status_judges_differently_is_not_folded(judgement):
    problems = type("Judging", (ShownProblems,), judgement)(ProblemLinks((), ()), {})
    assert folds_of(report_with(fails("a"), fails("b"), problems=problems)) == []


def test_a_warning_with_another_title_or_another_acceptance_is_not_folded():
    assert folds_of(report_with(fails("a"), fails("b", cause="no-paths"))) == []
    warnings, places = {"one": fails("a"), "another": fails("b")}, [Place(("n1",), ())]
    stored = {f"san/accepted/{why}": acceptance_value(CODE, warning, places, why) for why, warning in warnings.items()}
    report = report_with(*warnings.values(), stored=stored)
    assert folds_of(report) == [] and report["checks"][0]["status"] == "accepted"


def test_objects_of_different_kinds_stay_apart():
    group = fails("b")._replace(text=layer("b", "a rule hides it", "volume group"), key="volume group b")
    assert folds_of(report_of(giving(CODE, fails("a"), group))) == []


def test_only_a_subject_is_folded_and_never_a_word_that_equals_the_key():
    warnings = (Warn("n1", "iSCSI pings are off", f"Correct {target}", key="pings") for target in "ab")
    assert folds_of(report_of(giving("slow-failover", *warnings))) == []


def test_the_statement_the_cure_and_the_acceptance_are_data():
    report = report_of(giving(CODE, fails("a", cure="Run `pathmesh lun show a`"), fails("b"), doubt("c")))
    [check], [fold] = report["checks"], folds_of(report)
    warning, gap = check["warnings"][0], check["not_checked"][0]
    assert warning["parameters"][warning["subject"]] == "a" and gap["parameters"][gap["subject"]] == "c"
    assert [command["name"] for step in warning["steps"] for command in step["commands"]] == ["lun show"]
    assert [step["text"] for step in gap["steps"]] == [gap["cure"]]
    for entry, ids in ((warning, [warning["id"]]), (gap, [gap["accept"][0]["id"]]), (fold, fold["ids"])):
        assert entry["accept_step"]["role"] == "accept"
        assert entry["accept_step"]["commands"] == [{"name": "accept", "arguments": [*ids, "--reason", "TEXT"], "placeholders": ["TEXT"]}]
    assert SchemaCheck().response("GET", "/v1/audit", report) == []


def test_a_fold_has_the_nodes_and_the_luns_of_all_its_members():
    [fold] = folds_of(report_of(giving(CODE, fails("a", luns=["36a"]), fails("b", node="n2", luns=["36b"])), n1=SOUND, n2=SOUND))
    assert (fold["nodes"], fold["luns"]) == (["n1", "n2"], ["36a", "36b"])


def test_a_host_without_a_cluster_is_offered_no_acceptance():
    report = report_with(fails("a"), fails("b"), cluster=None)
    assert [fold["accept_command"] for fold in folds_of(report)] == [""] and "accept_step" not in json.dumps(report)


def test_a_doubt_is_neither_folded_into_an_explained_one_nor_hidden_by_a_problem_that_is_not_shown(monkeypatch):
    monkeypatch.setattr(document, "explaining_problems", lambda gap, *_: ["p"] if gap.layer == "map a" else [])
    report = report_with(doubt("a"), doubt("b"))
    assert folds_of(report) == [] and len(outline.gaps(report, with_explained=False)) == 2


def test_verbose_lists_each_doubt_of_a_fold():
    report = report_of(giving(CODE, doubt("a"), doubt("b")))
    assert [len(outline.gaps(report, folded=folded)) for folded in (True, False)] == [1, 2]


def test_each_object_keeps_its_own_step():
    report = report_of(giving(CODE, *(fails(f"m{number}", cure=f"Allow m{number}") for number in range(20))))
    assert "map m3 on n1: Allow m3" in screen(report) and "the other 12 steps" in screen(report)
    assert all("Allow m19" in form for form in (screen(report, verbose=True), report_page(report)))


def test_the_warnings_of_a_rule_are_folded_by_their_subject():
    sessions = (Warn("n1", about("the session to {session} has no record", session=name), key=name) for name in ("iqn.a", "iqn.b"))
    [fold] = folds_of(report_of(giving("session-not-persistent", *sessions)))
    assert (fold["text"], fold["where"]) == ("the session to … has no record", "iqn.a, iqn.b on n1")


def test_a_fold_of_interfaces_names_the_luns_of_each():
    warnings = (Warn("n1", about("all sessions leave through {nic}", nic=f"eth{n}"), luns=[f"36{n}"], key=f"eth{n}") for n in (1, 2))
    [fold] = folds_of(report_of(giving("single-interface", *warnings)))
    assert (fold["text"], fold["where"]) == ("all sessions leave through one interface", "eth1 (361), eth2 (362) on n1")


@pytest.mark.parametrize("accept", [False, True])
def test_equal_doubts_are_folded_also_when_they_are_accepted(accept):
    report = report_of(giving(CODE, doubt("a"), doubt("b")), accept=accept)
    [fold] = folds_of(report)
    assert len(fold["ids"]) == 2 and bool(fold["accept_command"]) != accept
    findings = screen(report).partition("Examined")[2]
    assert findings.count("a rule may hide it") == 1 and " ".join(fold["ids"]) in findings


def test_no_command_has_more_ids_than_the_agent_accepts(monkeypatch):
    monkeypatch.setattr(folds, "MAX_IDS", 3)
    assert [len(fold["ids"]) for fold in folds_of(report_of(giving(CODE, *map(fails, "abcde"))))] == [3, 2]


@pytest.mark.slow
def test_one_blacklist_line_is_one_finding_for_the_unused_maps_and_its_command_works(monkeypatch):
    monkeypatch.setenv("COLUMNS", "60")
    with blacklisting_cluster() as cluster:
        text = cluster.run("audit", check=False).stdout
        assert text.count("site.conf") == 2
        [command] = [part for part in text.split("`")[1::2] if part.startswith("pathmesh accept") and " ID " not in part]
        assert "\n" not in command
        cluster.run(*shlex.split(command)[1:])
        report = cluster.get("/v1/audit?refresh=0")
        assert SchemaCheck().response("GET", "/v1/audit", report) == []
        assert [fault.code for fault in outline.faults(report, accepted=False)] == ["map-not-persistent"]
        assert [fault.code for fault in outline.faults(report, accepted=True)] == [CODE]
        [accepted] = outline.faults(report, accepted=True)
        assert sum(not warning.get("is_repeat") for warning in accepted.warnings) == 1


def test_the_html_report_lists_the_luns_that_a_place_omits() -> None:
    def page(*results: Warn) -> str:
        return report_page(report_of(giving("slow-failover", *results)))

    assert "<dt>LUNs</dt><dd>w1, w2, w3, w4</dd>" in page(Warn("n1", "x", luns=("w1", "w2", "w3", "w4")))
    assert "<dt>LUNs</dt>" not in page(Warn("n1", "x", luns=("w1", "w2", "w3")))


def test_the_html_report_merges_the_places_of_a_note_only_if_they_have_the_same_luns() -> None:
    def page(other_lun: str) -> str:
        notes = DetailNote("n1", "60 s", luns=("w1",)), DetailNote("n2", "60 s", luns=(other_lun,))
        return report_page(report_of(giving("outage-tolerance", *notes), n1=SOUND, n2=SOUND))

    assert "<td>w1 on n1, n2</td>" in page("w1") and "<td>w1 on n1; w2 on n2</td>" in page("w2")
