"""The common causes of sick paths, which are up but slow, erring or flapping.

Only a busy path can be found sick, so the other paths of a link prove nothing: a link is sick if any of its paths is. A link without
a sick path clears its parts. If it is merely idle, a narrower part is named, about which the statement is still true.

Two or more slow or erring paths give a cause of the kind `sick`, with the ID `sick:PART`. It has no event of its own.
"""

from collections import Counter, defaultdict
from collections.abc import Sequence, Set
from typing import NamedTuple

from agent.cluster.san.faults.cover import explain_links
from agent.cluster.san.graph import LinkState, San
from agent.cluster.san.parts import Link, Part
from agent.cluster.san.paths import Group, PathState


class SickPart(NamedTuple):
    """A set of sick links and the parts that fit it equally well. `groups` are the LUNs with a sick path on them, by node."""

    parts: tuple[Part, ...]
    links: frozenset[Link]
    paths: int
    groups: tuple[tuple[str, Group], ...]


def trace_sick_paths(san: San, observed: Sequence[tuple[str, Group]], state: PathState, ignored: Set[Link] = frozenset()) -> list[SickPart]:
    """Return the fewest parts that explain the paths of the `observed` groups in this state.

    A single path is traced to no part. The `ignored` links count neither for nor against a part.
    """
    counts: Counter[Link] = Counter()
    groups: dict[Link, list[tuple[str, Group]]] = defaultdict(list)
    for node, group in observed:
        for path in group.pattern.paths:
            if path.state is not state:
                continue
            link = Link(node, path.host_port, path.array_port)
            if link in san.links and link not in ignored:
                counts[link] += len(group.luns)
                groups[link].append((node, group))
    if not counts:
        return []
    good = {link for link, status in san.links.items() if status.state is LinkState.UP and link not in counts}
    traced = []
    for explanation in explain_links(san.parts, set(counts), good - ignored):
        suspect = explanation.suspect
        users = tuple(user for link in sorted(suspect.links) for user in groups[link])
        traced.append(SickPart(suspect.parts, suspect.links, sum(counts[link] for link in suspect.links), users))
    return [part for part in traced if part.paths > 1]
