"""The first audit of a host, beside the status of an agent on the same host. Time is virtual."""

import json
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from agent.cli.commands.audit.page import report_page
from agent.cli.commands.audit.text import report_lines
from agent.cli.terminal.console import Console
from agent.features.audit.checks.core.objects import NO_WORKING_PATH
from agent.features.audit.facts.mounts import MountReader
from agent.features.audit.model.check import NotChecked
from agent.features.audit.report.document import NO_STORAGE
from agent.features.audit.report.explained_gaps import explaining_problems
from agent.features.audit.report.local import local_report_json
from apply.health.reasons.examiner import Examiner
from apply.multipathd.client import Conversation
from scripts.cluster.san_sample import configure
from store.codes.entry import Severity
from store.health.cells import NODE_FACTS, Cell
from tests.agent.cluster.problems.faulty_hosts import FaultyHosts
from tests.agent.cluster.san.setups.cluster import POLL_SECONDS
from tests.agent.cluster.san.setups.nodes import virtual_nodes
from tests.agent.features.audit.evidence import evidence_of
from tests.agent.features.incidents.night import Night

RUNNING = Cell(NODE_FACTS, "node", "healthy", (), {"daemon": "running"})


@pytest.fixture
def host(request):
    with virtual_nodes(1) as cluster:
        hosts = FaultyHosts(cluster.directory, 1, 3, **getattr(request, "param", {}))
        hosts.write()
        with cluster.running():
            configure(cluster.run, hosts)
            cluster.wait(2 * POLL_SECONDS)
            yield Night(cluster, hosts)


def audit(host):
    report = host.cluster._loop.run_until_complete(local_report_json(host.cluster.nodes[0]._settings))
    screen = "\n".join(report_lines(report, Console()))
    assert "multipath -ll" not in json.dumps(report)
    assert not any(text in screen for text in ("pathmesh status", "pathmesh accept", "pathmesh lun", "pathmesh node", "ID:"))
    return report, screen


@pytest.mark.parametrize(
    ("host", "part", "reason"),
    [
        ({}, "CT0.FC0", "left-fabric"),
        ({}, "n1-hba0", "no-link"),
        ({"iscsi": True}, "CT0.ETH0", "portal-silent"),
    ],
    indirect=["host"],
)
def test_a_failed_port_is_named_with_its_reason_as_in_the_status(host, part, reason):
    host.fail(part)
    [expected] = host.cluster.get("/v1/status")["problems"]
    report, screen = audit(host)
    [problem] = report["problems"]
    assert (problem["cause"], problem["reason"]) == (expected["cause"], reason) and expected["reason"] == reason
    assert screen.count(problem["message"]) == screen.count(problem["hint"]) == 1
    assert problem["hint"] in report_page(report) and report["verdict"] == "warning"


@pytest.mark.parametrize("host", [{"iscsi": True, "fault": "dropped"}], indirect=True)
def test_evidence_that_takes_a_minute_gives_only_the_possible_reasons(host):
    host.fail("CT0.ETH0")
    [problem] = audit(host)[0]["problems"]
    assert problem["reason"] is None and "Possible reasons" in problem["hint"]


def test_an_offline_device_gets_no_command_because_its_lun_may_be_retiring(host):
    host.hosts.offline.append(("n1", "sda"))
    host.hosts.write()
    host.cluster.wait(3 * POLL_SECONDS)
    assert "tee" in host.cluster.get("/v1/status")["problems"][0]["hint"]
    [problem] = audit(host)[0]["problems"]
    assert problem["reason"] == "device-offline" and "tee" not in problem["hint"]


def test_the_port_is_named_even_if_the_reason_cannot_be_read(host):
    host.fail("CT0.FC0")
    with patch.object(Examiner, "examine", side_effect=PermissionError):
        [problem] = audit(host)[0]["problems"]
    assert problem["cause"] and problem["reason"] is None and problem["hint"]


def gaps(report, *, explained):
    found = (gap for check in report["checks"] for gap in check["not_checked"] if not gap.get("needs_cluster"))
    return [gap for gap in found if ("problems" in gap) == explained]


def test_an_outage_is_one_problem_and_its_gaps_are_left_out_of_the_text_only(host):
    host.fail("n1-hba0", "n1-hba1")
    report, screen = audit(host)
    assert [problem["severity"] for problem in report["problems"]] == ["error"]
    assert all(warning["problems"] for check in report["checks"] if check["code"] == "host-problem" for warning in check["warnings"])
    explained = gaps(report, explained=True)
    assert explained and not any(gap["reason"] in screen for gap in explained)
    assert all(gap["reason"] in report_page(report) for gap in explained)
    assert report["answers"]["reboot"]["answer"] == "cannot-tell"


def test_a_crashed_multipathd_explains_only_its_own_gaps(host):
    host.cluster.nodes[0].stop("host")
    host.cluster.nodes[0]._settings.multipath.program.touch()  # the simulator has removed it
    with patch.object(MountReader, "read", side_effect=PermissionError(13, "Permission denied", "/etc/fstab")):
        report, screen = audit(host)
    assert "daemon-down" in [problem["code"] for problem in report["problems"]]
    assert gaps(report, explained=True) and all("/etc/fstab" in gap["reason"] for gap in gaps(report, explained=False))
    assert "/etc/fstab" in screen and NO_STORAGE not in json.dumps(report)


def test_a_gap_of_another_lun_is_not_explained():
    problem = SimpleNamespace(id="p", severity=Severity.ERROR, codes={"no-paths"}, places={"n1": ["a"]})
    evidence = evidence_of(n1=[RUNNING], n2=[RUNNING])

    def explained(gap, *nodes):
        return explaining_problems(gap, nodes, [problem], evidence)

    gap = NotChecked.of("", NO_WORKING_PATH, ["a"])
    assert explained(gap, "n1") == explained(gap._replace(text="any other words"), "n1") == ["p"]
    assert explained(gap._replace(luns=["a", "b"]), "n1") == explained(gap, "n1", "n2") == []
    assert explained(NotChecked("", gap.reason, ["a"]), "n1") == []


def test_the_checks_that_need_a_cluster_are_one_line(host):
    report, screen = audit(host)
    assert len([line for line in screen.splitlines() if "cluster" in line]) == 1
    assert report_page(report).count("agents of a cluster") == 1 and not report.get("problems")
    console = Console()
    console.verbose = True
    assert "path-counts-differ" in "".join(report_lines(report, console))


@pytest.mark.parametrize("unreadable", ["show", "show maps", "show paths", "show config"])
def test_a_multipathd_that_cannot_be_read_passes_nothing(host, unreadable):
    send = Conversation._send

    async def garbled(conversation, command):
        return "another format\n" if command.startswith(unreadable) else await send(conversation, command)

    with patch.object(Conversation, "_send", garbled):
        report, screen = audit(host)
    assert "multipathd" in screen and report["verdict"] in ("warning", "not-checked")
    assert {answer["answer"] for answer in report["answers"].values()} == {"cannot-tell"}
    assert not report["summary"]["passed"] or unreadable == "show config", "only some checks depend on its settings"
