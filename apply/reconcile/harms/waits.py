"""The harms that no managed file can prevent, for which an apply waits. The planner and the last look before a `reconfigure` both ask.

A wait must not block the way out of an outage. As long as each map in use keeps a working path, these applies therefore go on:

- one with `--allow-removals` or `--force`, and a rollback;
- one that gives a longer queueing time to a map in use that has no working path;
- one that creates the map of a LUN that the boot or a guest needs.
"""

from collections.abc import Collection, Mapping, Sequence
from pathlib import PurePath

from apply.cells.kept_queueing import Cause
from apply.files.generated import correction_hint
from apply.files.render import DROP_IN_NAMES, QUEUEING_DROP_IN
from apply.health.classify import PathClass, classify_path
from apply.multipathd.topology import DaemonSnapshot, Map, sanitize
from apply.reconcile import probes
from apply.reconcile.desired import abbreviate_names
from apply.reconcile.harms.comparison import Comparison, compare, queueing_harms, working_paths, working_since
from apply.reconcile.harms.next_paths import BLACKLIST_RULE, NextPaths, PathLoss
from apply.reconcile.harms.shared_settings import shared_setting_notes
from apply.reconcile.names.prediction import NextMaps
from apply.reconcile.plan import Action, Decision, Plan
from apply.reconcile.probes import Planning
from apply.reconcile.verify import truncate_errors
from apply.syntax.queueing import is_shorter
from apply.volumes.names.model import Blocker
from store.codes.advice import Advice, Role, Step
from store.codes.finding import Finding
from store.codes.host import FOREIGN_MAP_AFFECTED, MAP_AT_RISK, MAP_CHANGED, MAP_HARMED, WAITING_IO
from store.codes.table import advice_for
from store.document import keys_not_in
from store.shell import in_sentence

_WAY_ON = "pathmesh apply --now --allow-removals"


def harm_decision(plan: Plan, live: DaemonSnapshot, texts: Mapping[str, str], *, is_rollback: bool = False) -> Planning[Decision]:
    """Return whether multipathd may read these files now, which are given by path and in reading order."""
    comparison = yield from compare(plan, live, texts)
    final, passable = yield from _path_errors(plan, comparison, is_rollback=is_rollback)
    final += yield from _queueing_errors(plan, comparison)
    forgotten = yield from _forgotten_section_errors(plan, live)
    passable += forgotten

    maps = NextMaps(live, texts)
    new_maps = NextPaths(live, texts).new_maps(plan.allowed_after)
    names = {wwid: maps.name(wwid) or wwid for wwid in new_maps}
    # `defer_new_maps` has examined the LUNs whose lines this plan adds. A rollback does not wait for LVM, and has its own notes.
    unexamined = {} if is_rollback else {wwid: new_maps[wwid] for wwid in keys_not_in(new_maps, plan.changes.append)}
    pools = yield from probes.PROVEN_ACTIVATION(unexamined)
    for_boot = yield from probes.MAP_USERS({wwid: names[wwid] for wwid in pools})
    passable += [_pool_error(plan, wwid, pools[wwid]) for wwid in sorted(pools) if wwid not in for_boot]

    if passable and not final:
        harmless = {wwid: name for wwid, name in names.items() if wwid not in pools or wwid in for_boot}
        has_consent = plan.target.allows_removals or plan.target.may_harm
        if is_rollback:
            passable = []
        elif has_consent or (yield from _ends_outage(plan, comparison, harmless)):
            passable = yield from _without_answering_path(comparison, passable)
    if errors := truncate_errors(final or passable):
        return Decision(Action.REFUSE if errors[0].code == FOREIGN_MAP_AFFECTED else Action.POSTPONE, tuple(errors))
    notes = yield from _new_map_notes(unexamined, pools)
    notes += yield from shared_setting_notes(plan, live, maps)
    for error in forgotten:
        message = f"after an apply, the map {live.names[error.wwid]} queues I/O without a limit, and lacks its settings until a path works"
        notes.append(Finding(MAP_HARMED, message, advice_for(WAITING_IO, MAP=live.names[error.wwid], WWID=error.wwid), ids=error.ids))
    return Decision(side_effects=tuple(notes), shortened=comparison.shortened())


