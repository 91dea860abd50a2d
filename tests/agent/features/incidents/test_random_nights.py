"""Seeded nights of overlapping faults, restarts, partitions and wrong clocks, compared with what really happened to each guest."""

import random
import time
from datetime import datetime
from typing import NamedTuple

import pytest
from hypothesis import settings

from tests.agent.cluster.san.setups.cluster import POLL_SECONDS
from tests.agent.features.incidents.night import running_night

pytestmark = pytest.mark.slow
NODES = ("n1", "n2", "n3")
GUESTS = {"101": ("n1", "vm-01"), "102": ("n2", "vm-02"), "103": ("n3", "vm-03"), "104": ("n1", "vm-04")}
PARTS = ("CT0", "CT1", "CT0.FC0", "CT1.FC1", "n1-hba0", "n2-hba0", "n2-hba1", "n3", "n3+CT0.FC0", "vm-01", "vm-02", "vm-03")
PATH_FAULTS = ((0, 1), (1, 2), (0, 4))
"""The ranges of one LUN's paths on one node that can fail without a part."""
STEPS = 16
TOLERANCE_SECONDS = 2
"""For each outage of a guest. Each change triggers a poll, so that errors of less than a poll interval show."""


class Stretch(NamedTuple):
    """A true period without a change. `down` are the guests that lacked a path, and `stopped` those that had none.

    `dead` are the LUNs without a path on some node.
    """

    start: float
    end: float
    down: set[str]
    stopped: set[str]
    dead: set[str]


class RandomNight:
    """The actions of one seed. n1 answers the questions."""

    def __init__(self, night, seed):
        self.night, self.random = night, random.Random(seed)
        self.has_path_faults = seed % 2 == 1
        self.history, self.actions = [], []
        self.stopped, self.isolated = None, None

    def play(self):
        self.night.has_kernel_events = True
        for _ in range(STEPS):
            start, harm = self.night.now(), self._harm_after(self._change_san)
            self.random.choices([self._restart, self._partition, self._set_clock, lambda: None], [3, 2, 2, 5])[0]()
            self.night.cluster.wait(start + POLL_SECONDS * self.random.choice([1, 2, 2, 3, 4, 7]) - self.night.now())
            self.history.append(Stretch(start, self.night.now(), *harm))
        start, harm = self.night.now(), self._harm_after(self._repair)
        self.night.clock_error = 0
        self.night.cluster.isolate(None)
        if self.stopped:
            self.night.cluster.start(self.stopped, "agent")
        self.night.cluster.wait(4 * POLL_SECONDS)
        self.history.append(Stretch(start, self.night.now(), *harm))

    def _harm_after(self, change):
        hosts, down, stopped = self.night.hosts, set(), set()
        change()
        self.night.write()
        self.actions.append(
            (round(self.night.now()) % 10_000, sorted(hosts.faults), sorted({f"{node}:{dev}" for node, dev, _ in hosts.down}))
        )
        for guest, (node, lun) in GUESTS.items():
            failed = self._failed_paths(node, lun)
            down |= {guest} if any(failed) else set()
            stopped |= {guest} if all(failed) else set()
        return down, stopped, {lun for lun in hosts.wwids for node in NODES if all(self._failed_paths(node, lun))}

    def _failed_paths(self, node, lun):
        hosts = self.night.hosts
        paths = zip(hosts.paths(node, lun, "refused"), hosts._link_states(node).values(), strict=True)
        return [lun in hosts.faults or path in hosts.down or state != "ready" for path, state in paths]

    def _repair(self):
        self.night.hosts.restore()
        self.night.hosts.down = []

    def _change_paths(self):
        hosts = self.night.hosts
        if self.random.random() < 0.25 and hosts.down:
            hosts.down = []
            return
        node, lun = self.random.choice([*GUESTS.values(), ("n1", "vm-02")])
        hosts.down = hosts.down + hosts.paths(node, lun, "refused")[slice(*self.random.choice(PATH_FAULTS))]

    def _change_san(self):
        hosts = self.night.hosts
        if self.has_path_faults and self.random.random() < 0.6:
            self._change_paths()
        elif self.random.random() < (0, 0.55, 0.75, 1)[len(hosts.faults)]:
            hosts.restore(self.random.choice(sorted(hosts.faults)))
        else:
            hosts.fail(self.random.choice(PARTS))

    def _restart(self):
        if self.stopped:
            self.night.cluster.start(self.stopped, "agent")
            self.stopped = None
        else:
            self.stopped = self.random.choice(NODES)
            if self.stopped == "n1":
                self.night.clock_error = 0  # a run that ends with a wrong clock leaves wrong times, which nothing can correct
            self.night.cluster.stop(self.stopped, "agent")
        self.actions.append(("stopped", self.stopped))

    def _partition(self):
        self.isolated = None if self.isolated else self.random.choice(NODES)
        self.night.cluster.isolate(self.isolated)
        self.actions.append(("isolated", self.isolated))

    def _set_clock(self):
        self.night.clock_error = 0 if self.night.clock_error else self.random.choice([-7200, -50, 50, 7200])
        self.actions.append(("clock", self.night.clock_error))


def unix(timestamp):
    return datetime.fromisoformat(timestamp).timestamp()


def check_dead_luns(night, played):
    """Check that an incident says that all paths of a LUN have failed only if they had."""
    dead = set().union(*(stretch.dead for stretch in played.history))
    for detail in night.details():
        if detail["what"].startswith(("LUN", "several LUNs")) and detail["fewest_paths"] == 0:
            assert {lun["name"] for lun in detail["luns"]} <= dead, f"{detail}: {played.actions}"


def check_night(seed):
    with running_night(nodes=len(NODES)) as night:
        played = RandomNight(night, seed)
        played.play()
        totals, now = night.totals(), time.time()
        check_dead_luns(night, played)
        for guest in GUESTS:
            answer = night.cluster.get(f"/v1/incidents?guest={guest}")
            gaps = [(unix(gap["start"]), unix(gap["end"])) for gap in answer["unobserved"] if gap["start"]]
            assert all(start <= end <= now for start, end in gaps)
            assert all(incident["end"] for incident in answer["incidents"])
            unobserved = {second for start, end in gaps for second in range(int(start), int(end))}
            for state in ("down", "stopped"):
                stretches = [stretch for stretch in played.history if guest in getattr(stretch, state)]
                true = {second for stretch in stretches for second in range(round(stretch.start), round(stretch.end))}
                reported = totals.get(guest, {}).get(f"{state}_seconds", 0)
                tolerance = TOLERANCE_SECONDS * sum(second + 1 not in true for second in true)
                details = f"{guest} {state}: {played.actions} {gaps}"
                assert len(true - unobserved) - tolerance <= reported <= len(true) + tolerance, details


@pytest.mark.parametrize("seed", range(settings().max_examples // 10))
def test_the_down_time_of_each_guest_is_true_or_unobserved(seed):
    check_night(seed)


@pytest.mark.nightly
@pytest.mark.parametrize("seed", range(100, 140))
def test_the_same_with_more_seeds(seed):
    check_night(seed)
