"""The tracker that turns successive observations into incidents and unobserved periods. It does no I/O and reads no clock.

An *episode* is one uninterrupted failure. An incident consists of the episodes of one subject that are less than `JOIN_SECONDS` apart.

| state | when | next state |
|--|--|--|
| none | a fault belongs to no episode | open |
| open | a wider fault contains it soon after its last growth (`_spread_seconds`) | open, under the wider name |
| open | some of its LUNs lose all paths | open, and these LUNs get an episode of their own |
| open | a wider fault contains it later, or its nodes do not report | open, unchanged |
| open | its part has had a working link for `REPORT_SECONDS` | recent, and its faults get other episodes |
| open | only a remainder of the failure is left | narrowed |
| narrowed | the whole failure returns | open, with one more failure |
| narrowed | the remainder is planned, and its paths may not return automatically | narrowed |
| narrowed | `NOTICE_SECONDS` have passed | recent, and the remainder is a new episode |
| narrowed | the remainder cannot be observed | recent |
| open, narrowed | it has no fault | recent, or none if it was minor and brief |
| recent | an episode of the same subject ends | recent, with one more failure |
| recent | `RECENT_SECONDS` have passed | finished |

The time limits keep a path that has been down for weeks from making a controller's restart look weeks long.
"""

from collections import defaultdict
from collections.abc import Callable, Sequence, Set

from msgspec.structs import replace

from agent.cluster.san.parts import Link
from agent.features.incidents.course import Course
from agent.features.incidents.faults import SeenFault
from agent.features.incidents.gaps import GapTracker
from agent.features.incidents.mixtures import continues, is_failed_part, is_still_named, links_of_others, remainders
from agent.features.incidents.model import ACCESS, SICK, SILENT, Episode, Incident, Level, Step, TrackerState, combined
from agent.features.incidents.moving import anchor, follow_step
from agent.features.incidents.observation import MAX_NAMED, Observation
from agent.features.incidents.part_terms import is_renamed
from apply.host.identity.transports import may_be_given_up
from store.codes.maps import FLAPPING, PATH_MARGINAL, SUSPENDED
from store.errors import abbreviate_list
from store.limits import limit

JOIN_SECONDS = 600.0
RECENT_SECONDS = 2 * JOIN_SECONDS
"""How long an ended incident stays in memory. It must outlast the `flapping` problems that it has caused."""
GATHER_SECONDS = 60.0
"""Problems of one node or LUN within this time share an incident. The path checkers need as long to find all paths of a part."""
NOTICE_SECONDS = 30.0
"""Within this time, all nodes notice that a part has returned."""
MINOR_SECONDS = 30.0
BEFORE_SECONDS = 1800.0
"""How long before an incident a change or a task is listed with it."""
_REMAINDER = "The remaining failure is recorded as another incident."


