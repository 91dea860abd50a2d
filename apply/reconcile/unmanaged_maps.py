"""Preservation of the maps that are not configured in Pathmesh, which its fixed multipath defaults would otherwise rename or drop.

The managed files pin `user_friendly_names no` and `find_multipaths strict`. On a host that ran without them, the first renames
every map with a generated name such as `mpatha`. The second drops a map that has no allow-list line as soon as it is unused.

Before the first write, these names are therefore recorded in a separate file (`apply.files.friendly_names`), and the missing lines
are added as unmanaged lines. A name is removed from that file when another file names the map or when its LUN is configured. The
line is never removed. No line is needed on a host that keeps its own `find_multipaths no` or `greedy`.

When nothing is configured any more, that file is removed too. multipathd then generates names again, and finds the same ones in
`bindings`. A map in use that this would rename keeps its current name until it is unused. This includes a map that is named by its
WWID only because of the pinned defaults.
"""

from collections.abc import Collection, Mapping
from dataclasses import replace

from apply.files import allow_list_file
from apply.files.find_multipaths import host_value
from apply.files.friendly_names import (
    aliases_in,
    can_preserve_name,
    friendly_names_file,
    names_in_drop_in,
    parse_bindings,
    uses_friendly_names,
)
from apply.files.host_paths import HostPaths
from apply.files.render import NAMES_DROP_IN, RenderedFile, is_managed
from apply.multipathd.topology import DaemonSnapshot
from apply.reconcile.attempt import Attempt
from apply.reconcile.journal import JournalState
from apply.reconcile.plan import DesiredState, wanted_names
from apply.syntax.reader import read_conf
from apply.volumes.in_use import UsageCheck
from store.document import keys_not_in
from store.threads import run_in_thread


def preserved_names(
    records: JournalState, saved: Mapping[str, RenderedFile], present: Mapping[str, RenderedFile], paths: HostPaths
) -> dict[str, str]:
    """Return the preserved names by WWID, except where a foreign file names the map or assigns the name to another map.

    `saved` are the verified files and `present` those on disk. After an interrupted attempt, the file on disk may have names that
    were recorded only then and that multipathd no longer reports.
    """
    file = present.get(NAMES_DROP_IN)
    managed = file is not None and is_managed(file.content, records.known_hashes(NAMES_DROP_IN))
    names = names_in_drop_in(saved) | (names_in_drop_in(present) if managed else {})
    texts = paths.foreign_files().values() if names else ()
    elsewhere = aliases_in(*(text for text in texts if any(wwid in text or name in text for wwid, name in names.items())))
    return {wwid: name for wwid, name in names.items() if wwid not in elsewhere and name not in elsewhere.values()}


async def with_preserved_names(
    desired: DesiredState, preserved: Mapping[str, str], paths: HostPaths, in_use: UsageCheck, *, accept_renames: bool
) -> tuple[DesiredState, Mapping[str, tuple[str, str]]]:
    """Return the desired state with the file of the names that stay preserved, and the names that must outlast a teardown.

    The second value has the name and user of each such map, by WWID.
    """
    if not desired.empty:
        taken = set(wanted_names(desired).values()) if preserved else ()
        preserves = not accept_renames
        names = {wwid: name for wwid, name in preserved.items() if preserves and wwid not in desired.allow_list and name not in taken}
        return with_names_file(desired, names), {}
    retained = await names_in_use(await run_in_thread(_names_lost_on_teardown, preserved, paths), in_use)
    return with_names_file(desired, {wwid: name for wwid, (name, _) in retained.items()}), retained


async def preserve_unmanaged_maps(
    attempt: Attempt, live: DaemonSnapshot, paths: HostPaths, in_use: UsageCheck, *, accept_renames: bool
) -> None:
    """Extend the attempt to preserve the names and lines that maps would otherwise lose. Call this before anything is written."""
    if attempt.desired.empty:
        new = await names_in_use(await run_in_thread(_renamed_on_teardown, attempt, live, paths), in_use)
        attempt.retained_names = {**attempt.retained_names, **new}
        _add_names(attempt, {wwid: name for wwid, (name, _) in new.items()})
        return
    allowed = (await run_in_thread(allow_list_file.read_allow_list, paths.wwids)).active
    renamed, dropped = affected_maps(live, attempt.managed, allowed | attempt.desired.allow_list)
    if attempt.desired.find_multipaths.maps_every_lun:
        dropped = {}
    attempt.unmanaged_wwids = tuple(sorted(wwid for wwid, name in dropped.items() if can_preserve_name(wwid, name)))
    if accept_renames:
        return
    at_risk = {**await run_in_thread(names_of_absent_luns, attempt, live, paths), **renamed}
    _add_names(attempt, {wwid: name for wwid, name in at_risk.items() if can_preserve_name(wwid, name)})


