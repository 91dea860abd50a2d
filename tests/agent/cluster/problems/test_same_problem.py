"""The audit, `doctor`, `status ID` and `accept` know a problem by the same words and by each of its IDs."""

import json
import re
from unittest.mock import patch

import pytest

from agent.features.audit.report import document
from apply.cells.audit.usable import WRITES, FailedFileSystem
from apply.config.lun_names import LunNames
from store.codes.advice import Advice, Role, Step
from store.codes.hints import commands_in
from tests.agent.api.schema_check import SchemaCheck
from tests.agent.cluster.problems.site import running_site
from tests.agent.cluster.san.setups.hosts import User

pytestmark = pytest.mark.slow


def verdicts(site, *ids):
    """Return the distinct answers of `accept` to these IDs: what it would silence, or why it refuses."""
    results = [site.run("accept", name, "--dry-run", "-o", "json") for name in ids]
    return {result.stderr if result.returncode else json.dumps(json.loads(result.stdout)["silenced"]) for result in results}


def test_two_faults_are_two_problems_in_every_form_of_the_audit_and_in_doctor(tmp_path):
    with running_site(nodes=2) as site:
        site.fail("CT0.FC0", "vm-02")
        dead_lun, port = problems = site.problems()
        audit, doctor = site.text("audit", "--html", tmp_path / "a.html"), site.text("doctor")
        assert "2 findings need attention" in audit and "pathmesh accept" not in audit
        for text in (audit, doctor, (tmp_path / "a.html").read_text()):
            assert all(text.count(item["message"]) == 1 and item["id"] in text for item in problems) and "VM 102" in text
        assert all(item["hint"] in text for item in problems for text in (audit, doctor))
        warnings = site.audit_warnings()
        for text in (audit, doctor, json.dumps(warnings), site.text("audit", "-o", "tsv")):
            assert not re.search("may lose access|--dead|disablequeueing", text)
        assert {name for item in warnings for name in item["problems"]} == {dead_lun["id"], port["id"]}
        assert {(item["code"], item["accept_command"]) for item in warnings} == {("host-problem", "")}
        for item in warnings:
            assert site.json("status", item["id"])["id"] == item["problems"][0]
            [refusal] = verdicts(site, item["id"], item["problems"][0])
            assert refusal.startswith("pathmesh: ")
        check, paths = SchemaCheck(), {"/v1/audit": "?refresh=0", "/v1/doctor": ""}
        assert [check.response("GET", path, site.cluster.get(path + query)) for path, query in paths.items()] == [[], []]


def test_an_error_of_a_check_is_refused_under_both_ids_and_joined_by_its_object():
    with running_site(nodes=2) as site:
        wwid = site.hosts.wwids["vm-01"]
        damaged = [FailedFileSystem(f"/dev/mapper/vm-01-part{number}", [f"/srv/{number}"], [wwid]) for number in (1, 2)]
        site.facts["n2"] = {"failing_io": {WRITES: [wwid]}, "failed_file_systems": damaged}
        site.settle(200)
        warnings = [item for item in site.audit_warnings() if item["broken"]]
        assert sorted(item["problems"] for item in warnings) == sorted([item["id"]] for item in site.problems()) and len(warnings) == 3
        assert "3 findings need attention" in site.text("audit")
        for item in warnings:
            [refusal] = verdicts(site, item["id"], *item["problems"])
            assert f"pathmesh audit accept {item['id']} --reason" in refusal and not item["accept_command"]
        site.cluster.run("audit", "accept", warnings[0]["id"], "--reason", "passive node")
        assert "is accepted: passive node" in site.text("status", warnings[0]["id"])
        assert "or was accepted" in site.text("status", *warnings[0]["problems"])


def assert_that_the_id_of_the_audit_keeps_the_roles_of_its_cure(site):
    cure = Advice.of("Check the array", Step("To give the LUN up, run `pathmesh lun retire vm-01`", Role.LOSES_DATA))
    with patch.object(document, "_own_cure", lambda *_: cure):
        warning = next(item for item in site.audit_warnings("--refresh") if not item["problems"])
        problem = site.json("status", warning["id"])
    assert [step["text"] for step in problem["steps"]] == ["Check the array"]
    assert {tuple(step["role"] for step in symptom["steps"]) for symptom in problem["symptoms"]} == {("first", "loses-data")}


