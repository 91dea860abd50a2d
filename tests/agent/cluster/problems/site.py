"""Agents in virtual time with an inbox for their alerts, and the faults that their SAN and their hosts can have."""

import contextlib
import json
import tempfile
from dataclasses import dataclass, field
from pathlib import Path
from unittest.mock import patch

from agent.features.alerts import loop
from agent.features.alerts.destinations import Destination
from agent.features.audit.facts.usable import UsableReader
from apply.cells.audit.usable import UsableFacts
from scripts.cluster.san_sample import configure
from tests.agent.cluster.san.setups.cluster import VirtualCluster
from tests.agent.features.incidents.night import NightHosts

SETTLED = 90
"""Longer than a LUN stays `recovering`, and than an unreachable node needs to be reported."""


@dataclass
class Site:
    """The guests 101 to 103 use the LUNs vm-01 to vm-03, on the nodes in turn. `facts` are what each host's readers find about its I/O."""

    cluster: VirtualCluster
    hosts: NightHosts
    inbox: list
    facts: dict = field(default_factory=dict)
    planned: set = field(default_factory=set)
    """The parts that a test has put into maintenance."""

    def settle(self, seconds=SETTLED):
        self.hosts.write()
        self.cluster.poll()
        self.cluster.wait(seconds)

    def fail(self, *parts, vanish=False):
        self.hosts.fail(*parts, vanish=vanish)
        self.settle()

    def restore(self, *parts):
        self.hosts.restore(*parts)
        self.settle()

    def run(self, *words, on="n1"):
        return self.cluster.run(*map(str, words), check=False, on=on)

    def text(self, *words, on="n1"):
        """Return all that a command prints, as one line."""
        result = self.run(*words, on=on)
        return " ".join((result.stdout + result.stderr).split())

    def json(self, *words, on="n1"):
        return json.loads(self.run(*words, "-o", "json", on=on).stdout)

    def problems(self):
        return self.cluster.get("/v1/status")["problems"]

    def audit_warnings(self, *options, on="n1"):
        checks = self.json("audit", *(options or ["--no-refresh"]), on=on)["checks"]
        return [warning | {"code": check["code"]} for check in checks for warning in check["warnings"]]


@contextlib.contextmanager
def running_site(setup="pure-fc", settings=None, *, nodes=3, **options):
    """Yield a healthy cluster. `settings` replace those for the alerts. Two nodes take about a third less time than three."""
    inbox, facts, read = [], {}, UsableReader.read

    async def deliver(message):
        inbox.append(message)

    async def read_facts(reader, requested):
        return UsableFacts(**facts[reader._host.node]) if reader._host.node in facts else await read(reader, requested)

    with (
        tempfile.TemporaryDirectory(prefix="san-") as directory,
        patch.object(loop, "configured_destinations", lambda *_: [Destination("inbox", "inbox", deliver)]),
        patch.object(UsableReader, "read", read_facts),
    ):
        cluster = VirtualCluster(Path(directory), nodes, settings or {"alerts": {"program": "/bin/true", "gather_seconds": 20}})
        hosts = NightHosts(cluster.directory, nodes, 3, **{"guests": True, "setup": setup, **options})
        hosts.write()
        if hosts.iops:
            hosts.write_device_table()
        with cluster.running():
            configure(cluster.run, hosts)
            cluster.wait(40)
            yield Site(cluster, hosts, inbox, facts)
