"""Detection of a replaced host adapter: which expected paths of a LUN went away with it, and which new paths replace them."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import lru_cache
from ipaddress import ip_address
from typing import NamedTuple

from apply.cells.multipath_map import MapDetail
from apply.health.baseline import Baseline, most_common_count
from apply.health.classify import USABLE
from apply.host.identity.path_identity import ANY_ENDPOINT, parse_path_identity
from store.codes.maps import BELOW_EXPECTED, FEWER_THAN_PEERS, NO_OPTIMIZED
from store.codes.table import TOO_FEW_PATHS, worst_first

_SUPPRESSED_REASONS = (*sorted(TOO_FEW_PATHS - {BELOW_EXPECTED}, key=worst_first), NO_OPTIMIZED)
"""The reasons that any acceptance may suppress in addition to the loss of paths, which includes `below-expected`."""


class Replacement(NamedTuple):
    """The path identities before and after a replacement.

    `expected` are all paths that are expected afterwards. `obstacle`, if set, explains why the `gone` paths must stay expected.
    """

    gone: list[str]
    new: list[str]
    expected: list[str]
    obstacle: str


def find_replacements(maps: Mapping[str, MapDetail], baselines: Mapping[str, Baseline], ports: Iterable[str]) -> dict[str, Replacement]:
    """Return, by WWID, the replacement for each LUN that expects paths through a removed port.

    A port counts as removed if it is not among the host's `ports` and no path of any map uses it.
    """
    present_ports = {"", *map(_normalize_port, ports), *(_initiator_port(path.id) for detail in maps.values() for path in detail.path_list)}
    by_wwid = {wwid: _replacement(maps.get(wwid, MapDetail()), baselines[wwid], present_ports) for wwid in sorted(baselines)}
    return {wwid: change for wwid, change in by_wwid.items() if change is not None}


def block_if_hiding_problems(replacement: Replacement, reasons: Collection[str], peers: Sequence[int]) -> Replacement:
    """Add an obstacle if accepting the replacement would also suppress one of the cell's `reasons`, which no admin has reviewed.

    `peers` are the path counts of the other nodes. They are needed because the cell cannot report too few paths while it counts old
    and new paths together.
    """
    if len(replacement.expected) < (most_common_count(peers) or 0):
        reasons = (*reasons, FEWER_THAN_PEERS)
    hidden = ", ".join(code for code in _SUPPRESSED_REASONS if code in reasons)
    if replacement.obstacle or not hidden:
        return replacement
    return replacement._replace(
        obstacle=f"accepting the new paths could also hide {hidden}. If the current paths are correct, use `pathmesh lun accept`"
    )


def _replacement(detail: MapDetail, baseline: Baseline, ports: Collection[str]) -> Replacement | None:
    learned = {*baseline.identities, *baseline.before}  # temporarily dropped paths would become expected again
    gone = {name for name in learned if _initiator_port(name) not in ports}
    if not gone:
        return None
    later = {name for name in learned if all(name in baseline.successors.get(lost, ()) for lost in gone)}
    old_ports = {"", *map(_initiator_port, learned - later)}
    new = {path.id for path in detail.path_list if path.cls in USABLE and _initiator_port(path.id) not in old_ports}
    obstacle = ""
    if not new:
        obstacle = "no new path replaces the lost paths. Check the zoning and LUN masking for the new port"
    elif len(new) < len(gone):
        obstacle = f"{len(gone)} paths were lost, but only {len(new)} appeared. If that is correct, use `pathmesh lun accept`"
    elif not learned.issuperset(detail.missing_paths):
        obstacle = "the LUN has no path to a configured portal, and that path would no longer be expected. Restore the path first"
    return Replacement(sorted(gone), sorted(new), sorted(learned - gone | new), obstacle)


@lru_cache(maxsize=1024)
def _initiator_port(name: str) -> str:
    """Return the initiator port of a path, or an empty string if its identity does not contain one."""
    identity = parse_path_identity(name)
    return _normalize_port(identity.initiator) if identity.has_endpoints and identity.initiator != ANY_ENDPOINT else ""


def _normalize_port(port: str) -> str:
    """Normalize a port name. The kernel writes IPv6 addresses in full, and NVMe names an FC port `nn-WWNN:pn-WWPN`."""
    port = port.lower().rpartition("pn-")[2]
    try:
        return hex(int(port, 16)) if port.startswith("0x") else str(ip_address(port.strip("[]").partition("%")[0]))
    except ValueError:
        return port