def _pool_error(plan: Plan, wwid: str, pool: Blocker) -> Finding:
    message = f"the apply is waiting for {wwid}: applying would create its map, and {pool.reason}"
    way_on = Step(f"To apply anyway, run `{_WAY_ON}` on {plan.host.node}", Role.LOSES_DATA)
    return Finding(MAP_AT_RISK, message, Advice.of(f"{pool.step}. The apply continues automatically", way_on), ids=(wwid,))


def _new_map_notes(disks: Mapping[str, Collection[str]], pools: Mapping[str, Blocker]) -> Planning[list[Finding]]:
    """Return a note for each map that appears beside another node's pool, or on an open path device. Both arguments are by WWID."""
    notes = []
    for wwid, pool in pools.items():
        notes.append(Finding(MAP_HARMED, f"an apply created the map of {wwid}, and {pool.reason}", pool.step, ids=(wwid,)))
    for wwid, opener in (yield from probes.OPEN_PATHS({wwid: devices for wwid, devices in disks.items() if devices})).items():
        message = f"an apply created the map of {wwid}, although {sanitize(opener.reason)}"
        notes.append(Finding(MAP_CHANGED, message, opener.step, ids=(wwid,)))
    return notes


def _queueing_errors(plan: Plan, comparison: Comparison) -> Planning[list[Finding]]:
    """Return an error for each harm to queueing that is left: it began after the plan, or a later file overrides the kept value."""
    errors = []
    for wwid, harm in sorted((yield from queueing_harms(plan, comparison, comparison.live.maps)).items()):
        name = comparison.live.names[wwid]
        later = [path for path, text in plan.host.foreign.items() if PurePath(path).name > QUEUEING_DROP_IN and wwid in text]
        message = f"the map {name} would queue I/O for less time if multipathd reloaded its configuration now"
        advice = (
            advice_for(WAITING_IO, MAP=name, WWID=wwid) if harm.cause is Cause.OUTAGE else Advice.of("The apply continues automatically")
        )
        if later:
            message += f", because of its section in {later[-1]}"
            advice = Advice.of(f"Undo the change of that section in {in_sentence(later[-1])}", advice)
        errors.append(Finding(WAITING_IO, message, advice, ids=(wwid,)))
    return errors


def _forgotten_section_errors(plan: Plan, live: DaemonSnapshot) -> Planning[list[Finding]]:
    """Return an error for each map in use that queues without any path device. No kept value can protect it.

    multipathd cannot rebuild such a map, and then ignores its section. If a device returns before it works, the queued I/O fails.
    A map that shows `-` has lost its section already. `apply.reconcile.maps.reloads` gives it back.
    """
    at_risk = {wwid: mpath.name for wwid, mpath in live.maps.items() if not mpath.path_groups and mpath.queues and mpath.queueing != "-"}
    errors = []
    for wwid, (name, _) in sorted((yield from probes.MAP_USERS(at_risk)).items()):
        message = f"the apply is waiting for the map {name}, which has no path device: multipathd would forget how long it must queue I/O"
        way_on = Step(f"To apply anyway, at the risk of that I/O, run `{_WAY_ON}` on {plan.host.node}", Role.LOSES_DATA)
        errors.append(Finding(WAITING_IO, message, Advice.of(advice_for(WAITING_IO, MAP=name, WWID=wwid), way_on), ids=(wwid,)))
    return errors


def _path_errors(plan: Plan, comparison: Comparison, *, is_rollback: bool) -> Planning[tuple[list[Finding], list[Finding]]]:
    """Return the errors about lost paths that stop every apply, and those about maps that keep a working path."""
    live = comparison.live
    losing = {wwid: fate.lost_paths for wwid, fate in sorted(comparison.after.items()) if fate.lost_paths}
    used = yield from probes.MAP_USERS({wwid: live.names[wwid] for wwid in losing})
    blocked = (yield from probes.BLOCKED_DEVICES(plan.host)) if used else ()
    refusals, final, passable = [], [], []
    for wwid, lost in losing.items():
        mpath = live.maps[wwid]
        alive = _alive_paths(mpath)
        if all(path.dev in lost for _, path in mpath.paths()):
            loss = next(iter(lost.values()))
            # The verification would roll back a configured LUN's loss in vain, because no rollback changes the host's own files.
            if wwid in used or (wwid in plan.names and not is_rollback and not _is_managed(loss)):
                message = f"the map {mpath.name} would lose all its paths to {_describe(loss)}"
                refusals.append(Finding(FOREIGN_MAP_AFFECTED, message, _correction(loss), ids=(wwid,)))
        elif wwid in used and not alive.isdisjoint(lost):
            if (working_paths(mpath, blocked) or alive).issubset(lost):
                final.append(_last_path_error(mpath, lost))
            else:
                error = _path_error(mpath, lost)
                way_on = f"If the loss is intended, run `{_WAY_ON}` on {plan.host.node}"
                passable.append(error._replace(advice=Advice.of(error.advice, way_on)))
    return [*refusals, *final], passable


