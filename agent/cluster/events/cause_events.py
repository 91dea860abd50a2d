"""Events for the beginning and the end of a cause in the SAN, and the marks that let readers fold the LUNs' events under them.

A cause changes its name while it forms: first one node's link, then the array port. A cause that shares a link with an ongoing episode
therefore continues it, and its beginning is logged once it has stopped changing. Two causes that exist at the same time can share a
link too, such as a host port and an array port. Each of them has its own episode.

| state of an episode | when | next state | event |
|--|--|--|--|
| none | a cause shares no link with an episode | forming | |
| none | an earlier process has logged the beginning (`open_outages`) | logged | |
| forming | the cause is unchanged for `SETTLE_SECONDS`, or ends | logged | `cause-began`, unless the part is flapping |
| forming | a wider cause contains its links and continues another episode | none | |
| logged | the cause spreads to another part, or recovered links fail again | changing | |
| changing | the cause is unchanged for `SETTLE_SECONDS`, or ends | logged | `cause-changed` |
| logged | it has no cause, and one of its links is neither down nor unknown | ended | `cause-ended` |
| ended | `RECOVERY_SECONDS` have passed | none | |

A part whose paths are up has no episode, even if they are slow, erring or flapping. Each failure of a flapping part is a new episode.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field

from agent.cluster.diagnosis.outages import Link, Outage, Outages
from agent.cluster.events.flap_damping import FlapDamper
from agent.cluster.events.matrix_events import EventDraft
from store.codes.maps import RECOVERING
from store.codes.table import FOLLOWS_PATH_LOSS, needs_action
from store.health.matrix import CellState, RollUp

BEGAN = "cause-began"
CHANGED = "cause-changed"
ENDED = "cause-ended"
SETTLE_SECONDS = 2.0
"""How long a cause must stay the same before it is logged. The nodes' reports of one fault do not arrive together."""
RECOVERY_SECONDS = 60.0
"""How long after the end of a cause the recovery of its LUNs is attributed to it."""
_GOOD_STATES = frozenset({CellState.HEALTHY, CellState.UNEXPECTED, RollUp.UNUSED})
_WORKING_STATES = _GOOD_STATES | {CellState.DEGRADED}


@dataclass(eq=False)
class _Episode:
    """One outage from its beginning to its end. `outage` is its widest form so far, and `logged` the form that was last logged."""

    outage: Outage
    changed_at: float
    links: set[Link] = field(default_factory=set)
    ids: set[str] = field(default_factory=set)
    """The IDs of the causes that belong to the episode now."""
    explained: dict[str, frozenset[str]] = field(default_factory=dict)
    """The resources that these causes explain now, by node."""
    locations: dict[str, frozenset[str]] = field(default_factory=dict)
    """The resources that the episode has explained at any time."""
    recovered: set[Link] = field(default_factory=set)
    """The links that have come back since the episode was logged, while others stayed down."""
    relapsed: bool = False
    """Whether recovered links have failed again, and that is not logged yet."""
    logged: Outage | None = None
    ended_at: float | None = None


