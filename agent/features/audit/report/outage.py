"""The shortest total outage that a SAN LUN in use survives. A LUN whose use is unknown counts as used."""

from collections.abc import Callable, Iterable, Iterator, Sequence

from agent.cluster.san.paths import InUse
from agent.features.audit.acceptances.covers import Place
from agent.features.audit.checks.core.results import fold
from agent.features.audit.checks.failover.one_path import Exemptions
from agent.features.audit.checks.failover.times import OutageTime, outage_times
from agent.features.audit.model.evidence import AuditEvidence
from agent.responses.audit import AuditOutageJson, AuditPlaceJson
from apply.cells.audit.boot import UNLIMITED


def outage_json(evidence: AuditEvidence, describe: Callable[[Sequence[Place]], AuditPlaceJson]) -> AuditOutageJson:
    """Return the times of the checked nodes."""

    def place(times: Iterable[tuple[str, Iterable[str]]]) -> AuditPlaceJson | None:
        places = fold(("", node, luns) for node, members in times if (luns := list(members)))
        return describe(places[""]) if places else None

    used = dict(_used_luns(evidence))
    unknown = {node: set(luns) for node, luns in used.items()}
    known: list[OutageTime] = []
    for item in outage_times(evidence):
        if luns := used.get(item.node, set()).intersection(item.luns):
            known.append(item._replace(luns=luns))
            unknown[item.node] -= luns
    seconds = min((item.seconds for item in known if item.seconds != UNLIMITED), default=UNLIMITED)
    return {
        "seconds": None if seconds == UNLIMITED else seconds,
        "shortest": place((item.node, item.luns) for item in known if item.seconds == seconds),
        "is_uniform": all(item.seconds == seconds for item in known),
        "not_queued": place((item.node, item.luns) for item in known if not item.is_queued),
        "unknown": place(unknown.items()),
    }


def _used_luns(evidence: AuditEvidence) -> Iterator[tuple[str, set[str]]]:
    exemptions = Exemptions(evidence)
    for node in evidence.san_nodes:
        luns: set[str] = set()
        for group in node.groups:
            if group.pattern.in_use is not InUse.NO:
                luns.update(exemptions.on_san(node, group) if len(group.pattern.paths) == 1 else group.luns)
        yield node.name, {node.subsystems.get(lun, lun) for lun in luns}
