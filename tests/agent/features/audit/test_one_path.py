"""The check that each SAN LUN in use has more than one path."""

import dataclasses
import json

import pytest

from agent.base.statedir.bootstrap import init_cluster
from agent.cluster.san.ports import path_ends
from agent.features.audit.checks.failover.one_path import one_path_luns
from agent.features.audit.report import local
from agent.features.audit.san.weaknesses import audit
from apply.cells.audit.boot import BootLunFacts
from apply.cells.direct_disks import direct_disk_cells
from apply.cells.ports import ArrayPort, LocalLun, PortFacts
from apply.health.ports import ports_cell
from scripts.cluster.sample import HAND_MADE, write_hand_made_lun
from tests.agent.cluster.san.setups.cluster import POLL_SECONDS
from tests.agent.cluster.san.setups.nodes import virtual_nodes
from tests.agent.features.audit.commands import checks
from tests.agent.features.audit.evidence import evidence_of
from tests.agent.features.audit.path_counts import CODE, FC, NVME, POD, A, config, disk, host, lun, namespace, verdict, verdict_on
from tests.support.nodes import LiveNode, make_settings

SAS = [f"sas:0000:02:00.0>0x5000c500d1e2000{port}" for port in (1, 2)]
ISCSI = "iscsi:10.0.1.11>10.0.1.10:3260,1,iqn.2001-05.com.example:a"
LONGHORN = "iscsi:10.0.1.11>10.42.0.7:3260,1,iqn.2019-10.io.longhorn:pvc-1"


def array(path, vendor, product):
    return ports_cell(PortFacts((), [ArrayPort(path_ends(path)[1], vendor, product)]), 0)


SETUPS = {
    "warning": {
        "fibre channel": [lun(FC[0])],
        "iscsi": [lun(ISCSI)],
        "no map": [disk(FC[0])],
        "one learned path": [lun(FC[0], counts={"expected": 1, "expected_source": "learned"})],
        "vendor's identifier in a fabric": [lun(ISCSI, wwid="1IET_00010001")],
        "known sas array": [lun(SAS[0]), array(SAS[0], "DellEMC", "ME5")],
        "known sas array, no map": [disk(SAS[0], vendor="DellEMC", product="ME5")],
        "sas link of a multipath lun": [lun(SAS[0]), lun(*SAS, wwid="3600b")],
        "own mount on a platform": [lun(FC[0]), BootLunFacts(platform="Kubernetes")],
    },
    "passed": {
        "two paths": [lun(*FC)],
        "two paths, unknown use": [lun(*FC, used_by=None)],
        "other path failed": [lun(*FC, classes="active failed", state="degraded")],
        "other path lost": [lun(FC[0], missing_paths=FC[1:], state="degraded")],
        "nvme": [namespace(*NVME)],
    },
    "exempt": {
        "unused": [lun(FC[0], used_by=())],
        "accepted": [lun(FC[0], counts={"expected": 1, "expected_source": "accepted"})],
        "proxmox expects one": [lun(FC[0], counts={"expected": 1, "expected_source": "proxmox"})],
        "raid volume": [lun("other:0:2:0:0"), ports_cell(PortFacts(local_luns=[LocalLun(A)]), 0)],
        "virtual disk": [lun("other:0:0:0:0", wwid="0QEMU_QEMU_HARDDISK_drive-scsi0")],
        "sas disk without a map": [disk(SAS[0], vendor="SEAGATE", product="ST1200")],
        "pcie": [namespace("nvme:pcie:?>0000:3b:00.0")],
        "own target": [lun("iscsi:127.0.0.1>127.0.0.2:3260,1,iqn.a")],
        "kubernetes": [lun(FC[0], used_by=POD)],
        "kubernetes, no map": [disk(ISCSI, used_by=POD)],
        "docker": [lun(FC[0], used_by=["mount:/var/lib/docker/plugins/1/v"])],
        "openstack": [lun(FC[0], used_by=["open:qemu"], guests={"running": [{"name": "instance-0000002a"}]})],
        "longhorn": [lun(LONGHORN)],
        "longhorn, no map": [disk(LONGHORN)],
        "ceph": [lun("other:rbd0", dev="rbd0")],
        "one of two paths used directly": [disk(FC[0], paths=2)],
    },
    "not checked": {
        "unknown use": [lun(FC[0], used_by=None)],
        "use seen once": [disk(FC[0], confirmed=False)],
        "unknown transport": [lun("other:0:0:0:0")],
        "transport of a later version": [lun("srp:a>b")],
        "sas disk with a map": [lun(SAS[0]), array(SAS[0], "SEAGATE", "ST1200")],
        "nvme": [namespace(NVME[0])],
        "no working path": [lun(FC[0], classes="failed", state="failed")],
        "unknown state": [lun(FC[0], state="unknown")],
        "more paths expected": [lun(FC[0], counts={"expected": 4, "expected_source": "configured"}, state="degraded")],
        "path left out": [lun(FC[0], state="degraded", reasons=("path-left-out",))],
        "raw device on a platform": [lun(FC[0], used_by=["loop:loop0"]), BootLunFacts(platform="Kubernetes")],
        "unknown disks": [*direct_disk_cells([], 0, unread=["/proc"])],
    },
}


