"""The health collector: a poll from the socket to the cells, and the state that it stores."""

import asyncio
import json
import socket
import threading
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest

from apply.cells.apply_outcome import ApplyOutcome, ApplyState
from apply.cells.node_facts import NodeFacts
from apply.config.model import Lun, Model, PathmeshDefaults
from apply.health.baseline import Acceptance, Baseline, encode_baseline
from apply.health.collect import BASELINES, parse_acceptance
from apply.health.maps.inputs import MapUsage, PollContext
from apply.host.kernel.nvme_records import Controller, NvmeScan, Subsystem
from apply.host.path_facts import IscsiPortal, IscsiSession, NoFacts
from apply.multipathd.client import (
    CommandFailed,
    DaemonDown,
    DaemonTimeout,
    MalformedReply,
    MultipathdClient,
    MultipathdError,
    NotInstalled,
    PermissionDenied,
)
from apply.multipathd.facts import DaemonFacts, facts_cell, host_notes, read_facts
from apply.multipathd.topology import PATHS_COMMAND, SIZES_COMMAND
from scripts.cluster.patience import patient
from scripts.memory_records import MemoryRecords
from store.series import SERIES
from tests.apply.health.captured_node import OTHER, FakeDaemon, Node, W
from tests.support.stand_ins import make_collector

pytestmark = pytest.mark.anyio

FIRST, SECOND = "other:->-,0:0:1", "other:->-,0:0:1#2"


async def test_one_poll() -> None:
    node = Node()
    node.context["outcome"] = ApplyOutcome(ApplyState.IN_SYNC, "d", "d")
    cells = await node.poll()
    assert [(c.kind, c.id, c.state) for c in cells.values()] == [
        ("multipath.map", W, "healthy"),
        ("node.facts", "node", "healthy"),
        ("multipath.apply", "config", "healthy"),
    ]
    assert cells["node"].detail == {
        "series": SERIES,
        "tools_version": "0.9.4",
        "daemon": "running",
        "notes": [],
        "visible": [
            {"wwid": OTHER, "vendor": "LAB", "product": "SAN", "size_bytes": 64 << 20, "paths": 2, "local": False, "devs": "sda sdc"}
        ],
    }
    assert node.collector.device_names() == {"sda": OTHER, "sdc": OTHER, **dict.fromkeys(("sdb", "sdd", "dm-0", W), W)}
    assert cells[W].detail["size_bytes"] == 64 << 20
    assert (await node.baselines())[W].identities == (FIRST, SECOND)


async def test_a_busy_daemon_excuses_a_missing_map_for_a_while() -> None:
    node = Node()
    node.script.capture, node.script.doing = "13_all_paths_removed", "configure"
    polls = [(await node.poll())[W] for _ in range(7)]
    assert [(cell.state, cell.reasons) for cell in polls] == [("pending", ("daemon-starting",))] * 6 + [("missing", ("not-visible",))]


async def test_an_unconfigured_map_is_visible_too() -> None:
    """On a host that already ran multipath, an admin looks for its existing LUNs first."""
    node = Node()
    node.context["model"] = Model()
    node.context["expected"] = {}
    cells = await node.poll()
    assert cells[W].state == "unexpected"
    assert {seen["wwid"] for seen in cells["node"].detail["visible"]} == {W, OTHER}


async def test_an_unreadable_record_is_reported_and_learned_again() -> None:
    node = Node()
    await node.poll()
    assert not await node.collector.has_lost_baselines()
    await node.records.change(BASELINES, {W: b"\xc1", "36001": b"", "36002": encode_baseline(Baseline(("a",)))})
    node.restart()
    assert await node.collector.has_lost_baselines()
    cells = await node.poll()
    [note] = cells["node"].detail["notes"]
    assert "failed to read the learned paths" in note and f"{W}, 36001." in note
    assert (await node.baselines())[W].identities == (FIRST, SECOND)
    await node.records.change(BASELINES, {}, ["36001"])
    node.restart()
    assert not await node.collector.has_lost_baselines() and (await node.poll())["node"].detail["notes"] == []


