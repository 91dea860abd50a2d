"""Detection of paths that lead to another disk than their map's WWID names, because the array has reused a LUN number.

The kernel's cached WWID can be out of date in both directions, so the answer of the device itself takes precedence.

| check of a path | entered when | the path leads to another disk |
|--|--|--|
| `NONE` | it joins a map, or answers with the map's WWID | no |
| `HAS_FAILED` | it fails or returns to its map, and was not suspect; it is asked once it works | no, also while it is silent |
| `WANTED` | a cached WWID in its map differs, another disk has answered, or the map lacks a path at startup | not known yet |
| `UNANSWERED` | it is down, is silent, or cannot be asked | if its cached WWID differs |
| `INCONCLUSIVE` | its answer cannot be compared with the map's WWID | if its cached WWID differs |
| `OTHER_DISK` | it answers with the WWID of another disk | yes, until it answers with the map's WWID or leaves the map |

`agent.host.health.path_questions` asks the devices.

A map's working paths are also asked if multipathd has dropped a path, and that device now has another WWID (`path-reassigned`). Each path
is asked once, and has 8 seconds to answer. A path that is silent or leads to another disk is asked again after `ASK_AGAIN_SECONDS`.

The kernel keeps its cached WWID when a failed path returns, so only the question finds a number that was reused during the failure.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from enum import Enum, auto
from math import inf
from operator import attrgetter

from apply.health.classify import USABLE, classify_path
from apply.health.disk_identity import proves_other_disk
from apply.health.maps.failures import failed_since
from apply.health.maps.inputs import WrongPaths
from apply.health.saved_history import OtherDiskPath
from apply.host.cached_identity import CachedIdentities
from apply.multipathd.topology import LunPaths, Map, Topology
from store.codes.maps import PATH_REASSIGNED
from store.grouping import group_by
from store.health.cells import Cell

REREAD_SECONDS = 180.0
"""The longest time for which the kernel's WWID of a path is not read again."""
REREADS_PER_POLL = 128
"""How many of the least recently read paths each poll reads anyway. On most hosts these are all paths."""
ASK_AGAIN_SECONDS = 30.0
"""The pause before a path is asked again, if it has not answered or leads to another disk."""


class Check(Enum):
    """The progress of asking a path which disk it leads to."""

    NONE = auto()
    HAS_FAILED = auto()
    WANTED = auto()
    UNANSWERED = auto()
    INCONCLUSIVE = auto()
    OTHER_DISK = auto()


@dataclass(slots=True)
class TrackedPath:
    """A device that is or was a path of the map of `wwid`. The times are in monotonic seconds."""

    dev: str
    instance: int
    wwid: str
    in_map: bool = True
    cached_other: frozenset[str] = frozenset()
    """The kernel's WWIDs of the device, if they prove that it is another disk."""
    reassigned: bool = False
    """Whether the device has left the map and has another WWID now."""
    read_at: float = -inf
    check: Check = Check.NONE
    asked_at: float = -inf
    """When the open or last question was planned. It is reset if an answer that is on its way would be out of date."""
    was_silent: bool = False
    """Whether the last question got no answer."""

    @property
    def leads_elsewhere(self) -> bool:
        """Whether the path counts as leading to another disk."""
        return self.check is Check.OTHER_DISK or (bool(self.cached_other) and self.check in (Check.UNANSWERED, Check.INCONCLUSIVE))


@dataclass(frozen=True)
class PathAnswer:
    """The result of asking a path. `check` is the state that the answer suggests, and `wwids` are the WWIDs in the answer."""

    path: TrackedPath
    check: Check
    wwids: frozenset[str] = frozenset()

    @property
    def can_change_health(self) -> bool:
        """Whether the answer is worth a poll of its own."""
        return self.check is Check.OTHER_DISK or self.path.check is not Check.HAS_FAILED


