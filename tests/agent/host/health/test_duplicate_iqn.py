"""Two hosts with one iSCSI initiator name."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from agent.host.health.duplicate_iqn import DuplicateIqnCheck
from apply.cells.node_facts import NodeFacts

pytestmark = pytest.mark.anyio

MASTER, OWN = "iqn.1993-08.org.debian:01:master", "iqn.1993-08.org.debian:01:own"


def sessions(root: Path, *names: str) -> None:
    for number, name in enumerate(names):
        session = root / f"sys/class/iscsi_session/session{number}"
        session.mkdir(parents=True, exist_ok=True)
        (session / "initiatorname").write_text(f"{name}\n")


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
    assert await found.notes() == [f"same-initiator: several hosts have the iSCSI initiator name {MASTER}"]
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
    notes = await DuplicateIqnCheck("n1", view, tmp_path).notes()
    assert notes == [f"same-initiator: several hosts have the NVMe {name}" for name in expected]
