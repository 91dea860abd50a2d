"""Two faults that share links: which parts the causes name, and which of them has the outage."""

import pytest
from msgspec.structs import replace

from agent.cluster.san.faults.causes import Cause
from agent.cluster.san.faults.charges import Charges
from agent.cluster.san.faults.search import find_causes
from agent.cluster.san.graph import San
from agent.cluster.san.paths import Group, InUse, LinkTimes, LunAccess, PathState, Pattern, SanPath
from tests.agent.cluster.san.scenarios import scenario

NODES = ("n1", "n2", "n3")
PARTS = {
    "C0": {"target": ("a0", "b0")},
    "C1": {"target": ("a1", "b1")},
    "array": {},
    "A": {"host": "h1"},
    "B": {"host": "h2"},
    "n2": {"node": "n2"},
    "n2/h1": {"node": "n2", "host": "h1"},
    "n2/h2": {"node": "n2", "host": "h2"},
    "n2>b1": {"node": "n2", "target": "b1"},
    **{port: {"target": port} for port in ("a0", "a1", "b0", "b1")},
}
TAKE_LINKS = ("A", "B", "n2", "n2/h1", "n2/h2")


def failed(*steps: str, has_times: bool = True, has_link_states: bool = True):
    """Return a SAN in which the parts of each step have failed together, 100 seconds apart. With `~`, the host ports keep their links."""
    world, unplugged, ages = scenario(luns=3), set(), {node: {} for node in NODES}
    for number, step in enumerate(steps):
        for name in step.split():
            for path in world.select(**PARTS[name.removeprefix("~")]):
                path.state = PathState.FAILED
                ages[path.node].setdefault((world.host_id(path.node, path.host), world.target_id(path.target)), 900 - 100 * number)
                unplugged.update([(path.node, path.host)] if name in TAKE_LINKS else [])
    for node in NODES:
        world.node(node, link_times=LinkTimes(ages[node], 5000, 10_000) if has_times else LinkTimes())
        for host in ("h1", "h2") if has_link_states else ():
            world.report(node, host, link="down" if (node, host) in unplugged else "up")
    return world


def causes(world, *planned: str) -> list[Cause]:
    san = world.san()
    return find_causes(san, in_maintenance=[san.resolve(name) for name in planned])


def short(part) -> str:
    return {"array": "array", "link": "n2>b1", "host-port": f"{part.node}/{part.name}"}.get(part.kind, part.name)


def named(world, *planned: str) -> dict[str, list[str]]:
    """Return the first part of each cause, with its alternatives."""
    return {short(cause.parts[0]): [" ".join(map(short, parts)) for parts in cause.alternatives] for cause in causes(world, *planned)}


def with_outage(world, *planned: str) -> dict[str, list[str]]:
    """Return the causes that are charged with an outage, with its nodes."""
    nodes = {
        short(cause.parts[0]): {share.node for share in cause.remainder.shares if not share.paths} for cause in causes(world, *planned)
    }
    return {name: sorted(of_cause) for name, of_cause in nodes.items() if of_cause}


