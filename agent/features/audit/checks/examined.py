"""The counts of the objects that the checks of a reboot have judged."""

from collections.abc import Iterable, Iterator

from agent.features.audit.check import Examined, NotChecked, Result
from agent.features.audit.evidence import AuditEvidence


def examined(node: str, objects: int) -> Iterator[Examined]:
    """Yield the number of objects that a check has judged, unless the node has none."""
    if objects:
        yield Examined(node, objects)


def examined_luns(evidence: AuditEvidence, node: str, wwids: Iterable[str]) -> Iterator[Result]:
    """Count the LUNs. Those whose maps have no working path are not checked."""
    luns, dead = set(wwids), set[str]()
    for situation, members in evidence.cells.maps(node).groups.items():
        has_map = situation.fields.state not in ("missing", "unknown")
        if has_map and not situation.detail.paths["usable"]:
            dead |= luns.intersection(members)
    if dead:
        yield NotChecked(node, "the LUN has no working path", sorted(dead))
    yield from examined(node, len(luns - dead))
