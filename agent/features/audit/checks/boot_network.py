"""The check that the network interface of each iSCSI session comes up at boot.

`layer_results` adds the verdicts on the layers. The rule here only counts the sessions.
"""

from collections.abc import Iterator

from agent.features.audit.checks.core.layer_results import NodeLayers
from agent.features.audit.checks.core.objects import SESSIONS
from agent.features.audit.checks.examined import examined
from agent.features.audit.model.check import Check, NotChecked, Result
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.layers import Kind, LayerFacts
from store.codes.audit.boot import INTERFACE_NOT_STARTED
from store.codes.entry import Effect

_NETWORK = frozenset({Kind.ROUTE, Kind.ADDRESS, Kind.INTERFACE})


def _interfaces(evidence: AuditEvidence) -> Iterator[Result]:
    for node in evidence.nodes:
        facts, error = evidence.reading(node, LayerFacts)
        if error:
            yield NotChecked(node, error)
        if facts is not None:
            yield from examined(node, _sessions_on_network(NodeLayers(facts)))


def _sessions_on_network(layers: NodeLayers) -> int:
    sessions = 0
    for position, group in enumerate(layers.groups):
        if group.kind in (Kind.SESSION, Kind.CONTROLLER) and any(layers.groups[lower].kind in _NETWORK for lower in layers.below(position)):
            sessions += max(group.count, 0)
    return sessions


CHECKS = (
    Check(
        INTERFACE_NOT_STARTED,
        "The network interface of every iSCSI session and NVMe controller comes up at boot",
        "After a reboot, the sessions' paths are missing, and their logins delay all network mounts by minutes",
        _interfaces,
        objects=SESSIONS,
        failover=Effect.NONE,
        reboot=Effect.NEEDED,
    ),
)
