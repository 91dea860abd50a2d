"""Scenarios with partitions, restored and cloned nodes, long absences, lossy networks and paused processes."""

from random import Random

import msgspec
import pytest

from gossip.events import EngineEffect, Send
from gossip.wire.messages import Digest, Hello
from scripts.simulation.scenario import LUN_KEY, SimulatedCluster
from scripts.simulation.world import product_hooks
from scripts.simulation.world.machine import Machine
from scripts.simulation.world.network import Frame, PartitionShape, SimulatedLink
from store.health.matrix import Freshness
from store.replica.feature_level import LEVEL_KEY, level_value

A, B, C = f"{LUN_KEY}a", f"{LUN_KEY}b", f"{LUN_KEY}c"


def test_a_partition_with_edits_on_both_sides_heals() -> None:
    story = SimulatedCluster(5)
    story.write("n1", A, {"alias": "common"})
    story.split({"n1", "n2"})
    story.wait(10)
    story.write("n1", A, {"alias": "left"})
    story.write("n4", A, {"alias": "right"})
    story.write("n2", B, {"alias": "b"})
    story.write("n5", C, {"alias": "c"})
    story.wait(60)
    assert story.sees("n1", "n4") is Freshness.OFFLINE and story.sees("n1", "n2") is Freshness.FRESH
    assert story.converge(30) < 12
    for name in ("n1", "n3", "n5"):
        assert story.conflicts(name) == [A]
        assert story.value(name, B) == {"alias": "b"} and story.value(name, C) == {"alias": "c"}
    story.resolve("n3", A, {"alias": "decided"})
    story.converge()
    assert story.conflicts("n4") == [] and story.value("n4", A) == {"alias": "decided"}


def test_a_section_is_removed_on_one_side_and_changed_on_the_other_and_the_level_is_raised() -> None:
    """A node that was offline and a node that is behind the stable clock also converge on the same value."""
    with product_hooks.override_limits({}, compaction_check_ms=500):
        story = SimulatedCluster(4, collect_edits=1)
        for key in (A, B):
            story.write("n1", key, {"alias": key[-1]})
        story.wait(2)
        story.kill("n4")
        story.split({"n1"})
        story.write("n1", A, {"alias": "changed"})
        story.write("n2", C, {"alias": "c"})
        story.write("n2", A, None)  # it has seen more, so it has the greater number
        story.heal()
        story.until(lambda: all(story.conflicts(name) == [A] for name in ("n1", "n2", "n3")), 30, "three see the conflict")
        assert {name: story.value(name, A) for name in ("n1", "n2", "n3")} == dict.fromkeys(("n1", "n2", "n3"), None)
        story.until(lambda: A not in story["n3"].host, 30, "the section is taken from the hosts")
        story.write("n3", LEVEL_KEY, level_value(2))
        story.until(lambda: all(story.value(name, A) == {"alias": "changed"} for name in ("n1", "n2", "n3")), 10, "the value is back")
        story.until(lambda: story["n2"].host.get(A) == {"alias": "changed"}, 30, "and on the hosts")
        story.start("n4")
        story.converge()
        for name in ("n1", "n4"):
            assert story.value(name, A) == {"alias": "changed"} and story.conflicts(name) == [A]
        story.resolve("n4", A, None)
        story.converge()
        assert story.value("n1", A) is None and story.conflicts("n1") == []


def test_one_node_is_killed_in_a_partition_and_comes_back() -> None:
    story = SimulatedCluster(3)
    story.split({"n1"})
    story.write("n1", A, {"alias": "one"})
    story.write("n2", B, {"alias": "two"})
    story.kill("n3")
    story.wait(20)
    story.heal()
    story.start("n3")
    story.converge()
    assert story.value("n3", A) == {"alias": "one"} and story.value("n3", B) == {"alias": "two"}


@pytest.mark.parametrize("shape", [PartitionShape.PORT, PartitionShape.ONE_WAY])
def test_a_one_way_partition_loses_no_edits(shape: PartitionShape) -> None:
    story = SimulatedCluster(4)
    story.one_way({"n1"}, {"n2", "n3", "n4"}, shape)
    story.wait(10)
    story.write("n1", A, {"alias": "one"})
    story.write("n3", B, {"alias": "three"})
    story.wait(10)
    story.converge()
    assert story.value("n2", A) == {"alias": "one"} and story.value("n1", B) == {"alias": "three"}


def test_a_node_that_is_down_blocks_compaction_and_catches_up() -> None:
    with product_hooks.override_limits({}, compaction_check_ms=500):
        story = SimulatedCluster(3)
        story.write("n1", A, {"alias": "old"})
        story.wait(5)
        story.kill("n3")
        story.write("n1", A, None)
        for n in range(20):
            story.write("n2", B, {"alias": f"b{n}"})
        story.wait(30)
        assert story["n1"].running.stability().blocked_by == ("n3",)
        story.start("n3")
        story.converge()
        assert story.value("n3", A) is None and story.value("n3", B) == {"alias": "b19"}
        story.wait(15)
        assert all(len(machine.disk.rows) < 20 for machine in story.world.members)