def _without_answering_path(comparison: Comparison, errors: Sequence[Finding]) -> Planning[list[Finding]]:
    """Return an error for each map of the `errors` that would lose paths, and none of whose other paths answers a command now.

    multipathd needs 10 s or more to notice a silent failure, so its word is not enough to give up a path that works.
    """
    live = comparison.live
    losing = {error.wwid: fate.lost_paths for error in errors if (fate := comparison.after.get(error.wwid)) and fate.lost_paths}
    remaining = {wwid: _alive_paths(live.maps[wwid]).difference(lost) for wwid, lost in losing.items()}
    silent = yield from probes.SILENT_PATHS({device for devices in remaining.values() for device in devices})
    return [_last_path_error(live.maps[wwid], losing[wwid]) for wwid, devices in remaining.items() if devices.issubset(silent)]


def _alive_paths(mpath: Map) -> set[str]:
    return {path.dev for _, path in mpath.paths() if classify_path(path)[0] is not PathClass.FAILED}


def _path_error(mpath: Map, lost: Mapping[str, PathLoss]) -> Finding:
    devices = sorted(_alive_paths(mpath).intersection(lost))
    loss = lost[devices[0]]
    message = f"the apply is waiting for the map {mpath.name}, which would lose {abbreviate_names(devices)} to {_describe(loss)}"
    return Finding(MAP_AT_RISK, message, _correction(loss), ids=(mpath.uuid,))


def _last_path_error(mpath: Map, lost: Mapping[str, PathLoss]) -> Finding:
    error = _path_error(mpath, lost)
    return error._replace(message=f"{error.message}. The map has no other working path")


def _is_managed(loss: PathLoss) -> bool:
    return PurePath(loss.file).name in DROP_IN_NAMES


def _describe(loss: PathLoss) -> str:
    unread = f"{loss.cause} that multipathd has not read yet"
    return f"{unread}: {loss.file}, line {loss.line}" if loss.file else unread


def _correction(loss: PathLoss) -> str:
    if _is_managed(loss):
        return "Correct that line in the output of `pathmesh overrides show`, and save it with `pathmesh overrides set`"
    place = in_sentence(loss.file) if loss.file else "the host's multipath files"
    step = f"Narrow the rule in {place}, or add an exception" if loss.cause == BLACKLIST_RULE else f"Undo that change in {place}"
    return f"{correction_hint(loss.file) or step}. Until then, do not reconfigure or restart multipathd"


def _ends_outage(plan: Plan, comparison: Comparison, new_maps: Mapping[str, str]) -> Planning[bool]:
    """Return whether the apply lets waiting I/O wait longer, or creates a needed one of these maps (WWID to name)."""
    live = comparison.live
    # A kept count is rounded up, which is no longer time that anybody has asked for.
    rounded = {wwid for wwid, kept in plan.keeping.kept.items() if kept.retries}
    known = (wwid for wwid, fate in comparison.after.items() if fate.queueing.is_known and wwid not in rounded)
    longer = [wwid for wwid in known if is_shorter(comparison.before[wwid], comparison.after[wwid].queueing)]
    working = yield from working_since(plan, live, longer)
    if (yield from probes.RUNNING_USERS({wwid: live.names[wwid] for wwid in longer if wwid not in working})):
        return True
    return bool((yield from probes.MAP_USERS(new_maps)) or (yield from probes.GUESTS_OF_LUNS(new_maps)))
