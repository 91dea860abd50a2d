"""Two complete agents in virtual time, whose hosts show why a path is down."""

import contextlib
import re
from dataclasses import dataclass, field

from apply.simulated.lun_file import TRANSPORT_FAULTS
from scripts.cluster.san_sample import configure
from tests.agent.cluster.san.setups.cluster import POLL_SECONDS
from tests.agent.cluster.san.setups.hosts import Hosts
from tests.agent.cluster.san.setups.nodes import virtual_nodes
from tests.agent.features.incidents.night import Night


@dataclass
class FaultyHosts(Hosts):
    """Hosts whose failed paths have the evidence `fault`. The paths in `offline` are given by node and device."""

    fault: str = "unreachable"
    offline: list[tuple[str, str]] = field(default_factory=list)

    def lun_file(self, node):
        text = re.sub(r'fault = "\S+"', f'fault = "{self.fault}"', super().lun_file(node))
        if self.fault not in TRANSPORT_FAULTS:  # the remote port or session stays up
            text = text.replace('phase = "failed"', 'state = "failed"')
        if self.fault == "small-requests":  # the limit also applies while the path is up
            text = text.replace('state = "ready"', 'state = "ready"\nfault = "small-requests"')
        for dev in (dev for name, dev in self.offline if name == node):
            text = text.replace(f'dev = "{dev}"\nstate = "ready"', f'dev = "{dev}"\nstate = "offline"')
        return text


@contextlib.contextmanager
def running(settings=None, **options):
    with virtual_nodes(2, settings) as cluster:
        hosts = FaultyHosts(cluster.directory, 2, 3, **options)
        hosts.write()
        with cluster.running():
            configure(cluster.run, hosts)
            cluster.wait(4 * POLL_SECONDS)
            yield Night(cluster, hosts)


def only_problem(night, on="n1"):
    """Return the problem of the paths. A stopped iscsid is also a problem of its own, because it concerns the other sessions."""
    [problem] = [item for item in night.cluster.get("/v1/status", on=on)["problems"] if item["code"] != "sessions-without-iscsid"]
    return night.cluster.get(f"/v1/problems/{problem['id']}", on=on)
