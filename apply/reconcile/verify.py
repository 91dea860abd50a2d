"""Verification of the host after an apply. multipathd replies `ok` to any configuration, so only its effective state counts.

There are three grades of result. Anything that the apply broke causes a rollback. A setting that a foreign file overrides, or a
problem with a single LUN, is an error that a rollback would not fix. A LUN that is merely absent from this host is a note.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import PurePath

from apply.files.generated import removal_hint
from apply.files.main_file import MainFile
from apply.files.render import FIND_MULTIPATHS, OVERRIDES_DROP_IN
from apply.health.classify import PathClass, is_usable, path_classes
from apply.memo import PerKeyCache
from apply.multipathd.topology import DaemonSnapshot, Map
from apply.reconcile.journal import CheckerTrial
from apply.reconcile.plan import abbreviate_names
from apply.syntax.effective_value import same_value
from apply.syntax.keywords import SYNONYMS
from apply.syntax.reader import EMPTY_CONF, Statement, read_conf
from store.codes.finding import Finding
from store.codes.host import (
    ALIAS_CONFLICT,
    OVERRIDDEN_LOCALLY,
    RECONFIGURE_FAILED,
    RESTART_REQUIRED,
    WWID_BLACKLISTED,
    WWID_CREATE_FAILED,
    WWID_NOT_VISIBLE,
)
from store.document import changed_keys, keys_not_in

DEFAULT_ALLOW_LIST = "/etc/multipath/wwids"
"""multipathd's default location of the allow-list."""
_KERNEL_WWID = re.compile(r"[23](?:[0-9a-f]{16}|[0-9a-f]{32})")
"""Matches the WWIDs that the kernel itself reports: those of disks with an NAA or EUI-64 identifier."""
RESTART_NOTE = Finding(RESTART_REQUIRED, "marginal_pathgroups fpin changed")
_FPIN_KEYWORD = "marginal_pathgroups"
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


@dataclass(frozen=True)
class WantedState:
    """The state that must be in effect.

    - `main`: the settings of the managed main file.
    - `names`: the wanted map names of all allow-listed LUNs, by WWID.
    - `overrides`: the free-form overrides, which take precedence over `main`.
    - `working`: the maps (WWID to name) that worked before the change and must still work.
    - `attached`: the WWIDs that the kernel has, whether or not multipathd sees them.
    - `arriving`: those whose devices multipathd may not have been given yet.
    - `allow_list`: the path of the allow-list that Pathmesh writes.
    - `local_files`: the texts of the foreign drop-ins that are read after the main file, by path.
    - `others`: the unconfigured maps and their previous names.
    - `checkers`: the maps whose path checker may have changed, by WWID.
    """

    main: MainFile
    names: Mapping[str, str]
    overrides: Statement = EMPTY_CONF
    working: Mapping[str, str] = field(default_factory=dict)
    attached: Collection[str] = ()
    arriving: Collection[str] = ()
    allow_list: str = DEFAULT_ALLOW_LIST
    local_files: Mapping[str, str] = field(default_factory=dict)
    others: Mapping[str, str] = field(default_factory=dict)
    checkers: Mapping[str, CheckerTrial] = field(default_factory=dict)


