"""The former IDs of host ports (`HostPort.former_ids`), which stored labels and maintenance may still use.

The stored keys are never rewritten, so they remain valid after a downgrade.
"""

from collections.abc import Iterable, Mapping

from agent.cluster.san.labels import PortLabel
from agent.cluster.san.parts import host_port_id
from agent.cluster.san.paths import SanNode
from agent.cluster.san.ports import names_port
from apply.cells.ports import PortFacts


def with_inherited_labels(labels: Mapping[str, PortLabel], reports: Iterable[PortFacts]) -> dict[str, PortLabel]:
    """Return the labels, where each label that a port lacks is taken from its former IDs."""
    result = dict(labels)
    for facts in reports:
        for port in facts.host_ports:
            for former in sorted(labels.keys() & port.former_ids):
                pairs = zip(result.get(port.id, PortLabel()), labels[former], strict=True)
                result[port.id] = PortLabel(*(own or inherited for own, inherited in pairs))
    return result


def formerly_named(text: str, nodes: Iterable[SanNode], labels: Mapping[str, PortLabel]) -> set[str]:
    """Return the part IDs of the host ports that had this part ID, address or name."""
    part_ids = set()
    for node in nodes:
        name = text.removeprefix(f"{node.name}/")
        for port in node.ports.host_ports:
            for former in port.former_ids:
                label = labels.get(former, PortLabel()).name
                if names_port(name, former) or (label and name == label):
                    part_ids.add(host_port_id(node.name, port.id))
    return part_ids
