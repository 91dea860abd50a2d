"""The configuration of a cluster on a simulated SAN: its LUNs and the labels of its ports."""

from collections.abc import Callable
from functools import partial

from agent.cli.client import AgentClient
from agent.demo.nodes import START_SECONDS, Cluster, Node
from agent.demo.san import SimulatedSan


def configure(run: Callable[..., object], san: SimulatedSan) -> None:
    """Add the SAN's LUNs to the configuration. `run` runs a pathmesh command. Native NVMe namespaces need no configuration."""
    run("defaults", "set", "polling-interval=5", "no-path-retry=12", "learn-window=0", "--reason", "sample")
    if san.wiring.transport != "nvme":
        entries = "".join(f" multipath {{\n  wwid {wwid}\n  alias {name}\n }}\n" for name, wwid in san.wwids.items())
        run("config", "import", "-", "--reason", "sample", stdin=f"multipaths {{\n{entries}}}\n")
        run("storage", "add", "multipath", "san", "--reason", "sample")  # so that every node is expected to have every LUN


def add_nvme_storages(run: Callable[..., object], san: SimulatedSan) -> None:
    """Add the subsystem of an NVMe SAN as a storage, and the volume group on its first namespace. A simulated host connects itself."""
    if san.wiring.transport != "nvme":
        return
    nqn = san.array_ports[0].node_name
    portals = ",".join(port.address for port in san.array_ports)
    run("storage", "add", "nvmeof", "san", f"subsysnqn={nqn}", f"portals={portals}", "--reason", "sample")
    run("storage", "add", "lvm", "vg01", "vgname=vg01", f"base=san:{san.wwids['vm-01']}", "--reason", "sample")


def add_luns(cluster: Cluster, san: SimulatedSan) -> None:
    """Configure the SAN's LUNs, and wait until every node reports all of them."""
    configure(cluster.nodes[0].run, san)
    for node in cluster.nodes:
        cluster.wait_for(f"{node.name} reports that all hosts are in sync and have their paths", partial(_is_settled, node, san))


def label_ports(cluster: Cluster, san: SimulatedSan) -> None:
    """Give each port the name and the fabric that it has in the simulated SAN. Controllers and arrays are left to rules and the user."""
    ports = [*san.array_ports, *san.wiring.host_ports]
    addresses = [port.address for port in ports]
    for port in ports:
        if addresses.count(port.address) > 1:  # a group address, or the slot of every host's SAS adapter
            continue
        label = {"ports": [port.address], "name": port.name, "fabric": port.fabric, "reason": "sample"}
        AgentClient(str(cluster.nodes[0].socket), START_SECONDS).request("POST", "/v1/san/labels", body=label)


def _is_settled(node: Node, san: SimulatedSan) -> bool:
    status = node.get("/v1/status")
    if any(entry["apply"]["state"] != "in-sync" for entry in status["nodes"]):
        return False
    if not san.setup:
        return bool(status["cluster_state"] == "healthy")
    # Some setups have warnings until the admin accepts them.
    links_up = [link for link in node.get("/v1/san")["links"] if link["state"] == "up"]
    has_all_links = len(links_up) >= sum(len(san.links(name)) for name in san.node_names)
    return has_all_links and all(lun["state"] == "healthy" for lun in status["luns"] if lun["wwid"] in san.wwids.values())
