"""Path baselines: the set of paths that each map is expected to have on this node.

A baseline belongs to one WWID on one node and survives reboots. It grows automatically: a path identity is added once the path has
been continuously usable for the learning window. It shrinks only by an admin's decision. Either an acceptance lists the paths that
are correct from now on, or a path stays absent for longer than the configured time. If an acceptance expires, all paths that were
known before it are expected again. A path that an acceptance gave up has been learned before, so its window is shorter.

A restart can start the learning window again if the LUN's paths changed in the minute before it.
"""

from collections.abc import Collection, Mapping, Sequence
from enum import Enum, StrEnum
from math import isfinite
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from apply.cells.multipath_map import ReportedAcceptance
from apply.host.identity.path_identity import without_host_number
from apply.multipathd.topology import sanitize
from store.codes.entry import Code

UNCONFIGURED_RETENTION_HOURS = 7 * 24
"""How long a baseline is retained after its LUN is removed from the configuration."""
RETURN_WINDOW_SECONDS = 60.0
"""The longest learning window of a path that an acceptance gave up."""


class Acceptance(msgspec.Struct, frozen=True):
    """An admin's statement that exactly these paths are expected. `id` is the edit's dot. `expires` is in unix seconds, 0 = never."""

    id: str
    identities: tuple[str, ...]
    expires: float = 0.0
    reason: str = ""
    by: str = ""
    person: str | msgspec.UnsetType = msgspec.UNSET
    non_optimized: bool = False
    """Whether the admin also accepted that none of these paths is optimized."""


class DiskRecord(msgspec.Struct, frozen=True):
    """The stored record of the disk behind a LUN, so that a restart does not hide a risk to its data.

    `min_size` is the largest size in bytes on which the map and all its paths have agreed, or the lower bound of that size if multipathd
    rounded it. `size_edit` is the last size acceptance that was used. `serials` and `risks` are as the node last saw them.
    """

    min_size: int = 0
    size_edit: str = ""
    serials: tuple[str, ...] = ()
    risks: tuple[Code, ...] = ()


class LastPath(StrEnum):
    """The state of a map's last working path. A path that was removed while the map was in use has `FAILED`."""

    WORKS = "works"
    REMOVED = "removed"
    FAILED = "failed"


class AttachmentRecord(msgspec.Struct, frozen=True):
    """The stored state of a tracked map that is not configured (see `apply.health.maps.attachments`).

    - `boot`, `name`: the host's boot ID and the map's name when the map was last seen.
    - `was_used`: the map has been in use at some time.
    - `in_use`: the map was in use when it was last seen, or its usage was unknown.
    - `needed`: a storage needed the LUN then.
    - `faulted`: a path has failed, or was lost while the map was in use, and the map has not recovered since.
    - `vanished`: the map has disappeared without a clean detach.
    - `last_path`: unset in the records of earlier versions.
    """

    boot: str = ""
    name: str = ""
    was_used: bool = False
    in_use: bool = False
    needed: bool = False
    faulted: bool = False
    vanished: bool = False
    last_path: LastPath | msgspec.UnsetType = msgspec.UNSET

    @property
    def is_cut_off(self) -> bool:
        """Whether a failure has left the map without a working path, or may have."""
        return self.faulted if self.last_path is msgspec.UNSET else self.last_path is LastPath.FAILED


class PolledHours(NamedTuple):
    """A count of the clock hours in which this node has polled. Neither downtime nor a jump of the clock adds more than one.

    `last_hour` is in hours since 1970. The fields are stored by their position.
    """

    total: int
    last_hour: int

    def including(self, hour: int) -> "PolledHours":
        """Return the count after a poll in `hour`."""
        if hour == self.last_hour:
            return self
        return PolledHours(self.total + 1, hour)


