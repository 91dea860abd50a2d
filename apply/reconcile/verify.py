"""Verification of the host after an apply. multipathd replies `ok` to any configuration, so only its effective state counts.

There are three grades of result. Anything that the apply broke causes a rollback. A setting that a foreign file overrides, or a
problem with a single LUN, is an error that a rollback would not fix. A LUN that is merely absent from this host is a note.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace

from apply.health.classify import PathClass, is_usable, path_classes
from apply.memo import PerKeyCache
from apply.multipathd.topology import DaemonSnapshot, Map
from apply.reconcile.desired import abbreviate_names
from apply.reconcile.overridden import awaits_restart, has_friendly_name, overridden_settings
from apply.reconcile.wanted_state import WantedState
from store.codes.finding import Finding, finding
from store.codes.host import (
    ALIAS_CONFLICT,
    RECONFIGURE_FAILED,
    RESTART_REQUIRED,
    WWID_BLACKLISTED,
    WWID_CREATE_FAILED,
    WWID_NOT_VISIBLE,
)
from store.document import keys_not_in

_KERNEL_WWID = re.compile(r"[23](?:[0-9a-f]{16}|[0-9a-f]{32})")
"""Matches the WWIDs that the kernel itself reports: those of disks with an NAA or EUI-64 identifier."""
RESTART_NOTE = Finding(RESTART_REQUIRED, "marginal_pathgroups fpin changed")
MAX_APPLY_ERRORS = 50
"""The number of errors of one kind that are listed individually. A final error counts the rest."""


@dataclass(frozen=True)
class VerifyResult:
    """The differences between the wanted and the effective state, by grade.

    `failed_checkers` has the new path checker of each map that has lost its paths with it, by WWID. It needs a rollback too.
    """

    broken: tuple[Finding, ...] = ()
    overridden: tuple[Finding, ...] = ()
    luns: tuple[Finding, ...] = ()
    notes: tuple[Finding, ...] = ()
    failed_checkers: Mapping[str, str] = field(default_factory=dict)

    @property
    def errors(self) -> tuple[Finding, ...]:
        """All differences except the notes."""
        return (*self.broken, *self.overridden, *self.luns)

    @property
    def is_final(self) -> bool:
        """Whether waiting would gain nothing. A checker that has failed every path is an outage, which must end quickly."""
        return not self.broken if self.failed_checkers else not self.errors


def verify_host(wanted: WantedState, live: DaemonSnapshot, usable_cache: PerKeyCache[Map, bool] | None = None) -> VerifyResult:
    """Compare the wanted state with the daemon's effective state. See `working_maps` for `usable_cache`."""
    return replace(
        verify_maps(wanted, live, usable_cache),
        overridden=tuple(truncate_errors(overridden_settings(wanted, live))),
        luns=tuple(truncate_errors([*_wrong_names(wanted, live), *_without_map(wanted, live)])),
        notes=(*_not_visible(wanted, live), *([RESTART_NOTE] if awaits_restart(wanted, live) else [])),
    )


def verify_maps(wanted: WantedState, live: DaemonSnapshot, usable_cache: PerKeyCache[Map, bool] | None = None) -> VerifyResult:
    """Return only the differences that need a rollback. They do not depend on the configuration in `live`."""
    lost = sorted(keys_not_in(wanted.working, working_maps(live, usable_cache)))
    checkers = dict(_failed_checkers(wanted, live, lost))
    broken = [*_lost_maps(wanted, live, lost, checkers), *_lost_names(wanted, live)]
    return VerifyResult(tuple(truncate_errors(broken)), failed_checkers=checkers)


def _failed_checkers(wanted: WantedState, live: DaemonSnapshot, lost: Iterable[str]) -> Iterator[tuple[str, str]]:
    """Yield the WWID and the checker of each lost map whose checker has changed, or may have because Pathmesh has changed its settings."""
    for wwid in lost:
        trial, mpath = wanted.checkers.get(wwid), live.maps.get(wwid)
        if trial is None or mpath is None or not path_classes(mpath):
            continue
        has_changed = mpath.checker != trial.former_checker if mpath.checker else trial.former_settings is not None
        if has_changed:
            yield wwid, mpath.checker


