"""Checks before the first write: no map in use may be renamed, dropped or hidden, and every wanted name must be free.

`apply.reconcile.unmanaged_maps` has already protected unmanaged maps from the pinned defaults, except where no file can express
that. In addition, the overrides may hide such maps, and a newly configured LUN may already have a map under another name.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace

import msgspec

from apply.cells.apply_outcome import ApplyError, ApplyOutcome
from apply.config.checks.blacklist import (
    BlacklistMatch,
    describe_blacklist_match,
    newly_hidden_maps,
)
from apply.config.checks.lint import keep_name_hint
from apply.config.host_facts import ReportedLun
from apply.files.friendly_names import aliases_in, names_in_drop_in
from apply.files.render import OVERRIDES_DROP_IN
from apply.health.identify_paths import scsi_protocols
from apply.multipathd.topology import DaemonSnapshot, LunPaths, Map
from apply.reconcile import probes
from apply.reconcile.desired import abbreviate_names
from apply.reconcile.names.prediction import generated_names
from apply.reconcile.overridden import friendly_name_error
from apply.reconcile.plan import Plan
from apply.reconcile.probes import Planning
from apply.reconcile.unmanaged_maps import affected_maps, names_of_absent_luns
from apply.reconcile.verify import truncate_errors
from apply.syntax.reader import Statement, read_conf
from store.codes.finding import Finding, finding
from store.codes.host import ALIAS_CONFLICT, FOREIGN_MAP_AFFECTED


def preflight_errors(plan: Plan) -> Planning[list[Finding]]:
    """Return the errors that forbid writing, from all guards."""
    live = plan.snapshot
    errors = yield from name_conflicts(plan.names, live, plan.reassigned)
    if OVERRIDES_DROP_IN in plan.changes.install:
        others = map(read_conf, plan.host.foreign.values())
        errors += hidden_by_overrides(live, plan.managed, plan.host.saved_overrides, plan.target.rendered.overrides, others)
    if plan.main is not None and not plan.target.empty:
        errors += yield from lost_names(plan)
    return errors + (yield from probes.REGISTERED_KEYS(plan))


def lost_names(plan: Plan) -> Planning[list[Finding]]:
    """Return the errors about maps that were not managed so far.

    the plan would                              by default    with `accept_renames`
    rename an unmanaged map                     refused       refused if the boot may need the name
    drop an unmanaged map                       refused       allowed
    rename a newly configured LUN's used map    refused       refused if the boot may need the name
    rename such a map that is unused            allowed       refused if the boot may need the name
    """
    live = plan.snapshot
    allowed = plan.host.allowed.active.union(plan.target.allow_list, plan.unmanaged_wwids)
    renamed, dropped = affected_maps(live, plan.managed.union(names_in_drop_in(plan.target.rendered.files)), allowed)
    if plan.target.find_multipaths.maps_every_lun:
        dropped = {}
    taken_over = renamed_luns(plan, live)
    if plan.host.accept_renames:
        given_up = {wwid: name for wwid, name in plan.host.preserved.items() if wwid not in plan.names}
        waiting = {wwid: item.name for wwid, item in plan.naming.kept.items() if wwid not in plan.host.saved_main.luns}
        needed = yield from probes.BOOT_NAMES({**names_of_absent_luns(plan), **renamed, **given_up, **taken_over, **waiting})
        return list(needed.values())
    errors = [*_affected_errors(renamed, "renamed to their WWIDs"), *_affected_errors(dropped, "removed as soon as they are unused")]
    used = yield from probes.MAP_USERS(taken_over)
    return errors + [_renamed_in_use_error(wwid, name, plan.names[wwid], use) for wwid, (name, use) in used.items()]


def friendly_name_errors(plan: Plan) -> list[Finding]:
    """Return the errors about generated names with which the plan would fail.

    They are for a preview. An apply takes multipathd's word for it, after the write.
    """
    generated = generated_names(plan.snapshot, plan.host.texts_with(plan.target.rendered.files))
    return truncate_errors([friendly_name_error(wwid, place) for wwid, place in generated.items() if wwid in plan.names])


def users_of(names: Mapping[str, str]) -> Planning[dict[str, str]]:
    """Return the user of each of these maps, or an empty string if it has none. Both are by WWID."""
    used = yield from probes.MAP_USERS(names)
    return {wwid: used[wwid][1] if wwid in used else "" for wwid in names}


def with_unverified_aliases(plan: Plan) -> Planning[Plan]:
    """Add to `plan.reassigned` the removed LUNs whose alias comes from an interrupted apply.

    The verified file does not contain such an alias, and a second interrupted apply may have replaced the file that did. Such an
    alias is therefore recognized by two facts: multipathd has loaded it, and no file of the host sets it.
    """
    if plan.host.records.journal is None:
        return plan
    live = plan.snapshot
    known = {*plan.names, *plan.host.preserved, *aliases_in(*plan.host.foreign.values())}
    holders = {holder: name for _, name, holder in _unassigned_names(plan.names, live.names) if holder and holder not in known}
    unverified = yield from users_of({wwid: name for wwid, name in holders.items() if live.luns.get(wwid, {}).get("alias") == name})
    return replace(plan, reassigned={**unverified, **plan.reassigned})


def is_refused_since_first_release(plan: Plan) -> bool:
    """Return whether the first released version refused this same configuration because of map names.

    Those names can now be preserved. The refusal still applies until an admin forces an apply, so that an upgrade alone changes no host.
    """
    old = plan.host.records.outcome
    if old is None or old.keeps_names or plan.force or old.desired != plan.target.digest:
        return False
    return any(map(_is_about_all_names, old.errors))


def repeated_refusal(old: ApplyOutcome) -> ApplyOutcome:
    """Return the outcome of that release with the step that ends the refusal."""
    hint = "Run `pathmesh apply --now` <place:on this node> to apply the configuration. The maps keep their names"
    errors = (error.advised(hint) if _is_about_all_names(error) else error for error in old.errors)
    return msgspec.structs.replace(old, errors=tuple(errors))


def _is_about_all_names(error: ApplyError) -> bool:
    return error.code == FOREIGN_MAP_AFFECTED and not error.wwid


def hidden_by_overrides(
    live: DaemonSnapshot, managed: Collection[str], before: Statement, after: Statement, others: Iterable[Statement]
) -> list[Finding]:
    """Return errors for the unmanaged maps that the new overrides would hide and the previous ones did not.

    `others` are all foreign files, whose blacklist exceptions also apply.
    """
    maps = {wwid: (_reported_lun(mpath, live.lun_paths.get(wwid)),) for wwid, mpath in live.maps.items() if wwid not in managed}
    elsewhere = [section for root in others for section in root.children]
    return list(map(_hidden_error, newly_hidden_maps(before.children, after.children, maps, elsewhere)))


def _reported_lun(mpath: Map, lun: LunPaths | None) -> ReportedLun:
    """Describe a map as this host's multipathd sees it."""
    paths = [path for _, path in mpath.paths()]
    vendor, product = (lun.vendor, lun.product) if lun else mpath.device
    devnodes = {path.dev for path in paths if path.dev not in ("", "-")}.union(lun.hcil if lun else ())
    return ReportedLun("", vendor, product, tuple(sorted(devnodes)), scsi_protocols(paths))


