"""The question whether parts of the SAN can be stopped, with the evidence that the snapshot does not contain."""

from collections.abc import Collection, Mapping, Sequence, Set
from dataclasses import dataclass, field
from math import inf
from typing import NamedTuple

from agent.cluster.san.caveats import Caveat
from agent.cluster.san.parts import Link, Part
from agent.cluster.san.paths import SanNode
from apply.cells.audit.facts import Reading
from apply.cells.audit.iscsid import IscsidFacts
from apply.cells.audit.paths import PathFacts
from apply.cells.connections import ConnectionFacts
from apply.cells.direct_disks import PathlessStorage
from apply.config.agentless_nodes import AgentlessNodes
from store.replica.feature_level import MAX_LEVEL

DEFAULT_SETTLE_SECONDS = 60


class NodeAges(NamedTuple):
    """Lower bounds of the seconds since the links of one node last changed: of those in `changed`, and of all `others`.

    `detection` is the time that the node may need to notice that an idle path is dead. The `new` links have only appeared.
    The `suspected` ones belong to a map of which an unknown path has failed.
    """

    others: float
    changed: Mapping[Link, float] = {}
    detection: float = inf
    new: Collection[Link] = ()
    suspected: Collection[Link] = ()

    def of(self, link: Link) -> float:
        """Return the age of one link."""
        return self.changed.get(link, self.others)


@dataclass(frozen=True)
class Question:
    """The parts to stop, the conditions, and further evidence. `ages` lacks the nodes that do not report them."""

    parts: Sequence[Part]
    ages: Mapping[str, NodeAges]
    min_paths: int = 1
    settle: float = DEFAULT_SETTLE_SECONDS
    maintenance: Sequence[Part] = ()
    """No path through one of these parts counts."""
    doubts: Mapping[str, Sequence[Caveat]] = field(default_factory=dict)
    """By node, further reasons to distrust its report, as clauses that follow its name."""
    general_doubts: Sequence[Caveat] = ()
    pathless: Mapping[str, Sequence[PathlessStorage]] = field(default_factory=dict)
    without_guests: Collection[str] = ()
    """The unreachable nodes whose last report shows that no guest was running."""
    unused_luns: Mapping[str, Set[str]] = field(default_factory=dict)
    """For the same nodes, the LUNs that were unused although their patterns do not show that."""
    ignored_nodes: Collection[str] = ()
    ignored_luns: frozenset[str] = frozenset()
    """WWIDs, and names of storages without paths."""
    level: int = MAX_LEVEL
    """The cluster's feature level."""
    probes: Mapping[str, Reading[PathFacts]] = field(default_factory=dict)
    """The results of the MTU probe on the nodes that have a current report."""
    iscsid: Mapping[str, Reading[IscsidFacts]] = field(default_factory=dict)
    """The state of iscsid on the same nodes."""
    connections: Mapping[str, ConnectionFacts] = field(default_factory=dict)
    """The connections of those that report them. They affect only the warnings."""
    agentless: AgentlessNodes = field(default_factory=AgentlessNodes)

    def leaves_out(self, node: SanNode) -> bool:
        """Return whether the node's links are not awaited. The LUNs that it last used may still prevent a yes."""
        is_idle = (node.maintenance or node.left) and node.name in self.without_guests
        return not node.fresh and (is_idle or node.name in self.ignored_nodes)

    def has_settled(self, link: Link) -> bool:
        """Return whether the link is known to have been unchanged for the settle time."""
        return link.node in self.ages and self.ages[link.node].of(link) >= self.settle
