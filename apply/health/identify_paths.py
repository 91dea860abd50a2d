"""Identification of a map's paths from daemon and kernel data. `apply.host.identity.path_identity` defines the identity format."""

import re
from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from functools import lru_cache
from operator import attrgetter

import msgspec

from apply.host.identity.path_identity import (
    PHANTOM,
    UNKNOWN_ENDPOINT,
    UNREADABLE_PORT,
    PathIdentity,
    PathKind,
    iscsi_identity,
    nvme_identity,
    parse_path_identity,
    with_count_suffix,
)
from apply.host.identity.transports import is_in_session
from apply.host.path_facts import NoFacts, PathFacts
from apply.multipathd.topology import DaemonPath, sanitize

_UNKNOWN = ("", "[undef]", UNREADABLE_PORT, "(null)", "-")
PLAIN_IQN = re.compile(r"iqn\.[a-z0-9.:_-]+")
"""A target name without any character that separates the parts of an identity, or that JSON escapes."""
_ANY_TARGET = "iqn.\0"
"""A placeholder that sorts like a target name. No identity contains a control character."""
identifying_fields = attrgetter("dev", "host_wwpn", "target_wwpn", "target_wwnn", "host_adapter", "lun_hex")
"""The fields of a `DaemonPath` that `identify_path` reads."""


def identify_path(path: DaemonPath, facts: PathFacts, hcil: str = "") -> PathIdentity:
    """Return the identity of one path, without a duplicate count. `hcil` is its H:C:T:L, if known."""
    if _is_set(path.host_wwpn) and _is_set(path.target_wwpn):
        return PathIdentity(PathKind.FC, path.host_wwpn.lower(), path.target_wwpn.lower())
    # With only one port name, the node name below would make a Fibre Channel path look like SAS.
    has_fc_port = any(name == UNREADABLE_PORT or _is_set(name) for name in (path.host_wwpn, path.target_wwpn))
    if has_fc_port and not path.dev.startswith("nvme"):
        return PathIdentity(PathKind.FC, _or_placeholder(path.host_wwpn).lower(), _or_placeholder(path.target_wwpn).lower())
    if path.dev.startswith("nvme"):
        address = facts.nvme_address(path.dev)
        fallback = PathIdentity(PathKind.NVME, _or_placeholder(path.host_adapter), _or_placeholder(path.target_wwnn))
        return nvme_identity(address) if address else fallback
    if path.target_wwnn.startswith(("iqn.", "eui.", "naa.")):
        return iscsi_identity(_or_placeholder(path.host_adapter), path.target_wwnn, facts.iscsi_portal(path.dev))
    if _is_set(path.target_wwnn):
        return PathIdentity(PathKind.SAS, _or_placeholder(path.host_adapter), path.target_wwnn.lower())
    return PathIdentity(PathKind.OTHER, target=_location(path, facts, hcil))


def scsi_protocols(paths: Iterable[DaemonPath]) -> tuple[str, ...]:
    """Return the sorted SCSI protocols of the paths, as far as multipathd's data shows them. udev is not queried."""
    protocols = {identify_path(path, NoFacts()).protocol for path in paths}
    return tuple(sorted(protocol for protocol in protocols if protocol.startswith("scsi:")))


def identify_map_paths(
    paths: Iterable[DaemonPath],
    facts: PathFacts | None = None,
    hcil: Mapping[str, str] | None = None,
    gone: Callable[[str], bool] = lambda _dev: False,
    previous: Iterable[str] = (),
) -> list[tuple[str, DaemonPath]]:
    """Return (identity, path) for each path of one map, sorted by identity. Equal identities are numbered.

    `hcil` maps each device to its H:C:T:L. Paths without a device (`-`) all get the identity `phantom`. `previous` are the
    identities that the map's paths have had. A path keeps such an identity while the kernel reports only part of it.

    A path whose device is `gone` is omitted. This is checked after reading its facts, because without them the path would get a
    less specific identity that no path ever had.
    """
    facts = facts or NoFacts()
    addresses = hcil or {}
    named = [(_text(identify_path(p, facts, addresses.get(p.dev, ""))) if p.dev not in ("", "-") else PHANTOM.text(), p) for p in paths]
    named = [(name, p) for name, p in named if p.dev in ("", "-") or not gone(p.dev)]
    counts: dict[str, int] = {}
    result = []
    for name, path in sorted(_complete_identities(named, previous), key=lambda item: (item[0], len(item[1].dev), item[1].dev)):
        counts[name] = counts.get(name, 0) + 1
        result.append((with_count_suffix(name, counts[name]), path))
    return result


