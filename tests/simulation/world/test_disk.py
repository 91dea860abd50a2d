"""The simulated disk: rollback detection, copies and checkpoints."""

from scripts.simulation.world import fake_keys
from scripts.simulation.world.disk import UNSYNCED_HEALTH_BATCHES, SimulatedDisk, SimulatedWatermark
from scripts.simulation.world.product_hooks import override_limits
from scripts.simulation.world.world import World
from store.replica.clocks import Dot

DOTS = [Dot(fake_keys.fake_actor("a"), n) for n in (1, 2, 3)]


def test_the_watermark_detects_an_older_database() -> None:
    guard, clock = SimulatedWatermark(epoch=3, least=5, ceiling=8, applied={b"a": 2}), {b"a": 2, b"b": 1}
    assert guard.fits(3, 5, clock) and guard.fits(4, 8, clock)
    assert not guard.fits(2, 5, clock) and not guard.fits(3, 4, clock) and not guard.fits(3, 9, clock)
    assert not guard.fits(3, 5, {b"a": 1, b"b": 1}), "edits that were in effect are missing"
    guard.lower({b"a": 1, b"b": 1})
    assert guard.fits(3, 5, {b"a": 1}) and guard.copy() == guard
    guard.applied = {b"a": 1, b"b": 4}
    guard.lower({}, had={b"a": 1, b"b": 3})
    assert guard.applied == {b"b": 4}, "what the database never had is not lost with its log"
    guard.restored = True
    guard.settle({b"b": 2}, 9)
    assert guard == SimulatedWatermark(epoch=3, least=9, ceiling=9, applied={b"b": 2})


def test_a_copy_does_not_follow_the_original() -> None:
    disk = SimulatedDisk()
    disk.append({DOTS[0]: b"1"})
    disk.edit_set = 0b1
    copy = disk.copy()
    disk.append({DOTS[1]: b"2"})
    disk.edit_set = 0b11
    assert (copy.rows, copy.edit_set) == ([b"1"], 0b1) and (disk.rows, disk.edit_set) == ([b"1", b"2"], 0b11)


def test_a_checkpoint_removes_rows_or_replaces_them_all() -> None:
    disk = SimulatedDisk()
    disk.append({dot: bytes([n]) for n, dot in enumerate(DOTS)})
    disk.install_checkpoint(b"base", (DOTS[1],), None)
    assert disk.rows == [b"\0", b"\2"] and disk.checkpoint == b"base"
    disk.install_checkpoint(b"other", (), {DOTS[2]: b"x"})
    assert disk.rows == [b"x"] and list(disk.dots) == [DOTS[2]]


def test_an_edit_is_stored_in_the_log_or_covered_by_the_checkpoint() -> None:
    with override_limits({}, compaction_check_ms=500):
        world = World(1, 3)
        world.compact_edits = 0
        machine, *others = world.machines.values()
        for each in (machine, *others):
            world.start(each)
        world.run(3_000)
        requests = [world.edit(machine, {"defaults": {"polling-interval": str(n)}}) for n in range(3)]
        world.run(1_000)
        world.until(lambda: machine.accepted[requests[0]] not in machine.disk.dots, 20_000, "the first is collected")
    assert all(machine.disk.contains(machine.accepted[request]) for request in requests)
    assert machine.accepted[requests[2]] in machine.disk.dots and not machine.disk.contains(DOTS[0])


def test_only_the_last_health_rows_can_be_lost() -> None:
    disk = SimulatedDisk()
    for n in range(10):
        disk.save_health({"n": bytes([n])})
    assert len(disk.health) == UNSYNCED_HEALTH_BATCHES and disk.health[-1] == {"n": b"\x09"}