class CauseEvents:
    """Comparison of the outages with their previous state. Times are in monotonic seconds."""

    def __init__(self) -> None:
        self._episodes: list[_Episode] = []
        self._damper = FlapDamper()

    @property
    def pending(self) -> bool:
        """Whether an event is waiting for a cause to settle."""
        return any(self._is_unlogged(episode) for episode in self._episodes)

    def resume(self, outages: Iterable[Outage], now: float) -> None:
        """Continue the outages whose beginning is in the log already."""
        self._episodes += [_Episode(outage, now, set(outage.links), logged=outage) for outage in outages]

    def update(self, outages: Outages, is_unknown: Callable[[Link], bool], now: float) -> list[tuple[str, EventDraft]]:
        """Return the kinds and drafts of the events that are due. An episode does not end while all of its links are unknown."""
        self._damper.pop_settled(now)
        self._episodes = [item for item in self._episodes if item.ended_at is None or now - item.ended_at < RECOVERY_SECONDS]
        for episode in self._episodes:
            episode.ids.clear()
            episode.explained.clear()
        # A cause of sick paths would merge with a later failure of the same links, which must get its own event.
        causes = [outage for outage in outages.causes if not outage.sick]
        ongoing = {episode.outage.id for episode in self._episodes if episode.ended_at is None}
        for outage in sorted(causes, key=lambda item: item.id not in ongoing):
            self._add(outage, now)
        down = {link for outage in causes for link in outage.links}
        events = []
        for episode in self._episodes:
            if episode.ended_at is not None:
                continue
            for cause in episode.ids:
                _extend(episode.explained, outages.locations.get(cause, {}))
            _extend(episode.locations, episode.explained)
            if episode.logged is not None:
                episode.recovered.update([link for link in episode.links - down - episode.recovered if not is_unknown(link)])
            # Without a cause of its own, an episode lasts while a wider cause contains its links.
            ended = not episode.ids and not all(map(is_unknown, episode.links - down))
            if self._is_unlogged(episode) and (ended or now - episode.changed_at >= SETTLE_SECONDS):
                events.append(_opening_event(episode))
                if episode.relapsed and not episode.outage.planned:
                    self._damper.record(_flap_key(episode.outage), 0, now)
                episode.logged, episode.relapsed = episode.outage, False
            if ended:
                episode.ended_at = now
                if episode.logged is not None:
                    events.append((ENDED, _draft(episode.outage, f"the outage of {episode.outage.name} has ended")))
                if not episode.outage.planned:
                    self._damper.record(_flap_key(episode.outage), 0, now)
        return events

    def _is_unlogged(self, episode: _Episode) -> bool:
        """Return whether the episode is new, has spread to another part, or has relapsed. A flapping part is not logged each time."""
        if episode.logged is not None and not episode.relapsed:
            return episode.logged.id != episode.outage.id
        return episode.ended_at is None and not self._damper.is_flapping([_flap_key(episode.outage)])

    def _add(self, outage: Outage, now: float) -> None:
        overlapping = [item for item in self._episodes if item.ended_at is None and not item.links.isdisjoint(outage.links)]
        related = [item for item in overlapping if not item.ids or outage.links <= item.links]
        if not related:
            related = [_Episode(outage, now)]
            self._episodes += related
        episode = min(related, key=lambda item: (item.outage.id != outage.id, item.logged is None))
        for other in related:
            if other is not episode and other.logged is None and other.links <= outage.links:
                self._episodes.remove(other)  # each node's link was a cause until the reports showed the common port
        if not episode.recovered.isdisjoint(outage.links):
            episode.outage, episode.changed_at, episode.relapsed = outage, now, True
            episode.recovered -= outage.links
        elif not outage.links <= episode.links:
            episode.outage, episode.changed_at = outage, now
        elif outage.id == episode.outage.id and outage.paths >= episode.outage.paths:
            episode.outage = outage
        episode.links |= outage.links
        episode.ids.add(outage.id)

    def group_by_cause(self, node: str, names: list[str], before: str, after: str, reasons: tuple[str, ...]) -> list[tuple[str, list[str]]]:
        """Group resources with the same change of state by the ID of the cause that explains it, which is "" if none does.

        An empty `node` stands for any node. The loss of a LUN's last path, and its return, are never explained.
        """
        groups = []
        recovers = after in _GOOD_STATES or RECOVERING in reasons
        for episode in reversed(self._episodes) if _is_explainable(before, after, reasons) else ():
            if episode.logged is None and not self._is_unlogged(episode):
                continue
            places, rest = episode.locations if recovers else episode.explained, names
            for each in [node] if node else episode.outage.nodes:
                if explained := places.get(each):
                    rest = [name for name in rest if name not in explained]
            if len(rest) < len(names):
                unexplained = set(rest)
                groups.append((episode.outage.id, [name for name in names if name not in unexplained]))
                names = rest
        return [*groups, ("", names)] if names else groups


def _extend(locations: dict[str, frozenset[str]], more: Mapping[str, frozenset[str]]) -> None:
    """Add resources by node. A set is shared instead of copied where possible."""
    for node, names in more.items():
        known = locations.get(node, names)
        locations[node] = names if known is names or known <= names else known | names


def _is_explainable(before: str, after: str, reasons: tuple[str, ...]) -> bool:
    """Return whether the loss or the return of some paths can produce this change."""
    return {before, after} <= _WORKING_STATES and not any(code not in FOLLOWS_PATH_LOSS and needs_action(code) for code in reasons)


def _flap_key(outage: Outage) -> tuple[str, str, str]:
    return "cause", outage.id, ""


def _opening_event(episode: _Episode) -> tuple[str, EventDraft]:
    outage = episode.outage
    if episode.logged is None:
        return BEGAN, _draft(outage, outage.headline)
    return CHANGED, _draft(outage, outage.headline, previous=episode.logged.id)


def _draft(outage: Outage, message: str, **more: str) -> EventDraft:
    counts = {"paths": outage.paths, "luns": len(outage.luns), "nodes": len(outage.nodes)}
    fields = {"cause": outage.id, "name": outage.name, "parts": list(outage.parts), "planned": outage.planned}
    return EventDraft(message, {**fields, **counts, **more})
