"""The nodes of Proxmox VE that have no agent, found by comparing its list of nodes with the names that the agents report.

Each agent reads its own name in Proxmox VE and the list of nodes from `/etc/pve/.members`. A listed node has no agent if no member of the
Pathmesh cluster has reported its name. An agent that is offline or has another name in Pathmesh still counts.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from apply.cells.audit.facts import Reading
from apply.cells.audit.proxmox import ProxmoxFacts, SharedStorage
from apply.options.values import NODE_NAME_PATTERN, STORAGE_ID
from store.errors import abbreviate_list
from store.shell import shell_command

_MAX_LISTED = 4


class StorageUse(NamedTuple):
    """A shared storage that is enabled for a node without an agent. `luns` is None if it may be on any LUN."""

    id: str
    luns: frozenset[str] | None
    without_agent: tuple[str, ...]
    other_nodes: tuple[str, ...]
    """The nodes for which it is enabled: those that are known to have no agent, and all others."""


def restriction_hint(storages: Sequence[StorageUse]) -> str:
    """Return the sentence that offers to disable the storages for all nodes without an agent, so that no hint undoes another."""
    names = sorted({name for storage in storages for name in storage.without_agent})
    steps = []
    for storage in storages:
        if storage.other_nodes:
            steps.append(f"run `{shell_command('pvesm', 'set', storage.id, '--nodes', ','.join(storage.other_nodes))}`")
        else:  # an empty list would not restrict the storage
            steps.append(f"disable the storage {storage.id}")
    return f"If {', '.join(names)} {'has' if len(names) == 1 else 'have'} no access to the SAN, {' and '.join(steps)} in Proxmox VE"


class AgentlessNode(NamedTuple):
    """A node of Proxmox VE whose name no agent reports."""

    name: str
    storages: tuple[StorageUse, ...]
    possible_agents: tuple[str, ...] = ()
    """The agents that may run on it, because they do not report their name in Proxmox VE. Without any, it has no agent."""

    @property
    def known_storages(self) -> list[StorageUse]:
        """The storages whose LUNs are known."""
        return [storage for storage in self.storages if storage.luns is not None]

    @property
    def is_certain(self) -> bool:
        """Whether it is known both that the node has no agent, and that it has a storage on the LUNs."""
        return not self.possible_agents and bool(self.known_storages)

    def describe(self) -> str:
        """Return a clause that names the node and its storages, and says what is unknown."""
        names = [storage.id for storage in self.known_storages or self.storages]
        storages = f"the storage{'s' if len(names) > 1 else ''} {abbreviate_list(names, _MAX_LISTED)}"
        if self.possible_agents:
            agents = abbreviate_list(self.possible_agents, _MAX_LISTED)
            return f"the Proxmox VE node {self.name} can use {storages}, and may have no agent (no Proxmox VE name is known for {agents})"
        unknown = "" if self.known_storages else ", whose LUNs are unknown"
        return f"the Proxmox VE node {self.name} has no agent, and can use {storages}{unknown}"


class AgentlessNodes(NamedTuple):
    """The nodes without an agent. `unread` has the agents whose Proxmox VE cluster may have further ones, each with the reason."""

    nodes: Sequence[AgentlessNode] = ()
    unread: Mapping[str, str] = {}

    def using(self, luns: Collection[str] | None = None) -> "AgentlessNodes":
        """Return only the nodes and storages that may use one of these LUNs, or any LUN."""
        nodes = []
        for node in self.nodes:
            storages = tuple(use for use in node.storages if luns is None or use.luns is None or not use.luns.isdisjoint(luns))
            if storages:
                nodes.append(node._replace(storages=storages))
        return self._replace(nodes=nodes)

    @property
    def certain(self) -> list[AgentlessNode]:
        """The nodes that are known to have no agent and a storage on the LUNs."""
        return [node for node in self.nodes if node.is_certain]

    @property
    def unknown(self) -> list[str]:
        """The reasons why there may be more nodes than the `certain` ones, as clauses."""
        return [*(node.describe() for node in self.nodes if not node.is_certain), *self.unread_clauses()]

    def unread_clauses(self) -> Iterator[str]:
        """Yield a clause for each reason in `unread`."""
        for reason in dict.fromkeys(self.unread.values()):
            agents = abbreviate_list([agent for agent, own in self.unread.items() if own == reason], _MAX_LISTED)
            yield f"the other nodes of Proxmox VE are unknown on {agents} ({reason})"


def find_agentless(readings: Mapping[str, Reading[ProxmoxFacts]], current: Collection[str], on_proxmox: Collection[str]) -> AgentlessNodes:
    """Return all nodes without an agent, also those without storages.

    `readings` has the last report of every member, reachable or not. The reports of the `current` members are up to date. The members
    in `on_proxmox` are known from other reports to run Proxmox VE.
    """
    clusters: dict[str, dict[str, ProxmoxFacts]] = defaultdict(dict)
    unnamed = []
    for agent, (facts, error) in sorted(readings.items()):
        if facts is not None and facts.nodename:
            clusters[facts.cluster][agent] = facts
        elif facts is None or error:
            unnamed.append(agent)
    up_to_date = {agent for agent in current if agent in readings and not readings[agent].error}
    # An agent that is offline may list a node or a storage that was removed since. Its lists count only if there are no better ones.
    sources = {name: [agents[agent] for agent in agents if agent in up_to_date] or [*agents.values()] for name, agents in clusters.items()}
    unmatched = {name: _listed(sources[name]) - {facts.nodename for facts in agents.values()} for name, agents in clusters.items()}
    namesakes = {name.lower() for names in unmatched.values() for name in names}
    spare = tuple(agent for agent in unnamed if agent.lower() not in namesakes)
    nodes: list[AgentlessNode] = []
    for cluster, names in sorted(unmatched.items()):
        # An agent is usually named like its host, so one without a name accounts only for that node if there is one.
        possible = {name: tuple(agent for agent in unnamed if agent.lower() == name.lower()) or spare for name in sorted(names)}
        nodes += _with_storages(possible, sources[cluster], clusters[cluster].values())
    placed = {agent for node in nodes for agent in node.possible_agents}
    unread = {agent: readings[agent].error for agent in unnamed if agent in on_proxmox and agent not in placed}
    for agents in clusters.values():
        if up_to_date.isdisjoint(agents):
            unread |= {agent: readings[agent].error for agent in agents if readings[agent].error}
    return AgentlessNodes(nodes, unread)


def _listed(reports: Collection[ProxmoxFacts]) -> set[str]:
    return set(filter(NODE_NAME_PATTERN.fullmatch, {name for facts in reports for name in facts.nodes}))


def _with_storages(
    possible_agents: Mapping[str, tuple[str, ...]], sources: Collection[ProxmoxFacts], reports: Collection[ProxmoxFacts]
) -> Iterator[AgentlessNode]:
    """Yield the unmatched nodes of one cluster. The `sources` define the storages, and all `reports` contribute their LUNs."""
    if not possible_agents:
        return
    listed = _listed(sources)
    enabled: dict[str, set[str]] = defaultdict(set)
    for facts in sources:
        for storage in facts.storages:
            if STORAGE_ID.fullmatch(storage.id):  # it becomes an argument of a printed command
                enabled[storage.id].update(listed if storage.nodes is None else filter(NODE_NAME_PATTERN.fullmatch, storage.nodes))
    versions: dict[str, list[SharedStorage]] = defaultdict(list)
    for facts in reports:
        for storage in facts.storages:
            versions[storage.id].append(storage)
    uses = []
    for storage_id, names in sorted(enabled.items()):
        luns = _luns_of(versions[storage_id])
        without_agent = {name for name in names if possible_agents.get(name) == ()}
        if luns is None or luns:
            uses.append(StorageUse(storage_id, luns, tuple(sorted(without_agent)), tuple(sorted(names - without_agent))))
    for name, agents in possible_agents.items():
        yield AgentlessNode(name, tuple(use for use in uses if name in enabled[use.id]), agents)


def _luns_of(versions: Collection[SharedStorage]) -> frozenset[str] | None:
    """Return the LUNs of a storage. A volume group has the same LUNs on all nodes, but a target can offer each node other ones."""
    luns = frozenset(wwid for storage in versions for wwid in storage.luns or ())
    is_unknown = any(storage.luns is None and (storage.type == "iscsi" or not luns) for storage in versions)
    return None if is_unknown else luns
