"""The links of a snapshot, sorted by what their paths say about them."""

from collections import defaultdict
from collections.abc import Mapping, Sequence, Set
from typing import NamedTuple

from agent.cluster.san.faults.losses import Loss, looks_unmapped
from agent.cluster.san.faults.silent_nodes import LinkEvidence
from agent.cluster.san.graph import LinkState, San
from agent.cluster.san.parts import Link


class LinkStates(NamedTuple):
    """The links by the state of their paths. `partly_down` has the number of LUNs whose path is down on each link that is up."""

    down: Set[Link]
    failing: Set[Link]
    good: Set[Link]
    partly_down: Mapping[Link, int]

    @property
    def evidence(self) -> LinkEvidence:
        return LinkEvidence(self.down | self.failing, self.good)


def link_states(san: San, losses: Sequence[Loss]) -> LinkStates:
    """Return the states of the links of `san`, whose down paths are the `losses`."""
    down = {link for loss in losses for link in loss.links if link in san.links and san.links[link].state is LinkState.DOWN}
    partly_down = _partly_down_links(san, losses, down)
    # One LUN's down path is usually no fault of its link. But the last path of a returning link still belongs to that outage.
    returning = {link for loss in losses if loss.group.pattern.arriving for link in loss.links}
    failing = {link for link, luns in partly_down.items() if luns > 1 or link in returning}
    good = {link for link, status in san.links.items() if status.state is LinkState.UP and link not in partly_down}
    return LinkStates(down, failing, good, partly_down)


def _partly_down_links(san: San, losses: Sequence[Loss], down: Set[Link]) -> dict[Link, int]:
    """Return the links that are up, each with its number of LUNs whose path is down. An unmapped LUN says nothing about a link."""
    partly_down: dict[Link, int] = defaultdict(int)
    for loss in losses:
        if looks_unmapped(loss, down):
            continue
        for link in set(loss.links):
            if link in san.links and link not in down:
                partly_down[link] += len(loss.group.luns)
    return partly_down
