"""The check that every layer below the users of LUNs returns after a reboot. `layer_results` adds the layers themselves."""

from collections.abc import Iterator

from agent.features.audit.checks.removed_disks import removed_disk_gaps
from agent.features.audit.model.check import Check, NotChecked, Objects, Result
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.layers import LayerFacts
from store.codes.audit.boot import LAYER_NOT_PERSISTENT
from store.codes.entry import Effect


def _omitted_layers(evidence: AuditEvidence) -> Iterator[Result]:
    yield from removed_disk_gaps(evidence)
    for node, facts in evidence.facts(LayerFacts).items():
        if facts.unknown:
            yield NotChecked(node, facts.unknown, settle="Remove that cause, and repeat the audit")


CHECKS = (
    Check(
        LAYER_NOT_PERSISTENT,
        "The boot restores every other layer between the users of LUNs and the wire",
        "After a reboot, this part is missing or works differently, and so does everything that needs it",
        _omitted_layers,
        objects=Objects("layer"),
        failover=Effect.NONE,
        reboot=Effect.NEEDED,
        needs=(LayerFacts,),
    ),
)
