"""API operations that read, replace and check the overrides (free-form multipath.conf text that an admin supplies)."""

from starlette.requests import Request
from starlette.responses import PlainTextResponse

from agent.api.config_write import TRIAL_QUERY, ConfigWrite
from agent.api.requests import JsonResponse, body_text, etag_header, if_match_digest, json_response, request_reason, wants_text
from agent.api.routes import DRY_RUN_REASON, PREVIEW_QUERY, WRITE, Operation
from agent.edits.empty_input_check import check_overrides_not_emptied
from agent.edits.write_errors import EditRejected
from agent.edits.writer import ChangeFunction, ExpectedDigests
from agent.node import Node
from agent.responses.config import OverridesCheckJson, OverridesJson
from agent.responses.writes import WriteJson
from apply.config.checks.validate import check_overrides
from apply.config.importing.read_file import FileFormat, other_format_hint
from store.document import OVERRIDES, Changes, Document
from store.threads import run_in_worker


async def get_overrides(node: Node, request: Request) -> JsonResponse[OverridesJson] | PlainTextResponse:
    config = node.view.config
    headers = etag_header(config.overrides_digest)
    if wants_text(request):
        return PlainTextResponse(config.overrides, headers=headers)
    return json_response({"digest": config.overrides_digest, "text": config.overrides}, headers)


async def put_overrides(node: Node, request: Request) -> JsonResponse[WriteJson]:
    digest = if_match_digest(request)
    text = await body_text(request)

    def replaced(document: Document) -> Changes:
        check_overrides_not_emptied(text, document.get(OVERRIDES))
        return {OVERRIDES: {"text": text} if text else None}

    try:
        return await _write_overrides(node, request, replaced, digest)
    except EditRejected as error:
        if hint := await run_in_worker(other_format_hint, text, FileFormat.MULTIPATH_CONF):
            raise error.with_common_cause(hint) from None
        raise


async def delete_overrides(node: Node, request: Request) -> JsonResponse[WriteJson]:
    return await _write_overrides(node, request, {OVERRIDES: None}, if_match_digest(request))


async def post_overrides_check(node: Node, request: Request) -> JsonResponse[OverridesCheckJson]:
    text = await body_text(request)
    problems = await run_in_worker(check_overrides, node.view.config.document, text, node.writer.hosts.snapshot())
    return json_response({"problems": [problem.problem_json() for problem in problems]})


async def _write_overrides(node: Node, request: Request, change: Changes | ChangeFunction, digest: str) -> JsonResponse[WriteJson]:
    write = ConfigWrite(node, request)
    result = await node.writer.change(
        change,
        ExpectedDigests(overrides=digest),
        reason=request_reason(request),
        dry_run=write.dry_run,
        trial=write.trial,
    )
    return json_response(await write.json(result), etag_header(result.overrides_digest))


_QUERY = DRY_RUN_REASON + PREVIEW_QUERY + TRIAL_QUERY
OPERATIONS = (
    Operation("GET", "/v1/overrides", get_overrides, "The text of the overrides", text=True),
    Operation("PUT", "/v1/overrides", put_overrides, "Replace the overrides (plain text)", WRITE, text=True, digest=True, query=_QUERY),
    Operation("DELETE", "/v1/overrides", delete_overrides, "Clear the overrides", WRITE, digest=True, query=_QUERY),
    Operation("POST", "/v1/overrides/check", post_overrides_check, "Validate overrides without saving them (plain text)", text=True),
)
