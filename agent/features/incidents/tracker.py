"""The tracker that turns successive observations into incidents and unobserved periods. It does no I/O and reads no clock.

An *episode* is one uninterrupted failure. An incident consists of the episodes of one subject that are less than `JOIN_SECONDS` apart.

| state | when | next state |
|--|--|--|
| none | a fault belongs to no episode | open |
| open | a wider fault contains it, within `JOIN_SECONDS` of its last growth | open, under the wider name |
| open | a wider fault contains it later, or its nodes do not report | open, unchanged |
| open | only a remainder of the failure is left | narrowed |
| narrowed | the whole failure returns | open, with one more failure |
| narrowed | `JOIN_SECONDS` have passed | recent, and the remainder is a new episode |
| open, narrowed | it has no fault | recent, or none if it was minor and brief |
| recent | an episode of the same subject ends | recent, with one more failure |
| recent | `RECENT_SECONDS` have passed | finished |

The time limits keep a path that has been down for weeks from making a controller's restart look weeks long.
"""

from collections import defaultdict
from collections.abc import Callable, Sequence, Set

from agent.features.incidents.course import Course
from agent.features.incidents.faults import Fault, Observation
from agent.features.incidents.model import ACCESS, SICK, SILENT, Episode, Gap, GapReason, Incident, Level, Step, TrackerState, combined
from store.codes.maps import FLAPPING, PATH_MARGINAL, SUSPENDED
from store.limits import limit

JOIN_SECONDS = 600.0
RECENT_SECONDS = 2 * JOIN_SECONDS
"""How long an ended incident stays in memory. It must outlast the `flapping` problems that it has caused."""
GATHER_SECONDS = 60.0
"""LUNs that get the same problem within this time share an incident."""
MINOR_SECONDS = 30.0
BEFORE_SECONDS = 1800.0
"""How long before an incident a change or a task is listed with it."""


