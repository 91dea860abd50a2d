"""Which paths a map should have here: learned from what was seen, grown by itself, shrunk only by a person.

A baseline belongs to one WWID on one node and outlives reboots. An identity enters it once it was usable for the learning time without
a break; nothing leaves it but by an acceptance, which names the paths that are right from now on, or after the time that a person has set
for paths that do not come back. An acceptance may expire: then all that was known before it is expected again.
"""

from collections.abc import Collection, Mapping, Sequence
from enum import Enum
from math import isfinite

import msgspec

from apply.cells.multipath_map import ToldAcceptance
from apply.multipathd.topology import clean
from store.codes.entry import Code

OFF_HOURS = 7 * 24
"""So long what was learned of a LUN outlives its place in the configuration."""


class Acceptance(msgspec.Struct, frozen=True):
    """A person's word that exactly these paths are expected. `id` is the edit's dot; `expires` is in unix seconds, 0 = never."""

    id: str
    identities: tuple[str, ...]
    expires: float = 0.0
    reason: str = ""
    by: str = ""
    person: str | msgspec.UnsetType = msgspec.UNSET
    non_optimized: bool = False
    """Whether the admin also accepted that none of these paths is optimized."""


class DiskRecord(msgspec.Struct, frozen=True):
    """What a node remembers of the disk behind a LUN, so that a restart does not hide a risk to its data.

    `min_size` is the largest size in bytes on which the map and all its paths have agreed, or the lower bound of that size if multipathd
    rounded it. `size_edit` is the last size acceptance that was used. `serials` and `risks` are as the node last saw them.
    """

    min_size: int = 0
    size_edit: str = ""
    serials: tuple[str, ...] = ()
    risks: tuple[Code, ...] = ()


class Baseline(msgspec.Struct, frozen=True):
    """The paths expected on one map.

    `identities` is sorted and free of duplicates. `candidates` maps an identity to the unix second since which it has been usable.
    `accepted` is the acceptance in force while nothing was learned beyond it; `before` what was known when an expiring acceptance came;
    `applied` is the last acceptance's id, so that each is applied once. `absent` maps an identity to the number of hours in which it was
    looked for and not found, and to the last of these (hours since 1970). `priority` is the highest that a path had that served I/O.
    `agreed` is the number of paths that this node and all others knew last. `off` counts as `absent` does the hours in which the LUN was
    not configured; None while it is. `successors` maps an identity that is not usable to those that came since it was last.
    """

    identities: tuple[str, ...] = ()
    candidates: Mapping[str, float] = {}
    accepted: Acceptance | None = None
    before: tuple[str, ...] = ()
    applied: str = ""
    absent: Mapping[str, tuple[int, int]] = {}
    priority: int = 0
    agreed: int = 0
    off: tuple[int, int] | None = None
    successors: Mapping[str, tuple[str, ...]] = {}
    disk: DiskRecord = DiskRecord()

    @property
    def accepts_non_optimized(self) -> bool:
        """Whether the acceptance in force includes that none of the paths is optimized."""
        return self.accepted is not None and self.accepted.non_optimized and self.source == "accepted"

    @property
    def source(self) -> str:
        """`accepted` while the baseline is exactly what a person accepted, `learned` otherwise, `none` when it is empty."""
        if self.accepted is not None and set(self.accepted.identities) == set(self.identities):
            return "accepted"
        return "learned" if self.identities else "none"

    def told_acceptance(self) -> ToldAcceptance | None:
        """The acceptance in force as a cell tells it; None if there is none.

        It stays in force when more was learned since: what it let go of is not expected again.
        """
        found = self.accepted
        if found is None:
            return None
        expires = found.expires if isfinite(found.expires) else 0.0  # no cell may hold an infinite number
        return ToldAcceptance(clean(found.id), clean(found.by), clean(found.reason), expires, found.person)


