"""The counts of the objects that the checks have examined."""

from collections.abc import Collection, Iterable, Iterator

from agent.features.audit.checks.core.objects import unusable_luns
from agent.features.audit.checks.peers.compare import is_working
from agent.features.audit.model.check import Examined, NotChecked, Result
from agent.features.audit.model.evidence import AuditEvidence
from store.codes.maps import DETACHING


def examined(node: str, objects: int) -> Iterator[Examined]:
    """Yield the number of objects that a check has examined, unless the node has none."""
    if objects:
        yield Examined(node, objects)


def examined_luns(evidence: AuditEvidence, node: str, wwids: Iterable[str]) -> Iterator[Result]:
    """Count the LUNs. Those without a working path are not checked, and those that are being detached are left out."""
    luns = set(wwids)
    for doubt, members in unusable_luns(evidence, node):
        if affected := luns.intersection(members):
            yield NotChecked.of(node, doubt, sorted(affected))
            luns -= affected
    for situation, members in evidence.cells.maps(node).groups.items():
        if DETACHING in situation.fields.reasons:
            luns.difference_update(members)
    yield from examined(node, len(luns))


def examined_maps(evidence: AuditEvidence, node: str, unchecked: Collection[Collection[str]] = ()) -> Iterator[Examined]:
    """Count a node's maps that have a working path and are in none of the `unchecked` groups. An empty group stands for all maps."""
    if not all(unchecked):
        return
    excluded, count = set[str]().union(*unchecked), 0
    for situation, wwids in evidence.cells.maps(node).groups.items():
        if is_working(situation):
            count += len(wwids) - (len(excluded.intersection(wwids)) if excluded else 0)
    yield from examined(node, count)


def totals(node: str, objects: int, unknown: str) -> Iterator[Examined | NotChecked]:
    """Yield the number of examined objects, and the reason why the node may have more."""
    yield from examined(node, objects)
    if unknown:
        yield NotChecked(node, unknown)
