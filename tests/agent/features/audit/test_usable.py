"""The checks of unusable LUNs, from the kernel's files to the results."""

import asyncio
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from agent.cluster.view.reported_cells import GivenCells
from agent.features.audit.checks.usable import CHECKS
from agent.features.audit.facts import io_causes, usable
from agent.features.audit.model import steps
from agent.features.audit.model.check import NotChecked, Warn
from agent.host.readers.source import AuditHost
from apply.cells.audit.facts import read_facts
from apply.cells.audit.usable import UsableFacts
from apply.host.scsi.devices import Answer, Identity, ScsiDevice
from apply.volumes.inventory.reader import Inventory
from apply.volumes.usable import failing_io, file_systems
from apply.volumes.usable.memory import Memory, decode_memory
from scripts.golden.host.usable import CAUSE_FACTS, USABLE_FACTS, USABLE_MEMORY
from store.errors import UnavailableError
from store.health.cells import MULTIPATH_MAP, Cell
from store.kv import MemoryRecords
from tests.agent.features.audit.evidence import evidence_of
from tests.agent.features.audit.usable_host import UPTIME, WWID, Host

pytestmark = pytest.mark.anyio
REFUSED = {"writes": 5, "bad": 5, "good": 1}


SAME = Identity(Answer.IDENTIFIED, frozenset({WWID}))
STAND_IN = Identity(Answer.IDENTIFIED, frozenset({"1LIO-ORG_RAMDISK-MCP:"}), is_stand_in=True)


class Devices:
    """The SCSI disks of a node. Without an `answer`, a question hangs."""

    def __init__(self):
        self.answer, self.asked = SAME, []
        disk = ScsiDevice("", "", "", frozenset({WWID}), 1, "running", (f"mpath-{WWID}",))
        self.listed = {name: disk._replace(name=name) for name in ("sda", "sdb")}

    async def disks(self):
        return list(self.listed.values())

    async def identify(self, devices):
        self.asked += [device.name for device in devices]
        if isinstance(self.answer, Exception):
            raise self.answer
        return [self.answer or await asyncio.Future()]


class Node(Host):
    """A host with a reader whose clock advances at each scan."""

    def __init__(self, root):
        super().__init__(root)
        self.now, self.records = 0.0, MemoryRecords()
        self.cells, self.devices, self.other_disks = SimpleNamespace(), Devices(), []
        self.set_paths("active")
        self.restart()

    def set_paths(self, path_class):
        detail = {"path_list": [{"id": name, "class": path_class} for name in "ab"]}
        cell = Cell(MULTIPATH_MAP, WWID, "healthy", (), detail, {"sysfs": "dm-0", "devs": {"a": "sda", "b": "sdb"}}, 0.0)
        given = GivenCells({"n1": [cell]})
        vars(self.cells).update(maps=given.maps, node_facts=given.node_facts, cells_of=given.cells_of)

    def restart(self, *, is_local=False, is_real=True):
        access = SimpleNamespace(is_real=is_real, has_tools=True, polled_root=self.root)
        access.scsi_devices, access.report_other_disk = lambda: self.devices, self.other_disks.append
        self.reader = usable.UsableReader(AuditHost("n1", None, access, self.cells, self.records, None, is_local))

    async def scan(self, seconds=10):
        self.now += seconds
        evidence = evidence_of(n1=[await self.reader.read(False)])
        return [result for check in CHECKS for result in check.run(evidence)]

    async def load(self, **growth):
        await self.scan()
        for _ in range(3):
            self.io(**growth)
            results = await self.scan()
        return results


@pytest.fixture
def node(tmp_path, monkeypatch):
    node = Node(tmp_path)
    monkeypatch.setattr(usable, "time", SimpleNamespace(monotonic=lambda: node.now, time=lambda: node.booted_at + UPTIME))
    return node


@pytest.mark.parametrize(
    ("growth", "direction"),
    [
        (REFUSED, "writes"),
        ({**REFUSED, "paths": ["sda"]}, "writes"),
        ({"writes": 5, "bad": 5, "reads": 900, "good": 901}, "writes"),
        ({"reads": 5, "bad": 5}, "reads"),
    ],
)
async def test_failing_io_is_a_problem(node, growth, direction):
    (warning,) = await node.load(**growth)
    assert warning.broken and warning.luns == [WWID] and warning.evidence.startswith(f"{direction} fail")


@pytest.mark.parametrize(
    "growth",
    [
        pytest.param({"bad": 50}, id="tools"),
        pytest.param({"writes": 5, "good": 5, "bad": 50}, id="retries"),
        pytest.param({"writes": 1003, "good": 1000, "bad": 1000}, id="retries-and-skew"),
        pytest.param({"writes": 10, "good": 5, "bad": 5}, id="requeued"),
        pytest.param({"reads": 5, "bad": 5, "through": "other"}, id="reads-beside-the-map"),
    ],
)
async def test_other_errors_are_no_warning(node, growth):
    assert not any(isinstance(result, Warn) for result in await node.load(**growth))


async def test_one_failing_path_is_no_warning(node):
    for _ in range(4):
        node.io(["sda"], **REFUSED)
        node.io(["sdb"], writes=5, good=5)
        assert await node.scan() == []


