"""Generator of `docs/reference/codes.md`, the reference of states and problem codes."""

from collections.abc import Iterator

from scripts.reference.markdown import escape_cell
from store.codes.table import CONDITION_GROUPS, REJECTION_GROUPS, VALIDATION_GROUPS

_HEAD = """\
# Codes

This page lists every state and problem code that a node reports, and what to do about it. `pathmesh doctor` shows the same information for
current problems. The codes of [rejected requests](#rejected-requests) and of [validation](#validation-errors) follow at the end. Their
messages include the details and what to do. A validation code is listed under its usual severity, which can differ in a specific case.
For HTTP statuses, see [HTTP API](api.md#errors).

An **error** requires action: data or access is at risk, or a node is not doing its work. A **warning** means that things work, but you
should investigate. **Info** marks a condition that clears automatically or is purely informational.

## States

The state of a LUN on one node, from least to most severe:

| state | meaning |
|--|--|
| `absent` | not there, and not expected |
| `healthy` | all expected paths are usable |
| `unexpected` | a map that is not configured, or not on this node |
| `pending` | the node is still applying, or the paths are still settling |
| `unknown` | the node or its multipathd cannot be queried. The last known state is also shown |
| `degraded` | it works, and something is wrong: see the reasons |
| `missing` | expected here, and there is no map |
| `failed` | no usable path, or what is behind its paths is not one disk |

The state of a LUN across all nodes is one of `unused`, `healthy`, `pending`, `unknown`, `degraded`, `partial` (down on some
nodes) or `failed`. `unknown` never hides a worse state and never counts as healthy. An improvement is shown after two consecutive polls.
A deterioration is shown immediately.

The cluster's state is the worst state of its LUNs, storages and NVMe subsystems. Any other problem that needs action can lower it further.
[Situations](situations.md) has examples.
"""


def reference() -> str:
    """Return the text of `docs/reference/codes.md`."""
    return "\n".join((_HEAD, *_groups()))


def _groups() -> Iterator[str]:
    for group in CONDITION_GROUPS:
        yield f"## {group.title}\n"
        if group.about:
            yield f"{group.about}\n"
        yield "| code | severity | meaning | what to do |\n|--|--|--|--|"
        for code, entry in group.entries.items():
            yield f"| `{code}` | {entry.severity} | {escape_cell(entry.description)} | {escape_cell(entry.hint) or 'nothing'} |"
        yield ""
    for group in (*REJECTION_GROUPS, *VALIDATION_GROUPS):
        yield f"## {group.title}\n\n| code | meaning |\n|--|--|"
        yield from (f"| `{code}` | {escape_cell(entry.description)} |" for code, entry in group.entries.items())
        yield ""
