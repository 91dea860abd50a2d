"""An admin who knows the true wiring, asks Pathmesh about real parts, and runs the printed commands if their statements are true."""

import json
import re
import shlex
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from itertools import combinations
from typing import Any, NamedTuple
from urllib.parse import urlencode

from agent.demo.setups.wiring import Port, Wiring

Labels = Mapping[tuple[Port, str], str]
"""The value of each label, by port and field."""
MAX_STEPS = 8
"""How often the admin follows the hints of an answer before giving up."""


class Target(NamedTuple):
    """A real part. `names` are the parts of the wiring that stop with it, and `ports` are the ports by which it is found in `san ls`."""

    kind: str
    names: tuple[str, ...]
    ports: tuple[Port, ...]

    def __repr__(self) -> str:
        return f"{self.kind} {'/'.join(self.names)}"


def targets(wiring: Wiring) -> list[Target]:
    """Return all parts that hosts have paths through."""
    members: dict[tuple[str, str], list[Port]] = defaultdict(list)
    for port in wiring.visible_array_ports:
        for key in (("array-port", port.address), ("controller", port.owner), ("array", wiring.array_of(port.owner))):
            members[key].append(port)
    for port in wiring.host_ports:
        for key in (("host-port", port.name), ("adapter", port.owner + port.pci), ("fabric", port.fabric)):
            members[key].append(port)
    members.pop(("fabric", ""), None)
    result = []
    for (kind, name), ports in members.items():
        names = [name] if kind in ("controller", "array", "fabric") else [port.name for port in ports]
        result.append(Target(kind, tuple(names), tuple(ports)))
    return result


def true_labels(wiring: Wiring) -> dict[tuple[Port, str], str]:
    """Return all correct labels. A controller has the name that its own array uses, and a group address is in no single fabric."""
    labels = {(port, "fabric"): port.fabric for port in wiring.host_ports if port.fabric}
    addresses = [port.address for port in wiring.array_ports]
    for port in wiring.visible_array_ports:
        labels[port, "array"] = wiring.array_of(port.owner)
        labels[port, "controller"] = port.owner.rpartition(".")[2]
        if port.fabric and addresses.count(port.address) == 1:
            labels[port, "fabric"] = port.fabric
    return labels


