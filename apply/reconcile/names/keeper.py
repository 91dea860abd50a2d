"""The keeper of the names that maps must not lose now. `apply.volumes.names.obstacles` has the rule.

A rename also waits if it would make LVM activate another node's volume (`apply.volumes.activation.guard`).

It compares each map's name with the one that the files would give it, so it does not matter which change has led to a rename.

    state of a rename    event                                                next state
    new                  no obstacle                                          done
    new                  a file system check has the map open                 kept
    new, kept, free      an obstacle                                          kept: the managed files have the old name
    kept                 no obstacle, and no process has the map open         free: the managed files still have the old name
    kept                 no obstacle, and `apply --now` or the boot needs it  done
    free                 a process opens the map or a partition               kept
    free                 `FREE_SECONDS`, `apply --now`, or the boot needs it  done
    free                 the agent restarts, or cannot check for a while      kept

Only a name that Pathmesh manages is kept in this way. If another rename has an obstacle, the apply is refused. That applies to the
take-over of a map without `accept_renames`, and to a rename that comes from the host's own files.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from apply.cells.map_names import KeptName
from apply.files.friendly_names import can_preserve_name, names_in_drop_in
from apply.multipathd.topology import DaemonSnapshot, sanitize
from apply.reconcile import probes
from apply.reconcile.desired import wanted_names
from apply.reconcile.names.prediction import NextMaps
from apply.reconcile.observation import FreeTimers
from apply.reconcile.plan import Naming, Plan
from apply.reconcile.probes import Planning
from apply.reconcile.unmanaged_maps import allows_luns_automatically, with_names_file
from apply.reconcile.verify import truncate_errors
from apply.volumes.names.model import Rename, RenameVerdict
from store.codes.finding import Finding, finding
from store.codes.hints import marks_in, without_marks
from store.codes.host import ALIAS_CONFLICT, FOREIGN_MAP_AFFECTED

FREE_SECONDS = 120.0
"""How long a kept map must be free. The restart of a service or a check of the file system is no occasion for a rename."""
RECENTLY_FREED = "it has been free for less than two minutes"


def keep_names(plan: Plan) -> Planning[Plan]:
    """Decide on the plan's renames, and put the kept names into its files. Raises UnavailableError."""
    own, foreign = yield from _planned_renames(plan)
    checked = yield from probes.RENAME_VERDICTS([*own, *foreign])
    activating = yield from _activating(plan, own, foreign, checked)
    verdicts = {**checked, **activating}
    errors = [_refusal(item, verdicts[item.wwid]) for item in foreign if verdicts[item.wwid].may_stop_user or item.wwid in activating]
    errors += yield from _path_errors(plan)
    errors += yield from _handover_errors(plan)
    now = plan.host.now
    running = plan.host.timers.running(now)
    free = [item.wwid for item in own if not verdicts[item.wwid].obstacle and not verdicts[item.wwid].opener]
    timers = FreeTimers({wwid: running.get(wwid, now) for wwid in free}, now)
    kept = {}
    for rename in own:
        verdict = verdicts[rename.wwid]
        reason = verdict.obstacle or _delay(plan, rename, verdict, timers)
        if reason and _can_keep(plan, rename, even_if_removed=rename.wwid in activating):
            step = without_marks(verdict.step), marks_in(verdict.step)
            kept[rename.wwid] = KeptName(rename.wwid, rename.old, rename.new, sanitize(reason), sanitize(verdict.needed_by), *step)
        elif verdict.obstacle:
            errors.append(_refusal(rename, verdict))
    errors += _name_conflicts(plan.names, kept)
    naming = Naming({rename.wwid: rename for rename in own if rename.wwid not in kept}, kept, tuple(truncate_errors(errors)), timers)
    return replace(_with_old_names(plan, kept) if kept else plan, naming=naming)


def imminent_renames(plan: Plan, names: Mapping[str, str], texts: Mapping[str, str]) -> Planning[list[Rename]]:
    """Return the renames of a `reconfigure` with these files. `names` are those that the maps have now, by WWID."""
    following = yield from next_names(plan.snapshot, texts, names)
    planned = {wwid: item for wwid, item in plan.naming.renames.items() if names.get(wwid) == item.old}
    return [planned.get(item.wwid, item._replace(is_quick=True)) for item in _renames(names, following)]