@pytest.mark.parametrize("whole", [False, True])
def test_a_restored_node_installs_a_snapshot_and_rewrites_its_edits_as_late(whole: bool) -> None:
    with product_hooks.override_limits({}, compaction_check_ms=500):
        story = SimulatedCluster(4)
        story.write("n1", A, {"alias": "first"})
        story.wait(3)
        story.backup("n4")
        story.write("n4", B, {"alias": "made on n4"})
        story.write("n1", A, {"alias": "second"})
        story.write("n2", A, None)
        for n in range(10):
            story.write("n2", C, {"alias": f"c{n}"})
        story.wait(10)
        assert not any(len(machine.disk.rows) > 14 for machine in story.world.members)
        story.kill("n4")
        story.world.restore(story["n4"], whole=whole)
        story.split({"n4"})
        story.start("n4")
        story.write("n4", A, {"alias": "unseen"})
        story.wait(3)
        story.converge(60)
        assert A in story.conflicts("n1"), "the late edit conflicts with the deletion"
        assert story.value("n4", B) == {"alias": "made on n4"} and story.value("n4", C) == {"alias": "c9"}


def test_a_restored_node_removes_nothing_from_its_host_after_syncing_with_an_equally_old_peer() -> None:
    """Both nodes have missed the same edit. Only the watermark file shows that this host once had a newer state."""
    story = SimulatedCluster(4)
    story.write("n1", A, {"alias": "one"})
    story.until(lambda: story["n3"].watermark.applied, 10, "n3 has applied something")
    story.kill("n4")
    story.backup("n3")
    story.write("n1", B, {"alias": "two"})
    story.until(lambda: B in story["n3"].host, 10, "n3 has applied it")
    story.wait(5)
    story.split({"n3", "n4"})
    story.restore("n3", whole=False)
    story.start("n4")
    story.wait(60)
    assert story.value("n3", A) and story.value("n3", B) is None and story["n3"].host.keys() == {A, B}
    assert not story["n3"].running.caught_up, "it has not met all"
    story.converge()
    assert story["n3"].host[B] == {"alias": "two"} and not story["n3"].watermark.restored


def test_a_wiped_node_recovers_everything_and_removes_nothing_from_its_host() -> None:
    story = SimulatedCluster(3)
    for key in (A, B, C):
        story.write("n2", key, {"alias": key[-1]})
    story.wait(3)
    host = dict(story["n2"].host)
    story.wipe("n2")
    story.wait(1)
    assert story["n2"].host == host
    story.converge()
    story.write("n2", A, {"alias": "again"})
    story.converge()
    assert story.value("n1", A) == {"alias": "again"}


def test_a_clone_is_detected_and_writes_nothing() -> None:
    story = SimulatedCluster(4)
    story.write("n2", A, {"alias": "before"})
    twin = story.clone("n2")
    story.until(lambda: any("clone" in story.alarms(name) for name in ("n1", "n3", "n4")), 10, "peers detect the clone")
    story.split({"n2"}, loud=True)  # peers reconnect to whichever of the two answers
    story.wait(0.5)
    story.heal()
    story.until(lambda: {"cloned"} & (story.alarms("n2") | story.alarms(twin)), 15, "one of the two is notified")
    writes = {name: story.world.edit(story[name], {B: {"alias": name}}) for name in ("n2", twin)}
    story.wait(3)
    answered = [name for name, request in writes.items() if request in story[name].accepted]
    assert len(answered) == 1, "one of the two is read-only"
    story.destroy(twin)
    story.wait(20)
    story.write("n2", C, {"alias": "after"})
    story.converge()


def test_a_restarted_node_is_not_mistaken_for_a_clone_even_if_its_hellos_are_lost(monkeypatch: pytest.MonkeyPatch) -> None:
    story = SimulatedCluster(4)
    wires = story.world.connections
    launch, lost = wires._transmit, list[int]()

    def without_hellos(machine: Machine, link: SimulatedLink, frame: Frame, *, counted: bool = True) -> None:
        if (machine.label, link.target) == ("n1", "n4") and isinstance(frame.message, Hello):
            lost.append(story.world.now)
        else:
            launch(machine, link, frame, counted=counted)

    with monkeypatch.context() as patch:
        patch.setattr(wires, "_transmit", without_hellos)
        story.kill("n1")
        story.start("n1")
        story.wait(12)
    assert len(lost) > 5, "it repeats its hello"
    assert all("cloned" not in story.alarms(name) and "clone" not in story.alarms(name) for name in ("n1", "n2", "n3", "n4"))
    story.converge()


