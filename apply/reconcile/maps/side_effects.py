"""The changes of maps during an apply that the edit did not ask for.

Path groups are not compared here: `apply.reconcile.maps.repair_rules` repairs them, and reports those that it cannot repair.
"""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from apply.cells.apply_outcome import ApplyError
from apply.files.render import OVERRIDES_DROP_IN, rendered_text
from apply.multipathd.map_states import MapState, MapStates, PathState
from apply.multipathd.topology import DaemonSnapshot
from apply.reconcile.desired import abbreviate_names
from apply.reconcile.maps.sizes import map_title
from apply.reconcile.plan import Plan
from apply.syntax.queueing import QUEUE_FEATURE
from store.codes.entry import Code
from store.codes.finding import Finding, finding
from store.codes.host import MAP_CHANGED, MAP_HARMED
from store.document import changed_keys


class SideEffect(NamedTuple):
    """One unrequested change of a map. `former_queueing` is set if the return of that value undoes the change."""

    code: Code
    text: str
    former_queueing: str = ""
    hint: str = ""


def side_effects(plan: Plan, before: MapStates, after: MapStates) -> list[Finding]:
    """Return a note for each unrequested difference between the two snapshots. The sizes of paths are not compared."""
    notes = []
    changed = changed_keys(before.maps, after.maps) | changed_keys(before.paths, after.paths)
    for wwid in sorted(changed & before.maps.keys()):
        old, new = before.maps[wwid], after.maps.get(wwid)
        old_paths, new_paths = before.paths.get(wwid, {}), after.paths.get(wwid, {})
        if new is None:
            changes = [SideEffect(MAP_HARMED, "the map was removed")] if old_paths and not _is_leaving(plan, wwid) else []
        else:
            changes = [*_map_changes(plan, wwid, old, new), *_path_changes(old_paths, new_paths)]
        for change in changes:
            message = f"side effect of an apply on {map_title(wwid, old)}: {change.text}"
            notes.append(Finding(change.code, message, change.hint, ids=(wwid,), former_queueing=change.former_queueing))
    for wwid in sorted(after.maps.keys() - before.maps.keys()):
        # A LUN that had no path before has arrived in the meantime, and would have got its map without the apply.
        if wwid in before.paths and wwid not in plan.names and not (plan.target.empty or _is_leaving(plan, wwid)):
            message = "side effect of an apply on {device}: multipathd created the map, which was missing"
            notes.append(finding(MAP_CHANGED, message, ids=(wwid,), device=map_title(wwid, after.maps[wwid])))
    return notes


def _is_leaving(plan: Plan, wwid: str) -> bool:
    was_configured = wwid in plan.host.records.owned or wwid in plan.host.saved_main.luns
    return (was_configured and wwid not in plan.target.allow_list) or wwid in plan.target.retiring


def is_undone(note: ApplyError, live: DaemonSnapshot | None) -> bool:
    """Return whether a map has the queueing again whose change a note reports."""
    if live is None or not note.former_queueing:
        return False
    mpath = live.maps.get(note.wwid)
    return mpath is not None and mpath.queueing == note.former_queueing


def _map_changes(plan: Plan, wwid: str, old: MapState, new: MapState) -> Iterator[SideEffect]:
    if new == old:
        return
    if 0 < new.size < old.size:
        yield SideEffect(MAP_HARMED, f"the map was shrunk from {old.size} to {new.size} bytes")
    elif new.size > old.size > 0:
        yield SideEffect(MAP_CHANGED, "the map grew to the size of its LUN")
    if new.name != old.name and not (plan.target.empty or wwid in plan.names or _is_leaving(plan, wwid)):
        yield SideEffect(MAP_CHANGED, f"the map was renamed to {new.name}")
    if new.read_only != old.read_only:
        yield SideEffect(MAP_HARMED, "the map became read-only") if new.read_only else SideEffect(MAP_CHANGED, "the map became writable")
    if not _edits_queueing(plan, wwid) and not _restores_queueing(plan, wwid, old, new):
        yield from _queueing_changes(old, new)


def _edits_queueing(plan: Plan, wwid: str) -> bool:
    if wwid in plan.keeping.kept or wwid in plan.host.kept_values:
        return True
    texts = [rendered_text(files.get(OVERRIDES_DROP_IN)) for files in (plan.host.saved, plan.target.rendered.files)]
    if texts[0] != texts[1] and any(word in text for text in texts for word in ("no_path_retry", QUEUE_FEATURE)):
        return True
    old, new = plan.host.saved_main.options_of(wwid), plan.target.rendered.main.options_of(wwid)
    return any(old.get(keyword) != new.get(keyword) for keyword in ("no_path_retry", "features"))


def _restores_queueing(plan: Plan, wwid: str, old: MapState, new: MapState) -> bool:
    """Return whether a map has got the queueing that is configured for its LUN, without overruling an admin who had disabled it."""
    wanted = plan.target.rendered.main.luns.get(wwid, {}).get("no_path_retry")
    return old.queueing != "off" and new.queueing == {"queue": "on", "fail": "off"}.get(wanted or "", f"{wanted} chk")


def _queueing_changes(old: MapState, new: MapState) -> Iterator[SideEffect]:
    """Yield the change of the queueing, unless multipathd made it because retries ran out or paths came or went."""
    counting = old.queueing.endswith(" sec") or new.queueing.endswith(" sec")
    if old.queues and not new.queues:
        if not (new.queueing == "off" and not new.active_paths and old.queueing.endswith((" chk", " sec"))):
            yield SideEffect(MAP_HARMED, "the map no longer queues I/O when no path is usable")
    elif new.queues and not old.queues:
        if counting:
            yield SideEffect(MAP_CHANGED, "the map queues I/O again until its retries run out")
        elif old.active_paths or not new.queueing.endswith(" chk"):
            yield SideEffect(MAP_HARMED, "the map now queues I/O when no path is usable")
    elif old.queues and old.queueing != new.queueing:
        # Until a path check has finished, multipathd shows `off` instead of the number of retries, although the map queues.
        unchecked = any(state.queueing == "off" and not state.active_paths for state in (old, new))
        if not (counting or unchecked) or "on" in (old.queueing, new.queueing):
            yield SideEffect(MAP_HARMED, f"its queueing changed from `{old.queueing}` to `{new.queueing}`", former_queueing=old.queueing)


def _path_changes(old: Mapping[str, PathState], new: Mapping[str, PathState]) -> Iterator[SideEffect]:
    existing = set(old)  # includes the disks that only the kernel had. Others have arrived meanwhile, as they do during a boot
    old, new = ({device: path for device, path in paths.items() if path.listed} for paths in (old, new))
    if reinstated := [device for device, path in old.items() if path.marginal and device in new and not new[device].marginal]:
        yield SideEffect(MAP_CHANGED, f"multipathd no longer treats {abbreviate_names(reinstated)} as marginal")
    if lost := old.keys() - new.keys():
        hint = "If the map needs these paths, run `multipathd show blacklist` <place:on that node> to find the rule that excludes them"
        yield SideEffect(MAP_CHANGED, f"multipathd no longer uses {abbreviate_names(lost)}", hint=hint)
    if gained := existing & (new.keys() - old.keys()):
        yield SideEffect(MAP_CHANGED, f"multipathd now also uses {abbreviate_names(gained)}")
