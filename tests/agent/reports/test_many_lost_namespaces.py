"""A node that has lost more namespaces than its cell lists, while another node still has them. Time is virtual."""

import shutil

import pytest

from tests.agent.cluster.problems.nvme_site import running_nvme_site, wwid

pytestmark = pytest.mark.slow


def test_a_loss_that_is_not_listed_is_neither_healthy_nor_left_out_of_a_yes(monkeypatch):
    monkeypatch.setattr("apply.health.nvme.cells.MAX_LOST", 1)
    with running_nvme_site(3) as site:
        subsystem = site.cluster.nodes[1].luns.parent / "multipathd.sock.host/sys/class/nvme-subsystem/nvme-subsys0"
        for directory in list(subsystem.glob("**/nvme0*n[23]")):
            shutil.rmtree(directory)
        site.cluster.poll()
        site.cluster.wait(20)

        [listed] = site.json("status")["subsystems"]
        assert [namespace["state"] for namespace in listed["namespaces"]] == ["healthy", "partial", "unknown"]
        unlisted = listed["namespaces"][2]
        assert unlisted["nodes"]["n2"]["state"] == "unknown" and "not_visible_on" not in unlisted
        assert "not-presented" not in [absence["reason"] for absence in site.n1.get(f"/v1/luns/{wwid(3)}")["not_visible"]]
        question = ("CT0", "--settle", "0", "--ignore-lun", wwid(2))
        answer = site.may_stop(*question)
        assert answer["answer"] == "unknown" and "n2 has lost more" in answer["reasons"][0]

        site.n1.run("lun", "accept", wwid(2), "--reason", "removed")
        site.cluster.wait(20)
        [problem] = site.problems()
        assert wwid(3) in problem["message"], "the next loss is listed"
        assert site.may_stop(*question, "--ignore-lun", wwid(3))["answer"] == "yes"
