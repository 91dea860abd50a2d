"""Slow ports that share their LUNs keep their own incidents."""

import pytest

from apply.health.sick.detector import SUSTAINED_SECONDS
from scripts.cluster.san_sample import configure
from tests.agent.features.incidents.night import NightHosts
from tests.agent.sequences.disturbed.agents import disturbed_nodes

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("setup", "parts", "nodes"),
    [("group-address", ["B"], [["n1"], ["n2"]]), ("pure-fc", ["CT0.FC0", "CT1.FC1"], [["n1", "n2"], ["n1", "n2"]])],
    ids=["host ports", "array ports"],
)
def test_no_slow_port_ends_the_incident_of_another(setup, parts, nodes):
    with disturbed_nodes(2, {}) as cluster:
        hosts = NightHosts(cluster.directory, 2, 2, setup=setup, iops=200)
        hosts.write()
        hosts.write_device_table()
        with cluster.running():
            configure(cluster.run, hosts)
            cluster.wait(35)
            hosts.slow(*parts)
            hosts.write()
            cluster.wait(SUSTAINED_SECONDS + 60)
            incidents = cluster.get("/v1/incidents")["incidents"]
    assert [(each["code"], each["end"]) for each in incidents] == [("common-cause", None)] * 2
    assert sorted(each["nodes"] for each in incidents) == nodes
