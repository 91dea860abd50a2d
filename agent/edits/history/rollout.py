"""The rollout status of an edit: which members have committed it and which hosts have applied it, as far as this node knows."""

from collections.abc import Mapping, Sequence

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.trials import trials_json
from agent.cluster.view.time_format import format_timestamp
from agent.edits.history.discarded import LostSection
from agent.edits.history.effects import EditEffects
from agent.edits.history.log import EditHistory
from agent.responses.history import NodeRolloutJson, RolloutJson
from apply.cells.apply_outcome import ApplyDetail, ApplyState, ReportedError
from gossip.engine import Engine
from store.codes.advice import steps_json
from store.codes.cluster import CONFLICTS
from store.codes.host import MONITOR_MODE, PRUNE_DEFERRED
from store.document import TRIAL_KEY, in_document
from store.durations import format_duration
from store.errors import UsageError, abbreviate_list
from store.health.cells import MULTIPATH_APPLY
from store.health.matrix import Freshness
from store.replica.audit_user import audit_user_of
from store.replica.clocks import Dot, covers, short_edit_id
from store.replica.registers import RegisterMap

ROLLOUT_UNKNOWN, ROLLOUT_WAITING, ROLLOUT_COMMITTED, ROLLOUT_APPLIED, ROLLOUT_FAILED, ROLLOUT_NOT_APPLICABLE = (
    "unknown",
    "waiting",
    "committed",
    "applied",
    "failed",
    "not-applicable",
)
ROLLOUT_STATES = (ROLLOUT_FAILED, ROLLOUT_UNKNOWN, ROLLOUT_WAITING, ROLLOUT_COMMITTED, ROLLOUT_APPLIED, ROLLOUT_NOT_APPLICABLE)
"""The rollout states of a member, starting with those that most need attention."""
ROLLOUT_HELD = "held"
"""The state of a member that a trial keeps from applying the edit. It is counted only if it occurs."""
_MAX_LISTED = 3


def rollout_json(
    engine: Engine, view: ClusterView, dot: Dot, lost: Sequence[LostSection] = (), effects: EditEffects | None = None
) -> RolloutJson:
    """Return the rollout status of an edit as JSON.

    For an edit that affects hosts (the configuration or the overrides), `done` means that every member has applied it. For any
    other edit, `done` means that every member has committed it. `lost` comes from `EditHistory.lost_sections`, and is
    not needed for the newest edit. `effects` comes from `EditHistory.effects_of`, with no pause in between.
    """
    signed = engine.replica.signed(dot)
    # Assume that a compacted edit affects hosts.
    hosts = signed is None or any(in_document(key) or key == TRIAL_KEY for key in signed.edit.changes)
    freshness = view.freshness_by_node()
    of_trial = signed is not None and TRIAL_KEY in signed.edit.changes
    nodes = [
        _member_status(engine, view, member.name, dot, freshness, hosts=hosts, of_trial=of_trial)
        for member in engine.replica.registry.active
    ]
    _mark_lost(nodes, engine.replica.registers, dot, lost)
    if effects is not None:
        _mark_effects(nodes, effects)
    final_states = {ROLLOUT_APPLIED, ROLLOUT_NOT_APPLICABLE} if hosts else {ROLLOUT_COMMITTED}
    rollout: RolloutJson = {
        "edit": str(dot),
        "author": engine.replica.signed_by(signed.edit) if signed else None,
        "person": audit_user_of(signed),
        "wall": format_timestamp(signed.edit.wall) if signed else None,
        "reason": signed.edit.reason if signed else None,
        "keys": sorted(signed.edit.changes) if signed else None,
        "hosts": hosts,
        "done": all(node["state"] in final_states for node in nodes),
        "counts": {state: sum(node["state"] == state for node in nodes) for state in ROLLOUT_STATES},
        "nodes": nodes,
    }
    if held := sum(node["state"] == ROLLOUT_HELD for node in nodes):
        rollout["counts"][ROLLOUT_HELD] = held
    if trials := trials_json(view.config):
        rollout["trials"] = trials
    return rollout


async def newest_config_edit(history: EditHistory) -> Dot:
    """Return the newest edit of the configuration or the overrides. Raises UsageError `not-found` if there is none."""
    dot = await history.newest(in_document)
    if dot is None:
        raise UsageError(
            "the configuration has not been changed yet", code="not-found", hint="Specify a change ID from `pathmesh config history`"
        )
    return dot


def _mark_effects(nodes: list[NodeRolloutJson], effects: EditEffects) -> None:
    """Mark the members on which a rename waits as failed, and note kept queueing, a postponed removal or a value of the host's own."""
    for node in nodes:
        if node["state"] != ROLLOUT_APPLIED:
            continue
        name = node["node"]
        kept = effects.kept_name(name)
        if kept is not None:
            node["state"] = ROLLOUT_FAILED
        if note := kept or effects.kept_queueing(name) or effects.postponed_removal(name) or effects.local_value(name):
            node.update({"code": note.code, "message": note.message, "hint": note.hint, "steps": steps_json(note.advice)})


