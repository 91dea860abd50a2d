"""The reasons of down paths in complete agents, from the simulated host's evidence to each interface. Time is virtual."""

import re
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from agent.features.alerts import loop as alerts
from agent.features.alerts.destinations import Destination
from agent.host.health.path_reasons import ReasonReader
from agent.host.tasks.loop import TaskLoop
from apply.health.path_history import FLAP_FAILURES
from apply.health.reasons.examiner import Examiner
from apply.health.reasons.history import DeviceHistory
from tests.agent.cluster.problems.faulty_hosts import only_problem, running
from tests.agent.cluster.san.setups.cluster import POLL_SECONDS
from tests.agent.cluster.san.setups.hosts import User

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("checked_steps")]


def test_a_refined_reason_is_the_same_problem_alert_and_incident():
    sent = []

    async def send(message):
        sent.append(message)

    with (
        patch.object(alerts, "configured_destinations", lambda *_: [Destination("test", "test", send)]),
        running({"alerts": {"program": "/bin/true", "gather_seconds": 1}}, iscsi=True, fault="dropped") as night,
    ):
        sent.clear()
        night.fail("n2+CT0.ETH0", seconds=3 * POLL_SECONDS)
        young, alerted = only_problem(night), len(sent)
        assert "Possible reasons: the portal does not answer; TCP" in sent[0]["text"]
        pointer = f"`pathmesh status {young['id']}`"
        assert pointer in night.cluster.run("status").stdout and pointer not in night.cluster.run("status", young["id"]).stdout
        assert young["reason"] is None and "other nodes" not in young["hint"]
        assert {tuple(path["candidates"]) for path in young["paths"]} == {("portal-silent", "tcp-dropped", "login-refused")}

        night.cluster.wait(6 * POLL_SECONDS)
        refined = only_problem(night)
        assert (refined["id"], refined["since"], refined["reason"]) == (young["id"], young["since"], "tcp-dropped")
        assert "other nodes reach it" in refined["hint"] and "cable" not in refined["hint"]
        assert only_problem(night, on="n2")["hint"] == refined["hint"]
        assert "connections stay in SYN_SENT" in night.cluster.run("status", refined["id"], check=False).stdout
        assert night.cluster.get("/v1/status/headlines")["problems"][0]["reason_step"]["key"] == "tcp-dropped.alone"
        assert len(sent) == alerted
        [incident] = night.incidents()
        detail = night.cluster.get(f"/v1/incidents/{incident['id']}")
        assert (detail["hint"], detail["steps"]) == (refined["hint"], refined["steps"])

        night.restore()
        assert night.cluster.get("/v1/status")["problems"] == []
        detail = night.cluster.get(f"/v1/incidents/{incident['id']}")
        assert refined["hint"].startswith(detail["reason"]) and detail["hint"] is None and detail["reason_code"] == "tcp-dropped"
        assert detail["reason"] in " ".join(night.cluster.run("incidents", "show", incident["id"]).stdout.split())


def test_fibre_channel_and_a_node_that_reports_no_reason():
    cells, examine, readings = ReasonReader.cells, Examiner.examine, []
    with (
        patch.object(ReasonReader, "cells", lambda reader: cells(reader) if reader._host.node == "n1" else []),
        patch.object(Examiner, "examine", lambda *args: readings.append(args) or examine(*args)),
        running() as night,
    ):
        assert not readings, "nothing is read while all paths work"
        night.fail("CT0.FC0")
        problem = only_problem(night, on="n2")
        assert {path["node"]: path["reason"] for path in problem["paths"]} == {"n1": "left-fabric", "n2": None}
        assert problem["reason"] == "left-fabric"
        left_fabric = {"reason": "left-fabric", "candidates": []}
        links = night.cluster.get("/v1/san", on="n2")["links"]
        assert [(link["node"], link["reasons"]) for link in links if "reasons" in link] == [("n1", [left_fabric])]
        by_node = night.cluster.get("/v1/luns/vm-01/paths", on="n2")["nodes"]
        assert {node: list(cell["path_reasons"].values()) for node, cell in by_node.items()} == {"n1": [left_fabric], "n2": []}
        night.restore()
        night.fail("n2-hba1")
        assert only_problem(night)["reason"] is None
        night.restore()
        night.fail("n1-hba1")
        assert only_problem(night)["reason"] == "no-link"


