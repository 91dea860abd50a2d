"""The OpenAPI document, which must be valid and list exactly the existing operations."""

import re
from typing import Any

from agent.api.app import OPERATIONS, make_app
from agent.api.routes import Access
from tests.agent.api.schema_check import openapi

METHODS = {"get", "put", "post", "delete", "patch", "head", "options", "trace"}


def references(value: Any) -> set[str]:
    if isinstance(value, dict):
        return {value["$ref"]} if isinstance(value.get("$ref"), str) else set().union(*map(references, value.values()), set())
    return set().union(*map(references, value), set()) if isinstance(value, list) else set()


def test_the_table_lists_no_operation_twice() -> None:
    assert len({(o.method, o.path) for o in OPERATIONS}) == len(OPERATIONS)


def test_the_served_document_matches_the_table(lone: Any) -> None:
    document = lone.get("/v1/openapi.json")
    assert document == openapi()
    listed = {(method.upper(), path) for path, item in document["paths"].items() for method in item}
    assert listed == {(o.method, o.path.replace(":path}", "}")) for o in OPERATIONS}


def test_every_route_of_the_application_is_in_the_table(lone: Any) -> None:
    for route in make_app(lone.node).routes:
        methods = {o.method for o in OPERATIONS if o.path in (route.path, route.path.replace("{wwid:any}", "{wwid}"))}
        assert route.methods - {"HEAD"} == methods


def test_the_document_is_valid_openapi() -> None:
    document = openapi()
    assert document["openapi"].startswith("3.1.")
    assert document["info"].keys() >= {"title", "version"}
    schemas = {f"#/components/schemas/{name}" for name in document["components"]["schemas"]}
    assert references(document) <= schemas
    for path, item in document["paths"].items():
        assert path.startswith("/") and item.keys() <= METHODS
        for operation in item.values():
            assert operation["summary"]
            assert "default" in operation["responses"] and all(r["description"] for r in operation["responses"].values())
            inside = [p["name"] for p in operation["parameters"] if p["in"] == "path"]
            assert inside == re.findall(r"{(\w+)}", path)
            assert all(p["required"] for p in operation["parameters"] if p["in"] == "path")
            assert all(p["in"] in ("path", "query", "header") and p["schema"]["type"] for p in operation["parameters"])
            assert len({(p["name"], p["in"]) for p in operation["parameters"]}) == len(operation["parameters"])


def test_guarded_operations_require_the_digest() -> None:
    for o in OPERATIONS:
        parameters = openapi()["paths"][o.path.replace(":path}", "}")][o.method.lower()]["parameters"]
        assert any(p["name"] == "If-Match" for p in parameters) is o.digest
        assert {p["name"] for p in parameters if p["in"] == "query"} == {p.name for p in o.query}


def test_reads_need_no_write_permission_and_changes_do() -> None:
    """There are exceptions in both directions.

    Checking a text changes nothing, and a link grants only its user's rights. Recordings and sessions expose data of other users.
    """
    reads, writes = {"/v1/overrides/check", "/v1/web/links"}, {"/v1/recording", "/v1/web/sessions"}
    reading = {o for o in OPERATIONS if (o.method == "GET" and o.path not in writes) or o.path in reads}
    assert {o for o in OPERATIONS if o.access is Access.READ} == reading


def test_a_guessed_request_for_health_gets_the_right_route(api: Any) -> None:
    for guess, route in {"/v1/health": "/v1/status", "/v1/status?node=n1": "/v1/nodes/", "/v1/matrix?lun=a": "/v1/luns/"}.items():
        assert f"GET {route}" in api.ask("GET", guess).json["hint"]