@pytest.mark.parametrize(
    ("steps", "planned", "expected"),
    [
        (("C0", "b1"), "C0", {"C0": [], "b1": ["B"]}),
        (("b1", "C0"), "C0", {"C0": [], "b1": []}),
        (("C0 b1",), "C0", {"C0": ["a0 B"], "b1": ["B"]}),
        (("B", "C0"), "C0", {"B": [], "a0": ["C0"]}),
        (("C0", "B"), "C0", {"B": [], "C0": []}),
        (("~B", "C0"), "C0", {"B": ["b0 b1"], "a0": ["C0"]}),
        (("a0", "B"), "B", {"B": [], "a0": []}),
        (("a0 B",), "B", {"B": [], "C0": ["a0"]}),
        (("A", "n2/h2"), "A", {"A": [], "n2/h2": []}),
        (("A n2/h2",), "A", {"A": [], "n2/h2": []}),
        (("n2", "A"), "A", {"A": [], "n2": ["n2/h2"]}),
        (("n2/h1 ~B",), "n2/h1", {"B": ["b0 b1"], "n2/h1": []}),
        (("n2>b1", "C0"), "C0", {"C0": [], "n2>b1": []}),
        (("C0", "n2/h2"), "C0", {"C0": [], "n2/h2": []}),
        (("A", "B"), "A", {"A": [], "B": []}),
        (("A", "array"), "A", {"A": [], "array": ["B"]}),
        (("array", "n2/h1"), "n2/h1", {"array": [], "n2/h1": []}),
        (("~A", "n2/h1"), "n2/h1", {"A": [], "n2/h1": []}),
        (("a0", "b0", "b1"), "C0", {"C0": [], "b1": ["B"]}),
    ],
)
def test_the_parts_that_are_named_do_not_depend_on_a_maintenance(steps, planned, expected) -> None:
    assert named(failed(*steps)) == expected
    assert named(failed(*steps), planned) == expected


def test_of_two_suspects_that_could_be_narrower_one_keeps_the_shared_links() -> None:
    world = failed("a0", "b1", "b0")
    assert named(world).keys() == {"C0", "b1"}
    assert sum(cause.paths for cause in causes(world)) == len(world.select(target=("a0", "b0", "b1")))


@pytest.mark.parametrize("has_link_states", [False, True])
def test_without_times_a_fabric_needs_evidence_and_a_maintenance_explains_its_links(has_link_states: bool) -> None:
    assert named(failed("C0", "b1", has_times=False, has_link_states=has_link_states), "C0")["b1"] == ["B"]
    assert named(failed("C0", "B", has_times=False), "C0").keys() == {"C0", "B"}
    for planned in ("B", "a0"):
        assert named(failed("a0", "B", has_times=False), planned) == {"B": [], "a0": ["C0"]}


@pytest.mark.parametrize("older", [("n3",), ("n1", "n2"), NODES])
@pytest.mark.parametrize("steps", [("C0", "b1"), ("b1", "C0")])
def test_a_port_beside_a_maintenance_keeps_its_id_while_some_nodes_report_no_times(steps, older) -> None:
    world = failed(*steps)
    for node in older:
        world.node(node, link_times=LinkTimes())
    assert named(world, "C0").keys() == {"C0", "b1"}
    assert [cause.id for cause in causes(world, "C0")] == [cause.id for cause in causes(failed(*steps))]


def test_a_node_with_a_wrong_clock_is_not_blamed_as_a_whole_while_one_port_has_a_link() -> None:
    world = failed("n2/h1 ~B")
    world.node("n2", link_times=world.node_fields["n2"]["link_times"]._replace(latest=0))
    assert named(world).keys() == {"B", "n2/h1"}


def test_a_host_port_of_unknown_state_is_not_narrowed_to_a_connection() -> None:
    assert named(failed("C0", "n2/h2", has_link_states=False)).keys() == {"C0", "n2/h2"}


@pytest.mark.parametrize(("planned", "other"), [("a0", "b0"), ("a0", "a1"), ("C0", "C1"), ("n2/h1", "n2/h2")])
def test_a_part_in_maintenance_is_separated_from_the_wider_part_that_contains_it(planned: str, other: str) -> None:
    assert len(named(failed(planned, other))) == 1
    for steps in ((planned, other), (other, planned)):
        assert named(failed(*steps), planned).keys() == {planned, other}


@pytest.mark.parametrize("fabric", ["B", "~B"])
def test_a_port_in_maintenance_and_the_other_fabric_are_no_failed_controller(fabric: str) -> None:
    for steps in ((f"a0 {fabric}",), ("a0", fabric), (fabric, "a0")):
        assert named(failed(*steps), "a0").keys() == {"a0", "B"}
    assert "C0" in named(failed("C0", fabric), "a0"), "the maintenance of a port hides no failure of its controller"


