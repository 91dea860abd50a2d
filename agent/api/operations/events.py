"""The API operation that reads the event log, either one page at a time or as a stream of server-sent events."""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import suppress

import msgspec
from starlette.requests import Request
from starlette.responses import Response

from agent.access import name_service
from agent.access.clients import Client
from agent.access.quotas import Holder, Rank, holder_of
from agent.api.event_stream import TYPE, EventStream, sent_event
from agent.api.operations.matrix import matrix_version
from agent.api.requests import flag, json_response, whole
from agent.api.routes import Operation, ParameterKind, Query
from agent.node import Node
from store.errors import UnavailableError, UsageError
from store.limits import limit

HEARTBEAT_SECONDS = 5
MATRIX_GAP_SECONDS = 0.1
"""The minimum interval between two matrix notifications to one client. The first is sent immediately."""
PAGE = 100
MOST_CURSOR = 2**53


async def _told(node: Node, since: int | None, *, matrix: bool) -> AsyncGenerator[bytes, None]:
    """Yield encoded events as they occur. With `matrix`, also yield a notification whenever the matrix version changes."""
    version = matrix_version(node)
    if matrix:
        yield _matrix(version)
    async for page in node.events.follow(since):
        if page.gap:
            first = page.events[0].cursor if page.events else page.next
            yield sent_event(msgspec.json.encode({"since": since, "next": first}).decode(), kind="gap")
        for event in page.events:
            yield sent_event(event.json().decode(), kind=event.kind, cursor=event.cursor)
        since = page.next
        if matrix and (current := matrix_version(node)) != version:
            version = current
            yield _matrix(version)
            await asyncio.sleep(MATRIX_GAP_SECONDS)


def _matrix(version: str) -> bytes:
    return sent_event(msgspec.json.encode({"version": version}).decode(), kind="matrix")


async def get_events(node: Node, request: Request) -> Response:
    events = node.events
    if TYPE in request.headers.get("accept", ""):
        since = _last_event_id(request) if "last-event-id" in request.headers else _since(request)
        whole(request, "limit", PAGE, limit("events_in_memory"))
        stream = _told(node, since, matrix=flag(request, "matrix"))
        slot = events.following(await _holder(node, request.state.client))
        return EventStream(stream, slot, beat_seconds=HEARTBEAT_SECONDS, send_seconds=limit("event_send_seconds"))
    page = await events.read(_since(request), whole(request, "limit", PAGE, limit("events_in_memory")))
    encoded = [msgspec.Raw(event.json()) for event in page.events]
    return json_response({"events": encoded, "next": page.next, "gap": page.gap, "newest": events.newest})


async def _holder(node: Node, client: Client) -> Holder:
    """Return the quota holder that a stream is charged to. While the admin group is unknown, its members count as readers."""
    holder = holder_of(client, None)
    if holder.rank is not Rank.OWNER:
        with suppress(UnavailableError):
            return holder_of(client, await name_service.names.gid(node.settings.api.admin_group))
    return holder


def _since(request: Request) -> int | None:
    return whole(request, "since", 0, MOST_CURSOR, least=0) if "since" in request.query_params else None


def _last_event_id(request: Request) -> int:
    text = request.headers["last-event-id"].strip()
    if not (text.isascii() and text.isdigit() and len(text) <= 16):
        raise UsageError(f"Last-Event-ID: {text[:40]!r} is no cursor", code="malformed")
    return int(text)


OPERATIONS = (
    Operation(
        "GET",
        "/v1/events",
        get_events,
        "What happened; with `Accept: text/event-stream` as it happens",
        query=(Query("since", ParameterKind.NUMBER), Query("limit", ParameterKind.NUMBER), Query("matrix", ParameterKind.FLAG)),
        at_once=True,
    ),
)
