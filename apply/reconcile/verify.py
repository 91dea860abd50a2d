"""Reading the host back: multipathd answers `ok` to anything, so only what is in effect counts.

Pure. Findings have three grades: what is broken is rolled back; what is overridden by somebody's own file, or wrong with a single LUN,
is an error that no rolling back would cure; what is merely absent here is a note.
"""

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import PurePath

from apply.cells.apply_outcome import ApplyError
from apply.files.main_file import MainFile
from apply.files.render import OVERRIDES
from apply.health.classify import PathClass, is_usable, path_classes
from apply.memo import ByKey
from apply.multipathd.topology import Live, Map
from apply.reconcile.plan import sorted_names
from apply.syntax.keywords import SYNONYMS
from apply.syntax.reader import NOTHING, Statement, read
from apply.syntax.same_value import same_value
from store.codes.host import ALIAS_CONFLICT, OVERRIDDEN_LOCALLY, RECONFIGURE_FAILED, WWID_BLACKLISTED, WWID_CREATE_FAILED, WWID_NOT_VISIBLE
from store.document import beyond, differing

ALLOW_LIST = "/etc/multipath/wwids"
"""Where multipathd looks if nothing tells it otherwise."""
_TOLD_BY_KERNEL = re.compile(r"[23](?:[0-9a-f]{16}|[0-9a-f]{32})")
"""The WWIDs of disks that the kernel itself names: those with an NAA or EUI-64 identifier."""
MAX_ERRORS = 50
"""Errors of one kind that are listed one by one; a last one counts the rest."""
_usable = ByKey(is_usable)


@dataclass(frozen=True)
class Findings:
    """What is not as it should be."""

    broken: tuple[ApplyError, ...] = ()
    overridden: tuple[ApplyError, ...] = ()
    luns: tuple[ApplyError, ...] = ()
    notes: tuple[ApplyError, ...] = ()

    @property
    def errors(self) -> tuple[ApplyError, ...]:
        """Everything but the notes."""
        return (*self.broken, *self.overridden, *self.luns)


@dataclass(frozen=True)
class Wanted:
    """What has to be in effect.

    `main` is what our main file says, and `overrides` the free-form one, which goes before it. `names` are the wanted map names of all
    allow-listed LUNs by WWID; `working` are the maps (WWID to name) that worked before the change and are to stay; `attached` the WWIDs
    that the kernel has, whether or not multipathd sees them. `allow_list` is the file that we write; `local_files` are the texts of the
    drop-ins of others that are read after our main file, by path. `others` are maps that are not configured, and the names that they had.
    """

    main: MainFile
    names: Mapping[str, str]
    overrides: Statement = NOTHING
    working: Mapping[str, str] = field(default_factory=dict)
    attached: Collection[str] = ()
    allow_list: str = ALLOW_LIST
    local_files: Mapping[str, str] = field(default_factory=dict)
    others: Mapping[str, str] = field(default_factory=dict)


def verify(wanted: Wanted, live: Live) -> Findings:
    """Compare what is wanted with what is in effect."""
    return Findings(
        tuple(limited([*_lost_maps(wanted, live), *_lost_names(wanted, live)])),
        tuple(limited([*_overridden(wanted, live), *_overrides_beaten(wanted, live)])),
        tuple(limited([*_wrong_names(wanted, live), *_without_map(wanted, live)])),
        tuple(_not_visible(wanted, live)),
    )


def _lost_maps(wanted: Wanted, live: Live) -> list[ApplyError]:
    """Maps that worked, whose paths are still there, and that the new configuration took away or blinded.

    multipathd does not list the paths that a blacklist hides, so the kernel's word counts too. Of a WWID that the kernel does not tell
    nobody knows whether the paths went or were hidden: it counts as hidden, for going back harms nobody.
    """
    hint = "journalctl -u multipathd and `multipathd show blacklist` say why; an unknown selector, checker or feature does this, or a rule"
    errors = []
    for wwid in sorted(beyond(wanted.working, working_maps(live))):
        name = wanted.working[wwid]
        there = wwid in live.seen or wwid in wanted.attached or not _TOLD_BY_KERNEL.fullmatch(wwid)
        loss = _loss(live.maps.get(wwid)) if there else ""
        if loss:
            message = f"map {name} ({wwid}) {loss} when the configuration was loaded"
            errors.append(ApplyError(RECONFIGURE_FAILED, message, hint, wwid=wwid))
    return errors


