"""Invalid requests to every operation: the status, the problem document, and the absence of side effects."""

import json
import re
import socket
from typing import Any

import pytest
from starlette.requests import Request

from agent.api.app import OPERATIONS
from agent.api.errors import HTTP_STATUSES
from agent.api.requests import body_as
from agent.api.routes import Operation
from scripts.cluster.patience import patient
from store.codes.table import CODE_TABLE
from store.errors import UsageError
from store.limits import limit

WWID = "3624a9370e92ace0b12e941bf000cb4d5"


def problem(answer: Any, status: int, code: str) -> Any:
    """Check the format of a response's problem document and return it."""
    assert answer.status == status, answer
    assert answer.headers["content-type"] == "application/problem+json"
    body = answer.json
    assert {"type", "title", "status", "code", "detail", "hint"} <= body.keys()
    assert body["status"] == status and body["code"] == code, body
    assert body["detail"] and "\n" not in body["detail"] and "Traceback" not in body["detail"]
    return body


def address(operation: Operation) -> str:
    """Return a URL of the operation with a sample value for every path parameter."""
    path = operation.path
    for part, value in (("{wwid}", WWID), ("{id}", "san"), ("{name}", "n1"), ("{key:path}", "defaults"), ("{edit}", "00" * 16 + ":1")):
        path = path.replace(part, value)
    return path


