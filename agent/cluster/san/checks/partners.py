"""The arrays that would be without two of their controllers, or without a port that has moved to a partner.

Two controllers may share disks that no other controller can reach. The hosts then keep working paths to an array that has lost their
data. No path to such an array counts, so only a LUN that a second array serves too can get a yes.
"""

from collections.abc import Iterator

from agent.cluster.san.caveats import Caveat, caveat
from agent.cluster.san.checks.array_doubts import other_array_doubt
from agent.cluster.san.checks.dependence import needs_end_of_maintenance, needs_label, needs_statement
from agent.cluster.san.checks.question import Question
from agent.cluster.san.graph import LinkState, San
from agent.cluster.san.parts import Part, PartKind


def endangered_ports(san: San, question: Question) -> dict[str, Caveat]:
    """Return the array ports whose array may stop serving its LUNs, each with the reason."""
    endangered: dict[str, Caveat] = {}
    for stopped in question.parts:
        find_doubts = _partner_doubts if stopped.kind is PartKind.CONTROLLER else _moved_port_doubts
        if doubt := next(find_doubts(san, question, stopped), None):
            own_ports = stopped.array_ports
            ports = (port for array in san.arrays.all() for port in array.ports)
            endangered |= {port: doubt for port in ports if other_array_doubt(san, port, own_ports)}
    return endangered


def _moved_port_doubts(san: San, question: Question, stopped: Part) -> Iterator[Caveat]:
    for controller in question.maintenance:
        if stopped.kind is PartKind.ARRAY_PORT and san.ports_move(controller) and stopped.port in controller.array_ports:
            why = "{part} may have moved to any port of the partner of {other}"
            yield needs_end_of_maintenance(caveat("ports-moved", why, part=stopped.title, other=controller.title), controller.id)


def _partner_doubts(san: San, question: Question, stopped: Part) -> Iterator[Caveat]:
    own_ports = stopped.array_ports
    for other in san.parts:
        may_be_controller = other.kind is PartKind.ARRAY_PORT and not san.controller_of(other.port)[0]
        if other == stopped or not (other.kind is PartKind.CONTROLLER or may_be_controller):
            continue
        state = _unavailability(san, question, other)
        if not state or san.are_stated_independent(own_ports, other.array_ports):
            continue
        port = min(other.array_ports)
        parameters = {"other": other.title, "state": state, "part": stopped.title}
        if san.arrays.of(port).ports.isdisjoint(own_ports):
            yield from filter(None, [other_array_doubt(san, port, own_ports)])
        elif may_be_controller:
            doubt = caveat("partner-unavailable", "{other} {state}, and may belong to the partner of {part}", **parameters)
            yield needs_label(doubt, "controller", port)
        else:
            doubt = caveat("partner-unavailable", "{other} {state}, and may share its disks with {part}", **parameters)
            condition = "Stop one controller at a time. If the array serves all LUNs without both"
            yield needs_statement(doubt, condition, stopped.id, other.id)


def _unavailability(san: San, question: Question, part: Part) -> str:
    """Return why the part cannot be relied on, as a clause that follows its title, or an empty text."""
    if part in question.parts:
        return "would be stopped too"
    if part in question.maintenance:
        return "is in maintenance"
    states = {link: san.links[link].state for link in part.links}
    up = [link for link, state in states.items() if state is LinkState.UP]
    if up:
        return "" if any(map(question.has_settled, up)) else "has not settled"
    if LinkState.DOWN in states.values():
        return "is down"
    return "has no path that a node checks" if part.kind is PartKind.CONTROLLER else ""
