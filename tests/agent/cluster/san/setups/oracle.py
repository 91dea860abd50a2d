"""The true answer to "can these parts be stopped?". It reads only the data of the wiring, and shares no code with Pathmesh.

A stop is safe if every LUN on every node keeps a path that works now and is not interrupted, and every user of a single path keeps
that path. A port that has to move is interrupted. To stop a virtual port means to stop the physical port that carries it.
"""

from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from agent.demo.setups.wiring import Port, Wiring


class Need(NamedTuple):
    """A map or a user of a path device, with the host port and the array port of each path that can serve it."""

    name: str
    paths: Sequence[tuple[Port, Port]]
    in_use: bool


def losses(wiring: Wiring, needs: Sequence[Need], down: Collection[str], stopped: Collection[str]) -> Iterator[str]:
    """Yield the names of the needs that are not met after the stop. `down` has the faults, in the notation of `scripts/san`."""
    carriers = {port.physical for port in (*wiring.host_ports, *wiring.array_ports) if port.name in stopped and port.physical}
    # A port that has moved is stopped at the place where it is now.
    carriers |= {port.moves_to for port in wiring.array_ports if port.name in stopped and port.moves_to and port.owner in down}
    afterwards = {*down, *stopped, *carriers}
    for need in needs:
        routes = [_route(wiring, host, target, down) for host, target in need.paths]
        matters = need.in_use or any(_works(wiring, route, down) for route in routes)
        if matters and not any(_works(wiring, route, afterwards) for route in routes):
            yield need.name


def _route(wiring: Wiring, host: Port, target: Port, down: Collection[str]) -> set[str]:
    """Return the names of everything that a path passes through now."""
    place = target
    if target.moves_to and target.owner in down:
        (place,) = [port for port in wiring.array_ports if port.name == target.moves_to]
    return {host.owner, host.name, host.physical, host.fabric, target.name, place.name, place.physical, place.owner}


def _works(wiring: Wiring, route: set[str], down: Collection[str]) -> bool:
    for array, controllers in wiring.arrays.items():
        has_stopped = array in down or sum(controller in down for controller in controllers) > 1
        if has_stopped and route.intersection(controllers):
            return False
    return not any(route.issuperset(fault.split("+")) for fault in down)
