"""The proof that two nodes have one file system mounted, with reports that arrive late."""

from itertools import count

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from agent.cluster.view.reported_cells import GivenCells
from agent.features.audit.acceptances.remainders import acceptance_key, has_mount_ended, is_accepted, remainder_acceptance
from agent.features.audit.model.mount_remainders import ended_writers, proven_co_writers, remainders, with_co_writers
from agent.features.audit.model.rival_mounts import Compared, MountReports, Peers, after_reading, double_mounts
from apply.cells.audit.current_mounts import CurrentMount, CurrentMountFacts
from apply.cells.audit.facts import facts_cell

NODES = ("n1", "n2")


class World:
    """Two nodes. `reports` are the cells that have been delivered, and `overlaps` the pairs of mounts that really existed together."""

    def __init__(self):
        self.numbers = count(1)
        self.kernel, self.state, self.reports = ({node: [] for node in NODES} for _ in range(3))
        self.fresh, self.overlaps = set(NODES), set()
        self.ended = {node: [] for node in NODES}
        self.older = set()

    def mount(self, node, *, read_only=False):
        number = str(next(self.numbers))
        self.kernel[node] = [CurrentMount([("36001", "")], f"/{number}", read_only, number, instance=number)]
        self.overlaps.add(tuple(mount.target for name in NODES for mount in self.kernel[name]))

    def remount(self, node, *, read_only):
        self.kernel[node] = [replace(mount, read_only=read_only, identity=str(next(self.numbers))) for mount in self.kernel[node]]

    def unmount(self, node):
        self.kernel[node] = []

    def read(self, node):
        peers = Peers(node, MountReports().read(GivenCells(self.reports)), self.fresh)
        before = self.state[node]
        self.state[node] = after_reading(before, self.kernel[node], peers, lambda: str(next(self.numbers)))
        if node not in self.older:
            self.state[node] = with_co_writers(before, self.state[node], proven_co_writers(peers.reports))
            self.ended[node] = ended_writers([*before, *self.ended[node]], self.state[node], peers.reports)

    def deliver(self, node, error="", **more):
        self.reports[node] = [
            facts_cell(CurrentMountFacts.SUBJECT, CurrentMountFacts(self.state[node], ended=self.ended[node], **more), error)
        ]

    def exchange(self, *nodes):
        for node in (nodes or NODES) * 4:
            self.read(node)
            self.deliver(node)

    def remainders(self):
        reports = MountReports().read(GivenCells(self.reports))
        return {item.node: item for item in remainders(reports, double_mounts(reports, self.fresh))}

    def problems(self):
        found = double_mounts(MountReports().read(GivenCells(self.reports)), self.fresh)
        return [tuple(side.target for side in mount.mounters) for mount in found]


@pytest.fixture
def world():
    """The mount is on n1, which has reported it."""
    world = World()
    world.mount("n1")
    world.exchange()
    return world


@pytest.fixture
def proven(world):
    world.mount("n2")
    world.exchange()
    assert len(world.problems()) == 1
    return world


@settings(max_examples=3 * settings().max_examples)
@given(
    st.lists(
        st.tuples(st.sampled_from(["move", "move", "mount", "read", "read", "read", "deliver", "deliver"]), st.sampled_from(NODES)),
        min_size=20,
    )
)
def test_only_mounts_that_have_overlapped_are_ever_a_problem(steps):
    world = World()
    for step, node in steps:
        if step == "move":
            world.kernel = {name: [] for name in NODES}
        getattr(world, step.replace("move", "mount"))(node)
        assert set(world.problems()) <= world.overlaps
        shared = {target for pair in world.overlaps if len(pair) > 1 for target in pair}
        assert {item.mount.target for item in world.remainders().values()} <= shared
    world.exchange()
    assert bool(world.problems()) == all(world.kernel.values())


def test_one_confirmation_of_a_late_report_proves_nothing(world):
    world.unmount("n1")
    world.mount("n2")
    world.exchange("n2")
    assert world.state["n2"][0].rivals and not world.problems()
    world.exchange()
    assert not world.state["n2"][0].rivals


def test_a_mount_that_has_moved_back_inherits_no_confirmation(world):
    world.unmount("n1")
    world.mount("n2")
    world.exchange("n2")
    world.unmount("n2")
    world.mount("n1")
    world.exchange("n1")
    assert world.state["n1"][0].rivals and not world.problems()


