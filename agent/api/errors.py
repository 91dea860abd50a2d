"""The mapping from exceptions to HTTP status codes and problem documents (RFC 9457)."""

from http import HTTPStatus
from typing import Any

import msgspec
import structlog
from starlette.requests import Request
from starlette.responses import Response

from agent.edits.history.log import ChangedSince
from agent.edits.writer import ConflictOpen, EditRejected, StaleDigest
from store.codes.cluster import CONFIG_BEHIND, JOINING, LEAVE_UNHEARD, LEFT, NAME_TAKEN, OUTCOME_UNKNOWN, RETIRED, STORAGE_FAILED
from store.codes.files import CLONED
from store.codes.finding import finding_at
from store.codes.host import INTERNAL, PURGE_FAILED, STOPPING
from store.codes.revocation import KEY_REPLACED, KEY_UNSIGNED
from store.codes.table import CODE_TABLE
from store.errors import ConflictError, PathmeshError, UnavailableError, UsageError
from store.text_decoding import InvalidText

log = structlog.get_logger("api")

_SHARED_CODE_STATUSES = {
    LEFT: HTTPStatus.FORBIDDEN,
    CLONED: HTTPStatus.FORBIDDEN,
    KEY_REPLACED: HTTPStatus.FORBIDDEN,
    KEY_UNSIGNED: HTTPStatus.FORBIDDEN,
    CONFIG_BEHIND: HTTPStatus.FORBIDDEN,
    RETIRED: HTTPStatus.FORBIDDEN,
    NAME_TAKEN: HTTPStatus.CONFLICT,
    INTERNAL: HTTPStatus.INTERNAL_SERVER_ERROR,
    LEAVE_UNHEARD: HTTPStatus.SERVICE_UNAVAILABLE,
    PURGE_FAILED: HTTPStatus.SERVICE_UNAVAILABLE,
    JOINING: HTTPStatus.SERVICE_UNAVAILABLE,
    STOPPING: HTTPStatus.SERVICE_UNAVAILABLE,
    OUTCOME_UNKNOWN: HTTPStatus.INSUFFICIENT_STORAGE,
    STORAGE_FAILED: HTTPStatus.INSUFFICIENT_STORAGE,
}
"""HTTP statuses of codes that are also used outside the API. Their descriptions come from the shared code table."""

API_ERROR_CODES: dict[str, tuple[HTTPStatus, str]] = {
    **{code: (status, CODE_TABLE[code].description) for code, status in _SHARED_CODE_STATUSES.items()},
    "malformed": (HTTPStatus.BAD_REQUEST, "the request itself is wrong: its JSON, a field, a header or a query parameter"),
    "no-session": (HTTPStatus.UNAUTHORIZED, "on the web page's port: there is no session, or it has ended"),
    "link-unknown": (HTTPStatus.FORBIDDEN, "this node gave out no such one-time link to its web page"),
    "link-used": (HTTPStatus.FORBIDDEN, "the one-time link was used already"),
    "link-expired": (HTTPStatus.FORBIDDEN, "the one-time link was not used in time"),
    "wrong-origin": (HTTPStatus.FORBIDDEN, "on the web page's port: the request comes from another site"),
    "wrong-host": (HTTPStatus.MISDIRECTED_REQUEST, "on the web page's port: `Host` is no name of the loopback"),
    "forbidden": (HTTPStatus.FORBIDDEN, "the client may not write here, or this node's role does not allow it"),
    "token-unknown": (HTTPStatus.NOT_FOUND, "this node gave out no such join token"),
    "no-section": (HTTPStatus.UNPROCESSABLE_ENTITY, "a text without a single section would replace what has some, or is to be imported"),
    "not-found": (HTTPStatus.NOT_FOUND, "there is no such entry, LUN, member, node or address"),
    "method-not-allowed": (HTTPStatus.METHOD_NOT_ALLOWED, "the address knows other methods; `Allow` lists them"),
    "conflict-open": (HTTPStatus.CONFLICT, "the entry `key` was changed on both sides, and nobody has resolved that"),
    "changed-since": (HTTPStatus.CONFLICT, "the entry `key` was changed again since the edit that is to be reverted, by `edit`"),
    "accept-changed": (HTTPStatus.CONFLICT, "the paths that would be accepted are not those that were shown"),
    "exists": (HTTPStatus.CONFLICT, "what is to be made is there already"),
    "history-gone": (HTTPStatus.GONE, "what was before the edit, or the edit itself, is no longer known on this node"),
    "stale-digest": (HTTPStatus.PRECONDITION_FAILED, "the document has changed since; `digest` is the present one"),
    "request-too-large": (HTTPStatus.REQUEST_ENTITY_TOO_LARGE, "the body is longer than is taken"),
    "edit-too-large": (HTTPStatus.REQUEST_ENTITY_TOO_LARGE, "the edit is longer than can travel"),
    "config-too-large": (HTTPStatus.REQUEST_ENTITY_TOO_LARGE, "the configuration would be larger than is held"),
    "unsupported-type": (HTTPStatus.UNSUPPORTED_MEDIA_TYPE, "the body is of a type that is not taken here"),
    "digest-required": (HTTPStatus.PRECONDITION_REQUIRED, "a write without `If-Match`"),
    "busy": (HTTPStatus.SERVICE_UNAVAILABLE, "too many edits wait for the disk"),
    "too-many-clients": (HTTPStatus.SERVICE_UNAVAILABLE, "the user's share of the connections to the socket is taken"),
    "too-many-streams": (HTTPStatus.SERVICE_UNAVAILABLE, "the user's share of the streams of events is taken"),
    "log-full": (HTTPStatus.INSUFFICIENT_STORAGE, "the log of edits is full"),
}
"""The HTTP status and description of each code that needs a more specific status than its exception class implies."""