async def test_the_failures_of_an_outage_do_not_count(node):
    await node.scan()
    node.io(**REFUSED)
    assert await node.scan() == [NotChecked("n1", failing_io.SUSPECT, [WWID])]
    node.set_paths("failed")
    assert await node.scan() == [NotChecked("n1", failing_io.NO_PATHS, [WWID])]
    node.set_paths("active")
    assert await node.scan() == []


async def test_one_burst_is_found_while_the_counters_wrap(node):
    node.io(bad=2**32 - 2)
    await node.scan()
    node.io(**REFUSED)
    await node.scan()
    assert (await node.scan())[0].broken


async def test_only_a_successful_write_ends_failing_writes(node):
    (warning,) = await node.load(**REFUSED)
    node.restart()
    assert await node.scan() == await node.load(reads=9, good=9) == [warning]
    assert await node.scan(failing_io.FAILING_SECONDS) == [NotChecked("n1", failing_io.STALE, [WWID])]
    assert await node.load(writes=1, good=1) == []
    node.restart()
    assert await node.scan() == []


async def test_failures_after_successful_writes_do_not_pass(node):
    await node.scan()
    node.io(writes=105, good=100, bad=5)
    assert await node.scan() == await node.scan() == [NotChecked("n1", failing_io.SUSPECT, [WWID])]
    assert await node.load(writes=1, good=1) == []


async def test_a_retried_write_does_not_hide_failing_reads(node):
    await node.scan()
    node.io(writes=1, good=1, bad=1)
    (warning,) = await node.load(reads=5, bad=5)
    assert warning.evidence.startswith("reads fail")


async def test_missing_counters_are_not_checked(node):
    (node.root / "sys/block/sdb/device/iodone_cnt").unlink()
    assert await node.scan() == [NotChecked("n1", failing_io.NO_COUNTERS, [WWID], is_limit=True)]


def test_the_last_map_of_a_large_host_has_its_turn_and_is_forgotten_when_removed(node):
    maps = {str(number): failing_io.MapDevices("dm-9", ()) for number in range(999)} | {WWID: failing_io.MapDevices("dm-0", ("sda",))}
    monitor = failing_io.FailingIoMonitor({}, 0)
    for scan in range(failing_io.ROUND_SCANS + 1):
        monitor.scan(Inventory(node.root), maps, scan * 10, complete=True, full=False)
        node.io(**REFUSED)
    for complete, expected in ((False, {WWID: "writes"}), (True, {})):
        monitor.scan(Inventory(node.root), {}, 700, complete=complete, full=False)
        assert monitor.confirmed() == expected


@pytest.mark.parametrize(("growth", "expected"), [(REFUSED, [Warn]), ({}, [NotChecked]), ({"writes": 1, "good": 1}, [])])
async def test_a_local_audit_watches_the_counters(node, monkeypatch, growth, expected):
    async def sleep(_):
        node.io(**growth)

    monkeypatch.setattr(usable, "asyncio", SimpleNamespace(sleep=sleep))
    node.restart(is_local=True)
    assert list(map(type, await node.scan())) == expected


@pytest.mark.parametrize(
    ("error_at", "journal", "expected"),
    [
        (600, True, [Warn]),
        (400, True, []),
        (500, True, [NotChecked]),
        (UPTIME + 60, True, [NotChecked]),
        (600, False, [NotChecked]),
        (-60, False, []),
    ],
)
async def test_existing_errors_are_compared_with_the_time_of_the_mount(node, error_at, journal, expected):
    node.mount(at=500, journal=journal)
    node.errors(2, error_at)
    assert list(map(type, await node.scan())) == expected


@pytest.mark.parametrize("agent_was_down", [False, True])
async def test_new_errors_remain_until_the_next_mount(node, agent_was_down):
    node.mount(journal=False)
    assert await node.scan() == []
    node.errors(1, 600)
    if agent_was_down:
        node.restart()
    (warning,) = await node.scan()
    assert warning.broken and "/srv" in warning.evidence
    node.restart()
    assert await node.scan() == [warning]
    node.mount(at=700)
    node.errors(2, 650)
    if agent_was_down:
        node.restart()
    assert await node.scan() == []


async def test_a_volume_on_two_luns_in_another_namespace_counts_but_a_local_one_does_not(node):
    node.stack("dm-1", "data-part1", f"part1-mpath-{WWID}", "dm-0")
    node.stack("dm-2", "more", "mpath-36002")
    node.stack("dm-3", "san-lv", "LVM-a", "dm-1", "dm-2")
    node.stack("dm-4", "local-lv", "LVM-b")
    for kernel in ("dm-3", "dm-4"):
        node.mount(kernel, where="")
        node.errors(1, 600, kernel)
    (warning,) = await node.scan()
    assert warning.luns == [WWID, "36002"] and "`e2fsck -p /dev/mapper/san-lv`" in warning.cure


