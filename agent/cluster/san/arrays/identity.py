"""The identity of arrays: which array ports belong together, and which are proven to be on different arrays.

Two sets of ports that nothing joins are listed as two arrays, but they may still be one, as two SVMs of one ONTAP cluster are. Only
`Arrays.are_distinct` is evidence for a "yes".
"""

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping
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


class Arrays:
    """The arrays of one snapshot."""

    def __init__(self, luns: _LunsByPorts, profiles: Mapping[str, PortProfile], labels: Mapping[str, PortLabel]) -> None:
        """Identify the arrays. `luns` is the result of `luns_by_ports`."""
        self.profiles = profiles
        self._labels = labels
        self.sharing = _sharing_luns(luns)
        """The sets of ports that LUNs join. A stretched pair is one set."""
        self._ports = sorted(set().union(*self.sharing))
        self._of = {port: Array(frozenset({port}), self._label(port).array) for port in self._ports}
        for ports in components([*self._equal(self._system), *self._equal(lambda port: self._label(port).array)]):
            self._merge(ports)
        # From strong to weak evidence. None of it joins ports that a rule or the labels put on different arrays.
        self._join(self._equal(self._unique_node_name), self._have_other_names)
        self._join(self.sharing, self._have_other_names)
        if len(self.all()) > 1:
            self._join(self._equal_wwid_prefix(luns), self.are_distinct)
        self.without_controller_labels = self.all()
        """The arrays before equal labels of controllers have joined any."""
        self._join(self._equal(lambda port: self._label(port).controller), self.are_distinct)
        self._name_arrays()

    def all(self) -> list[Array]:
        """Return the arrays in the order of their lowest ports."""
        return list(dict.fromkeys(self._of.values()))

    def of(self, port: str) -> Array:
        """Return the array of a port. A port without paths is an array of its own."""
        return self._of.get(port) or Array(frozenset({port}), self._label(port).array)

    def profile(self, port: str) -> PortProfile:
        """Return what the nodes report about a port."""
        return self.profiles.get(port) or PortProfile()

    def are_distinct(self, port: str, other: str) -> bool:
        """Return whether two ports are proven to be on different arrays."""
        if other in self.of(port).ports:
            return False
        return self._have_other_names(port, other) or self._are_other_models(port, other)

    def possibly_same(self) -> list[set[str]]:
        """Return the ports of each set of arrays that have one vendor and are not proven to differ."""
        sets: list[Collection[str]] = [array.ports for array in self.all()]
        for ports in self._equal(lambda port: self.profile(port).vendor):
            lowest = sorted({min(self.of(port).ports) for port in ports})
            sets += [pair for pair in combinations(lowest, 2) if not self.are_distinct(*pair)]
        return components(sets)

    def _have_other_names(self, port: str, other: str) -> bool:
        labels = self.of(port).label, self.of(other).label
        if all(labels) and not same_name(*labels):
            return True
        first, second = self._system(port), self._system(other)
        return first is not None and second is not None and first[0] == second[0] and first[1] != second[1]

    def _are_other_models(self, port: str, other: str) -> bool:
        first, second = self.profile(port), self.profile(other)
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

    def _label(self, port: str) -> PortLabel:
        return self._labels.get(port) or PortLabel()

    def _system(self, port: str) -> tuple[str, str] | None:
        origin = self.profile(port).origin
        return (origin.scheme, origin.system) if origin is not None and origin.scheme else None

    def _unique_node_name(self, port: str) -> str:
        profile = self.profile(port)
        return profile.node_name if profile.family.unique_node_names else ""

    def _equal(self, key: Callable[[str], str | tuple[str, str] | None]) -> list[set[str]]:
        """Return the sets of ports that have the same key. An empty key is no evidence."""
        sets = defaultdict(set)
        for port in self._ports:
            if value := key(port):
                sets[value].add(port)
        return list(sets.values())

    def _equal_wwid_prefix(self, luns: _LunsByPorts) -> list[set[str]]:
        sets: dict[str, set[str]] = defaultdict(set)
        for ports, wwids in luns.items():
            if pattern := self.profile(min(ports)).family.wwid_prefix:
                for prefix in {match[0] for match in map(re.compile(pattern).match, wwids) if match}:
                    sets[prefix] |= ports
        return list(sets.values())

    def _join(self, evidence: Iterable[Collection[str]], differ: Callable[[str, str], bool]) -> None:
        """Merge the arrays that the evidence joins. If it leads to arrays that differ, the rest could be on either, and stays apart."""
        for ports in components([*evidence, *(array.ports for array in self.all())]):
            arrays = {self._of[port] for port in ports}
            identified: set[Array] = set()
            for first, second in combinations(arrays, 2):
                if any(differ(*pair) for pair in product(first.ports, second.ports)):
                    identified |= {first, second}
            self._merge({port for array in arrays - identified for port in array.ports})

    def _merge(self, ports: Collection[str]) -> None:
        label = min(filter(None, (self._label(port).array for port in ports)), default="")
        self._of.update(dict.fromkeys(ports, Array(frozenset(ports), label)))

    def _name_arrays(self) -> None:
        names = {array: array.label or self._model(array) for array in self.all()}
        uses = Counter(names.values())
        for array, name in names.items():
            is_ambiguous = name and not array.label and uses[name] > 1
            unique = f"{name}@{port_name(min(array.ports))}" if is_ambiguous else name
            self._of.update(dict.fromkeys(array.ports, array._replace(name=unique)))

    def _model(self, array: Array) -> str:
        models = (f"{profile.vendor} {profile.product}" for profile in map(self.profile, sorted(array.ports)))
        return " ".join(max(models, key=len).replace(",", " ").split())  # commas separate the parts in a request


def luns_by_ports(nodes: Iterable[SanNode]) -> dict[frozenset[str], set[str]]:
    """Return the LUNs by the set of array ports through which a node reaches them."""
    luns: dict[frozenset[str], set[str]] = defaultdict(set)
    for node in nodes:
        for group in node.groups:
            if ports := frozenset(path.array_port for path in group.pattern.paths if path.array_port):
                luns[ports] |= group.luns
    return luns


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