def last_refusals(plan: Plan, renames: Sequence[Rename], verdicts: Mapping[str, RenameVerdict]) -> list[Finding]:
    """Return why the `imminent_renames` must not happen.

    the map has                                     planned rename    rollback, or second step of an exchange of names
    a running user                                  refused           refused
    another obstacle                                refused           allowed
    a process that has it open, and must be free    refused           allowed
    """
    errors = []
    for rename in renames:
        verdict = verdicts[rename.wwid]
        is_planned = rename.wwid in plan.naming.renames and plan.naming.renames[rename.wwid].old == rename.old
        if verdict.may_stop_user or (verdict.obstacle and is_planned):
            errors.append(_refusal(rename, verdict))
        elif verdict.opener and is_planned and _must_be_free(plan, rename, verdict):
            errors.append(_refusal(rename, verdict._replace(obstacle=verdict.opener)))
    return truncate_errors(errors)


def _handover_errors(plan: Plan) -> Planning[list[Finding]]:
    """Return an error for each alias of a removed LUN whose map is in use, or that would give a guest another disk.

    For a guest, the old map need not exist. A retired LUN never returns, so its replacement may take the name.
    """
    verified = plan.host.saved_main.luns
    removed = sorted((plan.reassigned.keys() & verified.keys()) - plan.target.retired)
    removals = [Rename(wwid, verified[wwid].get("alias", wwid), "", is_quick=True) for wwid in removed]
    verdicts = yield from probes.RENAME_VERDICTS(removals)
    needed = {}
    for wwid, user in plan.reassigned.items():  # the preflight misses these if the successor keeps its old name for now
        if user and wwid in plan.snapshot.names:
            needed[wwid] = KeptName(wwid, plan.snapshot.names[wwid], reason=sanitize(f"it is in use: {user}"))
    for removal in removals:
        if verdicts[removal.wwid].is_for_guests:
            needed[removal.wwid] = KeptName(removal.wwid, removal.old, reason=sanitize(verdicts[removal.wwid].obstacle))
    return _name_conflicts(plan.names, needed)


def _activating(
    plan: Plan, own: Sequence[Rename], foreign: Sequence[Rename], verdicts: Mapping[str, RenameVerdict]
) -> Planning[dict[str, RenameVerdict]]:
    """Return the verdicts on the renames that only LVM's autoactivation forbids. The last look does not ask, so a rollback goes on."""
    possible = yield from probes.POSSIBLE_ACTIVATION({item.wwid for item in own if not verdicts[item.wwid].obstacle})
    proven = yield from probes.PROVEN_ACTIVATION({item.wwid for item in foreign if not verdicts[item.wwid].may_stop_user})
    activating = {}
    for wwid, obstacle in {**possible, **proven}.items():
        step = f"{obstacle.step}. Then run `pathmesh apply --now` on {plan.host.node}"
        activating[wwid] = verdicts[wwid]._replace(obstacle=obstacle.reason, step=step)
    return activating


def _path_errors(plan: Plan) -> Planning[list[Finding]]:
    """Return an error for each newly allowed LUN whose map would stop a user of one of its paths."""
    users = yield from probes.PATH_USERS(plan.snapshot.disks_without_map(plan.changes.append))
    hint = "Stop the unit until the map exists, or remove the LUN from the configuration. The apply is retried automatically"
    errors = []
    for wwid, user in users.items():
        message = "a map for {wwid} would take the links from its paths, although {user}"
        errors.append(finding(FOREIGN_MAP_AFFECTED, message, hint, ids=(wwid,), wwid=wwid, user=sanitize(user)))
    return errors


def _planned_renames(plan: Plan) -> Planning[tuple[list[Rename], list[Rename]]]:
    """Return the renames that follow from the managed files, and those that any `reconfigure` would make."""
    live = plan.snapshot
    # A configured LUN without a map can get one at any moment, and the entries with its name still apply.
    absent = (plan.names.keys() & plan.host.saved_main.luns.keys()) - live.names.keys()
    saved = yield from next_names(live, plan.host.texts_with(plan.host.saved), [*absent, *live.names])
    present = {**saved, **live.names}
    wanted = yield from next_names(live, plan.host.texts_with(plan.target.rendered.files), present)
    own = []
    foreign = []
    for rename in _renames(present, wanted):
        was_interrupted = plan.host.records.journal is not None and rename.wwid in plan.names
        if rename.new != saved[rename.wwid] or was_interrupted:
            own.append(rename._replace(is_quick=_loses_map(plan, rename.wwid)))
        else:
            foreign.append(rename._replace(is_quick=True))
    return own, foreign


