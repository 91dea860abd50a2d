"""The planner, a pure function that says what an apply writes to the host. A dry run calls it too.

The bytes are those that `apply.files.render` has made from the configuration, with these exceptions and in this order:

    rule                    case                                               effect on the files
    with_leaving_luns       a removed LUN's map is in use, or its name needed  the main file keeps the LUN's section
    with_leaving_luns       the stored overrides have errors                   the verified overrides stay
    with_retiring_luns      a task removes the LUN                             the main file keeps the LUN's section
    with_preserved_names    an earlier apply has preserved an unmanaged name   the names file keeps it
    without_removals        removals need consent, and the apply is forced     the files keep what would be removed
    defer_new_maps          a LUN must not get a map now                       its line stays out of the allow-list
    protect_names           the pinned defaults would affect an unmanaged map  the names file and the allow-list get it
    protect_names           a map must not be renamed now                      the files keep its old name
    keep_queueing           a map would queue for less time, and must not      the queueing file has its value

The guards change no byte. They only decide whether the plan is written (`_with_daemon` and `_decide`).
"""

from collections.abc import Iterator
from dataclasses import replace

from apply.cells.kept_queueing import Cause
from apply.files.queueing_file import with_kept_values
from apply.files.render import MAIN_DROP_IN, OVERRIDES_DROP_IN, keeping_overrides
from apply.multipathd.topology import DaemonSnapshot
from apply.reconcile import preflight, probes
from apply.reconcile.desired import DesiredState, PlanHold, find_changes, ignore_header_changes, reassigned_names, wanted_names, with_files
from apply.reconcile.foreign_conf import check_foreign_files
from apply.reconcile.harms.damage import damage_decision
from apply.reconcile.harms.keeping import keep_queueing
from apply.reconcile.harms.next_paths import NextPaths
from apply.reconcile.harms.waits import harm_decision
from apply.reconcile.maps.checkers import checker_errors
from apply.reconcile.maps.reloads import needs_reload
from apply.reconcile.maps.retiring import check_pruning, with_leaving_luns, with_retiring_luns
from apply.reconcile.names.keeper import keep_names
from apply.reconcile.observation import Observation
from apply.reconcile.plan import Action, Decision, Mode, Plan
from apply.reconcile.preflight import with_unverified_aliases
from apply.reconcile.probes import Planning
from apply.reconcile.unmanaged_maps import preserve_unmanaged_maps, with_preserved_names
from apply.reconcile.waiting.withheld import PresentState, waiting_note, without_removals
from store.codes.finding import Finding
from store.codes.host import NOT_INSTALLED, PRUNE_DEFERRED, RENDER_UNSUPPORTED_OPTION, WRITE_FAILED
from store.document import keys_not_in
from store.errors import PathmeshError


def plan_apply(desired: DesiredState, host: Observation, mode: Mode) -> Planning[Plan]:
    """Return the plan that brings the host to `desired`."""
    plan = yield from _draft_within_consent(desired, host, mode)
    try:
        plan = yield from _with_daemon(plan)
        if plan.decision.action is not Action.WRITE:
            return plan
        finished = yield from _finish(plan)
        if finished.decision.action is not Action.VERIFY or not (yield from needs_reload(finished)):
            return finished
        # The configuration is in effect, so a guard that forbids this `reconfigure` only adds its notes.
        reloading = yield from _finish(replace(plan, reloads=True))
        may_reload = reloading.decision.action is Action.WRITE
        return reloading if may_reload else replace(finished, notes=(*finished.notes, *reloading.decision.refusals))
    except PathmeshError as error:
        return replace(plan, decision=Decision(Action.FAIL, error=error.detached()))


def with_facts_to_show(plan: Plan) -> Planning[Plan]:
    """Return the plan with the maps and the lines to prune, which a preview shows even if the plan has ended without them."""
    live = plan.live or (yield from probes.SNAPSHOT(plan.host))
    return (yield from _with_pruning(replace(plan, live=live if isinstance(live, DaemonSnapshot) else None)))


