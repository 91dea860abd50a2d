"""The nodes of Proxmox VE that have no agent, according to the nodes' last reports."""

from collections.abc import Collection

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.reported_cells import ReportedCells
from apply.cells.audit.facts import read_facts
from apply.cells.audit.proxmox import ProxmoxFacts
from apply.config.agentless_nodes import AgentlessNodes, find_agentless
from store.health.cells import AUDIT_FACTS, PROXMOX_STORAGES


def agentless_users(view: ClusterView, wwid: str) -> AgentlessNodes:
    """Return the nodes without an agent that may use a LUN. There are none only if both `certain` and `unknown` are empty."""
    return agentless_nodes(view, view.config.members, view.fresh_nodes()).using([wwid])


def agentless_nodes(cells: ReportedCells, members: Collection[str], current: Collection[str]) -> AgentlessNodes:
    """Return all nodes without an agent. A node that has left the cluster is not among the `members`, so it is one of them."""
    readings, on_proxmox = {}, []
    for name in members:
        cell = cells.cell(name, AUDIT_FACTS, ProxmoxFacts.SUBJECT)
        readings[name] = read_facts(cell, ProxmoxFacts)
        # A host without Proxmox VE has nothing that it could fail to read or to report.
        has_failed = cell is not None and bool(readings[name].error)
        if has_failed or cells.cell(name, PROXMOX_STORAGES, "storages") is not None:
            on_proxmox.append(name)
    return find_agentless(readings, current, on_proxmox)
