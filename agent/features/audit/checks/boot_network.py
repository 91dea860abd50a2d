"""The check that the network interface of each iSCSI session comes up at boot.

`layer_results` adds the verdicts on the layers. The rules here judge the facts of agents that report no layers.
"""

from collections.abc import Iterator

from agent.features.audit.checks.boot_logins import service_warning
from agent.features.audit.checks.core.layer_results import NodeLayers
from agent.features.audit.checks.core.objects import SESSIONS
from agent.features.audit.checks.examined import examined
from agent.features.audit.model import steps
from agent.features.audit.model.check import Check, NotChecked, Result, Warn
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.boot_network import BootNetworkFacts
from apply.cells.audit.layers import Kind, LayerFacts
from apply.volumes.boot.network.interfaces_files import auto_cure
from store.codes.audit.boot import INTERFACE_NOT_STARTED
from store.codes.entry import Effect
from store.health.cells import AUDIT_FACTS

_NETWORK = frozenset({Kind.ROUTE, Kind.ADDRESS, Kind.INTERFACE})


def _interfaces(evidence: AuditEvidence) -> Iterator[Result]:
    for node in evidence.nodes:
        has_layers = evidence.cells.cell(node, AUDIT_FACTS, LayerFacts.SUBJECT) is not None
        layers, older = evidence.reading(node, LayerFacts), evidence.reading(node, BootNetworkFacts)
        if error := layers.error if has_layers else older.error:
            yield NotChecked(node, error)
        if layers.facts is not None:
            yield from examined(node, _sessions_on_network(NodeLayers(layers.facts)))
        elif older.facts is not None:
            yield from _of_older_agent(node, older.facts)


def _sessions_on_network(layers: NodeLayers) -> int:
    sessions = 0
    for position, group in enumerate(layers.groups):
        if group.kind in (Kind.SESSION, Kind.CONTROLLER) and any(layers.groups[lower].kind in _NETWORK for lower in layers.below(position)):
            sessions += max(group.count, 0)
    return sessions


def _of_older_agent(node: str, facts: BootNetworkFacts) -> Iterator[Result]:
    checked = [source for source in facts.addresses if not source.unknown]
    yield from (NotChecked(node, source.unknown, settle=steps.UPGRADE) for source in facts.addresses if source.unknown)
    yield from examined(node, sum(source.sessions for source in checked))
    if facts.service.stays_stopped and any(source.file for source in checked):
        yield service_warning(node, facts.service, ", which brings up the interfaces of the iSCSI sessions,")
    for source in checked:
        if not source.starts:
            problem = f"iSCSI sessions use {source.interface}, which {source.file} defines, but nothing brings it up at boot"
            yield Warn(node, problem, auto_cure(source.interface, source.file), key=source.interface, faults="not-started")


CHECKS = (
    Check(
        INTERFACE_NOT_STARTED,
        "The network interface of every iSCSI session and NVMe controller comes up at boot",
        "Die Netzwerkschnittstelle jeder iSCSI-Sitzung und jedes NVMe-Controllers wird beim Booten gestartet",
        "After a reboot, the sessions' paths are missing, and their logins delay all network mounts by minutes",
        _interfaces,
        objects=SESSIONS,
        failover=Effect.NONE,
        reboot=Effect.NEEDED,
    ),
)