class Tracker:
    """The open and recent incidents. The caller removes items from `finished` and `gaps` once it has stored them."""

    def __init__(self, state: TrackerState, new_id: Callable[[], str], changes: Sequence[tuple[float, str, str]]) -> None:
        """Create the tracker. The caller keeps `changes` current: the time, kind and message of the latest changes and tasks."""
        self.state = state
        self.finished: list[Incident] = []
        self.gaps: list[Gap] = []
        self.has_news = False
        """Whether more than the time has changed. The caller resets it."""
        self._new_id = new_id
        self._changes = changes
        self._courses = {episode: Course(episode) for episode in state.episodes}
        self._assigned: dict[Episode, list[Fault]] = defaultdict(list)

    def incidents(self) -> list[Incident]:
        """Return all incidents that are not archived yet."""
        recent, ongoing = list(self.state.recent), []
        for episode in filter(_counts, self.state.episodes):
            ongoing.append(_continued(episode.incident, recent))
        return [*self.finished, *recent, *ongoing]

    def shift(self, seconds: float) -> None:
        """Move all times after a jump of the clock, so that durations stay right."""
        state = self.state
        state.seen_at += seconds
        state.cut_off_at = state.cut_off_at and state.cut_off_at + seconds
        for incident in state.recent:
            incident.start += seconds
        for episode in state.episodes:
            episode.incident.start += seconds
            episode.grew_at += seconds
            episode.narrowed_at = episode.narrowed_at and episode.narrowed_at + seconds

    def update(self, seen: Observation, now: float, *, after_gap: bool) -> None:
        """Process an observation. `now` must not be before the previous one. `after_gap` means that the agent was not running."""
        state, previous = self.state, self.state.seen_at
        if after_gap:
            self._resume(now)
        for episode in state.episodes:
            self._courses[episode].advance(now - previous)
        self._assigned.clear()
        for fault in sorted(seen.faults, key=lambda fault: fault.headline.rank, reverse=True):
            self._assign(fault, now)
        for episode in list(state.episodes):
            episode.incident.seconds = now - episode.incident.start
            episode.incident.partly_observed |= after_gap
            if faults := self._assigned.get(episode):
                self._record(episode, faults, seen, now)
            elif self._is_hidden(episode, seen, now):
                continue
            elif after_gap:
                self._end(episode, previous, "The failure ended at an unknown time during the unobserved period.")
            else:
                self._end(episode, now, "The failure has ended.")
        self._track_cut_off(now, is_cut_off=seen.is_cut_off)
        state.seen_at = now
        self._finish_recent(now)

    def _resume(self, now: float) -> None:
        previous = self.state.seen_at
        self._track_cut_off(previous, is_cut_off=False)
        self.gaps.append(Gap(previous, now, GapReason.STOPPED if previous else GapReason.NOT_RECORDED))
        for episode in self.state.episodes:
            self._courses[episode] = Course(episode)
            self._courses[episode].record_unknown(previous, "The recording agent stopped.")

    def _track_cut_off(self, now: float, *, is_cut_off: bool) -> None:
        state = self.state
        of_nodes = [episode for episode in state.episodes if episode.incident.headline.level is Level.NODE]
        if is_cut_off and state.cut_off_at is None and any(map(_counts, of_nodes)):
            # The failure detector needs some time. The period began when the peers were first suspected.
            starts = [episode.incident.start for episode in of_nodes]
            state.cut_off_at = min((start for start in starts if now - start < GATHER_SECONDS), default=now)
        elif not is_cut_off and state.cut_off_at is not None:
            self.gaps.append(Gap(state.cut_off_at, now, GapReason.CUT_OFF))
            state.cut_off_at = None

    # -- finding the episode of a fault -------------------------------------------------------------------------------

    def _assign(self, fault: Fault, now: float) -> None:
        family = [episode for episode in self.state.episodes if episode.incident.headline.family == fault.headline.family]
        # The narrowest episode comes first, so that a wider one ends when only an older failure is left.
        family.sort(key=lambda episode: (episode.incident.headline.level, len(episode.links)))
        if fault.headline.id:
            owners = [episode for episode in family if _continues(fault, episode)][:1]
        else:
            fault = self._assign_known_resources(fault, family)
            if not fault.affected:
                return
            owners = [episode for episode in family if _gathers(episode, fault, now)][:1]
        # During a recovery, the remainder of a failure must not swallow other episodes.
        if not owners or not fault.links <= owners[0].links:
            others = [episode for episode in family if episode not in owners and episode not in self._assigned]
            owners += [episode for episode in others if _has_spread(episode, fault, now)]
        self._assigned[self._merge(owners) if owners else self._begin(fault, now)].append(fault)

    def _assign_known_resources(self, fault: Fault, family: Sequence[Episode]) -> Fault:
        """Assign a problem's resources to the episodes that already have them, and return the problem of the other resources."""
        rest = fault.resources
        if fault.headline.code in (FLAPPING, PATH_MARGINAL):  # these outlast the failures that they refer to
            for incident in (*self.state.recent, *(episode.incident for episode in self.state.episodes)):
                if incident.headline.family == ACCESS and (incident.failures > 1 or incident.seconds < JOIN_SECONDS):
                    rest.difference_update(incident.luns)
        for episode in family:
            owned = _owned(episode, fault, rest)
            if fault.headline.family == SICK:
                owned |= rest & set().union(*(other.resources for other in self._assigned.get(episode, ())))
            if owned:
                self._assigned[episode].append(_restricted(fault, owned))
                rest -= owned
        return _restricted(fault, rest)

    def _begin(self, fault: Fault, now: float) -> Episode:
        before = [Step(at - now, kind, message) for at, kind, message in self._changes if 0 <= now - at <= BEFORE_SECONDS]
        episode = Episode(Incident(self._new_id(), fault.headline, now, planned=fault.planned, before=before), now)
        self.state.episodes.append(episode)
        self._courses[episode] = Course(episode)
        return episode

    def _merge(self, episodes: Sequence[Episode]) -> Episode:
        first, *others = sorted(episodes, key=lambda episode: episode.incident.start)
        for other in others:
            first.incident = combined(first.incident, other.incident)
            first.links |= other.links
            self._assigned[first] += self._assigned.pop(other, [])
            self._remove(other)
        return first

    # -- following an episode to its end ------------------------------------------------------------------------------

    def _record(self, episode: Episode, faults: Sequence[Fault], seen: Observation, now: float) -> None:
        self.has_news |= self._courses[episode].record(faults, seen, now)
        if (narrowed_at := episode.narrowed_at) is not None and now - narrowed_at >= JOIN_SECONDS:
            episode.incident.steps = [step for step in episode.incident.steps if step.offset <= narrowed_at - episode.incident.start]
            self._end(episode, narrowed_at, "The remaining failure is recorded as another incident.")
            self.finished += self.state.recent[-1:]  # the remainder is not a further failure of it
            del self.state.recent[-1:]
            remainder = self._begin(faults[0], narrowed_at)
            remainder.incident.seconds = now - narrowed_at
            self._courses[remainder].record(faults, seen, narrowed_at)

    def _is_hidden(self, episode: Episode, seen: Observation, now: float) -> bool:
        """Return whether an episode without a fault may still last."""
        course, family, resources = self._courses[episode], episode.incident.headline.family, episode.incident.resources
        if family == SILENT:
            return False
        known = {node for node in course.nodes if not seen.is_unknown(node, resources)}
        if episode.incident.headline.level is Level.UNUSABLE:
            known.update(node for node in course.nodes if seen.have_paths(node, resources))
        if not known:
            course.record_unknown(now, "The affected nodes are in maintenance or do not report the state.")
            return True
        if family != ACCESS:
            return any(seen.is_masked(node, resources) for node in known)
        links = {link for link in episode.links if link[0] in known}
        return bool(links) and links <= seen.down_links

    def _end(self, episode: Episode, at: float, message: str) -> None:
        incident = episode.incident
        incident.seconds, incident.is_open = at - incident.start, False
        incident.add_step(at, "recovered", message)
        self._remove(episode)
        if _counts(episode):
            self.state.recent.append(_continued(incident, self.state.recent))

    def _remove(self, episode: Episode) -> None:
        self.state.episodes.remove(episode)
        del self._courses[episode]
        self.has_news = True

    def _finish_recent(self, now: float) -> None:
        recent, most = self.state.recent, limit("incidents_in_memory")
        for incident in list(recent):
            is_continued = any(_is_relapse(incident, episode.incident) for episode in self.state.episodes)
            if len(recent) > most or (now - incident.end >= RECENT_SECONDS and not is_continued):
                recent.remove(incident)
                self.finished.append(incident)


