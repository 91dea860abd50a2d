"""The second candidate for a failure that only some nodes have reported so far.

Each multipathd checks its paths on its own schedule. Just after an array port has failed, the working paths of the other nodes are
therefore out of date, and the cause looks like a part of the first node. The cause keeps its ID and its parts, so nothing that follows
them changes. It only names the shared part too.
"""

from collections.abc import Sequence, Set

from agent.cluster.san.faults.causes import Cause
from agent.cluster.san.faults.direct_paths import are_unplugged, unplugged_ports
from agent.cluster.san.graph import LinkState, San
from agent.cluster.san.parts import Link, Part


def reporting_node(cause: Cause) -> str:
    """Return the node if the cause names a part and has the down links of only one node, and otherwise ""."""
    nodes = {link.node for link in cause.links | cause.failing_links}
    return nodes.pop() if len(nodes) == 1 else ""


def with_unconfirmed_parts(san: San, causes: Sequence[Cause], recent: Set[Link]) -> list[Cause]:
    """Return the causes with their `unconfirmed` parts. The other nodes may not have noticed the failure of the `recent` links yet."""
    faulty = {link for cause in causes for link in cause.links | cause.failing_links}
    unplugged = unplugged_ports(san)
    result = []
    for cause in causes:
        links = (cause.links | cause.failing_links) & recent
        # A host port that has lost its link to a switch needs no other node as a witness.
        needs_witness = bool(links) and not are_unplugged(san, links, unplugged)
        result.append(cause._replace(unconfirmed=_shared_part(san, cause, links, faulty)) if needs_witness else cause)
    return result


def _shared_part(san: San, cause: Cause, links: Set[Link], faulty: Set[Link]) -> Part | None:
    """Return the narrowest part that would explain the links, were it not for working links of other nodes."""
    first = min(links)
    for part in san.parts_of(first):
        if part in cause.parts or not links <= part.links:
            continue
        witnesses = {link.node for link in part.links - faulty if san.links[link].state is LinkState.UP}
        if witnesses and first.node not in witnesses:
            return part
    return None
