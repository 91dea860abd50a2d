"""The event producer: each relevant change is logged once, bursts are summarized, and no change means no event."""

import asyncio
import re
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import msgspec
import pytest

from agent.base.access.usernames import acting_for
from agent.cluster.events import direct_use_events, pacing
from agent.cluster.events import producer as event_sources
from agent.cluster.events.cause_events import BEGAN, CHANGED, ENDED
from agent.cluster.events.flap_damping import FLAP_CHANGES
from agent.cluster.events.kinds import AGENT_STOPPED, EVENT_KINDS
from agent.cluster.events.log import EventLog
from agent.cluster.events.producer import EventProducer
from agent.edits.writer import ExpectedDigests
from agent.features.audit.report.double_mounts import DoubleUseEvents
from agent.features.tasks.events import TASK_KINDS
from agent.host import loops
from apply.cells.apply_outcome import ApplyError, ApplyOutcome, ApplyState, apply_cell
from apply.tasks.entry import Operation, Task, creation_changes
from gossip.events import Publish
from gossip.peers.failure_detector import FailureDetector
from gossip.runner import boottime_ms
from store.codes.finding import Finding
from store.document import WWID_PREFIX
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, STORAGE, Cell
from store.health.matrix import Freshness
from store.limits import limit
from store.replica.auth.members import MEMBER_PREFIX, MemberState, member_value
from store.replica.feature_level import LEVEL_KEY, MAX_LEVEL, VALUE_BEATS_DELETION_LEVEL, level_value
from tests.agent.cluster.events.recorder import A, EventRecorder, Journal
from tests.support.edits import Scribe
from tests.support.waiting import until

pytestmark = pytest.mark.anyio

KEY = WWID_PREFIX + A


def cell(state: str = "healthy", wwid: str = A, *reasons: str) -> Cell:
    return Cell(MULTIPATH_MAP, wwid, state, reasons, {"alias": None})


async def write(node: Any, changes: Any, reason: str = "") -> str:
    return str((await node.writer.change(changes, ExpectedDigests(), reason=reason)).edit)


async def wait_until_fresh(cluster: Any) -> None:
    def fresh() -> bool:
        for node in cluster.nodes.values():
            node.tick()
        return all(set(node.view.freshness_by_node().values()) == {Freshness.FRESH} for node in cluster.nodes.values())

    await until("all nodes are reachable", fresh)


async def wait_for_cell(cluster: Any, reasons: tuple[str, ...]) -> None:
    """Wait until n1 has the cell of n2 with these reasons."""

    def here() -> bool:
        for node in cluster.nodes.values():
            node.tick()
        found = cluster["n1"].view.cell("n2", MULTIPATH_MAP, A)
        return found is not None and found.reasons == reasons

    await until("the cell is there", here)


async def test_start_and_stop_are_logged_but_the_initial_state_is_not(memory_cluster: Any) -> None:
    node = memory_cluster("n1", "n2")["n1"]
    await write(node, {KEY: {"alias": "a"}})
    node.runner.observe([cell()])
    events = EventLog(Journal())
    producer = EventProducer(node.engine, node.view, events, node.members.status_of)
    producer.on_start()
    producer.on_change(Publish(keys=frozenset({KEY}), health=frozenset({"n1"}), freshness=frozenset({"n1", "n2"})))
    producer.on_stop()
    logged = [msgspec.json.decode(event.json()) for event in (await events.read(None, 100)).events]
    assert [event["kind"] for event in logged] == ["agent-started", AGENT_STOPPED]
    assert logged[0]["node"] == "n1" and logged[0]["epoch"] == 1 and logged[0]["version"]