@pytest.mark.parametrize(("file", "kind"), [("sys/fs/xfs/dm-0/stats", "xfs"), ("proc/9/mountinfo", "vfat")])
async def test_other_file_systems_are_not_checked(node, file, kind):
    node.write(file, "1 1 254:0 / /data rw - vfat none rw")
    (result,) = await node.scan()
    assert kind in result.reason and result.luns == [WWID]


async def test_an_unreadable_error_count_is_not_checked(node):
    node.mount()
    await node.scan()
    node.errors("", 0)
    assert await node.scan() == [NotChecked("n1", file_systems.UNREADABLE, [WWID], settle=steps.AS_ROOT)]


async def test_many_failed_file_systems_fit_into_the_cell(node):
    for number in range(1, 200):
        node.stack(f"dm-{number}", f"vg-{number:0100}", "LVM-a", "dm-0")
        node.mount(f"dm-{number}")
        node.errors(1, 600, f"dm-{number}")
    *warnings, rest = await node.scan()
    assert 50 < len(warnings) < 199 and rest.reason == usable.TOO_MANY


async def test_the_agent_of_a_simulated_host_ignores_the_machine(node):
    node.restart(is_real=False)
    assert await node.load(**REFUSED) == []
    assert node.devices.asked == []


@pytest.mark.parametrize(
    ("answer", "words", "key"),
    [
        (SAME, "reservation", ""),
        (SAME._replace(is_stand_in=True), "reservation", ""),
        (STAND_IN, "no longer presents", "unmapped"),
        (Identity(Answer.SILENT, is_stand_in=True), "no longer presents", "unmapped"),
        (Identity(Answer.UNMAPPED), "no longer presents", "unmapped"),
        (Identity(Answer.IDENTIFIED, frozenset({"36002"})), "another disk", "other-disk"),
        (Identity(Answer.SILENT), "unknown", ""),
        (UnavailableError("the agent may not send SCSI commands", code="scsi-failed"), "unknown", ""),
        (None, "unknown", ""),
    ],
)
async def test_one_path_is_asked_once_for_the_cause(node, monkeypatch, answer, words, key):
    monkeypatch.setattr(io_causes, "ASK_SECONDS", 0.01 if answer is None else 60)
    node.devices.answer = answer
    await node.load(**REFUSED)
    (warning,) = await node.load(**REFUSED)
    assert warning.broken and words in warning.evidence and warning.key == key
    assert ("reservation" in warning.cure) == (not key)
    assert (node.devices.asked, node.other_disks) == (["sda"], [WWID] if key == "other-disk" else [])


async def test_each_occurrence_has_its_own_question_on_a_path_that_fails(node):
    await node.load(**REFUSED)
    assert await node.load(writes=5, good=5) == []
    node.devices.answer = STAND_IN
    (warning,) = await node.load(**REFUSED, paths=["sdb"])
    assert (warning.key, node.devices.asked) == ("unmapped", ["sda", "sdb"])


@pytest.mark.parametrize("change", [{"state": "blocked"}, {"state": "transport-offline"}, {"holders": ("mpath-36002",)}])
async def test_only_a_running_path_of_the_map_is_asked(node, change):
    sound = node.devices.listed
    node.devices.listed = {name: disk._replace(**change) for name, disk in sound.items()}
    (warning,) = await node.load(**REFUSED)
    assert "unknown" in warning.evidence and node.devices.asked == []
    node.devices.listed["sdb"] = sound["sdb"]
    (warning,) = await node.scan()
    assert "reservation" in warning.evidence and node.devices.asked == ["sdb"]


async def test_many_failing_luns_take_turns(node):
    names = [f"sd{number}" for number in range(io_causes.MAX_LUNS_PER_READING + 1)]
    disk, node.devices.answer = node.devices.listed["sda"], STAND_IN
    node.devices.listed = {name: disk._replace(name=name, holders=(f"mpath-{name}",)) for name in names}
    causes, failing = io_causes.IoCauses(lambda: node.devices, node.other_disks.append), {name: [name] for name in names}
    assert await causes.of(failing) == dict.fromkeys(names, "unmapped") | {names[-1]: "unknown"}
    assert await causes.of(failing) == dict.fromkeys(names, "unmapped")
    assert node.devices.asked == names


def test_the_golden_files_are_readable_and_another_boot_is_forgotten():
    directory = Path(__file__).parents[3] / "data/golden/usable-1"
    cell = msgspec.msgpack.decode((directory / "usable.cell").read_bytes(), type=Cell)
    assert read_facts(cell, UsableFacts).facts == USABLE_FACTS
    of_canary = msgspec.msgpack.decode((directory.parent / "idle-1/usable.cell").read_bytes(), type=Cell)
    assert read_facts(of_canary, UsableFacts).facts.idle_luns == ["36001"]
    with_causes = msgspec.msgpack.decode((directory.parent / "iocauses-1/usable.cell").read_bytes(), type=Cell)
    assert read_facts(with_causes, UsableFacts).facts.io_causes == CAUSE_FACTS.io_causes
    stored = (directory / "memory.json").read_bytes()
    assert decode_memory(stored, "boot-1") == USABLE_MEMORY
    assert decode_memory(stored, "boot-2") == decode_memory(b"{", "boot-2") == Memory("boot-2")