class Baseline(msgspec.Struct, frozen=True):
    """The expected paths of one map. The field names are stored.

    - `identities`: the expected paths, sorted and without duplicates.
    - `candidates`: for each path that is not learned yet, the unix time since which it has been usable.
    - `accepted`: the active acceptance. It is the baseline's `source` until more paths are learned.
    - `before`: the paths that were known when an expiring acceptance was applied.
    - `applied`: the id of the last acceptance, so that each is applied only once.
    - `absent`: for each missing path, the hours in which a poll missed it.
    - `priority`: the highest priority seen on a path that served I/O.
    - `prioritizer`: the scale of that priority. Unset if it is unknown, as in the records of earlier versions.
    - `agreed`: the last path count on which this node and all others agreed.
    - `off`: the hours in which the LUN was not configured, counted like `absent`. None while it is configured, and for a tracked
      map that was not configured recently.
    - `successors`: for each unusable path, the paths that were added since it was last usable.
    - `attachment`: set while the map is tracked although it is not configured.
    - `given_up`: the paths that acceptances have dropped. Unset if there were none, or if the node does not know them.
    - `attachments`: only in the baseline of a subsystem's namespaces (see `apply.health.nvme.detaches`).
    """

    identities: tuple[str, ...] = ()
    candidates: Mapping[str, float] = {}
    accepted: Acceptance | None = None
    before: tuple[str, ...] = ()
    applied: str = ""
    absent: Mapping[str, PolledHours] = {}
    priority: int = 0
    agreed: int = 0
    off: PolledHours | None = None
    successors: Mapping[str, tuple[str, ...]] = {}
    disk: DiskRecord = DiskRecord()
    attachment: AttachmentRecord | msgspec.UnsetType = msgspec.UNSET
    given_up: tuple[str, ...] | msgspec.UnsetType = msgspec.UNSET
    attachments: Mapping[str, AttachmentRecord] | msgspec.UnsetType = msgspec.UNSET
    prioritizer: str | msgspec.UnsetType = msgspec.UNSET

    def windows_of(self, names: Collection[str], window: float) -> dict[str, float]:
        """Return for how many seconds each path must be usable to be learned, given the configured `window`."""
        if not names:
            return {}
        # After an acceptance by an earlier version, or on a reinstalled node, any path may be one that was given up.
        is_unknown = self.accepted is not None and self.given_up is msgspec.UNSET and not self.before
        dropped = set(map(without_host_number, (*self.before, *(self.given_up or ()))))
        shorter = min(window, RETURN_WINDOW_SECONDS)
        return {name: shorter if is_unknown or without_host_number(name) in dropped else window for name in names}

    @property
    def accepts_non_optimized(self) -> bool:
        """Whether the active acceptance also accepts that none of the paths is optimized."""
        return self.accepted is not None and self.accepted.non_optimized and self.source == "accepted"

    @property
    def source(self) -> str:
        """`accepted` if the baseline is exactly the accepted set of paths, `none` if it is empty, and otherwise `learned`."""
        if self.accepted is not None and set(self.accepted.identities) == set(self.identities):
            return "accepted"
        return "learned" if self.identities else "none"

    def reported_acceptance(self) -> ReportedAcceptance | None:
        """Return the active acceptance in the cell's format, or None.

        An acceptance stays active when more paths are learned, until all paths that it dropped are expected again.
        """
        accepted = self.accepted
        if accepted is None:
            return None
        if self.given_up and set(self.given_up) <= set(self.identities):
            return None
        expires = accepted.expires if isfinite(accepted.expires) else 0.0  # a cell must not contain an infinite number
        return ReportedAcceptance(sanitize(accepted.id), sanitize(accepted.by), sanitize(accepted.reason), expires, accepted.person)


def learn_paths(baseline: Baseline, usable: Collection[str], now: float, window: float) -> Baseline:
    """Record the paths that are `usable` at `now` (unix seconds), and learn those that have been so for `window` seconds.

    A window of 0 learns paths immediately. If the clock was set back, the window restarts instead of getting longer.
    """
    if not baseline.successors.keys().isdisjoint(usable):
        baseline = replace(baseline, successors=_successors(baseline, usable, ()))
    learned = set(baseline.identities)  # a subsystem's namespaces have thousands of paths
    since = {name: min(baseline.candidates.get(name, now), now) for name in usable if name not in learned}
    windows = baseline.windows_of(since, window)
    ready = {name for name, start in since.items() if now - start >= windows[name]}
    candidates = {name: start for name, start in sorted(since.items()) if name not in ready}
    if not ready and candidates == baseline.candidates:
        return baseline
    successors = _successors(baseline, usable, ready)
    return replace(baseline, identities=_union(baseline.identities, ready), candidates=candidates, successors=successors)


