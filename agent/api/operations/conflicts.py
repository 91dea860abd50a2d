"""API operations that list and resolve conflicts between concurrent edits."""

import msgspec
from starlette.requests import Request

from agent.api.requests import JsonResponse, OptionValues, ReasonText, body_as, json_response, query_flag
from agent.api.routes import DRY_RUN, WRITE, Operation
from agent.cluster.view.history.edit_json import explain_winner
from agent.cluster.view.queries.lun_names import lun_names
from agent.cluster.view.time_format import format_timestamp
from agent.edits.draft_preview import affected_guests
from agent.edits.merge import Ancestor, merge_sides
from agent.edits.resolution import check_dots
from agent.node import Node
from agent.reports.used_names import add_name_warnings
from agent.responses.config import ConflictJson, ConflictsJson, SiblingJson
from agent.responses.writes import WriteJson
from apply.options.normalize import option_texts
from store.document import TRIAL_KEY, WWID_PREFIX, Options, in_document
from store.errors import ConflictError, UnavailableError, UsageError
from store.replica.audit_user import audit_user_of
from store.shell import shell_command


class ResolveBody(msgspec.Struct, forbid_unknown_fields=True):
    """A resolution: the listed change IDs (`dots`), and `merge`, `take` (a position among them, from 1) or `value` (null deletes)."""

    dots: list[str]
    merge: bool = False
    take: int | None = None
    value: OptionValues | msgspec.UnsetType | None = msgspec.UNSET
    reason: ReasonText = ""


async def get_conflicts(node: Node, _: Request) -> JsonResponse[ConflictsJson]:
    """List the siblings of each conflicting key, their common version, and their merge."""
    registers = node.runner.engine.replica.registers
    # The registers may change while the history is read, so everything else is read first.
    sides = {key: registers.siblings(key) for key in registers.conflicts}
    winners = {key: registers.value(key) for key in sides}
    conflicts = {key: _conflict_json(node, key) for key in sides}
    try:
        ancestors = await node.history.ancestors(sides) if sides else {}
    except UnavailableError as error:
        ancestors = dict.fromkeys(sides, Ancestor(doubt=f"this node cannot read its history: {error.message}"))
    for key, ancestor in ancestors.items():
        merge = merge_sides(key, ancestor, [side.value for side in sides[key]], winners[key])
        conflicts[key]["ancestor"] = {"known": not ancestor.doubt, "value": _options_json(ancestor.value)}
        conflicts[key]["merge"] = {"refusal": merge.refusal or None, "draft": _options_json(merge.value)}
    return json_response({"conflicts": list(conflicts.values())})


def _conflict_json(node: Node, key: str) -> ConflictJson:
    """Return the parts of a conflict that need no history."""
    replica = node.runner.engine.replica
    registers = replica.registers
    winner = registers.winner(key)
    siblings: list[SiblingJson] = [
        {
            "dot": str(s.dot),
            "lamport": s.lamport,
            "author": s.author,
            "person": audit_user_of(replica.signed(s.dot)),
            "wall": format_timestamp(s.wall),
            "reason": s.reason,
            "value": _options_json(s.value),
            "winner": s == winner,
        }
        for s in registers.siblings(key)
    ]
    conflict: ConflictJson = {
        "key": key,
        "alias": _alias(node, key),
        "siblings": siblings,
        "why_applied": explain_winner(registers, key),
        "ancestor": {"known": False, "value": None},
    }
    if key == TRIAL_KEY:
        conflict["trial_open"] = replica.hold is not None
    return conflict


def _options_json(value: Options | None) -> dict[str, str] | None:
    return None if value is None else dict(value)


def _alias(node: Node, key: str) -> str | None:
    """Return the alias in effect of the key's LUN, unless `pathmesh resolve` would take it for another section."""
    lun = node.view.config.model.luns.get(key.removeprefix(WWID_PREFIX)) if key.startswith(WWID_PREFIX) else None
    if lun is None or not lun.alias or node.runner.engine.replica.registers.in_conflict(lun.alias):
        return None
    return lun.alias


async def _merged_value(node: Node, key: str, dots: list[str]) -> Options | None:
    """Return the merge of all sides of a conflict, which must be exactly `dots`. Raises UsageError `not-mergeable`."""
    sides = tuple(check_dots(node.runner.engine.replica.registers, key, dots).values())
    if len(sides) != len(dots):
        message = f"a merge keeps all {len(sides)} versions of {key}, but the request lists only {len(dots)}"
        raise ConflictError(message, code="stale-digest", hint="Run `pathmesh conflicts` to see the current versions")
    ancestors = await node.history.ancestors({key: sides})
    merge = merge_sides(key, ancestors[key], [side.value for side in sides], None)
    if merge.refusal:
        name = _alias(node, key) or key
        hint = f"Keep one version with `{shell_command('pathmesh', 'resolve', name, '--take', 'N')}`"
        if in_document(key):
            hint += f", or write a new one with `{shell_command('pathmesh', 'resolve', name, '--value', 'FILE')}`"
        raise UsageError(f"cannot merge the versions of {name}, because {merge.refusal}", code="not-mergeable", hint=hint)
    return merge.value


def _conflict_key(node: Node, text: str) -> str:
    """Return the key to resolve: the text itself if that key is in conflict, otherwise with a LUN's name resolved to its WWID."""
    registers = node.runner.engine.replica.registers
    if registers.in_conflict(text) or not text.startswith(WWID_PREFIX):
        return text
    return WWID_PREFIX + lun_names(node.view).resolve_existing(text.removeprefix(WWID_PREFIX), writing=True)


async def post_resolve(node: Node, request: Request) -> JsonResponse[WriteJson]:
    body = await body_as(request, ResolveBody)
    choices = sum((body.merge, body.take is not None, body.value is not msgspec.UNSET))
    if choices != 1:
        raise UsageError("specify exactly one of `merge`, `take` and `value`", code="malformed")
    key = _conflict_key(node, request.path_params["key"])
    if body.merge:
        value = await _merged_value(node, key, body.dots)
    else:
        value = option_texts(body.value) if isinstance(body.value, dict) else None
    result = await node.writer.resolve(
        key,
        body.dots,
        take=body.take,
        value=value,
        reason=body.reason,
        dry_run=query_flag(request, "dry_run"),
    )
    response = result.json()
    await add_name_warnings(node, result, response)
    if result.dry_run:
        await node.view.prepare_diagnosis()
        if affects := affected_guests(node.view, result.after, result.changed):
            response["affects"] = affects
    return json_response(response)


OPERATIONS = (
    Operation("GET", "/v1/conflicts", get_conflicts, "Sections that have conflicting changes"),
    Operation(
        "POST",
        "/v1/conflicts/{key:path}/resolve",
        post_resolve,
        "Resolve a conflict by merging its versions or choosing a value",
        WRITE,
        ResolveBody,
        query=DRY_RUN,
    ),
)
