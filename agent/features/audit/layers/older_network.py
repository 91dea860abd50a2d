"""The network's layers in the form that agents without layers read, so that they can still audit this node."""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from msgspec.structs import replace

from agent.features.audit.layers.model import Layer
from apply.cells.audit.boot import Service
from apply.cells.audit.boot_network import BootNetworkFacts, SourceAddress
from apply.cells.audit.layers import DOES_NOT_RETURN, RETURNS, Kind
from apply.multipathd.topology import sanitize


@dataclass(frozen=True, eq=False)
class InterfaceLayer(Layer):
    """An interface, with the facts behind the two warnings that those agents have."""

    service: Service | None = None
    unmarked_in: str = ""
    """The file that defines the interface without starting it."""


def boot_network_facts(sessions: Iterable[Sequence[Layer]]) -> BootNetworkFacts:
    """Return the facts, given the layers directly below each session. A fault without a warning of its own becomes a doubt."""
    sources, stopped = Counter[SourceAddress](), Service()
    for layers in filter(None, sessions):
        faults = [layer for layer in _with_lower_layers(layers) if layer.verdict.result != RETURNS]
        interfaces = [layer for layer in _with_lower_layers(layers) if isinstance(layer, InterfaceLayer)]
        unmarked = next((layer for layer in interfaces if layer.unmarked_in and layer.verdict.result == DOES_NOT_RETURN), None)
        service = next((layer.service for layer in interfaces if layer.service and layer.service.stays_stopped), None)
        if unmarked is not None:
            source = SourceAddress(interface=sanitize(unmarked.name), file=sanitize(unmarked.unmarked_in))
        elif service is not None:
            # They report the service only for an address that has a file.
            source, stopped = SourceAddress(file=service.unit, starts=True), service
        elif faults:
            noun = "" if faults[0].kind is Kind.SERVICE else f"{faults[0].kind} "
            source = SourceAddress(unknown=sanitize(f"{noun}{faults[0].name}: {faults[0].verdict.evidence}"))
        else:
            source = SourceAddress(starts=True)
        sources[source] += 1
    return BootNetworkFacts([replace(source, sessions=count) for source, count in sources.items()], stopped)


def _with_lower_layers(layers: Sequence[Layer]) -> Iterator[Layer]:
    for layer in layers:
        yield layer
        yield from _with_lower_layers(layer.below)