async def test_baselines_outlive_a_restart_and_acceptance_is_applied_once() -> None:
    node = Node()
    await node.poll()
    node.restart()
    node.script.capture = "06_one_path_removed"
    lost = await node.poll()
    assert (lost[W].state, lost[W].reasons[0]) == ("degraded", "path-lost")
    node.context["acceptances"] = {W: parse_acceptance({"paths": FIRST, "reason": "moved", "by": "me", "expires": ""}, "dot1")}
    await node.poll()
    accepted = await node.poll()
    assert (accepted[W].state, accepted[W].detail["paths"]["expected"]) == ("healthy", 1)
    node.restart()
    node.script.capture = "03_healthy_2paths"
    back = await node.poll()
    assert (back[W].detail["paths"]["expected"], back[W].detail["paths"]["expected_source"]) == (2, "learned")


async def test_a_lun_that_returns_after_a_week_gets_a_new_baseline() -> None:
    """The LUN is zoned differently by then, and no record contains its earlier paths."""
    node = Node()
    node.context["usage"] = MapUsage({W: False})
    node.context["acceptances"] = {W: Acceptance("dot1", (FIRST, SECOND, "fc:old>port"))}
    assert (await node.poll())[W].reasons == ("path-lost",)
    configured, node.context["model"] = node.context["model"], Model(empty=False)
    for _ in range(170):
        node.now += 3600
        await node.poll()
    node.restart()
    node.context["model"] = configured
    assert (await node.poll())[W].state == "healthy"
    node.context["acceptances"], node.context["model"] = {}, Model(empty=False)
    for _ in range(170):
        node.now += 3600
        await node.poll()
    assert await node.baselines() == {}


async def test_a_lost_baseline_is_restored_from_peers() -> None:
    node = Node()
    node.script.capture = "06_one_path_removed"
    await node.collector.adopt({W: (FIRST, SECOND)})
    assert (await node.poll())[W].reasons[0] == "path-lost"
    assert (await node.baselines())[W].identities == (FIRST, SECOND)


async def test_nothing_is_written_while_nothing_changes() -> None:
    node = Node()
    await node.poll()
    writes: list[object] = []

    class Counting(MemoryRecords):
        async def change(self, *args: Any, **kwargs: Any) -> None:
            writes.append(args)

    node.collector._baselines._records = Counting()
    await node.poll()
    await node.poll()
    assert writes == []


@pytest.mark.parametrize(
    ("error", "daemon", "state", "notes"),
    [
        (NotInstalled("x"), "not-installed", "healthy", ["module-missing"]),
        (DaemonDown("x"), "down", "unknown", ["module-missing"]),
        (DaemonTimeout("x"), "timeout", "unknown", ["module-missing"]),
        (MalformedReply("x"), "garbage", "unknown", ["module-missing"]),
        (PermissionDenied("x"), "unknown", "unknown", ["module-missing"]),
    ],
)
async def test_a_daemon_that_cannot_be_asked(error: MultipathdError, daemon: str, state: str, notes: list[str]) -> None:
    node = Node()
    await node.poll()
    node.script.error = error
    cells = await node.poll()
    assert (cells[W].state, cells[W].reasons, cells[W].detail["last"]["state"]) == ("unknown", (error.code,), "healthy")
    assert (cells["node"].detail["daemon"], cells["node"].state, cells["node"].detail["notes"]) == (daemon, state, notes)
    node.script.error = None
    assert (await node.poll())[W].state == "healthy"


async def test_a_daemon_that_reads_its_files_is_busy_for_a_while() -> None:
    """`reconfigure` scans every path before multipathd replies to other commands. Only `show daemon` does not wait."""
    node = Node()
    first = await node.poll()
    node.script.doing, node.script.fail = "configure", {"show maps json": DaemonTimeout("x")}
    polls = [await node.poll() for _ in range(6)]
    assert [(each[W].state, each["node"].detail["daemon"], each["node"].state) for each in polls] == [
        *[("healthy", "busy", "healthy")] * 5,
        ("unknown", "timeout", "unknown"),
    ]
    assert polls[0][W].detail == first[W].detail and "answered" not in first["node"].detail
    assert {each["node"].detail["answered"] for each in polls} == {1e9 + 10.0}
    assert polls[-1][W].detail["answered"] == 1e9 + 10.0
    node.script.fail = {}
    assert (await node.poll())["node"].detail["daemon"] == "running"
    node.script.doing, node.script.fail = "idle", {"show maps json": DaemonTimeout("x")}
    assert (await node.poll())[W].state == "unknown", "it has nothing to do, and does not answer"


