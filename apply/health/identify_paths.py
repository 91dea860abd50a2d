"""The identities of a map's paths, from what the daemon and the kernel say of them; `apply.host.path_identity` has their form."""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from functools import lru_cache

import msgspec

from apply.host.path_facts import NoFacts, PathFacts
from apply.host.path_identity import NOT_KNOWN, PHANTOM, PathIdentity, PathKind, counted, of_iscsi, of_nvme, parse
from apply.multipathd.topology import Path, clean

_UNKNOWN = ("", "[undef]", "(null)", "-")


def identity(path: Path, facts: PathFacts, hcil: str = "") -> PathIdentity:
    """The identity of one path, without the count. `hcil` is its H:C:T:L if known."""
    if path.host_wwpn not in _UNKNOWN and path.target_wwpn not in _UNKNOWN:
        return PathIdentity(PathKind.FC, path.host_wwpn.lower(), path.target_wwpn.lower())
    if path.dev.startswith("nvme"):
        address = facts.nvme_address(path.dev)
        return of_nvme(address) if address else PathIdentity(PathKind.NVME, _word(path.host_adapter), _word(path.target_wwnn))
    if path.target_wwnn.startswith(("iqn.", "eui.", "naa.")):
        return of_iscsi(_word(path.host_adapter), path.target_wwnn, facts.iscsi_portal(path.dev))
    if _known(path.target_wwnn):
        return PathIdentity(PathKind.SAS, _word(path.host_adapter), path.target_wwnn.lower())
    return PathIdentity(PathKind.OTHER, target=_place(path, facts, hcil))


def identities(
    paths: Iterable[Path],
    facts: PathFacts | None = None,
    hcil: Mapping[str, str] | None = None,
    gone: Callable[[str], bool] = lambda _dev: False,
    known: Iterable[str] = (),
) -> list[tuple[str, Path]]:
    """Each path of one map with its identity, counted where equal, in the order of the identities.

    `hcil` maps a device to its H:C:T:L. Phantoms (`-`) have no identity of their own and count as `phantom`. A path whose device is `gone`
    is left out; that is asked after its facts were read, for without them it would take a lesser identity that no path ever had. `known`
    are the identities that this map's paths have had: one of them is a path's while the kernel tells less of it.
    """
    facts = facts or NoFacts()
    places = hcil or {}
    named = [(_text(identity(p, facts, places.get(p.dev, ""))) if p.dev not in ("", "-") else PHANTOM.text(), p) for p in paths]
    named = [(name, p) for name, p in named if p.dev in ("", "-") or not gone(p.dev)]
    counts: dict[str, int] = {}
    result = []
    for name, path in sorted(_recognised(named, known), key=lambda item: (item[0], len(item[1].dev), item[1].dev)):
        counts[name] = counts.get(name, 0) + 1
        result.append((counted(name, counts[name]), path))
    return result


@lru_cache(maxsize=256)  # the LUNs of an array share their ways
def _text(found: PathIdentity) -> str:
    return clean(found.text())


@lru_cache(maxsize=256)
def _ends(name: str) -> tuple[str, str] | None:
    found = parse(name)
    return (found.near, found.far) if found.has_ends else None


def is_lasting(name: str) -> bool:
    """Whether a path that fails will have this identity when it works."""
    found = parse(name)
    return found.kind is not PathKind.PHANTOM and not found.is_partial


def single_failure_domain(names: Iterable[str]) -> bool:
    """Whether two or more paths share one initiator port or one target port; only of transports that name both."""
    near: set[str] = set()
    far: set[str] = set()
    count = 0
    for ends in map(_ends, names):
        if ends is not None:
            count += 1
            near.add(ends[0])
            far.add(ends[1])
            if len(near) > 1 and len(far) > 1:
                return False  # of most maps the first two paths tell
    return count > 1


def _recognised(named: list[tuple[str, Path]], known: Iterable[str]) -> list[tuple[str, Path]]:
    """The paths with their whole identities, where the kernel tells only a part for now and a known one that no other path has fits it.

    Of an iSCSI session that lost its connection the kernel does not know the initiator's address, and at its end not even the portal.
    """
    parts = {name: found for name, _ in named if name.startswith("iscsi:") and (found := parse(name)).is_partial}
    if not parts:
        return named
    free = Counter(msgspec.structs.replace(parse(name), count=1) for name in sorted(set(known)))
    free.subtract(parse(name) for name, _ in named)
    result = []
    for name, path in sorted(named, key=lambda item: (len(item[1].dev), item[1].dev)):
        whole = next((other for other in free if free[other] > 0 and parts[name].is_part_of(other)), None) if name in parts else None
        if whole is not None:
            free[whole] -= 1
        result.append((whole.text() if whole is not None else name, path))
    return result


def _place(path: Path, facts: PathFacts, hcil: str) -> str:
    """Where a path hangs of which nothing else is known."""
    ancestry = facts.ancestry(path.dev)
    if ancestry is not None:
        port = facts.target_port(path.dev)
        return f"{ancestry},{port}" if port else ancestry
    address = hcil.partition(":")[2] if "#" not in hcil else ""
    return f"{_word(path.host_adapter)}>{_word(path.target_wwnn)},{address or path.lun_hex or '-'}"


def _known(text: str) -> bool:
    return text not in _UNKNOWN


def _word(text: str) -> str:
    return text if _known(text) else NOT_KNOWN