def verify_host(wanted: WantedState, live: DaemonSnapshot, usable_cache: PerKeyCache[Map, bool] | None = None) -> VerifyResult:
    """Compare the wanted state with the daemon's effective state. See `working_maps` for `usable_cache`."""
    return replace(
        verify_maps(wanted, live, usable_cache),
        overridden=tuple(truncate_errors([*_overridden(wanted, live), *_shadowed_overrides(wanted, live)])),
        luns=tuple(truncate_errors([*_wrong_names(wanted, live), *_without_map(wanted, live)])),
        notes=(*_not_visible(wanted, live), *([RESTART_NOTE] if _awaits_restart(wanted, live) else [])),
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


def needs_restart(main: MainFile, live: DaemonSnapshot) -> bool:
    """Return whether the file switches to or from `fpin`. multipathd keeps its former value until it restarts."""
    return main.listens_to_fabric != (live.config.merged("defaults").get(_FPIN_KEYWORD) == "fpin")


def _awaits_restart(wanted: WantedState, live: DaemonSnapshot) -> bool:
    """Return whether a value of the main file lacks only a restart, and is not overridden by another file."""
    if _FPIN_KEYWORD not in wanted.main.defaults or not needs_restart(wanted.main, live):
        return False
    others = (wanted.overrides, *map(read_conf, wanted.local_files.values()))
    return not any(_FPIN_KEYWORD in root.merged("defaults") for root in others)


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


def _overridden(wanted: WantedState, live: DaemonSnapshot) -> list[Finding]:
    effective, free_form = live.config.merged("defaults"), wanted.overrides.merged("defaults")
    defaults = {key: value for key, value in wanted.main.defaults.items() if key not in free_form}
    if _awaits_restart(wanted, live):
        del defaults[_FPIN_KEYWORD]
    errors = [*_differences(wanted, defaults, effective), *_differences(wanted, wanted.main.overrides, live.config.merged("overrides"))]
    if wanted.names and effective.get("wwids_file", DEFAULT_ALLOW_LIST) not in (DEFAULT_ALLOW_LIST, wanted.allow_list):
        errors.append(_not_effective(wanted, "wwids_file", wanted.allow_list, effective["wwids_file"]))
    if "user_friendly_names" in wanted.main.defaults:
        for section in live.config.sections("overrides", "devices"):
            inside = [part.values("user_friendly_names") for part in (section, *section.sections())]
            if any(options.get("user_friendly_names") in ("yes", "1", "on") for options in inside):
                errors.append(_not_effective(wanted, "user_friendly_names", "no", f"yes in {section.keyword} {{}}"))
    for wwid in sorted(changed_keys(live.luns, wanted.main.luns)):
        if wwid in wanted.main.luns and wwid in live.maps:
            errors += _differences(wanted, wanted.main.luns[wwid], live.luns.get(wwid, {}), wwid)
    return errors


def _differences(wanted: WantedState, section: Mapping[str, str], effective: Mapping[str, str], wwid: str = "") -> Iterator[Finding]:
    for key, value in sorted(section.items()):
        if not same_value(key, value, effective.get(key)):
            yield _not_effective(wanted, key, value, effective.get(key), wwid)


def _sets_keyword(text: str, keyword: str) -> bool:
    return re.search(rf"^[ \t]*{re.escape(keyword)}\s", text, re.MULTILINE) is not None


def _not_effective(wanted: WantedState, key: str, value: str, effective: str | None, wwid: str = "") -> Finding:
    where = [name for name, text in sorted(wanted.local_files.items()) if _sets_keyword(text, key)]
    of = f" of {wwid}" if wwid else ""
    actual = "not set" if effective is None else f"{effective!r}"
    message = f"{key}{of} is {actual} instead of {value!r}" + (f", set by {where[-1]}" if where else "")
    hint = removal_hint(where[-1], key) if where else "Look for the setting in /etc/multipath/conf.d, or run `multipathd reconfigure`"
    if key == FIND_MULTIPATHS and where:
        hint += '. If a storage plugin needs that value, set multipath.find_multipaths = "host" on this node and restart its agent instead'
    return Finding(OVERRIDDEN_LOCALLY, message, hint, ids=(wwid,) if wwid else ())


def _shadowed_overrides(wanted: WantedState, live: DaemonSnapshot) -> Iterator[Finding]:
    """Yield errors for free-form overrides that a later foreign file overrides in turn.

    A difference is reported only if such a file exists, because multipathd omits options that its release does not know and prints
    only the devices that are present.
    """
    later = {name: read_conf(text) for name, text in sorted(wanted.local_files.items()) if PurePath(name).name > OVERRIDES_DROP_IN}
    if not later:
        return
    for section in ("defaults", "overrides"):
        files = {name: _canonical_keywords(root.merged(section)) for name, root in later.items()}
        yield from _shadowed_options(
            f"in {section} {{}}", _canonical_keywords(wanted.overrides.merged(section)), live.config.merged(section), files
        )
    effective = _devices(live.config)
    others = {name: _devices(root) for name, root in later.items()}
    for device, values in _devices(wanted.overrides).items():
        if device in effective:
            files = {name: devices[device] for name, devices in others.items() if device in devices}
            yield from _shadowed_options(f"of device {' '.join(filter(None, device))}", values, effective[device], files)


def _shadowed_options(
    where: str, wanted: Mapping[str, str], actual: Mapping[str, str], files: Mapping[str, Mapping[str, str]]
) -> Iterator[Finding]:
    for key, value in sorted(wanted.items()):
        sources = [name for name, values in files.items() if key in values]
        if sources and key in actual and not same_value(key, value, actual[key]):
            message = f"{key} {where} of the overrides is {actual[key]!r} instead of {value!r}, set by {sources[-1]}"
            yield Finding(OVERRIDDEN_LOCALLY, message, removal_hint(sources[-1], key))


def _devices(root: Statement) -> dict[tuple[str, str, str], dict[str, str]]:
    """Return the options of each device by vendor, product and revision. For equal devices, the later entry takes precedence."""
    result: dict[tuple[str, str, str], dict[str, str]] = {}
    for values in (device.values() for device in root.devices()):
        names = (values.get("vendor", ""), values.get("product", ""), values.get("revision", ""))
        result.setdefault(names, {}).update(_canonical_keywords(values))
    return result


def _canonical_keywords(values: Mapping[str, str]) -> dict[str, str]:
    """Replace synonyms with the keywords that multipathd prints."""
    return {SYNONYMS.get(key, key): value for key, value in values.items()}


def _wrong_names(wanted: WantedState, live: DaemonSnapshot) -> list[Finding]:
    """Return errors for the names that multipathd refused. A name that a foreign file sets is reported as an override instead."""
    hint = "multipathd rejected the name. Run `journalctl -u multipathd` to see which device uses it"
    return [
        Finding(ALIAS_CONFLICT, f"the map of {wwid} is named {live.names[wwid]!r} instead of {name!r}", hint, ids=(wwid,))
        for wwid, name in sorted(live.name_mismatches(wanted.names).items())
        if live.names[wwid] != live.luns.get(wwid, {}).get("alias")
    ]


def _without_map(wanted: WantedState, live: DaemonSnapshot) -> list[Finding]:
    errors = []
    for wwid in sorted(keys_not_in(wanted.names, live.maps)):
        if wwid in live.lun_paths:
            message = f"the paths of {wwid} are visible, but multipathd did not create a map"
            errors.append(Finding(WWID_CREATE_FAILED, message, ids=(wwid,)))
        elif wwid in wanted.attached and wwid not in wanted.arriving:
            message = f"the disks of {wwid} are attached, but multipathd ignores them"
            errors.append(Finding(WWID_BLACKLISTED, message, ids=(wwid,)))
    return errors


def _not_visible(wanted: WantedState, live: DaemonSnapshot) -> list[Finding]:
    hidden = keys_not_in(keys_not_in(keys_not_in(wanted.names, live.maps), live.lun_paths), wanted.attached)
    if not hidden:
        return []
    return [Finding(WWID_NOT_VISIBLE, f"no path to {abbreviate_names(hidden)}")]


def truncate_errors(errors: list[Finding]) -> list[Finding]:
    """Truncate a list of errors of one kind, appending an error that counts the omitted ones."""
    if len(errors) <= MAX_APPLY_ERRORS:
        return errors
    return [*errors[:MAX_APPLY_ERRORS], Finding(errors[MAX_APPLY_ERRORS].code, f"and {len(errors) - MAX_APPLY_ERRORS} more similar errors")]
