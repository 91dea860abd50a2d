"""Tracking of the maps that Pathmesh does not configure, from their attachment to their detachment.

Other software creates and removes these maps, so a lost path or map can be a failure or part of a normal detach. A map is tracked
once it is in use or its usage is unknown, and always in monitor mode. A tracked map has an `AttachmentRecord` in its baseline, and its
paths are learned.

A detach is clean if the map was unused, its last working path was removed and did not fail, and no storage needs the LUN. Other paths may
be down. Usage is scanned separately from multipathd, and a storage plugin unmounts and detaches a volume between two scans. The decision
therefore waits for a scan that began after the removal. The kernel does not remove a device that is open, so a map whose device is gone
was unused when it was removed.

While the working paths of an unused map are removed one by one, the map is `unexpected` with the code `detaching`, for up to
`DETACH_SECONDS` after the last removal. A map that already has a down path keeps its problem until its last working path is removed.
When a sound map that was in use loses a path, its users are checked again before the path is reported, for at most
`USAGE_WAIT_SECONDS`. For a week after a LUN is removed from the configuration, its map may disappear without an error.

`apply.health.nvme.detaches` applies the same rule to namespaces. This module reads no clock, and all state is passed in and returned.
"""

from collections.abc import Mapping
from typing import Protocol

from msgspec import UNSET, Struct
from msgspec.structs import replace

from apply.health.baseline import AttachmentRecord, Baseline, LastPath, without_attachment
from apply.health.maps.inputs import PollInputs
from apply.health.observation import MapView
from apply.multipathd.topology import sanitize

DETACH_SECONDS = 60.0
"""How long after the last removal of a path an unused map counts as being detached. If it still exists then, the paths are lost."""
USAGE_WAIT_SECONDS = 10.0
"""How long a decision waits for a new scan of the usage. After that, the usage counts as unknown."""
REATTACH_SECONDS = 600.0
"""How long the expected paths from an earlier boot are retained for a map that has not appeared again."""
_NO_BASELINE = Baseline()


class Attached(Protocol):
    """A device with paths, such as a `MapView`."""

    @property
    def name(self) -> str: ...
    @property
    def path_ids(self) -> frozenset[str]: ...
    @property
    def working_ids(self) -> frozenset[str]: ...
    @property
    def has_failed_path(self) -> bool: ...


class Watch(Struct, frozen=True, gc=False):
    """What this run of the agent has seen of a tracked map. The times are monotonic seconds.

    `mpath` is the map when it was last seen, or None if it was not seen. `removed_at` is when a working path was last removed, while
    that may be part of a detach. `absent_since` is when the map was first missed. `inputs` are those of the last update.
    """

    mpath: Attached | None = None
    removed_at: float | None = None
    absent_since: float | None = None
    inputs: object = None


