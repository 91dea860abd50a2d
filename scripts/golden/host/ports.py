"""The cell and the record in which a node describes its ports, and the stored labels of a port."""

from collections.abc import Iterator

import msgspec

from agent.cluster.san.labels import CONFIRMED_PREFIX, LABEL_PREFIX, PortLabel, confirmation_id, independence_id
from apply.cells.ports import ArrayPort, Cabling, HostPort, LocalLun, PortFacts
from apply.health.ports import encode_ports, ports_cell

FACTS = PortFacts(
    (
        HostPort("fc:2100000e1e000101", "0000:3b:00", "up", "100000051e000001"),
        HostPort("iscsi:10.0.1.11", "0000:5e:00", "down", interface="bond0.20", nics=("ens1f0", "ens1f1")),
    ),
    (
        ArrayPort("fc:524a937000bb0211", "PURE", "FlashArray", "524a937000bb0211", (1,)),
        ArrayPort("nvme:10.0.2.1:4420", via="nvme:10.0.2.11"),
    ),
)
DEPENDENT_PORTS = PortFacts(
    (
        HostPort("fc:2100000e1e000102", "0000:3b:00", physical="fc:2100000e1e000101"),
        HostPort("sas:0000:ae:00.0", "0000:af:00", former_ids=("sas:0000:af:00.0",)),
    ),
    local_luns=(LocalLun("36d0946606ebd5c002a000000000000aa", "0000:18:00", internal=True),),
)
CABLED_PORTS = PortFacts(FACTS.host_ports[1:], cabling=(Cabling("iscsi:10.0.1.11", ("ens1f0",), "ens1f0", ("ens1f1",)),))
LABEL = PortLabel("ctrl-B/1", "ctrl-B", "blue")


def port_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each file."""
    yield "ports.cell", msgspec.msgpack.encode(ports_cell(FACTS, 0.0))
    yield "dependent-ports.cell", msgspec.msgpack.encode(ports_cell(DEPENDENT_PORTS, 0.0))
    yield "cabled-ports.cell", msgspec.msgpack.encode(ports_cell(CABLED_PORTS, 0.0))
    yield "ports.record", encode_ports(FACTS)
    yield "labels.json", msgspec.json.encode({LABEL_PREFIX + FACTS.array_ports[0].id: LABEL.options()})
    yield "arrays.json", msgspec.json.encode(_array_statements())


def _array_statements() -> dict[str, dict[str, str] | None]:
    """Return the name of an array, confirmed labels of the controllers C0 and C1, and the independence of C0 and C2."""
    ports = [[f"iscsi:10.0.{net}.{100 + controller}:3260" for net in (1, 2)] for controller in range(3)]
    labels = [f"{port} C{controller}" for controller in (0, 1) for port in ports[controller]]
    return {
        LABEL_PREFIX + ports[0][0]: PortLabel(controller="C0", array="main").options(),
        CONFIRMED_PREFIX + confirmation_id("labels", labels): {"message": "one port group, two controllers", "reason": "checked"},
        CONFIRMED_PREFIX + independence_id(ports[0], ports[2]): {"message": "C0 and C2 are independent", "reason": "checked"},
    }