async def test_a_daemon_that_hangs_costs_one_time_out(tmp_path: Path) -> None:
    node = Node()
    await node.poll()
    node.collector._poller._conversation = MultipathdClient(str(tmp_path / "s"), tmp_path, 0.001).conversation
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK) as listener:
        listener.bind(str(tmp_path / "s"))
        listener.listen()
        cells = await node.poll()
        with listener.accept()[0] as first:
            assert first.recv(100).endswith(b"show daemon\0")
        with pytest.raises(BlockingIOError):
            listener.accept()
    assert (cells[W].reasons, cells["node"].detail["daemon"]) == (("daemon-timeout",), "timeout")


async def test_garbage_in_the_list_of_maps() -> None:
    node = Node()
    await node.poll()
    node.script.answers["show maps json"] = "show maps json: not found\nmultipath-tools v0.4.9\n"
    cells = await node.poll()
    assert (cells[W].state, cells[W].reasons, cells["node"].detail["daemon"]) == ("unknown", ("daemon-garbage",), "garbage")
    assert "no JSON" in cells["node"].detail["notes"][-1]


async def test_the_version_is_queried_once_per_daemon_process() -> None:
    node = Node()
    await node.poll()
    await node.poll()
    assert node.script.asked.count("show maps version") == 1
    node.script.pid = 802
    await node.poll()
    assert node.script.asked.count("show maps version") == 2


@pytest.mark.parametrize("command", ["show daemon", "show maps json", PATHS_COMMAND, SIZES_COMMAND])
@pytest.mark.parametrize("error", [DaemonTimeout("busy"), MalformedReply("cut"), DaemonDown("stopped"), CommandFailed("no")])
async def test_a_failed_command_does_not_change_the_tools(command: str, error: MultipathdError) -> None:
    node = Node()
    await node.poll()
    node.script.fail[command] = error
    cells = await node.poll()
    assert (node.collector.facts.version, cells["node"].detail["tools_version"]) == ((0, 9, 4), "0.9.4")
    assert node.collector.facts.state != "running"
    assert await node.collector.tools_version() == (0, 9, 4)
    node.script.fail.clear()
    await node.poll()
    assert node.collector.facts.state == "running"
    assert node.script.asked.count("show maps version") == 1


async def test_garbage_instead_of_maps_or_of_a_pid_does_not_change_the_tools() -> None:
    node = Node()
    await node.poll()
    node.script.answers["show maps json"] = "nothing"
    await node.poll()
    assert node.collector.facts == DaemonFacts("garbage", 801, "idle", (0, 9, 4))
    assert await read_facts(SilentDaemon(), node.collector.facts) == DaemonFacts("garbage", 801, "", (0, 9, 4))


class SilentDaemon:
    async def ask(self, command: str) -> str:
        return ""


async def test_the_version_goes_with_the_package() -> None:
    node = Node()
    await node.poll()
    node.script.error = NotInstalled("gone")
    await node.poll()
    assert node.collector.facts == DaemonFacts("not-installed")
    node.script.error = None
    node.script.answers["show maps version"] = "multipath-tools v0.11.1 (01/01, 2025)\n"
    await node.poll()
    assert node.collector.facts.version == (0, 11, 1)


async def test_a_new_daemon_has_no_version_until_it_reports_one() -> None:
    node = Node()
    await node.poll()
    node.script.pid = 802
    node.script.fail["show maps version"] = DaemonTimeout("busy")
    await node.poll()
    assert node.collector.facts.version is None, "the tools may be others now"
    with pytest.raises(DaemonTimeout):
        await node.collector.tools_version()
    node.script.fail.clear()
    assert await node.collector.tools_version() == (0, 9, 4)
    await node.poll()
    assert node.collector.facts == DaemonFacts("running", 802, "idle", (0, 9, 4))


async def test_the_tools_are_asked_before_the_first_poll() -> None:
    assert await Node().collector.tools_version() == (0, 9, 4)


async def test_the_kernel_is_read_in_a_worker_thread() -> None:
    turned = threading.Event()

    class Slow(NoFacts):
        def attached_disks(self, is_confirmed: object = None) -> dict[str, str]:
            return {"sdz": "loop-turned"} if turned.wait(patient(5)) else {}

        def attachment(self, dev: str) -> None:
            assert threading.current_thread() is not threading.main_thread()

    node = Node()
    node.devices = Slow()
    node.restart()
    asyncio.get_running_loop().call_later(0.02, turned.set)
    async with asyncio.timeout(patient(4)):
        assert (await node.poll())[W].state == "healthy"


