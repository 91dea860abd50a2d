"""Whether an array port is proven to be independent of another array port, a controller or an array."""

from collections.abc import Collection

from agent.cluster.san.arrays.controllers import LABEL
from agent.cluster.san.caveats import Caveat, caveat
from agent.cluster.san.checks.dependence import array_address, needs_label, needs_statement
from agent.cluster.san.graph import San
from agent.cluster.san.labels import same_name
from agent.cluster.san.parts import Part, PartKind
from apply.host.identity.transports import Medium, medium_of, transport_of
from store.replica.feature_level import ARRAYS_LEVEL


def array_doubt(san: San, port: str, part: Part) -> Caveat | None:
    """Return why the array port may depend on a part of an array, or None if it is proven not to."""
    own_ports = sorted(part.array_ports)
    if array_address(port) in map(array_address, own_ports):
        why = "array port {port} shares its address with {part}"
        return caveat("shared-port", why, "Add a path to another address", port=san.port_name(port), part=part.title)
    if part.kind is PartKind.ARRAY_PORT:
        return _virtual_port_doubt(san, port, part)
    if part.kind is PartKind.CONTROLLER:
        return _controller_doubt(san, port, own_ports)
    return _contradiction(san, port, own_ports) or other_array_doubt(san, port, own_ports)


def other_array_doubt(san: San, port: str, own_ports: Collection[str]) -> Caveat | None:
    """Return None if the port is proven to be on another array than `own_ports`, and otherwise the request to name the arrays."""
    if all(san.arrays.are_distinct(port, own) for own in own_ports):
        return None
    first, second = sorted((min(san.arrays.of(port).ports), min(san.arrays.of(min(own_ports)).ports)))
    why = "it is unknown whether array ports {port} and {other} belong to one array"
    doubt = caveat("array-unknown", why, port=san.port_name(first), other=san.port_name(second))
    return needs_label(doubt, "array", first, second, after=", with the same name if they do")


def _contradiction(san: San, port: str, own_ports: Collection[str]) -> Caveat | None:
    for contradiction in san.contradictions:
        if port in contradiction.ports and not contradiction.ports.isdisjoint(own_ports):
            return caveat("labels-contradict", "{facts}", contradiction.remedy, facts=contradiction.message)._replace(level=ARRAYS_LEVEL)
    return None


def _controller_doubt(san: San, port: str, own_ports: Collection[str]) -> Caveat | None:
    """Return why the port may be on the controller that has `own_ports`."""
    if doubt := _contradiction(san, port, own_ports):
        return doubt
    if _rule_separates(san, port, own_ports) and not san.labels_controller(port):
        return None
    if san.arrays.of(port).ports.isdisjoint(own_ports):
        return other_array_doubt(san, port, own_ports)  # on one array, two names could mean one controller
    for unknown in (port, *own_ports):
        if not san.controller_of(unknown)[0]:
            doubt = caveat("controller-unknown", "the controller of array port {port} is unknown", port=san.port_name(unknown))
            return needs_label(doubt, "controller", unknown)
    (name, source), own_name = san.controller_of(port), san.controller_of(min(own_ports))[0]
    # Names from different sources, or from the rules for different transports, may be two names of one controller.
    both_labelled = source == LABEL and any(map(san.labels_controller, own_ports))
    if not same_name(name, own_name) and (both_labelled or _rule_separates(san, port, own_ports)):
        return None
    doubt = caveat("controller-unknown", "controller {name} may be another name of controller {other}", name=name, other=own_name)
    return needs_label(doubt, "controller", port, min(own_ports))


def _rule_separates(san: San, port: str, own_ports: Collection[str]) -> bool:
    """Return whether the family's rule puts the port on another controller than those of `own_ports` that have its transport."""
    origin, transport = san.arrays.profile(port).origin, transport_of(port)
    rivals = {san.arrays.profile(own).origin for own in own_ports if transport_of(own) is transport} - {None}
    return origin is not None and bool(origin.controller) and bool(rivals) and origin not in rivals


def _virtual_port_doubt(san: San, port: str, part: Part) -> Caveat | None:
    """Return why the port may be a virtual port on the physical port of `part`."""
    media = {medium_of(port), medium_of(part.port)}
    cannot_share = None not in media and (len(media) > 1 or Medium.SAS in media)
    if cannot_share or not san.arrays.profile(part.port).family.virtual_ports or san.are_stated_independent([port], [part.port]):
        return None
    doubt = _controller_doubt(san, port, [part.port])
    if doubt is None and san.labels_controller(part.port):  # The label of either port overrides the family's rule.
        doubt = _controller_doubt(san, part.port, [port])
    controller = san.controller_of(port)[0]
    if doubt is None or not controller or controller != san.controller_of(part.port)[0]:
        return doubt
    why = "array port {port} and {part} may be virtual ports on one physical port"
    doubt = caveat("virtual-port", why, port=san.port_name(port), part=part.title)
    return needs_statement(doubt, "If the array shows different physical ports", port, part.port)
