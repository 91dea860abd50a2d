"""API operations that read and replace the configuration as a whole document."""

from collections.abc import Mapping
from typing import TypeVar

import msgspec
from starlette.requests import Request
from starlette.responses import PlainTextResponse

from agent.api.config_write import TRIAL_QUERY, ConfigWrite
from agent.api.requests import (
    JsonResponse,
    OptionValues,
    ReasonText,
    body_as,
    body_text,
    etag_header,
    if_match_digest,
    json_response,
    request_reason,
    sends_text,
    wants_text,
)
from agent.api.routes import DRY_RUN_REASON, WRITE, Operation
from agent.edits.decision import MAX_INLINE_SECTIONS
from agent.edits.error_positions import with_line_numbers
from agent.edits.lun_references import line_numbers_by_wwid
from agent.edits.write_errors import EditRejected
from agent.edits.writer import ExpectedDigests
from agent.node import Node
from agent.responses.config import ConfigJson, SectionJson, VersionedJson
from agent.responses.writes import WriteJson
from apply.config.importing.own_format import all_issues, section_positions
from apply.config.importing.read_file import FileFormat, other_format_hint
from apply.options.normalize import option_texts
from store.document import DEFAULTS, STORAGE_PREFIX, WWID_PREFIX, Document, Options, config_keys
from store.errors import UsageError
from store.limits import limit
from store.section_config import DEFAULTS_ID, parse, to_document
from store.text_decoding import InvalidText
from store.threads import parse_in_worker, run_in_worker

_Versioned = TypeVar("_Versioned", bound=VersionedJson)


class SectionBody(msgspec.Struct, forbid_unknown_fields=True):
    """One section of the configuration."""

    type: str
    id: str
    options: OptionValues = {}


class DocumentBody(msgspec.Struct, forbid_unknown_fields=True):
    """The complete configuration."""

    sections: list[SectionBody]
    reason: ReasonText = ""


async def get_config(node: Node, request: Request) -> JsonResponse[ConfigJson] | PlainTextResponse:
    config = node.view.config
    if wants_text(request):
        return PlainTextResponse(config.text, headers=etag_header(config.digest))
    sections = [section_json(key, config.document[key]) for key in config_keys(config.document)]
    problems = [problem.problem_json() for problem in config.problems]
    return versioned_response({"digest": config.digest, "sections": sections, "problems": problems, "conflicts": list(config.conflicts)})


async def put_config(node: Node, request: Request) -> JsonResponse[WriteJson]:
    digest, write = if_match_digest(request), ConfigWrite(node, request)
    is_text = sends_text(request)
    if is_text:
        text, reason = await body_text(request), request_reason(request)
        document, lines = await parse_in_worker(_parse_text, text)
    else:
        body = await body_as(request, DocumentBody, max_bytes=limit("document_request_bytes"))
        large = len(body.sections) > MAX_INLINE_SECTIONS
        document = await run_in_worker(_document_from_sections, body.sections) if large else _document_from_sections(body.sections)
        reason, lines = body.reason, {}
    try:
        with with_line_numbers(lambda: line_numbers_by_wwid(lines, node.view)):
            result = await node.writer.replace(
                document,
                ExpectedDigests(config=digest),
                reason=reason,
                dry_run=write.dry_run,
                trial=write.trial,
                may_empty=not is_text,  # `"sections": []` is an explicit request, but an empty text may be an accident
                stored=True,  # the document may be a saved copy of an earlier configuration
            )
    except EditRejected as error:
        has_unknown_type = any(problem.code == "unknown-storage-type" for problem in error.problems)  # storage.cfg has the same syntax
        if is_text and has_unknown_type and (hint := await run_in_worker(_format_hint, text)):
            raise error.with_common_cause(hint) from None
        raise
    return json_response(await write.json(result), etag_header(result.digest))


def _format_hint(text: str) -> str:
    return other_format_hint(text, FileFormat.SECTION_CONFIG)


def _parse_text(text: str) -> tuple[Document, Mapping[tuple[str, str], int]]:
    """Parse a text into a document, and return it with the line numbers of its sections and options."""
    parsed = parse(text)
    if parsed.issues:
        if hint := _format_hint(text):  # an error for every line would bury this hint
            raise InvalidText([min(parsed.issues)], hint=hint)
        raise InvalidText(all_issues(parsed))
    return to_document(parsed), section_positions(parsed.sections)


def _document_from_sections(sections: list[SectionBody]) -> dict[str, dict[str, str]]:
    document: dict[str, dict[str, str]] = {}
    for section in sections:
        options = option_texts(section.options)
        if section.type == DEFAULTS:
            if section.id != DEFAULTS_ID:
                raise UsageError(f"sections: the ID of the defaults must be {DEFAULTS_ID!r}, not {section.id[:80]!r}", code="malformed")
            key = DEFAULTS
        elif section.type == "wwid":
            key = WWID_PREFIX + section.id
        else:
            key, options = STORAGE_PREFIX + section.id, {"type": section.type} | options
        if key in document:
            raise UsageError(f"sections: {key} is specified twice", code="malformed")
        document[key] = options
    return document


def section_json(key: str, options: Options) -> SectionJson:
    """Return the JSON form of one entry of the document."""
    if key == DEFAULTS:
        return {"type": DEFAULTS, "id": DEFAULTS_ID, "options": dict(options)}
    if key.startswith(WWID_PREFIX):
        return {"type": "wwid", "id": key.removeprefix(WWID_PREFIX), "options": dict(options)}
    return {
        "type": options.get("type", ""),
        "id": key.removeprefix(STORAGE_PREFIX),
        "options": {k: v for k, v in options.items() if k != "type"},
    }


def versioned_response(body: _Versioned) -> JsonResponse[_Versioned]:
    """Return a response that repeats the document's version as its `ETag`."""
    return json_response(body, etag_header(body["digest"]))


OPERATIONS = (
    Operation("GET", "/v1/config", get_config, "The configuration as JSON or SectionConfig text", text=True),
    Operation(
        "PUT",
        "/v1/config",
        put_config,
        "Replace the whole configuration atomically",
        WRITE,
        DocumentBody,
        text=True,
        digest=True,
        query=DRY_RUN_REASON + TRIAL_QUERY,
    ),
)
