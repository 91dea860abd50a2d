"""Every interface shows the one list of problems: the same codes with the same hints. Two agents run in virtual time."""

from unittest.mock import patch

import pytest

from agent.cluster.problems.sources import Contribution
from agent.features.audit.facts.usable import UsableReader
from agent.features.trials.evidence import health_snapshot
from agent.wiring import builder
from apply.cells.audit.usable import WRITES, UsableFacts
from store.codes.advice import Advice
from store.codes.entry import Code, CodeEntry, Severity
from store.codes.finding import Subject, finding
from store.codes.table import _TABLE_POSITIONS, CODE_TABLE, CONDITIONS
from tests.agent.cluster.problems.two_agents import problems, running
from tests.agent.cluster.san.setups.hosts import User
from tests.agent.problems_of import alert_collector

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("checked_steps")]

LUN = "vm-02"
NEW_CODE = Code("lun-too-warm")


def problems_everywhere(night):
    """Return the hints of the LUN's problems by code, after checking that the status, `lun show` and the alerts agree."""
    wwid, cluster = night.hosts.wwids[LUN], night.cluster

    def of_lun(findings):
        relevant = [item for item in findings if item["severity"] != "info" and wwid in item["ids"] and item["code"] != "common-cause"]
        return {item["code"]: (item["severity"], item["hint"]) for item in relevant if "n2" in item["nodes"]}

    status, shown = cluster.get("/v1/status")["findings"], cluster.get(f"/v1/luns/{wwid}")["findings"]
    scan = cluster._loop.run_until_complete(alert_collector(night.n1).collect())
    evidence = night.n1.problems.snapshot()
    advised = evidence.with_problem_ids(item for problem in scan.problems for item in evidence.outages.with_hints(problem.finding))
    alerted = [item._replace(alias=LUN).json() for item in advised]
    assert of_lun(status) == of_lun(shown) == of_lun(alerted)
    return {code: hint for code, (_, hint) in of_lun(status).items()}


def test_failing_io():
    async def read(reader, requested):
        return UsableFacts(failing_io={WRITES: [night.hosts.wwids[LUN]]} if reader._host.node == "n2" else {})

    with running(users={"n2": {1: User("mount")}}) as night, patch.object(UsableReader, "read", read):
        night.cluster.wait(60)
        assert problems_everywhere(night).keys() == {"io-failing"}
        assert [incident["code"] for incident in night.incidents()] == ["io-failing"]
        assert [line.split()[0] for line in night.cluster.run("lun", "ls").stdout.splitlines() if "io-failing" in line] == [LUN]


def test_a_guest_on_a_node_in_maintenance_has_the_state_of_its_problems():
    async def read(reader, requested):
        return UsableFacts(failing_io={WRITES: [night.hosts.wwids[LUN]]} if reader._host.node == "n2" else {})

    with running(guests=True) as night, patch.object(UsableReader, "read", read):
        night.cluster.run("node", "maintenance", "n2", "on")
        night.cluster.wait(60)
        guest = night.cluster.get("/v1/guests/102")
        assert (guest["state"], [item["code"] for item in guest["findings"]]) == ("failed", ["io-failing"])


def test_a_retirement_that_waits_for_the_users_of_a_dead_lun_leads_the_problem():
    with running(users={"n2": {1: User("mount")}}) as night:
        night.hosts.unmapped.append(LUN)
        night.hosts.write()
        night.cluster.wait(30)
        night.cluster.run("lun", "retire", LUN, "--dead", "--yes", "--no-wait")
        night.cluster.wait(60)
        [problem] = problems(night)
        assert problem["code"].startswith("retire-") and problem["severity"] == "error" and "mapped" not in problem["hint"]
        hints = problems_everywhere(night)
        assert any(code.startswith("retire-") for code in hints) and not any("rescan" in hint for hint in hints.values())
        assert not any(incident["code"].startswith("retire-") for incident in night.incidents())


def test_a_path_that_is_used_directly():
    with running() as night:
        night.hosts.users = {"n2": {1: User("mount", 0)}}
        night.hosts.write()
        night.cluster.wait(200)
        hints = problems_everywhere(night)
        assert [item["hint"] for item in night.cluster.get("/v1/nodes")["direct_use"]] == [hints["path-used-directly"]]


def test_a_new_kind_of_problem_needs_only_a_code_and_a_source(monkeypatch):
    entry, warm = CodeEntry(Severity.ERROR, "the LUN is too warm", Advice.of("Open a window")), []

    def source(scope):
        return Contribution([finding(NEW_CODE, about=Subject.LUN, ids=[wwid], nodes=scope.nodes) for wwid in warm])

    for table in (CODE_TABLE, CONDITIONS):
        monkeypatch.setitem(table, NEW_CODE, entry)
    monkeypatch.setitem(_TABLE_POSITIONS, NEW_CODE, len(CONDITIONS))
    sources = builder.problem_sources
    monkeypatch.setattr(builder, "problem_sources", lambda: [*sources(), source])
    with running(guests=True) as night:
        warm.append(night.hosts.wwids[LUN])
        night.cluster.wait(120)
        assert problems_everywhere(night).keys() == {NEW_CODE}
        for command in ("status", "check", f"lun show {LUN}", "guest show 102", "audit", "incidents", "doctor"):
            output = night.cluster.run(*command.split(), check=False).stdout
            assert "too warm" in " ".join(output.split()), command
        [problem] = night.cluster.get("/v1/status")["problems"]
        assert (problem["code"], problem["hint"], len(problem["guests"])) == (NEW_CODE, entry.hint, 1)
        assert NEW_CODE in night.cluster.run("metrics").stdout
        assert [error["code"] for error in night.cluster.get("/v1/status/headlines")["errors"]] == [NEW_CODE]
        assert {key.code for key in health_snapshot(night.n1.problems).problems} == {NEW_CODE}
