"""Separate network hosts for nodes on one machine: network namespaces on a bridge, partitioned with nftables.

Requires root, iproute2 and nftables.
"""

import os
import shutil
import subprocess
from collections.abc import Sequence

from scripts.cluster.nodes import Node

NETWORK = "10.213.7"
"""The address prefix of the bridge network, which exists only inside the namespaces."""


def why_not() -> str:
    """Return the reason why namespaces cannot be used on this machine, or an empty string."""
    if os.geteuid() != 0:
        return "network namespaces need root"
    missing = [tool for tool in ("ip", "nft") if shutil.which(tool) is None]
    return f"{' and '.join(missing)} not installed (packages iproute2, nftables)" if missing else ""


class Namespaces:
    """A network namespace for each node and one for the bridge that connects them. `close` removes them all."""

    def __init__(self, nodes: Sequence[Node]) -> None:
        self._prefix = f"pm{os.getpid()}"
        self._switch = f"{self._prefix}-sw"
        self._created: list[str] = []
        self._nodes = list(nodes)
        try:
            self._create(self._switch)
            _run("ip", "-n", self._switch, "link", "add", "br0", "type", "bridge")
            _run("ip", "-n", self._switch, "link", "set", "br0", "up")
            for number, node in enumerate(nodes, 1):
                self._add_host(node, number)
        except BaseException:
            self.close()
            raise

    def address(self, node: Node) -> str:
        """Return the node's address on the bridge."""
        return f"{NETWORK}.{self._nodes.index(node) + 1}"

    def enter(self, node: Node) -> tuple[str, ...]:
        """Return the command prefix that runs a program in the node's namespace."""
        return ("ip", "netns", "exec", self._name(node))

    def partition(self, *sides: Sequence[Node]) -> None:
        """Drop incoming packets from nodes on other sides, on every node."""
        for side in sides:
            blocked = [self.address(node) for other in sides if other is not side for node in other]
            for node in side:
                rules = "".join(f"add rule inet cut from ip saddr {address} drop\n" for address in blocked)
                script = f"add table inet cut\nadd chain inet cut from {{ type filter hook input priority 0; }}\n{rules}"
                _run(*self.enter(node), "nft", "-f", "-", text=script)

    def heal(self) -> None:
        """Remove the partition."""
        for node in self._nodes:
            _run(*self.enter(node), "nft", "delete", "table", "inet", "cut")

    def close(self) -> None:
        """Delete the namespaces and everything in them."""
        for name in reversed(self._created):
            subprocess.run(["ip", "netns", "del", name], check=False, capture_output=True)
        self._created.clear()

    def _name(self, node: Node) -> str:
        return f"{self._prefix}-{node.name}"

    def _create(self, name: str) -> None:
        _run("ip", "netns", "add", name)
        self._created.append(name)
        _run("ip", "-n", name, "link", "set", "lo", "up")

    def _add_host(self, node: Node, number: int) -> None:
        name = self._name(node)
        self._create(name)
        _run("ip", "-n", self._switch, "link", "add", f"v{number}", "type", "veth", "peer", "name", "eth0", "netns", name)
        _run("ip", "-n", self._switch, "link", "set", f"v{number}", "master", "br0", "up")
        _run("ip", "-n", name, "address", "add", f"{NETWORK}.{number}/24", "dev", "eth0")
        _run("ip", "-n", name, "link", "set", "eth0", "up")


def configure_address(node: Node, address: str) -> None:
    """Configure the node to listen on `address` with the default ports."""
    gossip = {
        "listen": f"tcp://{address}:7946",
        "advertise": f"tcp://{address}:7946",
        "join_listen": f"tcp://{address}:7947",
        "join_advertise": f"tcp://{address}:7947",
    }
    node.settings = {**node.settings, "gossip": gossip}
    node.prepare()


def _run(*command: str, text: str = "") -> None:
    result = subprocess.run(command, input=text, capture_output=True, text=True, timeout=60, check=False)
    if result.returncode:
        raise AssertionError(f"{' '.join(command)}: exit {result.returncode}: {result.stderr.strip()[-400:]}")
