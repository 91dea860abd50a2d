"""The rules by which the problems must agree with the true faults of a simulated SAN.

The rules read the wiring and the API's responses, and share no code with Pathmesh. Hosts observe which paths are down, and which of
their ports have no link. Two truths that give the same observations cannot be told apart, which the rules allow for in four places:

- A fault is *hidden* if the observations are the same without it, as with a port of a failed controller. It need not be named.
- A host, a controller or an array *stands for* several faults that together give exactly the observations of its own failure.
- If Pathmesh does not know a controller, its ports stand for it.
- An unmapped namespace looks like a clean detach to the nodes that do not use it. It need not be named while its user is silent.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import product
from typing import Any, NamedTuple

from agent.demo.setups.wiring import Link

NAMES_A_FAILED_PART = "each problem names a part that has failed"
NAMES_EVERY_FAULT = "every failed part that took a path is named"
ALTERNATIVES_FIT = "an alternative predicts the same observations"
REPAIR_HELPS = "a problem has an outage only if its repair alone would end it"
ONE_HAS_THE_OUTAGE = "if no single repair would end an outage, one problem has it"
REAL_BEFORE_PLANNED = "a real failure is charged before a planned one"
OUTAGE_IS_AN_ERROR = "every guest without a disk is in an error"
INCIDENT_AGREES = "the incident names the same cause"
KEEPS_ITS_ID = "an open problem keeps its ID"

Json = dict[str, Any]
Path = tuple[Link, str]
"""A link and the name of a LUN."""


class Violation(NamedTuple):
    rule: str
    detail: str


class Fault(NamedTuple):
    """A fault with its effects on the nodes that report. `nodes` is set for a fault that is not one of a part."""

    name: str
    paths: frozenset[Path] = frozenset()
    unplugged: frozenset[str] = frozenset()
    nodes: frozenset[str] = frozenset()


def observations(faults: Iterable[Fault]) -> tuple[frozenset[Path], frozenset[str]]:
    faults = list(faults)
    return frozenset().union(*(fault.paths for fault in faults)), frozenset().union(*(fault.unplugged for fault in faults))


def part_of(name: str) -> str:
    """Return the part of a fault. `X+X` is a failure of X in which all host ports keep their links."""
    return "+".join(dict.fromkeys(name.split("+")))


class Truth:
    """The current faults of a `Site`."""

    def __init__(self, site: Any) -> None:
        hosts = self.hosts = site.hosts
        self.wiring, self.planned = hosts.wiring, set(site.planned)
        running = site.cluster._tasks
        self.reporting = [node for node in hosts.node_names if (node, "agent") in running and (node, "host") in running]
        self.links = [link for node in self.reporting for link in hosts.links(node)]
        self.with_io_errors = set(site.facts)
        self.faults = [self.failure_of(name) for name in hosts.faults if name not in hosts.wwids]
        self.faults += self._faults_of_luns()
        of_nodes = sorted({*hosts.node_names}.difference(self.reporting) | self.with_io_errors)
        self.faults += [Fault(f"node {node}", nodes=frozenset({node})) for node in of_nodes]
        self.visible = self._without_hidden()

    def failure_of(self, name: str) -> Fault:
        """Return the effects that a failure of this part has, or would have."""
        links = [link for link in self.links if self.wiring.cut_by(link, [name])]
        unplugged = {link.host.name for link in self.links if name in (link.host.name, link.host.fabric)}
        return Fault(part_of(name), frozenset(product(links, self.hosts.wwids)), frozenset(unplugged))

    def ways_to_fail(self, part: str) -> list[Fault]:
        """Return the failures of a part with and without a loss of the host ports' links."""
        with_links = self.failure_of(part)._replace(unplugged=frozenset())
        if part in self.hosts.node_names:
            return [with_links, with_links._replace(unplugged=frozenset(port.name for port in self.hosts.host_ports(part)))]
        return list(dict.fromkeys([with_links, self.failure_of(part)]))

    def _faults_of_luns(self) -> Iterator[Fault]:
        hosts = self.hosts
        for index, lun in enumerate(hosts.wwids):
            if lun in hosts.faults or lun in hosts.unmapped:
                yield Fault(lun, frozenset(product(self.links, [lun])), nodes=frozenset(hosts.node_names))
            for node in self.reporting:
                devices = {device for name, device, _ in hosts.down if name == node}
                if links := [link for link in hosts.links(node) if hosts.device(index, link) in devices]:
                    yield Fault(lun, frozenset(product(links, [lun])), nodes=frozenset({node}))

    def _without_hidden(self) -> list[Fault]:
        visible = [fault for fault in self.faults if not self._looks_like_a_detach(fault)]
        for fault in sorted(self.faults, key=lambda fault: len(fault.paths)):
            others = [other for other in visible if other is not fault]
            if observations(others) == observations(visible):
                visible = others
        return visible

    def _looks_like_a_detach(self, fault: Fault) -> bool:
        if self.wiring.transport != "nvme" or fault.name not in self.hosts.unmapped:
            return False
        return all(paths.isdisjoint(fault.paths) for _, _, paths in self.guests())

    def guests(self) -> Iterator[tuple[int, str, frozenset[Path]]]:
        """Yield the ID, the node and the paths of each guest on a node that reports."""
        for index, lun in enumerate(self.hosts.wwids):
            node = self.hosts.node_names[index % self.hosts.nodes]
            if node in self.reporting:
                yield 101 + index, node, frozenset(product(self.hosts.links(node), [lun]))

    def look_like_one_part(self) -> bool:
        """Return whether the failure of a single part would give the observations of all failed parts."""
        seen = observations(fault for fault in self.faults if not fault.nodes)
        parts = (*self.wiring.parts, *self.hosts.node_names)
        return any(observations([fault]) == seen for part in parts for fault in self.ways_to_fail(part))


