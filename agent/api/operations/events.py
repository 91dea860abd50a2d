"""The API operation that reads the event log, either one page at a time or as a stream of server-sent events."""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import suppress
from typing import Any

import msgspec
from starlette.requests import Request

from agent.access import name_service
from agent.access.clients import Client
from agent.access.quotas import SlotHolder, UserTier, slot_holder_of
from agent.api.event_stream import EVENT_STREAM_TYPE, EventStream, encode_sse
from agent.api.operations.matrix import matrix_version
from agent.api.requests import JsonResponse, json_response, query_flag, query_int
from agent.api.routes import Operation, ParameterKind, QueryParam
from agent.node import Node
from agent.responses.history import EventsJson
from store.errors import UnavailableError, UsageError
from store.limits import limit

_KEEPALIVE_SECONDS = 5
MATRIX_INTERVAL_SECONDS = 0.1
"""The minimum interval between two matrix notifications to one client. The first is sent immediately."""
_DEFAULT_PAGE_SIZE = 100
_MAX_CURSOR = 2**53


async def _stream_events(node: Node, since: int | None, *, matrix: bool) -> AsyncGenerator[bytes, None]:
    """Yield encoded events as they occur. With `matrix`, also yield a notification whenever the matrix version changes."""
    version = matrix_version(node)
    if matrix:
        yield _matrix_event(version)
    async for page in node.events.follow(since):
        if page.gap:
            first = page.events[0].cursor if page.events else page.next
            yield encode_sse(msgspec.json.encode({"since": since, "next": first}).decode(), kind="gap")
        for event in page.events:
            yield encode_sse(event.json().decode(), kind=event.kind, cursor=event.cursor)
        since = page.next
        if matrix and (current := matrix_version(node)) != version:
            version = current
            yield _matrix_event(version)
            await asyncio.sleep(MATRIX_INTERVAL_SECONDS)


def _matrix_event(version: str) -> bytes:
    return encode_sse(msgspec.json.encode({"version": version}).decode(), kind="matrix")


async def get_events(node: Node, request: Request) -> JsonResponse[EventsJson] | EventStream:
    events = node.events
    if EVENT_STREAM_TYPE in request.headers.get("accept", ""):
        since = _last_event_id(request) if "last-event-id" in request.headers else _since(request)
        query_int(request, "limit", _DEFAULT_PAGE_SIZE, limit("events_in_memory"))
        stream = _stream_events(node, since, matrix=query_flag(request, "matrix"))
        slot = events.follower_slot(await _stream_holder(node, request.state.client))
        return EventStream(stream, slot, keepalive_seconds=_KEEPALIVE_SECONDS, send_seconds=limit("event_send_seconds"))
    page = await events.read(_since(request), query_int(request, "limit", _DEFAULT_PAGE_SIZE, limit("events_in_memory")))
    encoded: list[Any] = [msgspec.Raw(event.json()) for event in page.events]
    return json_response({"events": encoded, "next": page.next, "gap": page.gap, "newest": events.newest})


async def _stream_holder(node: Node, client: Client) -> SlotHolder:
    """Return the quota holder that a stream is charged to. While the admin group is unknown, its members count as readers."""
    holder = slot_holder_of(client, None)
    if holder.tier is not UserTier.OWNER:
        with suppress(UnavailableError):
            return slot_holder_of(client, await name_service.host_name_service.gid(node.settings.api.admin_group))
    return holder


def _since(request: Request) -> int | None:
    return query_int(request, "since", 0, _MAX_CURSOR, least=0) if "since" in request.query_params else None


def _last_event_id(request: Request) -> int:
    text = request.headers["last-event-id"].strip()
    if not (text.isascii() and text.isdigit() and len(text) <= 16):
        raise UsageError(f"Last-Event-ID: {text[:40]!r} is not a valid cursor", code="malformed")
    return int(text)


OPERATIONS = (
    Operation(
        "GET",
        "/v1/events",
        get_events,
        "The event log; send `Accept: text/event-stream` for a live stream",
        query=(
            QueryParam("since", ParameterKind.NUMBER),
            QueryParam("limit", ParameterKind.NUMBER),
            QueryParam("matrix", ParameterKind.FLAG),
        ),
        skip_startup_gate=True,
    ),
)
