"""Derivation of the expected paths of a LUN from its iSCSI storage: one path for each portal of the target.

The initiator address and the portal group tag of a missing path are unknown, so its identity has `*` for both.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from apply.config.model import Storage
from apply.host.identity.path_identity import ANY_ENDPOINT, PathIdentity, PathKind, parse_path_identity
from apply.options.option import Scope
from apply.options.portals import DEFAULT_INTERFACE, canonical_portal
from apply.options.values import split_list


class IscsiTarget(NamedTuple):
    """The target of an `iscsi` storage. `interfaces` are names of open-iscsi's interface records."""

    name: str
    portals: tuple[str, ...]
    interfaces: tuple[str, ...]

    @property
    def portal_interfaces(self) -> tuple[tuple[str, str], ...]:
        """All (portal, interface) pairs. Each should have one session."""
        return tuple((portal, interface) for portal in self.portals for interface in self.interfaces)

    def approval(self, portal: str) -> str:
        """Return the name under which an admin allows a portal. It covers all targets."""
        return portal


def target_of(storage: Storage) -> IscsiTarget | None:
    """Return the target of a storage, or None if the storage has another type or incomplete options."""
    name, portals = storage.options.get("target", ""), split_list(storage.options.get("portals", ""))
    if storage.type != Scope.ISCSI or not name or not portals:
        return None
    return IscsiTarget(name, portals, split_list(storage.options.get("ifaces", "")) or (DEFAULT_INTERFACE,))


def is_enabled_on(storage: Storage, node: str) -> bool:
    """Return whether the storage is enabled on `node`."""
    return storage.enabled and (storage.nodes is None or node in storage.nodes)


class ExpectedPortals:
    """The portals through which one node should reach each LUN.

    A LUN belongs to an iSCSI storage that lists it in `wwids`, or whose volume for the LUN is the base of another storage. It
    belongs to a storage without `wwids` if one of its present or baseline paths leads to the storage's target.
    """

    def __init__(self, storages: Mapping[str, Storage], node: str) -> None:
        self._storages: list[tuple[Storage, IscsiTarget]] = []
        self._by_wwid: dict[str, list[int]] = defaultdict(list)
        self._by_target: dict[str, list[int]] = defaultdict(list)
        """The indexes into `_storages` by lower-case target name, for the storages without `wwids`."""
        base_volumes = defaultdict(list)
        for storage in storages.values():
            if storage.enabled and storage.base is not None:
                base_volumes[storage.base[0]].append(storage.base[1])
        for storage in storages.values():
            target = target_of(storage)
            if target is None or not is_enabled_on(storage, node):
                continue
            index = len(self._storages)
            self._storages.append((storage, target))
            if storage.wwids is None:
                self._by_target[target.name.lower()].append(index)
            for wwid in storage.wwids or base_volumes[storage.id]:
                self._by_wwid[wwid].append(index)

    def of(self, wwid: str, identities: Iterable[str] = ()) -> Mapping[str, tuple[str, ...]]:
        """Return the portals of a LUN with these paths, by target name. A portal is repeated for each interface."""
        indexes = list(self._by_wwid.get(wwid, ()))
        for name in targets_of(identities) if self._by_target else ():
            indexes += self._by_target.get(name, ())
        portals = {}
        for index in sorted(indexes):
            storage, target = self._storages[index]
            if storage.exposes(wwid):
                portals[target.name] = tuple(portal for portal, _ in target.portal_interfaces)
        return portals


def missing_portals(expected: Mapping[str, Iterable[str]], identities: Iterable[str]) -> tuple[str, ...]:
    """Return a sorted placeholder identity for each expected path that none of `identities` accounts for."""
    if not expected:
        return ()
    present = _count_by_portal(identities)
    missing = []
    for name, portals in expected.items():
        for portal, count in Counter(portals).items():
            shortfall = count - present[name.lower(), portal]
            missing += [
                PathIdentity(PathKind.ISCSI, ANY_ENDPOINT, name, portal, ANY_ENDPOINT, count=n).text() for n in range(1, shortfall + 1)
            ]
    return tuple(sorted(missing))


def _count_by_portal(identities: Iterable[str]) -> Counter[tuple[str, str]]:
    """Return the number of iSCSI paths for each lower-case target and portal."""
    counts: Counter[tuple[str, str]] = Counter()
    for path in map(parse_path_identity, identities):
        if path.portal:
            counts[path.target.lower(), canonical_portal(path.portal)] += 1
    return counts


def leads_to_session(missing: Iterable[str], sessions: Sequence[tuple[str, str]], present: Iterable[str] = ()) -> bool:
    """Return whether a missing path would use an iSCSI session that provides none of the `present` paths.

    `sessions` has a lower-case (target, portal) pair for each session. Several interfaces can be logged in to one portal.
    """
    if not sessions:
        return False
    provided = _count_by_portal(present)
    # A second path through the same session exists while a LUN has two numbers. Its loss says nothing about the session.
    first_paths = [identity for identity in missing if parse_path_identity(identity).count == 1]
    return any(sessions.count(portal) > provided[portal] for portal in _count_by_portal(first_paths))


def targets_of(identities: Iterable[str]) -> set[str]:
    """Return the lower-case names of the iSCSI targets that these paths reach through a known portal."""
    return {path.target.lower() for path in map(parse_path_identity, set(identities)) if path.portal}
