"""The API operation that lists the available configuration options, for building forms."""

from dataclasses import asdict
from functools import cache
from typing import Any

from starlette.requests import Request
from starlette.responses import Response

from agent.api.requests import json_response
from agent.api.routes import Operation
from agent.node import Node
from apply.options.lookup import STORAGE_TYPES, describe_options, input_field_for
from apply.options.option import Scope
from apply.options.tables import OPTION_TABLES


@cache
def options_json() -> dict[str, Any]:
    """Return the options of each entry type in group order, and the refused options with the reason for each."""
    options: dict[str, list[dict[str, Any]]] = {scope.value: [] for scope in OPTION_TABLES}
    refused: dict[str, dict[str, str]] = {scope.value: {} for scope in OPTION_TABLES}
    for row in describe_options():
        if row.refused:
            refused[row.scope][row.name] = row.refused
        else:
            options[row.scope].append(
                {
                    "name": row.name,
                    "group": row.group,
                    "values": row.type,
                    "form": asdict(input_field_for(OPTION_TABLES[Scope(row.scope)][row.name].type)),
                    "default": row.default,
                    "since": row.since,
                    "note": row.note,
                    "rendered": row.rendered,
                    "required": row.required,
                }
            )
    return {"storage_types": list(STORAGE_TYPES), "options": options, "refused": refused}


async def get_options(_: Node, __: Request) -> Response:
    return json_response(options_json())


OPERATIONS = (
    Operation("GET", "/v1/options", get_options, "The options of each kind of section, with their values, defaults and descriptions"),
)
