"""The mapping from exceptions to HTTP status codes and problem documents (RFC 9457)."""

from collections.abc import Iterable
from http import HTTPStatus

import msgspec
import structlog
from starlette.requests import Request
from starlette.responses import Response

from agent.edits.history.log import ChangedSince
from agent.edits.write_errors import ConflictOpen, EditRejected, StaleDigest
from agent.features.tasks.retirement import RetirementRefused
from agent.reports.san.maintenance_check import MaintenanceRefused
from agent.responses.writes import ErrorDetailsJson, ErrorJson
from store.codes.advice import Advice, Hint, steps_json, text_of
from store.codes.cluster import CONFIG_BEHIND, JOINING, LEAVE_UNHEARD, LEFT, NAME_TAKEN, OUTCOME_UNKNOWN, RETIRED, STORAGE_FAILED
from store.codes.finding import finding_at, with_hosts
from store.codes.hints import NODE, marks_in, names_host
from store.codes.host import INTERNAL, MONITOR_MODE, PURGE_FAILED, STOPPING
from store.codes.node_lifecycle import CLONED
from store.codes.revocation import KEY_REPLACED, KEY_UNSIGNED
from store.errors import ConflictError, PathmeshError, UnavailableError, UsageError
from store.text_decoding import InvalidText

log = structlog.get_logger("api")

_READ_ONLY_CODES = (LEFT, RETIRED, CLONED, KEY_REPLACED, KEY_UNSIGNED, CONFIG_BEHIND, MONITOR_MODE)
_CODES_BY_STATUS = {
    HTTPStatus.BAD_REQUEST: ("malformed",),
    HTTPStatus.UNAUTHORIZED: ("no-session",),
    HTTPStatus.FORBIDDEN: ("forbidden", "link-unknown", "link-used", "link-expired", "wrong-origin", *_READ_ONLY_CODES),
    HTTPStatus.NOT_FOUND: ("not-found", "token-unknown"),
    HTTPStatus.METHOD_NOT_ALLOWED: ("method-not-allowed",),
    HTTPStatus.CONFLICT: ("conflict-open", "changed-since", "accept-changed", "exists", NAME_TAKEN),
    HTTPStatus.GONE: ("history-gone",),
    HTTPStatus.PRECONDITION_FAILED: ("stale-digest",),
    HTTPStatus.REQUEST_ENTITY_TOO_LARGE: ("request-too-large", "edit-too-large", "config-too-large"),
    HTTPStatus.UNSUPPORTED_MEDIA_TYPE: ("unsupported-type",),
    HTTPStatus.MISDIRECTED_REQUEST: ("wrong-host",),
    HTTPStatus.UNPROCESSABLE_ENTITY: ("no-section",),
    HTTPStatus.PRECONDITION_REQUIRED: ("digest-required",),
    HTTPStatus.INTERNAL_SERVER_ERROR: (INTERNAL,),
    HTTPStatus.SERVICE_UNAVAILABLE: ("busy", "too-many-clients", "too-many-streams", LEAVE_UNHEARD, PURGE_FAILED, JOINING, STOPPING),
    HTTPStatus.INSUFFICIENT_STORAGE: ("log-full", OUTCOME_UNKNOWN, STORAGE_FAILED),
}
HTTP_STATUSES: dict[str, HTTPStatus] = {code: status for status, codes in _CODES_BY_STATUS.items() for code in codes}
"""The HTTP status of each code that needs a more specific status than its exception class implies."""


def http_status_of(error: PathmeshError) -> HTTPStatus:
    """Return the HTTP status for an error, chosen by its code if that is listed and otherwise by its class."""
    if error.code in HTTP_STATUSES:
        return HTTP_STATUSES[error.code]
    if isinstance(error, ConflictError):
        return HTTPStatus.CONFLICT
    if isinstance(error, UsageError):
        return HTTPStatus.UNPROCESSABLE_ENTITY
    return HTTPStatus.SERVICE_UNAVAILABLE if isinstance(error, UnavailableError) else HTTPStatus.INTERNAL_SERVER_ERROR


