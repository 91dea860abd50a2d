"""Checks before the first write: no map in use may be renamed, dropped or hidden, and every wanted name must be free.

`apply.reconcile.unmanaged_maps` has already protected unmanaged maps from the pinned defaults, except where no file can express
that. In addition, the overrides may hide such maps, and a newly configured LUN may already have a map under another name.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from types import MappingProxyType

import msgspec

from apply.cells.apply_outcome import ApplyOutcome
from apply.config.checks.blacklist import (
    BlacklistMatch,
    describe_blacklist_match,
    newly_hidden_maps,
)
from apply.config.checks.lint import keep_name_hint
from apply.config.host_facts import ReportedLun
from apply.files import allow_list_file
from apply.files.friendly_names import aliases_in, names_in_drop_in
from apply.files.host_paths import HostPaths
from apply.files.render import OVERRIDES_DROP_IN, RenderedFile, rendered_text
from apply.health.identify_paths import scsi_protocols
from apply.host.kernel.disks import dm_uuid
from apply.multipathd.topology import DaemonSnapshot, LunPaths, Map
from apply.reconcile.attempt import Attempt
from apply.reconcile.names.prediction import generated_names
from apply.reconcile.overridden import friendly_name_error
from apply.reconcile.plan import DesiredState, abbreviate_names, leaving_names
from apply.reconcile.unmanaged_maps import affected_maps, names_in_use, names_of_absent_luns
from apply.reconcile.verify import truncate_errors
from apply.syntax.reader import Statement, read_conf
from apply.volumes.boot.entries import read_entries
from apply.volumes.in_use import UsageCheck, entry_with_name
from apply.volumes.inventory.reader import describe_unread
from apply.volumes.names.model import Rename, RenameCheck
from store.codes.finding import Finding
from store.codes.host import ALIAS_CONFLICT, FOREIGN_MAP_AFFECTED
from store.shell import in_sentence
from store.threads import run_in_thread


async def preflight_errors(
    attempt: Attempt, live: DaemonSnapshot, paths: HostPaths, in_use: UsageCheck, *, accept_renames: bool
) -> list[Finding]:
    """Return the errors that forbid writing. `accept_renames` permits renaming a map, but not hiding its paths or breaking the boot."""
    errors = []
    if _unassigned_names(attempt.names, live.names):
        errors = await run_in_thread(check_name_conflicts, attempt.names, live, paths.mapper, paths.sysfs, attempt.reassigned)
    if OVERRIDES_DROP_IN in attempt.plan.install:
        before, after = attempt.saved_overrides, attempt.desired.rendered.overrides
        foreign = await run_in_thread(paths.foreign_files)
        errors.extend(hidden_by_overrides(live, attempt.managed, before, after, map(read_conf, foreign.values())))
    if attempt.main is None or attempt.desired.empty:
        return errors
    keep = names_in_drop_in(attempt.desired.rendered.files)
    allow_list = await run_in_thread(allow_list_file.read_allow_list, paths.wwids)
    allowed = allow_list.active.union(attempt.desired.allow_list, attempt.unmanaged_wwids)
    renamed, dropped = affected_maps(live, attempt.managed.union(keep), allowed)
    if attempt.desired.find_multipaths.maps_every_lun:
        dropped = {}
    taken_over = renamed_luns(attempt.names, attempt.saved_main.luns, live, attempt.unmanaged_names)
    if accept_renames:
        given_up = {wwid: name for wwid, name in attempt.unmanaged_names.items() if wwid not in attempt.names}
        waiting = {wwid: item.name for wwid, item in (attempt.kept or {}).items() if wwid not in attempt.saved_main.luns}
        lost = {**await run_in_thread(names_of_absent_luns, attempt, live, paths), **renamed, **given_up, **taken_over, **waiting}
        return [*errors, *await run_in_thread(check_boot_names, lost, paths.root)]
    errors.extend([*_affected_errors(renamed, "renamed to their WWIDs"), *_affected_errors(dropped, "removed as soon as they are unused")])
    for wwid, name in taken_over.items():
        if use := await in_use.reason(wwid, name):
            errors.append(renamed_in_use_error(wwid, name, attempt.names[wwid], use))
    return errors


def friendly_name_errors(attempt: Attempt, live: DaemonSnapshot, paths: HostPaths) -> list[Finding]:
    """Return the errors about generated names with which the attempt would fail. This call blocks.

    They are for a preview. An apply takes multipathd's word for it, after the write.
    """
    managed = {name: rendered_text(file) for name, file in attempt.desired.rendered.files.items()}
    generated = generated_names(live, paths.texts_with(managed), paths)
    return truncate_errors([friendly_name_error(wwid, place) for wwid, place in generated.items() if wwid in attempt.names])


async def add_unverified_aliases(attempt: Attempt, live: DaemonSnapshot, paths: HostPaths, in_use: UsageCheck) -> None:
    """Add to `attempt.reassigned` the removed LUNs whose alias comes from an interrupted apply.

    The verified file does not contain such an alias, and a second interrupted apply may have replaced the file that did. Such an
    alias is therefore recognized by two facts: multipathd has loaded it, and no file of the host sets it.
    """
    if attempt.records.journal is None:
        return
    foreign = await run_in_thread(paths.foreign_files)
    local = aliases_in(*foreign.values())
    unverified = {
        holder: await in_use.reason(holder, name)
        for _, name, holder in _unassigned_names(attempt.names, live.names)
        if holder and holder not in {*attempt.names, *attempt.unmanaged_names, *local} and live.luns.get(holder, {}).get("alias") == name
    }
    attempt.reassigned = {**unverified, **attempt.reassigned}


def legacy_refusal(attempt: Attempt) -> ApplyOutcome | None:
    """Return the outcome with which the first released version refused this same configuration because of map names, if any.

    Those names can now be preserved. The refusal still applies until an admin forces an apply, so that an upgrade alone changes no host.
    """
    old = attempt.records.outcome
    if old is None or old.keeps_names or attempt.force or old.desired != attempt.desired.digest:
        return None
    if not any(error.code == FOREIGN_MAP_AFFECTED and not error.wwid for error in old.errors):
        return None
    hint = "Run `pathmesh apply --now` on this node to apply the configuration. The maps keep their names"
    errors = (msgspec.structs.replace(e, hint=hint) if e.code == FOREIGN_MAP_AFFECTED and not e.wwid else e for e in old.errors)
    return msgspec.structs.replace(old, errors=tuple(errors))


def check_boot_names(renamed: Mapping[str, str], root: Path) -> list[Finding]:
    """Return an error for each map that would lose a name which the boot may need. `renamed` maps WWIDs to current names."""
    errors = []
    entries, unread = read_entries(root)
    for wwid, name in sorted(renamed.items()):
        loss = f"the map {name!r} of {wwid} would lose"
        if entry := entry_with_name(entries, name):
            message = f"{loss} the name that {Path(entry.file).name} uses for {entry.target}, so this host would fail to boot"
            step = f"First change {in_sentence(entry.file)} to name the device by UUID= (see `lsblk -o NAME,UUID`)"
        elif unread:
            message = f"{loss} its name, and the boot may need that name: {describe_unread(unread)[0]}"
            step = "Make the file readable"
        else:
            continue
        errors.append(Finding(FOREIGN_MAP_AFFECTED, message, f"{step}, or disable multipath.accept_renames", ids=(wwid,)))
    return errors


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


def renamed_luns(names: Mapping[str, str], verified: Collection[str], live: DaemonSnapshot, preserved: Mapping[str, str]) -> dict[str, str]:
    """Return the current name of each newly configured LUN whose map would be renamed, by WWID.

    `names` are the wanted names by WWID, and `verified` the LUNs in the verified files. A name from a foreign file stays unless
    Pathmesh configures another alias. Names that Pathmesh merely `preserved` do not count as foreign.
    """
    mismatched = live.name_mismatches(names)
    foreign = {wwid for wwid in mismatched if "alias" in live.luns.get(wwid, {}) and wwid not in preserved}
    return {
        wwid: live.names[wwid]
        for wwid, name in sorted(mismatched.items())
        if wwid not in verified and not (name == wwid and wwid in foreign)
    }


def renamed_in_use_error(wwid: str, present: str, wanted: str, use: str) -> Finding:
    """Return the error for a map that would be renamed while it is in use."""
    message = f"the map {present!r} of {wwid} would be renamed to {wanted!r} while it is in use: {use}"
    hint = (
        f"{keep_name_hint(wwid, present, wanted)}. To rename the map while it is in use, set multipath.accept_renames = true on this node. "
        "A mounted map then keeps its name until it is unmounted"
    )
    return Finding(FOREIGN_MAP_AFFECTED, message, hint, ids=(wwid,))


def _affected_errors(maps: Mapping[str, str], fate: str) -> list[Finding]:
    if not maps:
        return []
    names = abbreviate_names(f"{name} ({wwid})" if name != wwid else name for wwid, name in maps.items())
    hint = "Pathmesh cannot preserve these maps. Stop using them, or set multipath.accept_renames = true"
    return [Finding(FOREIGN_MAP_AFFECTED, f"unmanaged maps would be {fate}: {names}", hint)]


def check_name_conflicts(
    names: Mapping[str, str], live: DaemonSnapshot, mapper: Path, sysfs: Path, reassigned: Mapping[str, str] = MappingProxyType({})
) -> list[Finding]:
    """Return an error for each wanted name that another device on this host has and will keep. See `Attempt` for `reassigned`."""
    errors = []
    for wwid, name, holder in _unassigned_names(names, live.names):
        if holder is not None and holder in reassigned:
            if use := reassigned[holder]:
                errors.append(_still_in_use_error(wwid, name, holder, use))
        elif holder is not None and (holder not in names or names[holder] == name):
            errors.append(_conflict_error(wwid, name, f"the map of {holder}"))
        elif holder is None and name != wwid and (other := _other_device(mapper / name, wwid, sysfs)):
            is_file = (mapper / name).is_file() and not (mapper / name).is_symlink()
            errors.append(_ordinary_file_error(wwid, name, mapper / name) if is_file else _conflict_error(wwid, name, other))
    return errors


def _unassigned_names(names: Mapping[str, str], present: Mapping[str, str]) -> Sequence[tuple[str, str, str | None]]:
    """Return (WWID, wanted name, WWID of the name's current holder) for each LUN whose map does not have its wanted name."""
    holders = {name: wwid for wwid, name in present.items()}
    return sorted((wwid, name, holders.get(name)) for wwid, name in names.items() if holders.get(name) != wwid)


def _other_device(node: Path, wwid: str, sysfs: Path) -> str:
    """Describe `/dev/mapper/<name>` if it exists and is not this LUN's map. Otherwise return an empty string."""
    if not (node.is_symlink() or node.exists()):
        return ""
    uuid = dm_uuid(sysfs, node.resolve().name)
    return "" if uuid == f"mpath-{wwid}" else f"{node}{f' ({uuid})' if uuid else ''}"


def _conflict_error(wwid: str, name: str, other: str) -> Finding:
    return Finding(ALIAS_CONFLICT, f"alias {name!r} of {wwid} is already used on this host by {other}")


def _ordinary_file_error(wwid: str, name: str, file: Path) -> Finding:
    message = f"alias {name!r} of {wwid} cannot be used on this host, because {file} is an ordinary file"
    hint = "A program has probably written there while the map was missing. Stop it. Move the file away, and check whether it contains data"
    return Finding(ALIAS_CONFLICT, message, hint)


def _still_in_use_error(wwid: str, name: str, holder: str, use: str) -> Finding:
    message = f"alias {name!r} of {wwid} still belongs to the map of the removed LUN {holder}, which is in use: {use}"
    hint = "Stop using the old map, or choose another alias. The apply is retried automatically"
    return Finding(ALIAS_CONFLICT, message, hint, ids=(wwid,))


async def with_names_in_use(
    desired: DesiredState, verified: Mapping[str, RenderedFile], owned: Collection[str], in_use: UsageCheck, renames: RenameCheck
) -> tuple[DesiredState, Mapping[str, tuple[str, str]]]:
    """Return the desired state with the map names that must stay, and the name and user of each such map by WWID.

    `verified` are the files that were last in effect. `owned` are the LUNs whose allow-list lines are managed.
    """
    if desired.rendering is None:
        return desired, {}
    leaving = await run_in_thread(leaving_names, desired, verified, owned)
    names = await names_in_use(leaving, in_use)
    verdicts = await renames.verdicts([Rename(wwid, name, "", is_quick=True) for wwid, name in leaving.items() if wwid not in names])
    # A retired LUN never returns, so a guest gains nothing from its name.
    released = {wwid for wwid in desired.retired if wwid in verdicts and verdicts[wwid].is_for_guests}
    obstacles = {wwid: verdict.obstacle for wwid, verdict in verdicts.items() if verdict.obstacle and wwid not in released}
    names |= {wwid: (leaving[wwid], obstacle) for wwid, obstacle in obstacles.items()}
    if not names:
        return desired, {}
    rendered = desired.rendering({wwid: name for wwid, (name, _) in names.items()})
    return replace(desired, rendered=rendered, retained={**obstacles, **desired.retained}), names
