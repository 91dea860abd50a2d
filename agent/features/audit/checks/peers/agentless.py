"""The check that every node of Proxmox VE that can use a LUN has an agent."""

from collections.abc import Iterator

from agent.cluster.view.queries.agentless_nodes import agentless_nodes
from agent.features.audit.model.check import Examined, NotChecked, Result, Warn, about
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.proxmox import ProxmoxFacts
from apply.config.agentless_nodes import restriction_hint


def nodes_without_agent(evidence: AuditEvidence) -> Iterator[Result]:
    """Find the nodes without an agent for which a shared storage on the LUNs is enabled."""
    members = evidence.config.members if evidence.config is not None else evidence.nodes
    agentless = agentless_nodes(evidence.cells, members, evidence.nodes)
    yield from (Examined(node, 1) for node, facts in evidence.facts(ProxmoxFacts).items() if facts.nodename)
    for node in agentless.using().nodes:
        for storage in node.storages:
            if node.possible_agents or storage.luns is None:
                step = "Install Pathmesh on that node, and let it join. Upgrade the agents that lack a Proxmox VE name"
                yield NotChecked(node.name, node._replace(storages=(storage,)).describe(), settle=step)
                continue
            names = ", ".join(storage.without_agent)
            text = about("the Proxmox VE storage {storage} is enabled for {nodes}, where no agent runs", storage=storage.id, nodes=names)
            cure = f"Install Pathmesh on {names}, and run `pathmesh join -` there. {restriction_hint([storage])}"
            yield Warn(node.name, text, cure, luns=storage.luns, key=storage.id)
