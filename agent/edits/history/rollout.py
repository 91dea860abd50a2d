"""The rollout status of an edit: which members have committed it and which hosts have applied it, as far as this node knows."""

from collections.abc import Mapping
from typing import Any

from agent.edits.history.log import History
from agent.view.cluster_view import Picture
from agent.view.matrix.cell_json import iso, lasting
from apply.cells.apply_outcome import ApplyState
from apply.cells.multipath_apply import ApplyDetail, ToldFault
from gossip.engine import Engine
from store.document import in_document
from store.errors import UsageError
from store.health.cells import MULTIPATH_APPLY
from store.health.matrix import Reporter
from store.replica.audit_user import person_of
from store.replica.clocks import Dot, covers

UNKNOWN, WAITING, COMMITTED, APPLIED, FAILED, NOT_APPLICABLE = "unknown", "waiting", "committed", "applied", "failed", "not-applicable"
STATES = (FAILED, UNKNOWN, WAITING, COMMITTED, APPLIED, NOT_APPLICABLE)
"""The rollout states of a member, starting with those that most need attention."""


def rollout(engine: Engine, picture: Picture, dot: Dot) -> dict[str, Any]:
    """Return the rollout status of an edit as JSON.

    For an edit that affects hosts (the configuration or the overrides), `done` means that every member has applied it. For any
    other edit, `done` means that every member has committed it.
    """
    signed = engine.replica.signed(dot)
    hosts = signed is None or any(in_document(key) for key in signed.edit.changes)  # assume that a compacted edit affects hosts
    freshness = picture.reporters()
    nodes = [_standing(engine, picture, member.name, dot, freshness, hosts=hosts) for member in engine.replica.registry.active]
    final_states = {APPLIED, NOT_APPLICABLE} if hosts else {COMMITTED}
    return {
        "edit": str(dot),
        "author": engine.replica.signed_by(signed.edit) if signed else None,
        "person": person_of(signed),
        "wall": iso(signed.edit.wall) if signed else None,
        "reason": signed.edit.reason if signed else None,
        "keys": sorted(signed.edit.changes) if signed else None,
        "hosts": hosts,
        "done": all(node["state"] in final_states for node in nodes),
        "counts": {state: sum(node["state"] == state for node in nodes) for state in STATES},
        "nodes": nodes,
    }


async def newest(history: History) -> Dot:
    """Return the newest edit of the configuration or the overrides. Raises UsageError `not-found` if there is none."""
    dot = await history.newest(in_document)
    if dot is None:
        raise UsageError("nobody has written a configuration yet", code="not-found", hint="name an edit of `pathmesh config history`")
    return dot


def _standing(engine: Engine, picture: Picture, name: str, dot: Dot, reporters: Mapping[str, Reporter], *, hosts: bool) -> dict[str, Any]:
    """Return the rollout status of one member.

    Once a member is known to have an edit, that remains true. Its current activity is known only while it is reachable.
    """
    is_local = name == engine.identity.name
    clock = engine.replica.fold.clock if is_local else engine.clock_of(name)
    reachable = reporters.get(name) is Reporter.FRESH
    cell = picture.cell(name, MULTIPATH_APPLY, "config")
    apply = cell.read(ApplyDetail) if cell is not None else None
    committed = clock is not None and covers(clock, dot)
    state, code, message = UNKNOWN, "", ""
    if committed or _applied(apply, dot, ""):
        state, code, message = _of_committed(apply, dot, picture.config.apply_digest, heard=reachable) if hosts else (COMMITTED, "", "")
    elif clock is not None and reachable:
        state, message = WAITING, "lacks the edit"
    else:
        message = _unheard(reporters.get(name), picture.age_seconds(name))
    return {
        "node": name,
        "state": state,
        "code": code or None,
        "message": message or None,
        "reporter": reporters[name].value if name in reporters else Reporter.UNHEARD.value,
        "age_seconds": picture.age_seconds(name),
    }


def _unheard(reporter: Reporter | None, age: float | None) -> str:
    """Explain why a member's rollout state is unknown."""
    if reporter is Reporter.FRESH:
        return "heard, but it has not told yet which edits it has"
    return "not heard since this agent's start" if age is None else f"not heard for {lasting(age)}"


def _of_committed(apply: ApplyDetail | None, dot: Dot, digest: str, *, heard: bool) -> tuple[str, str, str]:
    """Return the state of a member that has committed the edit, with the code and message of the first error if its apply failed."""
    if apply is None:
        return COMMITTED, "", ""
    if apply.state == ApplyState.NOT_APPLICABLE:
        return NOT_APPLICABLE, "", ""
    if _applied(apply, dot, digest):
        return APPLIED, "", ""
    if heard and apply.state == ApplyState.FAILED and apply.desired == digest:
        error = next(iter(apply.errors), ToldFault())
        return FAILED, error.code or "failed", error.message
    return COMMITTED, "", ""


def _applied(apply: ApplyDetail | None, dot: Dot, digest: str) -> bool:
    """Return whether the node's apply result shows that the edit is in effect there.

    This uses the clock that the node has applied. A node omits that clock if it has too many actors. In that case its applied
    digest is compared with `digest`, if one is given.
    """
    if apply is None:
        return False
    if apply.applied_clock:
        return apply.applied_clock.get(dot.actor.hex(), 0) >= dot.counter
    return bool(digest) and apply.applied == digest
