"""The links that this node needs, by which a scan tells a port that has failed from one that is unused."""

from agent.cluster.san.ports import port_name
from agent.cluster.view.cluster_view import ClusterView
from apply.host.scsi.scan_scope import ExpectedLinks


def expected_links(view: ClusterView) -> ExpectedLinks:
    """Return the links of this node's present and expected paths."""
    node, maps = view.own_name, view.maps(view.own_name)
    links = frozenset((port_name(link.host_port), port_name(link.array_port)) for link in view.san_index.snapshot_of(node).links)
    if not maps.cells or not maps.complete:
        return ExpectedLinks(links)
    return ExpectedLinks(links, bool(maps.learned), any(key.startswith(f"ack/{node}/") for key in view.config.acks))
