"""Generator of `docs/reference/situations.md`, which shows the real diagnosis of each example situation."""

from collections.abc import Iterator

from scripts.reference.markdown import escape_cell
from scripts.reference.situations import SITUATIONS, Situation

_HEAD = """\
# Situations and their diagnoses

This page shows what Pathmesh reports in typical situations, and what you should do. `pathmesh status`, `matrix`, `lun ls`, `doctor`, the
events, the web page and the API all use the same diagnosis, so they always agree. See [Codes](codes.md) for the meaning of each code.

The examples use two nodes, `n1` and `n2`, and a LUN with the alias `pool`. The column *state* shows the state of the affected LUN, storage,
NVMe subsystem or host configuration. The column *cluster* shows the cluster's state, which is `cluster_state` in `pathmesh status --json`.

| situation | state | cluster | message | what to do |
|--|--|--|--|--|
"""


def reference() -> str:
    """Return the text of `docs/reference/situations.md`."""
    return _HEAD + "".join(f"{line}\n" for situation in SITUATIONS.values() for line in _lines(situation))


def _lines(situation: Situation) -> Iterator[str]:
    diagnosis, state = situation.diagnosis(), situation.row().state.value
    head = f"| {situation.title} | `{state}` | `{diagnosis.state.value}` "
    if not diagnosis.findings:
        yield f"{head}| nothing | nothing |"
    for finding in diagnosis.findings:
        yield (
            f"{head}| {finding.severity}: `{finding.code}`: {escape_cell(finding.message)} "
            f"| {escape_cell(finding.instructions()) or 'nothing'} |"
        )
        head = "| | | "