def _counts(episode: Episode) -> bool:
    return not episode.minor or episode.incident.seconds >= MINOR_SECONDS


def _restricted(fault: Fault, resources: Set[str]) -> Fault:
    return fault._replace(affected={node: common for node, ids in fault.affected.items() if (common := ids & resources)})


def _continues(fault: Fault, episode: Episode) -> bool:
    """Return whether the fault of a part or a node is the episode's failure, or a remainder of it."""
    headline = episode.incident.headline
    return headline.id == fault.headline.id or (headline.level is Level.PART and fault.links <= episode.links)


def _owned(episode: Episode, fault: Fault, resources: set[str]) -> set[str]:
    """Return those resources whose problem is the episode's failure, or a remainder of it."""
    incident = episode.incident
    if incident.headline.level < fault.headline.level:
        return set()
    if incident.headline.level is not Level.PART or incident.headline.family == SICK:
        names_paths = incident.headline.level is Level.PROBLEM and bool(episode.links and fault.links)
        is_other_path = names_paths and fault.links.isdisjoint(episode.links)
        return set() if is_other_path else resources & incident.resources
    if not fault.links:  # a map can vanish with its last path
        return resources.intersection(incident.stopped)
    return set(resources) if fault.links <= episode.links and fault.headline.code != SUSPENDED else set()


def _gathers(episode: Episode, fault: Fault, now: float) -> bool:
    incident = episode.incident
    return incident.headline.level is fault.headline.level and incident.planned == fault.planned and now - incident.start < GATHER_SECONDS


def _has_spread(episode: Episode, fault: Fault, now: float) -> bool:
    """Return whether the fault is a wider form of the episode's failure."""
    incident = episode.incident
    if now - episode.grew_at >= JOIN_SECONDS or incident.planned != fault.planned:
        return False
    if fault.headline.level is Level.PART and fault.headline.family == ACCESS:
        return bool(episode.links) and episode.links <= fault.part_links
    if incident.headline.level is Level.PART:
        return episode.links <= fault.part_links
    return incident.headline.level < fault.headline.level and not fault.resources.isdisjoint(incident.luns)


def _is_relapse(earlier: Incident, later: Incident) -> bool:
    first, second = earlier.headline, later.headline
    if first.family != second.family or earlier.planned != later.planned or not 0 <= later.start - earlier.end < JOIN_SECONDS:
        return False
    if first.id or second.id:
        return first.id == second.id or first.id in second.suspects or second.id in first.suspects
    return first.level is second.level and not earlier.resources.isdisjoint(later.resources)


def _continued(incident: Incident, recent: list[Incident]) -> Incident:
    """Return the incident, combined with the recent one that it continues. That one is removed from the list."""
    for earlier in reversed(recent):
        if _is_relapse(earlier, incident):
            recent.remove(earlier)
            return combined(earlier, incident)
    return incident
