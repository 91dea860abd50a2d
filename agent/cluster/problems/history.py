"""What became of the problems that this node has listed. This module does no I/O, and nothing is stored.

state of a problem   event                                                         next state
listed               it is missing, and other problems continue it                 changed
listed               it is missing, and the state of one of its nodes is unknown   hidden
listed or hidden     it is missing, and the state of its nodes is known            ended
hidden               other problems continue it                                    changed
any                  its ID is listed again                                        listed
"""

from collections.abc import Collection, Mapping, Sequence, Set
from typing import NamedTuple

from agent.cluster.diagnosis.grouped.extent import Places
from agent.cluster.diagnosis.grouped.group import NO_ACCESS
from agent.cluster.diagnosis.grouped.problem import Problem
from agent.cluster.diagnosis.outages import Link
from store.codes.table import FOLLOWS_PATH_LOSS, FOLLOWS_SICK_PATH, NAMES_PATH_FAULT
from store.limits import limit

_ABOUT_PATHS = FOLLOWS_PATH_LOSS | FOLLOWS_SICK_PATH | NAMES_PATH_FAULT | NO_ACCESS


class Sighting(NamedTuple):
    """The facts about a listed problem by which its continuation is recognized. Unlike a `Problem`, it outlasts the evidence."""

    message: str
    code: str
    nodes: Sequence[str]
    places: Places
    links: Set[Link] = frozenset()
    is_about_paths: bool = False
    has_cause: bool = False

    @staticmethod
    def of(problem: Problem) -> "Sighting":
        """Return the current facts of a problem."""
        outage = problem.outage
        places = problem.places or dict.fromkeys(problem.nodes, problem.ids)
        is_about_paths = outage is not None or problem.code in _ABOUT_PATHS
        links = outage.links if outage else frozenset()
        return Sighting(problem.message, problem.code, problem.nodes, places, links, is_about_paths, outage is not None)

    def continues(self, earlier: "Sighting", *, is_new: bool) -> bool:
        """Return whether this problem is what an earlier one has turned into. `is_new` means that it was not listed beside that one."""
        if self.links and earlier.links:
            return not self.links.isdisjoint(earlier.links)
        is_same_fault = self.code == earlier.code and not self.has_cause
        is_related = is_new and self.is_about_paths and earlier.is_about_paths
        return (is_same_fault or is_related) and self._shares_a_place(earlier)

    def _shares_a_place(self, other: "Sighting") -> bool:
        for node in self.places.keys() & other.places.keys():
            own, theirs = self.places[node], other.places[node]
            if not (own or theirs) or not set(own).isdisjoint(theirs):
                return True
        return False


class Fate(NamedTuple):
    """What became of a problem that is not listed now. Without `successors` and `unknown_on`, it ended at the wall-clock time `at`."""

    message: str
    nodes: Sequence[str]
    at: float
    successors: Sequence[str] = ()
    unknown_on: Sequence[str] = ()


class ProblemHistory:
    """The problems of the last observation, and the fates of the latest earlier ones."""

    def __init__(self) -> None:
        self._seen: dict[str, Sighting] = {}
        """The problems that are listed or hidden."""
        self._fates: dict[str, Fate] = {}

    def observe(self, listed: Mapping[str, Sighting], unknown_nodes: Collection[str], now: float) -> None:
        """Record all current problems. `unknown_nodes` are those whose problems the list may lack."""
        hidden = {}
        for name, earlier in self._seen.items():
            if name in listed:
                continue
            successors = [other for other, later in listed.items() if later.continues(earlier, is_new=other not in self._seen)]
            unknown_on = [] if successors else [node for node in earlier.nodes if node in unknown_nodes]
            self._fates.pop(name, None)  # the order of the entries is that of their ages
            self._fates[name] = Fate(earlier.message, earlier.nodes, now, successors, unknown_on)
            if unknown_on:
                hidden[name] = earlier
        fates = [(name, fate) for name, fate in self._fates.items() if name not in listed]
        self._fates = dict(fates[-limit("past_problems") :])
        self._seen = {name: earlier for name, earlier in hidden.items() if name in self._fates} | dict(listed)

    def add_alerted(self, problem_id: str, sighting: Sighting) -> None:
        """Record a problem of an alert, which may still have a finding that has just left the list."""
        if problem_id not in self._fates:
            self._seen.setdefault(problem_id, sighting)

    def fate(self, problem_id: str) -> Fate | None:
        """Return what became of a problem by the last observation. Its `successors` are listed now. Return None if it is unknown."""
        first = self._fates.get(problem_id)
        if first is None:
            return None
        successors, unknown_on, at = [], set(first.unknown_on), first.at
        pending, visited = list(first.successors), {problem_id}
        while pending:
            name = pending.pop(0)
            if name in visited:
                continue
            visited.add(name)
            if (later := self._fates.get(name)) is not None:
                pending += later.successors
                unknown_on.update(later.unknown_on)
                at = max(at, later.at)
            elif name in self._seen:
                successors.append(name)
        return first._replace(at=at, successors=successors, unknown_on=sorted(unknown_on))
