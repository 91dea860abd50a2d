"""The audit on the pure model: which parts are single points of failure, and which of them set a node apart from its peers."""

import json
import pathlib
from copy import deepcopy

from hypothesis import given
from msgspec.structs import replace

from agent.cluster.san.graph import San
from agent.cluster.san.parts import NAMED_KINDS, PartKind
from agent.cluster.san.paths import Group, PathState, Pattern, SanNode, SanPath
from agent.cluster.san.patterns import map_pattern
from agent.features.audit.san.weaknesses import audit
from apply.cells.ports import ArrayPort, HostPort, PortFacts
from store.health.cells import MULTIPATH_MAP, Cell
from tests.agent.cluster.san.scenarios import Path, Scenario, scenario, scenarios

C1 = ("a1", "b1")


def summary(site: Scenario) -> list[tuple[list[str], tuple[str, ...], bool, tuple[str, ...]]]:
    return [([part.name for part in item.parts], item.nodes, item.is_warning, item.unlike_peers) for item in audit(site.san()).weaknesses]


def test_failed_paths_are_no_weakness_of_the_design() -> None:
    assert summary(scenario()) == []
    assert summary(scenario().set(PathState.LOST, node="n2", target=C1).set(PathState.FAILED, host="h1")) == []


def test_a_node_that_depends_on_one_controller() -> None:
    site = scenario().remove(node="n3", target=C1)
    assert summary(site) == [(["C0"], ("n3",), True, ("n3",))]
    [weakness] = audit(site.san()).weaknesses
    assert weakness.message == "n3 depends on controller C0 for 20 LUNs, while other nodes have an alternative"
    assert audit(deepcopy(site).remove(lun="lun00").silence("n1").san()).weaknesses[0].id == weakness.id
    assert audit(site.remove(node="n2", target=C1).san()).weaknesses[0].id != weakness.id


def test_a_path_that_was_dropped_before_it_was_learned_is_no_weakness() -> None:
    assert map_pattern(Cell(MULTIPATH_MAP, "a", "degraded", ("single-path", "path-reassigned"), {})).lacks_dropped
    assert map_pattern(Cell(MULTIPATH_MAP, "a", "degraded", ("path-left-out", "single-path"), {})).lacks_dropped
    assert map_pattern(Cell(MULTIPATH_MAP, "a", "unexpected", (), {"paths_arriving": True})).lacks_dropped
    *others, node = scenario().remove(node="n3", target=C1).san().nodes.values()
    node = replace(node, groups=tuple(Group(pattern._replace(lacks_dropped=True), luns) for pattern, luns in node.groups))
    result = audit(San([*others, node]))
    assert result.weaknesses == () and "LUNs with a path device outside their map on n3" in result.not_checked


def test_parts_with_the_same_cost_are_one_finding() -> None:
    assert summary(scenario().remove(node="n3", host="h2")) == [(["h1", "A"], ("n3",), True, ("n3",))]


def test_a_weakness_that_all_nodes_share_is_information() -> None:
    assert summary(scenario().remove(target=C1)) == [(["C0"], ("n1", "n2", "n3"), False, ())]
    assert summary(scenario().remove(lun="lun03", target=C1)) == [(["C0"], ("n1", "n2", "n3"), False, ())]
    one_each = scenario(nodes=2).remove(node="n1", target=C1).remove(node="n2", target=("a0", "b0"))
    assert [entry[2:] for entry in summary(one_each)] == [(False, ())] * 2


def test_luns_of_one_node_are_compared_with_the_same_array() -> None:
    site = scenario().remove(node="n3")
    site.paths += [Path("n3", "own", "h1", "a0"), Path("n3", "own", "h2", "b0")]
    assert summary(site) == [(["C0"], ("n3",), True, ("n3",))]


def test_a_boot_lun_with_the_same_weakness_on_every_node_is_information() -> None:
    site = scenario()
    site.paths += [Path(node, f"boot-{node}", *ends) for node in ("n1", "n2", "n3") for ends in (("h1", "a0"), ("h2", "b0"))]
    assert summary(site) == [(["C0"], ("n1", "n2", "n3"), False, ())]
    site.paths.append(Path("n1", "boot-n1", "h2", "b1"))
    assert summary(site) == [(["C0"], ("n2", "n3"), True, ("n2", "n3"))]


