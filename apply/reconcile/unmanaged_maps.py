"""Maps that are nobody's configuration: what our files would do to them, and how they stay as they are.

Our files pin `user_friendly_names no` and `find_multipaths strict`. Where a host ran without them, the first renames each map whose name
multipathd counted up itself (`mpatha`), and the second drops a map without a line in the allow-list as soon as it is unused. So before
the first write these names are noted, in a file of their own (`apply.files.friendly_names`), and the lines that are missing are added; they
count as somebody else's. A name leaves the file when another file names the map, or its LUN is configured. The line never goes.

When nothing is configured any more the file goes too, and multipathd counts up names again: it finds the same ones in `bindings`. A map in
use that would get another name by that keeps the present one until it is free: also one that was named by its WWID only since our pins.
"""

from collections.abc import Collection, Mapping
from dataclasses import replace

from apply.files import allow_list_file
from apply.files.friendly_names import bound_names, can_be_kept, friendly, friendly_names_file, named_by, names_in, names_kept
from apply.files.host_paths import HostPaths
from apply.files.render import FRIENDLY, RenderedFile, is_managed
from apply.multipathd.topology import Live
from apply.reconcile.attempt import Attempt
from apply.reconcile.journal import Remembered
from apply.reconcile.plan import Desired, wanted_names
from apply.syntax.reader import read
from apply.volumes.in_use import InUse
from store.document import beyond


def noted_names(
    remembered: Remembered, saved: Mapping[str, RenderedFile], present: Mapping[str, RenderedFile], paths: HostPaths
) -> dict[str, str]:
    """The names that our file gives, by WWID, but for those of maps that another file names, and names that it gives to others.

    `saved` are the verified files and `present` those that are there: after an attempt that was cut off, it may have names that were noted
    only then, and that multipathd cannot tell us any more.
    """
    there = present.get(FRIENDLY)
    ours = there is not None and is_managed(there.content, remembered.known_hashes(FRIENDLY))
    names = names_kept(saved) | (names_kept(present) if ours else {})
    texts = paths.files_of_others().values() if names else ()
    elsewhere = named_by(text for text in texts if any(wwid in text or name in text for wwid, name in names.items()))
    return {wwid: name for wwid, name in names.items() if wwid not in elsewhere and name not in elsewhere.values()}


async def with_noted_names(
    desired: Desired, noted: Mapping[str, str], paths: HostPaths, in_use: InUse, *, accept_renames: bool
) -> tuple[Desired, Mapping[str, tuple[str, str]]]:
    """What is wanted together with the file of the names that go on being kept, and what stays of them though all of ours is to go.

    Of the latter each is given with what uses it.
    """
    if not desired.empty:
        taken = set(wanted_names(desired).values()) if noted else ()
        keeps = not accept_renames
        names = {wwid: name for wwid, name in noted.items() if keeps and wwid not in desired.allow_list and name not in taken}
        return _with_names(desired, names), {}
    waiting = {}
    for wwid, name in _that_would_not_come_back(noted, paths).items():
        if use := await in_use.reason(wwid, name):
            waiting[wwid] = (name, use)
    return _with_names(desired, {wwid: name for wwid, (name, _) in waiting.items()}), waiting


async def note_maps(attempt: Attempt, live: Live, paths: HostPaths, in_use: InUse, *, accept_renames: bool) -> None:
    """Have the attempt keep the names, and the lines, that maps would lose by it. Called before anything is written."""
    if attempt.desired.empty:
        new = {}
        for wwid, name in _counted_up_anew(attempt, live, paths).items():
            if use := await in_use.reason(wwid, name):
                new[wwid] = (name, use)
        attempt.kept_names = {**attempt.kept_names, **new}
        _add_names(attempt, {wwid: name for wwid, (name, _) in new.items()})
        return
    allowed = allow_list_file.read(paths.wwids).active
    renamed, dropped = affected_maps(live, attempt.managed, allowed | attempt.desired.allow_list)
    attempt.others = tuple(sorted(wwid for wwid, name in dropped.items() if can_be_kept(wwid, name)))
    if accept_renames:
        return
    found = {**names_of_luns_away(attempt, live, paths), **renamed}
    _add_names(attempt, {wwid: name for wwid, name in found.items() if can_be_kept(wwid, name)})


