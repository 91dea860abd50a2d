"""What handlers take from a request: bodies within their limits, digests, flags, and who asks."""

import asyncio
import re
from codecs import BOM_UTF8
from collections.abc import Collection, Mapping
from contextlib import suppress
from functools import cache
from typing import Annotated, Any, TypeVar, cast
from urllib.parse import parse_qsl, urlencode

import msgspec
from msgspec import Meta
from starlette.datastructures import QueryParams
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response
from starlette.types import Scope

from agent.api.routes import ParameterKind, Query
from agent.api.validation_errors import fault_of
from store.booleans import truth
from store.errors import UsageError
from store.limits import limit
from store.text_decoding import OwnWords, comment, has_bytes, settled, undecided, written_out

_Body = TypeVar("_Body")
Values = dict[str, str | int | bool]
Reason = Annotated[str, Meta(max_length=4096)]
_ETAG = re.compile(r'(?:W/)?"([0-9a-f]{64})"')
_NO_QUERY = QueryParams()


class ApiRequest(Request):
    """A request that parses no query where there is none."""

    @property
    def query_params(self) -> QueryParams:
        return super().query_params if self.scope["query_string"] else _NO_QUERY


@cache
def decoder_of(kind: type) -> msgspec.json.Decoder[Any]:
    """What reads a JSON body of this type. Making it takes much longer than using it."""
    return msgspec.json.Decoder(kind)


async def body_bytes(request: Request, most: int) -> bytes:
    """The whole body; UsageError `request-too-large` beyond `most` bytes, without reading further."""
    declared = request.headers.get("content-length", "0")
    if declared.isdigit() and int(declared) > most:
        raise _too_large(most)
    chunks, size = [], 0
    try:
        async for chunk in request.stream():
            size += len(chunk)
            if size > most:
                raise _too_large(most)
            chunks.append(chunk)
    except ClientDisconnect:
        raise UsageError("the request's body: the client went away before its end", code="malformed") from None
    return b"".join(chunks)


async def body_as(request: Request, kind: type[_Body], *, most: int | None = None) -> _Body:
    """The JSON body as a typed structure; UsageError `malformed` names the field, `unsupported-type` if it is said to be something else."""
    _check_type(request, "application/json")
    data = (await body_bytes(request, most or limit("request_bytes"))).removeprefix(BOM_UTF8)
    try:
        return cast(_Body, decoder_of(cast(type, kind)).decode(data or b"{}"))
    except (msgspec.MsgspecError, RecursionError, UnicodeDecodeError):
        raise UsageError(f"the request's body: {fault_of(data, kind)}", code="malformed") from None


class _Reason(msgspec.Struct, forbid_unknown_fields=True):
    reason: Reason


async def check_no_body(request: Request, known: Collection[Query]) -> None:
    """UsageError `malformed` for a body that the operation would not read: a `dry_run` in it must not write.

    A reason alone is no such one if the query takes it (`known`): see `reason_of`.
    """
    data = (await body_bytes(request, limit("request_bytes"))).removeprefix(BOM_UTF8).strip()
    if data in (b"", b"{}"):
        return
    if Query("reason") in known:
        with suppress(msgspec.MsgspecError, RecursionError, UnicodeDecodeError):
            request.state.reason = msgspec.json.decode(data, type=_Reason).reason
            return
    raise UsageError(
        "the request's body: this operation takes none",
        code="malformed",
        hint="flags and the reason go into the address: ?dry_run=true",
    )


def reason_of(request: Request) -> str:
    """Why a write without a JSON body of its own is made: as the address says, or else a body that says only this."""
    return str(request.query_params.get("reason") or getattr(request.state, "reason", ""))


async def body_text(request: Request, own_words: OwnWords) -> str:
    """The body as text of a kind; UsageError `malformed` with the places that are none, `unsupported-type` if it is not `text/plain`."""
    return await asyncio.to_thread(settled, await body_undecided(request), own_words)


async def body_undecided(request: Request) -> str:
    """The same for a text whose kind follows from its content: `store.text_decoding.settled` reads what is left of it."""
    _check_type(request, "text/plain")
    return undecided(await body_bytes(request, limit("document_request_bytes")))


