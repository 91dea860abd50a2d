"""Lost NVMe namespaces, from one poll of the collector to the next."""

from pathlib import Path

import msgspec
import pytest

from apply.cells.nvme_subsystem import SubsystemDetail
from apply.health.baseline import UNCONFIGURED_RETENTION_HOURS, Acceptance, Baseline
from apply.health.collect import BASELINES
from apply.health.nvme.cells import MAX_LOST
from apply.health.nvme.namespaces import PresentNamespace, expected_paths, find_losses, learn_namespaces
from apply.host.kernel.nvme_records import Controller, Namespace, Subsystem
from store.health.cells import NVME_SUBSYSTEM, Cell
from tests.apply.health.nvme.collector_host import NQN, ONE, TWO, CollectorHost

pytestmark = pytest.mark.anyio


def lost(cell: Cell) -> dict[int, str]:
    return {each["nsid"]: each["wwid"] for each in cell.detail.get("lost_namespaces", ())}


async def test_a_lost_namespace_is_named_across_restarts_until_it_is_accepted() -> None:
    host = CollectorHost(learn_window=600)
    assert (await host.sees({1: "eui.a", 2: "eui.b"})).state == "healthy"
    host.restart()
    cell = await host.sees({1: "eui.a"})
    assert (cell.state, cell.reasons, lost(cell)) == ("failed", ("namespace-lost",), {2: "eui.b"})
    host.accept("eui.b")
    assert (await host.sees({1: "eui.a"})).state == "healthy"
    host.restart()
    assert (await host.sees({1: "eui.a"})).state == "healthy"
    await host.sees({1: "eui.a", 2: "eui.b"})
    assert lost(await host.sees({1: "eui.a"})) == {2: "eui.b"}, "an acceptance does not cover a later loss"
    assert (await host.sees({1: "eui.a", 2: "eui.b"})).state == "healthy"


async def test_a_namespace_is_identified_by_its_wwid() -> None:
    host = CollectorHost()
    await host.sees({1: "eui.a"})
    assert (await host.sees({4: "eui.a", 5: ""})).state == "healthy"
    assert lost(await host.sees({4: "eui.other"})) == {4: "eui.a"}


@pytest.mark.parametrize("nqn", [NQN, "any-name"])
async def test_a_subsystem_that_vanishes_before_its_controllers_are_learned_is_reported(nqn: str) -> None:
    host = CollectorHost(nqn, learn_window=600)
    await host.sees({1: "eui.a"})
    for _ in range(UNCONFIGURED_RETENTION_HOURS + 2):
        host.now += 3600
        cell = await host.sees(None)
    assert (cell.id, cell.state, lost(cell)) == (nqn, "failed", {1: "eui.a"})
    host.accept("eui.a")
    assert await host.sees(None) is None


@pytest.mark.parametrize(
    ("states", "reasons"),
    [
        (("live", "connecting"), ("controller-lost",)),
        (("live", "deleting"), ("paths-not-learned",)),
        (("connecting", "connecting"), ("paths-not-learned",)),
    ],
)
async def test_a_controller_that_is_given_up_in_the_learning_window_stays_lost(states: tuple[str, ...], reasons: tuple[str, ...]) -> None:
    host = CollectorHost(learn_window=600)
    for controllers in [*((ONE, Controller(TWO.name, "nvme:tcp:c>d:4420", "tcp", state)) for state in states), (ONE,), (ONE,), (ONE,)]:
        namespace = Namespace(1, "eui.a", 512, {controller.name: "optimized" for controller in controllers})
        host.subsystems, host.now = (Subsystem(NQN, "M", "S", "1", "numa", controllers, (namespace,)),), host.now + 30
        cells = await host.collector.poll()
    assert [cell.reasons for cell in cells if cell.kind == NVME_SUBSYSTEM] == [reasons]


async def test_a_temporary_acceptance_expires_although_a_permanent_one_follows() -> None:
    host = CollectorHost()
    await host.sees({1: "eui.a", 2: "eui.b"})
    host.accept("eui.a", seconds=100)
    assert lost(await host.sees({})) == {2: "eui.b"}
    host.accept("eui.b")
    assert (await host.sees({})).state == "healthy"
    host.now += 100
    assert lost(await host.sees({})) == {1: "eui.a"}


async def test_a_namespace_that_one_controller_stops_presenting_is_degraded_until_accepted() -> None:
    host = CollectorHost()
    assert (await host.sees({1: "eui.a"}, through=(ONE,))).state == "healthy", "not every array uses all controllers"
    await host.sees({1: "eui.a"})
    cell = await host.sees({1: "eui.a"}, through=(ONE,))
    assert (cell.state, cell.reasons, cell.detail["namespaces"][0]["missing_paths"]) == ("degraded", ("ana-inaccessible",), [TWO.id])
    host.accept(f"eui.a {TWO.id}")
    assert (await host.sees({1: "eui.a"}, through=(ONE,))).state == "healthy"
    assert lost(await host.sees({})) == {1: "eui.a"}


async def test_more_lost_namespaces_than_a_cell_lists_are_counted() -> None:
    host = CollectorHost()
    await host.sees({nsid: f"eui.{nsid}" for nsid in range(1, MAX_LOST + 2)})
    cell = await host.sees({})
    assert (len(lost(cell)), cell.detail["lost_namespace_count"]) == (MAX_LOST, MAX_LOST + 1)
    host.accept(*lost(cell).values())
    assert list(lost(await host.sees({}))) == [MAX_LOST + 1]


