"""Generator of `docs/reference/situations.md`, which shows the real diagnosis of each example situation."""

from collections.abc import Iterator

from scripts.reference.markdown import escape_cell
from scripts.reference.situations import SITUATIONS, Situation

_HEAD = """\
# Situations and their diagnoses

A single diagnosis determines whether you must act, why, and what to do. `pathmesh status`, `matrix`, `lun ls`, `doctor`, the events,
the web page and the API all use it, so they always agree. See [Codes](codes.md) for the meaning of each code.

The examples have two nodes, `n1` and `n2`, and a LUN with the alias `pool`. The first state is that of the LUN (or of the storage, the
NVMe subsystem, or the configuration on the hosts), the second is the cluster's, `cluster_state` in `pathmesh status --json`.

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