class Attachments:
    """One poll's update of the tracked maps. It modifies `baselines` in place.

    `watches` is the state for the next poll. `detaching` are the existing maps that are being detached, and `vanished` the maps that
    disappeared without a clean detach. `awaits_usage` is set if a decision needs a new scan of the usage.
    """

    def __init__(self, view: PollInputs, baselines: dict[str, Baseline], before: Mapping[str, Watch]) -> None:
        self._view = view
        self._baselines = baselines
        self._before = before
        self.watches: dict[str, Watch] = {}
        self.detaching: set[str] = set()
        self.vanished: set[str] = set()
        self.awaits_usage = False

    def update_existing(self, wwid: str, mpath: Attached) -> None:
        """Update an unconfigured map that multipathd lists."""
        view, baseline, watch = self._view, self._baselines.get(wwid, _NO_BASELINE), self._before.get(wwid)
        in_use, needed = view.usage.in_use.get(wwid), wwid in view.needed
        inputs = (mpath, baseline, in_use, needed, view.monitor)
        if watch is not None and watch.removed_at is None and inputs == watch.inputs:
            self.watches[wwid] = watch
            return
        previous = baseline.attachment or AttachmentRecord()
        was_used = previous.was_used or bool(in_use)
        if not (view.monitor or was_used or needed or in_use is None):
            if baseline.attachment:
                self._forget(wwid)
            return
        present = mpath.path_ids
        complete = bool(present) and present.issuperset(baseline.identities)
        faulted = mpath.has_failed_path or (previous.faulted and not complete)
        last_path = _last_path(mpath, watch, previous)
        if in_use is None and last_path is previous.last_path is LastPath.REMOVED and not previous.in_use:
            in_use = False  # a restart of the agent must not turn an unfinished detach into a failure
        is_failure = faulted if last_path is LastPath.WORKS else last_path is LastPath.FAILED
        removed_at = None if is_failure or needed else self._removal_time(watch, mpath, baseline)
        if removed_at is None or not self._may_be_detaching(in_use, removed_at):
            removed_at = None
            faulted |= not complete and in_use is not False
            if last_path is LastPath.REMOVED and in_use is not False:
                last_path = LastPath.FAILED
        elif in_use is False or not faulted:
            self.detaching.add(wwid)
        attachment = AttachmentRecord(view.boot, sanitize(mpath.name), was_used, in_use is not False, needed, faulted, last_path=last_path)
        self._store(wwid, attachment)
        self.watches[wwid] = Watch(mpath, removed_at, inputs=inputs if removed_at is None else None)

    def update_absent(self, wwid: str, attachment: AttachmentRecord, *, daemon_busy: bool) -> None:
        """Update a tracked map that a complete reply does not list. A busy multipathd may not have listed all maps yet."""
        view, baseline, watch = self._view, self._baselines[wwid], self._before.get(wwid, Watch())
        since = view.now if watch.absent_since is None else watch.absent_since
        self.watches[wwid] = Watch(watch.mpath, absent_since=since)
        if wwid in view.retiring:
            self._forget(wwid)
        elif baseline.accepted is not None and not baseline.identities:  # an admin has accepted that no path is left
            if not baseline.accepted.expires:
                self._forget(wwid)
        elif daemon_busy and not attachment.vanished:
            return
        elif baseline.off or (view.outcome is not None and wwid in view.outcome.removed):
            # The LUN was recently removed from the configuration, so its map is meant to go. If no poll saw the map while the LUN
            # was configured, only the last apply shows that.
            self._forget(wwid)
        elif attachment.needed:
            self._report_vanished(wwid, attachment)
        elif attachment.boot != view.boot and not attachment.vanished:
            if view.now - since >= REATTACH_SECONDS:
                self._forget(wwid)
        elif attachment.is_cut_off:
            self._report_vanished(wwid, attachment)
        else:
            self._decide_by_usage(wwid, attachment, since if watch.mpath is not None else None)

    def keep(self, wwid: str) -> None:
        """Retain the state of a map that a damaged reply says nothing about."""
        if wwid in self._before:
            self.watches[wwid] = self._before[wwid]

    def _decide_by_usage(self, wwid: str, attachment: AttachmentRecord, since: float | None) -> None:
        """Decide about a map that no failure has cut off. `since` is None if it disappeared while no poll was running."""
        usage = self._view.usage
        if not attachment.in_use:
            self._forget(wwid)
        elif since is not None and usage.is_newer_than(since):
            if wwid in usage.devices and usage.in_use.get(wwid) is not False:
                self._report_vanished(wwid, replace(attachment, faulted=True, last_path=LastPath.FAILED))
            else:
                self._forget(wwid)
        elif since is not None and self._can_wait(since):
            self.awaits_usage = True
        else:
            self._report_vanished(wwid, attachment)

    def _removal_time(self, watch: Watch | None, mpath: Attached, baseline: Baseline) -> float | None:
        """Return when a path was last removed, or None. After a loss that was reported, only the last working path counts."""
        if watch is None or watch.mpath is None:
            return None
        if watch.mpath.working_ids and not mpath.working_ids:
            return self._view.now
        before = watch.mpath.path_ids
        present = mpath.path_ids
        if before - present and (watch.removed_at is not None or before.issuperset(baseline.identities)):
            return self._view.now
        return None if present - before and present.issuperset(baseline.identities) else watch.removed_at

    def _may_be_detaching(self, in_use: bool | None, removed_at: float) -> bool:
        """Return whether a map that lost a working path is unused, or may still turn out to be."""
        if in_use is False:
            return self._view.now - removed_at < DETACH_SECONDS
        is_current = self._view.usage.is_newer_than(removed_at)
        if (in_use and is_current) or not self._can_wait(removed_at):
            return False
        self.awaits_usage |= not is_current
        return True

    def _can_wait(self, since: float, *, expects_scan: bool = False) -> bool:
        return (expects_scan or self._view.usage.scanned_at is not None) and self._view.now - since < USAGE_WAIT_SECONDS

    def _report_vanished(self, wwid: str, attachment: AttachmentRecord) -> None:
        self._store(wwid, replace(attachment, vanished=True))
        self.vanished.add(wwid)

    def _store(self, wwid: str, attachment: AttachmentRecord) -> None:
        baseline = self._baselines.get(wwid, _NO_BASELINE)
        if attachment != baseline.attachment:
            self._baselines[wwid] = replace(baseline, attachment=attachment)

    def _forget(self, wwid: str) -> None:
        """Stop tracking a map, and delete its baseline unless something else needs it."""
        self.watches.pop(wwid, None)
        if (rest := without_attachment(self._baselines.pop(wwid), accepted=wwid in self._view.acceptances)) is not None:
            self._baselines[wwid] = rest


def _last_path(mpath: Attached, watch: Watch | None, previous: AttachmentRecord) -> LastPath:
    """Return what has become of the last working path. If failed paths remain, two successive polls must have shown its removal."""
    if mpath.working_ids:
        return LastPath.WORKS
    if watch is not None and watch.mpath is not None and (worked := watch.mpath.working_ids):
        return LastPath.REMOVED if worked.isdisjoint(mpath.path_ids) else LastPath.FAILED
    if not mpath.path_ids and not previous.is_cut_off:
        return LastPath.REMOVED
    return LastPath.REMOVED if previous.last_path is LastPath.REMOVED else LastPath.FAILED


def track_attachments(
    view: PollInputs, maps: Mapping[str, MapView], baselines: dict[str, Baseline], before: Mapping[str, Watch], *, daemon_busy: bool
) -> Attachments:
    """Update the attachments in `baselines` from the `maps` of one poll, and return the result."""
    result, configured, topology = Attachments(view, baselines, before), view.model.enabled_wwids, view.topology
    for wwid in () if configured.issuperset(maps) else maps.keys() - configured:
        result.update_existing(wwid, maps[wwid])
    for wwid in () if configured.issuperset(baselines) else baselines.keys() - configured - maps.keys():
        if (attachment := baselines[wwid].attachment) is UNSET:
            continue
        if topology is None or not topology.complete or wwid in topology.unreadable or wwid in topology.by_wwid:
            result.keep(wwid)
        else:
            result.update_absent(wwid, attachment, daemon_busy=daemon_busy)
    return result