def test_setups_and_weaknesses_are_known_and_judged_alike_under_each_id():
    with running_site(unzoned=["n3+CT1"], guests=False) as site:
        site.hosts.users = {"n2": {1: User("mount", 0)}}
        (site.cluster.directory / "n2/etc/conf.d/local.conf").write_text("defaults {\n no_path_retrys 5\n}\n")
        site.settle(200)
        warnings = site.audit_warnings("--refresh")
        repeating = [item for item in warnings if item.get("problems")]
        assert {"path-used-directly", "single-point-of-failure"} <= {
            problem["code"] for problem in site.problems() if any(problem["id"] in item["problems"] for item in repeating)
        }
        for item in repeating:
            [plan] = verdicts(site, item["id"], *item["problems"])
            assert json.loads(plan)
        [only_in_audit] = [item for item in warnings if item["code"] == "local-file-broken"]
        assert only_in_audit["evidence"] in site.json("status", only_in_audit["id"])["message"]
        assert_that_the_id_of_the_audit_keeps_the_roles_of_its_cure(site)
        site.cluster.run("accept", *(item["id"] for item in warnings), "--reason", "test node")
        site.settle()
        text = site.text("audit", "-v").replace(str(site.cluster.directory), "")  # Its random name can look like an ID.
        printed = {*re.findall(r"\b[0-9a-f]{8}\b", text)}
        printed |= {item["id"] for item in site.json("accept", "--list")["acceptances"]}
        assert len(printed) > 2 and [name for name in printed if site.run("status", name).returncode] == []


def test_a_problem_that_only_the_audit_can_forget_is_accepted_under_either_id():
    with running_site(nodes=2) as site:
        site.cluster._nodes["n2"].alerts._publish_health = lambda *_: None
        site.cluster._nodes["n2"].host.set_extra_health([], ["alert-failed: an alert could not be sent"])
        site.settle(20)
        [problem], [warning] = site.problems(), site.audit_warnings()
        [plan] = verdicts(site, problem["id"], warning["id"])
        assert json.loads(plan) and warning["accept_command"]
        site.cluster.run("accept", problem["id"], "--reason", "no mail here")
        assert site.run("audit").returncode == 0 and problem["id"] in site.text("audit").partition("Other problems")[2]


def test_doctor_passes_during_planned_maintenance_and_fails_for_another_fault():
    with running_site() as site:
        site.cluster.run("san", "maintenance", "CT0", "on", "--even-if-unsafe")
        site.fail("CT0")
        [planned] = site.problems()
        assert site.run("doctor").returncode == site.run("audit").returncode == 0 and site.json("doctor")["findings"] == []
        assert planned["message"] in site.text("doctor") and planned["message"] in site.text("audit")
        site.cluster.run("node", "maintenance", "n3", "on")
        site.cluster.stop("n3", "agent")
        site.settle()
        assert site.run("doctor").returncode == 0 and "not-connected" in site.text("doctor")
        site.fail("n1-hba0")
        assert site.run("doctor").returncode == 1
        assert site.run("doctor", on="n2").returncode == 0 and "1 problem of other nodes" in site.text("doctor", on="n2")


def test_a_node_in_maintenance_examines_itself_with_ids_that_work_everywhere():
    with running_site(nodes=2) as site:
        site.cluster.run("node", "maintenance", "n2", "on")
        site.fail("n2-hba1", vanish=True)
        assert site.problems() == [] and site.run("doctor", on="n2").returncode == site.run("audit", "--strict", on="n2").returncode == 1
        problems = site.json("doctor", on="n2")["problems"]
        assert problems and all(item["guests"] and not item["acceptable"] and "pathmesh accept" not in item["hint"] for item in problems)
        warnings = site.audit_warnings("--strict", on="n2")
        assert {name for item in warnings for name in item.get("problems", ())} == {item["id"] for item in problems}
        assert [site.run("status", item["id"]).returncode for item in (*problems, *warnings)] == [0] * (len(problems) + len(warnings))