def _finish(plan: Plan) -> Planning[Plan]:
    """Return the plan with the exceptions for single maps, and with its decision."""
    for rule in (defer_new_maps, protect_names, _keep_queueing_within_consent, with_unverified_aliases):
        plan = yield from rule(plan)
    return replace(plan, decision=(yield from _decide(plan)))


def _draft(desired: DesiredState, host: Observation, mode: Mode, *, withholds: bool = False) -> Planning[Plan]:
    """Return the plan that follows from the files and from the users of the maps that leave them."""
    with_leaving, leaving = yield from with_leaving_luns(desired, host.saved, host.records.owned)
    with_names, outlasting = yield from with_preserved_names(with_retiring_luns(with_leaving, host.saved), host, withholds=withholds)
    with_queueing = with_files(with_names, with_kept_values(with_names.rendered.files, host.kept_values))
    target = ignore_header_changes(with_queueing, host.contents, host.records)
    changes = find_changes(target, host.contents, host.allowed, host.records)
    holders = reassigned_names(target, host.saved_main)
    reassigned = yield from preflight.users_of(holders)
    return Plan(target, host, mode, changes, wanted_names(target), {**leaving, **outlasting}, reassigned, notes=tuple(_notes(target, host)))


def _notes(target: DesiredState, host: Observation) -> Iterator[Finding]:
    for problem in target.rendered.skipped:
        yield Finding(RENDER_UNSUPPORTED_OPTION, problem.message, problem.advice)
    yield from check_foreign_files(host.foreign)
    if host.mirror_error:
        yield Finding(WRITE_FAILED, f"{host.mirror_error}. If this node joins again, it will not know which allow-list lines it added")


def _draft_within_consent(desired: DesiredState, host: Observation, mode: Mode) -> Planning[Plan]:
    """Return the draft. If removals must wait, it is held, or in a forced apply limited to the other changes."""
    whole = yield from _draft(desired, host, mode)
    must_wait = whole.changes.hold is PlanHold.IGNORANT or (desired.waits and whole.changes.hold is PlanHold.NOTHING)
    if not must_wait:
        return whole
    valid = replace(desired, rendered=keeping_overrides(desired.rendered, host.saved.get(OVERRIDES_DROP_IN)))
    harmless, withheld = without_removals(valid, (yield from _present_state(whole)))
    draft = (yield from _draft(harmless, host, mode, withholds=bool(withheld))) if whole.force else whole
    is_held = not whole.force and (bool(withheld) or whole.changes.hold is PlanHold.IGNORANT)
    hold = draft.changes.hold
    if hold is not PlanHold.FOREIGN:
        hold = PlanHold.IGNORANT if is_held else PlanHold.NOTHING
    waiting = [waiting_note(withheld, needs_consent=desired.waits)] if is_held or withheld else []
    return replace(draft, changes=replace(draft.changes, hold=hold), withheld=withheld, notes=(*waiting, *draft.notes))


def _keep_queueing_within_consent(plan: Plan) -> Planning[Plan]:
    """Return the plan with the kept queueing. On a waiting node, a shorter time is one of the changes that need consent."""
    plan = yield from keep_queueing(plan)
    shortened = [f"shorten the queueing of {item.name}" for item in plan.keeping.kept.values() if item.cause != Cause.ROOT]
    if not plan.target.waits or not shortened:
        return plan
    withheld = (*plan.withheld, *shortened)
    others = (note for note in plan.notes if note.code != PRUNE_DEFERRED)
    return replace(plan, withheld=withheld, notes=(waiting_note(withheld, needs_consent=True), *others))


def _present_state(draft: Plan) -> Planning[PresentState]:
    host = draft.host
    live = yield from probes.SNAPSHOT(host)
    if isinstance(live, DaemonSnapshot):
        return PresentState(host.saved, host.records.owned, preflight.renamed_luns(draft, live))
    if draft.force and MAIN_DROP_IN in host.saved:  # the next read may succeed, and find maps that were missed here
        raise live.detached()
    return PresentState(host.saved, host.records.owned)


