"""The LUNs whose failover facts a check can examine."""

from typing import NamedTuple

from agent.features.audit.checks.peers.compare import unchecked_maps, working_luns
from agent.features.audit.model import steps
from agent.features.audit.model.check import NotChecked
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.failover import FailoverFacts, FailoverGroup
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM


class CheckableGroup(NamedTuple):
    """The `luns` of a group that have a working path on the node."""

    node: str
    facts: FailoverFacts
    group: FailoverGroup
    luns: list[str]


def checkable_groups(evidence: AuditEvidence, *, with_native: bool = False) -> tuple[list[CheckableGroup], list[NotChecked]]:
    """Return the groups of the maps, and optionally of native NVMe, and the reasons why other LUNs cannot be checked."""
    checked, gaps = [], list(unchecked_maps(evidence, with_native=with_native))
    for node, facts in evidence.facts(FailoverFacts).items():
        unread = working_luns(evidence, node, MULTIPATH_MAP)
        if with_native and not facts.simulated:
            unread |= working_luns(evidence, node, NVME_SUBSYSTEM)
        for group in facts.groups:
            if luns := [name for name in group.luns if name in unread]:
                checked.append(CheckableGroup(node, facts, group, luns))
                unread.difference_update(luns)
        if unread and facts.maps_unknown:
            gaps.append(NotChecked(node, facts.maps_unknown, sorted(unread)))
        elif unread:
            gaps.append(NotChecked(node, "the node has not read the settings of the LUN yet", sorted(unread), settle=steps.WAIT))
    return checked, gaps