def _lost_names(wanted: Wanted, live: Live) -> Iterator[ApplyError]:
    """Maps of others that have another name than before, though our files keep it: what uses them goes by that."""
    for wwid, name in sorted(wanted.others.items()):
        if (found := live.names.get(wwid, name)) != name:
            message = f"map {name} ({wwid}), which is not configured here, was renamed to {found!r} when the configuration was loaded"
            yield ApplyError(RECONFIGURE_FAILED, message, "journalctl -u multipathd says why it did not keep the name", wwid=wwid)


def working_maps(live: Live) -> Mapping[str, str]:
    """The maps with at least one usable path: WWID to name."""
    usable = _usable(live.maps)
    return live.names if all(usable.values()) else {wwid: name for wwid, name in live.names.items() if usable[wwid]}


def _loss(new: Map | None) -> str:
    """What a map that is not usable lost to its configuration. Paths that failed were lost to something else."""
    if new is None:
        return "lost its device"
    classes = path_classes(new)
    if not classes:
        return "lost all its paths"
    return "" if PathClass.FAILED in classes else "has no path any more that multipathd can check"


def _overridden(wanted: Wanted, live: Live) -> list[ApplyError]:
    effective, free = live.config.merged("defaults"), wanted.overrides.merged("defaults")
    errors = [
        _not_effective(wanted, key, value, effective.get(key))
        for key, value in sorted(wanted.main.defaults.items())
        if key not in free and not same_value(key, value, effective.get(key))
    ]
    over = live.config.merged("overrides")
    errors += [
        _not_effective(wanted, key, value, over.get(key))
        for key, value in sorted(wanted.main.overrides.items())
        if not same_value(key, value, over.get(key))
    ]
    if wanted.names and effective.get("wwids_file", ALLOW_LIST) not in (ALLOW_LIST, wanted.allow_list):
        errors.append(_not_effective(wanted, "wwids_file", wanted.allow_list, effective["wwids_file"]))
    if "user_friendly_names" in wanted.main.defaults:
        for section in live.config.sections("overrides", "devices"):
            inside = [part.values("user_friendly_names") for part in (section, *section.sections())]
            if any(options.get("user_friendly_names") in ("yes", "1", "on") for options in inside):
                errors.append(_not_effective(wanted, "user_friendly_names", "no", f"yes in {section.keyword} {{}}"))
    blocks = live.luns
    unlike = {
        wwid: wanted.main.luns[wwid] for wwid in differing(blocks, wanted.main.luns) if wwid in wanted.main.luns and wwid in live.maps
    }
    for wwid, values in sorted(unlike.items()):
        for key, value in sorted(values.items()):
            found = blocks.get(wwid, {}).get(key)
            if not same_value(key, value, found):
                errors.append(_not_effective(wanted, key, value, found, wwid))
    return errors


def _not_effective(wanted: Wanted, key: str, value: str, found: str | None, wwid: str = "") -> ApplyError:
    where = [name for name, text in sorted(wanted.local_files.items()) if re.search(rf"^\s*{re.escape(key)}\s", text, re.MULTILINE)]
    of = f" of {wwid}" if wwid else ""
    actual = "not set" if found is None else f"{found!r}"
    return ApplyError(
        OVERRIDDEN_LOCALLY,
        f"{key}{of} is {actual} instead of {value!r}" + (f", set by {where[-1]}" if where else ""),
        f"remove `{key}` from {where[-1]}" if where else "look for the setting in /etc/multipath/conf.d, or run `multipathd reconfigure`",
        wwid=wwid,
    )