@pytest.mark.parametrize("silence", ["offline", "unreadable"])
def test_a_node_without_a_current_report_starts_nothing(world, silence):
    world.mount("n2")
    world.read("n2")
    world.deliver("n2")
    world.read("n1")
    world.deliver("n1", "cannot read the mounts" if silence == "unreadable" else "")
    if silence == "offline":
        world.fresh.remove("n1")
    world.exchange("n2")
    assert not world.problems()


@pytest.mark.parametrize("silence", ["offline", "older", "started", "omitted"])
def test_silence_ends_nothing_but_an_unmount_does(proven, silence):
    if silence == "offline":
        proven.fresh.remove("n1")
    elif silence == "omitted":
        proven.state["n1"] = []
        proven.deliver("n1", omitted=1)
    else:
        proven.reports["n1"] = [facts_cell(CurrentMountFacts.SUBJECT, None, "the agent has just started")] if silence == "started" else []
    proven.exchange("n2")
    assert proven.problems()
    proven.mount("n2")
    proven.exchange("n2")
    assert not proven.problems()


def test_an_offline_node_does_not_bring_back_a_problem_when_the_other_restarts(proven):
    proven.fresh.remove("n1")
    proven.reports["n2"] = []
    assert not proven.problems()


def test_the_first_report_of_an_unmount_ends_the_problem(proven):
    proven.unmount("n1")
    proven.exchange("n1")
    assert not proven.problems()


def test_a_node_that_is_no_member_any_more_is_no_rival(proven):
    del proven.reports["n1"]
    assert not proven.problems()
    proven.exchange("n2")
    assert not proven.state["n2"][0].rivals


@pytest.mark.parametrize(("first", "problems"), [(True, 0), (False, 1)])
def test_a_read_only_mount_conflicts_only_with_a_writer(first, problems):
    world = World()
    world.mount("n1", read_only=first)
    world.mount("n2", read_only=True)
    world.exchange()
    assert len(world.problems()) == problems
    world.unmount("n2")
    world.exchange()
    assert not world.remainders()


def test_a_remainder_follows_without_a_gap_and_outlasts_remounts(proven):
    assert not proven.remainders()
    proven.unmount("n2")
    proven.exchange("n2")
    assert list(proven.remainders()) == ["n1"]
    for read_only in (True, False):
        proven.remount("n1", read_only=read_only)
        proven.exchange()
        assert list(proven.remainders()) == ["n1"]
    proven.mount("n1")
    proven.exchange()
    assert not proven.remainders() and not any(proven.ended.values())


def test_a_writer_that_becomes_read_only_remains_too(proven):
    proven.remount("n2", read_only=True)
    proven.exchange()
    assert list(proven.remainders()) == ["n1", "n2"]


@pytest.mark.parametrize("keeper", ["late", "older", "offline"])
def test_the_proof_of_the_node_that_has_unmounted_is_enough(world, keeper):
    world.older = {"n1"} if keeper == "older" else set()
    world.mount("n2")
    for node in ("n2", "n1", "n2"):
        world.read(node)
        world.deliver(node)
    assert world.problems() and not world.state["n1"][0].co_writers
    world.unmount("n2")
    world.exchange("n2")
    if keeper == "offline":
        world.fresh.remove("n1")
    else:
        world.exchange()
    if keeper == "late":
        del world.reports["n2"]
    assert list(world.remainders()) == ["n1"]


def test_an_acceptance_covers_neither_a_later_writer_nor_a_later_mount(proven):
    proven.unmount("n2")
    proven.exchange()
    key = acceptance_key(*proven.remainders()["n1"])
    stored = {key: remainder_acceptance(proven.remainders()["n1"], "until tonight")}
    proven.remount("n1", read_only=False)
    proven.exchange()
    assert is_accepted(proven.remainders()["n1"], stored)
    for step in (proven.mount, proven.unmount) * 2:
        step("n2")
        proven.exchange()
    assert not is_accepted(proven.remainders()["n1"], stored)
    assert len(proven.ended["n2"]) == 1
    assert not has_mount_ended(GivenCells(proven.reports), key, stored[key])
    assert not has_mount_ended(GivenCells({"n1": []}), key, stored[key])
    proven.mount("n1")
    proven.exchange()
    assert has_mount_ended(GivenCells(proven.reports), key, stored[key])


def test_an_incomplete_report_ends_no_pool(world):
    def lacks_pool():
        return MountReports(Compared.POOLS).read(GivenCells(world.reports))["n1"].lacks("token")

    assert not lacks_pool()
    world.deliver("n1", pools=[], omitted_pools=1)
    assert not lacks_pool()
    world.deliver("n1", pools=[])
    assert lacks_pool()