def problem_response(status: HTTPStatus, code: str, message: str, hint: Hint = "", extra: ErrorDetailsJson | None = None) -> Response:
    """Build a problem document response. Additional keyword arguments become additional members of the document."""
    body: ErrorJson = {
        "type": f"about:blank#{code}",
        "title": status.phrase,
        "status": status.value,
        "code": code,
        "detail": message,
        "hint": text_of(hint),
        "steps": steps_json(hint),
    }
    # Close a refused stream's connection. Otherwise it would still occupy one of its user's connection slots.
    headers = {"connection": "close"} if code == "too-many-streams" else None
    return Response(msgspec.json.encode(body | (extra or {})), status.value, headers, media_type="application/problem+json")


def with_own_node(advice: Advice, own: str, members: Iterable[str]) -> Advice:
    """Return an error's advice with this node named for its host-specific commands, unless the advice has a place for them."""
    others = {NODE, *members} - {own}
    if any(marks_in(step.template) or step.nodes for step in advice.steps) or any(names_host(advice.text, name) for name in others):
        return advice
    return with_hosts(advice, (own,), own)


def _for_caller(request: Request, advice: Advice) -> Advice:
    """Return the advice for the request's sender. A user of the web page, unlike one of the socket, has no shell on this node."""
    if not request.scope.get("state", {}).get("is_remote"):
        return advice
    node = request.app.state.node
    return with_own_node(advice, node.identity.name, node.view.config.members)


async def handle_pathmesh_error(request: Request, error: Exception) -> Response:
    """Convert a `PathmeshError` to a problem document. This is a Starlette exception handler."""
    assert isinstance(error, PathmeshError)
    extra: ErrorDetailsJson = {"parameters": error.parameters} if error.parameters else {}
    if isinstance(error, StaleDigest):
        extra["digest"] = error.current
    elif isinstance(error, ConflictOpen):
        extra["key"] = error.key
    elif isinstance(error, ChangedSince):
        extra["key"], extra["edit"] = error.key, error.edit
    elif isinstance(error, EditRejected):
        extra["problems"] = [p.problem_json() for p in error.problems]
        if isinstance(error, RetirementRefused):
            extra["unknown_nodes"] = error.unknown_nodes
    elif isinstance(error, MaintenanceRefused):
        extra["check"] = error.check
    elif isinstance(error, InvalidText):
        extra["problems"] = [finding_at(error.code, "", i.message).at(i.line, i.column).problem_json() for i in error.issues]
    return problem_response(http_status_of(error), error.code, error.message, _for_caller(request, error.advice), extra)


async def handle_unexpected_error(request: Request, error: Exception) -> Response:
    """Handle an unexpected exception. The traceback is logged but is not sent to the client."""
    log.error("request failed", method=request.method, path=request.url.path, exc_info=error)
    return problem_response(
        HTTPStatus.INTERNAL_SERVER_ERROR,
        INTERNAL,
        "internal error in Pathmesh (no change is known to have been saved)",
        _for_caller(request, Advice.of("See the agent's log for details: `journalctl -u pathmesh`")),
    )


async def handle_http_error(request: Request, error: Exception) -> Response:
    """Convert Starlette's own errors (unknown path, method not allowed) to problem documents."""
    status = HTTPStatus(getattr(error, "status_code", 500))
    code = {404: "not-found", 405: "method-not-allowed"}.get(status.value, "refused")
    hint = "See GET /v1/openapi.json for the available routes and methods"
    if request.scope["path"] in ("/health", "/status", "/v1/health"):
        hint = f"For the cluster's health, read `verdict` in GET /v1/status. {hint}"
    extra: ErrorDetailsJson = {"parameters": {"unknown": "route"}} if status is HTTPStatus.NOT_FOUND else {}
    response = problem_response(status, code, status.description or status.phrase, hint, extra)
    response.headers.update(getattr(error, "headers", None) or {})  # a 405 carries the Allow header
    return response
