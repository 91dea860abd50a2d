"""The kinds of fault that a `Site` can have, alone and in seeded pairs."""

import contextlib
import random

from apply.cells.audit.usable import WRITES, FailedFileSystem
from tests.agent.cluster.problems.site import SETTLED, running_site

SETUPS = ("pure-fc", "me5-iscsi", "nvme-tcp")
PAIRS = range(30)
SAMPLED_PAIRS = PAIRS[:5]
"""The pairs that also run through promtool and the web page."""


def _lun(site, rng):
    return rng.choice(list(site.hosts.wwids))


def _node(site, rng):
    return rng.choice(site.hosts.node_names)


def _other_node(rng):
    """The tests ask n1, so it keeps running."""
    return rng.choice(["n2", "n3"])


def _single_paths(site, rng, count):
    site.hosts.down += site.hosts.paths(_node(site, rng), _lun(site, rng), "refused")[:count]


def _planned_controller(site, rng):
    controller = rng.choice(site.hosts.wiring.controllers)
    ports = [port.address for port in site.hosts.array_ports if port.owner == controller]
    site.cluster.run("san", "label", *ports, "--controller", "serviced")
    site.cluster.run("san", "maintenance", "serviced", "on", "--even-if-unsafe")
    site.planned.add(controller)
    site.hosts.fail(controller)


def _stop(site, node, process):
    if (node, process) in site.cluster._tasks:
        site.cluster.stop(node, process)


def _failing_writes(site, rng):
    site.facts.setdefault(_node(site, rng), {})["failing_io"] = {WRITES: [site.hosts.wwids[_lun(site, rng)]]}


def _damaged_file_system(site, rng):
    lun = _lun(site, rng)
    damaged = FailedFileSystem(f"/dev/mapper/{lun}", ["/srv"], [site.hosts.wwids[lun]])
    site.facts.setdefault(_node(site, rng), {})["failed_file_systems"] = [damaged]


FAULTS = {
    "host port": lambda site, rng: site.hosts.fail(rng.choice(site.hosts.wiring.host_ports).name),
    "removed host port": lambda site, rng: site.hosts.fail(rng.choice(site.hosts.wiring.host_ports).name, vanish=True),
    "all ports of a node": lambda site, rng: site.hosts.fail(*(port.name for port in site.hosts.host_ports(_node(site, rng)))),
    "array port": lambda site, rng: site.hosts.fail(rng.choice(site.hosts.array_ports).name),
    "removed array port": lambda site, rng: site.hosts.fail(rng.choice(site.hosts.array_ports).name, vanish=True),
    "controller": lambda site, rng: site.hosts.fail(rng.choice(site.hosts.wiring.controllers)),
    "controller in maintenance": _planned_controller,
    "fabric": lambda site, rng: site.hosts.fail(rng.choice(site.hosts.wiring.fabrics)),
    "array": lambda site, _: site.hosts.fail(*site.hosts.wiring.arrays),
    "dead LUN": lambda site, rng: site.hosts.fail(_lun(site, rng)),
    "unmapped LUN": lambda site, rng: site.hosts.unmap(_lun(site, rng)),
    "stopped agent": lambda site, rng: _stop(site, _other_node(rng), "agent"),
}
MAP_FAULTS = {
    "one path": lambda site, rng: _single_paths(site, rng, 1),
    "dead LUN on one node": lambda site, rng: _single_paths(site, rng, None),
    "slow array port": lambda site, _: site.hosts.slow(site.hosts.array_ports[0].name),
    "stopped multipathd": lambda site, rng: _stop(site, _other_node(rng), "host"),
    "failing writes": _failing_writes,
    "damaged file system": _damaged_file_system,
}
"""The faults that need multipath maps, which native NVMe lacks."""


def kinds_on(setup):
    return list(FAULTS if setup == "nvme-tcp" else FAULTS | MAP_FAULTS)


def pair(seed):
    """Return a setup and two kinds of fault."""
    setup = SETUPS[seed % len(SETUPS)]
    return setup, random.Random(seed).sample(kinds_on(setup), 2)


@contextlib.contextmanager
def site_with(setup, kinds, seed=0):
    """Yield a site in which these faults have begun one after the other, and have been alerted."""
    rng = random.Random(seed)
    with running_site(setup, iops=200 if "slow array port" in kinds else 0) as site:
        for kind in kinds:
            (FAULTS | MAP_FAULTS)[kind](site, rng)
            site.settle(2 * SETTLED if site.facts else SETTLED)  # a host reads its facts only every few minutes
        yield site


def responses_for(seed):
    """Return the status, the headlines and the audit for a pair of faults."""
    with site_with(*pair(seed), seed) as site:
        return [site.cluster.get(f"/v1/{route}") for route in ("status", "status/headlines", "audit?refresh=0")]
