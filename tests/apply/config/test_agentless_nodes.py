"""The comparison of Proxmox VE's nodes with the names that the agents report."""

import pytest

from apply.cells.audit.facts import Reading
from apply.cells.audit.proxmox import ProxmoxFacts, SharedStorage
from apply.config.agentless_nodes import find_agentless, restriction_hint

VM = SharedStorage("vm", "lvm", None, ["a"])
OLDER = Reading(None, "older")
PLAIN = Reading(ProxmoxFacts())


def on(nodename, *storages, nodes=("pve1", "pve2"), cluster="lab", error=""):
    return Reading(ProxmoxFacts(nodename, cluster, nodes, storages or [VM]), error)


def find(offline=(), on_proxmox=(), **readings):
    return find_agentless(readings, readings.keys() - set(offline), on_proxmox)


def summary(found):
    users = found.using(["a"])
    return [node.name for node in users.certain], len(users.unknown)


@pytest.mark.parametrize(
    ("second", "certain", "unknown"),
    [
        ({}, ["pve2"], 0),
        ({"n2": on("pve2")}, [], 0),
        ({"n2": on("pve2"), "offline": ["n2"]}, [], 0),
        ({"n2": on("pve2", error="down")}, [], 0),
        ({"n2": OLDER}, [], 1),
        ({"n2": OLDER, "on_proxmox": ["n2"]}, [], 1),
        ({"n2": Reading(ProxmoxFacts(), "not allowed to read")}, [], 1),
        ({"pve2": PLAIN}, ["pve2"], 0),
        ({"n2": on("pve2", cluster="other", nodes=["pve2"])}, ["pve2"], 0),
        ({"n2": on("pve2"), "n3": OLDER}, [], 0),
        ({"n2": on("pve2"), "n3": OLDER, "on_proxmox": ["n3"]}, [], 1),
    ],
)
def test_only_the_reported_name_identifies_a_node(second, certain, unknown):
    assert summary(find(n1=on("pve1"), **second)) == (certain, unknown)


def test_an_unnamed_agent_accounts_only_for_the_node_of_its_name():
    assert summary(find(n1=on("pve1", nodes=["pve1", "pve2", "pve9"]), PVE2=OLDER)) == (["pve9"], 1)


def test_outdated_lists_count_only_without_a_current_one():
    outdated = {"nodes": ["pve1", "pve2", "pve9"]}
    assert summary(find(n1=on("pve1"), n2=on("pve2", **outdated), offline=["n2"])) == ([], 0)
    assert summary(find(n1=on("pve1"), n2=on("pve2", **outdated, error="down"))) == ([], 0)
    assert summary(find(n1=on("pve1"), n2=on("pve2", **outdated), offline=["n1", "n2"])) == (["pve9"], 0)
    assert summary(find(n1=on("pve1", nodes=["pve1"], error="down"))) == ([], 1)


@pytest.mark.parametrize(
    ("storage", "result"),
    [
        (SharedStorage("vm", "lvm", ["pve1"], ["a"]), ([], 0)),
        (SharedStorage("vm", "lvm", ["pve2"], ["a"]), (["pve2"], 0)),
        (SharedStorage("vm", "lvm", None, ["b"]), ([], 0)),
        (SharedStorage("vm", "lvm", None, None), ([], 1)),
        (SharedStorage("--delete", "lvm", None, ["a"]), ([], 0)),
    ],
)
def test_the_storage_must_be_for_the_node_and_on_the_lun(storage, result):
    assert summary(find(n1=on("pve1", storage))) == result


def test_a_storage_on_no_lun_does_not_count():
    assert not find(n1=on("pve1", SharedStorage("vm", "lvm", None, []))).using().nodes


@pytest.mark.parametrize(("kind", "luns"), [("lvm", {"b"}), ("iscsi", None)])
def test_one_node_can_know_all_luns_of_a_group_but_not_of_a_target(kind, luns):
    nodes = ["pve1", "pve2", "pve9"]
    found = find(n1=on("pve1", SharedStorage("vm", kind), nodes=nodes), n2=on("pve2", SharedStorage("vm", kind, None, ["b"]), nodes=nodes))
    assert found.nodes[0].storages[0].luns == luns


@pytest.mark.parametrize(
    ("enabled", "step"),
    [
        (None, "run `pvesm set vm --nodes pve1,pve2`"),
        (["pve2", "pve8", "pve9"], "run `pvesm set vm --nodes pve2`"),
        (["pve8", "pve9"], "disable the storage vm"),
    ],
)
def test_the_hint_removes_only_the_nodes_that_are_known_to_have_no_agent(enabled, step):
    found = find(n1=on("pve1", SharedStorage("vm", "lvm", enabled, ["a"]), nodes=["pve1", "pve2", "pve8", "pve9"]), pve2=OLDER)
    assert restriction_hint(found.certain[0].storages) == f"If pve8, pve9 have no access to the SAN, {step} in Proxmox VE"
