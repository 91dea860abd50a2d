"""The API operation that lists the available configuration options, for building forms."""

from functools import cache

from starlette.requests import Request

from agent.api.requests import JsonResponse, json_response
from agent.api.routes import Operation
from agent.node import Node
from agent.responses.config import InputFieldJson, OptionJson, OptionsJson
from apply.options.lookup import STORAGE_TYPES, InputField, describe_options, input_field_for
from apply.options.option import Scope
from apply.options.tables import OPTION_TABLES


@cache
def options_json() -> OptionsJson:
    """Return the options of each entry type in group order, and the refused options with the reason for each."""
    options: dict[str, list[OptionJson]] = {scope.value: [] for scope in OPTION_TABLES}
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
                    "form": _form_json(input_field_for(OPTION_TABLES[Scope(row.scope)][row.name].type)),
                    "default": row.default,
                    "since": row.since,
                    "note": row.note,
                    "rendered": row.rendered,
                    "required": row.required,
                }
            )
    return {"storage_types": list(STORAGE_TYPES), "options": options, "refused": refused}


def _form_json(field: InputField) -> InputFieldJson:
    return {
        "control": field.control,
        "words": field.words,
        "low": field.low,
        "high": field.high,
        "unit": field.unit,
        "longest": field.longest,
    }


async def get_options(_: Node, __: Request) -> JsonResponse[OptionsJson]:
    return json_response(options_json())


OPERATIONS = (
    Operation("GET", "/v1/options", get_options, "The options of each kind of section, with their values, defaults and descriptions"),
)