@pytest.mark.parametrize(("devices", "visible"), [({"sdb": 1}, []), ({}, [(OTHER, True)]), ({"sdb": 1, "sdc": 2}, [(OTHER, True)])])
async def test_the_paths_of_a_retired_lun_are_back_only_if_the_kernel_has_one(devices: dict[str, int], visible: list[object]) -> None:
    class Kernel(NoFacts):
        def inodes(self) -> dict[str, int]:
            return devices

    node = Node()
    node.devices = Kernel()
    node.context["retired"] = frozenset({OTHER})
    node.restart()
    facts = (await node.poll())["node"].detail
    assert [(lun["wwid"], lun["retired"]) for lun in facts["visible"]] == visible


async def test_exact_sizes_win() -> None:
    class Kernel(NoFacts):
        def map_sizes(self, maps: Mapping[str, str]) -> Mapping[str, int]:
            return {W: 67_108_864 + 512} if maps[W] == "dm-0" else {}

    node = Node()
    node.devices = Kernel()
    node.restart()
    assert (await node.poll())[W].detail["size_bytes"] == 67_108_864 + 512


async def test_facts_never_raise() -> None:
    class Odd(FakeDaemon):
        async def ask(self, command: str) -> str:
            if command == "show daemon":
                return "shrug"
            raise CommandFailed("no")

    assert await read_facts(Odd("03_healthy_2paths")) == DaemonFacts("garbage")
    script = FakeDaemon("03_healthy_2paths")
    script.answers["show maps version"] = "fail?"
    facts = await read_facts(script)
    assert (facts.state, facts.version) == ("running", None)
    assert facts_cell(facts, (), [], 0.0).detail["tools_version"] is None


def test_notes_of_the_host(tmp_path: Path) -> None:
    (tmp_path / "proc").mkdir()
    (tmp_path / "proc" / "cmdline").write_text("quiet nompath\n")
    (tmp_path / "sys" / "module").mkdir(parents=True)
    assert host_notes(tmp_path) == ("disabled-cmdline", "module-missing")
    (tmp_path / "proc" / "cmdline").write_text("quiet\n")
    (tmp_path / "sys" / "module" / "dm_multipath").mkdir()
    assert host_notes(tmp_path) == ()


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({"paths": "a\nb\n", "expires": "123.5", "reason": "r", "by": "me"}, Acceptance("dot", ("a", "b"), 123.5, "r", "me")),
        ({"paths": "", "expires": "never"}, Acceptance("dot", ())),
        ({}, Acceptance("dot", ())),
    ],
)
def test_acknowledgements(options: dict[str, str], expected: Acceptance) -> None:
    assert parse_acceptance(options, "dot") == expected


def test_stored_baselines_are_stable_bytes() -> None:
    assert encode_baseline(Baseline(("a",), {"b": 1.0, "a": 2.0})) == encode_baseline(Baseline(("a",), {"a": 2.0, "b": 1.0}))


async def test_native_nvme_is_learned_lost_and_accepted_like_a_lun() -> None:
    nqn = "nqn.2010-06.com.purestorage:flasharray.1"
    one, two = Controller("nvme0", "nvme:tcp:a>b:4420", "tcp", "live"), Controller("nvme1", "nvme:tcp:c>d:4420", "tcp", "live")
    there = [Subsystem(nqn, "M", "S", "1", "numa", (one, two), ())]
    node = Node()

    def restart() -> None:
        node.collector = make_collector(
            node.script,
            node.records,
            lambda: PollContext(**node.context),
            nvme=lambda: NvmeScan(tuple(there)),
            monotonic=lambda: node.now,
            wall=lambda: 1e9,
        )

    restart()
    found = (await node.poll())[nqn]
    assert (found.state, found.detail["baseline"], found.detail["paths"]["expected"]) == ("healthy", [one.id, two.id], 2)
    restart()
    there[0] = Subsystem(nqn, "M", "S", "1", "numa", (one,), ())
    found = (await node.poll())[nqn]
    assert (found.state, found.reasons, found.detail["missing_paths"]) == ("degraded", ("controller-lost",), [two.id])
    there.clear()
    assert (await node.poll())[nqn].state == "degraded"
    there.append(Subsystem(nqn, "M", "S", "1", "numa", (one, two), ()))
    assert [(await node.poll())[nqn].state for _ in range(2)] == ["degraded", "healthy"], "better is shown at the second poll"
    there.clear()
    await node.poll()
    node.context["acceptances"] = {nqn: Acceptance("dot1", ())}
    assert nqn not in await node.poll()
    node.context["learning"] = False
    there.append(Subsystem(nqn, "M", "S", "1", "numa", (one,), ()))
    assert (await node.poll())[nqn].detail["baseline"] == []
    node.script.error = NotInstalled("no package")
    assert (await node.poll())[nqn].state == "healthy", "it needs no multipath-tools"