def _loses_map(plan: Plan, wwid: str) -> bool:
    """Return whether the plan removes a LUN's map, and multipathd will not create it again."""
    if wwid not in plan.pruning.ready:
        return False
    if plan.target.empty:
        return not allows_luns_automatically(plan.host.foreign)
    return not plan.target.find_multipaths.host_decides


def next_names(live: DaemonSnapshot, texts: Mapping[str, str], wwids: Iterable[str]) -> Planning[dict[str, str]]:
    """Return the names that these maps get from the files, by WWID. A name that multipathd has yet to generate is empty."""
    maps = NextMaps(live, texts)
    names = {wwid: maps.name(wwid) for wwid in wwids}
    if all(names.values()):
        return names
    bound = yield from probes.BINDINGS(live)
    return {wwid: name or bound.get(wwid, "") for wwid, name in names.items()}


def _delay(plan: Plan, rename: Rename, verdict: RenameVerdict, timers: FreeTimers) -> str:
    """Return why a map without an obstacle keeps its name for now, or an empty string."""
    if not _must_be_free(plan, rename, verdict):
        return ""
    if verdict.opener:
        return verdict.opener
    return RECENTLY_FREED if timers.checked_at - timers.since[rename.wwid] < FREE_SECONDS else ""


def _can_keep(plan: Plan, rename: Rename, *, even_if_removed: bool) -> bool:
    if rename.wwid in plan.names:
        is_managed = plan.host.accept_renames or rename.wwid in plan.host.saved_main.luns
    elif rename.wwid in plan.host.saved_main.luns:  # the LUN was removed, and its map may stay as an unmanaged one
        is_managed = not plan.target.empty and (even_if_removed or not rename.is_quick)
    else:
        is_managed = plan.host.accept_renames and not plan.target.empty
    return is_managed and can_preserve_name(rename.wwid, rename.old)


def _must_be_free(plan: Plan, rename: Rename, verdict: RenameVerdict) -> bool:
    """Return whether a rename waits until no process has the map open."""
    last = plan.host.records.outcome
    was_kept = last is not None and rename.wwid in last.kept
    return (was_kept or verdict.is_being_checked) and not plan.force and not verdict.is_awaited


def _renames(present: Mapping[str, str], wanted: Mapping[str, str]) -> list[Rename]:
    """Return the maps that would get another name. multipathd refuses a name that stays with another map."""
    staying = {name for wwid, name in present.items() if name and name == wanted[wwid]}
    return sorted(Rename(wwid, name, wanted[wwid]) for wwid, name in present.items() if name and wanted[wwid] not in staying)


def _with_old_names(plan: Plan, kept: Mapping[str, KeptName]) -> Plan:
    """Put the old names into the desired files, because a `reconfigure` by any program would otherwise rename the maps."""
    configured = {wwid: item.name for wwid, item in kept.items() if wwid in plan.names}
    others = {wwid: item.name for wwid, item in kept.items() if wwid not in configured}
    rendered = plan.target.rendered
    with_aliases = replace(plan.target, rendered=rendered.with_main(rendered.main.with_names(configured)))
    target = with_names_file(with_aliases, names_in_drop_in(rendered.files) | others)
    return replace(plan, names=wanted_names(target)).with_target(target)


def _name_conflicts(names: Mapping[str, str], kept: Mapping[str, KeptName]) -> list[Finding]:
    """Return an error for each configured name that the map of another LUN keeps."""
    holders = {item.name: item for item in kept.values()}
    errors = []
    for wwid, name in sorted(names.items()) if holders else ():
        if name in holders and holders[name].wwid != wwid:
            message = f"alias {name!r} of {wwid} still belongs to the map of {holders[name].wwid}, because {holders[name].reason}"
            errors.append(Finding(ALIAS_CONFLICT, message, "Choose another alias, or stop using the old map and its name", ids=(wwid,)))
    return errors


def _refusal(rename: Rename, verdict: RenameVerdict) -> Finding:
    target = f" to {rename.new!r}" if rename.new else ""
    message = f"the map {rename.old!r} of {rename.wwid} would be renamed{target}, although {sanitize(verdict.obstacle)}"
    hint = (
        "Do not reconfigure or restart multipathd. Stop using the map, or give it its present name as an alias. "
        "If Pathmesh does not set the new name, check /etc/multipath.conf and /etc/multipath/conf.d"
    )
    if verdict.step and not verdict.may_stop_user:
        hint = verdict.step
    return Finding(FOREIGN_MAP_AFFECTED, message, hint, ids=(rename.wwid,))
