"""`docs/codes.md`: what nodes say, and what to do about it."""

from collections.abc import Iterator

from scripts.reference.markdown import cell
from store.codes.table import CHAPTERS

_HEAD = """\
# Codes

Every state that a node reports, and every code that it says why, with what to do about it. `pathmesh doctor` says the same for what is
wrong now. What a request is refused for is in [HTTP API](api.md#errors).

An **error** wants somebody to act: data or access is at risk, or a node does not do its work. With a **warning** it works, and somebody
should look. **Info** ends by itself, or is only worth knowing.

## States

What one node reports of one LUN, mild to severe:

| state | meaning |
|--|--|
| `absent` | not there, and not expected |
| `healthy` | all expected paths are usable |
| `unexpected` | a map that is not configured, or not on this node |
| `pending` | the node is still applying, or the paths are still settling |
| `unknown` | the node or its multipathd cannot be asked. The last known state stands beside it |
| `degraded` | it works, and something is wrong: see the reasons |
| `missing` | expected here, and there is no map |
| `failed` | no usable path, or what is behind its paths is not one disk |

What all nodes together make of a LUN: `unused`, `healthy`, `pending`, `unknown`, `degraded`, `partial` (down on some
nodes), `failed`. `unknown` never hides something worse, and never reads as healthy. A change for the better shows after two polls in a
row, one for the worse at once.

The cluster's state is the worst of its LUNs, storages and NVMe subsystems, and no better than what else wants somebody to act:
[Situations](situations.md) has examples.
"""


def reference() -> str:
    """The whole document."""
    return "\n".join((_HEAD, *_chapters()))


def _chapters() -> Iterator[str]:
    for chapter in CHAPTERS:
        yield f"## {chapter.title}\n"
        if chapter.about:
            yield f"{chapter.about}\n"
        yield "| code | severity | meaning | what to do |\n|--|--|--|--|"
        for code, entry in chapter.entries.items():
            yield f"| `{code}` | {entry.severity} | {cell(entry.words)} | {cell(entry.hint) or 'nothing'} |"
        yield ""
