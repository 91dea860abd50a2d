"""The fewest parts that explain a set of bad links: a minimum set cover."""

import heapq
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Set
from typing import NamedTuple

from agent.cluster.san.parts import Link, Part, components

EXACT_UP_TO = 3
"""The largest number of overlapping suspects that is searched exactly. Beyond it the choice is greedy."""


class Suspect(NamedTuple):
    """A set of bad links, and the parts that have exactly these bad links and no good one, from narrow to wide."""

    links: frozenset[Link]
    parts: tuple[Part, ...]


class Explanation(NamedTuple):
    """A suspect of the shortest answer. `alternatives` are the equally short answers for its links that do without it."""

    suspect: Suspect
    alternatives: tuple[tuple[Suspect, ...], ...] = ()
    is_behind_another: bool = False
    """Whether the paths would be down anyway, so that only host ports without a link show this fault."""


def explain_links(parts: Iterable[Part], bad: Set[Link], good: Set[Link]) -> list[Explanation]:
    """Return the fewest suspects that cover the `bad` links. A part with a `good` link is no suspect, and other links prove nothing."""
    names: dict[frozenset[Link], list[Part]] = defaultdict(list)
    for part in parts:
        if part.links.isdisjoint(good) and (links := part.links.intersection(bad)):
            names[links].append(part)
    suspects: list[Suspect] = []
    suspects_on: dict[Link, list[int]] = defaultdict(list)
    for links in sorted(names, key=len, reverse=True):  # the sort is stable, so all nodes choose alike
        if any(links < suspects[index].links for index in suspects_on[min(links)]):
            continue
        for link in links:
            suspects_on[link].append(len(suspects))
        suspects.append(Suspect(links, tuple(names[links])))
    explanations = []
    for area in components(suspect.links for suspect in suspects):  # independent faults do not count towards the limit
        indices = sorted({index for link in area for index in suspects_on[link]})
        best, *others = _shortest_covers(frozenset(area), [suspects[index] for index in indices])
        explanations += [Explanation(suspect, tuple(other for other in others if suspect not in other)) for suspect in best]
    return explanations


def _shortest_covers(links: frozenset[Link], suspects: list[Suspect]) -> list[tuple[Suspect, ...]]:
    for size in range(1, EXACT_UP_TO + 1):
        if covers := sorted({tuple(sorted(cover)) for cover in _covers(links, suspects, size)}):
            return [tuple(suspects[index] for index in cover) for cover in covers]
    return [_without_redundant(_greedy_cover(links, suspects))]


def _greedy_cover(links: frozenset[Link], suspects: list[Suspect]) -> list[Suspect]:
    """Repeatedly choose the suspect that covers the most remaining links. A gain can only shrink, so only the best is counted again."""
    chosen, remaining = [], set(links)
    queue = sorted((-len(suspect.links), index) for index, suspect in enumerate(suspects))
    while remaining:
        negated_gain, index = heapq.heappop(queue)
        covered = suspects[index].links & remaining
        if len(covered) < -negated_gain:
            heapq.heappush(queue, (-len(covered), index))
        else:
            chosen.append(suspects[index])
            remaining -= covered
    return chosen


def _without_redundant(chosen: list[Suspect]) -> tuple[Suspect, ...]:
    """Remove each suspect whose links the others cover."""
    coverage = Counter(link for suspect in chosen for link in suspect.links)
    needed = []
    for suspect in chosen:
        if all(coverage[link] > 1 for link in suspect.links):
            coverage.subtract(suspect.links)
        else:
            needed.append(suspect)
    return tuple(needed)


def _covers(links: frozenset[Link], suspects: list[Suspect], size: int) -> Iterator[tuple[int, ...]]:
    """Yield the indices of up to `size` suspects that cover the links. One of them must contain the first link, and few do."""
    if not links:
        yield ()
    elif size:
        first = min(links)
        for index, suspect in enumerate(suspects):
            if first in suspect.links:
                yield from ((index, *rest) for rest in _covers(links - suspect.links, suspects, size - 1))
