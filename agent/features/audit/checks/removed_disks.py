"""The gap that keeps both answers from a yes while a used volume has lost its disk.

It is no warning, because the disk may have been local. Only an agent that has seen the disk knows which LUN it was.
"""

from collections.abc import Iterator

from agent.features.audit.model.check import NotChecked
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.failover import FailoverFacts

_RESTART_VOLUMES = "Restore the disk, stop the users of these volumes, and deactivate and activate them"


def removed_disk_gaps(evidence: AuditEvidence) -> Iterator[NotChecked]:
    """Yield one gap for each node that reports such volumes."""
    for node, facts in evidence.facts(FailoverFacts).items():
        if facts.on_removed_disks:
            yield NotChecked(node, f"the kernel has removed a disk below {facts.on_removed_disks}", settle=_RESTART_VOLUMES)
