"""No other LUN can clear the ports of an array that has only one. Its failure is still not one of several parts."""

import pytest

from agent.cluster.san.faults.search import find_causes
from agent.cluster.san.paths import PathState
from tests.agent.cluster.san.scenarios import Path, scenario

PORTS = (("h1", "a2"), ("h1", "a3"), ("h2", "b2"), ("h2", "b3"))


def with_second_array():
    world = scenario()
    world.paths += [Path(node, "only", host, target) for node in ("n1", "n2", "n3") for host, target in PORTS]
    for _, target in PORTS:
        world.label(target, controller=f"D{target[1]}")
    return world


@pytest.mark.parametrize("down", [PathState.FAILED, PathState.LOST])
def test_a_lun_that_two_of_three_nodes_lose_is_not_four_causes(down):
    assert find_causes(with_second_array().set(down, lun="only", node=("n1", "n2")).san()) == []


def test_a_single_part_and_parts_that_leave_a_path_stay_causes():
    assert len(find_causes(with_second_array().set(PathState.FAILED, lun="only").san())) == 1
    assert len(find_causes(with_second_array().set(PathState.FAILED, target=("a2", "b3")).san())) == 2


def test_host_ports_that_report_no_link_stay_causes():
    world = with_second_array()
    world.paths = world.select(lun="only")
    for node in ("n1", "n2"):
        world.set(PathState.FAILED, node=node).report(node, "h1", link="down").report(node, "h2", link="down")
    assert [cause.id for cause in find_causes(world.san())] == ["host:n1", "host:n2"]
