"""Paused and doubled libvirt guests in a cluster of complete agents. Time is virtual."""

import json
from pathlib import Path

import pytest

from tests.agent.cluster.san.setups.nodes import VirtualNodes
from tests.agent.features.audit.boot_host import WWID
from tests.agent.features.audit.kvm_nodes import DISKS, describe, root_of, write
from tests.agent.features.audit.libvirt_files import IN, OUT, definition

pytestmark = pytest.mark.slow


@pytest.fixture
def cluster(tmp_path_factory):
    directory = tmp_path_factory.mktemp("kvm")
    script = directory / "alert"
    script.write_text(f"#!/bin/sh\ncat >> '{directory}/alerts'\n")
    script.chmod(0o755)
    cluster = VirtualNodes(directory, 2, {"multipath": {"mode": "monitor"}, "alerts": {"program": script}})
    for node in cluster.nodes:
        describe(node)
        (node.etc / "wwids").write_text(f"/{WWID}/\n")
    with cluster.running():
        cluster.wait(15)
        describe(cluster.nodes[0], "running/booted")
        cluster.wait(40)
        yield cluster


def problems(cluster):
    return [item for item in cluster.get("/v1/status")["problems"] if item["severity"] != "info"]


def wait_for_codes(cluster, *codes):
    cluster.wait_for(f"the codes {codes}", lambda: tuple(item["code"] for item in problems(cluster)) == codes, 90, 3)
    return problems(cluster)


def guest_states(cluster):
    guests = json.loads(cluster.run("guest", "ls", "-o", "json").stdout)["guests"]
    return {(guest["name"], guest["node"]): guest["state"] for guest in guests}


def alerts(cluster):
    return [json.loads(line) for line in (cluster.directory / "alerts").read_text().splitlines()]


def test_a_paused_guest_is_part_of_the_outage_and_then_an_error_until_it_runs(cluster):
    n1, _ = cluster.nodes
    describe(n1, "paused/ioerror", "failed")
    cluster.wait(50)
    [outage] = problems(cluster)
    assert outage["code"] != "guest-paused"
    assert "VM shop is paused" in n1.run("status", outage["id"], check=False).stdout

    describe(n1, "paused/ioerror")
    [problem] = wait_for_codes(cluster, "guest-paused")
    assert (problem["severity"], problem["acceptable"], problem["guests_without_disk"]) == ("error", False, 0)
    assert [guest["name"] for guest in problem["guests"]] == ["shop"]
    assert guest_states(cluster) == {("neighbour", "n1"): "healthy", ("shop", "n1"): "failed"}
    assert not json.loads(n1.run("guest", "show", "neighbour", "-o", "json").stdout)["problems"]

    n1.run("node", "maintenance", "n1", "on", "--reason", "x")
    n1.stop()
    n1.start_agent()
    cluster.wait(90)
    assert [item["id"] for item in problems(cluster)] == [problem["id"]]
    assert "resolved" not in [alert["kind"] for alert in alerts(cluster)]
    describe(n1, "running/unpaused")
    wait_for_codes(cluster)


def test_the_error_follows_a_guest_to_another_node_across_a_restart_of_the_agent(cluster):
    n1, n2 = cluster.nodes
    describe(n1, "paused/ioerror")
    wait_for_codes(cluster, "guest-paused")
    describe(n1)
    cluster.wait(20)
    n1.stop()
    n1.start_agent()
    cluster.wait(20)
    describe(n2, "paused/user")
    [problem] = wait_for_codes(cluster, "guest-paused")
    assert problem["nodes"] == ["n2"]
    describe(n2, "running/unpaused")
    wait_for_codes(cluster)
    describe(n2)
    describe(n1, "paused/user")
    cluster.wait(40)
    assert problems(cluster) == []


def test_a_pause_without_an_outage_blames_no_lun_in_an_incident(cluster):
    describe(cluster.nodes[0], "paused/ioerror")
    wait_for_codes(cluster, "guest-paused")
    cluster.wait(20)
    assert json.loads(cluster.run("incidents", "-o", "json").stdout)["incidents"] == []


