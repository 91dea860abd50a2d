"""The maps that any `reconfigure` would damage now, whatever the files say: through their sizes, a stale path, or LVM's autoactivation."""

from collections.abc import Collection

from apply.multipathd.map_states import MapStates
from apply.reconcile import probes
from apply.reconcile.maps.sizes import map_title, maps_at_risk
from apply.reconcile.plan import Action, Decision, Plan
from apply.reconcile.probes import Planning
from apply.reconcile.verify import truncate_errors
from store.codes.finding import Finding
from store.codes.host import MAP_AT_RISK, MAP_HARMED


def damage_decision(plan: Plan, states: MapStates, pruned: Collection[str], *, is_rollback: bool = False) -> Planning[Decision]:
    """Return whether `reconfigure` must wait for a map. An unused map whose line is `pruned` delays nothing."""
    at_risk = maps_at_risk(states, plan.host.node)
    leaving = {wwid: states.maps[wwid].name for wwid in at_risk if wwid in pruned}
    unused = leaving.keys() - (yield from probes.MAP_USERS(leaving)).keys()
    stale = yield from probes.STALE_PATHS((states, plan.target.dead, plan.names))
    errors = [*(error for wwid, error in sorted(at_risk.items()) if wwid not in unused), *dict.fromkeys(stale.values())]
    if plan.target.may_harm:
        errors = []
    if not errors and not is_rollback:
        errors = yield from _growth_errors(states)
    if errors:
        return Decision(Action.POSTPONE, tuple(truncate_errors(errors)))
    notes = []
    for wwid in sorted(stale.keys() & states.maps.keys()):
        message = f"a forced apply may have sent writes of {map_title(wwid, states.maps[wwid])} to another disk through a stale path"
        notes.append(Finding(MAP_HARMED, message, "Check the data of any disk that has received this LUN's number", ids=(wwid,)))
    return Decision(sacrificed=frozenset({*at_risk, *stale} if plan.target.may_harm else ()), side_effects=tuple(notes))


def _growth_errors(states: MapStates) -> Planning[list[Finding]]:
    """Return an error for each map that must not grow now. `reconfigure` grows every map whose paths somebody has rescanned."""
    growing = [wwid for wwid, state in states.maps.items() if any(path.size > state.size for path in states.paths.get(wwid, {}).values())]
    errors = []
    for wwid, obstacle in (yield from probes.PROVEN_ACTIVATION(growing)).items():
        message = f"the apply is waiting for {map_title(wwid, states.maps[wwid])}: applying would grow the map, and {obstacle.reason}"
        errors.append(Finding(MAP_AT_RISK, message, f"{obstacle.step}. The apply continues automatically", ids=(wwid,)))
    return errors