def _overrides_beaten(wanted: Wanted, live: Live) -> Iterator[ApplyError]:
    """What the free-form overrides set and a file of somebody else, which is read after them, sets otherwise.

    Only with such a file is it told: multipathd leaves out what its release does not know, and prints only the devices that are there.
    """
    later = {name: read(text) for name, text in sorted(wanted.local_files.items()) if PurePath(name).name > OVERRIDES}
    if not later:
        return
    for section in ("defaults", "overrides"):
        files = {name: _spelled(root.merged(section)) for name, root in later.items()}
        yield from _beaten(f"in {section} {{}}", _spelled(wanted.overrides.merged(section)), live.config.merged(section), files)
    effective = _devices(live.config)
    others = {name: _devices(root) for name, root in later.items()}
    for device, values in _devices(wanted.overrides).items():
        if device in effective:
            files = {name: found[device] for name, found in others.items() if device in found}
            yield from _beaten(f"of device {' '.join(filter(None, device))}", values, effective[device], files)


def _beaten(where: str, ours: Mapping[str, str], found: Mapping[str, str], files: Mapping[str, Mapping[str, str]]) -> Iterator[ApplyError]:
    for key, value in sorted(ours.items()):
        by = [name for name, values in files.items() if key in values]
        if by and key in found and not same_value(key, value, found[key]):
            message = f"{key} {where} of the overrides is {found[key]!r} instead of {value!r}, set by {by[-1]}"
            yield ApplyError(OVERRIDDEN_LOCALLY, message, f"remove `{key}` from {by[-1]}")


def _devices(root: Statement) -> dict[tuple[str, str, str], dict[str, str]]:
    """The keywords of each device by vendor, product and revision; of equal ones the later holds."""
    result: dict[tuple[str, str, str], dict[str, str]] = {}
    for section in root.sections("devices"):
        for device in section.sections("device"):
            values = device.values()
            names = (values.get("vendor", ""), values.get("product", ""), values.get("revision", ""))
            result.setdefault(names, {}).update(_spelled(values))
    return result


def _spelled(values: Mapping[str, str]) -> dict[str, str]:
    """The keywords as multipathd prints them: it takes another word for one of them."""
    return {SYNONYMS.get(key, key): value for key, value in values.items()}


def _wrong_names(wanted: Wanted, live: Live) -> list[ApplyError]:
    """Names that multipathd did not give; one that somebody's own file asks for is told by that."""
    given = live.luns
    return [
        ApplyError(
            ALIAS_CONFLICT,
            f"the map of {wwid} is named {live.names[wwid]!r} instead of {name!r}",
            "multipathd refused the name; journalctl -u multipathd says by what it is used",
            wwid=wwid,
        )
        for wwid, name in sorted(live.named_otherwise(wanted.names).items())
        if live.names[wwid] != given.get(wwid, {}).get("alias")
    ]


def _without_map(wanted: Wanted, live: Live) -> list[ApplyError]:
    errors = []
    for wwid in sorted(beyond(wanted.names, live.maps)):
        if wwid in live.seen:
            message = f"the paths of {wwid} are visible, but multipathd made no map of them"
            errors.append(ApplyError(WWID_CREATE_FAILED, message, wwid=wwid))
        elif wwid in wanted.attached:
            message = f"the disks of {wwid} are attached, but multipathd does not look at them"
            errors.append(ApplyError(WWID_BLACKLISTED, message, wwid=wwid))
    return errors


def _not_visible(wanted: Wanted, live: Live) -> list[ApplyError]:
    hidden = beyond(beyond(beyond(wanted.names, live.maps), live.seen), wanted.attached)
    if not hidden:
        return []
    return [ApplyError(WWID_NOT_VISIBLE, f"no path to {sorted_names(hidden)}")]


def limited(errors: list[ApplyError]) -> list[ApplyError]:
    """The first of many errors of one kind, and how many more there are."""
    if len(errors) <= MAX_ERRORS:
        return errors
    return [*errors[:MAX_ERRORS], ApplyError(errors[MAX_ERRORS].code, f"and {len(errors) - MAX_ERRORS} more of the kind")]
