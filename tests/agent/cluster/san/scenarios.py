"""A builder of SANs for tests of the pure model, and a Hypothesis strategy that generates them.

The default is three nodes, n1 to n3, each with the host ports h1 (fabric A) and h2 (fabric B). Controller C0 has the array ports a0 and b0,
and C1 has a1 and b1. Each of the 20 LUNs has 4 paths on each node.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Any, Self

from hypothesis import strategies as st

from agent.cluster.san.graph import San
from agent.cluster.san.labels import PortLabel
from agent.cluster.san.parts import Link, Part
from agent.cluster.san.paths import Group, InUse, PathState, Pattern, SanNode, SanPath
from apply.cells.ports import ArrayPort, HostPort, PortFacts
from store.health.matrix import Freshness

FOUR_PATHS = (("h1", "a0"), ("h1", "a1"), ("h2", "b0"), ("h2", "b1"))
TWO_PATHS = (("h1", "a0"), ("h2", "b1"))


@dataclass
class Path:
    """One path, with its ports by short name. An empty name is an unknown end."""

    node: str
    lun: str
    host: str
    target: str
    state: PathState = PathState.WORKING
    is_passive: bool = False


@dataclass
class Scenario:
    """A SAN that a test changes step by step. Every step returns the scenario, and `san` returns the snapshot.

    An array port's name is its fabric's letter and its controller's digit, optionally followed by more characters. Steps select paths
    with the keywords `node`, `lun`, `host` and `target`, each a name or a tuple of names.
    """

    paths: list[Path]
    transport: str = "fc"
    labels: dict[str, PortLabel] = field(default_factory=dict)
    node_fields: dict[str, dict[str, Any]] = field(default_factory=lambda: defaultdict(dict))
    host_ports: dict[str, list[HostPort]] = field(default_factory=lambda: defaultdict(list))
    in_use: InUse = InUse.YES
    array_ports: dict[str, dict[str, Any]] = field(default_factory=lambda: defaultdict(dict))
    confirmed: list[str] = field(default_factory=list)

    def host_id(self, node: str, host: str) -> str:
        """Return the port ID of a host port."""
        number, port = int(node[1:]), int(host[1:] or 0)
        return host and (f"fc:10000000c9{number:04x}{port:02x}" if self.transport == "fc" else f"iscsi:10.0.{port}.{number}")

    def target_id(self, target: str) -> str:
        """Return the port ID of an array port."""
        if not target or self.transport == "fc":
            return target and f"fc:50014380{target.encode().hex():0>8}"
        return f"iscsi:10.0.{ord(target[0]) - ord('a') + 1}.{100 + int(target[1:])}:3260"

    def select(self, **names: str | tuple[str, ...]) -> list[Path]:
        """Return the paths that match all keywords."""
        wanted = {key: (value,) if isinstance(value, str) else value for key, value in names.items()}
        return [path for path in self.paths if all(getattr(path, key) in values for key, values in wanted.items())]

    def set(self, state: PathState, **names: str | tuple[str, ...]) -> Self:
        """Put the matching paths into a state."""
        for path in self.select(**names):
            path.state = state
        return self

    def stop(self, part: Part, state: PathState = PathState.FAILED) -> Self:
        """Put all paths through a part into a state."""
        for path in self.paths:
            if Link(path.node, self.host_id(path.node, path.host), self.target_id(path.target)) in part.links:
                path.state = state
        return self

    def remove(self, **names: str | tuple[str, ...]) -> Self:
        """Remove the matching paths, as if they had never existed."""
        removed = set(map(id, self.select(**names)))
        self.paths = [path for path in self.paths if id(path) not in removed]
        return self

    def node(self, name: str, **fields: Any) -> Self:
        """Set fields of a `SanNode`, such as `maintenance` or `gaps`."""
        self.node_fields[name].update(fields)
        return self

    def silence(self, name: str) -> Self:
        """Make a node unreachable."""
        return self.node(name, freshness=Freshness.OFFLINE)

    def report(self, node: str, host: str, **facts: Any) -> Self:
        """Add facts about a host port, such as `adapter` or `link`."""
        self.host_ports[node].append(HostPort(self.host_id(node, host), **facts))
        return self

    def describe(self, *targets: str, **facts: Any) -> Self:
        """Add facts about these array ports, or about all, such as `vendor` or `port_groups`."""
        for target in targets or {path.target for path in self.paths}:
            self.array_ports[target].update(facts)
        return self

    def label(self, target: str, **fields: str) -> Self:
        """Change the labels of an array port."""
        port = self.target_id(target)
        self.labels[port] = self.labels.get(port, PortLabel())._replace(**fields)
        return self

    def label_all(self, *, controllers: bool = True, fabrics: bool = True) -> Self:
        """Label every port with its short name, and optionally each array port with its controller and its fabric."""
        for path in self.paths:
            self.labels[self.host_id(path.node, path.host)] = PortLabel(path.host)
            controller, fabric = f"C{path.target[1]}" if controllers else "", path.target[0].upper() if fabrics else ""
            self.label(path.target, name=path.target, controller=controller, fabric=fabric)
        return self

    def san(self) -> San:
        """Return the snapshot."""
        paths: dict[str, dict[str, list[SanPath]]] = defaultdict(lambda: defaultdict(list))
        for path in self.paths:
            ends = (self.host_id(path.node, path.host), self.target_id(path.target))
            paths[path.node][path.lun].append(SanPath(*ends, path.state, is_passive=path.is_passive))
        nodes = []
        described = tuple(ArrayPort(self.target_id(target), **facts) for target, facts in self.array_ports.items())
        for name, by_lun in paths.items():
            luns = defaultdict(set)
            for lun, own in by_lun.items():
                luns[Pattern(tuple(sorted(own)), self.in_use)].add(lun)
            groups = tuple(Group(pattern, frozenset(luns[pattern])) for pattern in sorted(luns))
            nodes.append(SanNode(name, groups, ports=PortFacts(tuple(self.host_ports[name]), described), **self.node_fields[name]))
        return San(nodes, dict(self.labels), confirmed=tuple(self.confirmed))


def scenario(
    nodes: int = 3,
    luns: int = 20,
    cabling: Iterable[tuple[str, str]] = FOUR_PATHS,
    *,
    transport: str = "fc",
    controllers: bool = True,
    fabrics: bool = True,
) -> Scenario:
    """Return a healthy SAN with labelled ports. The LUNs are lun00, lun01 and so on."""
    ends = list(cabling)
    paths = [Path(f"n{node}", f"lun{lun:02}", *pair) for node in range(1, nodes + 1) for lun in range(luns) for pair in ends]
    return Scenario(paths, transport).label_all(controllers=controllers, fabrics=fabrics)


@st.composite
def scenarios(draw: Callable[[st.SearchStrategy[Any]], Any]) -> Scenario:
    """Generate a healthy SAN with irregular zoning and masking, one or two arrays, and only some labels and adapters known."""
    first = [*FOUR_PATHS, ("h3", "a0"), ("h1", "a02"), ("h2", "b12")]
    arrays = [first, [("h1", "a2"), ("h2", "b2"), ("h2", "b3")]][: draw(st.integers(1, 2))]
    paths = []
    for node in range(1, draw(st.integers(1, 4)) + 1):
        for number, possible in enumerate(arrays):
            zoned = draw(st.lists(st.sampled_from(possible), min_size=1, unique=True))
            for lun in range(draw(st.integers(1, 3))):
                ends = draw(st.just(zoned) | st.lists(st.sampled_from(zoned), min_size=1, max_size=5))  # a link may have two sessions
                paths += [Path(f"n{node}", f"lun{number}{lun}", *pair) for pair in ends]
    result = Scenario(paths, draw(st.sampled_from(["fc", "iscsi"]))).label_all(controllers=draw(st.booleans()), fabrics=draw(st.booleans()))
    for target in draw(st.sets(st.sampled_from(sorted({path.target for path in paths})), max_size=2)):
        result.label(target, controller="", fabric="")
    for node, host in sorted({(path.node, path.host) for path in paths}):
        result.report(node, host, adapter=draw(st.sampled_from(["", "0000:03:00", "0000:04:00"])))
    return result