class Tracker:
    """The open and recent incidents. The caller removes items from `finished` once it has stored them."""

    def __init__(self, state: TrackerState, new_id: Callable[[], str], changes: Sequence[tuple[float, str, str]]) -> None:
        """Create the tracker. The caller keeps `changes` current: the time, kind and message of the latest changes and tasks."""
        self.state = state
        self.finished: list[Incident] = []
        self.gaps = GapTracker(state)
        self.has_news = False
        """Whether more than the time has changed. The caller resets it."""
        self._new_id = new_id
        self._stopped_by = 0.0
        """The latest time at which the earlier run can have ended, by the present setting of the clock."""
        self._changes = changes
        self._courses = {episode: Course(episode) for episode in state.episodes}
        self._assigned: dict[Episode, list[SeenFault]] = defaultdict(list)

    def incidents(self) -> list[Incident]:
        """Return all incidents that are not archived yet."""
        recent, ongoing = list(self.state.recent), []
        for episode in filter(_counts, self.state.episodes):
            ongoing.append(_continued(episode.incident, recent))
        return [incident.anchored() for incident in (*self.finished, *recent, *ongoing)]

    def shift(self, seconds: float) -> None:
        """Follow a step of the clock since the previous observation. The times that an earlier run has recorded do not move."""
        self.gaps.shift(seconds)
        self.state.seen_at += seconds
        self._stopped_by += seconds
        follow_step(self.state, seconds, self._stopped_by)

    def update(self, seen: Observation, now: float, *, after_gap: bool, downtime: float = 0.0) -> None:
        """Process an observation. `after_gap` means that the agent was not running, for at least `downtime` seconds.

        Only after a gap may `now` be before the previous observation.
        """
        state, silent = self.state, set(self.state.silences)
        if after_gap:
            self._resume(now, downtime)
        for episode in state.episodes:
            self._courses[episode].advance(0.0 if after_gap else now - state.seen_at, now)
        self._end_refuted(seen, now)
        self._assigned.clear()
        unusable = set[str]().union(*(fault.resources for fault in seen.faults if fault.headline.level is Level.UNUSABLE))
        for fault in sorted(seen.faults, key=lambda fault: fault.headline.rank, reverse=True):
            self._assign(fault, seen, unusable, now)
        # The LUNs that have an incident of their own for their stopped I/O come first, so that the incidents of parts leave them out.
        dead: dict[str, set[str]] = defaultdict(set)
        for episode in sorted(state.episodes, key=self._level):
            incident, course = episode.incident, self._courses[episode]
            incident.seconds = now - incident.start
            incident.partly_observed |= after_gap
            faults = [fault.without(dead) if fault.part_shares else fault for fault in self._assigned.get(episode, ())]
            if faults:
                self.has_news |= course.record(faults, seen, now, self._down_before(episode))
            has_ended = not faults and not self._is_hidden(episode, seen, now)
            course.record_harm(faults, seen, now, lambda node: after_gap or node in silent)
            if has_ended:
                self._recover(episode, seen, now, after_gap=after_gap)
                continue
            if incident.headline.level is Level.UNUSABLE:
                for node, luns in course.timeline.stopped().items():
                    dead[node] |= luns
            self._follow_remainder(episode, faults, seen, now)
        self._track_gaps(seen, now, after_gap=after_gap)
        state.seen_at = now
        self._finish_recent(now)

    def _level(self, episode: Episode) -> Level:
        return max([episode.incident.headline.level, *(fault.headline.level for fault in self._assigned.get(episode, ()))])

    def _down_before(self, episode: Episode) -> set[tuple[str, str, str]]:
        """Return the links of the parts that were already down when this episode began, and still have an incident of their own."""
        links: set[tuple[str, str, str]] = set()
        for other in self.state.episodes:
            is_down = is_failed_part(other.incident.headline) and other.narrowed_at is None
            if is_down and other.incident.start < episode.incident.start:
                links |= other.links
        return links

    def _resume(self, now: float, downtime: float) -> None:
        self.gaps.resume(now, downtime)
        for episode in list(self.state.episodes):
            self._courses[episode] = Course(episode)
            self._courses[episode].record_unknown(self.state.seen_at, "The recording agent stopped.")
            if episode.narrowed_at is not None:
                self._end(episode, self.state.seen_at, _REMAINDER)
        self._stopped_by, self.has_news = now - downtime, True
        anchor(self.state)
        follow_step(self.state, 0.0, self._stopped_by)

    def _track_gaps(self, seen: Observation, now: float, *, after_gap: bool) -> None:
        of_nodes = [episode for episode in self.state.episodes if episode.incident.headline.level is Level.NODE]
        since = None
        if seen.is_cut_off and (self.state.cut_off_at is not None or any(map(_counts, of_nodes))):
            # The failure detector needs some time. The period began when the peers were first suspected.
            starts = [episode.incident.start for episode in of_nodes]
            since = min((start for start in starts if now - start < GATHER_SECONDS), default=now)
        self.gaps.track_cut_off(now, since)
        self.gaps.track_nodes(seen, now, after_gap=after_gap)
        self.gaps.settle(now - RECENT_SECONDS)

    # -- finding the episode of a fault -------------------------------------------------------------------------------

    def _assign(self, fault: SeenFault, seen: Observation, unusable: Set[str], now: float) -> None:
        """Find or begin the episode of a fault. `unusable` are all resources that some node cannot use now."""
        family = [episode for episode in self.state.episodes if episode.incident.headline.family == fault.headline.family]
        # The narrowest episode comes first, so that a wider one ends when only an older failure is left.
        family.sort(key=lambda episode: (episode.incident.headline.level, len(episode.links)))
        if shares := remainders(fault, family, seen.down_links):
            for episode, share in shares.items():
                self._assigned[episode].append(share)
            return
        if fault.headline.id:
            owners = [episode for episode in family if continues(fault, episode) and not self._is_beside(fault, episode)][:1]
        else:
            fault = self._assign_known_resources(fault, family)
            if not fault.affected:
                return
            owners = [episode for episode in family if _gathers(episode, fault, now) and self._overlaps(episode, fault)][:1]
        # During a recovery, the remainder of a failure must not swallow other episodes.
        is_unusable = fault.headline.level is Level.UNUSABLE
        if not owners or is_unusable or not fault.links <= owners[0].links:
            others = [episode for episode in family if episode not in owners and episode not in self._assigned]
            if is_unusable:  # such an incident lists only LUNs that have become unusable, and each of them has only one
                taken = (episode for episode in family if episode not in owners and self._level(episode) is Level.UNUSABLE)
                free = set(unusable).difference(*map(self._resources, taken))
                others = [episode for episode in others if episode.incident.luns.keys() <= free]
            owners += self._precursors(fault, others, seen, now)
        self._assigned[self._merge(owners, now) if owners else self._begin(fault, now)].append(fault)

    def _overlaps(self, episode: Episode, fault: SeenFault) -> bool:
        """Return whether a fault has a node or a resource in common with an episode, including the faults of this observation."""
        nodes = episode.incident.nodes.union(*(other.affected for other in self._assigned.get(episode, ())))
        return not nodes.isdisjoint(fault.affected) or not self._resources(episode).isdisjoint(fault.resources)

    def _is_beside(self, fault: SeenFault, episode: Episode) -> bool:
        """Return whether the episode has a wider fault that contains this one, which is then a second failure and no remainder."""
        of_parts = (other for other in self._assigned.get(episode, ()) if other.headline.level is Level.PART)
        return bool(fault.links) and any(fault.links < other.links for other in of_parts)

    def _precursors(self, fault: SeenFault, episodes: Sequence[Episode], seen: Observation, now: float) -> list[Episode]:
        """Return the episodes of which the fault is a wider form. A part can fail in several steps, each soon after the one before."""
        precursors, next_step = [], now
        for episode in sorted(episodes, key=lambda episode: episode.grew_at, reverse=True):
            if is_still_named(episode, fault, seen.faults):
                continue
            own_links = episode.links - links_of_others(episode, fault, seen.faults)
            if _has_spread(episode, own_links, fault, min(next_step, self._courses[episode].suspected_since(fault.headline.id, now))):
                episode.links = own_links
                precursors.append(episode)
                if fault.headline.level is Level.PART:
                    next_step = episode.grew_at
        return precursors

    def _resources(self, episode: Episode) -> set[str]:
        """Return an episode's resources, with those that this observation has added."""
        return episode.incident.resources.union(*(fault.resources for fault in self._assigned.get(episode, ())))

    def _assign_known_resources(self, fault: SeenFault, family: Sequence[Episode]) -> SeenFault:
        """Assign a problem's resources to the episodes that already have them, and return the problem of the other resources."""
        rest = fault.resources
        if fault.headline.code in (FLAPPING, PATH_MARGINAL):  # these outlast the failures that they refer to
            for incident in (*self.state.recent, *(episode.incident for episode in self.state.episodes)):
                if incident.headline.family == ACCESS and (incident.failures > 1 or incident.seconds < JOIN_SECONDS):
                    rest.difference_update(incident.luns)
        # Slow parts share their LUNs. Only the links show to which of them a problem belongs.
        explained = {episode: fault.links & self._links_of_part(episode) for episode in family} if fault.headline.family == SICK else {}
        unexplained = fault.links.difference(*explained.values())
        for episode in sorted(family, key=lambda episode: not explained.get(episode)):
            owned = _owned(episode, fault, rest)
            if fault.headline.family == SICK:
                owned |= rest & set().union(*(other.resources for other in self._assigned.get(episode, ())))
            elif fault.headline.level is Level.UNUSABLE and self._level(episode) is Level.UNUSABLE:
                owned |= rest & self._resources(episode)  # its headline may not have followed this observation yet
            if owned:
                self._assigned[episode].append(_restricted(fault, owned)._replace(links=unexplained.union(explained.get(episode, ()))))
                rest -= owned
        return _restricted(fault, rest)

    def _links_of_part(self, episode: Episode) -> set[Link]:
        """Return the links for which this observation blames the episode's part."""
        return {link for fault in self._assigned.get(episode, ()) if fault.headline.level is Level.PART for link in fault.links}

    def _begin(self, fault: SeenFault, now: float) -> Episode:
        before = [Step(at - now, kind, message) for at, kind, message in self._changes if 0 <= now - at <= BEFORE_SECONDS]
        episode = Episode(Incident(self._new_id(), fault.headline, now, planned=fault.planned, before=before, spans=[]), now)
        self.state.episodes.append(episode)
        self._courses[episode] = Course(episode)
        return episode

    def _merge(self, episodes: Sequence[Episode], now: float) -> Episode:
        first, *others = sorted(episodes, key=lambda episode: episode.incident.start)
        widest = max((episode.incident.headline for episode in episodes), key=lambda headline: headline.rank)
        for episode in episodes:
            if (episode.incident.headline.level, episode.incident.headline.id) != (widest.level, widest.id):
                self._courses[episode].widen(widest.id, now)
        for other in others:
            self._courses[other].timeline.close()
            first.incident = combined(first.incident, other.incident)
            first.links |= other.links
            first.reasons |= other.reasons
            self._assigned[first] += self._assigned.pop(other, [])
            self._remove(other)
        return first

    # -- following an episode to its end ------------------------------------------------------------------------------

    def _recover(self, episode: Episode, seen: Observation, now: float, *, after_gap: bool) -> None:
        """End an episode that has no fault any more."""
        incident, at, message = episode.incident, now, "The failure has ended."
        if after_gap and incident.anchor is not None:
            at, message = incident.start + incident.anchor.seconds, "The failure ended at an unknown time during the unobserved period."
        if doubt := _not_recovered(episode, seen):
            self._end(episode, at, doubt, "ended")
        else:
            self._end(episode, at, message)

    def _end_refuted(self, seen: Observation, now: float) -> None:
        """End the episodes of parts that work, such as a fabric that looked down while its only sound node was silent."""
        for episode in list(self.state.episodes):
            if self._courses[episode].check_refuted(seen, now):
                incident = episode.incident
                incident.headline = replace(incident.headline, suspects=frozenset())  # the remaining faults are no relapse of this part
                self._end(episode, now, "A path through this part works. Any remaining failure is recorded as another incident.", "ended")

    def _follow_remainder(self, episode: Episode, faults: Sequence[SeenFault], seen: Observation, now: float) -> None:
        """Split off the remainder of a narrowed episode when its time is up. Connecting paths again is a part of a maintenance."""
        if not faults or episode.narrowed_at is None:
            return
        if episode.incident.planned and all(map(_awaits_admin, faults)):
            episode.narrowed_at = now
        elif now - episode.narrowed_at >= NOTICE_SECONDS:
            self._split_off(episode, episode.narrowed_at, faults, seen, now)

    def _split_off(self, episode: Episode, narrowed_at: float, faults: Sequence[SeenFault], seen: Observation, now: float) -> None:
        """End an episode of which only a remainder is left, and begin one for the remainder."""
        incident = episode.incident
        self._courses[episode].timeline.close()
        remainder = self._begin(faults[0], narrowed_at)
        remainder.incident.seconds = now - narrowed_at
        course = self._courses[remainder]
        course.record(faults, seen, narrowed_at)
        course.record_harm(faults, seen, narrowed_at, lambda _: False)
        course.timeline.inherit(incident)
        remainder.grew_at -= JOIN_SECONDS  # if the whole failure returns, it is a further failure of the incident that ends here
        incident.steps = [step for step in incident.steps if step.offset <= narrowed_at - incident.start]
        end = max([narrowed_at, *(incident.start + span.end for span in incident.spans or ())])
        self._end(episode, end, _REMAINDER)

    def _is_hidden(self, episode: Episode, seen: Observation, now: float) -> bool:
        """Return whether an episode without a fault may still last."""
        course, family, resources = self._courses[episode], episode.incident.headline.family, episode.incident.resources
        if family == SILENT:
            return False
        known = {node for node in course.nodes if not seen.is_unknown(node, resources)}
        if episode.incident.headline.level is Level.UNUSABLE:
            known.update(node for node in course.nodes if seen.have_paths(node, resources))
        if not known and episode.narrowed_at is None:
            course.record_unknown(now, seen.why_unknown(course.nodes))
            return True
        if family != ACCESS:
            return any(seen.is_masked(node, resources) for node in known)
        links = {link for link in episode.links if link[0] in known}
        return bool(links) and links <= seen.down_links

    def _end(self, episode: Episode, at: float, message: str, kind: str = "recovered") -> None:
        incident = episode.incident
        incident.seconds, incident.is_open = at - incident.start, False
        incident.add_step(at, kind, message)
        self._courses[episode].timeline.close()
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
            if len(recent) > most or (now - incident.end >= RECENT_SECONDS and not self._is_continued(incident)):
                recent.remove(incident)
                self.finished.append(incident.anchored())

    def _is_continued(self, incident: Incident) -> bool:
        return any(_is_relapse(incident, episode.incident) for episode in self.state.episodes)


