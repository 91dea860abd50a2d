"""`status` and `lun show` with two faults on the SAN of the demo, in a terminal with 100 columns."""

import contextlib
import re

import pytest

from agent.cli.client import AgentClient
from agent.cli.running_demo import with_demo_commands
from agent.cli.terminal.console import Console
from agent.cluster.diagnosis.grouped.text import describe_lost_disks
from tests.agent.features.incidents.night import running_night

PAIRS = [
    ("CT0", "CT1.FC1"),
    pytest.param("CT0", "CT1", marks=pytest.mark.nightly),
    ("vm-01", "A"),
    pytest.param("n2-hba0", "n2-hba1", marks=pytest.mark.nightly),
    pytest.param("CT0.FC0", "n1-hba1", marks=pytest.mark.nightly),
    pytest.param("n1-hba0", "n2-hba1", marks=pytest.mark.nightly),
]


@contextlib.contextmanager
def demo_with(faults, monkeypatch, *, vanish, setup=""):
    """Yield the nodes, LUNs and labels of the demo with these faults. The screens have the demo's longer commands."""
    with running_night(setup, nodes=3, luns=12) as night:
        client = AgentClient(str(night.cluster._settings["n1"].api.socket), 60)
        for port in (*night.hosts.array_ports, *night.hosts.wiring.host_ports):
            client.request("POST", "/v1/san/labels", body={"ports": [port.address], "name": port.name, "fabric": port.fabric})
        for fault in faults:
            night.fail(fault, vanish=vanish, seconds=20)
        monkeypatch.setenv("COLUMNS", "100")
        monkeypatch.setattr(Console, "pastable", lambda _, text: with_demo_commands(text, None))
        yield night


def check_guest_and_incidents(night):
    steps = [with_demo_commands(problem["hint"], None) for problem in night.json("guest", "show", "101")["problems"]]
    text = " ".join(night.cluster.run("guest", "show", "101").stdout.split())
    assert all(text.count(step) == steps.count(step) for step in steps) and "step: " not in text, text
    for command in ("guest show 101", "incidents", "incidents --summary", f"incidents show {night.incidents()[0]['id']}"):
        text = night.cluster.run(*command.split()).stdout
        assert max(map(len, text.splitlines())) <= 100, text


def check_screens(night):
    problems = night.cluster.get("/v1/status")["problems"]
    assert problems
    for command in ("status", "lun show vm-01", "lun show vm-02"):
        text = night.cluster.run(*command.split()).stdout
        rows = text.splitlines()
        assert len(rows) <= 25 and max(map(len, rows)) <= 100, text
        assert not any(row.count("`") % 2 for row in rows), "a command is split"
        own = [problem for problem in problems if command == "status" or night.hosts.wwids[command.split()[-1]] in problem["ids"]]
        assert re.findall(r"^  (?:error|warning) +(\w+)", text, re.MULTILINE) == [problem["id"] for problem in own]
        for problem in own:
            assert with_demo_commands(problem["hint"], None) in " ".join(text.split())
        assert "step: " not in text, "the steps of the symptoms are left to -v"

    status, verbose = night.cluster.run("status").stdout, night.cluster.run("status", "-v").stdout
    assert len(status.partition("\nLUNS")[2].splitlines()) <= 4 and all(name in verbose for name in night.hosts.wwids)
    assert ("no disk" in status.splitlines()[0]) == any(problem["guests_without_disk"] for problem in problems)
    assert "step: " in night.cluster.run("lun", "show", "vm-01", "-v").stdout
    for problem in problems:
        assert f"status {problem['id']}" not in night.cluster.run("status", problem["id"]).stdout


@pytest.mark.slow
@pytest.mark.parametrize(("first", "second"), PAIRS)
@pytest.mark.parametrize("vanish", [False, pytest.param(True, marks=pytest.mark.nightly)])
def test_two_faults_fit_25_rows(monkeypatch, first, second, vanish):
    with demo_with((first, second), monkeypatch, vanish=vanish) as night:
        check_screens(night)
        check_guest_and_incidents(night)


@pytest.mark.slow
@pytest.mark.nightly
def test_two_faults_of_nvme_fit_25_rows(monkeypatch):
    with demo_with(("vm-01", "A"), monkeypatch, vanish=False, setup="nvme-tcp") as night:
        problems = night.cluster.get("/v1/status")["problems"]
        assert len(problems) == 2
        for command in ("status", f"lun show {night.hosts.wwids['vm-01']}", f"lun show {problems[0]['ids'][0]}"):
            text = night.cluster.run(*command.split()).stdout
            assert all(" ".join(text.split()).count(problem["hint"]) == 1 for problem in problems), text
            assert len(text.splitlines()) <= 25 and max(map(len, text.splitlines())) <= 100, text
        check_guest_and_incidents(night)


@pytest.mark.slow
@pytest.mark.nightly
@pytest.mark.parametrize("process", ["agent", "host"])
def test_a_stopped_process_beside_a_controller_fits_25_rows(monkeypatch, process):
    with demo_with(["CT0"], monkeypatch, vanish=True) as night:
        night.cluster.stop("n2", process)
        night.cluster.wait(60)
        for command in ("status", "lun show vm-02"):
            text = night.cluster.run(*command.split()).stdout
            assert len(text.splitlines()) <= 25 and "controller CT0" in text and re.search("^n2 ", text, re.MULTILINE), text


def impact(*ids, omitted=0):
    guests = [{"type": "vm", "id": number, "name": "", "node": "n1", "harm": "no-disk"} for number in ids]
    return {"guests": guests, "guests_without_disk": len(ids) + omitted}


@pytest.mark.parametrize(
    ("problems", "expected"),
    [
        ([impact()], ""),
        ([impact(1), impact(1), impact()], "1 guest has no disk"),
        ([impact(1, 2), impact(2, 3)], "3 guests have no disk"),
        ([impact(1, omitted=8)], "9 guests have no disk"),
        ([impact(1, omitted=8), impact(2)], "at least 9 guests have no disk"),
    ],
)
def test_a_guest_without_two_disks_counts_once(problems, expected):
    assert describe_lost_disks(problems) == expected


def test_a_guest_with_fewer_paths_has_a_disk():
    problem = impact(1, 2) | {"guests_without_disk": 1}
    problem["guests"][1]["harm"] = "fewer-paths"
    assert describe_lost_disks([problem]) == "1 guest has no disk"
