"""API operations that read, replace and check the free-form overrides."""

from typing import Any

from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response

from agent.api.requests import body_text, digest_of, etag, flag, json_response, reason_of, wants_text
from agent.api.routes import DRY_REASON, PREVIEW, Access, Operation
from agent.edits.draft_preview import preview_of
from agent.edits.empty_input_check import check_overrides_replaced
from agent.edits.worker_thread import aside
from agent.edits.writer import Change, Expected, Refused, Written, problem_json
from agent.node import Node
from apply.config.checks.validate import check_overrides
from apply.config.importing.detect_format import Kind, instead
from apply.syntax.lexer import own_words
from store.document import OVERRIDES, Changes, Document
from store.errors import UsageError


async def previewed(node: Node, request: Request, written: Written) -> dict[str, Any]:
    """Return the `preview` field for a dry run's response, or an empty dictionary if the client did not request a preview."""
    if not flag(request, "preview") or not written.dry_run:
        return {}
    return {"preview": await aside(preview_of(node.picture, written.after))}


def check_preview(request: Request) -> None:
    """Raise UsageError `malformed` for a preview without a dry run. A client that requests a preview does not intend to write."""
    if flag(request, "preview") and not flag(request, "dry_run"):
        raise UsageError("preview: only a dry run has one", code="malformed", hint="add dry_run=true")


async def get_overrides(node: Node, request: Request) -> Response:
    config = node.picture.config
    headers = etag(config.overrides_digest)
    if wants_text(request):
        return PlainTextResponse(config.overrides, headers=headers)
    return json_response({"digest": config.overrides_digest, "text": config.overrides}, headers)


async def put_overrides(node: Node, request: Request) -> Response:
    digest = digest_of(request)
    text = await body_text(request, own_words)

    def replaced(document: Document) -> Changes:
        check_overrides_replaced(text, document.get(OVERRIDES))
        return {OVERRIDES: {"text": text} if text else None}

    try:
        return await _write_overrides(node, request, replaced, digest)
    except Refused as error:
        error.hint = await aside(instead, text, Kind.MULTIPATH_CONF) or error.hint
        raise


async def delete_overrides(node: Node, request: Request) -> Response:
    return await _write_overrides(node, request, {OVERRIDES: None}, digest_of(request))


async def post_overrides_check(node: Node, request: Request) -> Response:
    text = await body_text(request, own_words)
    problems = await aside(check_overrides, node.picture.config.document, text, node.writer.hosts.at_present())
    return json_response({"problems": [problem_json(problem) for problem in problems]})


async def _write_overrides(node: Node, request: Request, change: Changes | Change, digest: str) -> Response:
    check_preview(request)
    result = await node.writer.change(
        change,
        Expected(overrides=digest),
        reason=reason_of(request),
        dry_run=flag(request, "dry_run"),
    )
    return json_response({**result.json(), **await previewed(node, request, result)}, etag(result.overrides_digest))


W = Access.WRITE
_QUERY = DRY_REASON + PREVIEW
OPERATIONS = (
    Operation("GET", "/v1/overrides", get_overrides, "The free-form overrides", text=True),
    Operation("PUT", "/v1/overrides", put_overrides, "Replace the overrides (plain text)", W, text=True, digest=True, query=_QUERY),
    Operation("DELETE", "/v1/overrides", delete_overrides, "Clear the overrides", W, digest=True, query=_QUERY),
    Operation("POST", "/v1/overrides/check", post_overrides_check, "Check overrides without writing them (plain text)", text=True),
)
