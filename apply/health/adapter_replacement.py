"""Which expected paths of a LUN went with an adapter, and whether new ones stand in their place. Pure."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import lru_cache
from ipaddress import ip_address
from typing import NamedTuple

from apply.cells.multipath_map import MapDetail
from apply.health.baseline import Baseline, usual
from apply.health.classify import USABLE
from apply.host.path_identity import ANY, parse
from store.codes.maps import BELOW_MIN_PATHS, FEWER_THAN_PEERS, NO_OPTIMIZED, SINGLE_PATH

_SILENCED = (SINGLE_PATH, BELOW_MIN_PATHS, FEWER_THAN_PEERS, NO_OPTIMIZED)
"""What any acceptance may declare to be right, beside the loss of paths."""


class Replacement(NamedTuple):
    """Paths by identity; `kept` are all that are expected afterwards. `obstacle` says why those that are `gone` must not be given up."""

    gone: list[str]
    new: list[str]
    kept: list[str]
    obstacle: str


def replacements(maps: Mapping[str, MapDetail], baselines: Mapping[str, Baseline], ports: Iterable[str]) -> dict[str, Replacement]:
    """By WWID, the LUNs with paths through a port that is not among the host's `ports`, and that no path of any map goes through."""
    there = {"", *map(_plain, ports), *(_port(path.id) for detail in maps.values() for path in detail.path_list)}
    found = {wwid: _replacement(maps.get(wwid, MapDetail()), baselines[wwid], there) for wwid in sorted(baselines)}
    return {wwid: each for wwid, each in found.items() if each is not None}


def hiding_nothing(found: Replacement, reasons: Collection[str], peers: Sequence[int]) -> Replacement:
    """With an obstacle if accepting would also end one of the cell's `reasons`, which nobody has looked at.

    `peers` say how many paths other nodes have: while old and new ones count together, the cell does not tell that it has fewer.
    """
    if len(found.kept) < (usual(peers) or 0):
        reasons = (*reasons, FEWER_THAN_PEERS)
    hidden = ", ".join(code for code in _SILENCED if code in reasons)
    if found.obstacle or not hidden:
        return found
    return found._replace(obstacle=f"that could also hide {hidden}; if its paths are right as they are: `pathmesh lun accept`")


def _replacement(detail: MapDetail, baseline: Baseline, ports: Collection[str]) -> Replacement | None:
    known = {*baseline.identities, *baseline.before}  # what is given up for a time would be expected again
    gone = {name for name in known if _port(name) not in ports}
    if not gone:
        return None
    later = {name for name in known if all(name in baseline.successors.get(each, ()) for each in gone)}
    old_ports = {"", *map(_port, known - later)}
    new = {path.id for path in detail.path_list if path.cls in USABLE and _port(path.id) not in old_ports}
    obstacle = ""
    if not new:
        obstacle = "it has no new path in their place; look at zoning and LUN masking for the new port"
    elif len(new) < len(gone):
        obstacle = f"{len(gone)} paths are gone and only {len(new)} came; if that is right: `pathmesh lun accept`"
    elif not known.issuperset(detail.missing_paths):
        obstacle = "it has no path to a configured portal, which would be given up too; bring that up first"
    return Replacement(sorted(gone), sorted(new), sorted(known - gone | new), obstacle)


@lru_cache(maxsize=1024)
def _port(name: str) -> str:
    """The host's end of a path; empty if its identity does not tell."""
    found = parse(name)
    return _plain(found.initiator) if found.has_ends and found.initiator != ANY else ""


def _plain(port: str) -> str:
    """One spelling: the kernel writes IPv6 addresses out, and NVMe names an FC port `nn-WWNN:pn-WWPN`."""
    port = port.lower().rpartition("pn-")[2]
    try:
        return hex(int(port, 16)) if port.startswith("0x") else str(ip_address(port.strip("[]").partition("%")[0]))
    except ValueError:
        return port
