"""Checks of the length and nesting of user-supplied text, which run before a parser sees it.

Each check takes linear time and raises InvalidText with the line at which the bound is exceeded. JSON needs no check of its nesting,
because its parsers soon raise RecursionError. `tomllib` does not recurse for dotted keys, and needs 1 GB for 32 kB of them.
"""

import re

from store.limits import limit
from store.text_decoding import BadLine, InvalidText

_STRING = r'"(?:[^"\\\n]|\\.)*+"?'
_TOML_TOKEN = re.compile(
    r'"""(?:[^"\\]|\\.|"(?!""))*+"{0,5}' + r"|'''(?:[^']|'(?!''))*+'{0,5}|" + _STRING + r"|'[^'\n]*+'?|#[^\n]*+|[\[\]{}.,=\n]", re.DOTALL
)


def check_length(data: bytes, max_bytes: int) -> None:
    """Refuse more than `max_bytes` bytes. The caller reads `max_bytes + 1` bytes, so that an endless file is refused too."""
    if len(data) > max_bytes:
        issue = BadLine(data.count(b"\n", 0, max_bytes) + 1, f"the file is longer than {max_bytes:,} bytes, or never ends")
        raise InvalidText([issue], hint="Check that this is the right file")


def check_toml_nesting(text: str) -> None:
    """Refuse TOML whose arrays, inline tables or dotted keys are nested too deeply."""
    max_depth = limit("nesting_depth")
    brackets = dots = 0
    for token in _TOML_TOKEN.finditer(text):
        match token[0]:
            case "[" | "{":
                brackets += 1
            case "]" | "}":
                brackets = max(brackets - 1, 0)
            case ".":
                dots += 1
            case "," | "=" | "\n":
                dots = 0
        if max(brackets, dots) > max_depth:
            issue = BadLine(text.count("\n", 0, token.start()) + 1, f"values are nested too deeply (more than {max_depth} levels)")
            raise InvalidText([issue], hint="Check for missing closing brackets")