async def test_the_released_record_is_read() -> None:
    record = (Path(__file__).parents[3] / "data/golden/namespaces-1/expected.record").read_bytes()
    host = CollectorHost()
    await host.records.change(BASELINES, {f"namespaces/{NQN}": record})
    assert lost(await host.sees({1: "eui.01"})) == {7: "eui.02"}


@pytest.mark.parametrize("seconds", [0, 86400])
async def test_a_path_that_was_given_up_is_expected_again_after_a_minute(seconds: int) -> None:
    host = CollectorHost(learn_window=600)
    for _ in range(3):  # the controllers are learned first
        await host.sees({1: "eui.a"})
        host.now += 600
    host.accept(f"eui.a {TWO.id}", seconds=seconds)
    assert (await host.sees({1: "eui.a"}, through=(ONE,))).state == "healthy"
    await host.sees({1: "eui.a"})
    host.now += 60
    await host.sees({1: "eui.a"})
    assert (await host.sees({1: "eui.a"}, through=(ONE,))).state == "degraded"


async def test_an_acceptance_for_an_unknown_subsystem_changes_nothing() -> None:
    host = CollectorHost()
    host.acceptances["lost-namespaces/nqn.other"] = Acceptance("n1/1", ("eui.a",))
    await host.sees({1: "eui.a"})
    assert lost(await host.sees({})) == {1: "eui.a"}


async def test_a_subsystem_is_not_lost_after_a_boot_without_native_multipath() -> None:
    host = CollectorHost()
    await host.sees({1: "eui.a"})
    host.not_native = frozenset({NQN})
    assert await host.sees(None) is None
    host.not_native = frozenset()
    assert (await host.sees(None)).state == "failed"


def test_only_an_entry_with_an_nsid_makes_a_lost_namespace() -> None:
    assert find_losses(Baseline(("eui.a #1", "eui.b #damaged", "eui.c c1")), {}, ()).namespaces == {"eui.a": 1}


def test_the_paths_through_a_controller_that_is_no_longer_expected_are_given_up() -> None:
    before = Baseline(("eui.a #1", "eui.a c1", "eui.a c2", "eui.gone #2", "eui.gone c2"))
    after = learn_namespaces(before, {"eui.a": PresentNamespace(3, frozenset({"c1", "c2"}))}, ["c1"], 0.0, 0.0)
    assert (after.identities, after.given_up) == (("eui.a #3", "eui.a c1", "eui.gone #2"), ("eui.a c2",))


async def test_accepting_the_controllers_does_not_renew_the_acceptance_of_a_namespace() -> None:
    host = CollectorHost()
    await host.sees({1: "eui.a"})
    host.accept("eui.a")
    host.acceptances[NQN] = Acceptance("n1/controllers", (ONE.id, TWO.id))
    await host.sees({})
    await host.sees({1: "eui.a"})
    assert lost(await host.sees({})) == {1: "eui.a"}
    assert set(await host.records.load(BASELINES)) == {NQN, f"namespaces/{NQN}"}


async def test_a_reported_subsystem_does_not_count_as_omitted() -> None:
    host = CollectorHost()
    await host.sees({1: "eui.a"})
    assert not await host.omits_maps()


def test_the_expected_paths_of_a_namespace_are_its_controllers() -> None:
    assert expected_paths(Baseline(("eui.a #1", "eui.a c1", "eui.b #2"))) == {"eui.a": ("c1",), "eui.b": ()}


@pytest.mark.parametrize(("through", "learn_window", "expected"), [((ONE, TWO), 0, True), ((ONE,), 0, None), ((ONE, TWO), 600, True)])
async def test_a_lost_namespace_is_withdrawn_unless_only_a_lost_controller_had_it(through, learn_window, expected) -> None:
    host = CollectorHost(learn_window=learn_window)
    await host.sees({1: "eui.a"}, through)
    host.subsystems = (Subsystem(NQN, "M", "S", "1", "numa", (TWO,), ()),)
    [cell] = [cell for cell in await host.collector.poll() if cell.kind == NVME_SUBSYSTEM]
    assert [each.get("is_withdrawn") for each in cell.detail["lost_namespaces"]] == [expected]


@pytest.mark.parametrize(("is_accepted", "expected"), [(True, "healthy"), (False, "failed")])
async def test_an_accepted_loss_ends_with_the_next_poll_but_a_return_needs_two(is_accepted, expected) -> None:
    host = CollectorHost()
    await host.sees({1: "eui.a", 2: "eui.b"})
    complete = host.subsystems
    await host.sees({1: "eui.a"})
    if is_accepted:
        host.accept("eui.b")
    else:
        host.subsystems = complete
    assert [cell.state for cell in await host.collector.poll() if cell.kind == NVME_SUBSYSTEM] == [expected]


def test_the_released_mark_of_a_withdrawn_namespace_is_readable() -> None:
    golden = Path(__file__).parents[3] / "data/golden/withdrawn-1/subsystem.cell"
    lost = msgspec.msgpack.decode(golden.read_bytes(), type=Cell).read(SubsystemDetail).lost_namespaces
    assert [each.is_withdrawn for each in lost or ()] == [True, msgspec.UNSET]