def observe(baseline: Baseline, usable: Collection[str], now: float, window: float) -> Baseline:
    """Take note that `usable` are usable at `now` (unix seconds); what was so for `window` seconds enters the baseline (0 = at once).

    A clock that was set back starts the wait anew instead of stretching it.
    """
    if baseline.successors and not baseline.successors.keys().isdisjoint(usable):
        baseline = msgspec.structs.replace(baseline, successors=_successors(baseline, usable, ()))
    starts = baseline.candidates.values()
    none_due = not starts or (max(starts) <= now and now - min(starts) < window)
    if none_due and baseline.candidates.keys() == set(usable).difference(baseline.identities):
        return baseline
    since = {name: min(baseline.candidates.get(name, now), now) for name in usable if name not in baseline.identities}
    ready = {name for name, start in since.items() if now - start >= window}
    candidates = {name: start for name, start in sorted(since.items()) if name not in ready}
    if not ready and candidates == baseline.candidates:
        return baseline
    if not ready and not baseline.successors:
        return msgspec.structs.replace(baseline, candidates=candidates)
    successors = _successors(baseline, usable, ready)
    return msgspec.structs.replace(baseline, identities=_union(baseline.identities, ready), candidates=candidates, successors=successors)


def _successors(baseline: Baseline, there: Collection[str], entering: Collection[str]) -> dict[str, tuple[str, ...]]:
    """A path that was learned cannot be told from an old one later: so it is noted at those that were not `there` when it came."""
    known = {*baseline.identities, *baseline.before}
    new = set(entering) - known
    return {name: found for name in known.difference(there) if (found := _union(baseline.successors.get(name, ()), new))}


