"""The open maintenance windows and the counts of acceptances, which explain why a problem may not be reported."""

import time
from collections import Counter

from agent.cluster.san.labels import CONFIRMED_PREFIX
from agent.cluster.view.cluster_view import ClusterView
from agent.features.audit.acceptances import CHECK_OPTION
from agent.features.audit.san.weaknesses import ACCEPTED_PREFIX
from agent.responses.status import OpenMaintenanceJson
from apply.health.collect import parse_acceptance
from apply.health.maps.disk_risks import DISK_PREFIX, SIZE_PREFIX
from apply.health.nvme.namespaces import ACCEPTANCE_PREFIX
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM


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
    """Return the number of acceptances of each kind that has any. Those of LUNs that no longer exist are not counted."""
    config, luns = view.config, view.matrix.rows(MULTIPATH_MAP)
    counts: Counter[str] = Counter()
    for name in _with_accepted_paths(view):
        if name in luns or name in view.matrix.rows(NVME_SUBSYSTEM):
            counts["paths"] += 1
        elif name.removeprefix(ACCEPTANCE_PREFIX) in view.matrix.rows(NVME_SUBSYSTEM):
            counts["namespaces"] += 1
    for key in config.acks:
        for kind, prefix in (("disk", DISK_PREFIX), ("size", SIZE_PREFIX)):
            if key.startswith(prefix) and key.removeprefix(prefix) in luns:
                counts[kind] += 1
    for key, options in config.san.items():
        if key.startswith(ACCEPTED_PREFIX):
            counts["audit" if CHECK_OPTION in options else "san"] += 1
        elif key.startswith(CONFIRMED_PREFIX):
            counts["confirmation"] += 1
    return dict(sorted(counts.items()))


def _with_accepted_paths(view: ClusterView) -> set[str]:
    """Return the last parts of the keys `ack/<node>/<name>` that have not expired on at least one node."""
    config, now = view.config, time.time()
    names: set[str] = set()
    for key, (edit, options) in config.acks.items():
        node, _, name = key.removeprefix("ack/").partition("/")
        if name in names or node not in config.members:
            continue
        # A node has timers only for its own acceptances. Those of other nodes count as their author wrote them.
        period = view.expiry_timers.local_period(key, options) if node == view.own_name else None
        expires = parse_acceptance(options, edit).expires if period is None else period.expires
        if not expires or now < expires:
            names.add(name)
    return names
