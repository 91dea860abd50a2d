"""The controller of each array port: from an admin's label, else from the rule for the array's family, else unknown.

A wrong controller can lead to a wrong "yes" before that controller is stopped. Therefore a rule applies only if the vendor, the
product and the form of the name all fit, and if all nodes that describe the port agree. Anything less certain is a proposal, which
has no effect until an admin stores it as a label. docs/reference/san.md lists the evidence for each rule.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from agent.san.labels import PortLabel
from apply.cells.ports import ArrayPort, PortFacts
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

    def json(self) -> dict[str, Any]:
        """Return the form that the API shows, with the command that confirms the proposal."""
        command = shell_command("pathmesh", "san", "label", *self.ports, "--controller", self.controller)
        return {"controller": self.controller, "ports": list(self.ports), "basis": self.basis, "command": command}


class Assignment(NamedTuple):
    """The known controllers by array port, and the proposals for the other ports."""

    controllers: Mapping[str, Controller]
    proposals: tuple[Proposal, ...]


class _Rule(NamedTuple):
    """How one family encodes the controller in a name.

    `pattern` is matched against the port's ID and node name, joined by a space. Its group `unit` identifies the controller within
    the array that the group `system` identifies. `name` is the format of the controller's name.
    """

    vendor: str
    product: str
    pattern: str
    name: str


_RULES = (
    _Rule("PURE", "FlashArray", r"fc:524a937(?P<system>[0-9a-f]{7})(?P<unit>[01])[0-9a-f] .*", "CT{}"),
    _Rule("3PARdata", "VV", r"fc:2(?P<unit>[0-7])[0-9a-f]{2}0002ac(?P<system>[0-9a-f]{6}) .*", "node{}"),
    _Rule("3PARdata", "VV", r"iscsi:\S+ iqn\.2000-05\.com\.3pardata:2(?P<unit>[0-7])[0-9a-f]{2}0002ac(?P<system>[0-9a-f]{6})", "node{}"),
    _Rule("IBM", "2145", r"fc:5005076[0-9a-f]{5}(?P<unit>[0-9a-f]{4}) (?P<system>5005076[0-9a-f]{5})(?P=unit)", "node-{}"),
    _Rule("IBM", "2145", r"iscsi:\S+ iqn\.1986-03\.com\.ibm:2145\.(?P<system>[a-z0-9._-]+)\.(?P<unit>[a-z0-9_][a-z0-9_-]*)", "{}"),
    _Rule(
        "DellEMC",
        "PowerStore",
        r"iscsi:\S+ iqn\.2015-10\.com\.dell:dellemc-powerstore-(?P<system>[a-z0-9]+)-(?P<unit>[ab])-[0-9a-f]+",
        "node-{}",
    ),
)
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


def assign(facts: Iterable[PortFacts], labels: Mapping[str, PortLabel], arrays: Iterable[Collection[str]] = ()) -> Assignment:
    """Return the controllers of the labelled ports and of the ports that the nodes describe.

    `arrays` contains the port IDs of each array. It is needed only for proposals, which compare the ports of one array.
    """
    reports: dict[str, list[ArrayPort]] = defaultdict(list)
    for node_facts in facts:
        for port in node_facts.array_ports:
            reports[port.id].append(port)
    labelled = {port: label.controller for port, label in labels.items() if label.controller}
    controllers = {port: Controller(name, RULE) for port, name in _names_by_rule(reports, labelled).items()}
    controllers |= {port: Controller(name, LABEL) for port, name in labelled.items()}
    return Assignment(controllers, _propose(reports, controllers, arrays))


def _names_by_rule(reports: Mapping[str, Sequence[ArrayPort]], labelled: Mapping[str, str]) -> dict[str, str]:
    """Return the controller of each port that a rule covers.

    A label on some ports of a controller renames the whole controller. Otherwise the remaining ports would look like a second
    controller that survives the first. If these labels contradict each other, the remaining ports have no known controller.
    """
    members: dict[_Unit, list[str]] = defaultdict(list)
    for port, seen in reports.items():
        # A report without names is ignored. A node whose names fit no rule contradicts the others.
        units = {unit for report in seen if (unit := _apply_rules(report)) or (report.vendor and report.product and report.node_name)}
        if len(units) == 1 and (unit := units.pop()) is not None:
            members[unit].append(port)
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


def _apply_rules(port: ArrayPort) -> _Unit | None:
    for rule in _RULES:
        if (port.vendor, port.product) == (rule.vendor, rule.product) and (match := re.fullmatch(rule.pattern, _subject(port))):
            return _Unit(match["system"], rule.name.format(match["unit"]))
    return None


def _subject(port: ArrayPort) -> str:
    return f"{port.id} {port.node_name}"[:512]


def _propose(
    reports: Mapping[str, Sequence[ArrayPort]], known: Mapping[str, Controller], arrays: Iterable[Collection[str]]
) -> tuple[Proposal, ...]:
    """Return the proposals for the ports without a controller. No two arrays get the same name, because that would join them."""
    proposals = []
    taken = {controller.name for controller in known.values()}
    for ports in sorted(sorted(array) for array in arrays):
        for (name, basis), members in _guess_controllers(ports, reports).items():
            if not (unknown := tuple(port for port in members if port not in known)):
                continue
            siblings = {known[port].name for port in members if port in known}
            if len(siblings) > 1:
                continue
            free = (candidate for n in range(1, len(taken) + 2) if (candidate := name if n == 1 else f"{name}-{n}") not in taken)
            proposals.append(Proposal(siblings.pop() if siblings else next(free), unknown, basis))
            taken.add(proposals[-1].controller)
    return tuple(proposals)


def _guess_controllers(ports: Sequence[str], reports: Mapping[str, Sequence[ArrayPort]]) -> dict[tuple[str, str], list[str]]:
    """Group the ports of one array by the form of their names, or else by their ALUA port groups if there are several."""
    by_name: dict[tuple[str, str], list[str]] = defaultdict(list)
    by_group: dict[tuple[str, str], list[str]] = defaultdict(list)
    for port in ports:
        for pattern, name, basis in _UNCHECKED_NAMES:
            if re.fullmatch(pattern, port):
                by_name[name, basis].append(port)
        groups = {group for report in reports.get(port, ()) for group in report.port_groups}
        if len(groups) == 1 and (group := groups.pop()) >= 0:
            by_group[f"group-{group}", f"the ports are in ALUA port group {group}"].append(port)
    return by_name or (by_group if len(by_group) > 1 else {})
