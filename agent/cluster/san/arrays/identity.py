"""The identity of arrays: which array ports belong together, and which are proven to be on different arrays.

Two sets of ports that nothing joins are listed as two arrays, but they may still be one, as two SVMs of one ONTAP cluster are. Only
`Arrays.are_distinct` is evidence for a "yes".
"""

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import combinations, product
from typing import NamedTuple

from agent.cluster.san.arrays.families import FAMILIES, PortProfile
from agent.cluster.san.labels import PortLabel, same_name
from agent.cluster.san.parts import components
from agent.cluster.san.paths import SanNode
from agent.cluster.san.ports import port_name
from apply.host.identity.transports import Medium, is_nvme, medium_of

_LunsByPorts = Mapping[frozenset[str], Collection[str]]


class Array(NamedTuple):
    """One array. `label` is the admin's name for it. `name` is that label or else its model, and is empty if both are unknown."""

    ports: frozenset[str]
    label: str = ""
    name: str = ""


class _System(NamedTuple):
    """The identifier of an array by its family's rule. Only identifiers of one scheme can be compared."""

    scheme: str
    identifier: str


@dataclass(frozen=True, eq=False)
class Arrays:
    """The arrays of one snapshot, as `group_into_arrays` returns them."""

    profiles: Mapping[str, PortProfile]
    labels: Mapping[str, PortLabel]
    sharing: Sequence[set[str]]
    """The sets of ports that LUNs join. A stretched pair is one set."""
    by_port: Mapping[str, Array]
    """The array of each port that has paths, sorted by port."""
    without_controller_labels: Sequence[Array] = ()
    """The arrays before equal labels of controllers have joined any."""

    def all(self) -> list[Array]:
        """Return the arrays in the order of their lowest ports."""
        return list(dict.fromkeys(self.by_port.values()))

    def of(self, port: str) -> Array:
        """Return the array of a port. A port without paths is an array of its own."""
        return self.by_port.get(port) or Array(frozenset({port}), self.port_label(port).array)

    def profile(self, port: str) -> PortProfile:
        """Return what the nodes report about a port."""
        return self.profiles.get(port) or PortProfile()

    def port_label(self, port: str) -> PortLabel:
        """Return the admin's labels of a port."""
        return self.labels.get(port) or PortLabel()

    def are_distinct(self, port: str, other: str) -> bool:
        """Return whether two ports are proven to be on different arrays."""
        if other in self.of(port).ports:
            return False
        return _have_other_names(self, port, other) or _are_other_models(self, port, other)

    def possibly_same(self) -> list[set[str]]:
        """Return the ports of each set of arrays that have one vendor and are not proven to differ."""
        sets: list[Collection[str]] = [array.ports for array in self.all()]
        for ports in self.ports_with_equal(lambda port: self.profile(port).vendor):
            lowest = sorted({min(self.of(port).ports) for port in ports})
            sets += [pair for pair in combinations(lowest, 2) if not self.are_distinct(*pair)]
        return components(sets)

    def ports_with_equal(self, key: Callable[[str], str | _System | None]) -> list[set[str]]:
        """Return the sets of ports that have the same key. An empty key is no evidence."""
        sets = defaultdict(set)
        for port in self.by_port:
            if value := key(port):
                sets[value].add(port)
        return list(sets.values())


def group_into_arrays(luns: _LunsByPorts, profiles: Mapping[str, PortProfile], labels: Mapping[str, PortLabel]) -> Arrays:
    """Identify the arrays: begin with one for each port, and join them by the evidence. `luns` is the result of `luns_by_ports`."""
    ports = _one_array_per_port(luns, profiles, labels)
    same_system = ports.ports_with_equal(lambda port: _system(ports.profile(port)))
    same_array_label = ports.ports_with_equal(lambda port: ports.port_label(port).array)
    same_node_name = ports.ports_with_equal(lambda port: _unique_node_name(ports.profile(port)))
    same_controller_label = ports.ports_with_equal(lambda port: ports.port_label(port).controller)

    arrays = _merged(ports, components([*same_system, *same_array_label]))
    # From strong to weak evidence. None of it joins ports that a rule or the labels put on different arrays.
    arrays = _joined(arrays, same_node_name, unless=_have_other_names)
    arrays = _joined(arrays, arrays.sharing, unless=_have_other_names)
    if len(arrays.all()) > 1:  # saves a pass over the LUNs
        arrays = _joined(arrays, _same_wwid_prefix(arrays, luns), unless=Arrays.are_distinct)
    arrays = replace(arrays, without_controller_labels=arrays.all())
    arrays = _joined(arrays, same_controller_label, unless=Arrays.are_distinct)
    return _named(arrays)


def luns_by_ports(nodes: Iterable[SanNode]) -> dict[frozenset[str], set[str]]:
    """Return the LUNs by the set of array ports through which a node reaches them."""
    luns: dict[frozenset[str], set[str]] = defaultdict(set)
    for node in nodes:
        for group in node.groups:
            if ports := frozenset(path.array_port for path in group.pattern.paths if path.array_port):
                luns[ports] |= group.luns
    return luns