def _with_daemon(draft: Plan) -> Planning[Plan]:
    """Return the plan with the daemon's state and the lines to prune, unless one of these cases ends it.

    case                                                  action
    the version of the tools is unknown                   FAIL, because the rendered files may not suit them
    a managed file was edited, or removals must wait      HOLD
    the tools are not installed                           WITHOUT_DAEMON, or FAIL if this node needs them
    the files select a rejected checker, unless forced    ROLL_BACK
    """
    error = None if draft.target.empty else draft.target.error
    if error is None and draft.changes.hold is not PlanHold.NOTHING:
        return replace(draft, decision=Decision(Action.HOLD))
    live = error or (yield from probes.SNAPSHOT(draft.host))
    if not isinstance(live, DaemonSnapshot):
        if live.code != NOT_INSTALLED or (draft.target.needed and not draft.target.empty):
            raise live.detached()
        plan = replace(draft, decision=Decision(Action.WITHOUT_DAEMON, error=live.detached()))
        without_queueing = with_files(plan.target, with_kept_values(plan.target.rendered.files, {}))
        return (yield from _with_pruning(plan.with_target(without_queueing))) if draft.target.empty else plan
    plan = replace(draft, live=live)
    if not plan.force and (rejected := checker_errors(plan)):
        return replace(plan, decision=Decision(Action.ROLL_BACK, tuple(rejected)))
    return (yield from _with_pruning(plan))


def _with_pruning(plan: Plan) -> Planning[Plan]:
    return replace(plan, pruning=(yield from check_pruning(plan, plan.host.allowed, plan.host.now)))


def defer_new_maps(plan: Plan) -> Planning[Plan]:
    """Keep the LUNs that must not get a map now out of the allow-list. A `reconfigure` would create their maps."""
    live = plan.snapshot
    admitted = (
        NextPaths(live, plan.host.texts_with(plan.target.rendered.files)).new_maps(plan.changes.append) if plan.changes.append else {}
    )
    unlisted = {wwid: disks for wwid, disks in admitted.items() if not disks}
    new = yield from probes.NEW_MAP_ERRORS({**unlisted, **live.disks_without_map(plan.changes.append)})
    missing = () if plan.target.find_multipaths.host_decides else keys_not_in(plan.names, live.maps).difference(plan.changes.append)
    allowed = yield from probes.NEW_MAP_ERRORS(live.disks_without_map(wwid for wwid in missing if wwid in plan.host.records.owned))
    # A LUN without a map is in use only if the next boot needs it, and that boot needs the line.
    needed = yield from probes.MAP_USERS({wwid: plan.names[wwid] for wwid in allowed})
    withdrawn = {wwid: error for wwid, error in allowed.items() if wwid not in needed}
    if not new and not withdrawn:
        return plan
    return replace(plan, lines_to_withdraw=tuple(withdrawn)).with_target(replace(plan.target, deferred_maps={**new, **withdrawn}))


def protect_names(plan: Plan) -> Planning[Plan]:
    """Extend the files so that no map loses a name that it needs. Without a write, no name is at risk."""
    if plan.is_written:
        return plan
    return (yield from keep_names((yield from preserve_unmanaged_maps(plan))))


def _decide(plan: Plan) -> Planning[Decision]:
    """Return the action for the finished files. The first case applies.

    case                                                  action
    the preflight fails, or no file can protect a name    REFUSE
    everything is written and verified                    VERIFY
    the first release has refused this configuration      REPEAT_REFUSAL
    a `reconfigure` would harm a map                      POSTPONE, or REFUSE if it would lose all its paths
    otherwise                                             WRITE
    """
    needs_preflight = bool(plan.naming.kept) or not plan.is_written
    if needs_preflight and (refusals := (yield from preflight.preflight_errors(plan)) or plan.naming.errors):
        return Decision(Action.REFUSE, tuple(refusals))
    if plan.is_written:
        return Decision(Action.VERIFY)
    if preflight.is_refused_since_first_release(plan):
        return Decision(Action.REPEAT_REFUSAL)
    if not plan.reconfigures:
        return Decision()
    decision = yield from harm_decision(plan, plan.snapshot, plan.host.texts_with(plan.target.rendered.files))
    return (
        decision if decision.refusals else (yield from damage_decision(plan, (yield from probes.MAP_STATES(plan.host)), plan.pruning.ready))
    )
