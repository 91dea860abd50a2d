"""The evidence that an array port is independent of another port or of a controller."""

import pytest

from agent.cluster.san.checks.array_doubts import array_doubt
from agent.cluster.san.labels import PortLabel, independence_id
from apply.cells.ports import ArrayPort
from tests.agent.cluster.san.questions import ask, one_node, working
from tests.agent.cluster.san.scenarios import scenario


def test_controller_labels_that_split_a_port_group_count_only_when_confirmed():
    site = scenario(1, 1).describe("a0", "a1", port_groups=[1]).describe("b0", "b1", port_groups=[2])
    verdict = ask(site, "C0")
    assert (verdict.answer, {cause.code for cause in verdict.causes}) == ("unknown", {"labels-contradict"})
    site.confirmed += [contradiction.id for contradiction in site.san().contradictions]
    assert ask(site, "C0").answer == "yes"


def test_the_rule_of_a_family_separates_controllers_whose_array_is_unknown():
    first, second = (ArrayPort(f"fc:500507680140000{unit}", "IBM", "2145", f"500507680100000{unit}") for unit in (1, 2))
    san = one_node(working(("fc:1", first.id)), working(("fc:1", second.id)), ports=[first, second])
    assert san.arrays.of(first.id) != san.arrays.of(second.id) and not san.arrays.are_distinct(first.id, second.id)
    assert array_doubt(san, second.id, san.resolve("node-0001")) is None


@pytest.mark.parametrize(
    ("own", "other", "code"),
    [("C0", "C1", None), ("C0", "C0", "virtual-port"), ("", "", "controller-unknown"), ("C0", "c-0", "controller-unknown")],
)
def test_ports_that_may_be_virtual_need_different_controllers_or_a_statement(own, other, code):
    site = scenario(1, 1).label("a0", controller=own).label("b0", controller=other)
    stopped, port = site.target_id("a0"), site.target_id("b0")
    san = site.san()
    doubt = array_doubt(san, port, san.by_id[stopped])
    assert (doubt and doubt.code) == code
    site.confirmed.append(independence_id([stopped], [port]))
    assert array_doubt(site.san(), port, san.by_id[stopped]) is None


@pytest.mark.parametrize(("controller", "code"), [("node-0002", "virtual-port"), ("left", None)])
def test_a_label_overrides_the_rule_whichever_of_two_ports_is_stopped(controller, code):
    ports = [ArrayPort(f"fc:500507680140000{unit}", "IBM", "2145", f"500507680100000{unit}") for unit in (1, 2)]
    first, second = (port.id for port in ports)
    san = one_node(working(("fc:1", first), ("fc:1", second)), ports=ports, labels={first: PortLabel(controller=controller)})
    doubts = [array_doubt(san, remaining, san.by_id[stopped]) for remaining, stopped in ((first, second), (second, first))]
    assert [doubt and doubt.code for doubt in doubts] == [code, code]


def test_a_portal_of_another_array_is_independent_although_its_controller_has_the_same_name():
    stopped, without_paths = "iscsi:10.0.1.1:3260", "iscsi:10.0.2.1:3260"
    labels = {stopped: PortLabel(controller="left", array="one"), without_paths: PortLabel(controller="left", array="two")}
    san = one_node(working(("iscsi:10.0.1.9", stopped)), labels=labels)
    assert array_doubt(san, without_paths, san.by_id[stopped]) is None
