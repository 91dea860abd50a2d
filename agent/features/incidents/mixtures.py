"""The parts that only seem to have failed, while the nodes report two overlapping failures or their recovery one after the other.

If a controller and a port of its partner are down, the first node to report both has no working link on one host port, and so has the
last node to recover. That host port is a *mixture* of the two failures, and gets no incident of its own.
"""

from collections.abc import Sequence, Set

from msgspec.structs import replace

from agent.cluster.san.parts import Link
from agent.features.incidents.faults import SeenFault
from agent.features.incidents.model import ACCESS, Episode, Headline, Level


def is_failed_part(headline: Headline) -> bool:
    """Return whether the subject is a part whose paths are down."""
    return headline.level is Level.PART and headline.family == ACCESS


def continues(fault: SeenFault, episode: Episode) -> bool:
    """Return whether the fault of a part or a node is the episode's failure, or a remainder of it."""
    headline = episode.incident.headline
    return headline.id == fault.headline.id or (headline.level is Level.PART and fault.links <= episode.links)


def is_still_named(episode: Episode, fault: SeenFault, faults: Sequence[SeenFault]) -> bool:
    """Return whether the episode's part has a fault of its own beside this failed part, and so is a second failure."""
    headline = episode.incident.headline
    if not is_failed_part(headline) or not is_failed_part(fault.headline):
        return False
    return any(other is not fault and is_failed_part(other.headline) and other.headline.id == headline.id for other in faults)


def remainders(fault: SeenFault, episodes: Sequence[Episode], down_links: Set[Link]) -> dict[Episode, SeenFault]:
    """Return each episode's share of a fault that consists of the rest of several failures, of which one has begun to recover."""
    if not is_failed_part(fault.headline) or any(continues(fault, episode) for episode in episodes):
        return {}
    sharing = [episode for episode in episodes if is_failed_part(episode.incident.headline) and not fault.links.isdisjoint(episode.links)]
    has_new_links = bool(fault.links.difference(*(episode.links for episode in sharing)))
    if has_new_links or all(episode.links <= down_links for episode in sharing):
        return {}
    shares = {}
    for episode in sharing:
        links = fault.links.intersection(episode.links)
        headline = replace(fault.headline, weight=(len(links), len(links)))
        shares[episode] = fault._replace(headline=headline, links=links, planned=episode.incident.planned)
    return shares


def links_of_others(episode: Episode, fault: SeenFault, faults: Sequence[SeenFault]) -> set[Link]:
    """Return the links that the other `faults` explain, if the episode's part is no longer named and is a mixture of them and `fault`."""
    if not is_failed_part(episode.incident.headline) or not is_failed_part(fault.headline) or fault.links.isdisjoint(episode.links):
        return set()
    parts = [other for other in faults if is_failed_part(other.headline)]
    if any(continues(other, episode) or episode.links <= other.part_links for other in parts):
        return set()
    return {link for other in parts for link in other.links - fault.part_links if link in episode.links}
