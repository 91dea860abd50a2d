"""Paths are shown by the names of their ports, and keep their identities for scripts."""

import pytest

from agent.cluster.diagnosis.path_text import labeller_of
from agent.cluster.view.san.path_labels import path_labeller, path_labels, port_labeller, sample_cells
from agent.features.audit.report import cluster as audit
from scripts.cluster.san_sample import configure
from store.codes.finding import finding
from store.codes.maps import PATH_SLOW
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, Cell
from store.replica.feature_level import LEVEL_KEY, MAX_LEVEL, level_value
from tests.agent.cluster.san.setups.cluster import NODES, POLL_SECONDS, virtual_cluster
from tests.agent.cluster.san.setups.hosts import Hosts

NAMES = {
    "fc:2100000e1e000101": "hba0",
    "fc:50014380242b0101": "CT0.FC0",
    "iscsi:10.0.0.9:3260": "CT0.ETH0",
    "iscsi:[fd00::9]:3260": "CT0.ETH1",
    "nvme:10.0.0.9:4420": "CT0.ETH2",
}
SHOWN = {
    "fc:0x2100000e1e000101>0x50014380242b0101": "hba0 > CT0.FC0",
    "fc:0x2100000e1e000101>-": "hba0 > unknown port",
    "fc:0x2100000e1e000102>0x50014380242b0102": "fc:0x2100000e1e000102>0x50014380242b0102",
    "iscsi:10.0.0.1>10.0.0.9:3260,1,iqn.2001-05.com.example:a#2": "10.0.0.1 > CT0.ETH0 #2",
    "iscsi:*>[fd00::9]:3260,*,iqn.2001-05.com.example:a": "unknown port > CT0.ETH1",
    "nvme:tcp:10.0.0.1>10.0.0.9:4420": "10.0.0.1 > CT0.ETH2",
    "nvme:fc:nn-0x2000000e1e000101:pn-0x2100000e1e000101>nn-0x50014380242b0000:pn-0x50014380242b0101": "hba0 > CT0.FC0",
}


@pytest.mark.anyio
async def test_the_agent_and_a_client_label_the_paths_of_every_transport(memory_cluster):
    node = memory_cluster("n1")["n1"]
    await node.writer.record({LEVEL_KEY: level_value(MAX_LEVEL)})
    await node.writer.record({f"san/label/{port}": {"name": name} for port, name in NAMES.items()})
    for identity, shown in SHOWN.items():
        kind = NVME_SUBSYSTEM if identity.startswith("nvme") else MULTIPATH_MAP
        node.runner.observe([Cell(kind, "a", "degraded", ("path-lost",), {"missing_paths": [identity]})])
        response = {"path_labels": path_labels(node.view, sample_cells(node.view, ["n1"]))}
        text = "{0}, {0} (sda); ({0}): {0}. Run `show {1}`"
        for label in (path_labeller(node.view), labeller_of(response)):
            assert label(text.format(identity, identity)) == text.format(shown, identity)
    text = "10.0.0.9:3260{}: 110.0.0.9:3260, [fd00::9]:3260{}, port 2100000e1e000101{}. Run `ping 10.0.0.9:3260`"
    assert port_labeller(node.view)(text.format("", "", "")) == text.format(" (CT0.ETH0)", " (CT0.ETH1)", " (hba0)")


@pytest.mark.slow
def test_the_tables_of_commands_show_labels_and_their_tsv_does_not(monkeypatch):
    with virtual_cluster() as cluster:
        hosts = Hosts(cluster.directory, len(NODES), 2, guests=True)
        hosts.write()
        with cluster.running():
            configure(cluster.run, hosts)
            cluster.wait(6 * POLL_SECONDS)
            for port in (*hosts.array_ports, *hosts.host_ports("n2")):
                cluster.run("san", "label", port.address, "--name", port.name)
            hosts.fail("CT0.FC0", vanish=True)
            hosts.write()
            cluster.wait(4 * POLL_SECONDS)
            for command in ("status -v", "lun show vm-01", "node maps n2", "lun accept vm-01 --dry-run", "san forget CT0.FC0 --dry-run"):
                assert "n2-hba0 > CT0.FC0" in cluster.run(*command.split(), check=False).stdout, command
                assert "hba0 >" not in cluster.run(*command.split(), "-o", "tsv", check=False).stdout, command
            assert len(cluster.get("/v1/san")["path_labels"]) == 8
            port = hosts.array_ports[1]
            hit = cluster.get(f"/v1/search?q={port.address}")["luns"][0]
            assert (hit["text"], hit["label"]) == (f"0x{port.address}", f"0x{port.address} ({port.name})")
            slow = finding(PATH_SLOW, f"path fc:0x{hosts.host_ports('n2')[1].address}>0x{port.address} is slow", nodes=["n2"])
            monkeypatch.setattr(audit, "host_problems", lambda *_: [slow])
            assert f"path n2-hba1 > {port.name} is slow" in cluster.run("audit", check=False).stdout
