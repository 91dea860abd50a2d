"""`docs/situations.md`: what is said in each situation, as the judgement says it."""

from collections.abc import Iterator

from scripts.reference.markdown import cell
from scripts.reference.situations import SITUATIONS, Situation

_HEAD = """\
# What is said in which situation

One judgement decides whether somebody must act, why, and what they should do. `pathmesh status`, `matrix`, `lun ls`, `doctor`, the events,
the web page and the API all read it, so they say the same. What each code means is in [Codes](codes.md).

The examples have two nodes, `n1` and `n2`, and a LUN with the alias `pool`. The first state is that of the LUN (or of the storage, the
NVMe subsystem, or the configuration on the hosts), the second is the cluster's, `cluster_state` in `pathmesh status --json`.

| situation | state | cluster | what is said | what to do |
|--|--|--|--|--|
"""


def reference() -> str:
    """The whole document."""
    return _HEAD + "".join(f"{line}\n" for situation in SITUATIONS.values() for line in _lines(situation))


def _lines(situation: Situation) -> Iterator[str]:
    judged, state = situation.judged(), situation.row().state.value
    head = f"| {situation.title} | `{state}` | `{judged.state.value}` "
    if not judged.findings:
        yield f"{head}| nothing | nothing |"
    for found in judged.findings:
        yield f"{head}| {found.severity}: `{found.code}`: {cell(found.message)} | {cell(found.instructions()) or 'nothing'} |"
        head = "| | | "
