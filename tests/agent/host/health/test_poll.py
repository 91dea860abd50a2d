"""The health poll loop: baseline learning and recovery, comparison with peers, and poll timing."""

import asyncio
import time
from collections.abc import Callable
from contextlib import nullcontext
from pathlib import Path
from typing import Any

import msgspec
import pytest

from agent.base.settings.schema import MultipathSettings
from agent.cluster.view.expiry.maintenance import MAINTENANCE_PREFIX, maintenance_value
from agent.host.health import baseline_recovery, poll_pacing
from agent.host.health import poll as poll_loop
from agent.host.health.grace_periods import BOOT_GRACE_SECONDS
from agent.host.shared_state import HostState
from apply.cells.apply_outcome import APPLY_ID, ApplyOutcome, ApplyState
from apply.cells.audit.facts import facts_cell, read_facts
from apply.cells.audit.peers import PeerFacts
from apply.cells.node_facts import NodeFacts
from apply.health.collect import BASELINES
from apply.health.holddown import GOOD_POLLS
from apply.health.wrong_disks import WrongDiskTracker
from apply.host.sysfs import Sysfs
from apply.multipathd.client import AgentOverloaded
from apply.multipathd.topology import PATHS_COMMAND, SIZES_COMMAND
from scripts.memory_records import MemoryRecords
from store.document import WWID_PREFIX
from store.errors import UnavailableError
from store.health.cells import AUDIT_FACTS, MULTIPATH_APPLY, MULTIPATH_MAP, NODE_FACTS, REMEMBERED_PATHS, Cell
from store.health.matrix import Freshness
from store.replica.auth.members import MemberState, member_value
from tests.support.stand_ins import make_poll_loop
from tests.support.waiting import until

pytestmark = pytest.mark.anyio

CAPTURES = Path(__file__).parents[3] / "data" / "captures"
W = "35000c500a0b00001"
BOTH = ["other:->-,0:0:1", "other:->-,0:0:1#2"]
KEY = WWID_PREFIX + W


class FakeDaemon:
    """A fake multipathd client that replies from a capture."""

    def __init__(self, capture: str) -> None:
        self.capture = capture
        self.asked = 0
        self.check_interval: int | None = 20

    def conversation(self):
        return nullcontext(self)

    async def ask(self, command: str) -> str:
        folder = CAPTURES / self.capture
        if command == "show maps json":
            self.asked += 1
            return (folder / "maps.json.out").read_text()
        if command == "show config local":
            if self.check_interval is None:
                raise AgentOverloaded("too slow")
            return f"defaults {{\n\tpolling_interval 5\n\tmax_polling_interval {self.check_interval}\n}}\n"
        if command == PATHS_COMMAND:
            rows = [line.split("|") for line in (folder / "paths_raw_format.out").read_text().splitlines()]
            return "".join(f"{r[0]}|{r[1]}|{r[2]}|{r[9]}|{r[12]}|{r[10]}|{r[8]}\n" for r in rows)
        return {"show daemon": "pid 801 idle\n", SIZES_COMMAND: f"{W}|64M\n"}.get(command, "multipath-tools v0.9.4 (12/19, 2022)\n")


class PolledNode:
    """An in-memory node with its poll loop. `sees` names the capture that its daemon replies from."""

    def __init__(
        self,
        node: Any,
        tmp_path: Path,
        sees: str = "03_healthy_2paths",
        records: MemoryRecords | None = None,
        udev: str = "off",
        **more: Any,
    ) -> None:
        self.node = node
        self.daemon = FakeDaemon(sees)
        self.records = records or MemoryRecords()
        client: Any = self.daemon
        self.loop = make_poll_loop(
            HostState(node.name, MultipathSettings(poll_interval_ms=60_000, udev=udev)),
            client=client,
            devices=Sysfs(tmp_path / "sys", tmp_path / "udev"),
            scsi_devices=lambda: pytest.fail("no path is suspect"),
            records=self.records,
            view=node.view,
            runner=node.runner,
            storages=list,
            **more,
        )
        self._fed = 0

    async def poll(self) -> Cell:
        for change in self.node.published[self._fed :]:
            self.loop.on_change(change)
        self._fed = len(self.node.published)
        await self.loop._poll()
        return self.cell()

    def cell(self) -> Cell:
        found: Cell = self.node.view.cell(self.node.name, MULTIPATH_MAP, W).decoded()
        return found

    def facts(self) -> NodeFacts:
        return self.node.view.node_facts(self.node.name)


