"""The course of one episode: its steps, its worst moment, its guests, its spans, and the time for which I/O has stopped."""

from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence, Set

from msgspec.structs import replace

from agent.base.shared_texts import SharedText
from agent.features.incidents.faults import NO_LINKS, SeenFault
from agent.features.incidents.mixtures import is_failed_part
from agent.features.incidents.model import ACCESS, SILENT, Episode, Incident, Level, Step, fewest
from agent.features.incidents.observation import MAX_NAMED, Observation
from agent.features.incidents.reasons import KnownReason, current_reason
from agent.features.incidents.timeline import REPORT_SECONDS, Timeline
from store.codes.audit.usable import IO_FAILING
from store.errors import abbreviate_list, amount, list_nodes

GUEST_REFRESH_SECONDS = 30.0
"""How often the guests of all affected LUNs are read again. In between, only newly affected LUNs are visited."""
FIRST_REPORTS_SECONDS = 60.0
"""Within this time, all nodes report a failure."""


class Course:
    """The writer of an episode's record. It remembers the previous observation, and is replaced after a gap."""

    def __init__(self, episode: Episode) -> None:
        self._episode = episode
        self._described: dict[str, frozenset[str]] = defaultdict(frozenset)
        self._described_seconds = 0.0
        self._queued: set[str] = set()
        self._failed: set[str] = set()
        self._stage: object = None
        self.timeline = Timeline(episode)
        self._reason = self._widest_reason = KnownReason(episode.incident.reason, episode.incident.reason_code)
        self._explained = set(episode.incident.luns if episode.incident.reason else ())
        self._lacked_reports = bool(episode.incident.headline.alternative)
        """Whether a missing node has left the subject in doubt."""
        self._suspected: dict[str, float] = {}
        self._cleared: dict[str, float] = {}
        """Since when a part may be the cause, and since when such a part works, in seconds from the start of the incident."""
        self._works_since: float | None = None
        """The same for the part that the incident calls down."""
        self.nodes = set(episode.incident.nodes)
        """The nodes on which the failure was last seen."""

    def advance(self, seconds: float, now: float) -> None:
        """Account for the time since the previous observation."""
        self.timeline.extend(now - self._episode.incident.start)
        for lun in self._queued | self._failed:
            self._episode.incident.add_stopped(lun, seconds * (lun in self._queued), seconds * (lun in self._failed))
        self._queued, self._failed = set(), set()
        self._described_seconds += seconds
        if self._described_seconds >= GUEST_REFRESH_SECONDS:
            self._described.clear()
            self._described_seconds = 0.0

    def record(self, faults: Sequence[SeenFault], seen: Observation, now: float, down_before: Set[tuple[str, str, str]] = NO_LINKS) -> bool:
        """Add the episode's current faults, and return whether they are a new step. `down_before` are the links of earlier incidents."""
        incident = self._episode.incident
        main = max(faults, key=lambda fault: fault.headline.rank)
        relapsed = self._update_headline(main, seen, now)
        self.nodes = {node for fault in faults for node in fault.affected}
        incident.nodes |= self.nodes
        for fault in faults:
            self._add(fault, seen, now, down_before)
        paths_left = fewest(fault.paths_left for fault in faults)
        incident.fewest_paths = fewest([incident.fewest_paths, paths_left])
        self._note_suspects(main, now - incident.start)
        message = self._message(main, faults, seen, self._note_reason(faults, seen))
        extent = sum(len(ids) for fault in faults for ids in fault.affected.values())
        harm = (len(self._failed), len(self._queued), main.headline.level, -(paths_left or 0), *main.headline.weight, extent)
        if incident.worst is None or harm > incident.worst[0]:
            incident.worst = (harm, Step(now - incident.start, "worst", message))
        stage = (main.headline.id, main.headline.condition, main.planned, paths_left, bool(self._queued), bool(self._failed))
        if (stage, self._reason.codes) == self._stage:
            return False
        self._stage = (stage, self._reason.codes)
        kind = "relapsed" if relapsed else "changed"
        incident.add_step(now, kind if incident.steps else "began", message)
        return True

    def _note_reason(self, faults: Sequence[SeenFault], seen: Observation) -> str:
        """Update the incident's reason, and return the sentence for this moment if the paths have only one reason."""
        episode, incident = self._episode, self._episode.incident
        current = current_reason(faults, seen.reasons, episode.links)
        if current.sentence:
            self._reason = current
            episode.reasons |= current.codes
            self._explained |= current.luns
            if current.links >= self._widest_reason.links:  # the nodes recover one after the other, which does not narrow the reason
                self._widest_reason = current
        covers_subject = bool(incident.headline.id) or incident.luns.keys() <= self._explained
        incident.reason = self._widest_reason.sentence if covers_subject and len(episode.reasons) <= 1 else ""
        incident.reason_code = self._widest_reason.code if incident.reason else ""
        return current.sentence if len(current.codes) == 1 else ""

    def _note_suspects(self, main: SeenFault, offset: float) -> None:
        """Remember which parts nobody has seen working. A node that returns may first show its outdated report."""
        self._lacked_reports |= bool(main.headline.alternative)
        for part in main.headline.suspects:
            self._suspected[part] = self._suspected_offset(part, offset)
        self._cleared = {part: self._cleared.get(part, offset) for part in self._suspected.keys() - main.headline.suspects}

    def _suspected_offset(self, part: str, offset: float) -> float:
        has_worked = offset - self._cleared.get(part, offset) > REPORT_SECONDS
        return offset if has_worked else self._suspected.get(part, offset)

    def suspected_since(self, part: str, now: float) -> float:
        """Return since when the failure can have been that of this part, or `now`."""
        start = self._episode.incident.start
        return start + self._suspected_offset(part, now - start)

    def check_refuted(self, seen: Observation, now: float) -> bool:
        """Return whether the part that the incident calls down works. A node that returns may first show its outdated report."""
        incident = self._episode.incident
        is_called_down = is_failed_part(incident.headline) and self._episode.narrowed_at is None
        if not is_called_down or not seen.shows_working(incident.headline.id):
            self._works_since = None
            return False
        offset = now - incident.start
        if self._works_since is None:
            self._works_since = offset
        return offset - self._works_since > REPORT_SECONDS

    def widen(self, part: str, now: float) -> None:
        """Note that the incident gets a wider subject. A part counts as down since it was last seen working."""
        incident, since = self._episode.incident, self.suspected_since(part, now)
        incident.partly_observed |= now - since > REPORT_SECONDS and self._lacked_reports
        self.timeline.widen(since - incident.start)

    def record_harm(self, faults: Sequence[SeenFault], seen: Observation, now: float, was_unknown: Callable[[str], bool]) -> None:
        """Update the spans, after `record` if there are faults. `was_unknown(node)` refers to the previous observation."""
        incident, stopped = self._episode.incident, dict[str, Set[str]]()
        if incident.headline.family == ACCESS:
            stopped = {node: seen.queued[node] | seen.failed[node] for node in incident.nodes}
        for fault in faults:
            if fault.headline.code == IO_FAILING:
                stopped |= {node: {*stopped.get(node, ()), *luns} for node, luns in fault.affected.items()}
        is_first = incident.spans == []
        self.timeline.record(
            now - incident.start,
            (share for fault in faults for share in fault.shares()),
            stopped,
            is_hidden=lambda node: self._is_hidden_on(node, seen),
            is_unknown=lambda node: self._is_unknown_on(node, seen),
            was_unknown=lambda node: incident.headline.family != SILENT and was_unknown(node),
        )
        if is_first and incident.spans:
            incident.partly_observed |= any(span.borders_gap for span in incident.spans)
        for node, luns in self.timeline.stopped().items() if incident.headline.family == ACCESS else ():  # including the hidden ones
            self._queued |= luns & seen.queued[node]
            self._failed |= luns & seen.failed[node]

    def _is_unknown_on(self, node: str, seen: Observation) -> bool:
        incident = self._episode.incident
        return incident.headline.family != SILENT and seen.is_unknown(node, incident.resources)

    def _is_hidden_on(self, node: str, seen: Observation) -> bool:
        incident = self._episode.incident
        if incident.headline.family != ACCESS:
            return incident.headline.family != SILENT and seen.is_masked(node, incident.resources)
        links = {link for link in self._episode.links if link[0] == node}
        return bool(links) and links <= seen.down_links

    def record_unknown(self, now: float, message: str) -> None:
        """Note that the failure cannot be observed."""
        incident = self._episode.incident
        incident.partly_observed, self._stage = True, None
        if not incident.steps or incident.steps[-1].kind != "unobserved":
            incident.add_step(now, "unobserved", message)

    def _update_headline(self, main: SeenFault, seen: Observation, now: float) -> bool:
        """Keep the widest form of the failure. Return whether it has come back after a partial recovery."""
        episode, incident, current = self._episode, self._episode.incident, main.headline
        if current.rank > incident.headline.rank:
            if (current.level, current.id) != (incident.headline.level, incident.headline.id):
                self.widen(current.id, now)
            incident.headline, episode.narrowed_at = current, None
            if current.level is not Level.PROBLEM:
                incident.parts.clear()  # a host port is not at fault because its node was the first to notice
        elif self._settles_doubt(main):
            incident.headline = current
            incident.parts.clear()
        elif self._was_not_the_node(main, seen, now):
            incident.headline, episode.links = current, set(main.links)
            incident.parts.clear()
        elif main.links >= episode.links and not incident.headline.suspects <= current.suspects:
            # A part that works while the whole failure lasts is not its cause.
            incident.headline = replace(incident.headline, suspects=incident.headline.suspects & current.suspects)
        is_other_part = current.level is Level.PART and current.id != incident.headline.id
        # A part has not recovered just because its links now belong to another cause, or because their node is silent.
        other_nodes = {link[0] for link in episode.links - main.part_links - seen.down_links} if is_other_part else ()
        is_smaller_part = any(not seen.is_unknown(node, incident.resources) for node in other_nodes)
        if current.level < incident.headline.level or is_smaller_part:
            episode.narrowed_at = episode.narrowed_at or now
            return False
        relapsed, episode.narrowed_at = episode.narrowed_at is not None, None
        incident.failures += relapsed
        incident.planned &= main.planned
        return relapsed

    def _was_not_the_node(self, main: SeenFault, seen: Observation, now: float) -> bool:
        """Return whether a node was named only because it was the first to report a shared part, beside a failure of its own port."""
        episode = self._episode
        names_node = episode.incident.headline.id.startswith("host:") and main.headline.level is Level.PART
        is_recent = now - episode.grew_at < FIRST_REPORTS_SECONDS
        return names_node and is_recent and main.links < episode.links <= seen.down_links

    def _settles_doubt(self, main: SeenFault) -> bool:
        """Return whether the failure is unchanged, but a node that has returned confirms or clears its subject."""
        former, current = self._episode.incident.headline, main.headline
        if not self._lacked_reports or current.alternative or current.rank != former.rank or main.links != self._episode.links:
            return False
        return bool(former.alternative) if current.id == former.id else former.id not in current.suspects

    def _add(self, fault: SeenFault, seen: Observation, now: float, down_before: Set[tuple[str, str, str]]) -> None:
        episode, incident = self._episode, self._episode.incident
        episode.minor &= fault.minor
        incident.is_error |= fault.is_error
        incident.lacks_diagnosis |= fault.lacks_diagnosis
        if new_links := fault.links - episode.links:
            episode.links |= fault.links
            episode.grew_at = now
        if fault.headline.level is Level.PART and fault.headline is incident.headline:
            incident.parts.update(seen.part_names(fault.part_links, down_before), seen.part_names(fault.links, down_before))
        elif fault.headline.level is Level.PROBLEM:
            for link in new_links:
                incident.parts.update(seen.part_names(frozenset({link})))
        if fault.headline.kind == "storage":
            incident.storages |= fault.resources
            incident.guests_complete &= fault.headline.family == ACCESS  # the LUNs behind a lost session have their own faults
            return
        for node, luns in fault.affected.items():
            if not incident.luns and not seen.has_reported(node):
                incident.guests_complete = incident.luns_complete = False
            described = self._described[node]
            if luns is not described and (new := luns - described):
                disks, is_complete = seen.describe(incident, node, new)
                self.timeline.note_guests(node, new, disks, is_complete=is_complete)
                self._described[node] = described.union(new) if described else frozenset(luns)  # shares the set of a cause
        if fault.headline.family == ACCESS:
            self._queued |= _note_stopped(incident, fault, seen.queued)
            self._failed |= _note_stopped(incident, fault, seen.failed)
        elif fault.headline.code == IO_FAILING:
            self._failed |= _note_stopped(incident, fault, fault.affected)

    def _message(self, main: SeenFault, faults: Sequence[SeenFault], seen: Observation, reason: str) -> str:
        sentences = [main.message]
        if not main.message:
            alike = [fault for fault in faults if fault.headline.code == main.headline.code]
            nodes = list_nodes(sorted({node for fault in alike for node in fault.affected}), seen.node_count, MAX_NAMED)
            ids = set().union(*(fault.resources for fault in alike))
            names = abbreviate_list([self._episode.incident.luns.get(name, name) for name in sorted(ids)], MAX_NAMED)
            sentences = [f"{names} on {nodes}: {main.headline.condition}."]
            # A down path has its own events. A slow one has none, so this is its only record.
            if main.headline.family != ACCESS and (links := seen.link_titles(link for fault in alike for link in fault.links)):
                sentences.append(f"Affected links: {abbreviate_list(links, MAX_NAMED)}.")
        if reason:
            sentences.append(f"{reason}.")
        if self._queued:
            sentences.append(f"I/O is queued on {amount(len(self._queued), 'LUN')}.")
        if self._failed:
            sentences.append(f"I/O fails on {amount(len(self._failed), 'LUN')}.")
        if main.planned:
            sentences.append(SharedText.PLANNED)
        return " ".join(sentences)


def _note_stopped(incident: Incident, fault: SeenFault, stopped: Mapping[str, Set[str]]) -> set[str]:
    """Return the fault's LUNs that are among the `stopped` ones, and record their nodes."""
    result: set[str] = set()
    for node in stopped.keys() & fault.affected.keys():
        if luns := stopped[node] & fault.affected[node]:
            incident.stopped_on.setdefault(node, set()).update(luns)
            result |= luns
    return result
