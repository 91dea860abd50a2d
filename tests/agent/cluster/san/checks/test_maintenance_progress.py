"""The states of a part in maintenance, and the LUNs whose last paths lead through such parts."""

from agent.cluster.san.checks.last_paths import find_last_paths
from agent.cluster.san.checks.maintenance_progress import Phase, Restart, Window, advance, with_return_time
from agent.cluster.san.graph import San
from agent.cluster.san.paths import InUse, PathState
from tests.agent.cluster.san.questions import one_node, working
from tests.agent.cluster.san.scenarios import Scenario, scenario
from tests.agent.cluster.san.unlisted_paths import truncated, with_disk

C0, C1, FAILED = ("a0", "b0"), ("a1", "b1"), PathState.FAILED
WINDOW = Window("controller:C0", 100)


def after(*sites: Scenario) -> dict[Window, Restart]:
    restarts: dict[Window, Restart] = {}
    for san in map(Scenario.san, sites):
        restarts = advance(restarts, san, {WINDOW: san.resolve("C0")})
    return restarts


def test_only_an_outage_of_the_whole_part_counts() -> None:
    assert after(scenario().set(FAILED, target=C0))[WINDOW].phase is Phase.DOWN
    assert after(scenario().set(FAILED, target=C0).silence("n3"), scenario())[WINDOW].phase is Phase.RETURNED
    assert after(scenario().set(FAILED, target="a0"), scenario().set(FAILED, target="b0"), scenario())[WINDOW].phase is Phase.WAITING


def test_peers_that_become_reachable_are_no_return() -> None:
    alone = scenario().set(FAILED, node="n1", target=C0).silence("n2").silence("n3")
    assert after(alone, scenario().set(FAILED, node="n1", target=C0))[WINDOW].phase is not Phase.RETURNED


def test_a_return_follows_a_new_name_but_not_a_new_maintenance() -> None:
    returned, san = after(scenario().set(FAILED, target=C0), scenario()), scenario().san()

    def phase(window: Window, part: str) -> Phase:
        return advance(returned, san, {window: san.resolve(part)}, [WINDOW])[window].phase

    assert phase(Window("controller:left", 100), "C0") is Phase.RETURNED
    assert phase(Window("controller:C0", 200), "C0") is phase(Window("controller:C1", 100), "C1") is Phase.WAITING
    assert advance(returned, San(()), {WINDOW: None}) == returned


def endangered(san: San, *parts: str) -> list[str]:
    return [item.node for item in find_last_paths(san, [*map(san.resolve, parts)])]


def test_last_paths_through_one_or_several_parts() -> None:
    assert endangered(scenario().san(), "C0", "A") == []
    assert endangered(scenario().san(), "C0", "C1") == ["n1", "n2", "n3"]
    assert endangered(scenario().set(FAILED, node="n2", target="b1").san(), "C0", "A") == ["n2"]
    assert endangered(with_disk(scenario()), "C0") == ["n2"]


def test_unused_unlisted_and_standby_paths_and_a_whole_array_raise_no_error() -> None:
    site = scenario().set(FAILED, target=C1)
    assert endangered(truncated(site), "C0") == endangered(site.san(), "array@a0") == []
    site.in_use = InUse.NO
    assert endangered(site.san(), "C0") == endangered(scenario().set(PathState.STANDBY, target=C1).san(), "C0") == []
    assert endangered(scenario().remove(target=C1).san(), "C0") == []


def test_only_current_paths_of_members_can_be_last_paths() -> None:
    assert endangered(scenario().silence("n1").node("n2", left=True).san(), "C0", "C1") == ["n3"]
    for known, nodes in ((True, ["n1"]), (False, [])):
        assert endangered(one_node(working(("fc:1", "fc:a"), ("fc:2", "fc:b"), known=known)), "n1/fc:1", "n1/fc:2") == nodes


def test_a_disk_without_a_map_has_a_last_path_only_if_its_use_is_confirmed() -> None:
    assert endangered(with_disk(scenario(), in_use=InUse.UNKNOWN), "C0") == []


def test_the_only_host_port_to_an_array_is_no_planned_outage_of_the_array() -> None:
    assert endangered(scenario(nodes=1).remove(host="h2").san(), "n1/h1") == ["n1"]


def test_a_second_outage_does_not_undo_a_return() -> None:
    down = scenario().set(FAILED, target=C0)
    assert after(down, scenario(), down)[WINDOW].phase is Phase.RETURNED


def test_the_time_of_a_return_is_set_once_and_is_never_in_the_future() -> None:
    assert with_return_time(Restart(Phase.DOWN), 500) == Restart(Phase.DOWN)
    returned = with_return_time(Restart(Phase.RETURNED), 500)
    assert [with_return_time(returned, now).returned_at for now in (600, 400)] == [500, 400]