async def configure(cluster: Any, **defaults: str) -> None:
    first = next(iter(cluster.nodes.values()))
    await first.writer.record({KEY: {"nodes": ",".join(cluster.nodes)}, "defaults": defaults})
    await cluster.converged()


@pytest.mark.parametrize(
    ("window", "uptime", "maintained", "learned"),
    [
        ("0", 10.0, False, BOTH),
        ("0", 10.0, True, []),
        ("1", BOOT_GRACE_SECONDS - 1, False, []),
        ("1", BOOT_GRACE_SECONDS, False, BOTH),
        ("1", BOOT_GRACE_SECONDS, True, []),
    ],
)
async def test_conditions_for_learning_the_baseline(
    memory_cluster: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, window: str, uptime: float, maintained: bool, learned: list[str]
) -> None:
    cluster = memory_cluster("n1")
    await configure(cluster, **{"learn-window": window})
    if maintained:
        await cluster["n1"].writer.record({MAINTENANCE_PREFIX + "n1": maintenance_value("disks", 0.0, None)})
    watched = PolledNode(cluster["n1"], tmp_path, uptime=lambda: uptime)
    now = [1e9]
    monkeypatch.setattr(watched.loop.collector, "_wall", lambda: now[0])
    await watched.poll()
    now[0] += 2.0
    assert (await watched.poll()).detail["baseline"] == learned


@pytest.mark.parametrize(
    ("window", "uptime", "state"),
    [("600", BOOT_GRACE_SECONDS - 1, "pending"), ("600", BOOT_GRACE_SECONDS, "missing"), ("0", 10.0, "missing")],
)
async def test_a_lun_that_comes_up_late_is_not_missing(memory_cluster: Any, tmp_path: Path, window: str, uptime: float, state: str) -> None:
    cluster = memory_cluster("n1")
    await cluster["n1"].writer.record({WWID_PREFIX + "361": {"nodes": "n1"}, "defaults": {"learn-window": window}})
    watched = PolledNode(cluster["n1"], tmp_path, uptime=lambda: uptime)
    await watched.poll()
    assert cluster["n1"].view.cell("n1", MULTIPATH_MAP, "361").state == state


