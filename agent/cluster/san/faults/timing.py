"""The order in which links went down. It follows from the times of one node wherever possible, so that no clocks need to agree."""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from enum import Enum, auto

from agent.cluster.san.graph import San
from agent.cluster.san.parts import Link

TOGETHER_SECONDS = 30
"""With multipathd's default intervals, a node notices one failure on all of its links within this time."""


class Timing(Enum):
    """When some links went down, compared with others. A node forgets the times when its host reboots."""

    EARLIER = auto()
    TOGETHER = auto()
    LATER = auto()
    UNKNOWN = auto()


def timing(san: San, links: Iterable[Link], others: Iterable[Link]) -> Timing:
    """Compare the last change of `links` with that of `others`."""
    ages, other_ages = _youngest(san, links), _youngest(san, others)
    if ages.keys().isdisjoint(other_ages):
        # A wrong clock can hide that they went down together, but must not prove an order.
        times, other_times = _wall_times(san, ages), _wall_times(san, other_ages)
        is_together = any(abs(time - other) <= TOGETHER_SECONDS for time in times for other in other_times)
        return Timing.TOGETHER if is_together else Timing.UNKNOWN
    seen = set()
    for node in ages.keys() & other_ages.keys():
        age, other_age = ages[node], other_ages[node]
        if abs(age - other_age) > TOGETHER_SECONDS:
            seen.add(Timing.EARLIER if age > other_age else Timing.LATER)
        elif max(age, other_age) < san.nodes[node].link_times.others:
            return Timing.TOGETHER  # a node that disagrees has had a further fault
    return seen.pop() if len(seen) == 1 else Timing.UNKNOWN


def _wall_times(san: San, ages: Mapping[str, float]) -> list[float]:
    """Return the times of those changes that their nodes have seen."""
    times = {node: san.nodes[node].link_times for node in ages}
    return [times[node].latest - age for node, age in ages.items() if age < times[node].others]


def _youngest(san: San, links: Iterable[Link]) -> dict[str, float]:
    ages = defaultdict(list)
    for node, host_port, array_port in links:
        times = san.nodes[node].link_times
        ages[node].append(times.changed.get((host_port, array_port), times.others))
    return {node: min(of_node) for node, of_node in ages.items()}
