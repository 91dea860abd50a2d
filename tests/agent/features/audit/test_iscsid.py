"""The check that iscsid is running, and its effect on `ok-to-stop`."""

from pathlib import Path

import pytest

from agent.cluster.san.labels import PortLabel
from agent.features.audit.checks.iscsid import CHECKS
from agent.features.audit.facts import iscsid
from agent.features.audit.model.check import Examined, NotChecked, Warn
from apply.cells.audit.facts import Reading
from apply.cells.audit.iscsid import IscsidFacts
from tests.agent.cluster.san.questions import ask, one_node, working
from tests.agent.features.audit.boot_host import BootHost
from tests.agent.features.audit.evidence import evidence_of

FIRMWARE = {f"sys/class/scsi_host/host{number}/proc_name": "qla4xxx" for number in (1, 2)}


def process(pid, name, state="S"):
    return {f"proc/{pid}/stat": f"{pid} ({name}) {state}{' 1' * 30}"}


@pytest.fixture
def host(tmp_path, monkeypatch):
    host = BootHost(tmp_path)
    host.change(process(1, "systemd"))
    (host.write("proc/self/ns") / "pid").symlink_to(Path("pid:[4026531836]"))
    monkeypatch.setattr(iscsid, "RESTART_SECONDS", 0)
    return host


async def results(host):
    return list(CHECKS[0].run(evidence_of(n1=await host.facts(iscsid.SOURCES))))


@pytest.mark.anyio
@pytest.mark.parametrize(
    ("files", "kinds"),
    [
        (process(70, "iscsid"), [Examined]),
        ({}, [Examined, Warn]),
        (process(70, "iscsid", "Z"), [Examined, Warn]),
        (process(70, "iscsiadm") | {"run/iscsid.pid": "70"}, [Examined, Warn]),
        (FIRMWARE, []),
        ({"proc/1/stat": None}, [NotChecked]),
        ({"proc/self/ns/pid": None}, [NotChecked]),
    ],
)
async def test_sessions_need_a_live_iscsid(host, files, kinds):
    host.change(files)
    found = await results(host)
    assert list(map(type, found)) == kinds
    assert CHECKS[0].in_status and all(result.broken for result in found if isinstance(result, Warn))


@pytest.mark.anyio
async def test_a_restart_is_no_problem(host, monkeypatch):
    async def restart(_):
        host.change(process(70, "iscsid"))

    monkeypatch.setattr(iscsid, "sleep", restart)
    assert await results(host) == [Examined("n1", 2)]


@pytest.mark.anyio
async def test_the_portals_of_the_firmware_are_reported(host):
    host.change({"sys/class/scsi_host/host2/proc_name": "qla4xxx"})
    assert await host.facts(iscsid.SOURCES) == [IscsidFacts(1, stopped=True, firmware_portals=["10.0.2.10:3260"])]


@pytest.mark.parametrize(
    ("transport", "reading", "answer", "unchecked"),
    [
        ("iscsi", Reading(IscsidFacts(2)), "yes", False),
        ("iscsi", Reading(IscsidFacts(2, stopped=True)), "unknown", False),
        ("iscsi", Reading(IscsidFacts(2, stopped=True), "too slow"), "unknown", False),
        ("iscsi", Reading(IscsidFacts(1, stopped=True, firmware_portals=["10.0.2.10:3260"])), "yes", False),
        ("iscsi", Reading(IscsidFacts(2, unknown="hidden")), "yes", True),
        ("iscsi", Reading(None, "an older version"), "yes", True),
        ("nvme", Reading(IscsidFacts(2, stopped=True)), "yes", False),
        ("nvme", Reading(None, "an older version"), "yes", False),
    ],
)
def test_ok_to_stop_does_not_count_a_path_without_iscsid(transport, reading, answer, unchecked):
    labels = {f"{transport}:10.0.{net}.10:3260": PortLabel(controller=f"c{net}") for net in (1, 2)}
    san = one_node(working(*((f"{transport}:10.0.{net}.11", f"{transport}:10.0.{net}.10:3260") for net in (1, 2))), labels=labels)
    verdict = ask(san, "10.0.1.10", iscsid={"n1": reading})
    assert (verdict.answer, "iscsid" in [entry.topic for entry in verdict.not_checked]) == (answer, unchecked)
