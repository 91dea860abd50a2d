"""The proof that two nodes have one file system mounted, with reports that arrive late."""

from itertools import count

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from agent.cluster.view.reported_cells import GivenCells
from agent.features.audit.model.rival_mounts import MountReports, Peers, after_reading, double_mounts
from apply.cells.audit.current_mounts import CurrentMount, CurrentMountFacts
from apply.cells.audit.facts import facts_cell

NODES = ("n1", "n2")


class World:
    """Two nodes. `reports` are the cells that have been delivered, and `overlaps` the pairs of mounts that really existed together."""

    def __init__(self):
        self.numbers = count(1)
        self.kernel, self.state, self.reports = ({node: [] for node in NODES} for _ in range(3))
        self.fresh, self.overlaps = set(NODES), set()

    def mount(self, node, *, read_only=False):
        self.kernel[node] = [CurrentMount([("36001", "")], f"/{next(self.numbers)}", read_only, str(next(self.numbers)))]
        self.overlaps.add(tuple(mount.target for name in NODES for mount in self.kernel[name]))

    def unmount(self, node):
        self.kernel[node] = []

    def read(self, node):
        peers = Peers(node, MountReports().read(GivenCells(self.reports)), self.fresh)
        self.state[node] = after_reading(self.state[node], self.kernel[node], peers, lambda: str(next(self.numbers)))

    def deliver(self, node, error="", **more):
        self.reports[node] = [facts_cell(CurrentMountFacts.SUBJECT, CurrentMountFacts(self.state[node], **more), error)]

    def exchange(self, *nodes):
        for node in (nodes or NODES) * 4:
            self.read(node)
            self.deliver(node)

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