class Answers:
    """What a node says about the SAN, with its parts under the names that they have in the wiring."""

    def __init__(self, truth: Truth, status: Json, san: Json) -> None:
        self.truth, self.problems = truth, status["problems"]
        self.causes = {cause["id"]: cause for cause in status["causes"]}
        self._controller_of = {part["id"]: part["controller"] for part in san["parts"] if part["kind"] == "array-port"}

    def options(self, problem: Json) -> list[tuple[str, ...]]:
        """Return each part, and each combination of parts, that a problem names as its possible cause."""
        cause = self.causes.get(problem["cause"], {"parts": [], "alternatives": []})
        return [tuple(map(self.name, ids)) for ids in (*([part] for part in cause["parts"]), *cause["alternatives"])]

    def is_about_sick_paths(self, problem: Json) -> bool:
        return problem["cause"] in self.causes and self.causes[problem["cause"]]["kind"] == "sick"

    def name(self, part_id: str) -> str:
        kind, _, rest = part_id.partition(":")
        wiring = self.truth.wiring
        if part_id.startswith("fabric@"):
            return self._port(part_id).fabric
        if part_id.startswith("array@"):
            return wiring.array_of(self._port(part_id).owner)
        if kind in ("host", "fabric"):
            return rest
        if kind == "adapter":
            return next(port.name for port in wiring.host_ports if f"{port.owner}/{port.pci}".startswith(rest))
        if kind == "controller":
            return self._port(next(port for port, name in self._controller_of.items() if name == rest)).owner
        if kind == "node-controller":
            node, _, controller = rest.partition(">")
            return f"{node}+{self.name(f'controller:{controller}')}"
        if kind == "link":
            return "+".join(self._port(end).name for end in rest.split(">"))
        return self._port(part_id).name

    def _port(self, text: str) -> Any:
        wiring = self.truth.wiring
        return next(port for port in (*wiring.host_ports, *wiring.array_ports) if port.address in text.split(":"))

    def _ports_of_unknown(self, controller: str) -> set[str]:
        unknown = (self._port(port) for port, name in self._controller_of.items() if name is None)
        return {port.name for port in unknown if port.owner == controller}

    def faults_named_by(self, part: str) -> list[Fault]:
        """Return the true faults that this name stands for."""
        truth = self.truth
        of_parts = [fault for fault in truth.faults if not fault.nodes]
        if same := [fault for fault in of_parts if part in (fault.name, *self._ports_of_unknown(fault.name))]:
            return same
        if part in (*truth.hosts.node_names, *truth.wiring.controllers, *truth.wiring.arrays):
            for whole in truth.ways_to_fail(part):
                inside = [fault for fault in of_parts if fault.paths <= whole.paths]
                if observations(inside) == observations([whole]):
                    return inside
        return []

    def faults_of(self, problem: Json) -> list[Fault]:
        """Return the true faults that a problem names. A combination may also contain the part of another problem."""
        options = self.options(problem)
        if not options:
            return [fault for fault in self.truth.faults if self._is_about(problem, fault)]
        of_others = {option[0] for other in self.problems if other is not problem for option in self.options(other) if len(option) == 1}
        parts = {part for option in options for part in option if len(option) == 1 or part not in of_others}
        return [fault for part in sorted(parts) for fault in self.faults_named_by(part)]

    def _is_about(self, problem: Json, fault: Fault) -> bool:
        if fault.nodes.isdisjoint(problem["nodes"]):
            return False
        wwid = self.truth.hosts.wwids.get(fault.name)
        if wwid is None:
            return True
        if self.truth.wiring.transport == "nvme":  # `ids` has only the subsystem
            return wwid in problem["message"]
        return wwid in problem["ids"]


def violations(site: Any) -> list[Violation]:
    """Return how the answers of n1 contradict the truth. The faults must have lasted long enough for all nodes to report them."""
    answers = Answers(Truth(site), site.cluster.get("/v1/status"), site.cluster.get("/v1/san"))
    incidents = site.cluster.get("/v1/incidents")["incidents"]
    return [*_of_names(answers), *_of_alternatives(answers), *_of_outages(answers), *_of_incidents(answers, incidents)]


