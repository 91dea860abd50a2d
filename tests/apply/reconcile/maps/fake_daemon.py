"""A stand-in for `DaemonControl` whose maps a test sets directly, and builders for those maps."""

from apply.multipathd.map_states import MapState, MapStates, PathState
from apply.multipathd.topology import DaemonPath, DaemonSnapshot, LunPaths, Map, PathGroup, Topology
from apply.reconcile.maps.reconfigure_guard import MapGuard
from apply.syntax.reader import read_conf
from apply.volumes.activation.guard import ActivationGuard
from scripts.memory_records import MemoryRecords
from store.codes.finding import Finding
from store.codes.host import MAP_AT_RISK
from tests.apply.reconcile.restartable_host import A

SIZE = 2**26
QUEUES = "1 queue_if_no_path"


def make_map(*groups, failed="", name="db", features="0", **fields):
    """Return the map of the LUN A, with one group per argument and one path per letter. By default, it has sda and sdb."""

    def path(letter):
        dm_st, chk_st = ("failed", "faulty") if letter in failed else ("active", "ready")
        return DaemonPath(f"sd{letter}", f"8:{ord(letter)}", dm_st, "running", chk_st)

    path_groups = tuple(PathGroup("service-time 0", paths=tuple(map(path, group))) for group in groups or ["ab"])
    return Map(uuid=A, name=name, features=features, vend="LAB", prod="SAN", path_groups=path_groups, **fields)


def make_snapshot(*maps, config="", wwids=(A,)):
    """Return a snapshot in which each of the `wwids` has the paths sda and sdb."""
    paths = {wwid: LunPaths(wwid, {"sda": "0:0:0:1", "sdb": "1:0:0:1"}, bool(maps), "LAB", "SAN", SIZE) for wwid in wwids}
    return DaemonSnapshot(7, read_conf(config), Topology(maps), paths)


class FakeDaemon:
    """A daemon whose present state is `live`. It lists the `commands` that would change a map, and changes nothing.

    `guard` protects its maps at the time `now`. The LUNs in `stale` have a stale path, and `refused` has the WWID of each disk that only
    the kernel knows.
    """

    def __init__(self, live):
        self.live = live
        self.last = live
        self.reconfigure_sent = False
        self.release = (0, 9, 4)
        self.accepts_reloads = True
        self.commands = []
        self.now = 1000.0
        self.stale = set()
        self.refused = {}
        self.records = MemoryRecords()
        self.guard = self.new_guard()

    def new_guard(self):
        return MapGuard(self, self.records, self, lambda: self.now, self._stale_paths, ActivationGuard())

    async def _stale_paths(self, wwids, dead):
        return {wwid: Finding(MAP_AT_RISK, "a path leads to another disk", ids=(wwid,)) for wwid in self.stale.intersection(wwids)}

    def map_sizes(self, maps):
        return dict.fromkeys(maps, SIZE)

    def path_size(self, dev):
        return SIZE

    def disks_except(self, known):
        return self.refused

    async def read(self):
        self.last = self.live
        self.reconfigure_sent = False
        return self.live

    async def read_map_states(self):
        maps = {}
        for wwid, mpath in self.live.maps.items():
            active = sum(path.dm_st == "active" for _, path in mpath.paths())
            maps[wwid] = MapState(mpath.name, "dm-0", SIZE, mpath.queueing, mpath.queues, active, 0, False)
        return MapStates(maps, {wwid: dict.fromkeys(lun.hcil, PathState(SIZE)) for wwid, lun in self.live.lun_paths.items()})

    async def config(self):
        return self.live.config

    async def version(self):
        return self.release

    async def wait_idle(self):
        pass

    async def add_map(self, wwid):
        self.commands.append(("add", wwid))

    async def reload_map(self, name):
        self.commands.append(("reload", name))
        return self.accepts_reloads

    async def end_queueing(self, name):
        self.commands.append(("end queueing", name))
        return True

    async def disable_queueing(self, name):
        self.commands.append(("disable queueing", name))
        return True