def _add_names(attempt: Attempt, names: Mapping[str, str]) -> None:
    before = names_kept(attempt.desired.rendered.files)
    if names.keys() - before.keys():
        attempt.desired = _with_names(attempt.desired, {**names, **before})
        install = {FRIENDLY: attempt.desired.rendered.files[FRIENDLY], **attempt.plan.install}
        remove = tuple(name for name in attempt.plan.remove if name != FRIENDLY)
        attempt.plan = replace(attempt.plan, install=install, remove=remove)


def affected_maps(live: Live, managed: Collection[str], allowed_after: Collection[str]) -> tuple[dict[str, str], dict[str, str]]:
    """The maps of others that the pins would rename, and those that they would drop: WWID to name.

    `allowed_after` are the lines of the allow-list once ours are added.
    """
    effective = live.config.merged("defaults")
    others = {wwid: live.names[wwid] for wwid in sorted(beyond(live.names, managed))}
    named = _aliases(live) if others else {}
    renamed = {wwid: name for wwid, name in others.items() if friendly(effective) and name != wwid and wwid not in named}
    strict = effective.get("find_multipaths") == "strict"
    return renamed, {wwid: name for wwid, name in others.items() if not strict and wwid not in allowed_after}


def _aliases(live: Live) -> dict[str, str]:
    """The names that files give, by WWID."""
    return {wwid: values["alias"] for wwid, values in live.luns.items() if "alias" in values}


def names_of_luns_away(attempt: Attempt, live: Live, paths: HostPaths) -> dict[str, str]:
    """The names of maps that this host has had, and would have again if their paths came back: fstab may wait for them."""
    effective = live.config.merged("defaults")
    if not friendly(effective) or effective.get("bindings_file", _BINDINGS) not in (_BINDINGS, str(paths.bindings)):
        return {}
    known = attempt.managed.union(live.names, _aliases(live))
    taken = {*live.names.values(), *_aliases(live).values(), *attempt.names.values()}
    allowed = allow_list_file.read(paths.wwids).active - known
    return {wwid: name for wwid, name in bound_names(paths.read_bindings()).items() if wwid in allowed and name not in taken}


_BINDINGS = "/etc/multipath/bindings"
"""Where multipathd keeps the names that it counted up, if no older release was told otherwise."""


def _that_would_not_come_back(noted: Mapping[str, str], paths: HostPaths) -> dict[str, str]:
    """The names that multipathd would not give by itself, once nothing of ours is there."""
    options = _of_others(paths) if noted else {}
    bound = bound_names(paths.read_bindings()) if friendly(options) and "bindings_file" not in options else {}
    return {wwid: name for wwid, name in noted.items() if bound.get(wwid) != name}


def _counted_up_anew(attempt: Attempt, live: Live, paths: HostPaths) -> dict[str, str]:
    """The maps, WWID to name, that multipathd would give other names by itself once our pins have gone."""
    if not friendly(_of_others(paths)):
        return {}
    bound, elsewhere = bound_names(paths.read_bindings()), named_by(paths.files_of_others().values())
    kept = names_in(attempt.desired.rendered.main.text()).keys() | names_kept(attempt.desired.rendered.files).keys()
    return {
        wwid: name for wwid, name in sorted(live.names.items()) if bound.get(wwid) != name and wwid not in elsewhere and wwid not in kept
    }


def allows_by_itself(paths: HostPaths) -> bool:
    """Whether multipathd makes maps of LUNs that nobody allowed, and writes their lines, once nothing of ours is there."""
    return _of_others(paths).get("find_multipaths", "strict") != "strict"


def _of_others(paths: HostPaths) -> dict[str, str]:
    """What the files of others set for all maps."""
    roots = [read(text) for text in paths.files_of_others().values()]
    return {key: value for name in ("defaults", "overrides") for root in roots for key, value in root.merged(name).items()}


def _with_names(desired: Desired, names: Mapping[str, str]) -> Desired:
    files = {name: file for name, file in desired.rendered.files.items() if name != FRIENDLY}
    if names:
        files[FRIENDLY] = friendly_names_file(names)
    return replace(desired, rendered=replace(desired.rendered, files=files))