class Admin:
    """The admin of a cluster. `node` has the methods `run` and `get`, and is either a real node or a `VirtualCluster`."""

    def __init__(self, node: Any, wiring: Wiring) -> None:
        self._node = node
        self._wiring = wiring
        self._parts: list[dict[str, Any]] = []
        self._mislabelled = ("", "")
        """The address and the field of a wrong label. The admin selects a part by the name that its other ports have."""
        self.list_parts()

    def list_parts(self) -> None:
        """Read the parts again. Labels and faults can change their IDs."""
        self._parts = self._node.get("/v1/san")["parts"]

    def part_id(self, target: Target) -> str | None:
        """Return the ID under which Pathmesh lists a real part, if it does."""
        for port in target.ports:
            entry = self._entry(port)
            if entry is None:
                continue
            if target.kind == entry["kind"]:
                return entry["id"]
            if (port.address, target.kind) == self._mislabelled:
                continue
            for part in self._parts:
                same_array = target.kind != "controller" or part["array"] in (entry["array"], None)
                if part["kind"] == target.kind and entry[target.kind] in (part["id"], part["name"]) and same_array:
                    return part["id"]
        return None

    def request_polls(self) -> None:
        """Make all nodes check their paths and users again. The command does this before each answer, but once is enough here."""
        if self._parts:
            self._node.run("san", "ok-to-stop", self._parts[0]["id"], check=False)
            self.list_parts()

    def ask(self, question: Sequence[Target]) -> dict[str, Any] | None:
        """Return the answer of the check without a settle time, or None if a part is not listed."""
        ids = [self.part_id(target) for target in question]
        if None in ids:
            return None
        return self._node.get("/v1/san/ok-to-stop?" + urlencode({"parts": ",".join(ids), "settle": 0}))

    def label(self, labels: Labels) -> None:
        """Set the labels of those ports that Pathmesh lists."""
        ports = defaultdict(set)
        for (port, field), value in labels.items():
            if entry := self._entry(port):
                ports[field, value].add(entry["port"])
        for (field, value), ids in sorted(ports.items()):
            self._node.run("san", "label", *sorted(ids), f"--{field}", value)
        self.list_parts()

    def mislabel(self, port: Port, field: str, value: str) -> None:
        """Set a wrong label or remove one. Pathmesh may reject that."""
        self._mislabelled = (port.address, field)
        self._node.run("san", "label", port.address, f"--{field}", value, check=False)
        self.list_parts()

    def confirm_physical_ports(self) -> None:
        """State which virtual ports of a controller are on different physical ports, and which addresses are in two fabrics."""
        listed = {part["id"] for part in self._parts}
        for first, second in combinations(filter(self._entry, self._wiring.visible_array_ports), 2):
            if first.owner == second.owner and first.physical != second.physical:
                self._node.run("san", "confirm", "independent", first.address, second.address, "--reason", "checked")
            if first.address == second.address:
                for fabric in sorted(listed & {f"fabric:{first.fabric}", f"fabric:{second.fabric}"}):
                    self._node.run("san", "confirm", "independent", fabric, first.address, "--reason", "checked")

    def accept_warnings(self) -> None:
        """Run the acceptances that `status` and `audit` propose."""
        [check] = [check for check in self._node.get("/v1/audit?refresh=0")["checks"] if check["code"] == "single-point-of-failure"]
        ids = [warning["id"] for warning in check["warnings"] if not warning["accepted"]]
        commands = _commands([json.dumps(self._node.get("/v1/status")["findings"])])
        # One command takes all IDs, because the status and the audit have different ones for the same warning.
        ids += [name for words in commands if words[0] == "accept" for name in words[1:-2]]
        if ids:
            self._node.run("accept", *ids, "--reason", "by design")

    def obtain_yes(self, target: Target) -> None:
        """Follow the printed commands until the answer is yes. Raises AssertionError if they do not lead there."""
        if self.part_id(target) is None:
            self._name(target)
        for _ in range(MAX_STEPS):
            answer = self.ask([target])
            assert answer is not None, f"{target} is not listed"
            if answer["answer"] == "yes":
                return
            if answer["answer"] == "no" and target.kind == "fabric":
                self._name(target)  # two switches of one subnet are listed as one fabric
            for words in filter(None, map(self._truthful, _commands(answer["reasons"]))):
                self._node.run(*words)
            self.list_parts()
        raise AssertionError(f"no yes for {target}: {answer['reasons']}")

    def _name(self, target: Target) -> None:
        """Make a part known: by Pathmesh's proposals if it has any, and otherwise by labels."""
        proposals = self._node.get("/v1/san")["proposals"] if target.kind == "controller" else []
        for proposal in proposals:
            assert len({self._port(port).owner for port in proposal["ports"]}) == 1, f"wrong proposal: {proposal}"
            self._node.run(*shlex.split(proposal["command"])[1:])
        self.list_parts()
        if not proposals:
            ports = self._wiring.host_ports if target.kind == "fabric" else target.ports
            self.label({key: value for key, value in true_labels(self._wiring).items() if key[0] in ports and key[1] == target.kind})

    def _truthful(self, words: Sequence[str]) -> Sequence[str] | None:
        """Return a printed command with its placeholder filled in, or None if it is no true statement."""
        match words:
            case ["san", "label", *ports, option, "NAME"]:
                values = {true_labels(self._wiring).get((self._port(port), option.removeprefix("--"))) for port in ports}
                return [*words[:-1], *values] if len(values) == 1 and None not in values else None
            case ["san", "confirm", "independent", fabric, port, "--reason", _] if fabric.startswith("fabric:"):
                fabrics = {other.fabric for other in self._wiring.array_ports if other.address == self._port(port).address}
                return words if len(fabrics) > 1 else None
            case ["san", "confirm", "independent", *parts, "--reason", _]:
                carriers = {port.physical or port.name for port in map(self._port, parts) if port}
                return words if len(carriers) == len(parts) else None
        return None

    def _entry(self, port: Port) -> dict[str, Any] | None:
        for part in self._parts:
            address = (part["port"] or "").partition(":")[2].removesuffix(":3260").removesuffix(":4420")
            if address == port.address and part["node"] in (None, port.owner):
                return part
        return None

    def _port(self, part_id: str) -> Port | None:
        for port in (*self._wiring.visible_array_ports, *self._wiring.host_ports):
            if (entry := self._entry(port)) and part_id in (entry["id"], entry["port"]):
                return port
        return None


def _commands(texts: Iterable[str]) -> list[tuple[str, ...]]:
    """Return the arguments of the distinct pathmesh commands in backticks."""
    return list(dict.fromkeys(tuple(shlex.split(command)) for text in texts for command in re.findall("`pathmesh ([^`]+)`", text)))
