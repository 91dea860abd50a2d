"""Seeded pairs of faults on one cluster for each transport, which is repaired after each pair.

Half of a pair may be a part in maintenance. To make a pair cheap, the agents poll only when a fault has changed, the time between two
faults passes only for the paths, and the slow readers stop once they have found the guests. The pairs
of `test_all_interfaces.py` check the same rules without these shortcuts.
"""

import contextlib
import random
import time
from enum import Enum
from unittest.mock import patch

from agent.cli.client import AgentClient
from agent.host.readers.runner import _JobLoop
from tests.agent.cluster.problems.faults import FAULTS, MAP_FAULTS, SETUPS
from tests.agent.cluster.problems.site import running_site
from tests.agent.cluster.problems.truth_rules import Answers, Truth, lost_ids, violations
from tests.agent.cluster.san.setups.admin import Admin, targets, true_labels

SEEDS = range(216)
APART_SECONDS = 35
"""Longer than an NVMe controller may reconnect without a problem, and than the hosts need to notice one failure on all its links."""
_SETTINGS = {"multipath": {"flap_failures": 100, "poll_interval_ms": 3_600_000}}


class Order(Enum):
    NO_MAINTENANCE = 0
    MAINTENANCE_FIRST = 1
    FAILURE_FIRST = 2
    TOGETHER = 3


def _fabric_with_links(site, rng):
    fabric = rng.choice(site.hosts.wiring.fabrics)
    site.hosts.fail(f"{fabric}+{fabric}")


def _zone(site, rng):
    link = rng.choice(site.hosts.links(rng.choice(site.hosts.node_names)))
    site.hosts.fail(f"{link.host.name}+{link.array.name}")


_OF_ALL = {kind: fault for kind, fault in FAULTS.items() if kind != "controller in maintenance"}
_OF_ALL |= {"fabric whose ports keep their links": _fabric_with_links, "zone": _zone}
_OF_MAPS = _OF_ALL | {kind: MAP_FAULTS[kind] for kind in ("one path", "dead LUN on one node")}


def setup_of(seed):
    return SETUPS[seed % len(SETUPS)]