def _counts(episode: Episode) -> bool:
    return not episode.minor or episode.incident.seconds >= MINOR_SECONDS


def _awaits_admin(fault: SeenFault) -> bool:
    """Return whether a fault is planned, and has only paths that the kernel may have given up."""
    return fault.planned and bool(fault.links) and all(may_be_given_up(link.array_port) for link in fault.links)


def _not_recovered(episode: Episode, seen: Observation) -> str:
    """Return why the end of an episode is no recovery, or an empty string."""
    incident = episode.incident
    if incident.headline.family != ACCESS:
        return ""
    if not incident.headline.id and (luns := seen.without_paths(incident.luns.keys(), incident.nodes)):
        names = abbreviate_list(sorted(incident.luns[lun] for lun in luns), MAX_NAMED)
        return f"No path to {names} is seen working. Another incident may follow, unless the LUN is no longer monitored."
    if episode.links and not seen.any_works(episode.links):
        return "None of the failed paths is seen working. Another incident may follow, unless the paths are no longer expected."
    return ""


def _restricted(fault: SeenFault, resources: Set[str]) -> SeenFault:
    return fault._replace(affected={node: common for node, ids in fault.affected.items() if (common := ids & resources)})


def _owned(episode: Episode, fault: SeenFault, resources: set[str]) -> set[str]:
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


