"""A validator for the subset of JSON Schema that the API uses. Unlike the published schemas, it rejects undeclared fields."""

from collections.abc import Iterator
from functools import cache
from typing import Any

from agent.api.app import OPERATIONS
from agent.api.openapi import openapi_document

OPEN = {"Event", "ResourceCell", "NodePaths", "LastKnown"}
"""The types whose further fields depend on the kind of event or resource."""

_TYPES = {"object": [dict], "array": [list], "string": [str], "integer": [int], "number": [int, float], "boolean": [bool]}


@cache
def openapi() -> dict[str, Any]:
    return openapi_document(OPERATIONS)


class SchemaCheck:
    """A validator against the OpenAPI document. `seen` collects the names of the types of which it has met a valid value."""

    def __init__(self) -> None:
        self.seen: set[str] = set()

    def response(self, method: str, route: str, body: Any, status: int = 200) -> list[str]:
        key, media_type = ("200", "application/json") if status == 200 else ("default", "application/problem+json")
        schema = openapi()["paths"][route][method.lower()]["responses"][key]["content"][media_type]["schema"]
        return list(self.errors(body, schema, route))

    def errors(self, value: Any, schema: dict[str, Any], where: str) -> Iterator[str]:
        if "$ref" in schema:
            name = schema["$ref"].rpartition("/")[2]
            errors = list(self.errors(value, openapi()["components"]["schemas"][name], name))
            if not errors:
                self.seen.add(name)
            yield from errors
        elif "anyOf" in schema:
            options = [option for option in schema["anyOf"] if value is None or option != {"type": "null"}]
            yield from min((list(self.errors(value, option, where)) for option in options), key=len)
        elif "enum" in schema:
            if value not in schema["enum"]:
                yield f"{where}: {value!r} is not allowed"
        elif type(value) not in _TYPES.get(schema["type"], [type(None)]):
            yield f"{where}: expected {schema['type']}, found {type(value).__name__}"
        elif isinstance(value, list):
            for item in value:
                yield from self.errors(item, schema["items"], where)
        elif isinstance(value, dict):
            yield from self._field_errors(value, schema, where)

    def _field_errors(self, value: dict[str, Any], schema: dict[str, Any], where: str) -> Iterator[str]:
        yield from (f"{where}.{name}: missing" for name in schema.get("required", ()) if name not in value)
        if "hint" in value and "hint" in schema.get("properties", ()):
            if "steps" not in value:
                yield f"{where}.steps: missing beside the hint"
            elif (value["hint"] or "") != ". ".join(step["text"] for step in value["steps"]):
                yield f"{where}.steps: not those of the hint"
        for name, item in value.items():
            if field := schema.get("properties", {}).get(name) or schema.get("additionalProperties"):
                yield from self.errors(item, field, f"{where}.{name}")
            elif where not in OPEN:
                yield f"{where}.{name}: not declared in agent/responses"
