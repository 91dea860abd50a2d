"""Request parsing (size-limited bodies, `If-Match` configuration versions, query parameters) and JSON responses for API handlers."""

import re
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from functools import cache
from typing import Annotated, Any, Generic, TypeVar, cast
from urllib.parse import parse_qsl, urlencode

import msgspec
from msgspec import Meta
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response
from starlette.types import Scope

from agent.api.routes import ParameterKind, QueryParam
from store.document import parse_bool
from store.errors import UsageError
from store.limits import limit
from store.text_decoding import read_text, replace_unprintable
from store.threads import run_query

_Body = TypeVar("_Body")
_Document = TypeVar("_Document")
OptionValues = dict[str, str | int | bool]
ReasonText = Annotated[str, Meta(max_length=4096)]
_MAX_CAUSE_CHARS = 300
"""msgspec quotes an unknown field or value, however long it is."""
_DIGEST_OR_ETAG = re.compile(r'([0-9a-f]{64})|(?:W/)?"([0-9a-f]{64})"')


@cache
def json_decoder_for(kind: type) -> msgspec.json.Decoder[Any]:
    """Return the JSON decoder for a body type. Decoders are cached because building one takes much longer than using it."""
    return msgspec.json.Decoder(kind)


async def body_bytes(request: Request, max_bytes: int) -> bytes:
    """Read the whole body. Stops reading and raises UsageError `request-too-large` if the body exceeds `max_bytes`."""
    declared = request.headers.get("content-length", "0")
    if declared.isdigit() and int(declared) > max_bytes:
        raise _too_large(max_bytes)
    chunks, size = [], 0
    try:
        async for chunk in request.stream():
            size += len(chunk)
            if size > max_bytes:
                raise _too_large(max_bytes)
            chunks.append(chunk)
    except ClientDisconnect:
        raise UsageError("the client disconnected before it sent the whole request body", code="malformed") from None
    return b"".join(chunks)


async def body_as(request: Request, kind: type[_Body], *, max_bytes: int | None = None) -> _Body:
    """Read the JSON body and decode it as `kind`.

    Raises UsageError: `malformed`, which names the offending field, or `unsupported-type` if the content type is not JSON.
    """
    _check_content_type(request, "application/json")
    data = await body_bytes(request, max_bytes or limit("request_bytes"))
    try:
        return cast(_Body, json_decoder_for(cast(type, kind)).decode(data or b"{}"))
    except msgspec.MsgspecError as error:
        cause = replace_unprintable(str(error)[:_MAX_CAUSE_CHARS])
        if cause.startswith("Object contains unknown field"):  # msgspec has no exception of its own for that
            raise UsageError(f"invalid request body: {cause}", code="malformed").with_parameters(unknown="field") from None
    except RecursionError:
        cause = "values are nested too deeply"
    except UnicodeDecodeError:  # older versions of msgspec do not wrap it
        cause = "the JSON is not UTF-8"
    raise UsageError(f"invalid request body: {cause}", code="malformed")


class _ReasonOnlyBody(msgspec.Struct, forbid_unknown_fields=True):
    reason: ReasonText


async def check_no_body(request: Request, parameters: Collection[QueryParam]) -> None:
    """Raise UsageError `malformed` if an operation without a body receives one. An ignored `dry_run` must not cause a write.

    A body that contains only a reason is accepted if `parameters` includes `reason`. See `request_reason`.
    """
    data = (await body_bytes(request, limit("request_bytes"))).strip()
    if data in (b"", b"{}"):
        return
    if QueryParam("reason") in parameters:
        with suppress(msgspec.MsgspecError, RecursionError, UnicodeDecodeError):
            request.state.reason = msgspec.json.decode(data, type=_ReasonOnlyBody).reason
            return
    raise UsageError(
        "this operation does not accept a request body",
        code="malformed",
        hint="Pass flags and the reason as query parameters, for example ?dry_run=true",
    )


def request_reason(request: Request) -> str:
    """Return the reason for a write that has no JSON body type. The query parameter takes precedence over a reason-only body."""
    return str(request.query_params.get("reason") or getattr(request.state, "reason", ""))


async def body_text(request: Request, decode: Callable[[bytes], str] = read_text) -> str:
    """Read the body as the text of a file.

    Raises UsageError: `malformed` if it is not text, or `unsupported-type` unless the body is `text/plain`.
    """
    _check_content_type(request, "text/plain")
    return await run_query(decode, await body_bytes(request, limit("document_request_bytes")))


def with_normalized_query(scope: Scope) -> Scope:
    """Return the scope with a canonically encoded query string, so that every parser reads it the same way.

    The client may have sent arbitrary bytes. Raises UsageError `malformed` if they are not UTF-8.
    """
    query: bytes = scope["query_string"]
    if query.isascii() and b"%" not in query:
        return scope
    try:
        pairs = parse_qsl(query.decode(), keep_blank_values=True, errors="strict")
    except UnicodeDecodeError as error:
        raise UsageError(f"the query is not UTF-8: {error.object[:40]!r}", code="malformed") from None
    return {**scope, "query_string": urlencode(pairs).encode()}