def _of_names(answers: Answers) -> Iterator[Violation]:
    truth, named = answers.truth, set()
    for problem in answers.problems:
        faults = answers.faults_of(problem)
        named.update(faults)
        if answers.is_about_sick_paths(problem):
            is_right = any((part,) in answers.options(problem) for part in truth.hosts.slowed)
        else:
            is_right = bool(faults) or (problem["code"] == "last-path-in-maintenance" and bool(truth.planned))
        if not is_right:
            yield Violation(NAMES_A_FAILED_PART, problem["message"])
    for fault in truth.visible:
        if fault not in named:
            yield Violation(NAMES_EVERY_FAULT, fault.name)


def _of_alternatives(answers: Answers) -> Iterator[Violation]:
    """Each named possibility, together with some possibility of each other problem, must give exactly what the hosts observe."""
    truth = answers.truth
    problems = [problem for problem in answers.problems if answers.options(problem) and not answers.is_about_sick_paths(problem)]
    of_luns, seen = [fault for fault in truth.faults if fault.nodes], observations(truth.faults)

    def ways(options: Iterable[Sequence[str]]) -> set[tuple[Fault, ...]]:
        return {way for option in options for way in product(*map(truth.ways_to_fail, option))}

    for problem in problems:
        others = [ways(answers.options(other)) for other in problems if other is not problem]
        for option in answers.options(problem):
            worlds = product(ways([option]), *others)
            if not any(observations([*of_luns, *(fault for way in world for fault in way)]) == seen for world in worlds):
                yield Violation(ALTERNATIVES_FIT, f"{option} in: {problem['message']}")


def _of_outages(answers: Answers) -> Iterator[Violation]:
    truth = answers.truth
    down, _ = observations(truth.faults)
    for guest, node, paths in truth.guests():
        charged = [problem for problem in answers.problems if guest in _without_disk(problem)]
        if node in truth.with_io_errors:  # the guest may lose its disk although its paths work
            charged = [problem for problem in charged if problem["cause"]]
        if paths <= down:
            yield from _of_outage(answers, guest, paths, charged, has_other_error=node in truth.with_io_errors)
        elif charged:
            yield Violation(REPAIR_HELPS, f"guest {guest} has a path: {_messages(charged)}")
    for problem in answers.problems:
        if answers.options(problem) and problem["severity"] == "error" and not problem["nodes_without_disk"]:
            yield Violation(REPAIR_HELPS, f"an error without an outage: {problem['message']}")


def _of_outage(answers: Answers, guest: int, paths: frozenset[Path], charged: list[Json], *, has_other_error: bool) -> Iterator[Violation]:
    truth, detail = answers.truth, f"guest {guest}: {_messages(charged)}"

    def helps(problem: Json) -> bool:
        repaired = answers.faults_of(problem)
        return not paths <= observations(fault for fault in truth.visible if fault not in repaired)[0]

    def is_planned(problem: Json) -> bool:
        faults = answers.faults_of(problem)
        return bool(faults) and all(fault.name in truth.planned for fault in faults)

    involved = [problem for problem in answers.problems if not paths.isdisjoint(observations(answers.faults_of(problem))[0])]
    helpful = [problem for problem in involved if helps(problem)]
    if any(problem not in (helpful or involved) for problem in charged):
        yield Violation(REPAIR_HELPS, detail)
    if not helpful and len(charged) > 1:
        yield Violation(ONE_HAS_THE_OUTAGE, detail)
    if any(map(is_planned, charged)) and not all(map(is_planned, helpful or involved)):
        yield Violation(REAL_BEFORE_PLANNED, detail)
    errors = [problem for problem in (answers.problems if has_other_error else charged) if problem["severity"] == "error"]
    if not any(guest in _without_disk(problem) for problem in errors):
        yield Violation(OUTAGE_IS_AN_ERROR, detail)


def _of_incidents(answers: Answers, incidents: Iterable[Json]) -> Iterator[Violation]:
    """The ports of a controller that is only proposed share an incident."""
    subjects = [incident["subject"]["id"] or "" for incident in incidents if incident["end"] is None]
    parts = {part for subject in subjects for part in subject.removeprefix("ports:").split("+")}
    for problem in answers.problems:
        if answers.options(problem) and not answers.is_about_sick_paths(problem) and problem["cause"] not in parts:
            yield Violation(INCIDENT_AGREES, f"{problem['cause']} is not among {subjects}")


def lost_ids(before: Iterable[Json], after: Collection[Json], when: str) -> Iterator[Violation]:
    """Yield a violation for each of the earlier problems whose ID is no longer listed."""
    for problem in before:
        if all(problem["id"] != other["id"] for other in after):
            yield Violation(KEEPS_ITS_ID, f"when {when}: {problem['message']} -> {_messages(after)}")


def _without_disk(problem: Json) -> set[int]:
    return {int(guest["id"]) for guest in problem["guests"] if guest["harm"] == "no-disk"}


def _messages(problems: Iterable[Json]) -> list[str]:
    return [problem["message"] for problem in problems]
