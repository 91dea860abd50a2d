"""A storage on a namespace and the tasks for namespaces, on complete agents."""

import pytest

from agent.demo.sample import add_nvme_storages, configure
from agent.demo.san import SimulatedSan
from tests.agent.cluster.problems.nvme_site import running_nvme_site, wwid
from tests.agent.cluster.san.setups.nodes import virtual_nodes

pytestmark = pytest.mark.slow


def test_a_resize_waits_for_an_outdated_gateway_and_never_scans_it():
    with running_nvme_site() as site:
        site.outdated = {("n2", "CT1")}
        site.set()
        assert "paths_min=1;" in site.n1.run("check", check=False).stdout
        scan = {node["node"]: node for node in site.json("lun", "rescan")["task"]["nodes"]}
        assert (scan["n1"]["code"], scan["n2"]["code"]) == ("", "scan-incomplete")
        assert "ns-rescan /dev/nvme0" in str(scan["n2"]) and "ns-rescan /dev/nvme1" not in str(scan["n2"])

        task = site.json("lun", "resize", wwid(1), "--pvresize", "--no-wait")["task"]["id"]
        site.cluster.wait(20)
        assert [node["code"] for node in site.n1.get(f"/v1/tasks/{task}")["nodes"]] == ["pvresize-waiting", "resize-sizes-differ"]
        site.outdated = set()
        site.set()
        # A simulated host has no LVM, so the failure shows that the wait has ended.
        assert [node["code"] for node in site.n1.get(f"/v1/tasks/{task}")["nodes"]] == ["pvresize-failed", ""]
        assert "All live paths have 1 GiB" in site.n1.run("lun", "resize", wwid(1)).stdout
        assert "native NVMe" in site.n1.run("lun", "retire", wwid(1), "--yes", check=False).stderr


def test_the_demo_names_the_storage_and_the_guest_of_a_failed_base():
    with virtual_nodes(2) as cluster:
        san = SimulatedSan(cluster.directory, 2, 2, guests=True, setup="nvme-tcp")
        san.write()
        with cluster.running():
            n1 = cluster.nodes[0]
            configure(cluster.run, san)
            add_nvme_storages(cluster.run, san)
            cluster.wait(90)
            assert [n1.run("check", "--storage", name).returncode for name in ("san", "vg01")] == [0, 0]
            link = f"san:/dev/disk/by-id/nvme-{san.wwids['vm-02']}"
            cluster.run("storage", "add", "lvm", "vg02", "vgname=vg02", f"base={link}")
            assert f"san:{san.wwids['vm-02']}" in n1.run("storage", "ls").stdout
            assert "not the WWID" in n1.run("storage", "set", "vg02", "base=san:vm-02", "--dry-run").stderr
            san.fail("vm-01")
            san.write()
            cluster.wait(40)
            status = n1.run("status").stdout
            assert "Guest without a disk: VM 101" in status and "Storage: vg01\n" in status
            assert n1.run("check", "--storage", "vg01", check=False).returncode == 2
