"""The detaches of namespaces and subsystems. They follow the rule for maps in `apply.health.maps.attachments`, with one difference.

The kernel removes a namespace even while it is open, and its user then ends. An unused device after the removal therefore proves nothing.
The namespace must also have been seen released while its device existed (see `agent.host.storage.releases`).

A subsystem is tracked like a namespace that nobody uses, and goes together with its last namespace. Whatever is absent without an
`AttachmentRecord` is lost: an earlier version has reported it, or an acceptance has expired.

A controller that is down cannot learn that a namespace was deleted, so the kernel keeps the device until that controller returns. Such a
*leftover* of a clean detach stays tracked, but is not reported.

This module reads no clock.
"""

import dataclasses
from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from apply.health.baseline import AttachmentRecord, Baseline, LastPath, without_attachment
from apply.health.maps.attachments import Attachments, Watch
from apply.health.maps.inputs import PollInputs
from apply.health.nvme.cells import (
    all_controllers,
    controller_identities,
    failing_controllers,
    known_subsystems,
    present_namespaces,
)
from apply.health.nvme.namespaces import ACCEPTANCE_PREFIX, BASELINE_PREFIX, expected_paths, without_namespaces
from apply.host.kernel.nvme_records import ANA_LOST, Subsystem, controller_works
from apply.multipathd.topology import namespace_wwid

SUBSYSTEM = ""
"""The name of the subsystem itself among its namespaces."""


class _Seen(NamedTuple):
    """A namespace or a subsystem as an `Attached` device."""

    path_ids: frozenset[str]
    working_ids: frozenset[str]
    has_failed_path: bool
    name: str = ""


class _NamespaceAttachments(Attachments):
    """One poll's update of one subsystem."""

    def update_absent(self, wwid: str, attachment: AttachmentRecord, *, daemon_busy: bool = False) -> None:
        """Update a namespace that the kernel no longer has."""
        was_used_until_reboot = attachment.in_use and attachment.boot != self._view.boot
        if attachment.vanished or was_used_until_reboot:
            self._report_vanished(wwid, attachment)
        else:
            super().update_absent(wwid, attachment, daemon_busy=daemon_busy)

    def _decide_by_usage(self, wwid: str, attachment: AttachmentRecord, since: float | None) -> None:
        """Decide after a scan that has missed the device, because the namespace may have had a new user since the last one."""
        usage, absent_since = self._view.usage, self.watches[wwid].absent_since or 0.0
        if usage.scanned_at is not None and wwid not in usage.devices:
            if usage.in_use.get(wwid, attachment.in_use):
                self._report_vanished(wwid, attachment)
            else:
                self._forget(wwid)
        elif self._can_wait(absent_since, expects_scan=not attachment.in_use):
            self.awaits_usage = True
        else:
            self._report_vanished(wwid, attachment)


