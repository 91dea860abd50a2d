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
    keep_longer_queueing    a conflict would shorten a used map's queueing     the main file keeps `no_path_retry`
    keep_queued_io          queued I/O would fail                              the main file keeps `no_path_retry`

The guards change no byte. They only decide whether the plan is written (`_with_daemon` and `_decide`).
"""

from collections.abc import Iterator
from dataclasses import replace
from functools import partial

from apply.files.render import MAIN_DROP_IN, OVERRIDES_DROP_IN, keeping_overrides
from apply.memo import PerKeyCache
from apply.multipathd.topology import DaemonSnapshot, Map
from apply.reconcile import preflight, probes
from apply.reconcile.desired import DesiredState, PlanHold, find_changes, ignore_header_changes, reassigned_names, wanted_names
from apply.reconcile.foreign_conf import check_foreign_files
from apply.reconcile.maps.checkers import checker_errors
from apply.reconcile.maps.queued_io import keep_longer_queueing, keep_queued_io
from apply.reconcile.maps.retiring import check_pruning, with_leaving_luns, with_retiring_luns
from apply.reconcile.names.keeper import keep_names
from apply.reconcile.observation import Observation
from apply.reconcile.plan import Action, Decision, Mode, Plan
from apply.reconcile.preflight import with_unverified_aliases
from apply.reconcile.probes import Planning
from apply.reconcile.unmanaged_maps import preserve_unmanaged_maps, with_preserved_names
from apply.reconcile.waiting.withheld import PresentState, waiting_note, without_removals
from store.codes.finding import Finding
from store.codes.host import NOT_INSTALLED, RENDER_UNSUPPORTED_OPTION, WRITE_FAILED
from store.document import keys_not_in
from store.errors import PathmeshError


def plan_apply(desired: DesiredState, host: Observation, mode: Mode, queued_io: PerKeyCache[Map, bool] | None = None) -> Planning[Plan]:
    """Return the plan that brings the host to `desired`. `queued_io` is a cache of `may_have_queued_io`, and does not affect the result."""
    plan = yield from _draft_within_consent(desired, host, mode)
    rules = (defer_new_maps, protect_names, keep_longer_queueing, partial(keep_queued_io, cache=queued_io), with_unverified_aliases)
    try:
        plan = yield from _with_daemon(plan)
        for rule in rules:
            if plan.decision.action is Action.WRITE:
                plan = yield from rule(plan)
        if plan.decision.action is not Action.WRITE:
            return plan
        return replace(plan, decision=(yield from _decide_dry_run(plan) if mode is Mode.DRY_RUN else _decide(plan)))
    except PathmeshError as error:
        return replace(plan, decision=Decision(Action.FAIL, error=error.detached()))


def _draft(desired: DesiredState, host: Observation, mode: Mode, *, withholds: bool = False) -> Planning[Plan]:
    """Return the plan that follows from the files and from the users of the maps that leave them."""
    with_leaving, leaving = yield from with_leaving_luns(desired, host.saved, host.records.owned)
    with_names, outlasting = yield from with_preserved_names(with_retiring_luns(with_leaving, host.saved), host, withholds=withholds)
    target = ignore_header_changes(with_names, host.contents, host.records)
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


def _present_state(draft: Plan) -> Planning[PresentState]:
    host = draft.host
    live = yield from probes.SNAPSHOT(host)
    if isinstance(live, DaemonSnapshot):
        return PresentState(host.saved, host.records.owned, live.names, preflight.renamed_luns(draft, live))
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
    is_held = draft.changes.hold is not PlanHold.NOTHING
    if draft.mode is Mode.DRY_RUN:  # it shows the maps and lines in any case
        live = yield from probes.SNAPSHOT(draft.host)
        seen = replace(draft, live=live) if isinstance(live, DaemonSnapshot) else replace(draft, decision=Decision(Action.WITHOUT_DAEMON))
        return (yield from _with_pruning(replace(seen, decision=Decision(Action.HOLD)) if is_held else seen))
    try:
        if draft.target.error is not None and not draft.target.empty:
            raise draft.target.error.detached()
        if is_held:
            return replace(draft, decision=Decision(Action.HOLD))
        plan = replace(draft, live=(yield from probes.RESUMED_SNAPSHOT(draft.host)))
    except PathmeshError as error:
        if error.code != NOT_INSTALLED or (draft.target.needed and not draft.target.empty):
            raise
        plan = replace(draft, decision=Decision(Action.WITHOUT_DAEMON, error=error.detached()))
        return (yield from _with_pruning(plan)) if draft.target.empty else plan
    if not plan.force and (rejected := checker_errors(plan)):
        return replace(plan, decision=Decision(Action.ROLL_BACK, tuple(rejected)))
    return (yield from _with_pruning(plan))


def _with_pruning(plan: Plan) -> Planning[Plan]:
    return replace(plan, pruning=(yield from check_pruning(plan, plan.host.allowed, plan.host.now)))


def defer_new_maps(plan: Plan) -> Planning[Plan]:
    """Keep the LUNs that must not get a map now out of the allow-list. A `reconfigure` would create their maps."""
    live = plan.snapshot
    new = yield from probes.NEW_MAP_ERRORS(live.disks_without_map(plan.changes.append))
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
    if plan.is_written and plan.mode is not Mode.DRY_RUN:
        return plan
    return (yield from keep_names((yield from preserve_unmanaged_maps(plan))))


def _decide(plan: Plan) -> Planning[Decision]:
    """Return the action for the finished files. The first case applies.

    case                                                  action
    the preflight fails, or no file can protect a name    REFUSE
    everything is written and verified                    VERIFY
    the first release has refused this configuration      REPEAT_REFUSAL
    a `reconfigure` would damage a map                    POSTPONE
    otherwise                                             WRITE
    """
    needs_preflight = bool(plan.naming.kept) or not plan.is_written
    if needs_preflight and (refusals := (yield from preflight.preflight_errors(plan)) or plan.naming.errors):
        return Decision(Action.REFUSE, tuple(refusals))
    if plan.is_written:
        return Decision(Action.VERIFY)
    if preflight.is_refused_since_first_release(plan):
        return Decision(Action.REPEAT_REFUSAL)
    return (yield from probes.RECONFIGURE_RISKS(plan)) if plan.reconfigures else Decision()


def _decide_dry_run(plan: Plan) -> Planning[Decision]:
    """Return the refusals of the same guards, even on a host that has the files, and those that only the verification would find."""
    refusals = checker_errors(plan) or (yield from preflight.preflight_errors(plan)) or plan.naming.errors
    risks = (yield from probes.RECONFIGURE_RISKS(plan)).refusals if plan.reconfigures else ()
    reasons = (*refusals, *risks) or tuple(preflight.friendly_name_errors(plan))
    return Decision(Action.REFUSE, reasons) if reasons else Decision()