@lru_cache(maxsize=256)  # the LUNs of an array share their path identities
def _text(path_id: PathIdentity) -> str:
    return sanitize(path_id.text())


@lru_cache(maxsize=256)
def _endpoints(name: str) -> tuple[str, str] | None:
    parsed = parse_path_identity(name)
    return (parsed.host_endpoint, parsed.storage_endpoint) if parsed.has_endpoints else None


def is_stable_identity(name: str) -> bool:
    """Return whether a failed path will keep this identity when it works again."""
    parsed = parse_path_identity(name)
    return parsed.kind is not PathKind.PHANTOM and not parsed.is_partial


def single_failure_domain(names: Iterable[str]) -> bool:
    """Return whether there are several paths that all share one initiator or target port. Only transports that name both count."""
    endpoints = [ends for ends in map(_endpoints, names) if ends is not None]
    return len(endpoints) > 1 and any(len(set(ports)) == 1 for ports in zip(*endpoints, strict=True))


def _complete_identities(named: list[tuple[str, DaemonPath]], previous: Iterable[str]) -> list[tuple[str, DaemonPath]]:
    """Complete each partial identity with a matching previous identity that no other path has.

    The kernel does not know the initiator address of an iSCSI session that has lost its connection. When the session ends, it does
    not know the portal either. multipathd cannot name a Fibre Channel port that the kernel has removed.
    """
    # This saves parsing the identities of ordinary Fibre Channel paths at each poll.
    if not any(is_in_session(name) or UNKNOWN_ENDPOINT in name for name, _ in named):
        return named
    names, paths = zip(*sorted(named, key=lambda item: (len(item[1].dev), item[1].dev)), strict=True)
    known, target = frozenset(previous), paths[0].target_wwnn
    if not PLAIN_IQN.fullmatch(target) or not all(target in name for name in (*names, *known)):
        return list(zip(_completed(names, known), paths, strict=True))
    # Without the target's name, the cache also works for an array with one target for each LUN.
    names = tuple(name.replace(target, _ANY_TARGET) for name in names)
    known = frozenset(name.replace(target, _ANY_TARGET) for name in known)
    return [(name.replace(_ANY_TARGET, target), path) for name, path in zip(_completed(names, known), paths, strict=True)]


@lru_cache(maxsize=256)  # a broken session changes all its LUNs in the same way
def _completed(names: tuple[str, ...], previous: frozenset[str]) -> tuple[str, ...]:
    """Return the completed identities in the same order. An earlier path has the first choice."""
    free = Counter(msgspec.structs.replace(parse_path_identity(name), count=1) for name in sorted(previous))
    identities = [parse_path_identity(name) for name in names]
    free.subtract(identities)
    result = []
    for name, identity in zip(names, identities, strict=True):
        full = next((other for other in free if free[other] > 0 and identity.is_part_of(other)), None) if identity.is_partial else None
        if full is not None:
            free[full] -= 1
        result.append(full.text() if full is not None else name)
    return tuple(result)


def _location(path: DaemonPath, facts: PathFacts, hcil: str) -> str:
    """Return the location of a path that has no transport-specific identity."""
    ancestry = facts.ancestry(path.dev)
    if ancestry is not None:
        port = facts.target_port(path.dev)
        return f"{ancestry},{port}" if port else ancestry
    address = hcil.partition(":")[2] if "#" not in hcil else ""
    return f"{_or_placeholder(path.host_adapter)}>{_or_placeholder(path.target_wwnn)},{address or path.lun_hex or '-'}"


def _is_set(text: str) -> bool:
    return text not in _UNKNOWN


def _or_placeholder(text: str) -> str:
    return text if _is_set(text) else UNKNOWN_ENDPOINT