async def test_a_connection_of_native_nvme_that_does_not_come_back_is_forgotten_after_the_days_that_were_set() -> None:
    nqn = "nqn.2010-06.com.purestorage:flasharray.1"
    one, two = Controller("nvme0", "nvme:tcp:a>b:4420", "tcp", "live"), Controller("nvme1", "nvme:tcp:c>d:4420", "tcp", "live")
    there = [Subsystem(nqn, "M", "S", "1", "numa", (one, two), ())]
    node = Node()
    node.context["model"] = Model(settings=PathmeshDefaults(learn_window_seconds=0, forget_after_days=1), empty=False)
    node.collector = make_collector(
        node.script, node.records, lambda: PollContext(**node.context), nvme=lambda: NvmeScan(tuple(there)), wall=lambda: node.now * 3600
    )

    async def expected(hours: int, *controllers: Controller) -> int:
        there[0] = Subsystem(nqn, "M", "S", "1", "numa", controllers, ())
        for _ in range(hours):
            node.now -= 9.0  # polls are an hour apart
            found = (await node.poll())[nqn]
        return int(found.detail["paths"]["expected"])

    assert await expected(1, one, two) == 2
    assert await expected(30, one, Controller("nvme1", two.id, "tcp", "connecting")) == 2, "the kernel has not given it up"
    assert await expected(24, one) == 2
    assert await expected(1, one) == 1
    assert (await node.baselines())[nqn].identities == (one.id,)


WITH_DISK = IscsiSession("iqn.a", "10.0.0.1:3260", "default", True)
DISKLESS = IscsiSession("iqn.a", "10.0.1.1:3260", "default", False)


async def facts_with(node: Node, *sessions: IscsiSession) -> Any:
    """Return the node's facts at the next poll, ten seconds later."""
    node.devices.sessions = lambda: sessions
    return (await node.poll())["node"].detail


async def test_a_session_without_a_disk_is_a_note_after_a_minute() -> None:
    node = Node()
    await facts_with(node, WITH_DISK)
    for _ in range(2):  # the minute begins again after a logout
        for _ in range(6):
            facts = await facts_with(node, WITH_DISK, DISKLESS)
            assert (facts["notes"], facts["awaits_disks"]) == ([], True)
        facts = await facts_with(node, WITH_DISK, DISKLESS)
        [note] = facts["notes"]
        assert note.startswith("session-without-path: ") and "iqn.a at 10.0.1.1:3260" in note and "10.0.0.1" not in note
        assert "awaits_disks" not in facts
        assert (await facts_with(node, WITH_DISK))["notes"] == []


async def test_a_session_that_has_no_disk_when_the_agent_starts_is_a_note_at_once() -> None:
    assert len((await facts_with(Node(), DISKLESS))["notes"]) == 1


async def test_sessions_without_a_login_and_a_disk_are_listed_up_to_a_limit() -> None:
    offline = [DISKLESS._replace(target=f"iqn.{number:02}", logged_in=False) for number in range(34)]
    facts = await facts_with(Node(), WITH_DISK._replace(logged_in=False), *offline)
    assert (facts["notes"], len(facts["offline_sessions"]), facts["omitted_sessions"]) == ([], 32, 2)
    assert facts["offline_sessions"][0] == {"target": "iqn.00", "portal": "10.0.1.1:3260"}


async def test_the_missing_path_of_a_session_is_flagged() -> None:
    class Sessions(NoFacts):
        def sessions(self) -> tuple[IscsiSession, ...]:
            return (WITH_DISK, IscsiSession("iqn.a", "10.0.0.2:3260", "default", True, logged_in=False))

    node = Node()
    node.devices = Sessions()
    node.restart()
    lost = "iscsi:10.0.0.9>10.0.0.1:3260,1,iqn.A"
    await node.records.change(BASELINES, {W: encode_baseline(Baseline((FIRST, SECOND, lost)))})
    found = (await node.poll())[W]
    assert (found.detail["missing_paths"], found.detail["flags"]) == ([lost], ["session-without-path"])
    for other in (lost.replace("10.0.0.1:", "10.0.0.2:"), f"{lost}#2"):
        await node.records.change(BASELINES, {W: encode_baseline(Baseline((FIRST, SECOND, other)))})
        node.restart()
        assert (await node.poll())[W].detail["flags"] == []


