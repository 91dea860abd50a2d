"""The open maintenance windows and the counts of acceptances, which explain why a problem may not be reported."""

from collections import defaultdict

from agent.cluster.view.cluster_view import ClusterView
from agent.features.accept.stored import stored_acceptances
from agent.responses.status import OpenMaintenanceJson


def maintenance_json(view: ClusterView) -> list[OpenMaintenanceJson]:
    """Return the open windows of the parts of the SAN, and then those of the nodes."""
    parts = view.san_outages.parts_in_maintenance()
    windows: list[OpenMaintenanceJson] = []
    for name, window in sorted(view.san_maintenance().items()):
        title = parts[name].title if name in parts else name
        windows.append({"kind": "part", "id": name, "title": title, **window.json()})
    for name, window in sorted(view.maintenance().items()):
        windows.append({"kind": "node", "id": name, "title": f"node {name}", **window.json()})
    return windows


def acceptance_counts(view: ClusterView) -> dict[str, int]:
    """Return the number of acceptances of each kind that has any. For the kinds that name LUNs or subsystems, these are counted."""
    counted: dict[str, set[str]] = defaultdict(set)
    for acceptance in stored_acceptances(view):
        counted[acceptance.kind].update(acceptance.ids or [acceptance.id])
    return {kind: len(names) for kind, names in sorted(counted.items())}
