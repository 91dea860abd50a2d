"""The controller of each array port: from an admin's label, else from the rule for the array's family, else unknown.

Anything less certain than a rule is a proposal, which has no effect until an admin stores it as a label. A controller belongs to one
array, so a label that several arrays have is followed by `@` and the array.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from itertools import combinations
from typing import NamedTuple

from agent.cluster.san.arrays.families import PortProfile
from agent.cluster.san.arrays.identity import Arrays
from agent.cluster.san.labels import PortLabel
from agent.cluster.san.ports import port_name
from agent.responses.san import ProposalJson
from store.shell import shell_command

LABEL, RULE = "label", "rule"


class Controller(NamedTuple):
    """The name of a port's controller, and its source: `LABEL` or `RULE`. Ports with the same name are on the same controller."""

    name: str
    source: str


class Proposal(NamedTuple):
    """Ports that are probably on one controller. `basis` is the reason, for people."""

    controller: str
    ports: tuple[str, ...]
    basis: str

    def json(self) -> ProposalJson:
        """Return the form that the API shows, with the command that confirms the proposal."""
        command = shell_command("pathmesh", "san", "label", *self.ports, "--controller", self.controller)
        return {"controller": self.controller, "ports": list(self.ports), "basis": self.basis, "command": command}


class Assignment(NamedTuple):
    """The known controllers by array port, and the proposals for the other ports."""

    controllers: Mapping[str, Controller]
    proposals: tuple[Proposal, ...]


_UNCHECKED_NAMES = (
    (r"fc:58ccf09[0-7][0-9a-f]{8}", "node-a", "the WWPN has the form of a PowerStore's node A"),
    (r"fc:58ccf09[89a-f][0-9a-f]{8}", "node-b", "the WWPN has the form of a PowerStore's node B"),
    (r"fc:2[0-3]7000c0ff[0-9a-f]{6}", "A", "the WWPN has the form of controller A of an ME4, ME5 or MSA"),
    (r"fc:2[4-7]7000c0ff[0-9a-f]{6}", "B", "the WWPN has the form of controller B of an ME4, ME5 or MSA"),
)
"""Naming schemes that were not checked against a sample, each with the proposed controller and the basis."""


class _Unit(NamedTuple):
    """A controller as a rule identifies it."""

    system: str
    name: str


def assign(arrays: Arrays, labels: Mapping[str, PortLabel]) -> Assignment:
    """Return the controllers of the labelled ports and of the ports that the nodes describe."""
    labelled = {port: label.controller for port, label in labels.items() if label.controller}
    controllers = {port: Controller(name, RULE) for port, name in _names_by_rule(arrays.profiles, labelled).items()}
    controllers |= {port: Controller(name, LABEL) for port, name in labelled.items()}
    return Assignment(controllers | _qualified(arrays, controllers), _propose(arrays, controllers))


def _qualified(arrays: Arrays, controllers: Mapping[str, Controller]) -> dict[str, Controller]:
    """Return unique names for the controllers whose name another array uses too."""
    ports_by_name: dict[str, list[str]] = defaultdict(list)
    for array in arrays.all():
        for port in array.ports & controllers.keys():
            ports_by_name[controllers[port].name].append(port)
    qualified = {}
    for name, ports in ports_by_name.items():
        if any(arrays.are_distinct(*pair) for pair in combinations(ports, 2)):
            for port in ports:
                array = arrays.of(port)
                qualified[port] = controllers[port]._replace(name=f"{name}@{array.label or port_name(min(array.ports))}")
    return qualified


def _names_by_rule(profiles: Mapping[str, PortProfile], labelled: Mapping[str, str]) -> dict[str, str]:
    """Return the controller of each port that a rule covers.

    A label on some ports of a controller renames the whole controller. Otherwise the remaining ports would look like a second
    controller that survives the first. If these labels contradict each other, the remaining ports have no known controller.
    """
    members: dict[_Unit, list[str]] = defaultdict(list)
    for port, profile in profiles.items():
        if profile.origin is not None and profile.origin.controller:
            members[_Unit(profile.origin.system, profile.origin.controller)].append(port)
    uses = Counter(unit.name for unit in members)
    names = {unit: unit.name if uses[unit.name] == 1 else f"{unit.system}-{unit.name}" for unit in members}
    result: dict[str, str] = {}
    for unit, ports in members.items():
        # A label with the name of the partner controller moves one port there.
        partners = {name for other, name in names.items() if other != unit and other.system == unit.system}
        given = {labelled[port] for port in ports if port in labelled} - partners
        if len(given) <= 1:
            result |= dict.fromkeys(ports, given.pop() if given else names[unit])
    return result


def _propose(arrays: Arrays, known: Mapping[str, Controller]) -> tuple[Proposal, ...]:
    """Return the proposals for the ports without a controller.

    Sets of ports that may be one array get the same names, because two names for one controller could lead to a wrong yes.
    """
    proposals = []
    taken = {controller.name for controller in known.values()}
    for ports in sorted(sorted(array) for array in arrays.possibly_same()):
        is_split = len({arrays.of(port) for port in ports}) > 1
        advice = ". If they are on different arrays, first name each with `pathmesh san label PORT --array NAME`" if is_split else ""
        for (name, basis), members in _guess_controllers(ports, arrays).items():
            if not (unknown := tuple(port for port in members if port not in known)):
                continue
            siblings = {known[port].name for port in members if port in known}
            if len(siblings) > 1:
                continue
            free = (candidate for n in range(1, len(taken) + 2) if (candidate := name if n == 1 else f"{name}-{n}") not in taken)
            proposals.append(Proposal(siblings.pop() if siblings else next(free), unknown, basis + advice))
            taken.add(proposals[-1].controller)
    return tuple(proposals)


def _guess_controllers(ports: Sequence[str], arrays: Arrays) -> dict[tuple[str, str], list[str]]:
    """Group the ports of one array by the form of their names, or else by their ALUA port groups if there are several."""
    by_name: dict[tuple[str, str], list[str]] = defaultdict(list)
    by_group: dict[tuple[str, str], list[str]] = defaultdict(list)
    for port in ports:
        for pattern, name, basis in _UNCHECKED_NAMES:
            if re.fullmatch(pattern, port):
                by_name[name, basis].append(port)
        if (group := arrays.profile(port).port_group) is not None:
            by_group[f"group-{group}", f"the ports are in ALUA port group {group}"].append(port)
    return by_name or (by_group if len(by_group) > 1 else {})