def _successors(baseline: Baseline, present: Collection[str], entering: Collection[str]) -> dict[str, tuple[str, ...]]:
    """Record the `entering` paths as successors of each known path that is not `present`.

    This must happen now, because a newly learned path cannot be distinguished from an old one later.
    """
    learned = {*baseline.identities, *baseline.before}
    new = set(entering) - learned
    return {name: later for name in learned.difference(present) if (later := _union(baseline.successors.get(name, ()), new))}


def forget_absent_paths(baseline: Baseline, present: Collection[str], now: float, days: int) -> Baseline:
    """Drop paths that have not been `present` for `days` days (0 = never), provided that at least one expected path is present.

    Only hours in which this node polled are counted, each of them once. Neither downtime nor a jump of the wall clock can therefore
    drop a path.
    """
    lost = [name for name in baseline.identities if name not in present]
    if not days or not lost:
        return replace(baseline, absent={}) if baseline.absent else baseline
    if len(lost) == len(baseline.identities):
        return baseline
    hour = int(now // 3600)
    just_lost = PolledHours(total=0, last_hour=hour)
    absent = {name: baseline.absent.get(name, just_lost).including(hour) for name in lost}
    gone = {name for name, hours in absent.items() if hours.total >= days * 24}
    if not gone and absent == baseline.absent:
        return baseline
    identities = tuple(name for name in baseline.identities if name not in gone)
    return replace(baseline, identities=identities, absent={name: count for name, count in absent.items() if name not in gone})


def record_priority(baseline: Baseline, priority: int) -> Baseline:
    """Record the priority of the best path that currently serves I/O, if it is the highest so far."""
    return replace(baseline, priority=priority) if priority > baseline.priority else baseline


def record_prioritizer(baseline: Baseline, prioritizer: str) -> Baseline:
    """Record the map's prioritizer, unless it is unknown, and forget the priority that another one has given."""
    if prioritizer in ("", baseline.prioritizer):
        return baseline
    priority = baseline.priority if baseline.prioritizer is msgspec.UNSET else 0
    return replace(baseline, priority=priority, prioritizer=prioritizer)


def reset_candidates(baseline: Baseline) -> Baseline:
    """Restart the learning window of all candidates, because time without observation must not count as usable time."""
    return replace(baseline, candidates={}) if baseline.candidates else baseline


def durable_part(baseline: Baseline, stored: Baseline) -> Baseline:
    """Return the part of a baseline that must be persisted immediately, given the `stored` version.

    Candidates that appeared since are omitted, because a restart merely begins their learning window again. A stored candidate that
    has failed must be removed immediately, or a restart would count its downtime as usable time. All other candidates are removed
    with it, so that further path failures do not cost a write each.
    """
    pending = {name: start for name, start in stored.candidates.items() if name not in baseline.identities}
    return replace(baseline, candidates=pending if pending.items() <= baseline.candidates.items() else {})


def adopt_paths(baseline: Baseline, remembered: Collection[str]) -> Baseline:
    """Merge the paths that peers remember for this node after it lost its baseline. An active acceptance takes precedence."""
    if baseline.accepted is not None or set(remembered) <= set(baseline.identities):
        return baseline
    return replace(baseline, identities=_union(baseline.identities, remembered))


def apply_acceptance(baseline: Baseline, acceptance: Acceptance, now: float) -> Baseline:
    """Apply an acceptance once. An acceptance that has already expired is only recorded as applied.

    The expiry of the active acceptance is kept up to date, because its wall time changes when the clock is set.
    """
    if baseline.applied == acceptance.id:
        if baseline.accepted is None or baseline.accepted.expires == acceptance.expires:
            return baseline
        return replace(baseline, accepted=replace(baseline.accepted, expires=acceptance.expires))
    if acceptance.expires and acceptance.expires <= now:
        return replace(baseline, applied=acceptance.id)
    before = _union(baseline.identities, baseline.before) if acceptance.expires else ()
    successors = _successors(baseline, acceptance.identities, acceptance.identities) if before else {}
    after = Baseline(_union((), acceptance.identities), {}, acceptance, before, acceptance.id, successors=successors, disk=baseline.disk)
    if known := {*baseline.identities, *baseline.before, *(baseline.given_up or ())}:
        after = replace(after, given_up=tuple(sorted(known.difference(acceptance.identities))))
    return replace(after, attachment=baseline.attachment, off=baseline.off) if baseline.attachment else after


def expire_acceptance(baseline: Baseline, now: float) -> Baseline:
    """Restore the previously expected paths if the active acceptance has expired."""
    if baseline.accepted is None or not baseline.accepted.expires or baseline.accepted.expires > now:
        return baseline
    return replace(baseline, identities=_union(baseline.identities, baseline.before), accepted=None, before=())


def drop_unconfigured(
    baselines: Mapping[str, Baseline], configured: Collection[str], accepted: Collection[str], now: float
) -> dict[str, Baseline]:
    """Drop the baselines of LUNs that have not been `configured` for a week. A LUN that is added again later starts afresh.

    As in `forget_absent_paths`, only hours in which this node polled are counted. While the LUN is in `accepted`, the id of its
    applied acceptance is retained, so that the old acceptance is not applied to the new baseline. The baseline of a tracked map is
    retained for as long as the map is tracked.
    """
    result = {}
    for name, baseline in baselines.items():
        if name in configured:
            result[name] = replace(baseline, off=None, attachment=msgspec.UNSET) if baseline.off or baseline.attachment else baseline
            continue
        if baseline.attachment and (baseline.off is None or baseline.off.total >= UNCONFIGURED_RETENTION_HOURS):
            result[name] = replace(baseline, off=None) if baseline.off else baseline
            continue
        hour = int(now // 3600)
        previous = baseline.off or PolledHours(total=0, last_hour=hour)
        if previous.total < UNCONFIGURED_RETENTION_HOURS:
            off = previous.including(hour)
            result[name] = baseline if baseline.off == off else replace(baseline, off=off)
        elif name in accepted:
            result[name] = _only_applied(baseline)
    return result


def without_attachment(baseline: Baseline, *, accepted: bool) -> Baseline | None:
    """Return what remains of a baseline when its map is no longer tracked, or None. `accepted` is as in `drop_unconfigured`."""
    if baseline.off:
        return replace(baseline, attachment=msgspec.UNSET)
    return _only_applied(baseline) if accepted else None


def _only_applied(baseline: Baseline) -> Baseline:
    return Baseline(applied=baseline.applied, off=PolledHours(total=UNCONFIGURED_RETENTION_HOURS, last_hour=0))


def record_agreement(baseline: Baseline, peers: Sequence[int]) -> Baseline:
    """Record the path count if all peers have the same count. If counts differ later, this shows which node has changed."""
    size = len(baseline.identities)
    if not peers or size == baseline.agreed or any(peer != size for peer in peers):
        return baseline
    return replace(baseline, agreed=size)


class PeerComparison(Enum):
    """How a map's path count on this node compares with the counts on the other nodes."""

    ALIKE = "the same number of paths, or no comparison is possible"
    FEWER = "fewer paths: a node cannot learn a path that was missing from the start"
    MORE = "more paths: some may belong to another LUN with the same WWID, or the zoning may be too wide"
    UNLIKE = "a different number of paths, and the correct number is unknown"


def compare_path_counts(size: int, agreed: int, peers: Sequence[int]) -> PeerComparison:
    """Compare this node's path count with its peers', and flag the node if it differs from the majority.

    Without a majority, for example with two nodes, flag the node whose count has changed since all nodes agreed.
    """
    half = (1 + len(peers)) / 2
    if sum(peer > size for peer in peers) > half:
        return PeerComparison.FEWER
    if sum(peer < size for peer in peers) > half:
        return PeerComparison.MORE
    if not peers or 2 * sum(peer == size for peer in peers) >= len(peers):
        return PeerComparison.ALIKE
    if not agreed:
        return PeerComparison.UNLIKE
    if size == agreed:
        return PeerComparison.ALIKE
    return PeerComparison.MORE if size > agreed else PeerComparison.FEWER


def most_common_count(sizes: Sequence[int]) -> int | None:
    """Return the most common count, the smallest in case of a tie, or None if there are no counts."""
    return max(sorted(set(sizes)), key=list(sizes).count, default=None)


def encode_baseline(baseline: Baseline) -> bytes:
    """Serialize a baseline for storage."""
    return msgspec.msgpack.encode(baseline, order="deterministic")


def decode_baseline(data: bytes) -> Baseline | None:
    """Deserialize a stored baseline. Return None if the data is invalid, in which case the baseline is lost."""
    try:
        return msgspec.msgpack.decode(data, type=Baseline)
    except msgspec.MsgspecError:
        return None


def _union(names: Collection[str], more: Collection[str]) -> tuple[str, ...]:
    return tuple(sorted({*names, *more}))