def wants_text(request: Request) -> bool:
    """Return whether the client asked for plain text."""
    return "text/plain" in request.headers.get("accept", "")


def sends_text(request: Request) -> bool:
    """Return True for a plain text body and False for JSON. Raises UsageError `unsupported-type` for any other type."""
    return _check_content_type(request, "application/json", "text/plain") == "text/plain"


def if_match_digest(request: Request) -> str:
    """Return the digest in the `If-Match` header, which may have the quotes of an entity tag.

    Raises UsageError: `digest-required` (428) if the header is missing, or `malformed` if it does not contain a digest.
    """
    header = request.headers.get("if-match")
    if header is None:
        raise UsageError(
            "the request has no If-Match header with the configuration version that the change is based on",
            code="digest-required",
            hint="Send a GET request first, and pass its digest or ETag in the If-Match header",
        )
    match = _DIGEST_OR_ETAG.fullmatch(header.strip())
    if match is None:
        raise UsageError(
            f"If-Match: {header[:80]!r} is not a configuration version (64 hexadecimal digits in lower case)", code="malformed"
        )
    return match[1] or match[2]


def query_flag(request: Request, name: str) -> bool:
    """Return a boolean query parameter, or False if it is absent."""
    query = request.query_params
    return name in query and _parse_flag(name, query[name])


def query_int(request: Request, name: str, default: int, maximum: int, *, least: int = 1) -> int:
    """Return an integer query parameter, which must be between `least` and `maximum` inclusive."""
    text = request.query_params.get(name)
    if text is None:
        return default
    if not text.isascii() or not text.isdigit() or len(text) > len(str(maximum)) or not least <= int(text) <= maximum:
        raise UsageError(f"{name}: {text[:40]!r} is not a number from {least} to {maximum:,}", code="malformed")
    return int(text)


def check_parameters(request: Request, parameters: Collection[QueryParam]) -> None:
    """Raise UsageError `malformed` if a parameter is too long, or if the query might not do what the client intended.

    This rejects unknown parameters (a misspelt `dry_run` must not cause a write), parameters repeated with different values, and
    flags that are neither true nor false. It runs before every handler, so no handler spends time on a text of unbounded length.
    """
    for name, text in request.path_params.items():
        _check_length(name, text)
    kinds = {parameter.name: parameter.kind for parameter in parameters}
    values: dict[str, str] = {}
    for name, text in request.query_params.multi_items():
        if name not in kinds:
            expected = f"expected {' or '.join(kinds)}" if kinds else "this operation has no query parameters"
            hint = ""
            if name in ("node", "lun") and request.method == "GET":
                hint = f"For the health of one node or LUN, use GET /v1/{name}s/{{name}}"
            raise UsageError(f"query parameter {name[:40]!r}: {expected}", code="malformed", hint=hint).with_parameters(unknown="query")
        if values.setdefault(name, text) != text:
            raise UsageError(f"{name}: specified twice, as {values[name][:40]!r} and {text[:40]!r}", code="malformed")
        for item in text.split(",") if kinds[name] is ParameterKind.LIST else (text,):
            _check_length(name, item)
        if kinds[name] is ParameterKind.FLAG:
            _parse_flag(name, text)


def _check_length(name: str, text: str) -> None:
    max_chars = limit("parameter_chars")
    if len(text) > max_chars:
        raise UsageError(f"{name}: {len(text):,} characters, expected at most {max_chars:,}", code="malformed")


def _parse_flag(name: str, text: str) -> bool:
    """Parse the value of a flag. A flag without a value (`?dry_run`, `?dry_run=`) is true."""
    value = parse_bool(text) if text else True
    if value is None:
        raise UsageError(f"{name}: {text[:40]!r} is not true or false", code="malformed")
    return value


def _check_content_type(request: Request, *accepted: str) -> str:
    """Return the body's media type, which must be one of `accepted`. A missing header counts as the first accepted type."""
    media_type = request.headers.get("content-type", accepted[0]).partition(";")[0].strip().lower()
    if media_type not in accepted:
        raise UsageError(f"unsupported content type {media_type[:80]!r}: expected {' or '.join(accepted)}", code="unsupported-type")
    return media_type


def _too_large(max_bytes: int) -> UsageError:
    return UsageError(f"the request body is larger than {max_bytes:,} bytes", code="request-too-large")


class JsonResponse(Response, Generic[_Document]):
    """A response whose encoded body is a `_Document`. The OpenAPI document takes that type from the handler's return annotation."""

    media_type = "application/json"


def json_response(body: _Document, headers: Mapping[str, str] | None = None) -> JsonResponse[_Document]:
    """Return a 200 response with a JSON body, which mypy checks against the handler's return type."""
    return JsonResponse(msgspec.json.encode(body), 200, headers)


def untyped_response(body: Mapping[str, Any]) -> JsonResponse[Any]:
    """Return a 200 response that passes on a node's report as it is. Only the tests compare it with the handler's return type."""
    return json_response(body)


def etag_header(digest: str) -> dict[str, str]:
    """Return the `ETag` header for a digest."""
    return {"etag": f'"{digest}"'}
