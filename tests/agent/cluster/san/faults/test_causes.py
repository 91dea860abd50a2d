"""The causes of failed paths: the reference scenarios, the cases that look alike, and properties on generated SANs."""

from random import Random

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from agent.cluster.san.faults.causes import CauseKind
from agent.cluster.san.faults.losses import fully_explained
from agent.cluster.san.faults.search import find_causes
from agent.cluster.san.graph import LinkState, San
from agent.cluster.san.paths import PathState
from tests.agent.cluster.san.scenarios import TWO_PATHS, Path, Scenario, scenario, scenarios

FAILED, LOST = PathState.FAILED, PathState.LOST
failing_and_vanishing = pytest.mark.parametrize("down", [FAILED, LOST])


def summary(world: Scenario) -> list[tuple[list[str], int, int]]:
    """Return the titles of the parts, the number of paths, and the fewest paths left for each cause."""
    return [([part.title for part in cause.parts], cause.paths, cause.paths_left) for cause in find_causes(world.san())]


def messages(world: Scenario) -> list[str]:
    return [cause.message for cause in find_causes(world.san())]


def luns(count: int) -> tuple[str, ...]:
    return tuple(f"lun{number:02}" for number in range(count))


@failing_and_vanishing
def test_a_pulled_cable_is_the_host_port(down: PathState) -> None:
    assert messages(scenario().set(down, node="n2", host="h1")) == [
        "All 40 paths through host port h1 of n2 are down (20 LUNs, 1 node). Every LUN still has 2 paths."
    ]


@failing_and_vanishing
def test_a_dead_array_port_is_one_cause(down: PathState) -> None:
    assert messages(scenario().set(down, target="a0")) == [
        "All 60 paths to array port a0 are down (20 LUNs, 3 nodes). Every LUN still has 3 paths."
    ]


@failing_and_vanishing
def test_both_ports_of_a_controller_are_the_controller_only_if_it_is_known(down: PathState) -> None:
    assert summary(scenario().set(down, target=("a0", "b0"))) == [(["controller C0"], 120, 2)]
    assert summary(scenario(controllers=False).set(down, target=("a0", "b0"))) == [(["array port a0"], 60, 2), (["array port b0"], 60, 2)]


@failing_and_vanishing
def test_a_dead_switch_is_the_fabric_with_or_without_a_label(down: PathState) -> None:
    assert summary(scenario().set(down, host="h1")) == [(["fabric A"], 120, 2)]
    assert summary(scenario(fabrics=False).set(down, host="h1")) == [(["the fabric of port a0"], 120, 2)]


@failing_and_vanishing
def test_two_independent_faults_are_two_causes(down: PathState) -> None:
    world = scenario().set(down, node="n1", host="h1").set(down, target="b1")
    assert summary(world) == [(["array port b1"], 60, 1), (["host port h1 of n1"], 40, 1)]
    assert messages(world)[0].endswith("Every LUN still has at least 1 path.")


def test_the_last_path_of_one_node_names_the_node() -> None:
    world = scenario().set(PathState.FAILED, node="n1", host="h1").set(PathState.FAILED, node="n1", target="b1")
    assert [message.rpartition(". ")[2] for message in messages(world)] == ["Every affected LUN still has 1 path on n1."] * 2


@failing_and_vanishing
def test_a_zoning_error_blames_neither_port(down: PathState) -> None:
    assert messages(scenario().set(down, node="n3", target="b0")) == [
        "All 20 paths from host port h2 of n3 to array port b0 are down (20 LUNs, 1 node). Every LUN still has 3 paths."
    ]


@failing_and_vanishing
def test_an_unmapped_lun_blames_no_part(down: PathState) -> None:
    [cause] = find_causes(scenario().set(down, lun="lun07").san(), {"lun07": "vm-07"}.__getitem__)
    assert (cause.id, cause.kind, cause.parts, cause.paths, cause.nodes) == ("lun:lun07", CauseKind.LUN, (), 12, 3)
    assert cause.message == "LUN vm-07 has no path left on 3 nodes (12 paths down). Other LUNs still work through the same ports."


@failing_and_vanishing
def test_with_two_paths_port_controller_and_fabric_look_alike(down: PathState) -> None:
    world = scenario(cabling=TWO_PATHS).set(down, target="a0")
    assert summary(world) == [(["array port a0", "controller C0", "fabric A"], 60, 1)]
    assert "The cause may also be controller C0 or fabric A." in messages(world)[0]
    world.report("n1", "h1", link="down").report("n2", "h1", link="down")
    assert len(summary(world)[0][0]) == 3, "n3 does not report the state of its port"
    assert summary(world.report("n3", "h1", link="down")) == [(["fabric A"], 60, 1)]


