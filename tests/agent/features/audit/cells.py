"""The cells of maps, NVMe subsystems and visible LUNs, which the audit compares between nodes."""

from apply.cells.multipath_map import no_paths
from store.health.cells import MULTIPATH_MAP, NODE_FACTS, NVME_SUBSYSTEM, Cell
from tests.agent.features.audit.layers.nvme_host import NQN

A, B, C = (f"3600c0ff0003a1111222233330{number}000000" for number in (1, 2, 3))
POD = {"used_by": ["mount:/var/lib/kubelet/plugins/x"]}


def lun(*groups, wwid=A, state="healthy", reasons=(), kind=MULTIPATH_MAP, **more):
    """Return a map with these priorities in each group. A negative priority stands for a failed path."""
    paths, priorities = [], {}
    for number, group in enumerate(groups, 1):
        for priority in group:
            priorities[f"p{len(paths)}"] = abs(priority)
            paths.append({"id": f"p{len(paths)}", "class": "active" if priority > 0 else "failed", "group": number})
    detail = {"vendor": "ACME", "product": "X", "path_list": paths, "paths": no_paths() | {"visible": len(paths)}, **more}
    return Cell(kind, wwid, state, reasons, detail, {"priorities": priorities})


def sees(**more):
    return Cell(NODE_FACTS, "node", "healthy", (), {"daemon": "running", "visible": [{"wwid": A, "paths": 4, **more}]})


def subsystem(namespaces, controllers="ab", state="live", nqn=NQN, **more):
    """Return a cell. `namespaces` has the controllers of each WWID as letters."""
    paths = [{"id": name, "class": "active" if state == "live" else "failed", "state": state} for name in controllers]
    listed = [{"wwid": wwid, "state": "healthy", "paths": dict.fromkeys(names, "optimized")} for wwid, names in namespaces.items()]
    detail = {
        "path_list": paths,
        "paths": no_paths() | {"visible": len(paths), "usable": len(paths) * (state == "live")},
        "namespaces": listed,
        **more,
    }
    return Cell(NVME_SUBSYSTEM, nqn, "healthy" if state == "live" else "failed", (), detail)