def order_of(seed):
    return Order(seed // len(SETUPS) % len(Order))


class ReusedSite:
    """A site with labelled controllers."""

    def __init__(self, site):
        self.site, self.hosts, self.cluster = site, site.hosts, site.cluster
        self.cluster.run("defaults", "set", "failback=immediate")  # otherwise a repair leaves I/O on the non-optimized paths
        self.cluster.wait(10)
        self.admin = Admin(site.cluster, site.hosts.wiring)
        self.admin.label({key: value for key, value in true_labels(self.hosts.wiring).items() if key[1] == "controller"})
        self.admin.list_parts()
        for name in self.hosts.node_names[1:]:  # only the events and incidents of n1 are read
            self.cluster._nodes[name].event_producer._debouncer.trigger = lambda: None

    def run_pair(self, seed):
        """Return the violations of the rules during one pair of faults."""
        rng, order = random.Random(seed), order_of(seed)
        kinds = _OF_ALL if self.hosts.wiring.transport == "nvme" else _OF_MAPS
        first, second = (kinds[kind] for kind in rng.sample(sorted(kinds), 2))
        kind = rng.choice(["host-port", "array-port", "controller", "fabric"])
        part = rng.choice([target for target in targets(self.hosts.wiring) if target.kind == kind])
        if order is Order.NO_MAINTENANCE or (order is Order.TOGETHER and rng.random() < 0.5):
            first(self.site, rng)
            if order is not Order.TOGETHER:
                self.settle()
            second(self.site, rng)
            self.settle()
            return violations(self.site)
        return list(self.with_maintenance(part, lambda: first(self.site, rng), order))

    def with_maintenance(self, part, fail, order):
        """Yield the violations while a part goes down for maintenance and returns, and another fault begins."""
        site, [name] = self.site, part.names
        before = []
        if order is Order.FAILURE_FIRST:
            fail()
            self.settle()
            before, faults_before = site.problems(), Truth(site).visible
        self.maintenance(part, "on")
        yield from lost_ids(before, site.problems(), "the maintenance begins")
        was_down = name in self.hosts.faults
        self.hosts.faults.setdefault(name, False)
        if order is Order.MAINTENANCE_FIRST:
            self.settle()
        if order is not Order.FAILURE_FIRST:
            fail()
        self.settle()
        yield from violations(site)

        truth, during = Truth(site), site.problems()
        answers = Answers(truth, self.cluster.get("/v1/status"), self.cluster.get("/v1/san"))
        if before and set(faults_before) <= set(truth.visible):
            yield from lost_ids(before, during, "the part goes down")
        self.maintenance(part, "off")
        # Without the maintenance, nothing tells two parts from the one wider part that consists of them.
        if not truth.look_like_one_part():
            # Nor does anything tell a port from its controller if the other fabric went down at the same time.
            is_like_controller = order is Order.TOGETHER and part.kind == "array-port" and self._has_failed_fabric(truth)
            lasting = [problem for problem in during if not (is_like_controller and answers.options(problem)[:1] == [(name,)])]
            yield from lost_ids(lasting, site.problems(), "the maintenance ends")
        if was_down:
            return
        # A problem whose first guess was another of its possibilities is corrected when the return of the part reveals more.
        others = [fault for fault in truth.visible if fault.name != name]
        right = [problem for problem in during if len(others) == 1 and _names_first(answers, problem, others[0])]
        self.hosts.restore(name)
        self.poll(2)
        yield from lost_ids(right, site.problems(), "the part returns")

    def _has_failed_fabric(self, truth):
        return any(fault.name in self.hosts.wiring.fabrics for fault in truth.visible)

    def maintenance(self, part, state):
        body = {"part": self.admin.part_id(part), "on": state == "on", "even_if_unsafe": True}
        AgentClient(str(self.cluster._settings["n1"].api.socket), 60).request("PUT", "/v1/san/maintenance", body=body)
        self.site.planned = set(part.names) if state == "on" else set()

    def settle(self):
        """Show the faults to the hosts, and let `APART_SECONDS` pass for their paths. Only a stopped agent needs that time to pass."""
        self.poll(1)
        if len(self.cluster._tasks) < 2 * self.hosts.nodes:
            self.cluster.wait(APART_SECONDS)
        else:
            for node in self.cluster._nodes.values():
                _skip_time(node.host._poll_loop)
        if self.hosts.wiring.transport == "nvme":  # a controller is lost only after a while
            self.cluster.poll()
        self.cluster.wait(2.5)

    def poll(self, times):
        self.hosts.write()
        for _ in range(times):
            self.cluster.poll()
            self.cluster.wait(0.6)

    def repair(self):
        """End all faults, and forget the incidents, which the next failure of the same part would continue."""
        self.hosts.reset()
        self.hosts.down = []
        for node in self.hosts.node_names:
            if (node, "agent") not in self.cluster._tasks:
                self.cluster.start(node, "agent")
        self.poll(2)
        for _ in range(10):
            if not (problems := self.site.problems()):
                break
            self.cluster.wait(10)
            self.poll(1)
        assert not problems, problems
        recorder = self.cluster._nodes["n1"].incidents
        recorder._tracker.state.recent.clear()
        recorder._tracker.state.episodes.clear()


def _skip_time(poll_loop):
    collector, ages = poll_loop.collector, poll_loop.link_ages
    collector.skipped = getattr(collector, "skipped", 0) + APART_SECONDS
    collector._monotonic = lambda: time.monotonic() + collector.skipped
    ages._changed_at = {link: at - APART_SECONDS for link, at in ages._changed_at.items()}
    ages._observed_since -= APART_SECONDS


def _names_first(answers, problem, fault):
    options = answers.options(problem)
    return options[0] == (fault.name,) if options else fault in answers.faults_of(problem)


@contextlib.contextmanager
def reused_site(setup):
    """Yield a healthy `ReusedSite`."""
    attempt, read = _JobLoop._attempt, set()

    async def attempt_once(loop, requested):
        if loop in read and not requested:
            return None
        read.add(loop)
        return await attempt(loop, requested)

    with (
        running_site(setup, _SETTINGS) as site,
        patch.object(_JobLoop, "_attempt", attempt_once),
    ):
        yield ReusedSite(site)
