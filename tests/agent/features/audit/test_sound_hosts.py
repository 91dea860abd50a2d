"""Sound clusters pass the whole audit without any acceptance. The tests of the catalogue's setups and of the demo's tour also run it."""

import pytest

from scripts.cluster.sample import LUN_A, LUN_B
from scripts.cluster.san import SimulatedSan
from scripts.cluster.san_sample import configure
from tests.agent.cluster.san.setups.cluster import NODES, POLL_SECONDS, virtual_cluster
from tests.agent.features.audit.rebooting_host import attach

pytestmark = pytest.mark.slow

USERS = {
    "kubernetes": 'mount = "/var/lib/kubelet/plugins/kubernetes.io/csi/globalmount"',
    "openstack": 'guest = [{id = 142, name = "instance-0000002a"}]',
}


def assert_passes(cluster):
    report = cluster.run("audit", "-v").stdout
    assert "passed       host-problem" in report and "internal error" not in report, report


def test_the_san_of_the_demo_passes():
    with virtual_cluster() as cluster:
        san = SimulatedSan(cluster.directory, len(NODES), guests=True)
        san.write()
        with cluster.running():
            configure(cluster.run, san)
            cluster.wait(3 * POLL_SECONDS)
            assert_passes(cluster)
            report = cluster.get("/v1/audit?strict=1")
            assert report["strict"]["not_checked"] == [] and {stack["result"] for stack in report["layers"]} == {"returns"}


def test_hosts_that_show_no_devices_leave_no_check_open():
    with virtual_cluster() as cluster:
        san = SimulatedSan(cluster.directory, len(NODES), 1)
        san.write()
        with cluster.running():
            configure(cluster.run, san)
            cluster.wait(3 * POLL_SECONDS)
            assert "sys/block" not in cluster.run("audit", "-v").stdout


@pytest.mark.parametrize("software", USERS)
def test_hosts_pass_while_a_volume_moves_between_them(software):
    user, unused = USERS[software], "open = false"
    with virtual_cluster() as cluster:
        for name in NODES:
            (cluster.directory / name / "etc/wwids").write_text(f"/{LUN_A}/\n/{LUN_B}/\n")
            attach(cluster, name)
        with cluster.running():
            for users in ((user, None), (user, unused), (unused, user), (None, user), (None, unused), (None, None)):
                for name, current in zip(NODES, users, strict=True):
                    attach(cluster, name, current)
                cluster.wait(2 * POLL_SECONDS)
                assert_passes(cluster)
                if any(users):
                    assert LUN_B in [lun["wwid"] for lun in cluster.get("/v1/status")["luns"]]
