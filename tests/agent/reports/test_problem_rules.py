"""Both shipped rules files and the dashboard, evaluated by promtool on the metrics of agents in virtual time."""

import json
from types import SimpleNamespace

import pytest

from agent.cluster.diagnosis.nagios import PluginStatus
from agent.reports.metrics import _is_hidden
from store.codes.entry import Code, Severity
from store.codes.finding import Finding, Subject
from tests.agent.cluster.san.setups.hosts import Hosts, User
from tests.agent.cluster.san.setups.nodes import virtual_nodes
from tests.agent.features.incidents.night import Night, running_night
from tests.agent.reports.scrapes import (
    DASHBOARD,
    MINUTES,
    PROBLEM_RULES,
    alerts_named,
    alerts_of,
    evaluate,
    lasting,
    promtool,
    query,
    samples,
)

pytestmark = pytest.mark.slow

ANY_ALERT = 'ALERTS{alertstate="firing"}'
PORT = "array port 524a937c5a1e0000"


def observe(night, nodes=("n1", "n2")):
    scrapes = {node: night.cluster.run("metrics", on=node).stdout for node in nodes}
    return SimpleNamespace(problems=night.cluster.get("/v1/status")["problems"], scrapes=scrapes, series=lasting(scrapes))


@pytest.fixture(scope="module")
def seen():
    """Return the problems and the metrics of one cluster in several situations."""
    with running_night() as night:
        found = {"healthy": observe(night)}
        night.cluster.run("san", "maintenance", "524a937c5a1e0000", "on", "--even-if-unsafe", "--reason", "new cable")
        night.fail("CT0.FC0")
        found["planned"] = observe(night)
        night.cluster.run("san", "maintenance", "524a937c5a1e0000", "off")
        night.cluster.wait(10)
        found["port"] = observe(night)
        night.fail("vm-02", seconds=30)
        found["port and LUN"] = observe(night)
        night.restore()
        night.cluster.stop("n2", "host")
        night.cluster.wait(60)
        found["multipathd"] = observe(night)
        night.cluster.stop("n2", "agent")
        night.cluster.wait(60)
        found["agent"] = observe(night, ["n1"])
    return found


@pytest.mark.parametrize(
    ("situation", "severities"),
    [
        ("healthy", []),
        ("planned", ["info"]),
        ("port", ["warning"]),
        ("port and LUN", ["error", "warning"]),
        ("multipathd", ["error", "error"]),  # the stopped simulation also lacks the kernel module
        ("agent", ["warning"]),
    ],
)
def test_each_problem_fires_one_alert_however_many_nodes_are_scraped(seen, situation, severities):
    now = seen[situation]
    assert [problem["severity"] for problem in now.problems] == severities
    evaluate(PROBLEM_RULES, now.series, alerts_of(now.problems))
    evaluate(PROBLEM_RULES, lasting({"n1": now.scrapes["n1"]}), alerts_of(now.problems))


def test_an_alert_has_the_subject_the_reason_the_guests_and_the_id(seen):
    now = seen["port and LUN"]
    promtool("check", "metrics", text=now.scrapes["n1"])

    def alert(name, problem, severity, subject, harm, extent):
        reason = f" ({problem['reason']})" if problem["reason"] else ""
        labels = {"cluster": "san", "id": problem["id"], "code": "common-cause", "subject": subject, "severity": severity}
        words = {
            "summary": f"{harm}. {subject}: paths are down or unreliable{reason}",
            "description": f"{extent} For the details and the next step, run: pathmesh status {problem['id']}",
        }
        return {"alertname": name, "exp_alerts": [{"exp_labels": labels, "exp_annotations": words}]}

    dead, port = now.problems
    expected = [
        alert("PathmeshError", dead, "critical", "LUN vm-02", "1 guest has no disk", "Nodes: 2. Guests: 1, 1 without a disk."),
        alert("PathmeshWarning", port, "warning", PORT, "3 guests have fewer paths", "LUNs and storages: 3. Nodes: 2. Guests: 3."),
    ]
    evaluate(PROBLEM_RULES, now.series, alerts=expected)


@pytest.mark.parametrize(("guests", "harm"), [(4, "4 guests have no disk"), (0, "Access to LUNs is lost or at risk")])
def test_the_summary_of_an_outage_begins_with_its_harm(guests, harm):
    problem = 'cluster="san",id="1"'
    scrape = (
        f'pathmesh_problem{{{problem},severity="error",code="common-cause",subject="array A"}} 1\n'
        f"pathmesh_problem_guests_without_disk{{{problem}}} {guests}\npathmesh_problem_guests_with_fewer_paths{{{problem}}} 2\n"
    )
    labels = {"cluster": "san", "id": "1", "code": "common-cause", "subject": "array A", "severity": "critical"}
    words = {
        "summary": f"{harm}. array A: paths are down or unreliable",
        "description": "For the details and the next step, run: pathmesh status 1",
    }
    expected = {"alertname": "PathmeshError", "exp_alerts": [{"exp_labels": labels, "exp_annotations": words}]}
    evaluate(PROBLEM_RULES, lasting({"n1": scrape}), alerts=[expected])