def with_plain_query(scope: Scope) -> Scope:
    """The same request, its query in the plain form that everybody reads alike, whatever bytes the client put into the address.

    UsageError `malformed` for one that is not UTF-8, outside of a reason.
    """
    query: bytes = scope["query_string"]
    if query.isascii() and b"%" not in query:
        return scope
    found = parse_qsl(query.decode("utf-8", "surrogateescape"), keep_blank_values=True, errors="surrogateescape")
    said = [(name, comment(text) if name == "reason" else text) for name, text in found]
    for name, text in said:
        if has_bytes(name + text):
            raise UsageError(f"query parameter '{written_out(name[:40])}': '{written_out(text[:40])}' is not UTF-8", code="malformed")
    return {**scope, "query_string": urlencode(said).encode()}


def wants_text(request: Request) -> bool:
    """Whether the client asked for plain text."""
    return "text/plain" in request.headers.get("accept", "")


def sends_text(request: Request) -> bool:
    """Whether the body is plain text (else JSON); UsageError `unsupported-type` for anything else."""
    return _check_type(request, "application/json", "text/plain") == "text/plain"


def digest_of(request: Request) -> str:
    """The digest in `If-Match`; UsageError `digest-required` (428) without one, `malformed` if it is none."""
    header = request.headers.get("if-match")
    if header is None:
        raise UsageError(
            "the write has no If-Match header, which names the digest that it was made from",
            code="digest-required",
            hint="read first: the ETag is the digest",
        )
    found = _ETAG.fullmatch(header.strip())
    if found is None:
        raise UsageError(f"If-Match: {header[:80]!r} is no digest in double quotes", code="malformed")
    return found[1]


def flag(request: Request, name: str) -> bool:
    """A query parameter that is true or false; absent = false."""
    query = request.query_params
    return name in query and _truth(name, query[name])


def whole(request: Request, name: str, default: int, most: int, *, least: int = 1) -> int:
    """A whole-number query parameter from `least` to `most`."""
    text = request.query_params.get(name)
    if text is None:
        return default
    if not text.isascii() or not text.isdigit() or len(text) > len(str(most)) or not least <= int(text) <= most:
        raise UsageError(f"{name}: {text[:40]!r} is not a number from {least} to {most:,}", code="malformed")
    return int(text)


def check_query(request: Request, known: Collection[Query]) -> None:
    """UsageError `malformed` for a query that could mean something else than what would be done.

    That is a parameter which the operation does not know (a misspelt `dry_run` must not write), one that is said twice with two values,
    and a flag that is neither true nor false.
    """
    if not request.scope["query_string"]:
        return
    kinds = dict(known)
    said: dict[str, str] = {}
    for name, text in request.query_params.multi_items():
        if name not in kinds:
            expected = f"expected {' or '.join(kinds)}" if kinds else "this operation has none"
            raise UsageError(f"query parameter {name[:40]!r}: {expected}", code="malformed")
        if said.setdefault(name, text) != text:
            raise UsageError(f"{name}: said twice, {said[name][:40]!r} and {text[:40]!r}", code="malformed")
        if kinds[name] is ParameterKind.FLAG:
            _truth(name, text)


def _truth(name: str, text: str) -> bool:
    """What a flag's text says; without a value (`?dry_run`, `?dry_run=`) it is true."""
    said = truth(text) if text else True
    if said is None:
        raise UsageError(f"{name}: {text[:40]!r} is not true or false", code="malformed")
    return said


def _check_type(request: Request, *known: str) -> str:
    """The body's media type, one of `known`; without a header it counts as the first."""
    kind = request.headers.get("content-type", known[0]).partition(";")[0].strip().lower()
    if kind not in known:
        raise UsageError(f"content type {kind[:80]!r}: send {' or '.join(known)}", code="unsupported-type")
    return kind


def _too_large(most: int) -> UsageError:
    return UsageError(f"the request's body has more than {most:,} bytes", code="request-too-large")


_encoder = msgspec.json.Encoder()


def json_response(body: Any, headers: Mapping[str, str] | None = None) -> Response:
    """A 200 with a JSON body."""
    return Response(_encoder.encode(body), 200, headers, "application/json")


def etag(digest: str) -> dict[str, str]:
    """The header that carries a digest."""
    return {"etag": f'"{digest}"'}
