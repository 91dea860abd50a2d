"""Generator of `docs/reference/codes.md`, the reference of states and problem codes."""

from collections.abc import Iterator

from agent.cli.explanations.details.table import CODE_DETAILS
from agent.cli.explanations.path_reasons import REASON_DETAILS, REASON_EVIDENCE
from agent.cli.explanations.terms import CELL_STATES
from agent.cluster.diagnosis.reasons.wording import NAMES
from scripts.reference.effects import effects_section
from scripts.reference.markdown import escape_cell
from store.codes.entry import CodeGroup
from store.codes.table import CONDITION_GROUPS, REJECTION_GROUPS, VALIDATION_GROUPS

_STATE_ROWS = "\n".join(f"| `{state}` | {meaning} |" for state, meaning in CELL_STATES.items())
_HEAD = f"""\
# States and problem codes

This page lists every state and problem code that a node reports, and what to do about it. To see the current problems, run
`pathmesh doctor`. To look up one code, run `pathmesh explain CODE`. To start from a symptom, see
[Troubleshooting](../troubleshooting/README.md).

Each code has a severity:

- **error**: you must act. Data or access is at risk, or a node is not working.
- **warning**: the system works, but you should investigate.
- **info**: the condition clears automatically, or is purely informational.

The codes for [rejected requests](#rejected-requests) and for [validation](#validation-errors) are at the end of the page. Their messages
include the details and what to do. A validation code is listed under its usual severity, which can differ in a specific case. For HTTP
status codes, see [HTTP API](api.md#errors).

## States

A LUN has one of these states on each node, from least to most severe:

| state | meaning |
|--|--|
{_STATE_ROWS}

The state of a LUN across all nodes is one of `unused`, `healthy`, `pending`, `unknown`, `degraded`, `partial` (unavailable on some
nodes) or `failed`. `unknown` never hides a worse state and never counts as healthy. An improvement is shown after two consecutive polls.
A deterioration is shown immediately.

The cluster's state is the worst state of its LUNs, storages and NVMe subsystems. Any other problem that needs action can lower it further.
See [Situations](situations.md) for examples.
"""
_REASONS_HEAD = """\
## Reasons of down paths

While a path is down, its node looks for the [reason](../how-to/problems.md#why-a-path-is-down) in the kernel's state. It sends nothing, and
reads no logs. The first row that matches applies. A reason chooses the problem's step, but triggers no action and no further alert, and
`san ok-to-stop` ignores it. If a code has the same name as a reason, `pathmesh explain` shows both.

| reason | on the screen | evidence |
|--|--|--|"""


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
        yield from _details(group)
    yield from _reasons()
    yield effects_section()
    for group in (*REJECTION_GROUPS, *VALIDATION_GROUPS):
        yield f"## {group.title}\n\n| code | meaning |\n|--|--|"
        yield from (f"| `{code}` | {escape_cell(entry.description)} |" for code, entry in group.entries.items())
        yield ""
        yield from _details(group)


def _reasons() -> Iterator[str]:
    yield _REASONS_HEAD
    for reason, evidence in REASON_EVIDENCE.items():
        yield f"| `{reason}` | {escape_cell(NAMES[reason])} | {escape_cell(evidence)} |"
    yield "\nThe exact conditions are:\n"
    for reason, details in REASON_DETAILS.items():
        yield f"- `{reason}`: {details}"
    yield ""


def _details(group: CodeGroup) -> Iterator[str]:
    if details := [f"- `{code}`: {CODE_DETAILS[code]}" for code in group.entries if code in CODE_DETAILS]:
        yield from ("The exact conditions are:\n", *details, "")