def test_a_doubled_guest_is_an_error_and_its_paused_copy_is_never_to_be_resumed(cluster):
    n1, n2 = cluster.nodes
    describe(n2, "paused/ioerror")
    [problem] = wait_for_codes(cluster, "guest-running-twice")
    assert "VM shop runs on n1, n2 (paused)" in problem["message"]
    assert "resum" not in problem["hint"].lower()
    cluster.wait(20)
    assert guest_states(cluster) == {("neighbour", "n1"): "healthy", ("shop", "n1"): "degraded", ("shop", "n2"): "degraded"}
    n2.stop()
    n2.start_agent()
    for _ in range(10):
        cluster.wait(3)
        assert problem["id"] in [item["id"] for item in problems(cluster)]

    describe(n1)
    [remainder] = wait_for_codes(cluster, "guest-paused")
    assert "resum" not in remainder["hint"].lower()
    describe(n2)
    cluster.wait_for("the last alert", lambda: alerts(cluster)[-1]["kind"] == "resolved", 300, 10)
    [step] = [step for alert in alerts(cluster) for step in alert["follow_up"] if "check the guest's data" in step]
    assert step.startswith("VM shop: ")
    [incident] = json.loads(cluster.run("incidents", "-o", "json").stdout)["incidents"]
    assert [guest["name"] for guest in incident["guests"]["running"]] == ["shop"]


def test_after_an_outage_no_step_resumes_a_copy_that_must_stay_paused(cluster):
    n1, n2 = cluster.nodes
    describe(n2, "running/booted")
    wait_for_codes(cluster, "guest-running-twice")
    describe(n1)
    cluster.wait_for("the last alert", lambda: alerts(cluster)[-1]["kind"] == "resolved", 300, 10)
    describe(n2, "paused/ioerror", "failed")
    cluster.wait(50)
    describe(n2, "paused/ioerror")
    [problem] = wait_for_codes(cluster, "guest-paused")
    assert "Leave it paused" in problem["hint"]
    cluster.wait_for("the alert after the outage", lambda: "I/O has failed" in str(alerts(cluster)[-1]["follow_up"]), 600, 10)
    assert "resum" not in alerts(cluster)[-1]["text"]
    incidents = json.loads(cluster.run("incidents", "-o", "json").stdout)["incidents"]
    [step] = [step for item in incidents for step in cluster.get(f"/v1/incidents/{item['id']}").get("follow_up", ())]
    assert "VM shop" in step and "resum" not in step


def test_after_a_migration_the_audit_refuses_the_reboot_of_the_source_until_an_admin_accepts(cluster):
    n1, n2 = cluster.nodes
    write(n1, "etc/libvirt/qemu/shop.xml", definition("shop", DISKS))
    (root_of(n1) / "etc/libvirt/qemu/autostart").mkdir()
    (root_of(n1) / "etc/libvirt/qemu/autostart/shop.xml").symlink_to(Path("../shop.xml"))
    phases = [("running/booted", "paused/migration"), ("paused/post-copy", "running/post-copy"), ("", "running/migrated")]
    for source, destination in phases:
        describe(n1, source, job=OUT)
        describe(n2, destination, job=IN if source else "")
        for _ in range(10):
            cluster.wait(3)
            assert not problems(cluster)

    def audit():
        report = json.loads(n1.run("audit", "-o", "json", check=False).stdout)
        [check] = [check for check in report["checks"] if check["code"] == "guest-on-several-nodes"]
        return report["answers"]["reboot"]["by_node"]["n1"], check["warnings"]

    answer, [warning] = audit()
    assert (answer, warning["evidence"]) == ("no", "the boot starts VM shop, which runs on n2")
    n1.run("accept", warning["id"], "--reason", "sanlock")
    assert audit()[1][0]["accepted"]
