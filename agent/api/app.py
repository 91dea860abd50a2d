"""The ASGI application of the HTTP API.

The routes and the OpenAPI document are both generated from one table of operations. Access is checked in one place, `_Endpoint`.
"""

from functools import cache

import msgspec
import structlog
from starlette.applications import Starlette
from starlette.convertors import PathConvertor, register_url_convertor
from starlette.exceptions import HTTPException
from starlette.middleware import Middleware
from starlette.middleware.exceptions import ExceptionMiddleware
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route
from starlette.types import Receive, Scope, Send

from agent.api.errors import handle_http_error, handle_pathmesh_error, handle_unexpected_error
from agent.api.openapi import openapi_document
from agent.api.operations import (
    acceptances,
    alerts,
    audit,
    cluster,
    config,
    config_entries,
    conflicts,
    dump,
    events,
    guests,
    history,
    importing,
    incidents,
    luns,
    matrix,
    member_recovery,
    membership,
    monitoring,
    options,
    overrides,
    recording,
    search,
    storages,
    trials,
    web,
)
from agent.api.operations.san.table import OPERATIONS as SAN_OPERATIONS
from agent.api.operations.tasks.table import OPERATIONS as TASK_OPERATIONS
from agent.api.requests import JsonResponse, check_no_body, check_parameters, json_decoder_for, query_flag, with_normalized_query
from agent.api.routes import Access, Operation
from agent.api.startup_gate import StartupGate, is_caught_up
from agent.api.unreplicated import UNREPLICATED_HEADER, change_count, is_isolated
from agent.base.access.clients import Client, require_writer
from agent.base.access.usernames import acting_for, username_cache
from agent.node import Node
from store.errors import PathmeshError, redact_tokens
from store.threads import run_in_thread

_log = structlog.get_logger("api")


async def get_openapi(_: Node, __: Request) -> Response:
    return JsonResponse(await run_in_thread(_encoded_openapi))


OPERATIONS: tuple[Operation, ...] = (
    *cluster.OPERATIONS,
    *dump.OPERATIONS,
    *matrix.OPERATIONS,
    *audit.OPERATIONS,
    *acceptances.OPERATIONS,
    *monitoring.OPERATIONS,
    *luns.OPERATIONS,
    *guests.OPERATIONS,
    *TASK_OPERATIONS,
    *storages.OPERATIONS,
    *membership.OPERATIONS,
    *member_recovery.OPERATIONS,
    *config.OPERATIONS,
    *config_entries.OPERATIONS,
    *importing.OPERATIONS,
    *overrides.OPERATIONS,
    *conflicts.OPERATIONS,
    *options.OPERATIONS,
    *history.OPERATIONS,
    *trials.OPERATIONS,
    *events.OPERATIONS,
    *incidents.OPERATIONS,
    *alerts.OPERATIONS,
    *recording.OPERATIONS,
    *SAN_OPERATIONS,
    *search.OPERATIONS,
    *web.OPERATIONS,
    Operation("GET", "/v1/openapi.json", get_openapi, "This API as an OpenAPI document"),
)


def make_app(node: Node) -> Starlette:
    """Build the ASGI application for a node. It answers every error with a problem document."""
    by_path: dict[str, dict[str, Operation]] = {}
    for operation in OPERATIONS:
        by_path.setdefault(operation.path, {})[operation.method] = operation
        if operation.digest and operation.body is not None:
            json_decoder_for(operation.body)  # build the decoder now, so that the first edit does not wait for it
    gate = StartupGate(lambda: is_caught_up(node.runner.engine) and not node.runner.engine.health.awaits_first_report)
    routes = [
        Route(_route_pattern(path), _Endpoint(node, operations, gate), methods=list(operations)) for path, operations in by_path.items()
    ]
    # Starlette raises an error again after its own handler for `Exception`. uvicorn would then log it twice and close the connection.
    catch_all = Middleware(ExceptionMiddleware, handlers={Exception: handle_unexpected_error})
    handlers = {PathmeshError: handle_pathmesh_error, HTTPException: handle_http_error}
    app = Starlette(routes=routes, middleware=[catch_all], exception_handlers=handlers)
    app.state.node = node  # for the exception handlers
    return app


def _route_pattern(path: str) -> str:
    """Return the Starlette route pattern for an API path.

    A LUN may be identified by a device path such as /dev/mapper/vmpool-a, so `{wwid}` also matches slashes. Routes with further
    segments after `{wwid}` must therefore be listed first.
    """
    return path.replace("{wwid}", "{wwid:any}")


class _AnyTextConvertor(PathConvertor):
    """A path convertor that also matches newlines, which a name read from a file may contain. Starlette's `path` does not."""

    regex = "(?s:.*)"


register_url_convertor("any", _AnyTextConvertor())


class _Endpoint:
    """The ASGI application that checks access and dispatches the operations of one path.

    Starlette's own function wrapper is avoided because it accounts for a fifth of the time of a small request.
    """

    def __init__(self, node: Node, operations: dict[str, Operation], gate: StartupGate) -> None:
        self._node = node
        self._operations = operations
        self._startup_gate = gate

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        request = Request(with_normalized_query(scope), receive, send)
        operation = self._operations["GET" if request.method == "HEAD" else request.method]
        check_parameters(request, operation.query)
        if operation.access is Access.READ:
            await self._dispatch(operation, request, send)
            return
        client = await require_writer(request, self._node.settings.api.admin_group)
        if operation.method != "GET" and operation.body is None and not operation.text:
            await check_no_body(request, operation.query)
        if not operation.digest:
            _log_write(operation, request, client)
        try:
            with acting_for(username_cache.name(client.uid)):
                await self._dispatch(operation, request, send)
        finally:
            if operation.digest:  # logged afterwards, so that it does not delay the edit
                _log_write(operation, request, client)

    async def _dispatch(self, operation: Operation, request: Request, send: Send) -> None:
        if not operation.skip_startup_gate:
            await self._startup_gate.wait()
        self._node.dispatcher.flush()
        engine = self._node.runner.engine
        changes_before = None if operation.method == "GET" else change_count(engine)
        response = await operation.handler(self._node, request)
        has_written = changes_before is not None and change_count(engine) > changes_before
        if has_written and is_isolated(engine):
            response.headers[UNREPLICATED_HEADER] = "true"
        await response(request.scope, request.receive, send)


def _log_write(operation: Operation, request: Request, client: Client) -> None:
    session = {"session": client.session} if client.session else {}
    event = "dry run" if query_flag(request, "dry_run") else "write"
    _log.info(event, method=operation.method, path=redact_tokens(request.scope["path"]), uid=client.uid, pid=client.pid, **session)


@cache
def _encoded_openapi() -> bytes:
    """Generate the OpenAPI 3.1 document on the first request. Only its text is cached, which is smaller than its objects."""
    return msgspec.json.encode(openapi_document(OPERATIONS))
