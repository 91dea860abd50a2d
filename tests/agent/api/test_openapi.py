"""The OpenAPI document as a generator of clients and their users read it."""

import json
import re
import tomllib
from collections import Counter
from collections.abc import Iterator
from typing import Any

from agent.api.app import OPERATIONS
from agent.api.descriptions import DESCRIPTIONS_FILE
from store.health.matrix import RollUp
from tests.agent.api.schema_check import openapi

DESCRIBED_ROUTES = re.compile(r"/v1/(status(?!/headlines)|problems|matrix|config|overrides|conflicts|members)")
"""The headlines serve only the web page."""


def schemas() -> dict[str, Any]:
    return openapi()["components"]["schemas"]


def add_referenced(schema: Any, names: set[str]) -> None:
    for name in re.findall(r"#/components/schemas/(\w+)", json.dumps(schema)):
        if name not in names:
            names.add(name)
            add_referenced(schemas()[name], names)


def described_fields() -> dict[str, Any]:
    names: set[str] = set()
    for path, item in openapi()["paths"].items():
        if DESCRIBED_ROUTES.match(path) and "get" in item:
            add_referenced(item["get"]["responses"]["200"], names)
    return {f"{name}.{field}": schema for name in (*names, "Dump") for field, schema in schemas()[name]["properties"].items()}


def derived_names(parent: str, field: str, schema: dict[str, Any]) -> Iterator[str]:
    """Yield the class names that openapi-python-client derives for a schema and the unnamed types in it, in lower case."""
    name = (parent + schema.get("title", field)).replace("_", "").lower()
    if schema.get("type") == "object" or "enum" in schema:
        yield name
    for child, child_schema in schema.get("properties", {}).items():
        yield from derived_names(name, child, child_schema)
    if isinstance(schema.get("additionalProperties"), dict):
        yield from derived_names(name, "additional_property", schema["additionalProperties"])
    if isinstance(schema.get("items"), dict):
        yield from derived_names(parent, f"{field}_item", schema["items"])
    for index, alternative in enumerate(schema.get("anyOf", ())):
        yield from derived_names(parent, f"{field}_type_{index}", alternative)


def test_no_derived_names_collide() -> None:
    counts = Counter(derived for name, schema in schemas().items() for derived in derived_names("", name, schema))
    assert [name for name, count in counts.items() if count > 1] == []


def test_every_field_of_the_main_responses_is_described() -> None:
    fields = described_fields()
    assert "PathCounts.usable" in fields
    assert [name for name, schema in fields.items() if not schema.get("description")] == [], f"add these to {DESCRIPTIONS_FILE}"
    for name, schema in fields.items():
        assert "$" not in schema["description"], name
        if name.endswith(("_seconds", "_bytes")):
            assert name.rpartition("_")[2] in schema["description"], name


def test_no_description_is_unused_or_replaces_another() -> None:
    described = set()
    for names, texts in tomllib.loads(DESCRIPTIONS_FILE.read_text()).items():
        for field in texts:
            places = {(name, field) for name in names.split() if field in schemas()[name]["properties"]}
            assert places and places.isdisjoint(described), (names, field)
            described |= places


def test_states_list_their_known_values_and_stay_open() -> None:
    fields = described_fields()
    assert all(f"`{state.value}`" in fields["Status.cluster_state"]["description"] for state in RollUp)
    for name, schema in fields.items():
        if name.endswith(("state", ".severity", ".role", ".kind", ".verdict")):
            assert re.search(r"(Known values:|such as( a)?) `[\w-]+[`.]", schema["description"]), name
    # Generators have already derived classes from these two.
    assert {name for name, schema in fields.items() if '"enum"' in json.dumps(schema)} == {"Dump.schema", "AffectedGuest.harm"}


def test_a_read_is_refused_without_a_query_only_if_a_parameter_is_required(api: Any) -> None:
    for operation in OPERATIONS:
        if operation.method != "GET" or not operation.query:
            continue
        parameters = openapi()["paths"][operation.path]["get"]["parameters"]
        required = [parameter["name"] for parameter in parameters if parameter["in"] == "query" and parameter.get("required")]
        path = re.sub(r"{\w+}", "n1", operation.path)
        query = "?refresh=false" if path == "/v1/audit" else ""  # this node never polls its host, so a refresh would time out
        assert api.ask("GET", path + query).status in ((400,) if required else (200, 404)), path
        if required:
            assert api.ask("GET", f"{path}?{'&'.join(f'{name}=1' for name in required)}").status != 400, path


def test_a_body_is_required_if_one_of_its_fields_is() -> None:
    paths = openapi()["paths"]
    assert paths["/v1/config/wwids"]["post"]["requestBody"]["required"]
    assert "required" not in paths["/v1/members/tokens"]["post"]["requestBody"]
