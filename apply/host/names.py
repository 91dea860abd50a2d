"""The names of this host."""

import socket


def host_names(node: str) -> frozenset[str]:
    """Return the names by which Proxmox VE may know this host. It uses the host name, which may differ from the node's name."""
    return frozenset({node, socket.gethostname().partition(".")[0]})
