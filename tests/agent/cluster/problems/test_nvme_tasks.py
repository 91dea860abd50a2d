"""A storage on a namespace and the tasks for namespaces, on complete agents."""

import pytest

from tests.agent.cluster.problems.nvme_site import running_nvme_site, wwid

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