def http_status_of(error: PathmeshError) -> HTTPStatus:
    """Return the HTTP status for an error, chosen by its code if that is listed and otherwise by its class."""
    if (entry := API_ERROR_CODES.get(error.code)) is not None:
        return entry[0]
    if isinstance(error, ConflictError):
        return HTTPStatus.CONFLICT
    if isinstance(error, UsageError):
        return HTTPStatus.UNPROCESSABLE_ENTITY
    return HTTPStatus.SERVICE_UNAVAILABLE if isinstance(error, UnavailableError) else HTTPStatus.INTERNAL_SERVER_ERROR


def problem_response(status: HTTPStatus, code: str, message: str, hint: str = "", **extra: Any) -> Response:
    """Build a problem document response. Additional keyword arguments become additional members of the document."""
    body = {
        "type": f"about:blank#{code}",
        "title": status.phrase,
        "status": status.value,
        "code": code,
        "detail": message,
        "hint": hint,
    } | extra
    # Close a refused stream's connection. Otherwise it would still occupy one of its user's connection slots.
    headers = {"connection": "close"} if code == "too-many-streams" else None
    return Response(msgspec.json.encode(body), status.value, headers, media_type="application/problem+json")


async def handle_pathmesh_error(_: Request, error: Exception) -> Response:
    """Convert a `PathmeshError` to a problem document. This is a Starlette exception handler."""
    assert isinstance(error, PathmeshError)
    extra: dict[str, Any] = {}
    if isinstance(error, StaleDigest):
        extra["digest"] = error.current
    elif isinstance(error, ConflictOpen):
        extra["key"] = error.key
    elif isinstance(error, ChangedSince):
        extra["key"], extra["edit"] = error.key, error.edit
    elif isinstance(error, EditRejected):
        extra["problems"] = [p.problem_json() for p in error.problems]
    elif isinstance(error, InvalidText):
        extra["problems"] = [finding_at(error.code, "", str(i), line=i.line, column=i.column).problem_json() for i in error.issues]
    return problem_response(http_status_of(error), error.code, error.message, error.hint, **extra)


async def handle_unexpected_error(request: Request, error: Exception) -> Response:
    """Handle an unexpected exception. The traceback is logged but is not sent to the client."""
    log.error("request failed", method=request.method, path=request.url.path, exc_info=error)
    return problem_response(
        HTTPStatus.INTERNAL_SERVER_ERROR,
        INTERNAL,
        "a fault of pathmesh; nothing is known to be written",
        "the agent's log has the details",
    )


async def handle_http_error(_: Request, error: Exception) -> Response:
    """Convert Starlette's own errors (unknown path, method not allowed) to problem documents."""
    status = HTTPStatus(getattr(error, "status_code", 500))
    code = {404: "not-found", 405: "method-not-allowed"}.get(status.value, "refused")
    response = problem_response(status, code, status.description or status.phrase, "GET /v1/openapi.json lists what there is")
    response.headers.update(getattr(error, "headers", None) or {})  # a 405 carries the Allow header
    return response