def _lost_maps(wanted: WantedState, live: DaemonSnapshot, lost: Iterable[str], new_checkers: Collection[str]) -> list[Finding]:
    """Return errors for the maps that worked, whose paths still exist, and that the new configuration removed or made unusable.

    multipathd does not list blacklisted paths, so the kernel's view counts too. If the kernel does not report a WWID, its paths may
    be either gone or hidden. They count as hidden, because a rollback is harmless.
    """
    hint = (
        "Run `journalctl -u multipathd` and `multipathd show blacklist` to find the cause. "
        "Look for an unknown path selector, checker or feature, or a blacklist rule"
    )
    errors = []
    for wwid in lost:
        name = wanted.working[wwid]
        attached = wwid in live.lun_paths or wwid in wanted.attached or not _KERNEL_WWID.fullmatch(wwid)
        loss = _describe_loss(live.maps.get(wwid), has_new_checker=wwid in new_checkers) if attached else ""
        if loss:
            message = f"map {name} ({wwid}) {loss} when the configuration was loaded"
            errors.append(Finding(RECONFIGURE_FAILED, message, hint, ids=(wwid,)))
    return errors


def _lost_names(wanted: WantedState, live: DaemonSnapshot) -> Iterator[Finding]:
    """Yield errors for unmanaged maps that were renamed although their names are preserved. Their users depend on those names."""
    for wwid, name in sorted(wanted.others.items()):
        if (actual := live.names.get(wwid, name)) != name:
            message = f"unmanaged map {name} ({wwid}) was renamed to {actual!r} when the configuration was loaded"
            yield Finding(
                RECONFIGURE_FAILED, message, "Run `journalctl -u multipathd` to see why the map did not keep its name", ids=(wwid,)
            )


def working_maps(live: DaemonSnapshot, usable_cache: PerKeyCache[Map, bool] | None = None) -> Mapping[str, str]:
    """Return the maps with at least one usable path, as WWID to name. `usable_cache` is a cache of `is_usable`."""
    usable = (usable_cache or PerKeyCache(is_usable))(live.maps)
    return live.names if all(usable.values()) else {wwid: name for wwid, name in live.names.items() if usable[wwid]}


def _describe_loss(new: Map | None, *, has_new_checker: bool) -> str:
    """Describe what the new configuration did to an unusable map. Failed paths have another cause, and yield an empty string."""
    if new is None:
        return "lost its device"
    classes = path_classes(new)
    if not classes:
        return "lost all its paths"
    # A new checker is not blamed for one failed path while it is still checking another.
    has_failed = classes == {PathClass.FAILED} if has_new_checker else PathClass.FAILED in classes
    return "" if has_failed else "lost every path that multipathd can check"


def _wrong_names(wanted: WantedState, live: DaemonSnapshot) -> list[Finding]:
    """Return errors for the names that multipathd refused. A name that a foreign file sets is reported as an override instead."""
    hint = "multipathd rejected the name. Run `journalctl -u multipathd` to see which device uses it"
    return [
        Finding(ALIAS_CONFLICT, f"the map of {wwid} is named {live.names[wwid]!r} instead of {name!r}", hint, ids=(wwid,))
        for wwid, name in sorted(live.name_mismatches(wanted.names).items())
        if live.names[wwid] != live.luns.get(wwid, {}).get("alias") and not has_friendly_name(live, wwid)
    ]


def _without_map(wanted: WantedState, live: DaemonSnapshot) -> list[Finding]:
    errors = []
    for wwid in sorted(keys_not_in(wanted.names, live.maps)):
        if wwid in live.lun_paths:
            message = f"the paths of {wwid} are visible, but multipathd did not create a map"
            errors.append(Finding(WWID_CREATE_FAILED, message, ids=(wwid,)))
        elif wwid in wanted.attached and wwid not in wanted.arriving:
            message = f"the disks of {wwid} are attached, but multipathd ignores them"
            if wwid in wanted.working:  # the rollback restores this map, and the error outlasts it
                message = f"multipathd ignored the disks of {wwid} when the configuration was loaded"
            errors.append(Finding(WWID_BLACKLISTED, message, ids=(wwid,)))
    return errors


def _not_visible(wanted: WantedState, live: DaemonSnapshot) -> list[Finding]:
    hidden = keys_not_in(keys_not_in(keys_not_in(wanted.names, live.maps), live.lun_paths), wanted.attached)
    if not hidden:
        return []
    return [finding(WWID_NOT_VISIBLE, "no path to {luns}", luns=abbreviate_names(hidden))]


def truncate_errors(errors: list[Finding]) -> list[Finding]:
    """Truncate a list of errors of one kind, appending an error that counts the omitted ones."""
    if len(errors) <= MAX_APPLY_ERRORS:
        return errors
    return [*errors[:MAX_APPLY_ERRORS], Finding(errors[MAX_APPLY_ERRORS].code, f"and {len(errors) - MAX_APPLY_ERRORS} more similar errors")]
