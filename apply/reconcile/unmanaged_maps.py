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

from apply.files.find_multipaths import host_value
from apply.files.friendly_names import (
    aliases_in,
    can_preserve_name,
    friendly_names_file,
    names_in_drop_in,
    parse_bindings,
    uses_friendly_names,
)
from apply.files.host_paths import DEFAULT_BINDINGS
from apply.files.render import NAMES_DROP_IN
from apply.multipathd.topology import DaemonSnapshot
from apply.reconcile import probes
from apply.reconcile.desired import DesiredState, wanted_names, with_files
from apply.reconcile.observation import Observation
from apply.reconcile.plan import Plan, UsedMaps
from apply.reconcile.probes import Planning
from apply.syntax.reader import read_conf
from store.document import keys_not_in


def with_preserved_names(desired: DesiredState, host: Observation, *, withholds: bool) -> Planning[tuple[DesiredState, UsedMaps]]:
    """Return the desired state with the file of the names that stay preserved, and the maps whose names must outlast a teardown.

    An apply that `withholds` changes keeps the names even with `accept_renames`, because their loss may be one of those changes.
    """
    if not desired.empty:
        preserved = {} if host.accept_renames and not withholds else host.preserved
        taken = set(wanted_names(desired).values()) if preserved else ()
        names = {wwid: name for wwid, name in preserved.items() if wwid not in desired.allow_list and name not in taken}
        if withholds:  # an unfinished teardown has removed the pinned defaults, but not the LUN's section
            names |= {wwid: name for wwid, name in preserved.items() if wwid in host.saved_main.luns}
        return with_names_file(desired, names), {}
    retained = yield from probes.MAP_USERS(_names_lost_on_teardown(host))
    return with_names_file(desired, {wwid: name for wwid, (name, _) in retained.items()}), retained


def preserve_unmanaged_maps(plan: Plan) -> Planning[Plan]:
    """Extend the plan to preserve the names and lines that maps would otherwise lose."""
    if plan.target.empty:
        new = yield from probes.MAP_USERS(_renamed_on_teardown(plan))
        return _with_names(replace(plan, retained_names={**plan.retained_names, **new}), {wwid: name for wwid, (name, _) in new.items()})
    renamed, dropped = affected_maps(plan.snapshot, plan.managed, plan.host.allowed.active | plan.target.allow_list)
    if plan.target.find_multipaths.maps_every_lun:
        dropped = {}
    lines = tuple(sorted(wwid for wwid, name in dropped.items() if can_preserve_name(wwid, name)))
    at_risk = {} if plan.host.accept_renames else {**names_of_absent_luns(plan), **renamed}
    names = {wwid: name for wwid, name in at_risk.items() if can_preserve_name(wwid, name)}
    return _with_names(replace(plan, unmanaged_wwids=lines), names)


def _with_names(plan: Plan, names: Mapping[str, str]) -> Plan:
    before = names_in_drop_in(plan.target.rendered.files)
    return plan.with_target(with_names_file(plan.target, {**names, **before})) if names.keys() - before.keys() else plan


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


def names_of_absent_luns(plan: Plan) -> dict[str, str]:
    """Return the names of absent maps that would reappear if their paths came back. fstab may still depend on them."""
    live = plan.snapshot
    effective = live.config.merged("defaults")
    usual_files = (DEFAULT_BINDINGS, str(plan.host.bindings_file))
    if not uses_friendly_names(effective) or effective.get("bindings_file", DEFAULT_BINDINGS) not in usual_files:
        return {}
    covered = plan.managed.union(live.names, _aliases(live))
    taken = {*live.names.values(), *_aliases(live).values(), *plan.names.values()}
    allowed = plan.host.allowed.active - covered
    return {wwid: name for wwid, name in parse_bindings(plan.host.bindings).items() if wwid in allowed and name not in taken}


def _names_lost_on_teardown(host: Observation) -> dict[str, str]:
    """Return the preserved names that multipathd would not assign itself after a teardown."""
    options = _foreign_defaults(host) if host.preserved else {}
    bound = parse_bindings(host.bindings) if uses_friendly_names(options) and "bindings_file" not in options else {}
    return {wwid: name for wwid, name in host.preserved.items() if bound.get(wwid) != name}


def _renamed_on_teardown(plan: Plan) -> dict[str, str]:
    """Return the maps (WWID to name) that multipathd would rename once the pinned defaults are removed."""
    if not uses_friendly_names(_foreign_defaults(plan.host)):
        return {}
    bound, elsewhere = parse_bindings(plan.host.bindings), aliases_in(*plan.host.foreign.values())
    pinned = aliases_in(plan.target.rendered.main.text()).keys() | names_in_drop_in(plan.target.rendered.files).keys()
    names = sorted(plan.snapshot.names.items())
    return {wwid: name for wwid, name in names if bound.get(wwid) != name and wwid not in elsewhere and wwid not in pinned}


def allows_luns_automatically(foreign: Mapping[str, str]) -> bool:
    """Return whether multipathd would create maps and allow-list lines for unlisted LUNs after a teardown."""
    return host_value(foreign)[0] not in ("", "strict")


def _foreign_defaults(host: Observation) -> dict[str, str]:
    """Return the options that foreign files set for all maps."""
    roots = [read_conf(text) for text in host.foreign.values()]
    return {key: value for name in ("defaults", "overrides") for root in roots for key, value in root.merged(name).items()}


def with_names_file(desired: DesiredState, names: Mapping[str, str]) -> DesiredState:
    """Return the desired state with exactly these names, by WWID, in the file for unconfigured maps."""
    files = {name: file for name, file in desired.rendered.files.items() if name != NAMES_DROP_IN}
    if names:
        files[NAMES_DROP_IN] = friendly_names_file(names)
    return with_files(desired, files)