def test_without_a_switch_a_host_port_without_link_does_not_clear_the_array_port() -> None:
    world = scenario(1, cabling=TWO_PATHS, fabrics=False).set(FAILED, target="a0").report("n1", "h1", link="down")
    assert summary(world)[0][0][:3] == ["host port h1 of n1", "array port a0", "controller C0"]


def test_paths_that_never_existed_have_no_cause() -> None:
    assert summary(scenario().remove(node="n3", target=("a1", "b1"))) == []


@failing_and_vanishing
def test_one_node_that_did_not_find_a_controller_again(down: PathState) -> None:
    assert messages(scenario().set(down, node="n2", target=("a0", "b0"))) == [
        "All 40 paths from n2 to controller C0 are down (20 LUNs, 1 node). Every LUN still has 2 paths."
    ]


@failing_and_vanishing
def test_a_silent_node_is_no_witness(down: PathState) -> None:
    assert summary(scenario().silence("n3").set(down, node=("n1", "n2"), target="a0")) == [(["array port a0"], 40, 3)]
    assert summary(scenario().silence("n3").set(down, node="n3")) == []


def test_a_partly_labelled_iscsi_array() -> None:
    world = scenario(transport="iscsi", controllers=False, fabrics=False).label("a0", controller="C0")
    assert summary(world.set(FAILED, target="a0")) == [(["array port a0", "controller C0"], 60, 3)]


def test_a_node_in_maintenance_causes_nothing_but_clears_a_part() -> None:
    assert summary(scenario().node("n3", maintenance=True).set(FAILED, node="n3", host="h1")) == []
    world = scenario(2).node("n2", maintenance=True).set(FAILED, node="n1", target="a0")
    assert summary(world)[0][0][0] == "host port h1 of n1 to array port a0"


def test_half_down_links_are_failing_and_keep_their_id_when_they_are_down() -> None:
    world = scenario().set(FAILED, target="a0", node="n1").set(FAILED, target="a0", node="n2", lun=luns(7))
    [early] = find_causes(world.set(FAILED, target="a0", node="n3", lun="lun00").san())
    assert early.message == "Paths to array port a0 are failing: 28 of 60 are down (20 LUNs, 3 nodes). Every LUN still has 3 paths."
    assert (early.kind, len(early.links), len(early.failing_links)) == (CauseKind.FAILING, 1, 2)
    [late] = find_causes(world.set(FAILED, target="a0").san())
    assert (late.id, late.kind) == (early.id, CauseKind.DOWN)


def test_a_lun_that_loses_its_last_path_to_a_failing_link_is_not_blamed() -> None:
    world = scenario(cabling=TWO_PATHS).set(FAILED, target="a0").set(FAILED, target="b1", lun=luns(3))
    causes = find_causes(world.san())
    assert CauseKind.LUN not in {cause.kind for cause in causes}
    assert "3 LUNs have no path left." in causes[0].message


def test_a_single_path_or_a_few_of_one_lun_get_no_cause() -> None:
    assert summary(scenario().set(FAILED, node="n1", lun="lun00", target="a0")) == []
    assert summary(scenario().set(FAILED, lun="lun00", target="a0")) == []
    assert summary(scenario(1, 1).set(FAILED, target="a0")) == [], "even if it is the only path of its link"


def test_a_link_with_one_lun_may_be_an_unmapped_lun() -> None:
    assert "The cause may also be the mapping of LUN lun00." in messages(scenario(luns=1).set(FAILED, target="a0"))[0]


def test_an_unmapped_lun_and_a_dead_port_are_two_causes() -> None:
    assert summary(scenario().set(FAILED, target="a0").set(LOST, lun="lun07")) == [(["array port a0"], 60, 0), ([], 9, 0)]


def test_many_unmapped_luns_share_one_cause() -> None:
    assert [cause.id for cause in find_causes(scenario().set(LOST, lun=luns(2)).san())] == ["lun:lun00", "lun:lun01"]
    assert messages(scenario().set(LOST, lun=luns(5), node="n2")) == [
        "5 LUNs have no path left on n2 (20 paths down). Other LUNs still work through the same ports."
    ]


def test_the_claim_about_every_lun_is_not_made_while_another_has_fewer_paths() -> None:
    world = scenario().set(FAILED, node="n1", host="h1").set(LOST, node="n2", lun="lun03")
    assert messages(world)[1].endswith("Every affected LUN still has 2 paths.")


