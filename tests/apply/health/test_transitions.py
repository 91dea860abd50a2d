"""When a path counts as stuck in an ALUA transition, and when its map hangs."""

from types import SimpleNamespace

import pytest

from apply.health.maps.inputs import StuckPaths
from apply.health.transitions import TransitionWatcher
from apply.host.io_counters import DiskStats
from apply.multipathd.topology import DaemonPath, Map, PathGroup

STUCK = StuckPaths(frozenset({"sda"}))


class Host:
    """One map, whose only path is in transition unless a poll says otherwise."""

    def __init__(self):
        self._table = {}
        self._watcher = TransitionWatcher(SimpleNamespace(disk_stats=lambda: self._table))

    def poll(self, now, state="transitioning", check="ready", blocked=(), reads=0, writes=0, map_reads=0, in_flight=0):
        self._table = {"sda": DiskStats(reads, 0, writes, 0), "dm-0": DiskStats(map_reads, 0, 0, 0, in_flight=in_flight)}
        group = PathGroup(paths=(DaemonPath("sda", "8:0", "active", "running", check),))
        maps = {"w": Map("w", sysfs="dm-0", path_groups=(group,))}
        return self._watcher.update(maps, {"w": {"sda": state}} if state else {}, blocked, now).get("w")


def test_a_path_is_stuck_after_a_minute_until_the_transition_ends():
    host = Host()
    assert [host.poll(0), host.poll(59), host.poll(60), host.poll(61, state="")] == [None, None, STUCK, None]


@pytest.mark.parametrize("event", [{"state": ""}, {"state": "unavailable"}, {"check": "faulty"}, {"blocked": ["sda"]}])
def test_the_minute_starts_again_after_another_state(event):
    host = Host()
    assert [host.poll(0), host.poll(70, **event), host.poll(80), host.poll(139), host.poll(140)] == [None] * 4 + [STUCK]


@pytest.mark.parametrize("counter", ["reads", "writes"])
def test_a_stale_state_raises_nothing_while_the_path_completes_io(counter):
    host = Host()
    assert not any(host.poll(now, in_flight=3, **{counter: now}) for now in range(0, 300, 50))


def test_a_map_hangs_only_while_its_requests_wait_and_none_completes():
    host = Host()
    host.poll(0)
    assert host.poll(100, in_flight=1) == host.poll(129, in_flight=1) == STUCK
    assert host.poll(130, in_flight=1).io_hangs
    assert host.poll(140, in_flight=1, map_reads=1) == STUCK