def _mark_lost(nodes: list[NodeRolloutJson], registers: RegisterMap, dot: Dot, lost: Sequence[LostSection]) -> None:
    """Mark the members as failed if the edit was discarded, or is on the losing side of an open conflict."""
    if resolution := next((section.resolution for section in lost if section.resolution), None):
        names = abbreviate_list([section.key for section in lost if section.resolution == resolution], _MAX_LISTED)
        message = f"discarded when change {short_edit_id(resolution)} resolved the conflict in {names}"
        for node in nodes:
            node.update({"state": ROLLOUT_FAILED, "code": "change-discarded", "message": message})
    elif keys := sorted({*_lost_sections(registers, dot), *(section.key for section in lost)}):
        message = f"another version of {abbreviate_list(keys, _MAX_LISTED)} is in effect. Run `pathmesh conflicts`"
        for node in nodes:
            if node["state"] == ROLLOUT_APPLIED:
                node.update({"state": ROLLOUT_FAILED, "code": CONFLICTS, "message": message})


def _lost_sections(registers: RegisterMap, dot: Dot) -> list[str]:
    """Return the sections in which the edit is on the losing side of an open conflict.

    A host's applied clock covers both sides of a conflict, although only the winner's value reaches the host.
    """
    lost = []
    for key in filter(in_document, registers.conflicts):
        in_effect = registers.value(key)
        if any(sibling.dot == dot and sibling.value != in_effect for sibling in registers.siblings(key)):
            lost.append(key)
    return lost


def _member_status(
    engine: Engine, view: ClusterView, name: str, dot: Dot, freshness: Mapping[str, Freshness], *, hosts: bool, of_trial: bool
) -> NodeRolloutJson:
    """Return the rollout status of one member.

    Once a member is known to have an edit, that remains true. Its current activity is known only while it is reachable.
    """
    is_local = name == engine.identity.name
    clock = engine.replica.registers.clock if is_local else engine.clock_of(name)
    reachable = freshness.get(name) is Freshness.FRESH
    cell = view.cell(name, MULTIPATH_APPLY, "config")
    apply = cell.read(ApplyDetail) if cell is not None else None
    committed = clock is not None and covers(clock, dot)
    hold = view.config.hold if view.config.is_held(name) else None
    state, code, message = ROLLOUT_UNKNOWN, "", ""
    if hosts and view.node_facts(name).monitor_only:
        state, code, message = ROLLOUT_NOT_APPLICABLE, MONITOR_MODE, "the node only monitors its host"
    elif hosts and hold is not None and hold.withholds(dot):
        state = ROLLOUT_HELD
        if _is_applied(apply, dot, ""):
            message = "applied the change before this hold"
    elif committed or _is_applied(apply, dot, ""):
        state, code, message = (
            _committed_status(apply, dot, view.config.for_node(name).apply_digest, reachable=reachable, is_held=hold is not None)
            if hosts
            else (ROLLOUT_COMMITTED, "", "")
        )
        # The end of a trial reports all maps that it leaves behind, because its edit need not name their LUNs.
        if of_trial and state == ROLLOUT_APPLIED and reachable and apply is not None:
            postponed = next((error for error in apply.errors if error.code == PRUNE_DEFERRED), ReportedError())
            code, message = postponed.code, postponed.message
    elif clock is not None and reachable:
        state, message = ROLLOUT_WAITING, "has not received the change"
    else:
        message = _unknown_reason(freshness.get(name), view.age_seconds(name))
    return {
        "node": name,
        "state": state,
        "code": code or None,
        "message": message or None,
        "reporter": freshness[name].value if name in freshness else Freshness.UNHEARD.value,
        "age_seconds": view.age_seconds(name),
    }


def _unknown_reason(freshness: Freshness | None, age: float | None) -> str:
    """Explain why a member's rollout state is unknown."""
    if freshness is Freshness.FRESH:
        return "reachable, but has not yet reported which changes it has"
    return "no contact since this agent's start" if age is None else f"no contact for {format_duration(age)}"


def _committed_status(apply: ApplyDetail | None, dot: Dot, digest: str, *, reachable: bool, is_held: bool) -> tuple[str, str, str]:
    """Return the state of a member that has committed the edit, with the code and message of a failure or a wait."""
    if apply is None:
        return ROLLOUT_COMMITTED, "", ""
    if apply.state == ApplyState.NOT_APPLICABLE:
        return ROLLOUT_NOT_APPLICABLE, "", ""
    # A held node's clock stops at the trial, although the node applies the edits that are exempt from the hold.
    if _is_applied(apply, dot, digest) or (is_held and apply.applied == digest):
        return ROLLOUT_APPLIED, "", ""
    if reachable and apply.state == ApplyState.FAILED and apply.desired == digest:
        error = next(iter(apply.errors), ReportedError())
        return ROLLOUT_FAILED, error.code or "failed", error.message
    if reachable and apply.state == ApplyState.TEARDOWN and apply.desired == digest and apply.errors:
        return ROLLOUT_COMMITTED, apply.errors[0].code, apply.errors[0].message
    if reachable and apply.state == ApplyState.PENDING and apply.desired == digest:
        # A postponed removal does not delay an apply.
        error = next((error for error in apply.errors if error.code != PRUNE_DEFERRED), ReportedError())
        return ROLLOUT_COMMITTED, error.code, error.message
    return ROLLOUT_COMMITTED, "", ""


def _is_applied(apply: ApplyDetail | None, dot: Dot, digest: str) -> bool:
    """Return whether the node's apply result shows that the edit is in effect there.

    This uses the clock that the node has applied. A node omits that clock if it has too many actors. In that case its applied
    digest is compared with `digest`, if one is given.
    """
    if apply is None:
        return False
    if apply.applied_clock:
        return apply.applied_clock.get(dot.actor.hex(), 0) >= dot.counter
    return bool(digest) and apply.applied == digest
