"""Generation of the OpenAPI document and of JSON Schemas, from the operations and the types of their bodies and responses."""

import re
from collections.abc import Iterable, Sequence
from types import UnionType
from typing import Any, Union, get_args, get_origin, get_type_hints

import msgspec

from agent import __version__
from agent.api.descriptions import describe_fields
from agent.api.requests import JsonResponse
from agent.api.routes import Operation, QueryParam
from agent.responses.dump import DumpJson
from agent.responses.storages import StorageJson
from agent.responses.writes import ErrorJson

_COMPONENTS = "#/components/schemas/"


def response_types(operation: Operation) -> list[type]:
    """Return the types of JSON document that an operation may return, from its handler's annotation."""
    documents: list[type] = []
    for response in _alternatives(get_type_hints(operation.handler)["return"]):
        if get_origin(response) is JsonResponse:
            documents += _alternatives(get_args(response)[0])
    return documents


def _alternatives(annotation: Any) -> tuple[Any, ...]:
    return get_args(annotation) if get_origin(annotation) in (Union, UnionType) else (annotation,)


def schema_name(kind: type) -> str:
    """Return the name under which a type is published."""
    return kind.__name__.removesuffix("Json")


def schema_definitions(kinds: Iterable[type], prefix: str) -> dict[str, Any]:
    """Return the schemas of these types and of all types in them, by published name. References begin with `prefix`."""
    _, schemas = msgspec.json.schema_components(list(kinds), ref_template=prefix + "{name}")
    # msgspec cannot rename a type, and writes its name into keys, titles and references.
    renamed: dict[str, Any] = msgspec.json.decode(re.sub(rb'\BJson"', b'"', msgspec.json.encode(schemas)))
    assert len(renamed) == len(schemas), "two types have the same published name"
    describe_fields(renamed)
    return renamed


def openapi_document(operations: Sequence[Operation]) -> dict[str, Any]:
    """Return the OpenAPI 3.1 document. This reads a file."""
    bodies = [o.body for o in operations if o.body is not None]
    responses = [kind for operation in operations for kind in response_types(operation)]
    components = schema_definitions([*bodies, *responses, ErrorJson], _COMPONENTS)
    del components[schema_name(DumpJson)]["required"]  # the client selects the sections
    # Generators name an unnamed type after its parent and its title or field. Without a title, this would be a second `StorageStatus`.
    components[schema_name(StorageJson)]["properties"]["status"]["title"] = "StatusByNode"
    paths: dict[str, dict[str, Any]] = {}
    for operation in operations:
        path = operation.path.replace(":path}", "}")
        paths.setdefault(path, {})[operation.method.lower()] = _describe_operation(operation, path)
    return {
        "openapi": "3.1.0",
        "info": {"title": "Pathmesh", "version": __version__, "description": "The local API of one node, on its unix socket."},
        "paths": paths,
        "components": {"schemas": components},
    }


def _describe_operation(operation: Operation, path: str) -> dict[str, Any]:
    names = [part[1:-1] for part in path.split("/") if part.startswith("{")]
    parameters: list[dict[str, Any]] = [{"name": n, "in": "path", "required": True, "schema": {"type": "string"}} for n in names]
    if operation.digest:
        text = "The `digest` or the `ETag` of the read on which the change is based. If it is out of date, the status is 412."
        parameters.append({"name": "If-Match", "in": "header", "required": True, "description": text, "schema": {"type": "string"}})
    parameters += map(_describe_query_parameter, operation.query)
    description: dict[str, Any] = {
        "summary": operation.summary,
        "parameters": parameters,
        "responses": {
            "200": _describe_success(operation),
            "default": {
                "description": "An error, as a problem document",
                "content": {"application/problem+json": {"schema": _reference(ErrorJson)}},
            },
        },
    }
    content: dict[str, Any] = {}
    if operation.body is not None:
        content["application/json"] = {"schema": _reference(operation.body)}
    if operation.text and operation.method != "GET":
        content["text/plain"] = {"schema": {"type": "string"}}
    if content:
        description["requestBody"] = {"content": content}
    if operation.body is not None and any(field.required for field in msgspec.structs.fields(operation.body)):
        description["requestBody"]["required"] = True
    return description


def _describe_query_parameter(parameter: QueryParam) -> dict[str, Any]:
    return {"name": parameter.name, "in": "query", "required": parameter.required, "schema": {"type": parameter.kind.schema_type}}


def _describe_success(operation: Operation) -> dict[str, Any]:
    references = [_reference(kind) for kind in response_types(operation)]
    if not references:
        return {"description": "Success"}
    content: dict[str, Any] = {"application/json": {"schema": references[0] if len(references) == 1 else {"anyOf": references}}}
    if operation.text and operation.method == "GET":
        content["text/plain"] = {"schema": {"type": "string"}}
    return {"description": "Success", "content": content}


def _reference(kind: type) -> dict[str, str]:
    return {"$ref": _COMPONENTS + schema_name(kind)}