def test_a_broken_iscsi_session_counts_for_the_array_port_and_for_no_host_port() -> None:
    world = scenario(transport="iscsi").set(FAILED, target="a0")
    for path in world.select(target="a0"):
        path.host = ""
    assert summary(world) == [(["array port a0"], 60, 3)]


def test_a_second_session_keeps_its_link_up() -> None:
    world = scenario(1).set(FAILED, target="a0")
    world.paths += [Path("n1", lun, "h1", "a0") for lun in luns(20)]
    [cause] = find_causes(world.san())
    assert cause.kind is CauseKind.FAILING and not cause.links


def test_paths_of_unknown_origin_belong_to_no_part() -> None:
    world = scenario()
    world.paths += [Path("n1", lun, "", "", FAILED) for lun in luns(20)]
    assert summary(world) == []


def test_an_alternative_of_several_parts_is_listed_but_not_printed() -> None:
    world = scenario(2, cabling=[("h1", "a0"), ("h1", "a1"), ("h2", "b2")], controllers=False).set(FAILED, host="h1")
    world.paths += [Path("n3", "lun00", "h1", "a3")]
    first, second = find_causes(world.label("a3", fabric="A").san())
    assert [first.parts[0].title, second.parts[0].title] == ["host port h1 of n1", "host port h1 of n2"]
    assert [[part.name for part in parts] for parts in first.alternatives] == [["a0", "a1"]]
    assert "may also be" not in first.message


def test_a_lun_with_a_further_fault_is_not_fully_explained() -> None:
    san = scenario().set(FAILED, target="a0").set(FAILED, node="n1", lun="lun00", target="b1").san()
    [cause] = find_causes(san)
    assert "lun00" in cause.affected["n1"]
    assert fully_explained(san, cause.links) == {**cause.affected, "n1": cause.affected["n1"] - {"lun00"}}


@st.composite
def damaged(draw: st.DrawFn) -> Scenario:
    world = draw(scenarios())
    for part in draw(st.lists(st.sampled_from(world.san().parts), max_size=5)):
        world.stop(part, draw(st.sampled_from([FAILED, LOST])))
    for index in draw(st.lists(st.integers(0, len(world.paths) - 1), max_size=3)):
        world.paths[index].state = draw(st.sampled_from(PathState))
    return world.silence("n2") if draw(st.booleans()) else world


@given(damaged())
def test_the_causes_cover_every_down_link_and_no_link_that_is_up(world: Scenario) -> None:
    san = world.san()
    covered = {link for cause in find_causes(san) for link in cause.links}
    down = {link for link, status in san.links.items() if status.state is LinkState.DOWN}
    assert covered <= down
    assert all(san.links[link].paths_down == 1 for link in down - covered), "only a single path has no cause"


@given(scenarios(), st.data())
def test_one_dead_part_is_among_the_names_of_the_one_cause(world: Scenario, data: st.DataObject) -> None:
    part = data.draw(st.sampled_from(world.san().parts))
    world.stop(part)
    paths = sum(path.state is FAILED for path in world.paths)
    assume(paths > 1)
    [cause] = find_causes(world.san())
    assert part in cause.parts and cause.paths == paths and cause.kind is CauseKind.DOWN


@given(damaged(), st.integers())
def test_the_order_of_reports_does_not_matter(world: Scenario, seed: int) -> None:
    san = world.san()
    nodes = list(san.nodes.values())
    Random(seed).shuffle(nodes)
    assert find_causes(San(nodes, dict(reversed(world.labels.items())))) == find_causes(san)


def test_a_path_whose_alua_state_allows_no_io_is_neither_left_nor_dead() -> None:
    world = scenario().set(PathState.FAILED, target="a0").set(PathState.NO_ACCESS, target="a1")
    assert [(cause.paths_left, "lacks_access" in cause.json()) for cause in find_causes(world.san())] == [(2, False)]
    [cause] = find_causes(world.set(PathState.NO_ACCESS, target=("b0", "b1")).san())
    assert cause.json()["lacks_access"]
    assert cause.paths_left and "still has" not in cause.message and "no path left" not in cause.message


@pytest.mark.parametrize(
    ("failed", "without_figures", "brief"),
    [
        ({"target": "a0"}, "All 60 paths to array port a0 are down", "array port a0: 60 paths down"),
        ({"node": "n2", "target": ("a0", "b0")}, "All 40 paths from n2 to controller C0 are down", ""),
    ],
)
def test_a_cause_has_shorter_forms_for_a_subject(failed, without_figures, brief) -> None:
    [cause] = find_causes(scenario().set(FAILED, **failed).san())
    assert cause.message.startswith(f"{cause.summary.text}. ")
    assert (cause.summary.without_figures, cause.summary.brief.text) == (without_figures, brief or without_figures)
