"""The nodes of Proxmox VE that have no agent. Their paths are unknown, so they may depend on any part that leads to their LUNs."""

from collections import Counter
from typing import NamedTuple

from agent.cluster.san.caveats import Caveat, Retry, caveat
from agent.cluster.san.checks.not_checked import Unchecked
from agent.cluster.san.checks.question import Question
from agent.cluster.san.graph import San
from agent.cluster.san.parts import Part, PartKind
from apply.config.agentless_nodes import AgentlessNode, StorageUse, restriction_hint
from apply.host.identity.transports import medium_of

_TOPIC = "proxmox-nodes"


class AgentlessVerdict(NamedTuple):
    """What the nodes without an agent add to an answer. `left_out` are those that the question excuses."""

    doubts: list[Caveat]
    not_checked: list[Unchecked]
    left_out: list[str]


def check_agentless(san: San, question: Question) -> AgentlessVerdict:
    """Return the doubts about the nodes that could use one of the parts."""
    verdict = AgentlessVerdict([], [], [])
    shared_parts = [part for part in question.parts if not part.node]
    if not shared_parts:
        return verdict
    storages = {storage for node in question.agentless.nodes for storage in node.storages}
    exposed = {storage for storage in storages if _is_exposed(san, storage, shared_parts, question.ignored_luns)}
    nodes = []
    for node in question.agentless.nodes:
        own = tuple(storage for storage in node.storages if storage in exposed)
        if own and node.name in question.ignored_nodes:
            verdict.left_out.append(node.name)
        elif own:
            nodes.append(node._replace(storages=own))
    counts = Counter(node.possible_agents for node in nodes)
    for node in nodes:
        # If the nodes outnumber the agents that may run on them, at least one has no agent.
        if counts[node.possible_agents] > len(node.possible_agents):
            verdict.doubts.append(_doubt(node))
        else:
            verdict.not_checked.append(Unchecked(_TOPIC, f"whether all hosts have an agent: {node.describe()}"))
    verdict.not_checked.extend(Unchecked(_TOPIC, f"whether all hosts have an agent: {why}") for why in question.agentless.unread_clauses())
    return verdict


def _doubt(node: AgentlessNode) -> Caveat:
    excuse = Retry(("--ignore-node", node.name), "If it is switched off, or you have checked its paths yourself, ")
    doubt = caveat("node-without-agent", "{description}", description=node.describe())._replace(nodes=(node.name,))
    if node.possible_agents:
        return doubt.then("Upgrade and start all agents", excuse)
    return doubt.then("Install Pathmesh there", excuse, restriction_hint(node.storages))


def _is_exposed(san: San, storage: StorageUse, parts: list[Part], ignored_luns: frozenset[str]) -> bool:
    """Return whether a host with unknown cabling could reach the storage through one of the parts."""
    if storage.luns is None:
        return True
    luns = storage.luns - ignored_luns
    located: set[str] = set()
    ports: set[str] = set()
    for node in san.nodes.values():
        for group in node.groups:
            if group.pattern.paths and not group.luns.isdisjoint(luns):
                located |= group.luns
                ports.update(path.array_port for path in group.pattern.paths)
    if "" in ports or not luns <= located:
        return True
    return any(_may_lead_to(san, part, port) for part in parts for port in ports)


def _may_lead_to(san: San, part: Part, port: str) -> bool:
    """Return whether the part may lead to the array of this port. The host may use other ports of the array than the agents do."""
    medium = medium_of(port)
    may_share_medium = medium is None or any(link.medium in (medium, None) for link in part.links)
    if part.kind is PartKind.FABRIC and may_share_medium:
        return True
    return not all(san.arrays.are_distinct(port, own) for own in part.array_ports)
