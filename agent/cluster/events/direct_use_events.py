"""Events for a node that starts or stops using a LUN through one of several paths, without a map."""

from agent.cluster.diagnosis.direct_use import single_path_uses
from agent.cluster.events.log import EventLog
from agent.cluster.view.cluster_view import ClusterView
from store.errors import abbreviate_list
from store.health.cells import DIRECT_DISKS

DIRECT_USE_ENDED = "{node} no longer uses a LUN through one path"
_MAX_LISTED = 16


class DirectUseEvents:
    """Logs one event whenever the LUNs that a node uses in this way, or their users, change."""

    def __init__(self, view: ClusterView, events: EventLog) -> None:
        self._view = view
        self._events = events
        self._logged: dict[str, object] = {}

    def check(self, node: str) -> None:
        """Compare the node's report with the last one that was logged. A node that does not know its disks produces no event."""
        if self._view.cell(node, DIRECT_DISKS, "1") is None:
            return
        uses = single_path_uses({node: self._view.direct_disks(node).disks})
        if uses == self._logged.get(node, {}):
            return
        self._logged[node] = uses
        wwids = sorted(wwid for wwid, _ in uses)
        names = abbreviate_list([*map(self._view.config.model.alias_or_wwid, wwids)], 3)
        how = "instead of a map" if any(disks[0].has_map for disks in uses.values()) else "without a map"
        message = f"{node} uses {names} through one path {how}" if wwids else DIRECT_USE_ENDED.format(node=node)
        self._events.append("direct-use", message, node=node, wwids=wwids[:_MAX_LISTED])