class WrongDiskTracker:
    """The paths of this host's maps, and the evidence about their disks.

    `update` and `review` block, and run in the poll's thread. The other methods only pass data to that thread, and are for the event loop.
    """

    def __init__(self, identities: CachedIdentities) -> None:
        self._identities = identities
        self._paths: dict[tuple[str, str], TrackedPath] = {}
        """By WWID and device. A reassigned device may already be a path of another map."""
        self._expired: set[str | None] = set()
        self._reported: set[str] = set()
        self._questions: dict[tuple[str, str], TrackedPath] = {}
        self._answers: list[PathAnswer] = []
        self._is_first_review = True
        self._maps: Mapping[str, Map] = {}
        """The maps of the last update, by WWID."""
        self._followed: object = None
        """The maps and the devices for which `_paths` is complete. Following them again would change nothing."""
        self._resumed: Collection[OtherDiskPath] = ()
        self.other_disks: Collection[OtherDiskPath] = ()
        """The paths that have answered as another disk. Nothing on the host would show that to a restarted agent."""
        self.wrong: Mapping[str, WrongPaths] = {}
        """The result of the last update, by WWID."""

    def expire(self, dev: str | None = None) -> None:
        """Make the next update read the kernel's WWID of this device again, or of all devices."""
        self._expired.add(dev)

    def report(self, wwid: str) -> None:
        """Make the next update ask the paths of a map, because another disk has answered a command on one of them."""
        self._reported.add(wwid)

    def resume(self, other_disks: Collection[OtherDiskPath]) -> None:
        """Continue with the `other_disks` of an earlier run in this boot. Call this before the first update."""
        self._resumed = other_disks
        self.other_disks = other_disks

    def take_questions(self, count: int) -> list[TrackedPath]:
        """Return at most `count` paths to ask now. The caller must `answer` each of them.

        Suspect paths come first, and silent ones last. Each map gets one question before any map gets its second.
        """
        per_map: Counter[str] = Counter()
        ranks = {}
        for key, path in self._questions.copy().items():
            ranks[key] = (path.was_silent, path.check is Check.HAS_FAILED, per_map[path.wwid])
            per_map[path.wwid] += 1
        taken = [self._questions.pop(key, None) for key in sorted(ranks, key=ranks.__getitem__)[:count]]
        return [path for path in taken if path is not None]

    def answer(self, answers: Iterable[PathAnswer]) -> None:
        """Pass answers to the next update."""
        self._answers.extend(answers)

    def update(self, topology: Topology, lun_paths: Mapping[str, LunPaths], now: float, interrupted: Collection[str] = ()) -> None:
        """Update `wrong` from a current and complete list of the maps. The kernel holds the I/O of the `interrupted` devices."""
        returned = self._follow_maps(topology)
        self._restore_other_disks()
        while self._answers:
            self._apply_answer(self._answers.pop(0))
        self._note_failures(returned | failed_since(self._maps, topology.by_wwid, interrupted))
        self._maps = topology.by_wwid
        suspects = self._read_cached_wwids(now) | self._find_reassigned(lun_paths)
        self._suspect(suspects | {self._reported.pop() for _ in range(len(self._reported))})
        doubtful = [path for path in self._paths.values() if path.reassigned or (path.in_map and path.check is not Check.NONE)]
        by_map = group_by(doubtful, lambda path: path.wwid)
        wrong = {}
        for wwid, paths in by_map.items():
            working = {path.dev for _, path in topology.by_wwid[wwid].paths() if classify_path(path)[0] in USABLE}
            for path in paths:
                self._plan_question(path, now, works=path.dev in working and path.dev not in interrupted)
            if suspect := [path for path in paths if path.reassigned or path.check is not Check.HAS_FAILED]:
                wrong[wwid] = _summarize(suspect, working)
        self.wrong = wrong
        self.other_disks = [OtherDiskPath(path.wwid, path.dev, path.instance) for path in doubtful if path.check is Check.OTHER_DISK]

    def review(self, cells: Collection[Cell]) -> None:
        """Learn from the cells that were derived from the last update."""
        if self._is_first_review:
            # multipathd may have dropped the missing path before the agent started.
            self._is_first_review = False
            self._suspect({cell.id for cell in cells if cell.detail.get("missing_paths")})
        if not any(wrong.reassigned for wrong in self.wrong.values()):
            return
        # Once a map has enough paths, a device that it lost must not explain a later loss.
        settled = {cell.id for cell in cells if PATH_REASSIGNED not in cell.reasons}
        settled -= {path.wwid for path in self._paths.values() if path.in_map and path.check in (Check.WANTED, Check.UNANSWERED)}
        self._paths = {key: path for key, path in self._paths.items() if not (path.reassigned and path.wwid in settled)}

    def _follow_maps(self, topology: Topology) -> set[str]:
        """Track the current paths of the maps, and their former paths for as long as both the device and the map exist.

        Return the former paths that are in their maps again.
        """
        returned: set[str] = set()
        instances, maps = self._identities.instances(), topology.by_wwid
        if (topology, instances) == self._followed:
            return returned
        members = {(mpath.uuid, path.dev) for mpath in topology.maps for group in mpath.path_groups for path in group.paths}
        for key, path in list(self._paths.items()):
            has_returned = key in members and not path.in_map
            if has_returned:
                returned.add(path.dev)
            if has_returned or instances.get(path.dev) != path.instance or path.wwid not in maps:
                del self._paths[key]
            elif path.in_map and key not in members:
                path.in_map, path.read_at = False, -inf
        for wwid, dev in members - self._paths.keys():
            # multipathd may still list a deleted device whose name now belongs to another disk.
            if dev in instances and self._identities.is_in_map(dev, maps[wwid].sysfs, wwid):
                self._paths[wwid, dev] = TrackedPath(dev, instances[dev], wwid)
        self._followed = (topology, dict(instances)) if members <= self._paths.keys() else None
        return returned

    def _restore_other_disks(self) -> None:
        for saved in self._resumed:
            path = self._paths.get((saved.wwid, saved.dev))
            if path is not None and path.instance == saved.instance:
                path.check = Check.OTHER_DISK
        self._resumed = ()

    def _note_failures(self, devices: Collection[str]) -> None:
        for path in self._paths.values() if devices else ():
            is_scsi = path.dev.startswith("sd")
            if path.dev not in devices or not path.in_map or not is_scsi:
                continue
            path.asked_at = -inf
            path.was_silent = False
            if path.check in (Check.NONE, Check.INCONCLUSIVE) and not path.leads_elsewhere:
                path.check = Check.HAS_FAILED

    def _apply_answer(self, answer: PathAnswer) -> None:
        path, check = answer.path, answer.check
        if check is Check.OTHER_DISK and not self._is_proof(path, answer.wwids):
            check = Check.INCONCLUSIVE
        is_outdated = path.asked_at == -inf
        if is_outdated and check is not Check.OTHER_DISK:
            return
        path.was_silent = check is Check.UNANSWERED
        if path.check is Check.HAS_FAILED:
            self._apply_answer_after_failure(path, check)
        elif path.check is not Check.OTHER_DISK or check is Check.NONE:
            path.check = check

    def _apply_answer_after_failure(self, path: TrackedPath, check: Check) -> None:
        if check is Check.OTHER_DISK:
            path.check = check
            self.report(path.wwid)  # the paths that have never failed may lead to that disk too
        elif check is not Check.UNANSWERED:
            path.check = Check.NONE

    def _read_cached_wwids(self, now: float) -> set[str]:
        """Read the kernel's WWIDs that are due. Return the maps in which a path has just begun to differ."""
        expired = {self._expired.pop() for _ in range(len(self._expired))}
        changed = set()
        for index, path in enumerate(sorted(self._paths.values(), key=attrgetter("read_at"))):
            is_due = index < REREADS_PER_POLL or now - path.read_at >= REREAD_SECONDS
            if not (is_due or path.dev in expired or None in expired):
                continue
            other = self._identities.other_wwids(path.dev, path.wwid)
            if other and other != path.cached_other:
                if not self._is_proof(path, other):
                    other = frozenset()
                elif path.in_map:
                    changed.add(path.wwid)
            path.cached_other, path.read_at = other, now
        return changed

    def _find_reassigned(self, lun_paths: Mapping[str, LunPaths]) -> set[str]:
        """Mark the former paths that have another WWID now, in the kernel or in multipathd. Return their maps."""
        former = [path for path in self._paths.values() if not path.in_map and not path.reassigned]
        listed = {dev: wwid for wwid, lun in lun_paths.items() if wwid for dev in lun.hcil} if former else {}
        for path in former:
            path.reassigned = bool(path.cached_other) or listed.get(path.dev, path.wwid) != path.wwid
        return {path.wwid for path in former if path.reassigned}

    def _suspect(self, wwids: Collection[str]) -> None:
        for path in self._paths.values() if wwids else ():
            if path.wwid in wwids and path.in_map and not path.leads_elsewhere:
                path.check, path.asked_at = Check.WANTED, -inf

    def _plan_question(self, path: TrackedPath, now: float, *, works: bool) -> None:
        if not path.in_map or (path.check is Check.INCONCLUSIVE and not path.cached_other):
            return
        if not works:  # the question would only wait for its timeout
            self._questions.pop((path.wwid, path.dev), None)
            path.check = Check.UNANSWERED if path.check is Check.WANTED else path.check
        elif now - path.asked_at >= ASK_AGAIN_SECONDS:
            path.asked_at = now
            self._questions[path.wwid, path.dev] = path

    def _is_proof(self, path: TrackedPath, wwids: Collection[str]) -> bool:
        return proves_other_disk(path.wwid, wwids, self._identities.udev_properties(path.dev))


def _summarize(paths: Collection[TrackedPath], working: Collection[str]) -> WrongPaths:
    """Return the result for the doubtful `paths` of one map."""
    members = [path for path in paths if path.in_map]
    reassigned = any(path.reassigned for path in paths)
    has_evidence = reassigned or any(path.cached_other for path in members)
    return WrongPaths(
        other_disk=tuple(sorted(path.dev for path in members if path.leads_elsewhere)),
        reassigned=reassigned,
        unverified=has_evidence and any(path.dev in working and not path.leads_elsewhere for path in members),
    )
