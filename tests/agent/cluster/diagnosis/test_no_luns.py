"""A host that sees no SAN LUN is told how far each port gets."""

import json

import msgspec
import pytest

from agent.cluster.san.ports import path_ends
from agent.cluster.view.queries.hosts_without_luns import gaps_without_luns
from agent.host.readers.connections import connection_facts
from apply.cells.audit.boot import BootFacts, Login, Logins
from apply.cells.audit.facts import read_facts
from apply.cells.connections import ConnectionFacts
from apply.cells.ports import HostPort, PortFacts
from apply.cells.unmapped import UnmappedDisk, UnmappedFacts, UnmappedGroup
from apply.health.ports import ports_cell
from apply.health.reasons.connections import HostConnections
from scripts.golden.__main__ import DIRECTORY
from scripts.golden.host.port_reach import REACH_FACTS
from store.health.cells import NVME_SUBSYSTEM, Cell
from tests.agent.api.schema_check import SchemaCheck
from tests.agent.cluster.san.setups.nodes import virtual_nodes
from tests.agent.features.audit.cells import lun
from tests.agent.features.audit.evidence import evidence_of
from tests.apply.host.iscsi_tree import INITIATOR, IscsiTree

WWPN, HOST_NQN = "2100000e1e000101", "nqn.2014-08.org.example:n1"


@pytest.fixture
def tree(tmp_path):
    return IscsiTree(tmp_path)


def gaps(tree, *reports):
    facts = connection_facts(tree.root, HostConnections(tree.root / "sys", path_ends), sees_no_lun=True)
    found = gaps_without_luns(evidence_of(n1=[facts, *reports]).cells, "n1")
    assert all(gap.reach.initiator in gap.message and gap.hint for gap in found)
    return [(gap.reach.initiator, gap.reach.gap) for gap in found]


@pytest.mark.parametrize(
    ("link", "remote", "roles", "state", "gap"),
    [
        ("Linkdown", "rport-1:0-0", "FCP Target", "Blocked", "link"),
        ("Online", "rport-1:0-0", "Directory Server", "Online", "target"),
        ("Online", "rport-2:0-0", "FCP Target", "Online", "target"),
        ("Online", "rport-1:0-0", "FCP Target", "Blocked", "login"),
        ("Online", "rport-1:0-0", "FCP Target", "Online", "lun"),
        ("Online", "rport-1:0-0", "NVMe Target", "Online", "lun"),
    ],
)
def test_the_first_gap_of_a_fibre_channel_port(tree, link, remote, roles, state, gap):
    tree.write("sys/class/fc_host/host1", port_name=f"0x{WWPN}", port_state=link)
    tree.write(f"sys/class/fc_remote_ports/{remote}", port_name="0x217000c0ff3a0000", port_state=state, roles=roles)
    assert gaps(tree) == [(WWPN, gap)]


def test_the_first_gap_of_an_iscsi_initiator(tree):
    assert gaps(tree) == []
    tree.write("etc/iscsi", **{"initiatorname.iscsi": f"InitiatorName={INITIATOR}"})
    assert gaps(tree) == [(INITIATOR, "target")]
    assert gaps(tree, BootFacts(logins=[Logins("10.0.1.10:3260", state=Login.IDLE_MANUAL, targets=["iqn.a"])])) == [(INITIATOR, "login")]
    tree.session(1)
    assert gaps(tree) == [(INITIATOR, "lun")]
    tree.write("sys/class/iscsi_session/session1", state="FAILED")
    unplugged = ports_cell(PortFacts([HostPort("iscsi:10.0.1.11", link="down", interface="eth1")]), 0.0)
    assert gaps(tree, unplugged) == [("eth1", "link"), (INITIATOR, "login")]


def test_the_first_gap_of_an_nvme_host(tree):
    tree.write("etc/nvme", hostnqn=HOST_NQN)
    assert gaps(tree) == [(HOST_NQN, "target")]
    tree.write("sys/class/nvme-subsystem/nvme-subsys0", subsysnqn="nqn.a")
    for state, gap in (("connecting", "login"), ("live", "lun")):
        values = {"transport": "tcp", "address": "traddr=10.0.1.10,trsvcid=4420", "hostnqn": HOST_NQN, "state": state}
        tree.write("sys/class/nvme-subsystem/nvme-subsys0/nvme0", **values)
        assert gaps(tree) == [(HOST_NQN, gap)]


@pytest.mark.parametrize(
    ("report", "has_lun"),
    [
        (lun((50,)), True),
        (lun(state="failed"), True),
        (lun(state="missing"), False),
        (lun((1,), wwid="0QEMU_QEMU_HARDDISK_drive-scsi0"), False),
        (UnmappedFacts([UnmappedGroup((UnmappedDisk("36001", ("sdb",)),))]), True),
        (Cell(NVME_SUBSYSTEM, "nqn.a", "healthy", (), {"namespace_count": 1}), True),
        (Cell(NVME_SUBSYSTEM, "nqn.a", "healthy", (), {"namespace_count": 0}), False),
    ],
)
def test_a_host_with_any_san_lun_is_told_nothing(tree, report, has_lun):
    tree.session(1)
    assert gaps(tree, report) == ([] if has_lun else [(INITIATOR, "lun")])


def test_a_node_that_reports_no_ports_is_told_nothing():
    assert not gaps_without_luns(evidence_of(n1=[ConnectionFacts(iscsi_names=[INITIATOR])]).cells, "n1")


def test_the_golden_cell_is_readable():
    cell = msgspec.msgpack.decode((DIRECTORY / "port_reach-1/connections.cell").read_bytes(), type=Cell)
    assert msgspec.json.encode(read_facts(cell, ConnectionFacts).facts) == msgspec.json.encode(REACH_FACTS)


@pytest.mark.slow
def test_the_scan_and_the_audit_name_the_ports_and_keep_their_exit_status():
    with virtual_nodes(1, {"multipath": {"mode": "monitor"}}) as cluster:
        [node] = cluster.nodes
        node.luns.write_text(f'[[host_port]]\nwwpn = "0x{WWPN}"\npci = "0000:3b:00.0"\nlink = "down"\n')
        with cluster.running():
            cluster.wait(20)
            assert [(gap["node"], gap["initiator"], gap["gap"]) for gap in node.get("/v1/luns/scan")["without_luns"]] == [
                ("n1", WWPN, "link")
            ]
            check = SchemaCheck()
            assert check.response("GET", "/v1/luns/scan", node.get("/v1/luns/scan")) == [] and "PortGap" in check.seen
            assert WWPN in node.run("lun", "scan").stdout
            assert WWPN in node.run("audit").stdout
            assert json.loads(node.run("status", "-o", "json").stdout)["problems"] == []
            assert "pathmesh lun rescan" in node.run("lun", "show", "3600c0ff0003a11112222333301000000", check=False).stderr
