"""The API operation that reads the event log, either one page at a time or as a stream of server-sent events."""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import suppress
from typing import Any

import msgspec
from starlette.requests import Request

from agent.api.event_stream import EVENT_STREAM_TYPE, EventStream, encode_sse
from agent.api.operations.incidents import FILTERS, read_query
from agent.api.operations.matrix import matrix_version
from agent.api.requests import JsonResponse, json_response, query_flag, query_int
from agent.api.routes import Operation, ParameterKind, QueryParam
from agent.base.access import name_service
from agent.base.access.clients import Client
from agent.base.access.quotas import SlotHolder, UserTier, slot_holder_of
from agent.cluster.events.log import EventPage, has_gap_between
from agent.features.incidents.event_filter import EventFilter
from agent.node import Node
from agent.responses.history import EventsJson
from store.errors import UnavailableError, UsageError
from store.limits import limit

_KEEPALIVE_SECONDS = 5
MATRIX_INTERVAL_SECONDS = 0.1
"""The minimum interval between two matrix notifications to one client. The first is sent immediately."""
_DEFAULT_PAGE_SIZE = 100
_MAX_CURSOR = 2**53
_SELECTION = (QueryParam("from"), QueryParam("until"), *FILTERS)


async def _stream_events(node: Node, since: int | None, selection: EventFilter | None, *, matrix: bool) -> AsyncGenerator[bytes, None]:
    """Yield encoded events as they occur. With `matrix`, also yield a notification whenever the matrix version changes."""
    version = matrix_version(node)
    if matrix:
        yield _matrix_event(version)
    async for page in node.events.follow(since):
        if page.gap:
            first = page.events[0].cursor if page.events else page.next
            yield encode_sse(msgspec.json.encode({"since": since, "next": first}).decode(), kind="gap")
        for event in await selection.select(page.events) if selection else page.events:
            yield encode_sse(event.json().decode(), kind=event.kind, cursor=event.cursor)
        since = page.next
        if matrix and (current := matrix_version(node)) != version:
            version = current
            yield _matrix_event(version)
            await asyncio.sleep(MATRIX_INTERVAL_SECONDS)


def _matrix_event(version: str) -> bytes:
    return encode_sse(msgspec.json.encode({"version": version}).decode(), kind="matrix")


async def get_events(node: Node, request: Request) -> JsonResponse[EventsJson] | EventStream:
    events, selection = node.events, _selection(node, request)
    if EVENT_STREAM_TYPE in request.headers.get("accept", ""):
        since = _last_event_id(request) if "last-event-id" in request.headers else _since(request)
        query_int(request, "limit", _DEFAULT_PAGE_SIZE, limit("events_in_memory"))
        stream = _stream_events(node, since, selection, matrix=query_flag(request, "matrix"))
        slot = events.follower_slot(await _stream_holder(node, request.state.client))
        return EventStream(stream, slot, keepalive_seconds=_KEEPALIVE_SECONDS, send_seconds=limit("event_send_seconds"))
    since, most = _since(request), query_int(request, "limit", _DEFAULT_PAGE_SIZE, limit("events_in_memory"))
    page = await (_read_selected(node, selection, since, most) if selection else events.read(since, most))
    encoded: list[Any] = [msgspec.Raw(event.json()) for event in page.events]
    return json_response({"events": encoded, "next": page.next, "gap": page.gap, "newest": events.newest})


def _selection(node: Node, request: Request) -> EventFilter | None:
    if not any(parameter.name in request.query_params for parameter in _SELECTION):
        return None
    return EventFilter(node.incidents, read_query(request, "from"))


async def _read_selected(node: Node, selection: EventFilter, since: int | None, most: int) -> EventPage:
    """Return the first matching events after a cursor or a time, or the latest ones if neither is given."""
    stored, query = await node.events.read_all(since or 0), selection.query
    matching = await selection.select(stored.events)
    if since is None and not query.since:
        start = matching[-most].at if len(matching) >= most else 0.0
        return EventPage(matching[-most:], stored.next, has_gap_between(stored.events, start, query.until))
    gap = has_gap_between(stored.events, query.since, query.until) if since is None else stored.gap
    return EventPage(matching[:most], matching[most - 1].cursor if len(matching) > most else stored.next, gap)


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
            *_SELECTION,
        ),
        skip_startup_gate=True,
    ),
)