def _one_array_per_port(luns: _LunsByPorts, profiles: Mapping[str, PortProfile], labels: Mapping[str, PortLabel]) -> Arrays:
    empty = Arrays(profiles, labels, _sharing_luns(luns), by_port={})
    ports = sorted(set().union(*empty.sharing))
    return replace(empty, by_port={port: empty.of(port) for port in ports})


def _sharing_luns(luns: _LunsByPorts) -> list[set[str]]:
    # One pass over the LUNs is needed only if the ports are not all joined already.
    if len(joined := components(luns)) < 2:
        return joined
    first_port: dict[str, str] = {}
    shared = []
    for ports, members in luns.items():
        lowest = min(ports)
        shared.append({lowest, *(first_port.setdefault(lun, lowest) for lun in members)})
    return components([*joined, *shared])


def _system(profile: PortProfile) -> _System | None:
    origin = profile.origin
    if origin is None or not origin.scheme:
        return None
    return _System(origin.scheme, origin.system)


def _unique_node_name(profile: PortProfile) -> str:
    return profile.node_name if profile.family.unique_node_names else ""


def _same_wwid_prefix(arrays: Arrays, luns: _LunsByPorts) -> list[set[str]]:
    sets: dict[str, set[str]] = defaultdict(set)
    for ports, wwids in luns.items():
        if pattern := arrays.profile(min(ports)).family.wwid_prefix:
            for prefix in {match[0] for match in map(re.compile(pattern).match, wwids) if match}:
                sets[prefix] |= ports
    return list(sets.values())


def _have_other_names(arrays: Arrays, port: str, other: str) -> bool:
    """Return whether the labels or a family's rule put two ports on different arrays."""
    labels = (arrays.of(port).label, arrays.of(other).label)
    if all(labels) and not same_name(*labels):
        return True
    first = _system(arrays.profile(port))
    second = _system(arrays.profile(other))
    if first is None or second is None:
        return False
    return first.scheme == second.scheme and first.identifier != second.identifier


def _are_other_models(arrays: Arrays, port: str, other: str) -> bool:
    first = arrays.profile(port)
    second = arrays.profile(other)
    if first.family in FAMILIES and second.family in FAMILIES:
        return first.family != second.family
    same_vendor = first.vendor.casefold() == second.vendor.casefold()
    media = [medium_of(port), medium_of(other)]
    if None in media:
        return False  # the array may name itself differently over an unknown transport
    if media.count(Medium.SAS) == 1:
        return not (first.vendor and same_vendor)  # a few arrays have SAS ports beside their others
    if Medium.SAS in media:
        return False  # one enclosure can hold the disks of several vendors
    if first.node_name.startswith("nqn.") or second.node_name.startswith("nqn.") or is_nvme(port) or is_nvme(other):
        return False  # an array names itself differently over NVMe
    return bool(first.vendor and second.vendor) and not same_vendor


def _joined(arrays: Arrays, evidence: Iterable[Collection[str]], *, unless: Callable[[Arrays, str, str], bool]) -> Arrays:
    """Merge the arrays that the evidence joins. If it leads to arrays that differ, the rest could be on either, and stays apart.

    Two arrays differ if `unless` is true for any pair of their ports.
    """
    groups = []
    for ports in components([*evidence, *(array.ports for array in arrays.all())]):
        candidates = {arrays.by_port[port] for port in ports}
        differing: set[Array] = set()
        for first, second in combinations(candidates, 2):
            if any(unless(arrays, port, other) for port, other in product(first.ports, second.ports)):
                differing |= {first, second}
        groups.append({port for array in candidates - differing for port in array.ports})
    return _merged(arrays, groups)


def _merged(arrays: Arrays, groups: Iterable[Collection[str]]) -> Arrays:
    """Return the arrays with each group of ports as one array."""
    by_port = dict(arrays.by_port)
    for ports in groups:
        labels = (arrays.port_label(port).array for port in ports)
        array = Array(frozenset(ports), label=min(filter(None, labels), default=""))
        by_port.update(dict.fromkeys(ports, array))
    return replace(arrays, by_port=by_port)


def _named(arrays: Arrays) -> Arrays:
    names = {array: array.label or _model(arrays, array) for array in arrays.all()}
    uses = Counter(names.values())
    by_port = dict(arrays.by_port)
    for array, name in names.items():
        is_ambiguous = name and not array.label and uses[name] > 1
        unique = f"{name}@{port_name(min(array.ports))}" if is_ambiguous else name
        by_port.update(dict.fromkeys(array.ports, array._replace(name=unique)))
    return replace(arrays, by_port=by_port)


def _model(arrays: Arrays, array: Array) -> str:
    models = (f"{profile.vendor} {profile.product}" for profile in map(arrays.profile, sorted(array.ports)))
    return " ".join(max(models, key=len).replace(",", " ").split())  # commas separate the parts in a request
