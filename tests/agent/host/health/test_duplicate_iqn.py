"""Two hosts with one iSCSI initiator name."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from agent.cluster.diagnosis.cluster import _note_findings
from agent.host.health.duplicate_iqn import DuplicateIqnCheck
from apply.cells.node_facts import NodeFacts
from apply.cells.published_finding import publish_notes, read_notes

pytestmark = pytest.mark.anyio

MASTER, OWN = "iqn.1993-08.org.debian:01:master", "iqn.1993-08.org.debian:01:own"
NQN = "nqn.2014-08.com.example:image"
UUID = "11111111-2222-3333-4444-555555555555"


def sessions(root: Path, *names: str) -> None:
    for number, name in enumerate(names):
        session = root / f"sys/class/iscsi_session/session{number}"
        session.mkdir(parents=True, exist_ok=True)
        (session / "initiatorname").write_text(f"{name}\n")


def write(root: Path, name: str, text: str) -> None:
    (root / name).parent.mkdir(parents=True, exist_ok=True)
    (root / name).write_text(f"{text}\n")


async def test_a_duplicate_initiator_name_is_reported_by_both_nodes(tmp_path: Path) -> None:
    facts = {"n1": NodeFacts(), "n2": NodeFacts(initiators=[MASTER]), "n3": NodeFacts()}
    received = [*facts]
    view: Any = SimpleNamespace(node_facts=facts.__getitem__, fresh_nodes=lambda: received)
    found = DuplicateIqnCheck("n1", view, tmp_path)
    assert (await found.notes(), found.names) == ([], ()), "it has no session"
    sessions(tmp_path, OWN, OWN)
    facts["n1"] = NodeFacts(initiators=[OWN])
    assert (await found.notes(), found.names) == ([], (OWN,))
    sessions(tmp_path, OWN, MASTER.upper())
    write(tmp_path, "etc/iscsi/initiatorname.iscsi", f"InitiatorName={MASTER.upper()}")
    assert publish_notes(await found.notes())[0] == [f"same-initiator: several hosts have the iSCSI initiator name {MASTER}"]
    received.remove("n2")
    assert await found.notes() == []


@pytest.mark.parametrize(
    ("own", "expected"),
    [
        ({"hostnqn": "nqn.clone", "hostid": "1-1"}, ["host ID 1-1", "host NQN nqn.clone"]),
        ({"hostnqn": "nqn.own", "hostid": "1-1"}, ["host ID 1-1"]),
        ({"hostnqn": "nqn.own", "hostid": "2-2"}, []),
        ({"hostnqn": "nqn.own", "hostid": "0-0"}, []),
        ({"hostnqn": "nqn.clone", "transport": "pcie"}, []),
    ],
)
async def test_only_the_names_of_fabric_controllers_are_compared(tmp_path: Path, own: dict[str, str], expected: list[str]) -> None:
    controller = tmp_path / "sys/class/nvme-subsystem/nvme-subsys0/nvme0"
    controller.mkdir(parents=True)
    for name, value in ({"transport": "tcp"} | own).items():
        (controller / name).write_text(f"{value}\n")
    view: Any = SimpleNamespace(node_facts=lambda _: NodeFacts(initiators=["nqn.clone", "1-1", "0-0"]), fresh_nodes=lambda: ["n1", "n2"])
    notes, _ = publish_notes(await DuplicateIqnCheck("n1", view, tmp_path).notes())
    assert notes == [f"same-initiator: several hosts have the NVMe {name}" for name in expected]


@pytest.mark.parametrize(
    ("shared", "file", "text", "words"),
    [
        (MASTER, "etc/iscsi/initiatorname.iscsi", f"InitiatorName={MASTER}", {"iscsi-iname"}),
        (MASTER, "etc/iscsi/initiatorname.iscsi", f"InitiatorName={OWN}", {"container", "iscsid"}),
        (MASTER, "etc/hostname", "n1", {"container", "iscsid"}),
        (NQN, "etc/nvme/hostnqn", NQN, {"/etc/nvme"}),
        (NQN, "etc/nvme/hostnqn", "nqn.own", {"container", "/etc/nvme"}),
        (UUID, "etc/hostname", "n1", {"/etc/nvme"}),
        (UUID, "etc/nvme/hostid", UUID.replace("1", "a"), {"container", "/etc/nvme"}),
    ],
)
async def test_the_step_fits_the_transport_and_the_origin(tmp_path: Path, shared: str, file: str, text: str, words: set[str]) -> None:
    sessions(tmp_path, MASTER)
    for name, value in {"transport": "tcp", "hostnqn": NQN, "hostid": UUID}.items():
        write(tmp_path, f"sys/class/nvme-subsystem/nvme-subsys0/nvme0/{name}", value)
    write(tmp_path, file, text)
    view: Any = SimpleNamespace(node_facts=lambda _: NodeFacts(initiators=[shared]), fresh_nodes=lambda: ["n1", "n2"])
    evidence: Any = SimpleNamespace(notes={"n1": read_notes(*publish_notes(await DuplicateIqnCheck("n1", view, tmp_path).notes()))})
    [problem] = _note_findings(evidence)
    assert {word for word in ("iscsi-iname", "iscsid", "/etc/nvme", "container") if word in problem.hint} == words
