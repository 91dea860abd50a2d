"""Two agents in virtual time, on a SAN whose parts a test can fail."""

import contextlib
import json
import tempfile
import time
from dataclasses import dataclass, field
from pathlib import Path
from unittest.mock import patch

from scripts.cluster.san_sample import configure
from tests.agent.cluster.san.setups.cluster import POLL_SECONDS, VirtualCluster
from tests.agent.cluster.san.setups.hosts import Hosts


@dataclass
class NightHosts(Hosts):
    """Hosts on which single paths can fail. `down` has their nodes and devices, and whether they are `offline` or `refused`."""

    down: list[tuple[str, str, str]] = field(default_factory=list)

    def paths(self, node, lun, how):
        """Return an item for `down` for each path of a LUN."""
        return [(node, self.device(list(self.wwids).index(lun), link), how) for link in self.links(node)]

    def lun_file(self, node):
        text = super().lun_file(node)
        for name, dev, how in self.down:
            state = '"offline"' if how == "offline" else '"failed"\nfault = "lun-refused"'
            if name == node:
                text = text.replace(f'dev = "{dev}"\nstate = "ready"', f'dev = "{dev}"\nstate = {state}')
        return text


class Night:
    def __init__(self, cluster, hosts):
        self.cluster, self.hosts = cluster, hosts
        self.state_dir = cluster._settings["n1"].node.state_dir
        self.has_kernel_events = False
        """Whether the agents notice a fault immediately, instead of at their next poll."""
        self.clock_error = 0.0
        """By how many seconds the clocks of all hosts are ahead."""

    def now(self):
        """Return the true time."""
        return time.time() - self.clock_error

    def write(self):
        """Show the faults to the hosts."""
        self.hosts.write()
        if self.has_kernel_events:
            self.cluster.poll()

    def fail(self, *parts, seconds=2 * POLL_SECONDS, vanish=False):
        self.hosts.fail(*parts, vanish=vanish)
        self.write()
        self.cluster.wait(seconds)

    def restore(self, *parts, seconds=3 * POLL_SECONDS):
        self.hosts.restore(*parts)
        self.write()
        self.cluster.wait(seconds)

    def set_down(self, *paths, seconds=2 * POLL_SECONDS):
        """Replace the single paths that are down."""
        self.hosts.down = list(paths)
        self.write()
        self.cluster.wait(seconds)

    @contextlib.contextmanager
    def stopped(self, node):
        self.cluster.stop(node, "agent")
        yield
        self.cluster._start(node, "agent", self.cluster._run_agent(self.cluster._settings[node]))
        self.cluster.wait(2 * POLL_SECONDS)

    def json(self, *arguments):
        return json.loads(self.cluster.run(*arguments, "--json").stdout)

    def incidents(self, *options):
        return self.json("incidents", *options)["incidents"]

    def details(self):
        return [self.cluster.get(f"/v1/incidents/{incident['id']}") for incident in self.incidents()]

    def totals(self, *options):
        """Return the rows of the summary, subjects by their name and guests by their ID."""
        summary = self.json("incidents", "--summary", *options)
        return {row["name"]: row for row in summary["subjects"]} | {row["id"]: row for row in summary["guests"]}

    def whats(self, *options):
        return [incident["what"] for incident in self.incidents(*options)]

    def unobserved(self, *options):
        return [period["reason"] for period in self.json("incidents", *options)["unobserved"]]


@contextlib.contextmanager
def running_night(setup="", nodes=2, luns=4):
    """Yield a healthy cluster. The guests 101 to 104 use the LUNs vm-01 to vm-04, on the nodes in turn."""
    with tempfile.TemporaryDirectory(prefix="san-") as directory:
        cluster = VirtualCluster(Path(directory), nodes)
        hosts = NightHosts(cluster.directory, nodes, luns, guests=True, setup=setup)
        hosts.write()
        with cluster.running():
            configure(cluster.run, hosts)
            cluster.wait(4 * POLL_SECONDS)
            night, clock = Night(cluster, hosts), time.time
            with patch("time.time", lambda: clock() + night.clock_error):
                yield night
