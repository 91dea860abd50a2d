"""Two complete agents on a healthy SAN in virtual time, and their list of problems."""

import contextlib
from unittest.mock import patch

from scripts.cluster.san_sample import configure
from tests.agent.cluster.san.setups import cluster as virtual
from tests.agent.cluster.san.setups.hosts import Hosts
from tests.agent.features.incidents.night import Night


@contextlib.contextmanager
def running(**options):
    """Yield a healthy cluster. Its attribute `n1` is the first agent's `Node`."""
    nodes, open_agent = {}, virtual.open_agent

    @contextlib.asynccontextmanager
    async def open_and_remember(settings):
        async with open_agent(settings) as agent:
            nodes[settings.node.name] = agent.node
            yield agent

    with patch.object(virtual, "open_agent", open_and_remember), virtual.virtual_cluster() as cluster:
        hosts = Hosts(cluster.directory, 2, 4, **options)
        hosts.write()
        with cluster.running():
            configure(cluster.run, hosts)
            cluster.wait(40)
            night = Night(cluster, hosts)
            night.n1 = nodes["n1"]
            yield night


def problems(night):
    return night.cluster.get("/v1/status")["problems"]


def allow_repeated_failures(monkeypatch):
    """Let the same paths fail again and again without waiting ten minutes."""
    make = virtual.make_settings

    def make_settings(directory, **sections):
        return make(directory, **sections | {"multipath": {**sections["multipath"], "flap_failures": 100}})

    monkeypatch.setattr(virtual, "make_settings", make_settings)
