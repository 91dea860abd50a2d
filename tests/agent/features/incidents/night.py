"""Two agents in virtual time, on a SAN whose parts a test can fail."""

import contextlib
import json

from scripts.cluster.san_sample import configure
from tests.agent.cluster.san.setups.cluster import NODES, POLL_SECONDS, virtual_cluster
from tests.agent.cluster.san.setups.hosts import Hosts


class Night:
    def __init__(self, cluster, hosts):
        self.cluster, self.hosts = cluster, hosts
        self.state_dir = cluster._settings["n1"].node.state_dir

    def fail(self, *parts, seconds=2 * POLL_SECONDS, vanish=False):
        self.hosts.fail(*parts, vanish=vanish)
        self.hosts.write()
        self.cluster.wait(seconds)

    def restore(self, *parts, seconds=3 * POLL_SECONDS):
        self.hosts.restore(*parts)
        self.hosts.write()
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

    def whats(self, *options):
        return [incident["what"] for incident in self.incidents(*options)]

    def unobserved(self, *options):
        return [period["reason"] for period in self.json("incidents", *options)["unobserved"]]


@contextlib.contextmanager
def running_night(setup=""):
    """Yield a healthy cluster. The guests 101 to 104 use the LUNs vm-01 to vm-04, alternately on n1 and n2."""
    with virtual_cluster() as cluster:
        hosts = Hosts(cluster.directory, len(NODES), 4, guests=True, setup=setup)
        hosts.write()
        with cluster.running():
            configure(cluster.run, hosts)
            cluster.wait(4 * POLL_SECONDS)
            yield Night(cluster, hosts)
