"""The parts that a node of Proxmox VE without an agent could use."""

import pytest

from agent.cluster.san.labels import PortLabel
from apply.cells.ports import ArrayPort
from apply.config.agentless_nodes import AgentlessNode, AgentlessNodes, StorageUse
from tests.agent.cluster.san.questions import ask, one_node, working
from tests.agent.cluster.san.scenarios import scenario

FC, IP = ("fc:0x5001", "fc:0x5002"), ("iscsi:10.0.1.1:3260", "iscsi:10.0.2.1:3260")


def nodes(*names, luns=None, agents=()):
    use = StorageUse("vm", None if luns is None else frozenset(luns), names, ("n1",))
    return AgentlessNodes([AgentlessNode(name, (use,), agents) for name in names])


def is_named(verdict):
    return any("pve9" in reason for reason in verdict.reasons)


def test_the_node_may_use_any_part_except_those_of_other_hosts():
    site = scenario().report("n1", "h1").report("n1", "h2")
    agentless = nodes("pve9", luns=site.san().nodes["n1"].groups[0].luns)
    answers = [ask(site, part, agentless=agentless).answer for part in ("a0", "C0", "A", "n1/h1")]
    assert answers == ["unknown", "unknown", "unknown", "yes"]
    assert ask(site, "C0", "C1", agentless=agentless).answer == "no"


@pytest.mark.parametrize(
    ("second_array", "luns", "ignored", "named"),
    [
        ("two", ["lun0"], [], True),
        ("two", ["lun0"], ["lun0"], False),
        ("two", ["lun1"], [], False),
        ("one", ["lun1"], [], True),
        ("", ["lun1"], [], True),
        ("two", ["without-paths"], [], True),
        ("two", None, [], True),
    ],
)
def test_only_a_proven_other_array_is_unrelated(second_array, luns, ignored, named):
    labels = dict.fromkeys(FC, PortLabel(array="one")) | dict.fromkeys(IP, PortLabel(array=second_array))
    san = one_node(*(working(*((f"{port}h", port) for port in ports)) for ports in (FC, IP)), labels=labels)
    assert is_named(ask(san, FC[0], agentless=nodes("pve9", luns=luns), ignored_luns=frozenset(ignored))) is named


@pytest.mark.parametrize(("other_port", "named"), [("fc:0x6001", True), (IP[0], False)])
def test_a_fabric_may_lead_to_any_array_of_its_medium(other_port, named):
    labels = {FC[0]: PortLabel(array="one", fabric="A"), other_port: PortLabel(array="two", fabric="B")}
    san = one_node(working(("fc:0x1", FC[0])), working((f"{other_port}h", other_port)), labels=labels)
    assert is_named(ask(san, "A", agentless=nodes("pve9", luns=["lun1"]))) is named


def test_an_unnamed_agent_can_account_for_one_node_only():
    verdict = ask(scenario(), "C0", agentless=nodes("pve9", agents=("n2",)))
    assert verdict.answer == "yes" and any("pve9" in omission.message for omission in verdict.not_checked)
    assert ask(scenario(), "C0", agentless=nodes("pve8", "pve9", agents=("n2",))).answer == "unknown"
    assert ask(scenario(), "C0", agentless=nodes("pve8", "pve9", agents=("n2",)), ignored_nodes=["pve8"]).answer == "yes"


def test_a_storage_on_unknown_luns_does_not_use_the_port_of_another_host():
    site = scenario(1, 1).report("n1", "h1").report("n1", "h2")
    assert [ask(site, part, agentless=nodes("pve9")).answer for part in ("n1/h1", "C0")] == ["yes", "unknown"]


def test_a_path_to_an_unknown_port_may_lead_to_any_array_whatever_its_node_reports():
    ports = [ArrayPort(FC[0], "PURE", "FlashArray"), ArrayPort("", "NETAPP", "LUN")]
    san = one_node(working(("fc:0x1", FC[0])), working(("fc:0x2", "")), ports=ports)
    assert is_named(ask(san, FC[0], agentless=nodes("pve9", luns=["lun1"])))


@pytest.mark.parametrize(("agents", "is_offered"), [((), True), (("n2",), False)])
def test_restricting_a_storage_is_offered_only_if_the_node_is_known_to_have_no_agent(agents, is_offered):
    verdict = ask(scenario(1, 1), "C0", agentless=nodes("pve8", "pve9", agents=agents))
    assert ["pvesm set vm --nodes n1" in reason for reason in verdict.reasons] == [is_offered] * 2
