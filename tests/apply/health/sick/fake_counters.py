"""The monitor of sick paths on I/O counters that the test advances."""

from collections.abc import Mapping

from apply.health.maps.inputs import SickPaths
from apply.health.observation import NOT_OBSERVED, observe_maps
from apply.health.sick.monitor import SickPathMonitor
from apply.host.io_counters import DiskStats, ErrorCounts
from apply.host.path_facts import NoFacts
from apply.multipathd.topology import DaemonPath, Map, PathGroup, Topology
from tests.apply.health.maps.views import W, a_map, fc

SDA, SDB = "fc:0xa>0xaaaa", "fc:0xb>0xbbbb"


def one_group(*paths: DaemonPath, wwid: str = W, path_faults: int = 0) -> Map:
    return a_map(wwid=wwid, path_groups=(PathGroup(group=1, paths=paths),), path_faults=path_faults)


def stats(reads: int, read_ms: int) -> DiskStats:
    return DiskStats(reads, read_ms, 0, 0)


class FakeHost(NoFacts):
    """A host with a monitor. Each `window` advances its counters by ten seconds."""

    def __init__(self, *maps: Map) -> None:
        self.maps = maps or (one_group(fc("sda"), fc("sdb")),)
        devs = [path.dev for mpath in self.maps for _, path in mpath.paths()]
        self.stats: dict[str, DiskStats] = dict.fromkeys(devs, stats(0, 0))
        self.errors: dict[str, ErrorCounts] = dict.fromkeys(devs, (15, 0))
        self.inodes = dict.fromkeys(devs, 1)
        self.error_reads: list[str] = []
        self.monitor, self.now, self.observed = SickPathMonitor(self), 0.0, NOT_OBSERVED
        self.window()

    def cache_tokens(self) -> Mapping[str, object]:
        return self.inodes

    def disk_stats(self) -> dict[str, DiskStats]:
        return dict(self.stats)

    def error_counts(self, dev: str) -> ErrorCounts | None:
        self.error_reads.append(dev)
        return self.errors[dev]

    def window(self, times: int = 1, *, errors: ErrorCounts = (0, 0), requests: int = 100, **latencies: int) -> Mapping[str, SickPaths]:
        """Run reads on all paths, of 1 ms unless `latencies` says otherwise. `errors` occur on sdb."""
        for _ in range(times):
            self.now += 10
            self.stats = {
                dev: stats(old.reads + requests, old.read_ms + requests * latencies.get(dev, 1)) for dev, old in self.stats.items()
            }
            self.errors["sdb"] = (self.errors["sdb"][0] + errors[0], self.errors["sdb"][1] + errors[1])
            self.observed = observe_maps(Topology(self.maps), {}, self, self.observed.paths, {}, self.now, None, self.observed)
            self.monitor.update(self.observed, self.now)
        return self.monitor.sick


def large_host() -> FakeHost:
    others = [
        one_group(
            *(DaemonPath(f"sd{n}{p}", "8:0", "active", "running", "ready", host_wwpn=f"0x{p}", target_wwpn="0x1") for p in "ab"),
            wwid=f"3{n}",
        )
        for n in range(10, 109)
    ]
    return FakeHost(*others, one_group(fc("sda"), fc("sdb")))
