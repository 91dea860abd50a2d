"""The warnings of LUNs that describe how a node is set up, as entries of the audit.

The same codes can follow from a fault, which must not be accepted. An entry is therefore made only if no down path explains the
warning. Its ID depends on the node and the links, so an acceptance does not cover another cabling.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Set

from agent.cluster.san.graph import San
from agent.cluster.san.paths import UP_STATES, LunAccess, Pattern
from agent.features.audit.san.weaknesses import Weakness, identify
from store.codes.entry import Code
from store.codes.maps import (
    BELOW_EXPECTED,
    MORE_THAN_PEERS,
    PATH_USED_DIRECTLY,
    SINGLE_FAILURE_DOMAIN,
    UNLIKE_PEER,
)
from store.codes.table import CODE_TABLE, TOO_FEW_PATHS
from store.errors import amount

PATH_COUNT_CODES = (TOO_FEW_PATHS - {BELOW_EXPECTED}) | {MORE_THAN_PEERS, UNLIKE_PEER}
"""The warnings that a node ends itself when its current paths are accepted as the expected ones. `below-expected` is a loss."""

Warned = Mapping[tuple[Code, str], Set[str]]
"""The LUNs and subsystems that have a warning, by its code and node."""


def cabling_weaknesses(san: San, warned: Warned) -> Iterator[Weakness]:
    """Yield an entry for each warning, node and set of links."""
    for (code, name), ids in sorted(warned.items()):
        node = san.nodes[name]
        by_links: dict[tuple[str, ...], set[str]] = defaultdict(set)
        for pattern, luns in node.groups:
            if pattern.attachment is LunAccess.DIRECT or not _is_by_design(code, pattern):
                continue
            links = tuple(sorted({f"{path.host_port}>{path.array_port}" for path in pattern.paths}))
            resources = {node.subsystems.get(lun, lun) for lun in luns} if pattern.attachment is LunAccess.NVME else luns
            if affected := resources & ids:
                by_links[links] |= affected
        for links, members in by_links.items():
            message = f"{amount(len(members), 'LUN')} on {name}: {CODE_TABLE[code].description} ({code})"
            yield Weakness(identify(code, [name, *links]), (), (name,), frozenset(members), True, (), message, code)


def _is_by_design(code: Code, pattern: Pattern) -> bool:
    """Return whether the LUN would have this warning even if all its expected paths worked."""
    if all(path.state in UP_STATES for path in pattern.paths):
        return bool(pattern.paths)
    host_ports = {path.host_port for path in pattern.paths}
    array_ports = {path.array_port for path in pattern.paths}
    return code == SINGLE_FAILURE_DOMAIN and 1 in (len(host_ports), len(array_ports))


def direct_use_weakness(wwid: str, node: str, uses: Iterable[str], description: str) -> Weakness:
    """Return the entry for a LUN that is in use through one of its paths. Another LUN or another kind of user gets another ID."""
    kinds = sorted({use.partition(":")[0] for use in uses})
    weakness_id, message = identify(PATH_USED_DIRECTLY, [node, wwid, *kinds]), f"{wwid} on {node}: {description} ({PATH_USED_DIRECTLY})"
    return Weakness(weakness_id, (), (node,), frozenset({wwid}), True, (), message, PATH_USED_DIRECTLY)
