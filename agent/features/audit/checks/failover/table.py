"""The checks that failover will work, and in time."""

from collections.abc import Iterator

from agent.features.audit.check import Check, NotChecked, Note, Result
from agent.features.audit.evidence import AuditEvidence
from apply.cells.audit.boot import UNLIMITED, BootLunFacts
from store.codes.audit.boot import OUTAGE_TOLERANCE


def _outage_tolerance(evidence: AuditEvidence) -> Iterator[Result]:
    for node, group in ((node, group) for node, facts in evidence.facts(BootLunFacts).items() for group in facts.groups):
        if group.queue_seconds is None:
            yield NotChecked(node, "multipathd does not report the time while all paths are down", group.luns)
        elif group.queue_seconds == UNLIMITED:
            yield Note(node, "I/O is queued without a time limit after the last path has failed", group.luns)
        elif group.queue_seconds:
            yield Note(node, f"I/O is queued for {group.queue_seconds} s after the last path has failed", group.luns)
        else:
            yield Note(node, "I/O is not queued, and fails as soon as the last path has failed", group.luns)


CHECKS: tuple[Check, ...] = (
    Check(
        OUTAGE_TOLERANCE,
        "The time that each map survives a total outage is known",
        "Es ist bekannt, wie lange jede Map einen Totalausfall übersteht",
        "A longer outage causes I/O errors",
        _outage_tolerance,
        needs=(BootLunFacts,),
    ),
)
