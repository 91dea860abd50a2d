"""The common causes of sick paths, which are up but slow, erring or flapping.

Only a busy path can be found sick, so the other paths of a link prove nothing: a link is sick if any of its paths is. A link without
a sick path clears its parts. If it is merely idle, a narrower part is named, about which the statement is still true.

Two or more slow or erring paths give a cause of the kind `sick`, with the ID `sick:PART`. It has no event of its own.
"""

from collections import defaultdict
from collections.abc import Sequence, Set
from typing import NamedTuple

from agent.cluster.san.faults.cover import explain_links
from agent.cluster.san.faults.losses import observed_groups
from agent.cluster.san.faults.silent_nodes import NO_AGES, FaultAges, LinkEvidence, as_last_reported, still_valid
from agent.cluster.san.graph import LinkState, San
from agent.cluster.san.parts import Link, Part
from agent.cluster.san.paths import Group, PathState


class SickPart(NamedTuple):
    """A set of sick links and the parts that fit it equally well. `groups` are the LUNs with a sick path on them, by node."""

    parts: tuple[Part, ...]
    links: frozenset[Link]
    paths: int
    groups: tuple[tuple[str, Group], ...]


def trace_sick_paths(
    san: San, observed: Sequence[tuple[str, Group]], state: PathState, ignored: Set[Link] = frozenset(), ages: FaultAges = NO_AGES
) -> list[SickPart]:
    """Return the fewest parts that explain the paths of the `observed` groups in this state.

    A single path is traced to no part. The `ignored` links count neither for nor against a part.
    """
    groups = groups_by_link(san, observed, state)
    current = _evidence(san, groups.keys(), ignored)
    if not current.bad:
        return []
    silent = as_last_reported(san, ages.reports)
    last_sick = groups_by_link(silent, observed_groups(silent), state).keys()
    last = still_valid(san.parts, _evidence(silent, last_sick, ignored), current, ages)
    traced = []
    for explanation in explain_links(san.parts, current.bad | last.bad, current.good | last.good):
        links = explanation.suspect.links.intersection(current.bad)
        users = tuple(user for link in sorted(links) for user in groups[link])
        traced.append(SickPart(explanation.suspect.parts, links, sum(len(group.luns) for _, group in users), users))
    return [part for part in traced if part.paths > 1]


def groups_by_link(san: San, observed: Sequence[tuple[str, Group]], state: PathState) -> dict[Link, list[tuple[str, Group]]]:
    """Return the links with a path in this state, and the `observed` group of each such path."""
    groups: dict[Link, list[tuple[str, Group]]] = defaultdict(list)
    for node, group in observed:
        for path in group.pattern.paths:
            if path.state is not state:
                continue
            link = Link(node, path.host_port, path.array_port)
            if link in san.links:
                groups[link].append((node, group))
    return groups


def _evidence(san: San, sick: Set[Link], ignored: Set[Link]) -> LinkEvidence:
    up = {link for link, status in san.links.items() if status.state is LinkState.UP}
    return LinkEvidence(sick - ignored, up - sick - ignored)