def test_no_interface_suspects_a_cable_that_the_evidence_rules_out():
    reasons = {"no-iscsid": "iscsid-stopped", "no-route": "no-route", "unavailable": "alua-state", "lun-refused": "lun-refused"}
    with running(iscsi=True) as night:
        for port, (fault, reason) in zip(night.hosts.array_ports, reasons.items(), strict=True):
            night.hosts.fault = fault
            night.fail(f"n2+{port.name}", seconds=5 * POLL_SECONDS)
            problem = only_problem(night)
            assert problem["reason"] == reason
            assert "cable" not in night.cluster.run("status", problem["id"], check=False).stdout
            for route in (f"/v1/luns/{problem['ids'][0]}", "/v1/doctor"):
                hints = [item["hint"] for item in night.cluster.get(route, on="n2")["findings"]]
                assert problem["hint"] in hints and "cable" not in str(hints), route
            night.restore()


def test_requests_that_are_too_large_are_named_from_the_first_failure_and_explain_a_flapping_port():
    with running(iscsi=True, fault="small-requests") as night:
        night.fail("n2+CT0.ETH0", seconds=2 * POLL_SECONDS)
        problem = only_problem(night)
        assert problem["reason"] is None and "requests are too large" in problem["hint"]
        assert "cable" not in night.cluster.run("status", problem["id"], check=False).stdout
        night.restore(seconds=2 * POLL_SECONDS)

        for _ in range(FLAP_FAILURES):
            night.fail("n2+CT0.ETH0", seconds=POLL_SECONDS)
            night.restore(seconds=2 * POLL_SECONDS)
        problem = only_problem(night)
        assert [(path["state"], path["reason"], path["luns"]) for path in problem["paths"]] == [("flapping", "requests-too-large", 3)]
        assert "`echo 1280 | tee /sys/class/scsi_device/0:0:0:1/device/block/sda/queue/max_sectors_kb`" in problem["hint"]


def test_a_failed_path_whose_session_is_logged_in_gets_what_is_known():
    with patch.object(DeviceHistory, "is_refused", lambda *_, is_up: None), running(iscsi=True, fault="lun-refused") as night:
        night.fail("n2+CT0.ETH0", seconds=2 * POLL_SECONDS)
        problem = only_problem(night)
        assert problem["reason"] is None and "is logged in" in problem["hint"]
        assert "cable" not in night.cluster.run("status", problem["id"], check=False).stdout


def test_a_native_nvme_controller_that_reconnects():
    with running(setup="nvme-tcp") as night:
        port = night.hosts.host_ports("n2")[0]
        night.fail(port.name, seconds=8 * POLL_SECONDS)
        assert {path["reason"] for path in only_problem(night)["paths"]} == {"no-link"}


def test_an_offline_device_is_revived_only_where_that_is_safe():
    with running(users={"n2": {1: User("process", 0)}}) as night:

        def step(*devices):
            night.hosts.offline = [("n2", dev) for dev in devices]
            night.restore(seconds=4 * POLL_SECONDS)
            problems = night.cluster.get("/v1/status")["problems"]
            return " ".join(problem["hint"] for problem in problems if problem["reason"] == "device-offline")

        assert "`echo running | tee /sys/class/scsi_device/0:0:0:1/device/block/sda/device/state`" in step("sda")
        night.cluster.run("defaults", "set", "recheck-wwid=no")
        assert re.search(r"device/delete` and `pathmesh lun rescan`", step("sda"))
        assert "Leave the device offline" in step("sda", "sdb", "sdc", "sdd"), "the map would lose its last device"
        night.cluster.run("defaults", "set", "recheck-wwid=yes")
        assert "echo running" in step("sda")
        assert "echo" not in step("sde"), "a process uses this device beside the map"


def test_no_step_revives_a_device_while_its_lun_is_being_retired():
    async def retirements(_loop, _config):
        return [SimpleNamespace(wwid=night.hosts.wwids["vm-01"])]

    with running() as night, patch.object(TaskLoop, "open_retirements", retirements):
        night.hosts.offline = [("n2", "sda")]
        night.restore()
        assert "Leave the device offline" in only_problem(night)["hint"]