class Detaches:
    """One poll's update of all subsystems. It modifies `baselines` in place.

    `watches` is the state for the next poll, by NQN. `detaching` are the existing subsystems that have lost paths only through a detach.
    `presumed` are the namespaces that this poll has forgotten, although their release was not seen.
    """

    def __init__(self, view: PollInputs, baselines: dict[str, Baseline], before: Mapping[str, Mapping[str, Watch]]) -> None:
        self._acceptances = view.acceptances
        usage = view.namespace_usage
        if usage.scanned_at is not None:
            usage = replace(usage, in_use={**usage.in_use, SUBSYSTEM: False})
        needed = view.needed | view.model.enabled_wwids
        # As in monitor mode, every device is tracked. Applies, tasks and the acceptances of maps do not concern namespaces.
        self._view = replace(view, usage=usage, needed=needed, monitor=True, outcome=None, retiring=frozenset(), acceptances={})
        self._baselines = baselines
        self._before = before
        self._undecided: dict[str, Collection[str]] = {}
        self._leftovers: dict[str, Collection[str]] = {}
        self.watches: dict[str, Mapping[str, Watch]] = {}
        self.detaching: set[str] = set()
        self.presumed: set[str] = set()
        self.awaits_usage = False

    def update(self, subsystems: Collection[Subsystem], *, is_complete: bool) -> None:
        """Update the subsystems. Unless the list is complete, the absence of one is no detach."""
        present = {subsystem.nqn: subsystem for subsystem in subsystems}
        for nqn in known_subsystems(self._baselines) if is_complete else present:
            self._update_subsystem(nqn, _seen_in(present[nqn]) if nqn in present else {})

    def without_undecided(self, baselines: Mapping[str, Baseline]) -> Mapping[str, Baseline]:
        """Return the baselines without the absent namespaces and subsystems that may still turn out to be detached."""
        reported = dict(baselines)
        for nqn, names in self._undecided.items():
            reported[BASELINE_PREFIX + nqn] = without_namespaces(baselines.get(BASELINE_PREFIX + nqn, Baseline()), names)
            if SUBSYSTEM in names:
                reported.pop(nqn, None)
        return reported

    def without_leftovers(self, subsystems: Iterable[Subsystem]) -> list[Subsystem]:
        """Return the subsystems without the detached namespaces that only failed controllers still list."""
        reported = []
        for subsystem in subsystems:
            if leftovers := self._leftovers.get(subsystem.nqn):
                rest = tuple(namespace for namespace in subsystem.namespaces if namespace_wwid(namespace.wwid) not in leftovers)
                reported.append(dataclasses.replace(subsystem, namespaces=rest))
            else:
                reported.append(subsystem)
        return reported

    def _update_subsystem(self, nqn: str, seen: Mapping[str, _Seen]) -> None:
        stored = self._baselines.get(BASELINE_PREFIX + nqn)
        if stored is None:
            return
        expected = expected_paths(stored)
        if (controllers := self._baselines.get(nqn, Baseline()).identities) or seen or expected:
            expected[SUBSYSTEM] = controllers
        attachments = stored.attachments or {}
        tracked = {name: Baseline(paths, attachment=attachments.get(name, UNSET)) for name, paths in expected.items()}
        before = dict(tracked)
        rule = _NamespaceAttachments(self._view, tracked, self._before.get(nqn, {}))
        for name, baseline in before.items():
            if name in seen:
                rule.update_existing(name, seen[name])
            elif baseline.attachment is not UNSET:
                rule.update_absent(name, baseline.attachment)
        if tracked and SUBSYSTEM not in tracked:  # it stays until all its namespaces are detached
            tracked[SUBSYSTEM] = before[SUBSYSTEM]
        self.watches[nqn] = rule.watches
        self.awaits_usage |= rule.awaits_usage
        self.presumed |= self._view.usage.presumed & (before.keys() - tracked.keys())

        current = {name: baseline.attachment for name, baseline in tracked.items() if baseline.attachment is not UNSET}
        absent = tracked.keys() - seen.keys()
        lost = rule.vanished | (absent - current.keys())
        if lost and SUBSYSTEM in absent & current.keys():
            current[SUBSYSTEM] = replace(current[SUBSYSTEM], vanished=True)
            lost.add(SUBSYSTEM)
        self._leftovers[nqn] = {name for name in seen.keys() & current.keys() if _is_leftover(current[name], seen[name], seen[SUBSYSTEM])}
        self._undecided[nqn] = (absent - lost).union(self._leftovers[nqn])
        staying = [attachment for name, attachment in current.items() if name not in rule.detaching]
        # A namespace's paths are learned after the controllers, so its own record may not show that it has lost one.
        stays_in_use = any(attachment.in_use for attachment in staying)
        lost_controller_in_use = SUBSYSTEM in rule.detaching and stays_in_use
        has_fault = bool(lost) or lost_controller_in_use or any(attachment.faulted for attachment in staying)
        if rule.detaching and not has_fault:
            self.detaching.add(nqn)
        if before and not tracked:
            self._forget_subsystem(nqn)
        else:
            remaining = without_namespaces(stored, before.keys() - tracked.keys())
            self._baselines[BASELINE_PREFIX + nqn] = replace(remaining, attachments=current or UNSET)

    def _forget_subsystem(self, nqn: str) -> None:
        """Delete both baselines, apart from the mark that keeps an old acceptance from being applied again."""
        for name, acceptance in ((nqn, nqn), (BASELINE_PREFIX + nqn, ACCEPTANCE_PREFIX + nqn)):
            if (rest := without_attachment(self._baselines.pop(name, Baseline()), accepted=acceptance in self._acceptances)) is not None:
                self._baselines[name] = rest


def _is_leftover(attachment: AttachmentRecord, namespace: _Seen, subsystem: _Seen) -> bool:
    """Return whether the live controllers have withdrawn a namespace that nothing uses or needs."""
    if attachment.last_path is not LastPath.REMOVED or attachment.in_use or attachment.needed:
        return False
    return bool(subsystem.working_ids) and subsystem.working_ids.isdisjoint(namespace.path_ids)


def _seen_in(subsystem: Subsystem) -> dict[str, _Seen]:
    """Return the subsystem and its namespaces by name. A controller that is being deleted has not failed, and is no path any longer."""
    staying = tuple(controller for controller in subsystem.controllers if not controller.state.startswith("deleting"))
    controllers = all_controllers(Subsystem(subsystem.nqn, "", "", "", "", staying, ()))
    failed = failing_controllers(subsystem)
    ids = controller_identities(subsystem.controllers)
    live = {controller.name: ids[controller.name] for controller in staying if controller_works(controller.state)}
    # One inaccessible path is the sound state of an active/standby target.
    refused = set()
    working = {}
    for namespace in subsystem.namespaces:
        wwid = namespace_wwid(namespace.wwid)
        states = {live[controller]: state for controller, state in namespace.ana.items() if controller in live}
        working[wwid] = frozenset(path for path, state in states.items() if state not in ANA_LOST)
        if states and not working[wwid]:
            refused.add(wwid)
    seen = {SUBSYSTEM: _Seen(controllers, frozenset(live.values()), bool(failed))}
    for wwid, present in present_namespaces(subsystem).items():
        has_failed_path = wwid in refused or not failed.isdisjoint(present.controllers)
        seen[wwid] = _Seen(present.controllers & controllers, working[wwid], has_failed_path)
    return seen