def test_the_rules_fire_for_a_disk_without_a_map():
    with virtual_nodes(2, {"multipath": {"mode": "monitor"}}) as cluster:
        hosts = Hosts(cluster.directory, 2, 2, users={"n1": {1: User("mount", 0)}})
        hosts.write()
        for node in cluster.nodes:
            (node.etc / "wwids").write_text(f"/{hosts.wwids['vm-01']}/\n")
        with cluster.running():
            cluster.wait(230)
            now = observe(Night(cluster, hosts))
    assert [problem["code"] for problem in now.problems] == ["path-used-directly"]
    assert [lun["wwid"] for lun in samples(now.scrapes["n1"], "lun_status")] == [hosts.wwids["vm-01"]]
    evaluate(PROBLEM_RULES, now.series, alerts_of(now.problems), alerts_named({"Warning": 1, "AuditWarnings": 1}, ANY_ALERT))
    totals = {node: samples(text, "cluster_audit_warnings")[0]["value"] for node, text in now.scrapes.items()}
    assert totals["n1"] == totals["n2"] > sum(sample["value"] for sample in samples(now.scrapes["n2"], "audit_warnings"))


@pytest.mark.parametrize(
    ("severity", "shown", "is_hidden"),
    [
        (Severity.WARNING, {"a": PluginStatus.WARNING, "b": PluginStatus.CRITICAL}, False),
        (Severity.WARNING, {"a": PluginStatus.WARNING}, True),
        (Severity.WARNING, {"a": PluginStatus.WARNING, "b": PluginStatus.UNKNOWN}, True),
        (Severity.ERROR, {"a": PluginStatus.WARNING, "b": PluginStatus.CRITICAL}, True),
        (Severity.INFO, {}, False),
    ],
)
def test_a_problem_is_hidden_unless_the_status_of_each_lun_shows_it(severity, shown, is_hidden):
    assert _is_hidden(Finding(Code("fault"), "", "", severity, Subject.LUN, ("a", "b"), ("n1",)), shown) is is_hidden


def constant(values):
    return {name: value if isinstance(value, str) else f"{value}+0x{MINUTES}" for name, value in values.items()}


def on_both(name, labels="", value=1):
    return {f'pathmesh_{name}{{cluster="c",node="{node}",{labels}}}': value for node in ("n1", "n2")}


TARGET = 'job="pathmesh",instance="n1"'


@pytest.mark.parametrize(
    ("values", "alerts"),
    [
        ({f"up{{{TARGET}}}": 0}, {"AgentDown": 1}),
        ({'pathmesh_up{job="node"}': 0}, {"AgentDown": 1}),
        ({f"up{{{TARGET}}}": 0, f"pathmesh_node_maintenance{{{TARGET}}}": "1 stale"}, {}),
        (on_both("report_timestamp_seconds"), {"MetricsOld": 2}),
        (on_both("cluster_status", value=3) | on_both("problem", 'id="1",severity="info"'), {"StateUnknown": 1}),
        (on_both("node_status", value=3), {"StateUnknown": 1}),
        (on_both("problems_omitted", 'severity="warning"', 7), {"MoreProblems": 1}),
        (on_both("problems_omitted", 'severity="info"', 7), {}),
        (on_both("audit_warnings", 'code="a"') | on_both("audit_warnings", 'code="b"'), {"AuditWarnings": 1}),
        (on_both("audit_warnings", 'code="a"', 0) | on_both("cluster_audit_warnings"), {"AuditWarnings": 1}),
        (on_both("audit_warnings", 'code="a"', 0) | on_both("cluster_audit_warnings", value=0), {}),
        (on_both("problem", 'id="1",severity="warning"') | on_both("problem", 'id="1",severity="error"'), {"Error": 1}),
    ],
)
def test_the_rules_for_what_the_list_cannot_express(values, alerts):
    evaluate(PROBLEM_RULES, constant(values), alerts_named(alerts, ANY_ALERT))


def first_panels():
    """Return the expressions of the three panels at the top of the dashboard, by their title."""
    panels = json.loads(DASHBOARD.read_text().replace("$cluster", "san").replace("$node", ".*"))["panels"]
    panels.sort(key=lambda panel: (panel["gridPos"]["y"], panel["gridPos"]["x"]))
    return {panel["title"]: [target["expr"] for target in panel["targets"]] for panel in panels[:3]}


def test_the_dashboard_opens_with_the_problems_the_guests_and_the_ports(seen):
    now, panels = seen["port and LUN"], first_panels()
    assert list(panels) == ["Problems", "Affected guests", "Ports"]
    (ranks, reasons, *_, without_disk), [guests], (working, _) = panels.values()
    dead, port = now.problems
    evaluate(
        PROBLEM_RULES,
        now.series,
        query(f"sum by (subject) ({ranks})", ({"subject": "LUN vm-02"}, 1), ({"subject": PORT}, 2)),
        query(reasons, *(({"id": item["id"], "reason": item["reason"]}, 1) for item in now.problems if item["reason"])),
        query(without_disk, ({"id": dead["id"]}, 1), ({"id": port["id"]}, 0)),
        query(f"count by (harm) ({guests})", ({"harm": "no-disk"}, 1), ({"harm": "fewer-paths"}, 3)),
        query(f"count by (name) (({working}) == 0)", ({"name": PORT.split()[-1]}, 1)),
    )


def test_the_dashboard_says_no_problems_only_if_an_agent_says_so(seen):
    ranks = first_panels()["Problems"][0]
    evaluate(PROBLEM_RULES, seen["healthy"].series, query(ranks, ({"subject": "No problems"}, 0)))
    evaluate(PROBLEM_RULES, {}, query(ranks))
