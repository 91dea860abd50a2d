"""API operations for key rotation, revoked edits, replacing a lost admin, and members that have moved or split off."""

import msgspec
from starlette.requests import Request

from agent.api.requests import JsonResponse, ReasonText, body_as, json_response, query_flag
from agent.api.routes import DRY_RUN, WRITE, Operation
from agent.features.membership.split_brain import changes_since_split
from agent.node import Node
from agent.responses.recovery import AcceptedKeysJson, AddressJson, KeysJson, PromotionJson, RevokedJson, RotationJson, SplitJson, VoteJson
from agent.responses.writes import RecordedJson
from gossip.events import Located
from gossip.wire.addresses import parse_endpoint
from store.codes.node_lifecycle import CLONED
from store.errors import PathmeshError, UsageError


class RotateBody(msgspec.Struct, forbid_unknown_fields=True):
    """Rotate this node's keys. If the old keys have `leaked`, another admin must sign the new keys."""

    leaked: bool = False
    reason: ReasonText = ""


class CarriedBody(msgspec.Struct, forbid_unknown_fields=True):
    """Text that other nodes have printed: a request for new keys, or votes."""

    text: str
    reason: ReasonText = ""


class ConfirmBody(msgspec.Struct, forbid_unknown_fields=True):
    """Confirm the list of revoked changes that has this hash."""

    digest: str
    reason: ReasonText = ""


class AddressBody(msgspec.Struct, forbid_unknown_fields=True):
    """A node's new address, as `tcp://HOST:PORT`."""

    endpoint: str


async def get_keys(node: Node, _: Request) -> JsonResponse[KeysJson]:
    return json_response(node.key_rotation.describe())


async def post_rotate(node: Node, request: Request) -> JsonResponse[RotationJson]:
    body, dry_run = await body_as(request, RotateBody), query_flag(request, "dry_run")
    # After a leak, new keys are also the way out for a node whose keys are not accepted. A copy must not replace its original's keys.
    if (error := node.runner.refusal()) is not None and error.code == CLONED:
        raise error
    if body.leaked:
        await node.key_rotation.abandon_leaked_keys(dry_run=dry_run)
    else:
        await node.key_rotation.rotate(reason=body.reason, dry_run=dry_run)
    if not dry_run:
        await node.members.revoke_tokens()  # the tokens contain the old key
    return json_response({**node.key_rotation.describe(), "dry_run": dry_run})


async def post_accept_keys(node: Node, request: Request) -> JsonResponse[AcceptedKeysJson]:
    body = await body_as(request, CarriedBody)
    return json_response(await node.key_rotation.accept(body.text, reason=body.reason, dry_run=query_flag(request, "dry_run")))


async def post_vote(node: Node, request: Request) -> JsonResponse[VoteJson]:
    _require_root(request)
    return json_response({"vote": node.key_rotation.vote(request.path_params["name"])})


async def post_promote(node: Node, request: Request) -> JsonResponse[PromotionJson]:
    body, dry_run = await body_as(request, CarriedBody), query_flag(request, "dry_run")
    _require_root(request)
    names = await node.key_rotation.promote(body.text, reason=body.reason, dry_run=dry_run)
    return json_response({"admin": node.identity.name, "voters": names, "dry_run": dry_run})


def _require_root(request: Request) -> None:
    if not request.state.client.is_owner:
        raise PathmeshError("only root can vote for an admin or promote this node", code="forbidden", hint="Run the command as root")


async def get_revoked(node: Node, _: Request) -> JsonResponse[RevokedJson]:
    return json_response(node.removals.revoked_edits())


async def post_confirm_revoked(node: Node, request: Request) -> JsonResponse[RecordedJson]:
    body, dry_run = await body_as(request, ConfirmBody), query_flag(request, "dry_run")
    dot = await node.removals.confirm(body.digest, reason=body.reason, dry_run=dry_run)
    return json_response({"edit": str(dot) if dot else None, "dry_run": dry_run})


async def get_split(node: Node, _: Request) -> JsonResponse[SplitJson]:
    return json_response(changes_since_split(node.runner.engine))


async def put_address(node: Node, request: Request) -> JsonResponse[AddressJson]:
    """Try a member at a new address. No edit is made: once the member answers there with its key, it registers the address itself."""
    body, name = await body_as(request, AddressBody), request.path_params["name"]
    if name not in node.runner.engine.mesh.other_members:
        raise UsageError(f"no other node named {name[:80]!r}", code="not-found", hint="Run `pathmesh node ls` to list the nodes")
    parse_endpoint(body.endpoint)
    if node.runner.withdrawn:
        node.runner.require_writable()
    connected = node.runner.engine.connected(name)
    if not connected:
        node.runner.dispatch(Located(name, body.endpoint))
    return json_response({"name": name, "connected": connected})


OPERATIONS = (
    Operation("GET", "/v1/keys", get_keys, "This node's public keys, and the progress of the last key rotation"),
    Operation("POST", "/v1/keys/rotate", post_rotate, "Rotate this node's keys", WRITE, RotateBody, query=DRY_RUN),
    Operation("POST", "/v1/keys/accept", post_accept_keys, "Sign another node's new keys after a leak", WRITE, CarriedBody, query=DRY_RUN),
    Operation("POST", "/v1/members/{name}/vote", post_vote, "Cast this node's vote to promote a node to admin", WRITE),
    Operation("PUT", "/v1/members/{name}/address", put_address, "Try to reach a node at another address", WRITE, AddressBody),
    Operation(
        "POST", "/v1/cluster/admin", post_promote, "Promote this node to admin with the collected votes", WRITE, CarriedBody, query=DRY_RUN
    ),
    Operation("GET", "/v1/cluster/fallen", get_revoked, "Changes that were revoked by evictions"),
    Operation(
        "POST",
        "/v1/cluster/fallen",
        post_confirm_revoked,
        "Confirm revoked changes, so that nodes apply the resulting configuration",
        WRITE,
        ConfirmBody,
        query=DRY_RUN,
    ),
    Operation("GET", "/v1/cluster/split", get_split, "Changes made here since the other side of a split cluster retired this node"),
)