def test_a_link_beside_a_fabric_without_links_is_not_widened_to_its_controller() -> None:
    for steps in (("A n2>b1",), ("A", "n2>b1"), ("n2>b1", "A")):
        assert named(failed(*steps)).keys() == {"A", "n2>b1"}


def test_a_wider_part_that_really_fails_is_not_split_by_a_maintenance() -> None:
    assert named(failed("C0"), "a0").keys() == {"C0"}
    assert named(failed("~A"), "a0").keys() == {"A"}
    assert named(failed("a0", "A"), "a0").keys() == {"A"}


def test_a_part_in_maintenance_that_still_works_explains_nothing() -> None:
    assert named(failed("a0", "a1"), "C0").keys() == {"A"}


def test_a_port_that_is_cabled_directly_loses_its_link_with_the_controller() -> None:
    world = scenario(luns=3, cabling=[("h1", "a0"), ("h2", "b1")], fabrics=False)
    for path in world.paths:
        path.target += path.node[1]
    world.label_all(fabrics=False)
    for node in NODES:
        world.label(f"a0{node[1]}", fabric=node).set(PathState.FAILED, node=node, host="h1").report(node, "h1", link="down")
    assert named(world).keys() == {"C0"}


def test_only_a_part_whose_repair_would_give_a_path_has_the_outage() -> None:
    assert with_outage(failed("a0", "n2")) == {"n2": ["n2"]}
    assert with_outage(failed("A", "n2/h2")) == {"A": ["n2"], "n2/h2": ["n2"]}
    port = next(cause for cause in causes(failed("a0", "n2")) if cause.parts[0].name == "a0")
    assert (port.own.luns.keys(), port.own.paths_left, port.charged_to_others.keys()) == ({"n1", "n3"}, 3, {"n2"})


def test_if_no_single_repair_helps_one_cause_has_the_outage() -> None:
    assert with_outage(failed("n2", "array")) == {"array": list(NODES)}
    assert all(cause.message == cause.message.strip() for cause in causes(failed("n2", "array")))


def test_a_real_failure_is_charged_before_a_planned_one() -> None:
    assert with_outage(failed("A", "n2/h2"), "A") == {"n2/h2": ["n2"]}
    assert with_outage(failed("C0", "C1"), "C0") == {"C1": list(NODES)}
    assert with_outage(failed("n2", "array"), "array@a0") == {"array": ["n1", "n3"], "n2": ["n2"]}
    assert with_outage(failed("a0", "n2"), "n2/h1", "n2/h2") == {"n2": ["n2"]}, "the repair of the port would not help"
    assert [cause.is_blameless for cause in causes(failed("C0", "C1"), "C0") if cause.parts[0].name == "C0"] == [True]


def test_a_failed_path_without_a_cause_is_a_real_failure() -> None:
    world = failed("C0", "C1")
    planned = next(cause for cause in causes(world, "C0") if cause.parts[0].name == "C0")
    assert planned.id not in Charges([planned], planned.parts).charged(link for link in world.san().links if link.node == "n1")


def test_a_disk_without_a_map_behind_two_failed_parts_is_charged_once() -> None:
    world = failed("a0", "n2/h1")
    san = world.san()
    path = SanPath(world.host_id("n2", "h1"), world.target_id("a0"), PathState.WORKING)
    raw = Group(Pattern((path,), InUse.YES, attachment=LunAccess.DIRECT), frozenset({"raw"}))
    nodes = [replace(node, groups=(*node.groups, raw)) if node.name == "n2" else node for node in san.nodes.values()]
    found = find_causes(San(nodes, san.labels))
    assert sorted(len((cause.own or cause).direct) for cause in found) == [0, 1]


def test_a_part_knows_when_other_causes_have_all_its_outages() -> None:
    assert {short(cause.parts[0]): cause.remainder.is_charged_to_others for cause in causes(failed("n2", "array"))} == {
        "array": False,
        "n2": True,
    }
