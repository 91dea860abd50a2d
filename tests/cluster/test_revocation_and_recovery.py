"""Evictions, mutual retirement, damaged edits and address changes, on real processes."""

import json

import pytest

from scripts.cluster.lost_writes import judging_writes
from scripts.cluster.nodes import together, wait_for
from scripts.cluster.ports import free_ports
from scripts.cluster.sample import LUN_A, LUN_B

pytestmark = pytest.mark.slow


def findings(node):
    return {found["code"]: found["message"] for found in node.get("/v1/doctor")["findings"]}


def has_maps(node, *names):
    wait_for(f"{node.name} has {names}", lambda: {m["name"] for m in json.loads(node.ask_host("show maps json"))["maps"]} == {*names}, 60)


def test_revoked_edits_change_no_host_until_confirmed(members):
    n1, n2, n3, n4 = members("editor", "admin", spare=1, hosts=True).nodes
    n1.run("lun", "add", LUN_A, "--alias", "honest")
    has_maps(n3, "honest")
    n1.stop()
    n3.run("lun", "set", LUN_A, "alias=forged")
    n4.run("join", "--manage", n3.run("token", "create", "--role", "admin").stdout)
    n4.start_agent()
    together(n2, n3, n4)
    has_maps(n2, "forged")
    n2.run("apply", "--now")
    for node in (n2, n3, n4):
        node.stop()
    n1.start_agent()
    token = json.loads(n1.run("token", "create", "--json").stdout)["id"]
    foreseen = n1.run("node", "evict", "n3", "--dry-run").stderr
    assert "n2 may have changes by n3" in foreseen and f"token revoke {token}" in foreseen
    n1.run("node", "evict", "n3")
    n2.start_agent()
    n4.start_agent()
    together(n1, n2)
    fallen = n1.get("/v1/cluster/fallen")
    assert (fallen["luns"], fallen["members"]) == ([LUN_A], ["n4"]) and "edits-fell" in findings(n2)
    assert n2.get(f"/v1/config/wwids/{LUN_A}")["options"]["alias"] == "honest"
    n2.stop()
    n2.start_agent()
    n1.run("lun", "add", LUN_B, "--alias", "later")
    has_maps(n1, "honest", "later")
    has_maps(n2, "forged", "later")
    assert "only an admin node" in n2.run("node", "revoked", "--confirm", check=False).stderr
    assert n1.run("node", "revoked", "--confirm", "--digest", "0" * 64, check=False).returncode == 4
    n1.run("node", "revoked", "--confirm", "--dry-run")
    assert "alias=honest" in n1.run("node", "revoked", "--confirm", "--digest", fallen["digest"][:12]).stderr
    has_maps(n2, "honest", "later")
    wait_for("n4 learns that it is retired", lambda: "retired" in findings(n4), 90)


def test_two_sides_that_retired_each_other_detect_the_split(members):
    n1, n2 = members("admin").nodes
    for node, other, lun in ((n1, n2, LUN_A), (n2, n1, LUN_B)):
        other.stop()
        if node.agent is None:
            node.start_agent()
        node.run("node", "retire", other.name)
        node.run("lun", "add", lun)
    n1.start_agent()
    wait_for("both know", lambda: "split" in findings(n1) and "split" in findings(n2), 120, every=0.5)
    assert n1.run("node", "split").stdout == n1.run("config", "export").stdout == f"wwid: {LUN_A}\n\n", "nothing was merged automatically"
    file = n1.directory / "carried.cfg"
    file.write_text(n1.run("config", "export").stdout)
    file.write_text(n2.run("node", "split", str(file)).stdout)
    n1.run("config", "apply", str(file))
    with judging_writes():
        assert {section["id"] for section in n1.get("/v1/config")["sections"]} == {LUN_A, LUN_B}


def test_a_damaged_edit_is_fetched_again_and_affects_no_other_node(members):
    n1, n2 = members("editor", hosts=True).nodes
    n1.run("lun", "add", LUN_A, "--alias", "storage-one")
    has_maps(n2, "storage-one")
    n1.stop()
    n2.run("lun", "add", LUN_B, "--alias", "only-here")
    has_maps(n2, "storage-one", "only-here")
    n2.stop()
    database = n2.directory / "state" / "pathmesh.db"
    database.write_bytes(database.read_bytes().replace(b"storage-one", b"stopage-one"))
    n2.start_agent()
    assert "edits-damaged" in findings(n2) and "damaged" in n2.run("lun", "rm", LUN_B, check=False).stderr
    n2.run("apply", "--now", check=False)
    assert "stopage" not in n2.ask_host("show maps json")
    n1.start_agent()
    wait_for("n2 reports the damage", lambda: "edits-mended" in findings(n2), 60)
    with judging_writes():
        has_maps(n1, "storage-one", "only-here")
    assert not {"frozen", "diverged"} & findings(n1).keys()
    n2.stop()
    n2.start_agent()
    with judging_writes():
        assert "edits-damaged" not in findings(n2) and n2.get(f"/v1/config/wwids/{LUN_A}")["options"]["alias"] == "storage-one"


def test_peers_follow_a_node_that_moved_and_all_find_each_other_by_one_address(members):
    n1, n2, n3 = nodes = members("editor", "observer").nodes

    def move(*moving):
        for node, port in zip(moving, free_ports(len(moving)), strict=True):
            node.stop()
            node.ports = (port, port, node.ports[2])
            node.prepare()
        for node in moving:
            node.start_agent()

    def registered():
        wanted = [[f"tcp://127.0.0.1:{node.ports[0]}"] for node in nodes]
        wait_for("all are registered", lambda: all([m["endpoints"] for m in n.get("/v1/members")["members"]] == wanted for n in nodes), 60)
        together(*nodes)

    move(n3)
    registered()
    move(*nodes)
    assert "node find" in n2.run("doctor", check=False).stdout
    for node in (n2, n3):
        node.run("node", "find", "n1", f"127.0.0.1:{n1.ports[0]}")
    registered()