def _gathers(episode: Episode, fault: SeenFault, now: float) -> bool:
    incident = episode.incident
    return incident.headline.level is fault.headline.level and incident.planned == fault.planned and now - incident.start < GATHER_SECONDS


def _has_spread(episode: Episode, links: Set[tuple[str, str, str]], fault: SeenFault, now: float) -> bool:
    """Return whether the fault is a wider form of the episode's failure, which consists of these links."""
    incident = episode.incident
    if now - episode.grew_at >= _spread_seconds(episode, fault) or incident.planned != fault.planned:
        return False
    if is_failed_part(fault.headline):
        return bool(links) and links <= fault.part_links
    if incident.headline.level is Level.PART:
        return links <= fault.part_links
    return incident.headline.level < fault.headline.level and not fault.resources.isdisjoint(incident.luns)


def _spread_seconds(episode: Episode, fault: SeenFault) -> float:
    """Return for how long after its last growth an episode can become part of a wider fault.

    A part was working while other ports, LUNs or nodes kept using it, so its incident does not begin with their earlier failure.
    """
    return GATHER_SECONDS if is_failed_part(fault.headline) and episode.incident.headline.kind != "storage" else JOIN_SECONDS


def _is_relapse(earlier: Incident, later: Incident) -> bool:
    first, second = earlier.headline, later.headline
    if first.family != second.family or earlier.planned != later.planned or not 0 <= later.start - earlier.end < JOIN_SECONDS:
        return False
    if earlier.anchor is not None and abs(earlier.start - earlier.anchor.start) > NOTICE_SECONDS:
        return False  # one of the two was recorded with a wrong clock
    if len(earlier.spans or ()) > limit("incident_spans") // 2:  # a new incident keeps the figures exact
        return False
    is_same_subject = first.id == second.id or is_renamed(earlier, later)
    if first.alternative or second.alternative:  # a doubtful failure does not count for a part that has certainly failed
        return is_same_subject and first.alternative == second.alternative
    if first.id or second.id:
        return is_same_subject or first.id in second.suspects or second.id in first.suspects
    if earlier.lacks_diagnosis or later.lacks_diagnosis:  # a dead LUN and a pulled cable would share that LUN
        return first.level is second.level and (earlier.nodes, earlier.resources) == (later.nodes, later.resources)
    return first.level is second.level and not earlier.resources.isdisjoint(later.resources)


def _continued(incident: Incident, recent: list[Incident]) -> Incident:
    """Return the incident, combined with the recent one that it continues. That one is removed from the list."""
    for earlier in reversed(recent):
        if _is_relapse(earlier, incident):
            recent.remove(earlier)
            result = combined(earlier, incident)
            if is_renamed(earlier, incident):
                result.headline = replace(result.headline, id=incident.headline.id, name=incident.headline.name)
            return result
    return incident