def raw(node: Any, data: bytes) -> bytes:
    """Send raw bytes and return the raw response."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(patient(10))
        connection.connect(str(node.settings.api.socket))
        connection.sendall(data)
        connection.shutdown(socket.SHUT_WR)
        found = b""
        while chunk := connection.recv(65536):
            found += chunk
        return found


GUARDED = [o for o in OPERATIONS if o.digest]
WITH_BODY = [o for o in OPERATIONS if o.body is not None]
READS = [o for o in OPERATIONS if o.method == "GET"]


def operation_id(operation: Operation) -> str:
    return f"{operation.method} {operation.path}"


def test_unknown_addresses_and_methods(lone: Any) -> None:
    problem(lone.ask("GET", "/v1/nothing"), 404, "not-found")
    problem(lone.ask("GET", "/"), 404, "not-found")
    answer = lone.ask("DELETE", "/v1/status")
    problem(answer, 405, "method-not-allowed")
    assert set(answer.headers["allow"].split(", ")) == {"GET", "HEAD"}


@pytest.mark.parametrize("operation", GUARDED, ids=operation_id)
def test_a_write_requires_the_digest_it_is_based_on(api: Any, operation: Operation) -> None:
    before = api.digest()
    path = address(operation)
    problem(api.ask(operation.method, path, {}), 428, "digest-required")
    for header in ("abc", before[1:], before[:-1], before[1:-2], f'"{before[1:-2]}"', f'"{before[1:-1].upper()}"', "*", ""):
        problem(api.ask(operation.method, path, {}, {"if-match": header}), 400, "malformed")
    assert api.digest() == before


def test_the_digest_of_a_read_guards_a_write_without_quotes(api: Any) -> None:
    headers = {"if-match": api.get("/v1/config")["digest"]}
    assert api.ask("PATCH", "/v1/config/defaults", {"set": {"polling-interval": 7}}, headers).status == 200
    assert api.ask("PATCH", "/v1/config/defaults", {"set": {"polling-interval": 8}}, headers).status == 412


@pytest.mark.parametrize("operation", WITH_BODY, ids=operation_id)
@pytest.mark.parametrize(
    ("body", "told"),
    [
        (b'{"surprise": 1}', "surprise"),
        (b'{"a\\n\\u001b' + b"x" * 5000 + b'": 1}', "a??xxx"),
        (b"[]", "`array`"),
        (b"{", "truncated"),
        ("{}".encode("utf-16"), "byte 0"),
        ("{}".encode("utf-8-sig"), "byte 0"),
        (b'{"reason": "\\ud800"}', "invalid request body"),
        (b"\x00\x01", "byte 0"),
    ],
    ids=["unknown field", "long field", "not an object", "truncated", "UTF-16", "mark", "lone surrogate", "binary"],
)
def test_a_malformed_body_is_reported_with_its_location(api: Any, operation: Operation, body: bytes, told: str) -> None:
    before = api.digest()
    api.client.request(operation.method, address(operation), body, {"content-type": "application/json", "if-match": before})
    response = api.client.getresponse()
    found = json.loads(response.read())
    assert response.status == 400 and found["code"] == "malformed", found
    assert told in found["detail"] and len(found["detail"]) < 400, found
    assert found.get("parameters") == ({"unknown": "field"} if "unknown field" in found["detail"] else None)
    assert api.digest() == before


@pytest.mark.parametrize(
    ("method", "path", "body", "field"),
    [
        ("POST", "/v1/config/wwids", {"wwid": WWID, "options": {}, "alias": "x"}, "alias"),
        ("POST", "/v1/config/wwids", {"wwid": 5}, "wwid"),
        ("POST", "/v1/config/wwids", {"wwid": WWID, "options": {"alias": None}}, "options"),
        ("POST", "/v1/config/edits", {"changes": [{"key": "defaults", "sets": {}}]}, "sets"),
        ("POST", "/v1/config/edits", {"changes": [{"set": {}}]}, "key"),
        ("PUT", "/v1/config", {"sections": [{"type": "wwid", "id": WWID, "options": {"x": [1]}}]}, "sections"),
        ("POST", "/v1/config/wwids", {"wwid": WWID, "reason": "x" * 5000}, "reason"),
        ("POST", f"/v1/luns/{WWID}/accept", {"expires_seconds": 0}, "expires_seconds"),
        ("POST", "/v1/members/tokens", {"uses": "many"}, "uses"),
    ],
)
def test_a_wrong_field_is_named(api: Any, method: str, path: str, body: Any, field: str) -> None:
    found = problem(api.write(method, path, body), 400, "malformed")
    assert field in found["detail"], found


@pytest.mark.parametrize("operation", OPERATIONS, ids=operation_id)
def test_an_unknown_query_parameter_is_refused(api: Any, operation: Operation) -> None:
    before = api.digest()
    found = problem(api.ask(operation.method, f"{address(operation)}?dryrun=true", None, {"if-match": before}), 400, "malformed")
    assert "dryrun" in found["detail"]
    assert api.digest() == before


@pytest.mark.parametrize("operation", [o for o in OPERATIONS if o.body is not None or (o.text and o.method != "GET")], ids=operation_id)
def test_other_content_types_are_refused(api: Any, operation: Operation) -> None:
    for kind in ("application/x-www-form-urlencoded", "text/html", "application/yaml"):
        headers = {"content-type": kind, "if-match": api.digest()}
        api.client.request(operation.method, address(operation), b"a=b", headers)
        response = api.client.getresponse()
        assert response.status == 415 and json.loads(response.read())["code"] == "unsupported-type"


def test_json_is_not_accepted_as_overrides(api: Any) -> None:
    problem(api.write("PUT", "/v1/overrides", {"text": "x"}, of="/v1/overrides"), 415, "unsupported-type")


@pytest.mark.parametrize(("path", "most"), [("/v1/config", "document_request_bytes"), ("/v1/overrides", "document_request_bytes")])
def test_a_body_that_is_too_large_is_refused_declared_or_not(api: Any, path: str, most: str) -> None:
    digest = api.digest(path)
    size = limit(most) + 1
    head = f"PUT {path} HTTP/1.1\r\nHost: x\r\nContent-Type: text/plain\r\nIf-Match: {digest}\r\nConnection: close\r\n"
    declared = raw(api, f"{head}Content-Length: {size}\r\n\r\n".encode())
    assert declared.startswith(b"HTTP/1.1 413") and b"request-too-large" in declared
    api.client.request("PUT", path, iter([b"#" * 65536] * (size // 65536 + 1)), {"content-type": "text/plain", "if-match": digest})
    response = api.client.getresponse()
    assert response.status == 413 and json.loads(response.read())["code"] == "request-too-large"
    api.client.close()
    assert api.digest(path) == digest


def test_an_ordinary_body_has_a_smaller_limit(api: Any) -> None:
    body = {"set": {"comment": "x" * limit("request_bytes")}}
    problem(api.write("PATCH", "/v1/config/defaults", body), 413, "request-too-large")
    api.client.close()


def test_a_document_that_is_too_large_is_refused(api: Any) -> None:
    sections = [{"type": "wwid", "id": f"3624a9370e92ace0b12e941{n:010x}", "options": {}} for n in range(limit("wwid_sections") + 1)]
    answer = api.write("PUT", "/v1/config", {"sections": sections})
    assert answer.status in (413, 422) and "LUNs" in answer.json["detail"], answer
    assert api.get("/v1/config")["sections"] == []


def test_non_http_input_gets_a_response_and_is_disconnected(lone: Any) -> None:
    for data in (b"\x00\xff" * 100, b"GET\r\n\r\n", b"GET / HTTP/9.9\r\n\r\n", b"POST / HTTP/1.1\r\nContent-Length: -4\r\n\r\n"):
        assert raw(lone, data).startswith((b"HTTP/1.1 4", b"HTTP/1.1 505")), data
    assert lone.ask("GET", "/healthz").status == 200


@pytest.mark.parametrize(
    "operation",
    [
        o
        for o in READS
        if "{edit}" not in o.path
        and o.path
        not in (
            "/v1/luns/{wwid}",
            "/v1/luns/{wwid}/paths",
            "/v1/config/wwids/{wwid}",
            "/v1/config/storages/{id}",
            "/v1/guests/{guest}",
            "/v1/incidents/{id}",
            "/v1/problems/{id}",
            "/v1/rollout",
            "/v1/san/luns",
            "/v1/san/ok-to-stop",
            "/v1/storages/{id}/volumes",
            "/v1/tasks/{id}",
        )
    ],
    ids=operation_id,
)
def test_head_is_get_without_a_body(lone: Any, operation: Operation) -> None:
    path = address(operation)
    assert lone.ask("GET", path).status == 200
    answer = lone.ask("HEAD", path)
    assert answer.status == 200 and answer.body == b"" and int(answer.headers["content-length"]) > 0


@pytest.mark.parametrize(
    "start",
    [b"", b"GET /healthz HT", b"PUT /v1/overrides HTTP/1.1\r\nHost: x\r\nContent-Type: text/plain\r\nContent-Length: 100\r\n\r\nabc"],
    ids=["nothing", "half a head", "half a body"],
)
def test_a_client_that_never_finishes_its_request_is_disconnected(lone: Any, monkeypatch: pytest.MonkeyPatch, start: bytes) -> None:
    head = start.replace(b"\r\n\r\n", f"\r\nIf-Match: {lone.digest('/v1/overrides')}\r\n\r\n".encode())
    lone.client.close()
    with socket.socket(socket.AF_UNIX) as connection, monkeypatch.context() as patch:  # On a busy machine, other requests need longer.
        patch.setattr(lone.server.config, "timeout_keep_alive", 0.2)
        patch.setattr("agent.api.timeouts.HEAD_TIMEOUT_SECONDS", 0.2)
        connection.settimeout(patient(10))
        connection.connect(str(lone.settings.api.socket))
        connection.sendall(head)
        assert connection.recv(1) in (b"", b"H")
    assert lone.get("/v1/overrides")["text"] == ""


def test_a_later_request_head_times_out_too(lone: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(patient(10))
        connection.connect(str(lone.settings.api.socket))
        connection.sendall(b"HEAD /healthz HTTP/1.1\r\nHost: x\r\n\r\n")
        assert connection.recv(4096).endswith(b"\r\n\r\n")
        monkeypatch.setattr("agent.api.timeouts.HEAD_TIMEOUT_SECONDS", 0.05)
        connection.sendall(b"GET /healthz HT")
        assert connection.recv(1) == b""


def test_every_code_has_a_meaning() -> None:
    assert all(CODE_TABLE[code].description and status.value >= 400 for code, status in HTTP_STATUSES.items())


@pytest.mark.parametrize("reason", ["K%C3%B6ln%201%2B1", "K%C3%B6ln+1%2B1"])
def test_a_reason_in_the_url_is_decoded_correctly(api: Any, reason: str) -> None:
    answer = api.write("PUT", f"/v1/config?reason={reason}", "defaults: global\n\tcomment x\n")
    assert answer.status == 200, answer
    assert api.get(f"/v1/history/{answer.json['edit']}")["reason"] == "Köln 1+1"


def test_invalid_utf8_in_a_url_is_refused(api: Any) -> None:
    found = problem(api.ask("GET", "/v1/history?key=K%F6ln"), 400, "malformed")
    assert found["detail"] == "the query is not UTF-8: b'K\\xf6ln'"


@pytest.mark.anyio
@pytest.mark.parametrize(("body", "cause"), [(b"[" * 500_000, "nested too deeply"), (b'["K\xf6ln"]', "UTF-8")], ids=["deep", "Latin-1"])
async def test_deep_values_and_other_encodings_are_refused(body: bytes, cause: str) -> None:
    async def receive() -> dict[str, Any]:
        return {"type": "http.request", "body": body}

    with pytest.raises(UsageError, match=cause):
        await body_as(Request({"type": "http", "headers": []}, receive), list, max_bytes=500_000)


def test_every_parameter_has_a_length_limit(api: Any) -> None:
    too_long = "x" * (limit("parameter_chars") + 1)
    for operation in OPERATIONS:
        urls = {parameter.name: f"{address(operation)}?{parameter.name}={too_long}" for parameter in operation.query}
        for match in re.finditer(r"\{(\w+)[^}]*\}", operation.path):
            urls[match[1]] = operation.path.replace(match[0], too_long)
        for name, url in urls.items():
            refusal = problem(api.ask(operation.method, url), 400, "malformed")
            assert refusal["detail"] == f"{name}: 4,097 characters, expected at most 4,096", operation.path


def test_the_longest_reason_and_a_long_list_are_within_the_limit(api: Any) -> None:
    answer = api.write("PUT", f"/v1/config?reason={'%C3%B6' * 4096}", "defaults: global\n\tcomment x\n")
    assert api.get(f"/v1/history/{answer.json['edit']}")["reason"] == "ö" * 4096
    canaries = ",".join(f"{'n' * 60}{number}" for number in range(100))
    refusal = api.write("PUT", f"/v1/config?canary={canaries}", "defaults: global\n\tcomment y\n")
    assert refusal.json["code"] == "canary-unsuitable"


@pytest.mark.parametrize(
    ("path", "parameters"),
    [
        ("/v1/surprise", {"unknown": "route"}),
        ("/v1/status?surprise=1", {"unknown": "query"}),
        ("/v1/luns/surprise", {"unknown_lun": "surprise"}),
        ("/v1/nodes/surprise", None),
    ],
)
def test_an_error_names_what_is_unknown(api: Any, path: str, parameters: dict[str, str] | None) -> None:
    api.client.request("GET", path)
    assert json.loads(api.client.getresponse().read()).get("parameters") == parameters
