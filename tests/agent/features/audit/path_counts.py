"""Maps, namespaces and disks with given paths, and the verdict on whether they have more than one."""

from types import SimpleNamespace

from agent.features.audit.checks.failover.one_path import one_path_luns
from agent.features.audit.model.check import Examined, NotChecked, Warn
from apply.cells.direct_disks import DirectDisk, direct_disk_cells
from apply.cells.multipath_map import no_paths
from apply.config.model import Lun, Model
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, Cell
from tests.agent.features.audit.evidence import evidence_of
from tests.support.node_facts import node_facts_cell

CODE, A = "lun-with-one-path", "3600a"
FC = [f"fc:0x2100000e1e00010{port}>0x207000c0ff3a000{port}" for port in (1, 2)]
NVME = [f"nvme:tcp:10.0.{net}.11>10.0.{net}.10:4420" for net in (1, 2)]
DAEMON = node_facts_cell(daemon="running")
POD = ["mount:/var/lib/kubelet/plugins/x"]


def lun(*paths, wwid=A, used_by=("mount:/srv",), classes="active active", counts=None, dev="sda", state="healthy", reasons=(), **more):
    listed = [{"id": path, "class": cls} for path, cls in zip(paths, classes.split(), strict=False)]
    usable = sum(path["class"] == "active" for path in listed)
    detail = {"path_list": listed, "paths": no_paths() | {"usable": usable, "visible": len(paths)} | (counts or {}), **more}
    users = {} if used_by is None else {"used_by": list(used_by)}
    return Cell(MULTIPATH_MAP, wwid, state, reasons, detail | users, {"devs": {paths[0]: dev}})


def namespace(*paths):
    controllers = [{"id": path, "class": "active", "state": "live"} for path in paths]
    namespaces = [{"nsid": 1, "wwid": "eui.1", "paths": dict.fromkeys(paths, "optimized")}]
    detail = {"paths": no_paths() | {"usable": len(paths)}, "path_list": controllers, "namespaces": namespaces}
    return Cell(NVME_SUBSYSTEM, "nqn.a", "healthy", (), detail)


def disk(path, **fields):
    return DirectDisk(A, "sda", path, **{"used_by": ["mount:/srv"], "confirmed": True, **fields})


def config(wwid=A, defaults=None, **fields):
    settings = SimpleNamespace(**{"min_paths": Model().settings.min_paths, "expected_paths": "auto", **(defaults or {})})
    return SimpleNamespace(model=SimpleNamespace(settings=settings, luns={wwid: Lun(wwid, **fields)}), san={})


def host(*items):
    disks = [item for item in items if isinstance(item, DirectDisk)]
    return [DAEMON, *direct_disk_cells(disks, 0), *(item for item in items if item not in disks)]


def verdict(results):
    kinds = {type(result) for result in results}
    assert not kinds >= {Warn, NotChecked}
    return "warning" if Warn in kinds else "not checked" if NotChecked in kinds else "passed" if Examined in kinds else "exempt"


def verdict_on(*items, settings=None):
    return verdict(one_path_luns(evidence_of(settings, n1=host(*items))))