def test_one_card_is_information() -> None:
    site = scenario().report("n1", "h1", adapter="x").report("n1", "h2", adapter="x").report("n2", "h1", adapter="x")
    assert summary(site.report("n2", "h2", adapter="y")) == [(["x"], ("n1",), False, ())]


def test_unknown_controllers_are_not_checked() -> None:
    site = scenario(controllers=False).label("a0", controller="C0").remove(node="n3", target=C1)
    assert summary(site) == [] and "the controller is unknown for a1, b0, b1" in audit(site.san()).not_checked[0]
    assert not any("controller" in text for text in audit(site.label_all().san()).not_checked)


def test_one_priority_while_the_peers_have_two() -> None:
    def unlike(*third: tuple[int, int], state: PathState = PathState.WORKING) -> list[tuple[str, ...]]:
        nodes = []
        for name, ends in {"n1": [(1, 50), (2, 10)], "n2": [(1, 50), (2, 10)], "n3": third}.items():
            states = [PathState.WORKING, state if name == "n3" else PathState.WORKING]
            paths = [SanPath(f"fc:{name}{n}", f"fc:{port}", states[n], priority) for n, (port, priority) in enumerate(ends)]
            nodes.append(SanNode(name, (Group(Pattern(tuple(paths)), frozenset({"lun"})),)))
        return [item.unlike_peers for item in audit(San(nodes)).weaknesses]

    assert unlike((1, 50), (3, 50)) == [("n3",)]
    assert unlike((1, 50), (3, 10)) == []
    assert unlike((1, 50), (2, 50)) == []  # the peers' ports, seen during a failover
    assert unlike((1, 50), (3, 0), state=PathState.FAILED) == []


def test_a_stored_acceptance_applies_until_the_weakness_grows() -> None:
    stored = json.loads((pathlib.Path(__file__).parents[4] / "data/golden/audit-1/accepted.json").read_text())
    site = scenario(cabling=[(host, target) for host in ("h1", "h2") for target in ("a0", "b0", *C1)], fabrics=False)
    before, after = (
        next(item for item in audit(site.remove(node="n3", target=ports).san()).weaknesses if item.unlike_peers) for ports in (C1, "b0")
    )
    assert before.id == after.id and (before.accepted_reason(stored), after.accepted_reason(stored)) == ("test node", None)
    assert after.accepted_reason({key: {"reason": "earlier version"} for key in stored}) == "earlier version"


def test_labels_that_contradict_the_port_groups_hide_no_weakness() -> None:
    site = scenario().remove(node="n2", target=C1).label("b0", controller="typo")
    facts = PortFacts((), [ArrayPort(site.target_id(name), "ACME", "DISK", "", [int(name[1])]) for name in ("a0", "b0", *C1)])
    nodes = [replace(node, ports=facts) for node in site.san().nodes.values()]
    san = San(nodes, site.labels)
    dependence, labels = audit(san).weaknesses
    assert dependence.unlike_peers == ("n2",) and "depends on one controller" in dependence.message
    assert labels.is_warning and "san confirm labels" in labels.remedy
    assert audit(San(nodes, site.labels, confirmed=[san.contradictions[0].id])).weaknesses == ()


def test_an_acceptance_survives_the_discovery_of_a_sas_adapter() -> None:
    group = Group(Pattern(tuple(SanPath("sas:h", f"sas:{port}", PathState.WORKING) for port in "ab")), frozenset({"lun"}))
    [before] = audit(San([SanNode("n1", (group,))])).weaknesses
    [after] = audit(San([SanNode("n1", (group,), ports=PortFacts([HostPort("sas:h", adapter="0000:02:00")]))])).weaknesses
    assert after.accepted_reason({before.keys[0]: {"reason": "one card"}}) == "one card"


@given(scenarios())
def test_the_audit_lists_exactly_the_parts_whose_loss_costs_a_lun(site: Scenario) -> None:
    san = site.san()
    listed = {part.id: item for item in audit(san).weaknesses for part in item.parts}
    for part in (part for part in san.parts if part.kind in NAMED_KINDS - {PartKind.ARRAY}):
        paths = deepcopy(site).stop(part).paths
        lost = {(path.node, path.lun) for path in paths} - {(path.node, path.lun) for path in paths if path.state is PathState.WORKING}
        reported = (set(listed[part.id].nodes), listed[part.id].luns) if part.id in listed else (set(), set())
        assert reported == ({node for node, _ in lost}, {lun for _, lun in lost})