def _hidden_error(loss: BlacklistMatch) -> Finding:
    message = f"the overrides would hide unmanaged maps: {describe_blacklist_match(loss)}"
    return Finding(FOREIGN_MAP_AFFECTED, message, "Narrow the rule, or add an exception for these maps to the overrides")


def renamed_luns(plan: Plan, live: DaemonSnapshot) -> dict[str, str]:
    """Return the current name of each newly configured LUN whose map would be renamed, by WWID.

    A name from a foreign file stays unless Pathmesh configures another alias. Names that Pathmesh merely preserved do not count as foreign.
    """
    mismatched = live.name_mismatches(plan.names)
    foreign = {wwid for wwid in mismatched if "alias" in live.luns.get(wwid, {}) and wwid not in plan.host.preserved}
    return {
        wwid: live.names[wwid]
        for wwid, name in sorted(mismatched.items())
        if wwid not in plan.host.saved_main.luns and not (name == wwid and wwid in foreign)
    }


def _renamed_in_use_error(wwid: str, present: str, wanted: str, use: str) -> Finding:
    message = "the map {map!r} of {wwid} would be renamed to {wanted!r} while it is in use: {user}"
    hint = (
        f"{keep_name_hint(wwid, present, wanted)}. To rename the map while it is in use, set multipath.accept_renames = true on this node. "
        "A mounted map then keeps its name until it is unmounted"
    )
    return finding(FOREIGN_MAP_AFFECTED, message, hint, ids=(wwid,), map=present, wwid=wwid, wanted=wanted, user=use)


def _affected_errors(maps: Mapping[str, str], fate: str) -> list[Finding]:
    if not maps:
        return []
    names = abbreviate_names(f"{name} ({wwid})" if name != wwid else name for wwid, name in maps.items())
    hint = "Pathmesh cannot preserve these maps. Stop using them, or set multipath.accept_renames = true"
    return [Finding(FOREIGN_MAP_AFFECTED, f"unmanaged maps would be {fate}: {names}", hint)]


def name_conflicts(names: Mapping[str, str], live: DaemonSnapshot, reassigned: Mapping[str, str]) -> Planning[list[Finding]]:
    """Return an error for each wanted name that another device on this host has and will keep. See `Plan` for `reassigned`."""
    unassigned = _unassigned_names(names, live.names)
    devices = yield from probes.OTHER_DEVICES({wwid: name for wwid, name, holder in unassigned if holder is None and name != wwid})
    errors = []
    for wwid, name, holder in unassigned:
        if holder is not None and holder in reassigned:
            if use := reassigned[holder]:
                errors.append(_still_in_use_error(wwid, name, holder, use))
        elif holder is not None and (holder not in names or names[holder] == name):
            errors.append(conflict_error(wwid, name, f"the map of {holder}"))
        elif wwid in devices:
            errors.append(devices[wwid])
    return errors


def _unassigned_names(names: Mapping[str, str], present: Mapping[str, str]) -> Sequence[tuple[str, str, str | None]]:
    """Return (WWID, wanted name, WWID of the name's current holder) for each LUN whose map does not have its wanted name."""
    holders = {name: wwid for wwid, name in present.items()}
    return sorted((wwid, name, holders.get(name)) for wwid, name in names.items() if holders.get(name) != wwid)


def conflict_error(wwid: str, name: str, other: str) -> Finding:
    """Return the error for an alias that the `other` device has."""
    return Finding(ALIAS_CONFLICT, f"alias {name!r} of {wwid} is already used on this host by {other}")


def _still_in_use_error(wwid: str, name: str, holder: str, use: str) -> Finding:
    message = "alias {alias!r} of {wwid} still belongs to the map of the removed LUN {holder}, which is in use: {user}"
    hint = "Stop using the old map, or choose another alias. The apply is retried automatically"
    return finding(ALIAS_CONFLICT, message, hint, ids=(wwid,), alias=name, wwid=wwid, holder=holder, user=use)