@pytest.mark.parametrize(("expected", "name"), [(expected, name) for expected, setups in SETUPS.items() for name in setups])
def test_the_verdict_on_one_host(expected, name):
    assert verdict_on(*SETUPS[expected][name]) == expected


@pytest.mark.parametrize("item", [lun(FC[0]), disk(FC[0])])
@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        (config(), "warning"),
        (config(min_paths=1), "exempt"),
        (config(expected_paths=1), "exempt"),
        (config("3600b", min_paths=1), "warning"),
        (config(defaults={"min_paths": 1}), "exempt"),
        (config(defaults={"expected_paths": 1}), "exempt"),
        (config(defaults={"min_paths": 1}, min_paths=2), "warning"),
    ],
)
def test_the_configuration_can_allow_one_path(item, settings, expected):
    assert verdict_on(item, settings=settings) == expected


def test_an_unknown_transport_is_named_as_the_reason():
    [result] = one_path_luns(evidence_of(n1=host(lun("srp:a>b"))))
    assert "unknown transport" in result.reason


def test_a_sas_lun_that_two_nodes_have_is_not_local():
    assert verdict(one_path_luns(evidence_of(n1=host(lun(SAS[0])), n2=host(disk(SAS[1]))))) == "warning"
    same_name = lun(SAS[0], wwid="0ACME_DISK")
    assert verdict(one_path_luns(evidence_of(n1=host(same_name), n2=host(same_name)))) == "exempt"


def test_the_accepted_dependence_of_a_disk_without_a_map_needs_no_second_acceptance():
    settings = config()
    [weakness] = audit(evidence_of(n1=host(disk(FC[0]))).san).weaknesses
    settings.san[weakness.keys[0]] = weakness.acceptance("one cable")
    assert verdict_on(disk(FC[0]), settings=settings) == "exempt"
    assert verdict_on(disk(FC[1]), settings=settings) == "warning"
    after_repair = dataclasses.replace(evidence_of(settings, n1=host(disk(FC[0]))), accepted={})
    assert verdict(one_path_luns(after_repair)) == "warning"


@pytest.mark.slow
def test_nodes_that_agree_get_a_warning_in_the_audit_only():
    with virtual_nodes(2, {"multipath": {"mode": "monitor"}}) as cluster:
        for node in cluster.nodes:
            write_hand_made_lun(node, 1, "{id = 101}")
        with cluster.running():
            cluster.wait(3 * POLL_SECONDS)
            report = json.loads(cluster.run("audit", "--json", check=False).stdout)
            [(code, warning)] = [(check["code"], warning) for check in report["checks"] for warning in check["warnings"]]
            assert (code, warning["nodes"], warning["luns"]) == (CODE, ["n1", "n2"], [HAND_MADE])
            assert cluster.get("/v1/status")["problems"] == []
            cluster.run("check")
            cluster.run("accept", warning["id"], "--reason", "one cable")
            cluster.run("audit")
            cluster.run("check")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("user", "status"), [("open = true", "warning"), ('mount = "/srv"\ndirect = "sda"', "warning"), ("open = false", "passed")]
)
def test_the_local_audit_finds_the_users(tmp_path, monkeypatch, user, status):
    async def no_pause(seconds):
        pass

    monkeypatch.setattr(local, "sleep", no_pause)
    luns = f'[[lun]]\nwwid = "{HAND_MADE}"\nvendor = "NETAPP"\nproduct = "LUN C-Mode"\nsize_bytes = 67108864\n{user}\n'
    luns += '[[lun.path]]\ndev = "sda"\nhost_wwpn = "0x2100000e1e000101"\ntarget_wwpn = "0x207000c0ff3a0001"\n'
    settings = make_settings(tmp_path, multipath={"mode": "monitor"})
    settings.multipath.etc_dir.mkdir()
    (settings.multipath.etc_dir / "wwids").write_text("" if "direct" in user else f"/{HAND_MADE}/\n")
    init_cluster(settings, "n1", "san")
    with LiveNode(settings, luns=luns):
        assert checks(settings, "--local", status=int(status == "warning"))[CODE]["status"] == status