def test_the_id_of_an_alert_leads_to_what_became_of_its_problem_on_another_node():
    with running_site(nodes=2) as site:
        site.fail("CT0.FC0")
        [alert] = site.inbox
        [port], other = alert["problems"], next(name for name in site.hosts.node_names if name != alert["node"])
        site.fail("CT0")
        [controller] = site.problems()
        changed = site.json("status", port["id"], on=other)
        assert changed["id"] == controller["id"] != port["id"] == changed["requested"]["id"]
        assert "has changed" in site.text("status", port["id"]) and site.run("accept", port["id"], "--dry-run").returncode == 1
        site.restore()
        ended = site.run("status", port["id"], on=other)
        assert ended.returncode == 1 and f"problem {port['id']} ended at " in ended.stderr and "array port" in ended.stderr

        site.fail("n2-hba0")
        [cable] = site.problems()
        site.cluster.run("node", "maintenance", "n2", "on")
        site.cluster.stop("n2", "agent")
        site.settle()
        assert "may persist, because n2 is in maintenance" in site.text("status", cable["id"])
        assert "remembers none" in site.text("status", "0badc0de")
        incident = site.json("incidents")["incidents"][0]
        assert site.json("status", incident["id"])["id"] == incident["id"]


def test_the_id_of_a_problem_is_looked_up_before_a_lun_with_a_name_of_that_form():
    with running_site(nodes=2, guests=False) as site:
        site.cluster.run("lun", "set", "vm-02", "alias=0badc0de")
        site.hosts.fail("CT0.FC0")
        site.settle(15)
        assert site.json("status", "0badc0de")["wwid"] == site.hosts.wwids["vm-02"]

        port = next(problem for problem in site.problems() if "array port" in problem["message"])
        with patch.object(LunNames, "not_found_error", side_effect=AssertionError("the agent has searched its LUNs")):
            assert site.json("status", port["id"])["id"] == port["id"]


def test_the_subject_of_a_dead_array_names_the_array():
    with running_site(nodes=2) as site:
        site.fail("CT0", "CT1")
        [problem] = site.problems()
        harm, _, subject = site.inbox[-1]["subject"].partition("ERROR: ")[2].partition(". ")
        assert harm == "3 guests have no disk"
        assert subject == "I/O now fails: array PURE FlashArray: 24 paths down" and "array PURE FlashArray" in problem["message"]


def texts_in(document):
    """Yield the sentences of a response."""
    for key, value in document.items() if isinstance(document, dict) else enumerate(document):
        if isinstance(value, dict | list):
            yield from texts_in(value)
        elif key in ("message", "hint", "evidence", "cure", "consequence", "text", "reason", "why", "what", "summary", "subject"):
            yield str(value)


def test_backticks_in_labels_mark_no_command(tmp_path):
    with running_site(nodes=2) as site:
        for number, port in enumerate([*site.hosts.array_ports, *site.hosts.wiring.host_ports]):
            controller = ["--controller", f"`reboot {port.owner}`"] if port in site.hosts.array_ports else []
            site.cluster.run(
                "san", "label", port.address, "--name", f"`reboot {number}`", "--fabric", f"`reboot {port.fabric}`", *controller
            )
        site.cluster.run("san", "label", site.hosts.array_ports[0].address, "--array", "`reboot all`")
        texts = []
        for parts in (["CT0.FC0", "n2-hba1"], ["CT1"], ["CT0", "CT1"]):
            site.hosts.restore()
            site.fail(*parts, vanish=True)
            documents = [site.cluster.get(f"/v1/problems/{item['id']}") for item in site.problems()]
            documents += [
                site.cluster.get(f"/v1/{route}") for route in ("status", "audit?refresh=0", "doctor", "san", "incidents", "check")
            ]
            texts += texts_in([documents, site.inbox, site.json("san", "ok-to-stop", "`reboot CT0`")])
            site.run("audit", "--no-refresh", "--html", tmp_path / "a.html")
            assert "<code>reboot" not in (tmp_path / "a.html").read_text()
        assert sum("reboot" in text for text in texts) > 20
        assert {text for text in texts if any(command.startswith("reboot") for command in commands_in(text))} == set()
