"""A node's place in a Proxmox VE cluster, and the storages through which the other nodes of that cluster may use its LUNs."""

from collections.abc import Sequence

from apply.cells.audit.facts import Facts
from store.health.detail import Detail


class SharedStorage(Detail, frozen=True):
    """An enabled storage that is shared or of the type `iscsi`, whichever nodes it is for."""

    id: str = ""
    type: str = ""
    nodes: Sequence[str] | None = None
    """Its `nodes` line, or None for all nodes."""
    luns: Sequence[str] | None = None
    """The reporting node's LUNs that it is on, or None if they are unknown or do not fit into the cell."""


class ProxmoxFacts(Facts, frozen=True):
    """The content of /etc/pve/.members, and the shared storages. Everything is empty on a host without Proxmox VE."""

    SUBJECT = "proxmox"

    nodename: str = ""
    cluster: str = ""
    nodes: Sequence[str] = []
    storages: Sequence[SharedStorage] = []