async def test_paths_seen_before_maintenance_do_not_count_after_it(
    memory_cluster: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = memory_cluster("n1")
    await configure(cluster, **{"learn-window": "100"})
    node, watched, now = cluster["n1"], PolledNode(cluster["n1"], tmp_path, uptime=lambda: 1e6), [1e9]
    monkeypatch.setattr(watched.loop.collector, "_wall", lambda: now[0])
    await watched.poll()
    await node.writer.record({MAINTENANCE_PREFIX + "n1": maintenance_value("disks", 0.0, None)})
    now[0] += 50
    await watched.poll()
    await node.writer.record({MAINTENANCE_PREFIX + "n1": None})
    now[0] += 60
    assert (await watched.poll()).detail["baseline"] == []
    now[0] += 100
    assert (await watched.poll()).detail["baseline"] == BOTH


async def test_a_node_that_lost_its_database_recovers_its_baseline(
    memory_cluster: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The node returns with one path fewer. Without its old baseline, it would report that as healthy."""
    cluster = memory_cluster("n1", "n2")
    await configure(cluster, **{"learn-window": "0"})
    first, second = PolledNode(cluster["n1"], tmp_path), PolledNode(cluster["n2"], tmp_path)
    nodes = cluster.nodes.values()

    def reachable() -> bool:
        for node in nodes:
            node.tick()
        return all(node.engine.caught_up for node in nodes)

    await until("both nodes are reachable", reachable)
    assert (await second.poll()).detail["baseline"] == BOTH
    assert second.facts().asks_for_paths is True, "a new database cannot know whether there was a baseline"

    def known() -> bool:
        reachable()
        found = cluster["n1"].view.cell("n2", MULTIPATH_MAP, W)
        return found is not None and found.detail.get("baseline") == BOTH

    await until("its paths are known", known)
    await first.poll()

    cluster["n2"].engine.health.own.begin_epoch(2, 10**9)
    wiped = PolledNode(cluster["n2"], tmp_path, "06_one_path_removed")
    monkeypatch.setattr(wiped.loop._baselines._recovery, "_monotonic", lambda: wiped_now[0])
    wiped_now = [0.0]
    found = await wiped.poll()
    assert (found.detail["baseline"], found.reasons) == (BOTH[:1], ("single-path",))

    async def answered() -> bool:
        reachable()
        await first.poll()
        await wiped.poll()
        return bool(wiped.cell().detail["baseline"] == BOTH)

    for _ in range(500):
        if await answered():
            break
        await asyncio.sleep(0.01)
    found = wiped.cell()
    assert (found.detail["baseline"], found.reasons, found.detail["missing_paths"]) == (BOTH, ("path-lost", "single-path"), BOTH[1:])
    assert cluster["n1"].view.cells_of("n1", REMEMBERED_PATHS).keys() == {"n2/0"}
    wiped_now[0] = baseline_recovery.BASELINE_REQUEST_SECONDS
    await wiped.poll()
    assert not wiped.facts().asks_for_paths

    def silent() -> bool:
        reachable()
        facts = cluster["n1"].view.cell("n2", NODE_FACTS, "node")
        return facts is not None and "asks_for_paths" not in facts.detail

    await until("it asks no more", silent)
    await first.poll()
    assert cluster["n1"].view.cells_of("n1", REMEMBERED_PATHS) == {}
    restarted = PolledNode(cluster["n2"], tmp_path, "06_one_path_removed", wiped.records)
    await restarted.poll()
    assert not restarted.facts().asks_for_paths and restarted.cell().detail["baseline"] == BOTH


async def test_a_node_with_an_unreadable_baseline_asks_its_peers(memory_cluster: Any, tmp_path: Path) -> None:
    cluster = memory_cluster("n1", "n2")
    await configure(cluster, **{"learn-window": "0"})
    settled = MemoryRecords()
    await settled.change("paths", {"asked": b"1"})
    watched = PolledNode(cluster["n1"], tmp_path, records=settled)
    await watched.poll()
    assert not watched.facts().asks_for_paths, "it has asked once, and knows what it had learned"
    await settled.change(BASELINES, {W: b"\xc1"})
    watched = PolledNode(cluster["n1"], tmp_path, records=settled)
    await watched.poll()
    assert watched.facts().asks_for_paths is True, "with its first word: the others drop what they hold of who does not ask"


class Peers:
    """The node n1, and three peers that expect 2, 3 and 4 paths to the LUN."""

    def __init__(self, cluster: Any, tmp_path: Path) -> None:
        self.cluster = cluster
        self.first = PolledNode(cluster["n1"], tmp_path)

    async def report_baselines(self) -> None:
        for number, name in enumerate(("n2", "n3", "n4"), 2):
            names = [f"fc:0x{port}>0xa" for port in range(number)]
            self.cluster[name].runner.observe([Cell(MULTIPATH_MAP, W, "healthy", (), {"baseline": names})])

        def known() -> bool:
            for node in self.cluster.nodes.values():
                node.tick()
            return self.counted() == [2, 3, 4]

        await until("all peers have reported", known)

    def counted(self) -> list[int]:
        return sorted(self.first.loop.context().peer_sizes.get(W, ()))


@pytest.fixture
async def peers(memory_cluster: Any, tmp_path: Path) -> Peers:
    cluster = memory_cluster("n1", "n2", "n3", "n4")
    await configure(cluster)
    found = Peers(cluster, tmp_path)
    await found.report_baselines()
    return found


async def test_a_node_on_which_a_lun_is_not_expected_is_not_compared(peers: Peers) -> None:
    await peers.cluster["n1"].writer.record({KEY: {"nodes": "n1,n2,n4"}})
    assert peers.counted() == [2, 4]


async def test_a_node_in_maintenance_is_not_compared(peers: Peers) -> None:
    await peers.cluster["n1"].writer.record({MAINTENANCE_PREFIX + "n3": maintenance_value("disks", 0.0, None)})
    assert peers.counted() == [2, 4]


async def test_a_node_that_left_is_not_compared(peers: Peers) -> None:
    left = msgspec.structs.replace(peers.cluster["n3"].engine.member, state=MemberState.LEFT)
    await peers.cluster["n1"].writer.record({"member/n3": member_value(left)})
    assert peers.counted() == [2, 4]


@pytest.mark.parametrize("reporter", [each for each in Freshness if each is not Freshness.FRESH])
async def test_a_silent_node_is_compared_only_for_a_while(peers: Peers, reporter: Freshness, monkeypatch: pytest.MonkeyPatch) -> None:
    known = peers.cluster["n1"].engine.freshness

    def reachable(name: str, now_ms: int) -> Freshness:
        found: Freshness = reporter if name == "n3" else known(name, now_ms)
        return found

    monkeypatch.setattr(peers.cluster["n1"].engine, "freshness", reachable)
    assert peers.counted() == ([2, 4] if reporter is Freshness.LEFT else [2, 3, 4])
    monkeypatch.setattr("agent.host.health.poll_context.SILENT_PEER_SECONDS", 0.0)
    assert peers.counted() == [2, 4]


@pytest.mark.slow
async def test_problems_of_a_map_are_remembered_while_polls_fail(memory_cluster: Any, tmp_path: Path) -> None:
    cluster = memory_cluster("n1")
    await configure(cluster)
    watched = PolledNode(cluster["n1"], tmp_path)
    handed: list[list[Cell]] = []

    def storages(cells: list[Cell]) -> list[Cell]:
        handed.append(cells)
        return cells

    watched.loop._grace._add_storage_cells = storages
    answer, collector = watched.loop.collector.poll, watched.loop.collector
    hanging = Cell(MULTIPATH_MAP, W, "failed", ("no-paths",), {"flags": ["io-hangs"], "alias": None})
    before = Cell(MULTIPATH_MAP, W, "unknown", ("daemon-down",), {"last": {"state": "failed", "flags": ["io-hangs"]}})

    async def fails() -> list[Cell]:
        raise ZeroDivisionError

    collector.poll = fails  # type: ignore[method-assign]
    await watched.loop._poll()
    assert handed == [] and watched.node.view.entries(watched.node.name) == {}, "an unknown list of maps is not an empty list"
    collector.poll = answer  # type: ignore[method-assign]
    await watched.loop._poll()
    assert len(handed) == 1
    collector.poll = fails  # type: ignore[method-assign]
    for known in (hanging, before):
        watched.loop._cells = [known]
        for _ in range(3):
            await watched.loop._poll()
            [cell] = handed[-1]
            assert (cell.state, cell.reasons) == ("unknown", ("not-collected",))
            assert (cell.detail["last"]["state"], cell.detail["last"]["flags"]) == ("failed", ["io-hangs"])


async def test_a_uevent_triggers_a_poll(memory_cluster: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    report_baselines: list[Callable[[], None]] = []
    on_device: list[Callable[[str], None]] = []

    class Kernel:
        note = ""

        def __init__(self, moved: Callable[[], None], took: Callable[[], float], **listeners: Any) -> None:
            on_device.append(listeners["on_device"])
            report_baselines.append(moved)
            assert took() == 0.0

        async def run(self) -> None:
            await asyncio.Event().wait()

    monkeypatch.setattr(poll_loop, "UeventWatcher", Kernel)
    cluster = memory_cluster("n1")
    await configure(cluster)
    watched = PolledNode(cluster["n1"], tmp_path, udev="auto")
    running = asyncio.create_task(watched.loop.run())
    await until("it looked", lambda: watched.daemon.asked == 1)
    watched.daemon.capture = "06_one_path_removed"
    report_baselines[0]()
    await until("it looked again", lambda: watched.daemon.asked == 2)
    running.cancel()
    await asyncio.wait([running])
    expired: list[str] = []
    monkeypatch.setattr(WrongDiskTracker, "expire", lambda _, dev: expired.append(dev))
    on_device[0]("sdb")
    assert expired == ["sdb"]


async def test_unavailable_uevents_are_a_note(memory_cluster: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def fails() -> Any:
        raise UnavailableError("no libudev here", code="no-kernel-events")

    monkeypatch.setattr("agent.host.health.uevents.open_monitor", fails)
    defaults = poll_loop.UeventWatcher.__init__.__kwdefaults__
    monkeypatch.setattr(poll_loop.UeventWatcher.__init__, "__kwdefaults__", {**defaults, "monitor_factory": fails})
    cluster = memory_cluster("n1")
    await configure(cluster)
    watched = PolledNode(cluster["n1"], tmp_path, udev="auto")
    running = asyncio.create_task(watched.loop.run())
    assert watched.loop._uevents is not None
    await until("it knows", lambda: watched.loop._uevents.note)
    await watched.poll()
    assert "no libudev here" in watched.facts().notes[-1] and watched.cell().state == "healthy"
    running.cancel()
    await asyncio.wait([running])


async def test_a_map_that_apply_waits_for_is_announced_once_when_all_its_paths_are_back(memory_cluster: Any, tmp_path: Path) -> None:
    cluster = memory_cluster("n1")
    await configure(cluster)
    watched = PolledNode(cluster["n1"], tmp_path, "04_one_path_offline")
    announced = []
    for capture in ("04_one_path_offline", "03_healthy_2paths", "03_healthy_2paths"):
        watched.loop._state.awaited_maps = frozenset({W})
        watched.daemon.capture = capture
        await watched.poll()
        announced.append(watched.loop._has_recovered())
    assert announced == [False, True, False]
    watched.loop._state.awaited_maps = frozenset()
    assert not watched.loop._has_recovered()


@pytest.mark.parametrize(
    ("written", "left"),
    [({"since": -86_400, "expires": -85_800}, 600), ({"since": 86_400, "expires": 87_000}, 600), ({"expires": 900}, 900)],
    ids=["author behind", "author ahead", "no length"],
)
async def test_an_acceptance_lasts_for_its_length(memory_cluster: Any, tmp_path: Path, written: dict[str, int], left: int) -> None:
    cluster, now = memory_cluster("n1"), int(time.time())
    await configure(cluster)
    await cluster["n1"].writer.record({f"ack/n1/{W}": {"paths": BOTH[0], **{name: str(now + at) for name, at in written.items()}}})
    cell = await PolledNode(cluster["n1"], tmp_path).poll()
    assert now + left - 1 <= cell.detail["acked"]["expires"] <= time.time() + left + 1


@pytest.mark.parametrize(("option", "polls"), [("comment", False), ("no-path-retry", False), ("min-paths", True)])
async def test_an_edit_that_does_not_affect_health_is_reported_without_a_poll(
    memory_cluster: Any, tmp_path: Path, option: str, polls: bool
) -> None:
    cluster = memory_cluster("n1")
    await configure(cluster)
    node = cluster["n1"]
    watched = PolledNode(node, tmp_path)
    before, state = await watched.poll(), watched.loop._state
    await node.writer.record({KEY: {"nodes": "n1", option: "3"}})
    state.outcome = ApplyOutcome(ApplyState.PENDING, "new")
    watched.loop.report_outcome(node.view.config)
    assert state.poll.is_set() is polls and watched.cell() == before
    assert polls or node.view.cell("n1", MULTIPATH_APPLY, APPLY_ID).state == "pending"


async def polled_with_facts(memory_cluster: Any, tmp_path: Path) -> tuple[PolledNode, list[Cell]]:
    """Return a node after its first poll, and the list from which its polls take the audit's cells."""
    cluster = memory_cluster("n1")
    await configure(cluster)
    watched = PolledNode(cluster["n1"], tmp_path)
    facts = [facts_cell("peers", None, "first", time.time())]
    watched.loop._grace._add_storage_cells = lambda cells: [*cells, *facts]
    await watched.poll()
    return watched, facts


def reported_error(watched: PolledNode) -> str:
    return read_facts(watched.node.view.cell("n1", AUDIT_FACTS, "peers"), PeerFacts).error


async def test_new_facts_of_the_audit_are_reported_without_a_poll(memory_cluster: Any, tmp_path: Path) -> None:
    watched, _ = await polled_with_facts(memory_cluster, tmp_path)
    before = watched.cell()
    watched.loop.report_facts([facts_cell("peers", None, "second", time.time())])
    assert reported_error(watched) == "second"
    assert not watched.loop._state.poll.is_set()
    assert watched.cell() == before


async def test_new_facts_leave_those_of_other_sources_in_the_report(memory_cluster: Any, tmp_path: Path) -> None:
    watched, _ = await polled_with_facts(memory_cluster, tmp_path)
    watched.loop.report_facts([facts_cell("files", None, "other", time.time())])
    assert reported_error(watched) == "first"


async def test_a_poll_that_is_due_reports_the_new_facts_itself(memory_cluster: Any, tmp_path: Path) -> None:
    watched, facts = await polled_with_facts(memory_cluster, tmp_path)
    watched.loop._state.poll.set()
    facts[:] = [facts_cell("peers", None, "second", time.time())]
    watched.loop.report_facts(facts)
    assert reported_error(watched) == "first"
    await watched.poll()
    assert reported_error(watched) == "second"


async def test_after_an_edit_during_a_poll_only_the_outcome_needs_another_poll(memory_cluster: Any, tmp_path: Path) -> None:
    watched, _ = await polled_with_facts(memory_cluster, tmp_path)
    ask = watched.daemon.ask

    async def edit_and_ask(command: str) -> str:
        if command == "show maps json":
            await watched.node.writer.record({KEY: {"nodes": "n1", "comment": "edited"}})
        return await ask(command)

    watched.daemon.ask = edit_and_ask
    await watched.poll()
    watched.loop.report_facts([facts_cell("peers", None, "second", time.time())])
    assert reported_error(watched) == "second"
    state = watched.loop._state
    state.outcome = ApplyOutcome(ApplyState.PENDING, "new")
    watched.loop.report_outcome(watched.node.view.config)
    assert state.poll.is_set()


async def test_a_changed_report_of_an_idle_map_has_the_current_time(memory_cluster: Any, tmp_path: Path) -> None:
    cluster = memory_cluster("n1")
    await configure(cluster)
    watched = PolledNode(cluster["n1"], tmp_path)
    for _ in range(3):
        before = await watched.poll()
    for more in ({"used_by": ["pv:vg"]}, {}):
        watched.loop._grace._add_storage_cells = lambda cells, more=more: [
            msgspec.structs.replace(cell, detail=cell.detail | more) if more else cell for cell in cells
        ]
        begun = time.time()
        found = await watched.poll()
        assert found.detail == before.detail | more and found.observed_at >= begun


@pytest.mark.parametrize(("interval", "seconds"), [(10_000, 9.7), (1_000, 0.7), (500, 0.5), (1_250, 1.25)])
def test_a_periodic_poll_is_aligned_to_a_tick_and_is_never_late(interval: int, seconds: float) -> None:
    assert poll_pacing._poll_delay(interval, 7.3) == pytest.approx(seconds)


async def test_an_overloaded_agent_reports_the_cause_and_recovers(memory_cluster: Any, tmp_path: Path) -> None:
    cluster = memory_cluster("n1")
    await configure(cluster)
    node = PolledNode(cluster["n1"], tmp_path)
    healthy, ask = await node.poll(), node.daemon.ask

    async def starved(command: str) -> str:
        if command == "show maps json":
            raise AgentOverloaded("too slow")
        return await ask(command)

    node.daemon.ask = starved  # type: ignore[method-assign]
    cell = await node.poll()
    assert (cell.state, cell.reasons) == ("unknown", ("agent-overloaded",))
    node.daemon.ask = ask  # type: ignore[method-assign]
    assert (await node.poll()).state == healthy.state != "unknown"


@pytest.mark.parametrize(("duration", "pause"), [(0.01, 0.5), (1.0, 4.0), (60.0, 10.0)])
async def test_slow_polls_lengthen_the_pause(memory_cluster: Any, tmp_path: Path, duration: float, pause: float) -> None:
    loop = PolledNode(memory_cluster("n1")["n1"], tmp_path).loop
    loop._state.settings = MultipathSettings(poll_interval_ms=500)
    loop._pacing.last_duration = duration
    assert loop._pause() == pause


@pytest.mark.parametrize("unchecked", [1, 2])
async def test_polls_follow_quickly_until_the_first_path_checks_have_finished(memory_cluster: Any, tmp_path: Path, unchecked: int) -> None:
    cluster = memory_cluster("n1")
    await configure(cluster)
    node = PolledNode(cluster["n1"], tmp_path)
    ask = node.daemon.ask

    async def still_checking(command: str) -> str:
        return (await ask(command)).replace('"chk_st" : "ready"', '"chk_st" : "i/o pending"', unchecked)

    node.daemon.ask = still_checking  # type: ignore[method-assign]
    assert (await node.poll()).detail["paths"]["usable"] == 2 - unchecked
    node.daemon.ask = ask  # type: ignore[method-assign]
    for _ in range(GOOD_POLLS):
        assert node.loop._pause() <= 10
        await node.poll()
    assert node.cell().state == "healthy"
    assert node.loop._pause() > 50


async def test_the_check_interval_is_read_on_request_and_when_old(
    memory_cluster: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    node = PolledNode(memory_cluster("n1").nodes["n1"], tmp_path)

    async def reported(configured: int | None) -> object:
        node.daemon.check_interval = configured
        await node.poll()
        return node.facts().check_interval

    assert [await reported(20), await reported(120)] == [20, 20]
    node.loop.request_polls()
    scanned = asyncio.Event()
    serving = asyncio.create_task(node.loop.link_ages.requests.serve([], scanned.set))
    await scanned.wait()
    serving.cancel()
    assert [await reported(None), await reported(120), await reported(40)] == [msgspec.UNSET, 120, 120]
    monkeypatch.setattr("apply.multipathd.check_interval.REFRESH_SECONDS", 0)
    assert await reported(-1) == 2**32 - 1


@pytest.mark.parametrize(("uptime", "is_booting"), [(BOOT_GRACE_SECONDS - 1, True), (BOOT_GRACE_SECONDS, False)])
async def test_a_node_reports_its_first_two_minutes(memory_cluster: Any, tmp_path: Path, uptime: float, is_booting: bool) -> None:
    node = memory_cluster("n1")["n1"]
    await PolledNode(node, tmp_path, uptime=lambda: uptime).poll()
    assert bool(node.view.node_facts("n1").booting) == is_booting
