"""Sick paths are traced to a common part like failed ones."""

from hypothesis import assume, given
from hypothesis import strategies as st

from agent.cluster.san.faults.causes import CauseKind
from agent.cluster.san.faults.search import find_causes
from agent.cluster.san.paths import PathState
from tests.agent.cluster.san.scenarios import TWO_PATHS, Scenario, scenario, scenarios

SICK = PathState.SICK


def messages(world: Scenario) -> list[str]:
    return [cause.message for cause in find_causes(world.san())]


def test_an_array_port_is_named_although_only_the_busy_luns_show_it() -> None:
    assert messages(scenario().set(SICK, target="a0", lun=("lun00", "lun01"))) == [
        "6 paths to array port a0 are slow or have errors (2 LUNs, 3 nodes). They are still in use."
    ]


def test_parts_that_look_alike_are_all_named() -> None:
    (message,) = messages(scenario(cabling=TWO_PATHS).set(SICK, target="a0"))
    assert "array port a0" in message and "controller C0" in message and "fabric A" in message


def test_a_single_path_and_a_node_that_does_not_count_get_no_cause() -> None:
    assert messages(scenario().set(SICK, node="n1", target="a0", lun="lun00")) == []
    assert messages(scenario().set(SICK, node="n2", host="h1").silence("n2")) == []
    assert messages(scenario().set(SICK, node="n2", host="h1").node("n2", maintenance=True)) == []


def test_a_sick_part_is_a_separate_cause_after_a_failed_one() -> None:
    causes = find_causes(scenario().set(SICK, node="n2", host="h1").set(PathState.FAILED, target="b1").san())
    assert [(cause.kind, cause.parts[0].title, cause.paths) for cause in causes] == [
        (CauseKind.DOWN, "array port b1", 60),
        (CauseKind.SICK, "host port h1 of n2", 40),
    ]


@given(scenarios(), st.data())
def test_one_sick_part_gives_one_cause_with_exactly_its_links(world: Scenario, data: st.DataObject) -> None:
    san = world.san()
    part = data.draw(st.sampled_from(san.parts))
    paths = sum(san.links[link].paths for link in part.links)
    assume(paths > 1)
    (cause,) = find_causes(world.stop(part, SICK).san())
    assert (cause.kind, cause.sick_links, cause.paths, cause.links) == (CauseKind.SICK, part.links, paths, frozenset())
    assert part.id in [named.id for named in cause.parts]
