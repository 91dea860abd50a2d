"""The one catalogue of German texts, which serves the web page and the fields of the API that end in `_de`."""

import json
from pathlib import Path
from typing import Any

CATALOGUE = Path(__file__).parents[1] / "web/static/strings/de.json"


def german_texts(*prefixes: str) -> dict[str, Any]:
    """Return the texts whose keys start with a prefix, or all texts. Call it at import or at the start, because it reads a file.

    A text that depends on a number is an object with the forms `one` and `other`.
    """
    return {key: text for key, text in json.loads(CATALOGUE.read_bytes()).items() if key.startswith(prefixes or "")}