@pytest.mark.parametrize("logged_in", [2, 3])
async def test_the_sessions_of_other_interfaces_to_the_same_portal_are_not_blamed(logged_in: int) -> None:
    class GroupAddress(NoFacts):
        def iscsi_portal(self, dev: str) -> IscsiPortal:
            return IscsiPortal("10.0.0.9", 3260, 1)

        def sessions(self) -> tuple[IscsiSession, ...]:
            return tuple(IscsiSession("iqn.a", "10.0.0.9:3260", f"eth{number}", True) for number in range(logged_in))

    node = Node()
    node.devices = GroupAddress()
    node.restart()
    reply = json.loads(node.script.answers["show maps json"])
    paths = [path for group in reply["maps"][0]["path_groups"] for path in group["paths"]]
    for host, path in enumerate(paths, 1):
        path.update(host_adapter=f"10.0.0.{host}", target_wwnn="iqn.a")
    node.script.answers["show maps json"] = json.dumps(reply)
    expected = tuple(f"iscsi:10.0.0.{host}>10.0.0.9:3260,1,iqn.a" for host in (1, 2, 3))
    await node.records.change(BASELINES, {W: encode_baseline(Baseline(expected))})
    found = (await node.poll())[W]
    assert found.detail["missing_paths"] == [expected[2]]
    assert ("session-without-path" in found.detail["flags"]) == (logged_in == 3)


def learning_node() -> Node:
    node = Node()
    node.context["model"] = Model(settings=PathmeshDefaults(learn_window_seconds=100), luns={W: Lun(W)}, empty=False)
    return node


async def poll_with(node: Node, failed: int) -> Baseline:
    """Return the stored baseline after a poll in which `failed` paths are faulty."""
    node.script.capture = "03_healthy_2paths"
    node.script.answers["show maps json"] = node.script.answers["show maps json"].replace('"ready"', '"faulty"', failed)
    await node.poll()
    return (await node.baselines())[W]


async def test_a_learned_path_is_stored_immediately_and_a_candidate_within_a_minute() -> None:
    node = learning_node()
    assert [len((await poll_with(node, failed)).candidates) for failed in (0, 1, 0, 1, 0, 0, 1, 0)] == [2, 0, 0, 0, 0, 2, 0, 0]


@pytest.mark.parametrize("restart", range(1, 15))
async def test_a_restart_neither_speeds_up_learning_nor_loses_the_baseline(restart: int) -> None:
    node, learned = learning_node(), []
    for number in range(17):
        if number == restart:
            node.restart()
        kept = await poll_with(node, int(number == 1))
        assert kept.identities == (await node.collector.baselines())[W].identities
        learned.append(len(kept.identities))
    assert not any(learned[:10]) and learned.index(2) >= 12
    assert restart < 6 or learned[10:13] == [1, 1, 2], "after a minute the waits were kept"


async def test_an_outcome_that_stays_the_same_grows_old() -> None:
    node = Node()
    node.context["outcome"] = ApplyOutcome(ApplyState.PENDING, "d", since=1e9)
    assert [(await node.poll())["config"].state for _ in range(6)] == ["pending"] * 5 + ["degraded"]


@pytest.mark.parametrize("cause", ["limit", "truncated reply", "no WWID", "NVMe"])
async def test_a_node_reports_that_it_omits_maps(cause: str, monkeypatch: pytest.MonkeyPatch) -> None:
    node = Node()
    assert not (await node.poll())["node"].read(NodeFacts).omits_maps
    reply = node.script.answers["show maps json"]
    match cause:
        case "limit":
            monkeypatch.setattr("apply.health.maps.derive.MAX_MAPS", 0)
        case "truncated reply":
            node.script.answers["show maps json"] = reply.rpartition("]")[0]
        case "no WWID":
            node.script.answers["show maps json"] = reply.replace(W, "")
        case "NVMe":
            node.collector = make_collector(node.script, node.records, lambda: PollContext(**node.context), nvme=lambda: NvmeScan((), 1))
    facts = (await node.poll())["node"].read(NodeFacts)
    assert facts.omitted_maps == 1
    assert facts.notes[-1] == "1 maps are not reported"
    assert facts.omits_maps