def test_two_equal_late_edits_need_only_one_rewrite() -> None:
    with product_hooks.override_limits({}, compaction_check_ms=500):
        story = SimulatedCluster(4)
        story.write("n1", A, {"alias": "first"})
        story.write("n1", A, None)
        story.wait(0.3)
        for name in ("n3", "n4"):
            story.backup(name)
        for n in range(10):
            story.write("n2", C, {"alias": f"c{n}"})
        story.wait(8)
        for name in ("n3", "n4"):
            story.restore(name, whole=True)
            story.split({name})
            story.write(name, A, {"alias": "same"})
        first = story.world.net.partitions[0]
        story.world.connections.heal(first)
        story.until(lambda: story.value("n1", A) == {"alias": "same"}, 30, "the edit of n3 comes late")
        story.converge(60)
        assert "late-edits" in story.alarms("n3") and "late-edits" not in story.alarms("n4")
        assert [s.value for s in story["n1"].running.replica.registers.siblings(A)] == [{"alias": "same"}]


def test_edits_arrive_through_a_network_that_loses_a_fifth() -> None:
    story = SimulatedCluster(5)
    story.set_loss(0.2)
    for n in range(20):
        story.write(f"n{n % 5 + 1}", f"{LUN_KEY}{n % 8:x}", {"alias": f"{n}"})
        story.wait(0.5)
    story.converge(20)


@pytest.mark.slow
def test_no_running_node_is_reported_offline_while_a_fifth_of_messages_is_lost() -> None:
    story = SimulatedCluster(8)
    story.check.health.strict_liveness = True
    story.set_loss(0.2)
    story.wait(600)
    story.converge()


@pytest.mark.slow
def test_no_running_node_is_reported_offline_while_others_are_stopped() -> None:
    story = SimulatedCluster(8)
    story.check.health.strict_liveness = True
    random = Random(3)
    names = [f"n{n}" for n in range(1, 9)]
    for _ in range(100):
        stopped = random.sample(names, 2)
        story.stop(*stopped)
        story.wait(5)
        story.resume(*stopped)
        story.wait(1)
    story.converge()


def test_a_stopped_node_reads_unknown_then_offline_and_comes_back() -> None:
    story = SimulatedCluster(8)
    story.stop("n8")
    unknown = story.until(lambda: not any(story.sees(f"n{n}", "n8") is Freshness.FRESH for n in range(1, 8)), 10, "its cells are unknown")
    offline = story.until(lambda: all(story.sees(f"n{n}", "n8") is Freshness.OFFLINE for n in range(1, 8)), 20, "it is offline")
    assert unknown + offline <= 4
    story.resume("n8")
    story.converge()


def test_a_suspended_machine_finds_its_connections_dead_and_comes_back() -> None:
    story = SimulatedCluster(4)
    story.suspend("n4")
    story.until(lambda: all(story.sees(name, "n4") is Freshness.OFFLINE for name in ("n1", "n2", "n3")), 12, "it is offline")
    story.wait(60)
    story.write("n1", A, {"alias": "meanwhile"})
    story.resume("n4")
    assert story.converge(20) < 15
    assert story.value("n4", A) == {"alias": "meanwhile"}


def test_after_a_permanent_split_the_most_up_to_date_nodes_continue() -> None:
    """A node that has lost its database and its watermark knows no peers, so the two sides cannot reconnect."""
    story = SimulatedCluster(2)
    story.write("n1", A, {"alias": "a"})
    story.wait(1)
    story.wipe("n1")
    story.kill("n1")
    story["n1"].bootstrap = ()
    story.converge()
    assert [machine.label for machine in story.world.participants] == ["n2"]
    assert story.value("n2", A) == {"alias": "a"}


def test_a_killed_node_is_offline_everywhere_soon() -> None:
    story = SimulatedCluster(8)
    story.kill("n3")
    assert story.until(lambda: all(story.sees(f"n{n}", "n3") is Freshness.OFFLINE for n in (1, 2, 4, 5, 6, 7, 8)), 10, "it is offline") <= 3


def test_an_edit_request_is_not_lost_between_two_health_requests(monkeypatch: pytest.MonkeyPatch) -> None:
    """Only one digest per interval is answered, and two peers can stay in such a rhythm permanently."""
    story = SimulatedCluster(2)
    story.kill("n2")
    story.write("n1", A, {"alias": "missed"})
    send = story.world.connections.send

    def between(machine: Machine, effect: Send) -> list[EngineEffect]:
        if machine.label != "n2" or not isinstance(effect.message, Digest) or not effect.message.full:
            return send(machine, effect)
        short = Send(effect.keys, msgspec.structs.replace(effect.message, full=False, clock={}, floor={}))
        return [answer for each in (short, effect, short) for answer in send(machine, each)]

    monkeypatch.setattr(story.world.connections, "send", between)
    story.world.net.delay_ms = (1, 1)
    story.start("n2")
    story.until(lambda: story.value("n2", A), 5, "it gets what it missed")
