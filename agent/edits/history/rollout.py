"""How far an edit has come: which member has committed it, and which host has applied it, as this node has heard."""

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
"""Where a member stands with an edit: what needs somebody's eye first."""


def rollout(engine: Engine, picture: Picture, dot: Dot) -> dict[str, Any]:
    """How far an edit has come.

    `done` says that every member has it: applied where it concerns hosts (the configuration and the overrides do), else committed.
    """
    signed = engine.replica.signed(dot)
    hosts = signed is None or any(in_document(key) for key in signed.edit.changes)  # collected: what it was is not asked, only where it is
    reporters = picture.reporters()
    nodes = [_standing(engine, picture, member.name, dot, reporters, hosts=hosts) for member in engine.replica.registry.active]
    ended = {APPLIED, NOT_APPLICABLE} if hosts else {COMMITTED}
    return {
        "edit": str(dot),
        "author": engine.replica.signed_by(signed.edit) if signed else None,
        "person": person_of(signed),
        "wall": iso(signed.edit.wall) if signed else None,
        "reason": signed.edit.reason if signed else None,
        "keys": sorted(signed.edit.changes) if signed else None,
        "hosts": hosts,
        "done": all(node["state"] in ended for node in nodes),
        "counts": {state: sum(node["state"] == state for node in nodes) for state in STATES},
        "nodes": nodes,
    }


async def newest(history: History) -> Dot:
    """The newest edit of the configuration or the overrides. UsageError `not-found` if nobody ever wrote."""
    found = await history.newest(in_document)
    if found is None:
        raise UsageError("nobody has written a configuration yet", code="not-found", hint="name an edit of `pathmesh config history`")
    return found


def _standing(engine: Engine, picture: Picture, name: str, dot: Dot, reporters: Mapping[str, Reporter], *, hosts: bool) -> dict[str, Any]:
    """One member. What it was known to have it has for good; what it does now is known only while it is heard."""
    own = name == engine.identity.name
    clock = engine.replica.fold.clock if own else engine.clock_of(name)
    heard = reporters.get(name) is Reporter.FRESH
    cell = picture.cell(name, MULTIPATH_APPLY, "config")
    apply = cell.read(ApplyDetail) if cell is not None else None
    committed = clock is not None and covers(clock, dot)
    state, code, message = UNKNOWN, "", ""
    if committed or _applied(apply, dot, ""):
        state, code, message = _of_committed(apply, dot, picture.config.apply_digest, heard=heard) if hosts else (COMMITTED, "", "")
    elif clock is not None and heard:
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
    """Why it is not known where a member stands."""
    if reporter is Reporter.FRESH:
        return "heard, but it has not told yet which edits it has"
    return "not heard since this agent's start" if age is None else f"not heard for {lasting(age)}"


def _of_committed(apply: ApplyDetail | None, dot: Dot, digest: str, *, heard: bool) -> tuple[str, str, str]:
    """The state of a member that has the edit, with the first fault of a failed apply."""
    if apply is None:
        return COMMITTED, "", ""
    if apply.state == ApplyState.NOT_APPLICABLE:
        return NOT_APPLICABLE, "", ""
    if _applied(apply, dot, digest):
        return APPLIED, "", ""
    if heard and apply.state == ApplyState.FAILED and apply.desired == digest:
        fault = next(iter(apply.errors), ToldFault())
        return FAILED, fault.code or "failed", fault.message
    return COMMITTED, "", ""


def _applied(apply: ApplyDetail | None, dot: Dot, digest: str) -> bool:
    """Whether the outcome of the node's apply shows that the edit is in effect there.

    By the clock it applied up to; where it tells none (too many actors), by having what this node wants, if told.
    """
    if apply is None:
        return False
    if apply.applied_clock:
        return apply.applied_clock.get(dot.actor.hex(), 0) >= dot.counter
    return bool(digest) and apply.applied == digest
