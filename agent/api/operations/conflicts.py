"""API operations that list and resolve conflicts between concurrent edits."""

from functools import reduce

import msgspec
from starlette.requests import Request

from agent.api.requests import JsonResponse, OptionValues, ReasonText, body_as, json_response, query_flag
from agent.api.routes import DRY_RUN, WRITE, Operation
from agent.cluster.view.history.edit_json import explain_winner
from agent.cluster.view.history.previous_values import PreviousValue
from agent.cluster.view.queries.lun_names import lun_names
from agent.cluster.view.time_format import format_timestamp
from agent.node import Node
from agent.reports.used_names import used_name_warnings
from agent.responses.config import AncestorJson, ConflictJson, ConflictsJson, SiblingJson
from agent.responses.writes import WriteJson
from apply.options.normalize import option_texts
from store.document import TRIAL_KEY, WWID_PREFIX
from store.errors import UsageError
from store.replica.audit_user import audit_user_of
from store.replica.clocks import Vector, meet_clocks


class ResolveBody(msgspec.Struct, forbid_unknown_fields=True):
    """A conflict resolution: the listed change IDs (`dots`), and `take` (a position among them, from 1) or `value` (null deletes)."""

    dots: list[str]
    take: int | None = None
    value: OptionValues | msgspec.UnsetType | None = msgspec.UNSET
    reason: ReasonText = ""


async def get_conflicts(node: Node, _: Request) -> JsonResponse[ConflictsJson]:
    """List the siblings of each conflicting key, and the key's value in the last state that all their authors had seen."""
    replica = node.runner.engine.replica
    registers = replica.registers
    conflicts: list[ConflictJson] = []
    common: dict[str, Vector] = {}
    for key in registers.conflicts:
        winner = registers.winner(key)
        siblings: list[SiblingJson] = [
            {
                "dot": str(s.dot),
                "lamport": s.lamport,
                "author": s.author,
                "person": audit_user_of(replica.signed(s.dot)),
                "wall": format_timestamp(s.wall),
                "reason": s.reason,
                "value": None if s.value is None else dict(s.value),
                "winner": s == winner,
            }
            for s in registers.siblings(key)
        ]
        conflicts.append(
            {"key": key, "siblings": siblings, "why_applied": explain_winner(registers, key), "ancestor": _ancestor_json(None)}
        )
        if key == TRIAL_KEY:
            conflicts[-1]["trial_open"] = replica.hold is not None
        edits = [replica.signed(s.dot) for s in registers.siblings(key)]
        contexts = [signed.edit.context for signed in edits if signed is not None]
        if len(contexts) == len(edits):
            common[key] = reduce(meet_clocks, contexts)
    before = await node.history.values_at(common) if common else {}
    for conflict in conflicts:
        conflict["ancestor"] = _ancestor_json(before.get(conflict["key"]))
    return json_response({"conflicts": conflicts})


def _ancestor_json(ancestor: PreviousValue | None) -> AncestorJson:
    """Return the common ancestor of a key's values as JSON. `known` is false if this node can no longer reconstruct it."""
    if ancestor is None or not ancestor.known:
        return {"known": False, "value": None}
    return {"known": True, "value": None if ancestor.value is None else dict(ancestor.value)}


def _conflict_key(node: Node, text: str) -> str:
    """Return the key to resolve: the text itself if that key is in conflict, otherwise with a LUN's name resolved to its WWID."""
    registers = node.runner.engine.replica.registers
    if registers.in_conflict(text) or not text.startswith(WWID_PREFIX):
        return text
    return WWID_PREFIX + lun_names(node.view).resolve_existing(text.removeprefix(WWID_PREFIX), writing=True)


async def post_resolve(node: Node, request: Request) -> JsonResponse[WriteJson]:
    body = await body_as(request, ResolveBody)
    if (body.take is None) == (body.value is msgspec.UNSET):
        raise UsageError("specify either `take` or `value`" + (", not both" if body.take is not None else ""), code="malformed")
    value = option_texts(body.value) if isinstance(body.value, dict) else None
    result = await node.writer.resolve(
        _conflict_key(node, request.path_params["key"]),
        body.dots,
        take=body.take,
        value=value,
        reason=body.reason,
        dry_run=query_flag(request, "dry_run"),
    )
    response = result.json()
    response["warnings"] += await used_name_warnings(node, result)
    return json_response(response)


OPERATIONS = (
    Operation("GET", "/v1/conflicts", get_conflicts, "Sections that have conflicting changes"),
    Operation(
        "POST",
        "/v1/conflicts/{key:path}/resolve",
        post_resolve,
        "Resolve a conflict by choosing a value",
        WRITE,
        ResolveBody,
        query=DRY_RUN,
    ),
)
