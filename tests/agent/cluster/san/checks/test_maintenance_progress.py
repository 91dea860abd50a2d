"""The states of a part in maintenance, and the LUNs whose last paths lead through such parts."""

from agent.cluster.san.checks.last_paths import find_last_paths
from agent.cluster.san.checks.maintenance_progress import Phase, Restart, Window, advance
from agent.cluster.san.graph import San
from agent.cluster.san.paths import InUse, PathState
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