async def names_in_use(names: Mapping[str, str], in_use: UsageCheck) -> dict[str, tuple[str, str]]:
    """Return the name and user of each of these maps (WWID to name) that is in use, by WWID."""
    return {wwid: (name, use) for wwid, name in names.items() if (use := await in_use.reason(wwid, name))}


def _add_names(attempt: Attempt, names: Mapping[str, str]) -> None:
    before = names_in_drop_in(attempt.desired.rendered.files)
    if names.keys() - before.keys():
        attempt.desired = with_names_file(attempt.desired, {**names, **before})
        install = {NAMES_DROP_IN: attempt.desired.rendered.files[NAMES_DROP_IN], **attempt.plan.install}
        remove = tuple(name for name in attempt.plan.remove if name != NAMES_DROP_IN)
        attempt.plan = replace(attempt.plan, install=install, remove=remove)


def affected_maps(live: DaemonSnapshot, managed: Collection[str], allowed_after: Collection[str]) -> tuple[dict[str, str], dict[str, str]]:
    """Return the unmanaged maps that the pinned defaults would rename, and those that they would drop, each as WWID to name.

    `allowed_after` are the allow-list lines after the managed ones have been added.
    """
    effective = live.config.merged("defaults")
    unmanaged = {wwid: live.names[wwid] for wwid in sorted(keys_not_in(live.names, managed))}
    named = _aliases(live) if unmanaged else {}
    renamed = {wwid: name for wwid, name in unmanaged.items() if uses_friendly_names(effective) and name != wwid and wwid not in named}
    strict = effective.get("find_multipaths") == "strict"
    return renamed, {wwid: name for wwid, name in unmanaged.items() if not strict and wwid not in allowed_after}


def _aliases(live: DaemonSnapshot) -> dict[str, str]:
    """Return the aliases that configuration files set, by WWID."""
    return {wwid: values["alias"] for wwid, values in live.luns.items() if "alias" in values}


def names_of_absent_luns(attempt: Attempt, live: DaemonSnapshot, paths: HostPaths) -> dict[str, str]:
    """Return the names of absent maps that would reappear if their paths came back. fstab may still depend on them."""
    effective = live.config.merged("defaults")
    if not uses_friendly_names(effective) or effective.get("bindings_file", _BINDINGS) not in (_BINDINGS, str(paths.bindings)):
        return {}
    covered = attempt.managed.union(live.names, _aliases(live))
    taken = {*live.names.values(), *_aliases(live).values(), *attempt.names.values()}
    allowed = allow_list_file.read_allow_list(paths.wwids).active - covered
    return {wwid: name for wwid, name in parse_bindings(paths.read_bindings()).items() if wwid in allowed and name not in taken}


_BINDINGS = "/etc/multipath/bindings"
"""The file in which multipathd stores its generated names, unless an older release is configured with another one."""


def _names_lost_on_teardown(preserved: Mapping[str, str], paths: HostPaths) -> dict[str, str]:
    """Return the preserved names that multipathd would not assign itself after a teardown."""
    options = _foreign_defaults(paths) if preserved else {}
    bound = parse_bindings(paths.read_bindings()) if uses_friendly_names(options) and "bindings_file" not in options else {}
    return {wwid: name for wwid, name in preserved.items() if bound.get(wwid) != name}


def _renamed_on_teardown(attempt: Attempt, live: DaemonSnapshot, paths: HostPaths) -> dict[str, str]:
    """Return the maps (WWID to name) that multipathd would rename once the pinned defaults are removed."""
    if not uses_friendly_names(_foreign_defaults(paths)):
        return {}
    bound, elsewhere = parse_bindings(paths.read_bindings()), aliases_in(*paths.foreign_files().values())
    pinned = aliases_in(attempt.desired.rendered.main.text()).keys() | names_in_drop_in(attempt.desired.rendered.files).keys()
    return {
        wwid: name for wwid, name in sorted(live.names.items()) if bound.get(wwid) != name and wwid not in elsewhere and wwid not in pinned
    }


def allows_luns_automatically(paths: HostPaths) -> bool:
    """Return whether multipathd would create maps and allow-list lines for unlisted LUNs after a teardown."""
    return host_value(paths.foreign_files())[0] not in ("", "strict")


def _foreign_defaults(paths: HostPaths) -> dict[str, str]:
    """Return the options that foreign files set for all maps."""
    roots = [read_conf(text) for text in paths.foreign_files().values()]
    return {key: value for name in ("defaults", "overrides") for root in roots for key, value in root.merged(name).items()}


def with_names_file(desired: DesiredState, names: Mapping[str, str]) -> DesiredState:
    """Return the desired state with exactly these names, by WWID, in the file for unconfigured maps."""
    files = {name: file for name, file in desired.rendered.files.items() if name != NAMES_DROP_IN}
    if names:
        files[NAMES_DROP_IN] = friendly_names_file(names)
    return replace(desired, rendered=replace(desired.rendered, files=files))
