"""API operations that list past edits, revert an edit and report an edit's rollout."""

import msgspec
from starlette.requests import Request

from agent.api.config_write import TRIAL_QUERY, ConfigWrite
from agent.api.requests import JsonResponse, ReasonText, body_as, etag_header, if_match_digest, json_response, query_int
from agent.api.routes import DRY_RUN, WRITE, Operation, ParameterKind, QueryParam
from agent.edits.history.rollout import newest_config_edit, rollout_json
from agent.node import Node
from agent.responses.history import EditDetailsJson, HistoryPageJson, RolloutJson
from agent.responses.writes import WriteJson
from store.errors import UsageError

_DEFAULT_PAGE_SIZE = 50
_MAX_PAGE_SIZE = 1_000


class RevertBody(msgspec.Struct, forbid_unknown_fields=True):
    """A request to undo a change."""

    reason: ReasonText = ""


async def get_history(node: Node, request: Request) -> JsonResponse[HistoryPageJson]:
    key, cursor = request.query_params.get("key"), request.query_params.get("cursor")
    if key == "":
        raise UsageError("key: specify a section, a WWID or an alias", code="malformed")
    return json_response(await node.history.page(key, query_int(request, "limit", _DEFAULT_PAGE_SIZE, _MAX_PAGE_SIZE), cursor))


async def get_edit(node: Node, request: Request) -> JsonResponse[EditDetailsJson]:
    """Return one edit. The entity tag is the digest that a revert of this edit must send in `If-Match`."""
    edit = await node.history.edit_details(request.path_params["edit"])
    return json_response(edit, etag_header(edit["digest"]))


async def post_revert(node: Node, request: Request) -> JsonResponse[WriteJson]:
    digest, write = if_match_digest(request), ConfigWrite(node, request)
    body = await body_as(request, RevertBody)
    result = await node.history.revert(request.path_params["edit"], digest, reason=body.reason, dry_run=write.dry_run, trial=write.trial)
    return json_response(
        await write.json(result), etag_header(result.overrides_digest if result.changed == ("overrides",) else result.digest)
    )


async def get_rollout(node: Node, request: Request) -> JsonResponse[RolloutJson]:
    name = request.path_params.get("edit")
    edit = await newest_config_edit(node.history) if name is None else node.history.resolve(name)
    lost = await node.history.lost_sections(edit)
    effects = await node.history.effects_of(edit)
    rollout = rollout_json(node.runner.engine, node.view, edit, lost, effects)
    await node.history.check_not_aborted(edit)  # afterwards, so that an abort in between cannot pass for a finished rollout
    return json_response(rollout)


OPERATIONS = (
    Operation(
        "GET",
        "/v1/history",
        get_history,
        "The history of changes, newest first",
        query=(QueryParam("key"), QueryParam("limit", ParameterKind.NUMBER), QueryParam("cursor")),
    ),
    Operation("GET", "/v1/history/{edit}", get_edit, "One change in full"),
    Operation(
        "POST",
        "/v1/history/{edit}/revert",
        post_revert,
        "Undo a change by making a new change",
        WRITE,
        RevertBody,
        digest=True,
        query=DRY_RUN + TRIAL_QUERY,
    ),
    Operation("GET", "/v1/rollout", get_rollout, "The rollout progress of the latest configuration change"),
    Operation("GET", "/v1/rollout/{edit}", get_rollout, "The rollout progress of a change"),
)