async def test_an_edit_is_logged_with_its_author_and_sections(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    await cluster.converged()
    recorder = [EventRecorder(cluster[name]) for name in ("n1", "n2")]
    edit = await write(cluster["n2"], {KEY: {"alias": "a"}, "defaults": {"polling-interval": "5"}}, "new array")
    await cluster.converged()
    for each in recorder:
        [event] = each.of("edit")
        assert (event["edit"], event["author"], event["reason"], event["edit_kind"]) == (edit, "n2", "new array", "change")
        assert event["keys"] == ["defaults", KEY] and event["more_keys"] == 0 and KEY in event["message"]
    many = await write(cluster["n1"], {f"{WWID_PREFIX}3{n:032x}": {} for n in range(40)})
    [event] = recorder[0].of("edit")
    assert event["edit"] == many and len(event["keys"]) == 16 and event["more_keys"] == 24 and "37 more" in event["message"]
    assert recorder[0].new_events() == []


async def test_a_burst_of_edits_is_summarized(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    await cluster.converged()
    cluster.network.cut(cluster["n1"].key, cluster["n2"].key)
    recorder = EventRecorder(cluster["n2"])
    for n in range(limit("events_at_once") + 40):
        await write(cluster["n1"], {"defaults": {"polling-interval": str(n % 60 + 1)}})
    cluster.network.heal_all()
    await cluster.converged()
    logged = recorder.of("edit", "more")
    edits, more = [e for e in logged if e["kind"] == "edit"], [e for e in logged if e["kind"] == "more"]
    assert len(edits) + sum(e["count"] for e in more) == limit("events_at_once") + 40
    assert all(e["of"] == "edit" and str(e["count"]) in e["message"] for e in more)


async def test_a_conflict_is_logged_when_it_opens_and_when_it_is_resolved(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    await cluster.converged()
    recorder = EventRecorder(cluster["n1"])
    cluster.network.cut(cluster["n1"].key, cluster["n2"].key)
    with acting_for("alice"):
        edits = {await write(cluster[name], {KEY: {"alias": name}}) for name in ("n1", "n2")}
    cluster.network.heal_all()
    await cluster.converged()
    [opened] = recorder.of("conflict-opened")
    assert opened["key"] == KEY and set(opened["edits"]) == edits and "alice@n1, alice@n2" in opened["message"]
    assert opened["writers"] == ["alice@n1", "alice@n2"]
    assert opened["applied"] in edits and "a fixed rule picks" in opened["message"]
    siblings = cluster["n2"].engine.replica.registers.siblings(KEY)
    written = await cluster["n2"].writer.resolve(KEY, [str(s.dot) for s in siblings], take=1, value=None, reason="")
    await cluster.converged()
    [ended] = recorder.of("conflict-opened", "conflict-resolved")
    assert ended["kind"] == "conflict-resolved" and ended["key"] == KEY and ended["edit"] == str(written.edit) and "n2" in ended["message"]
    assert ended["writers"] == ["n2"]


async def test_a_value_that_a_raised_level_restores_is_logged(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    await write(cluster["n1"], {KEY: {"alias": "a"}})
    await cluster.converged()
    recorder = EventRecorder(cluster["n1"])
    cluster.network.cut(cluster["n1"].key, cluster["n2"].key)
    value = await write(cluster["n1"], {KEY: {"alias": "b"}})
    await write(cluster["n2"], {"defaults": {"polling-interval": "7"}})
    await write(cluster["n2"], {KEY: None})
    cluster.network.heal_all()
    await cluster.converged()
    [opened] = recorder.of("conflict-opened", "conflict-changed")
    assert "the removal from n2 is applied" in opened["message"] and KEY not in cluster["n1"].view.config.document
    await write(cluster["n2"], {LEVEL_KEY: level_value(VALUE_BEATS_DELETION_LEVEL)})
    await cluster.converged()
    [changed] = recorder.of("conflict-opened", "conflict-changed")
    assert changed["applied"] == value
    assert "the value from n1 is applied instead, because a value takes precedence over a removal" in changed["message"]
    assert cluster["n1"].view.config.document[KEY] == {"alias": "b"}


async def test_maintenance_is_logged_with_a_readable_message(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    node = cluster["n1"]
    recorder = EventRecorder(node)
    await node.members.set_maintenance("n2", True)
    await node.members.set_maintenance("n2", True, reason="new HBA")
    await node.members.set_maintenance("n2", False)
    logged = [event["message"] for event in recorder.of("edit")]
    assert logged == ["n1 started maintenance for n2", "n1 started maintenance for n2: new HBA", "n1 ended maintenance for n2"]


async def test_a_member_that_left_has_no_online_or_offline_events(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = memory_cluster("n1", "n2")
    node = cluster["n1"]
    recorder = EventRecorder(node)
    flapping = {"n2"}
    monkeypatch.setattr(FailureDetector, "flapping", lambda _, name, now: name in flapping)
    news = Publish(freshness=frozenset({"n2"}))
    recorder.producer.on_change(news)
    assert [event["flapping"] for event in recorder.of("node-flapping")] == [True]
    left = msgspec.structs.replace(node.engine.replica.registry.by_name["n2"], state=MemberState.LEFT)
    await node.writer.record({MEMBER_PREFIX + "n2": member_value(left)})
    recorder.new_events()
    for still in (True, False):
        flapping = {"n2"} if still else set()
        recorder.producer.on_change(news)
        assert recorder.of("node-flapping") == []


async def test_membership_changes_are_logged(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2", "n3")
    await cluster.converged()
    node = cluster["n1"]
    recorder = EventRecorder(node)
    await node.writer.record({MEMBER_PREFIX + "n4": member_value(Scribe.member("n4"))})
    assert [(e["kind"], e["node"]) for e in recorder.new_events() if e["kind"].startswith("member")] == [("member-joined", "n4")]
    for name, state in (("n2", MemberState.RETIRED), ("n3", MemberState.LEFT)):
        member = node.engine.replica.registry.by_name[name]
        await node.writer.record({MEMBER_PREFIX + name: member_value(msgspec.structs.replace(member, state=state))})
    logged = [(e["kind"], e["node"]) for e in recorder.new_events() if e["kind"].startswith("member")]
    assert logged == [("member-retired", "n2"), ("member-left", "n3")]


@pytest.mark.slow
async def test_a_lost_node_is_logged_with_one_event_for_all_its_cells(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    luns = [f"3{n:032x}" for n in range(100)]
    for node in cluster.nodes.values():
        node.runner.observe([cell(wwid=wwid) for wwid in luns])
    await wait_until_fresh(cluster)
    await write(cluster["n1"], {WWID_PREFIX + wwid: {} for wwid in luns})
    await cluster.converged()
    recorder = EventRecorder(cluster["n1"])
    cluster.network.cut(cluster["n1"].key, cluster["n2"].key)
    logged: list[dict[str, Any]] = []

    def gone() -> bool:
        cluster["n1"].tick()
        logged.extend(recorder.new_events())
        return cluster["n1"].view.freshness_by_node()["n2"] is Freshness.OFFLINE

    await until("n2 is lost", gone, 20)
    logged += recorder.new_events()
    moves = [(e["before"], e["after"]) for e in logged if e["kind"] == "node"]
    assert moves[0][0] == "online" and moves[-1][1] == "offline" and all(e["node"] == "n2" for e in logged if e["kind"] == "node")
    assert [e for e in logged if e["kind"] == "cell"] == [], "a hundred cells say nothing that the node's loss does not say"
    swept = [e for e in logged if e["kind"] == "cells"]
    assert swept and all((e["node"], e["states"]) == ("n2", {"unknown": 100}) for e in swept)
    assert swept[-1]["reasons"] == ["reporter-offline"]
    cluster.network.heal_all()
    await wait_until_fresh(cluster)
    back = recorder.new_events()
    assert [e["after"] for e in back if e["kind"] == "node"][-1] == "online"
    [swept_back] = [e for e in back if e["kind"] == "cells"]
    assert (swept_back["states"], swept_back["reasons"]) == ({"healthy": 100}, [])


async def test_a_changed_cell_is_logged_with_its_lun(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    await write(cluster["n1"], {KEY: {"alias": "vmpool"}, "storage/san": {"type": "multipath"}})
    await cluster.converged()
    for node in cluster.nodes.values():
        node.runner.observe([cell()])
    await wait_until_fresh(cluster)
    await wait_for_cell(cluster, ())
    recorder = EventRecorder(cluster["n1"])
    cluster["n2"].runner.observe([cell("degraded", A, "path-lost")])
    await wait_for_cell(cluster, ("path-lost",))
    logged = recorder.new_events()
    [change] = [e for e in logged if e["kind"] == "cell"]
    assert {k: change[k] for k in ("node", "resource_kind", "id", "before", "after", "reasons")} == {
        "node": "n2",
        "resource_kind": MULTIPATH_MAP,
        "id": A,
        "before": "healthy",
        "after": "degraded",
        "reasons": ["path-lost"],
    }
    [lun] = [e for e in logged if e["kind"] == "lun"]
    assert (lun["wwid"], lun["before"], lun["after"]) == (A, "healthy", "degraded") and "vmpool" in lun["message"]
    cluster["n2"].runner.observe([cell("degraded", A, "path-lost", "path-failed")])
    await wait_for_cell(cluster, ("path-lost", "path-failed"))
    logged = recorder.new_events()
    assert [(e["kind"], e["reasons"]) for e in logged] == [("cell", ["path-lost", "path-failed"])]
    assert recorder.new_events() == []


@pytest.mark.slow
async def test_a_flapping_port_under_many_luns_is_logged_once(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    node, now = memory_cluster("n1")["n1"], [1000.0]
    monkeypatch.setattr("agent.cluster.events.producer.time.monotonic", lambda: now[0])
    luns = [f"3{n:032x}" for n in range(60)]
    await write(node, {WWID_PREFIX + wwid: {} for wwid in luns})
    node.runner.observe([cell(wwid=wwid) for wwid in luns])
    recorder, logged = EventRecorder(node), []
    for n in range(200):
        now[0] += 10
        node.runner.observe([cell("healthy", wwid) if n % 2 else cell("degraded", wwid, "path-failed") for wwid in luns])
        logged += recorder.new_events()
    kinds = Counter(event["kind"] for event in logged)
    assert len(logged) < 1200 and kinds["flapping"] == 1 and kinds["settled"] == 0, kinds
    [begins] = [event for event in logged if event["kind"] == "flapping"]
    assert (begins["node"], begins["count"], len(begins["ids"])) == ("n1", 60, 8) and "60 LUNs" in begins["message"]
    node.runner.observe([cell("failed", luns[0], "all-paths-failed"), *(cell(wwid=wwid) for wwid in luns[1:])])
    assert [(e["kind"], e["after"]) for e in recorder.new_events()] == [("lun", "failed"), ("cell", "failed")], "a worse state is logged"
    now[0] += 600
    [over] = recorder.new_events()
    assert (over["kind"], over["count"], over["states"]) == ("settled", 60, {"failed": 1, "healthy": 59})


async def test_a_storage_state_change_is_logged(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    await write(node, {"storage/vm": {"type": "lvm", "vgname": "vg"}})
    node.runner.observe([Cell(STORAGE, "vm", "healthy", (), {"type": "lvm", "free_bytes": 2})])
    recorder = EventRecorder(node)
    node.runner.observe([Cell(STORAGE, "vm", "healthy", (), {"type": "lvm", "free_bytes": 1})])
    assert recorder.new_events() == [], "how full it is, is no event"
    node.runner.observe([Cell(STORAGE, "vm", "degraded", ("pv-missing",), {"type": "lvm"})])
    [logged] = recorder.new_events()
    assert {name: logged[name] for name in ("kind", "resource_kind", "id", "node", "before", "after", "reasons")} == {
        "kind": "cell",
        "resource_kind": "storage",
        "id": "vm",
        "node": "n1",
        "before": "healthy",
        "after": "degraded",
        "reasons": ["pv-missing"],
    }
    assert logged["message"] == "storage vm on n1 is degraded, was healthy (pv-missing)"


async def test_a_change_that_is_reverted_before_the_next_scan_is_not_logged(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    node.runner.observe([cell()])
    recorder = EventRecorder(node)
    node.runner.observe([cell("degraded", A, "path-lost")])
    assert [e["kind"] for e in recorder.new_events(scan=False)] == []
    node.runner.observe([cell()])
    assert recorder.new_events() == []


async def test_an_apply_is_logged_when_its_state_or_errors_change(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    recorder = EventRecorder(node)

    def report(state: ApplyState, *codes: str, applied: str = "d") -> list[tuple[str, str, list[str]]]:
        outcome = ApplyOutcome(state, "d", applied, errors=tuple(ApplyError(code, "m") for code in codes))
        node.runner.observe([apply_cell(outcome, 1.0)])
        return [(e["before"], e["after"], e["codes"]) for e in recorder.of("apply", "cell")]

    assert report(ApplyState.IN_SYNC) == [("pending", "in-sync", [])]
    assert report(ApplyState.IN_SYNC, applied="e") == []
    assert report(ApplyState.FAILED, "not-installed") == [("in-sync", "failed", ["not-installed"])]
    assert report(ApplyState.FAILED, "daemon-down") == [("failed", "failed", ["daemon-down"])]
    assert report(ApplyState.IN_SYNC) == [("failed", "in-sync", [])]


async def test_a_repeated_alarm_is_rate_limited(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    recorder = EventRecorder(memory_cluster("n1")["n1"])
    for _ in range(5):
        recorder.producer.on_alarm(Finding("bad-peer", "peer n2 sent garbage"))
    recorder.producer.on_alarm(Finding("bad-peer", "peer n3 sent garbage"))
    logged = recorder.of("alarm")
    assert [(e["code"], e["message"]) for e in logged] == [("bad-peer", "peer n2 sent garbage"), ("bad-peer", "peer n3 sent garbage")]
    monkeypatch.setattr("agent.cluster.events.producer.ALARM_REPEAT_SECONDS", 0.0)
    recorder.producer.on_alarm(Finding("bad-peer", "peer n2 sent garbage", parameters=(("peer", "n2"),)))
    assert [event["parameters"] for event in recorder.of("alarm")] == [{"peer": "n2"}]
    monkeypatch.undo()
    for n in range(500):
        recorder.producer.on_alarm(Finding("flood", str(n)))
    assert len(recorder.new_events()) <= limit("events_at_once")


async def test_very_many_cells_are_counted(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    luns = [f"3{n:032x}" for n in range(500)]
    node.runner.observe([cell(wwid=wwid) for wwid in luns])
    recorder = EventRecorder(node)
    node.runner.observe([cell("degraded", wwid, "path-lost") for wwid in luns])
    logged = recorder.new_events()
    kinds = Counter(e["kind"] for e in logged)
    assert kinds["cell"] == limit("events_at_once") and len(logged) < 3 * limit("events_at_once")
    assert sum(e["count"] for e in logged if e["kind"] == "more" and e["of"] == "cell") == 500 - limit("events_at_once")


async def test_flapping_is_logged_when_it_begins_and_ends(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = memory_cluster("n1", "n2")
    recorder = EventRecorder(cluster["n1"])
    flaps = {"n2"}
    monkeypatch.setattr(cluster["n1"].engine.failure_detector, "flapping", lambda name, now: name in flaps, raising=True)
    for _ in range(2):
        recorder.producer.on_change(Publish(freshness=frozenset({"n2"})))
    [begins] = recorder.of("node-flapping")
    assert begins["node"] == "n2" and begins["flapping"] is True
    flaps.clear()
    recorder.producer._log_flapping(tuple(recorder.producer._flapping))
    assert [e["flapping"] for e in recorder.of("node-flapping")] == [False]


async def test_a_flapping_node_is_logged_only_when_it_gets_worse_and_when_it_settles(
    memory_cluster: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = memory_cluster("n1", "n2")
    recorder = EventRecorder(cluster["n1"])
    flaps, statuses = {"n2"}, ["online"]
    monkeypatch.setattr(cluster["n1"].engine.failure_detector, "flapping", lambda name, now: name in flaps, raising=True)
    monkeypatch.setattr(recorder.producer, "_member_status", lambda name, now: statuses[0])
    logged = []
    for statuses[0] in ("online", "suspect", "offline", *("online", "suspect", "offline") * 20, "online"):
        recorder.producer.on_change(Publish(freshness=frozenset({"n2"})))
        logged += [event["after"] for event in recorder.of("node")]
    assert logged == ["online", "suspect", "offline"]
    flaps.clear()
    recorder.producer.on_change(Publish(freshness=frozenset({"n2"})))
    assert [(e["kind"], e.get("after")) for e in recorder.of("node", "node-flapping")] == [("node-flapping", None), ("node", "online")]


async def test_a_lasting_return_of_a_flapping_node_and_its_next_loss_are_logged(
    memory_cluster: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    node = memory_cluster("n1", "n2")["n1"]
    recorder = EventRecorder(node)
    monkeypatch.setattr(node.engine.failure_detector, "flapping", lambda name, now: name == "n2")

    async def logged(status: str, seconds: int, *, changed: bool = True) -> list[str]:
        monkeypatch.setattr(event_sources, "boottime_ms", lambda: 1000 * seconds)
        monkeypatch.setattr(recorder.producer, "_member_status", lambda name, now: status)
        if changed:
            recorder.producer.on_change(Publish(freshness=frozenset({"n2"})))
        await recorder.producer._compare()
        return [event["after"] for event in recorder.of("node") if event["node"] == "n2"]

    await logged("offline", 0)
    assert await logged("online", 1) + await logged("offline", 10) + await logged("online", 20) == []
    assert await logged("online", 35, changed=False) == ["online"]
    assert await logged("offline", 36) == ["offline"]


async def test_a_compaction_and_a_snapshot_are_logged(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    recorder = EventRecorder(node)
    node.engine.counters["edits_collected"] += 300
    recorder.producer.on_change(Publish())
    [collected] = recorder.of("log-collected")
    assert collected["edits"] == 300 and collected["kept"] == len(node.engine.replica)
    node.engine.counters["snapshots_taken"] += 1
    recorder.producer.on_change(Publish())
    [taken] = recorder.of("snapshot-taken")
    assert taken["edits"] == 0
    assert recorder.new_events() == []


async def test_the_loop_scans_after_a_change_and_is_idle_otherwise(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    node = memory_cluster("n1")["n1"]
    node.runner.observe([cell()])
    recorder = EventRecorder(node)
    looks = 0
    scan = recorder.producer._log_matrix_changes

    def counted() -> Any:
        nonlocal looks
        looks += 1
        return scan()

    monkeypatch.setattr(recorder.producer, "_log_matrix_changes", counted)
    monkeypatch.setattr(recorder.producer._debouncer, "_delay", 0.01)
    monkeypatch.setattr("agent.cluster.events.pacing.MIN_PAUSE_SECONDS", 0.01)
    running = asyncio.create_task(recorder.producer.run())
    for state in ("degraded", "healthy", "failed"):
        node.runner.observe([cell(state, A, "x")])
        recorder.new_events(scan=False)
    await until("it looked", lambda: any(e.kind == "cell" for e in recorder.events._recent))
    await asyncio.sleep(0.2)
    assert looks <= 2, "many news cost one look, and none costs none"
    running.cancel()
    await asyncio.wait([running])


@pytest.mark.parametrize("kind", [MULTIPATH_MAP, NVME_SUBSYSTEM])
async def test_a_burst_of_changes_delays_comparisons_except_for_the_loss_of_a_last_path(
    memory_cluster: Any, monkeypatch: pytest.MonkeyPatch, kind: str
) -> None:
    node = memory_cluster("n1")["n1"]
    node.runner.observe([Cell(kind, A, "healthy", (), {})])
    recorder, compared = EventRecorder(node), []
    recorder.producer.after_comparison.append(lambda: compared.append(node.view.cell("n1", kind, A).state))
    monkeypatch.setattr(recorder.producer._debouncer, "_delay", 0)
    monkeypatch.setattr(event_sources, "pause_for_cost", lambda _: 0)
    monkeypatch.setattr(pacing, "MAX_PAUSE_SECONDS", 3600)
    recorder.producer._burst_pause.record_change(event_sources.time.monotonic() - 3000)

    async def report(state: str) -> None:
        node.runner.observe([Cell(kind, A, state, (), {})])
        recorder.new_events(scan=False)
        for _ in range(50):
            await asyncio.sleep(0)

    running = asyncio.create_task(recorder.producer.run())
    await report("degraded")
    await until("the first change is compared", lambda: compared)
    await report("healthy")
    await report("degraded")
    assert compared == ["degraded"]
    await report("failed")
    await until("the failure is compared", lambda: compared[-1] == "failed")
    await report("degraded")
    await until("the recovery is compared", lambda: compared[-1] == "degraded")
    running.cancel()
    await asyncio.wait([running])


async def test_a_loss_after_an_unscanned_change_is_one_event(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    node = memory_cluster("n1")["n1"]
    node.runner.observe([cell()])
    recorder = EventRecorder(node)
    node.runner.observe([msgspec.structs.replace(cell(), detail={"priority": 50})])
    monkeypatch.setattr(node.engine, "published_freshness", lambda _: Freshness.STALE)
    assert [event["kind"] for event in recorder.of("cell", "cells")] == ["cells"]


def with_failed_path(path: str, **detail: Any) -> Cell:
    return Cell(MULTIPATH_MAP, A, "degraded", ("path-failed",), {"path_list": [{"id": path, "class": "failed"}], **detail})


@pytest.fixture
async def flapping(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> tuple[EventRecorder, list[float]]:
    """The recorder of a node whose map is flapping, and its clock. No comparison is pending."""
    node, now = memory_cluster("n1")["n1"], [1000.0]
    monkeypatch.setattr("agent.cluster.events.producer.time.monotonic", lambda: now[0])
    recorder = EventRecorder(node)
    for number in range(FLAP_CHANGES):
        node.runner.observe([with_failed_path(f"p{number}")])
        logged = recorder.of("flapping")
    assert logged
    recorder.producer._debouncer.cancel()
    return recorder, now


async def test_a_further_failure_postpones_the_end_of_flapping(flapping: Any) -> None:
    recorder, now = flapping
    now[0] += 500
    recorder.node.runner.observe([with_failed_path("a", flapping_paths=["a"])])
    assert recorder.new_events() == []
    for seconds, kinds in ((10, []), (589, []), (1, ["settled"])):
        now[0] += seconds
        assert [event["kind"] for event in recorder.new_events()] == kinds
    recorder.node.runner.observe([with_failed_path("b")])
    assert recorder.of("path-failed")


@pytest.mark.parametrize("was_stale", [False, True])
async def test_a_failure_that_changes_no_reason_is_logged_exactly_once(
    memory_cluster: Any, monkeypatch: pytest.MonkeyPatch, was_stale: bool
) -> None:
    node = memory_cluster("n1")["n1"]
    recorder = EventRecorder(node)
    node.runner.observe([with_failed_path("a")])
    with monkeypatch.context() as patch:
        if was_stale:  # the health of a returning node is published before its freshness
            patch.setattr(node.engine, "published_freshness", lambda _: Freshness.STALE)
        recorder.new_events()
    recorder.producer._debouncer.cancel()
    node.runner.observe([with_failed_path("b")])
    assert [event["paths"] for event in recorder.new_events() if event["kind"] == "path-failed"] == [["b"]]


async def test_failures_that_change_no_reason_count_as_flapping(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    recorder, kinds = EventRecorder(node), []
    for number in range(2 * FLAP_CHANGES):
        node.runner.observe([with_failed_path(f"p{number}")])
        kinds += [event["kind"] for event in recorder.new_events(scan=False)]
        if recorder.producer._debouncer.pending:
            recorder.producer._debouncer.cancel()
            kinds += [event["kind"] for event in recorder.new_events()]
    assert (kinds.count("path-failed"), kinds.count("flapping"), kinds[-1]) == (FLAP_CHANGES - 1, 1, "flapping")


def test_the_listed_event_kinds_are_exactly_those_that_are_logged() -> None:
    source = "".join(Path(module.__file__).read_text() for module in (event_sources, direct_use_events, loops))
    logged = set(re.findall(r'(?:append|_log_drafts)\(\s*"([a-z-]+)"', source)) | set(
        re.findall(r'"(late-edit)" if late else "(?:edit)"', source)
    )
    logged |= {"edit", *event_sources._MATRIX_KINDS, AGENT_STOPPED, *(f"member-{state.value}" for state in MemberState)}
    assert logged.union((BEGAN, CHANGED, ENDED), TASK_KINDS, DoubleUseEvents.kinds) == set(EVENT_KINDS)


async def test_edits_that_are_logged_together_keep_their_order(memory_cluster: Any) -> None:
    cluster = memory_cluster("n1", "n2")
    await wait_until_fresh(cluster)
    recorder, edits = EventRecorder(cluster["n1"]), []
    for number, name in enumerate(("n1", "n2", "n1")):
        edits.append(await write(cluster[name], {KEY: {"comment": str(number)}}))
        await until("both have it", lambda: cluster["n1"].engine.replica.registers.clock == cluster["n2"].engine.replica.registers.clock)
    assert [event["edit"] for event in recorder.of("edit")] == edits


MANY_CELLS = 768
"""Enough for a burst, and for several batches of rows."""


def many_cells(state: str) -> list[Cell]:
    return [cell(state, f"{A}{number:03x}") for number in range(MANY_CELLS)]


def count_cell_events(events: Sequence[dict[str, Any]]) -> tuple[int, int]:
    """Return how many `cell` events were logged with a message, and how many were only counted."""
    omitted = sum(event["count"] for event in events if event["kind"] == "more" and event["of"] == "cell")
    return sum(event["kind"] == "cell" and "was healthy" in event["message"] for event in events), omitted


async def test_a_comparison_that_is_interrupted_is_finished_at_shutdown(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    node.runner.observe(many_cells("healthy"))
    recorder = EventRecorder(node)
    node.runner.observe(many_cells("degraded"))
    comparison = asyncio.create_task(recorder.producer._compare())
    await asyncio.sleep(0)
    comparison.cancel()
    assert count_cell_events(recorder.new_events(scan=False)) == (0, 0)
    recorder.producer.on_stop()
    assert count_cell_events(recorder.new_events(scan=False)) == (limit("events_at_once"), MANY_CELLS - limit("events_at_once"))


@pytest.mark.parametrize("restarts", [True, False])
async def test_the_changes_around_restarts_of_an_agent_are_not_flapping(memory_cluster: Any, restarts: bool) -> None:
    node = memory_cluster("n1")["n1"]
    node.runner.observe([cell()])
    recorder, logged = EventRecorder(node), []
    for epoch in range(2, 2 + FLAP_CHANGES):
        if restarts:
            node.engine.health.own.begin_epoch(epoch, boottime_ms())
        for report in (cell("pending", A, "host-starting"), cell()):
            node.runner.observe([report])
            logged += recorder.of("flapping")
    assert len(logged) == (0 if restarts else 1)


async def test_the_removal_of_a_lun_is_not_flapping(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    node.runner.observe([cell()])
    recorder, logged = EventRecorder(node), []
    failure = [[cell("degraded", A, "path-failed")], [cell()]]
    for report in (*failure * (FLAP_CHANGES // 2 - 1), [cell("unexpected")], []):
        node.runner.observe(report)
        logged += recorder.of("cell", "flapping")
    assert [(event["kind"], event.get("after")) for event in logged[-2:]] == [("cell", "unexpected"), ("cell", "absent")]


async def test_a_dead_lun_does_not_flap_while_it_is_retired(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    task = Task(id="0123abcd", operation=Operation.RETIRE_DEAD, nodes=("n1",), wwid=A)
    await write(node, {LEVEL_KEY: level_value(MAX_LEVEL)})
    await node.writer.record(creation_changes(task))
    assert [entry.task for entry in node.view.config.tasks.values()] == [task]
    recorder = EventRecorder(node)
    for reason in ("all-paths-failed", "no-paths") * FLAP_CHANGES:
        node.runner.observe([cell("failed", A, reason)])
        assert [event["kind"] for event in recorder.of("cell", "flapping")] == ["cell"]


async def test_the_first_poll_logs_only_the_luns_with_problems(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    healthy, degraded, unused = luns = [f"3{n:032x}" for n in range(3)]
    await write(node, {WWID_PREFIX + wwid: {} for wwid in luns})
    node.engine.health.awaits_first_report = True
    node.engine._heartbeats.publish_changes(["n1"], boottime_ms())
    node.tick()
    recorder = EventRecorder(node)
    assert [row.state for row in node.view.matrix.rows(MULTIPATH_MAP).values()] == ["unknown"] * 3
    node.runner.observe([cell(wwid=healthy), cell("degraded", degraded, "path-lost")])
    logged = recorder.new_events()
    assert [event["id"] for event in logged if event["kind"] == "cell"] == [degraded]
    assert not any(unused in event["message"] for event in logged)
