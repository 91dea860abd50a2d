"""Generator of the JSON Schema of `pathmesh dump`, from the types of the API's responses."""

import json

from agent.api.openapi import schema_definitions, schema_name
from agent.responses.dump import DumpJson

_DEFINITIONS = "#/$defs/"


def reference() -> str:
    """Return the text of `docs/reference/dump.schema.json`."""
    schema = {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "$ref": _DEFINITIONS + schema_name(DumpJson),
        "$defs": schema_definitions([DumpJson], _DEFINITIONS),
    }
    return json.dumps(schema, indent=1) + "\n"
