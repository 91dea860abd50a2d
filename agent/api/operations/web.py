"""API operations for the web page: the client's identity, one-time login links and sessions."""

import asyncio
import contextlib
from collections.abc import Sequence

from starlette.requests import Request

from agent import __version__
from agent.api.requests import JsonResponse, json_response
from agent.api.routes import WRITE, Operation
from agent.base.access import name_service
from agent.base.access.clients import Client, may_write
from agent.base.access.web_sessions import WebSession
from agent.cluster.view.time_format import format_timestamp
from agent.node import Node
from agent.responses.service import EndedSessionsJson, WebLinkJson, WebSessionJson, WebSessionsJson, WhoamiJson
from store.errors import UnavailableError, UsageError
from store.limits import limit


async def get_whoami(node: Node, request: Request) -> JsonResponse[WhoamiJson]:
    """Return the identities of the client and the agent. `may_write` is null while the name service is unavailable."""
    client: Client = request.state.client
    can_write: bool | None = None
    with contextlib.suppress(UnavailableError):
        can_write = await may_write(client, node.settings.api.admin_group)
    return json_response(
        {
            "uid": client.uid,
            "user": await name_service.host_name_service.name(client.uid),
            "may_write": can_write,
            "session": client.session or None,
            "node": node.identity.name,
            "cluster": node.identity.cluster_name,
            "version": __version__,
        }
    )


async def post_link(node: Node, request: Request) -> JsonResponse[WebLinkJson]:
    url = node.logins.issue_link(request.state.client)
    return json_response({"url": url, "local_url": node.logins.local_link(url), "expires_seconds": limit("web_link_seconds")})


async def get_sessions(node: Node, request: Request) -> JsonResponse[WebSessionsJson]:
    _require_local_socket(request)
    return json_response({"sessions": await _sessions_json(node.logins.sessions())})


async def delete_session(node: Node, request: Request) -> JsonResponse[EndedSessionsJson]:
    _require_local_socket(request)
    label = request.path_params["label"]
    sessions = [session for session in node.logins.sessions() if session.label == label]
    if not sessions:
        raise UsageError(f"no web session {label[:40]!r}", code="not-found", hint="Run `pathmesh web-sessions` to list the sessions")
    for session in sessions:
        node.logins.end(session)
    return json_response({"ended": await _sessions_json(sessions)})


async def delete_sessions(node: Node, request: Request) -> JsonResponse[EndedSessionsJson]:
    _require_local_socket(request)
    return json_response({"ended": await _sessions_json(node.logins.end_all())})


def _require_local_socket(request: Request) -> None:
    """Reject requests from web sessions. A session cannot list or end other sessions, and ends itself by logging out."""
    client: Client = request.state.client
    if client.session:
        raise UsageError(
            "web sessions cannot be listed or ended from a web session", code="forbidden", hint="Run `pathmesh web-sessions` on the node"
        )


async def _sessions_json(sessions: Sequence[WebSession]) -> list[WebSessionJson]:
    users = await asyncio.gather(*(name_service.host_name_service.name(session.owner.uid) for session in sessions))
    return [
        {
            "label": session.label,
            "uid": session.owner.uid,
            "user": user,
            "began": format_timestamp(session.began),
            "expires": format_timestamp(session.expires),
        }
        for session, user in zip(sessions, users, strict=True)
    ]


_SESSIONS = "/v1/web/sessions"
OPERATIONS = (
    Operation("GET", "/v1/whoami", get_whoami, "The identity of the client and of the agent"),
    Operation("POST", "/v1/web/links", post_link, "Create a one-time link to the web page (not allowed from a web session)"),
    Operation("GET", _SESSIONS, get_sessions, "The open web sessions (not allowed from a web session)", WRITE),
    Operation(
        "DELETE", _SESSIONS, delete_sessions, "End all web sessions and invalidate unused links (not allowed from a web session)", WRITE
    ),
    Operation("DELETE", f"{_SESSIONS}/{{label}}", delete_session, "End a web session (not allowed from a web session)", WRITE),
)
