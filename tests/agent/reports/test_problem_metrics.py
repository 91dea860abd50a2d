"""The list of problems in the metrics."""

from dataclasses import replace

import pytest

from agent.cluster.diagnosis.cluster import NO_ROWS, Evidence
from agent.cluster.diagnosis.outages import Outage, Outages
from agent.reports.problem_metrics import problem_samples
from store.codes.cluster import LEFT
from store.codes.entry import Code, Severity
from store.codes.finding import Finding, Subject, finding
from store.health.matrix import Freshness
from store.limits import LIMITS, limit
from tests.agent.features.incidents.night import running_night
from tests.agent.reports.scrapes import samples

NO_PROBLEMS = Evidence(NO_ROWS, {"n1": Freshness.FRESH, "n2": Freshness.FRESH}, name_of=str.upper)


def exported(name="problem", **fields):
    return [sample for sample in problem_samples(replace(NO_PROBLEMS, **fields)) if sample.name == name]


def fault(message="broken", severity=Severity.WARNING, about=Subject.LUN, ids=("a",), nodes=("n1",)):
    return Finding(Code("some-fault"), message, "", severity, about, ids, nodes)


@pytest.mark.parametrize(
    ("fields", "subject"),
    [
        ({"contributed": [fault()]}, "LUN A on n1"),
        ({"contributed": [fault(about=Subject.STORAGE)]}, "storage a on n1"),
        ({"contributed": [fault(about=Subject.SUBSYSTEM)]}, "subsystem a on n1"),
        ({"reporters": {"n2": Freshness.OFFLINE}}, "node n2"),
        ({"problems": [fault(nodes=())._replace(key="wwid/b")]}, "LUN B"),
        ({"problems": [fault(nodes=())._replace(key="defaults")]}, "configuration section defaults"),
        ({"conflicts": ["defaults"]}, "cluster"),
    ],
)
def test_the_subject_names_the_place(fields, subject):
    assert [sample.labels["subject"] for sample in exported(**fields)] == [subject]


def test_no_label_changes_when_a_problem_spreads():
    spread = [fault(ids=(name,), nodes=("n1", "n2")) for name in "cba"]
    assert exported(contributed=spread) == exported(contributed=[fault()])
    assert [exported(name, contributed=spread)[0].value for name in ("problem_resources", "problem_nodes")] == [3, 2]


def test_no_label_changes_when_a_link_turns_out_to_be_its_host_port():
    link = Outage("n1/h1", "host port h1 of n1 to array port a1", "Down.", ("n1/h1",), 2, 1, ("a",), ("n1",), frozenset())
    link = link._replace(first_part="host port h1 of n1")
    [before], [after] = (exported(outages=Outages([cause])) for cause in (link, link._replace(name=link.first_part, paths=9)))
    assert before == after and before.labels["subject"] == "host port h1 of n1"


def test_the_worst_problems_are_exported_and_the_rest_are_counted():
    warnings = [fault(f"fault {number}", ids=(f"a{number}",)) for number in range(limit("metric_problems") + 5)]
    faults = [*warnings, fault(severity=Severity.INFO), fault(severity=Severity.ERROR, ids=("z",))]
    listed = exported(contributed=faults)
    assert len(listed) == len(exported("problem_guests", contributed=faults)) == limit("metric_problems")
    assert listed[0].labels["severity"] == "error"
    omitted = {sample.labels["severity"]: sample.value for sample in exported("problems_omitted", contributed=faults)}
    assert omitted == {"error": 0, "warning": 6, "info": 1}


def test_equal_problems_share_one_series():
    assert len(exported(own=[fault(ids=()), fault(ids=())])) == 1


def test_a_node_that_has_left_exports_only_its_own_problems():
    listed = exported(own=[finding(LEFT, nodes=("n1",))], contributed=[fault()], conflicts=["defaults"])
    assert [sample.labels["code"] for sample in listed] == [LEFT]


@pytest.mark.slow
def test_every_node_exports_the_problems_of_the_status(monkeypatch):
    def scrape(name, on="n1"):
        return samples(night.cluster.run("metrics", on=on).stdout, name)

    with running_night() as night:
        assert scrape("problem") == []
        night.fail("CT0.FC0")
        [alone] = scrape("problem")
        night.fail("vm-02", seconds=30)
        dead, port = night.cluster.get("/v1/status")["problems"]
        expected = [
            {"id": dead["id"], "severity": "error", "code": dead["code"], "subject": "LUN vm-02", "value": 1},
            {"id": port["id"], "severity": "warning", "code": port["code"], "subject": "array port 524a937c5a1e0000", "value": 1},
        ]
        assert scrape("problem") == scrape("problem", on="n2") == expected and alone == expected[1]
        assert scrape("problem_guests") == [{"id": dead["id"], "value": 1}, {"id": port["id"], "value": 3}]
        assert [sample["value"] for sample in scrape("problem_guests_without_disk")] == [1, 0]
        assert [sample["value"] for sample in scrape("problem_guests_with_fewer_paths")] == [0, 3]
        reasons = {problem["id"]: problem["reason"] for problem in (dead, port) if problem["reason"]}
        assert reasons and {sample["id"]: sample["reason"] for sample in scrape("problem_reason")} == reasons

        monkeypatch.setitem(LIMITS, "metric_guests", replace(LIMITS["metric_guests"], value=2))
        night.cluster.wait(5)
        guests = [(sample["id"], sample["guest"][:6], sample["guest_node"]) for sample in scrape("affected_guest")]
        assert guests == [(dead["id"], "VM 102", "n2"), (port["id"], "VM 101", "n1")]
        night.restore()
        assert scrape("problem") == scrape("affected_guest") == []
