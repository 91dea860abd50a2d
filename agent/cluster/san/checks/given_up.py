"""The warning that the kernel permanently gives up an NVMe path if its part stays down for too long.

Only paths over IP need it. udev connects a Fibre Channel controller again when its port returns.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping

from agent.cluster.san.parts import Link
from apply.cells.audit.boot import UNLIMITED
from apply.cells.connections import ConnectionFacts
from apply.host.identity.transports import may_be_given_up
from apply.options.portals import canonical_portal
from store.errors import list_nodes


def give_up_warnings(links: Iterable[Link], connections: Mapping[str, ConnectionFacts], node_count: int) -> Iterator[str]:
    """Yield one warning for each `ctrl_loss_tmo` among the links that may go down, the shortest first."""
    nodes: dict[int | None, set[str]] = defaultdict(set)
    for link in links:
        if may_be_given_up(link.array_port) and _is_in_network(link):
            ports = connections.get(link.node, ConnectionFacts()).ports
            nodes[next((port.loss_seconds for port in ports if port.id == link.array_port), None)].add(link.node)
    nodes.pop(UNLIMITED, None)
    for seconds in sorted(nodes, key=lambda seconds: (seconds is None, seconds)):
        after = "`ctrl_loss_tmo` (not reported; 600 s by default)" if seconds is None else f"{seconds} s (`ctrl_loss_tmo`)"
        yield (
            f"after {after}, the kernel on {list_nodes(sorted(nodes[seconds]), node_count, 6)} gives up the NVMe paths that are down. "
            "If the work takes longer, they must be connected again, and `pathmesh status` shows how"
        )


def _is_in_network(link: Link) -> bool:
    """Return whether the array port has an IP address. That of a local disk is a PCI address."""
    return bool(canonical_portal(link.array_port.partition(":")[2]))