def forget(baseline: Baseline, present: Collection[str], now: float, days: int) -> Baseline:
    """Let go of what was not `present` for so many days (0 = never), while at least one of the expected paths is.

    Only hours in which this node looked are counted, each of them once: neither a node that was down nor a wall clock that was set to
    another year makes a path forgotten.
    """
    lost = [name for name in baseline.identities if name not in present]
    if not days or not lost:
        return msgspec.structs.replace(baseline, absent={}) if baseline.absent else baseline
    if len(lost) == len(baseline.identities):
        return baseline
    hour = int(now // 3600)
    counted = {name: baseline.absent.get(name, (0, hour)) for name in lost}
    absent = {name: (hours + (last != hour), hour) for name, (hours, last) in counted.items()}
    gone = {name for name, (hours, _) in absent.items() if hours >= days * 24}
    if not gone and absent == baseline.absent:
        return baseline
    identities = tuple(name for name in baseline.identities if name not in gone)
    return msgspec.structs.replace(
        baseline, identities=identities, absent={name: known for name, known in absent.items() if name not in gone}
    )


def prefer(baseline: Baseline, priority: int) -> Baseline:
    """Take note of the priority of the best path that serves I/O now."""
    return msgspec.structs.replace(baseline, priority=priority) if priority > baseline.priority else baseline


def rest(baseline: Baseline) -> Baseline:
    """Wait anew for what was about to be learned: who does not look must not count the time as seen."""
    return msgspec.structs.replace(baseline, candidates={}) if baseline.candidates else baseline


def to_keep(baseline: Baseline, kept: Baseline) -> Baseline:
    """What must be durable of a baseline at once, where `kept` is: all but waits that began since, which a restart only begins anew.

    The end of a wait that is kept cannot be put off: a restart would count the time in which the path had failed. The others go with
    it, or each further path that fails would cost a write.
    """
    waits = {name: start for name, start in kept.candidates.items() if name not in baseline.identities}
    return msgspec.structs.replace(baseline, candidates=waits if waits.items() <= baseline.candidates.items() else {})


def adopt(baseline: Baseline, known: Collection[str]) -> Baseline:
    """Take over what peers remember of this node's paths, after it lost its own memory. An acceptance in force wins over memories."""
    if baseline.accepted is not None or set(known) <= set(baseline.identities):
        return baseline
    return msgspec.structs.replace(baseline, identities=_union(baseline.identities, known))


def accept(baseline: Baseline, acceptance: Acceptance, now: float) -> Baseline:
    """Apply an acceptance once. One that has expired already changes nothing but is remembered.

    The end of the one in force is followed: it is another wall time once the clock was set.
    """
    if baseline.applied == acceptance.id:
        if baseline.accepted is None or baseline.accepted.expires == acceptance.expires:
            return baseline
        return msgspec.structs.replace(baseline, accepted=msgspec.structs.replace(baseline.accepted, expires=acceptance.expires))
    if acceptance.expires and acceptance.expires <= now:
        return msgspec.structs.replace(baseline, applied=acceptance.id)
    before = _union(baseline.identities, baseline.before) if acceptance.expires else ()
    successors = _successors(baseline, acceptance.identities, acceptance.identities) if before else {}
    return Baseline(_union((), acceptance.identities), {}, acceptance, before, acceptance.id, successors=successors, disk=baseline.disk)


def expire(baseline: Baseline, now: float) -> Baseline:
    """Expect again all that was known, once an acceptance has run out."""
    if baseline.accepted is None or not baseline.accepted.expires or baseline.accepted.expires > now:
        return baseline
    return msgspec.structs.replace(baseline, identities=_union(baseline.identities, baseline.before), accepted=None, before=())


def ended(baselines: Mapping[str, Baseline], configured: Collection[str], accepted: Collection[str], now: float) -> dict[str, Baseline]:
    """The baselines without those of LUNs that have not been `configured` for a week: whoever comes back later begins anew.

    As in `forget`, hours count in which this node looked. Which acceptance was applied stays known as long as that is among `accepted`:
    it was of the former life.
    """
    result = {}
    for name, baseline in baselines.items():
        if name in configured:
            result[name] = msgspec.structs.replace(baseline, off=None) if baseline.off else baseline
            continue
        hour = int(now // 3600)
        hours, last = baseline.off or (0, hour)
        off = (hours + (last != hour), hour)
        if hours < OFF_HOURS:
            result[name] = baseline if baseline.off == off else msgspec.structs.replace(baseline, off=off)
        elif name in accepted:
            result[name] = Baseline(applied=baseline.applied, off=(OFF_HOURS, 0))
    return result


def agree(baseline: Baseline, peers: Sequence[int]) -> Baseline:
    """Take note of the number of paths, if all peers know as many: who differs later can tell whether it is the one that changed."""
    size = len(baseline.identities)
    if not peers or size == baseline.agreed or any(peer != size for peer in peers):
        return baseline
    return msgspec.structs.replace(baseline, agreed=size)


class Compared(Enum):
    """How the number of a map's paths here stands against the other nodes'."""

    ALIKE = "as many, or nothing to say"
    FEWER = "fewer: a node cannot have learned a path that was missing from the start"
    MORE = "more: here it may have paths of another LUN with the same WWID, or be zoned too widely"
    UNLIKE = "others, and nobody knows who is right"


def compare(size: int, agreed: int, peers: Sequence[int]) -> Compared:
    """Who differs from most nodes is named. Without such a majority, as of two nodes, it is the one that changed since all agreed."""
    half = (1 + len(peers)) / 2
    if sum(peer > size for peer in peers) > half:
        return Compared.FEWER
    if sum(peer < size for peer in peers) > half:
        return Compared.MORE
    if not peers or 2 * sum(peer == size for peer in peers) >= len(peers):
        return Compared.ALIKE
    if not agreed:
        return Compared.UNLIKE
    if size == agreed:
        return Compared.ALIKE
    return Compared.MORE if size > agreed else Compared.FEWER


def usual(sizes: Sequence[int]) -> int | None:
    """The number that most have, of several the smallest; None if there are none."""
    return max(sorted(set(sizes)), key=list(sizes).count, default=None)


def encode(baseline: Baseline) -> bytes:
    """The baseline as it is stored."""
    return msgspec.msgpack.encode(baseline, order="deterministic")


def decode(data: bytes) -> Baseline | None:
    """The baseline of `encode`; None for anything else: what it said is lost."""
    try:
        return msgspec.msgpack.decode(data, type=Baseline)
    except msgspec.MsgspecError:
        return None


def _union(known: Collection[str], more: Collection[str]) -> tuple[str, ...]:
    return tuple(sorted({*known, *more}))
