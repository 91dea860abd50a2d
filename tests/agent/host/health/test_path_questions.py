"""Maps that lead to another disk, from the files in sysfs and the answers of the devices to the cell."""

import asyncio
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from agent.host.health import path_questions
from agent.host.health.path_questions import PAUSE_SECONDS, PathQuestions
from apply.health import wrong_disks
from apply.health.baseline import Baseline
from apply.health.maps.derive import PollState, derive_map_cells
from apply.health.wrong_disks import ASK_AGAIN_SECONDS, REREAD_SECONDS, WrongDiskTracker
from apply.host.cached_identity import CachedIdentities
from apply.host.scsi.devices import Answer, Identity, ScsiDevice
from apply.host.sysfs import Sysfs
from apply.multipathd.topology import parse_paths
from store.codes.storages import STORAGE_TOOLS_OFF
from store.errors import UnavailableError
from store.health.cells import Cell
from tests.agent.cluster.san.setups.virtual_time import virtual_loop
from tests.apply.health.maps.views import W, a_map, cell, fc, view

pytestmark = pytest.mark.anyio

OTHER = "35000c500a0b00002"


class Host:
    """A host whose map has the paths sda and sdb. `array` has the WWID with which each device answers, or None for silence."""

    def __init__(self, root: Path) -> None:
        self.root, self.block = root, root / "sys/block"
        self.write("sys/block/dm-0/dm/uuid", f"mpath-{W}")
        self.paths = {dev: fc(dev) for dev in ("sda", "sdb")}
        self.cached: dict[str, str] = {}
        for number, dev in enumerate(self.paths):
            self.write(f"sys/block/{dev}/holders/dm-0", "")
            self.write(f"sys/block/{dev}/dev", f"8:{number}")
            self.write(f"run/udev/data/b8:{number}", f"E:ID_SERIAL={W}\nE:ID_SERIAL_SHORT={W[1:]}\n")
            self.cache(dev, W)
        self.array: dict[str, str | None] = dict.fromkeys(self.paths, W)
        self.asked: list[str] = []
        self.error: Exception | None = None
        self.listing = ""
        self.faults = 0
        self.interrupted: set[str] = set()
        self.polls_requested = 0
        self.now = 0.0
        self.baselines: Any = {}
        self.restart()

    def restart(self) -> None:
        devices: Any = self
        self.memory = PollState()
        self.tracker = WrongDiskTracker(CachedIdentities(Sysfs(self.root / "sys")))
        self.questions = PathQuestions(self.tracker, lambda: devices, self._request_poll)

    def _request_poll(self) -> None:
        self.polls_requested += 1

    def fail_and_return(self, *devs: str) -> None:
        self.paths |= {dev: fc(dev, dm_st="failed", chk_st="faulty") for dev in devs}
        self.faults += len(devs)
        self.poll()
        self.paths |= {dev: fc(dev) for dev in devs}

    def write(self, name: str, text: str) -> None:
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def cache(self, dev: str, wwid: str) -> None:
        self.cached[dev] = wwid
        self.write(f"sys/block/{dev}/device/wwid", f"naa.{wwid[1:]}\n")
        (self.block / dev / "device/vpd_pg83").write_bytes(bytes([0, 0x83, 0, 12, 1, 3, 0, 8]) + bytes.fromhex(wwid[1:]))

    def reuse_number(self, *rescanned: str) -> None:
        self.array = dict.fromkeys(self.array, OTHER)
        for dev in rescanned:
            self.cache(dev, OTHER)

    async def disks(self) -> list[ScsiDevice]:
        return [ScsiDevice(dev, "0:0:0:1", "", frozenset({wwid}), 1, "running", ()) for dev, wwid in self.cached.items()]

    async def identify(self, devices: Sequence[ScsiDevice]) -> list[Identity]:
        if self.error is not None:
            raise self.error
        self.asked += [device.name for device in devices]
        wwids = [self.array[device.name] for device in devices]
        return [Identity(Answer.IDENTIFIED, frozenset({wwid})) if wwid else Identity(Answer.SILENT) for wwid in wwids]

    def poll(self) -> Cell:
        self.now += 1
        maps, listed = [replace(a_map(*self.paths.values()), path_faults=self.faults)], parse_paths(self.listing)
        self.tracker.update(view(maps).topology, listed, self.now, self.interrupted)
        derived = derive_map_cells(view(maps, self.now, wrong=self.tracker.wrong, lun_paths=listed), self.memory, self.baselines)
        self.memory, self.baselines = derived.memory, derived.baselines
        self.tracker.review(derived.cells)
        return cell(derived)

    async def settle(self, after: float = 0.0) -> Cell:
        self.now += after
        for _ in range(3):
            self.poll()
            await self.questions.ask()
        return self.poll()


@pytest.fixture
async def host(tmp_path: Path) -> Host:
    host = Host(tmp_path)
    assert (await host.settle()).state == "healthy" and not host.asked
    return host


async def test_paths_with_another_wwid_are_an_error_until_they_answer_as_the_lun_again(host: Host) -> None:
    host.reuse_number("sda", "sdb")
    assert host.poll().detail["flags"] == ["paths-unverified"]
    wrong = await host.settle()
    assert (wrong.state, wrong.reasons, wrong.detail["flags"]) == ("failed", ("wrong-disk",), ["wrong-disk"])
    assert wrong.detail["wrong_devices"] == sorted(host.asked) == ["sda", "sdb"]
    host.array = dict.fromkeys(host.array)
    assert (await host.settle(ASK_AGAIN_SECONDS)).state == "failed"
    host.array = dict.fromkeys(host.array, W)
    assert (await host.settle(ASK_AGAIN_SECONDS)).state == "healthy"


async def test_another_disk_that_only_a_command_has_seen_becomes_an_error(host: Host) -> None:
    host.reuse_number()
    assert (await host.settle()).state == "healthy"
    host.tracker.report(W)
    assert (await host.settle()).reasons == ("wrong-disk",)


async def test_an_outdated_wwid_in_the_kernel_is_never_an_error(host: Host) -> None:
    host.cache("sda", OTHER)
    assert host.poll().state == "healthy"
    await host.settle()
    assert (await host.settle(REREAD_SECONDS)).detail["flags"] == [] and sorted(host.asked) == ["sda", "sdb"]


@pytest.mark.parametrize("obstacle", ["silent", "down", "refused", "bug"])
async def test_without_an_answer_the_kernel_decides(host: Host, obstacle: str) -> None:
    host.cache("sda", OTHER)
    host.array["sda"] = None
    host.error = {"refused": UnavailableError("no permission", code="scsi-failed"), "bug": ValueError()}.get(obstacle)
    if obstacle == "down":
        host.paths["sda"] = fc("sda", dm_st="failed", chk_st="faulty")
    assert (await host.settle()).detail["wrong_devices"] == ["sda"]
    assert ("sda" in host.asked) == (obstacle == "silent")


async def test_a_wwid_that_udev_assigns_is_no_error_even_if_the_path_is_asked(host: Host) -> None:
    host.write("run/udev/data/b8:0", f"E:ID_SERIAL={W}\nE:ID_SERIAL_SHORT={OTHER[1:]}\n")
    host.reuse_number("sda")
    assert (await host.settle()).state == "healthy" and not host.asked
    del host.paths["sdb"]
    host.restart()
    await host.settle()
    assert (await host.settle(REREAD_SECONDS)).state == "degraded" and host.asked == ["sda"]


async def test_a_device_that_only_has_the_name_of_a_listed_path_is_ignored(host: Host) -> None:
    (host.block / "sda").rename(host.root / "deleted")
    host.reuse_number("sda")
    assert (await host.settle()).state == "healthy" and not host.asked


@pytest.mark.parametrize("trigger", ["time", "sda", None])
async def test_a_large_host_reads_a_wwid_again_after_an_event_or_some_minutes(
    host: Host, monkeypatch: pytest.MonkeyPatch, trigger: str | None
) -> None:
    monkeypatch.setattr(wrong_disks, "REREADS_PER_POLL", 0)
    host.reuse_number("sda")
    host.tracker.expire("sdb")
    assert (await host.settle()).state == "healthy"
    if trigger != "time":
        host.tracker.expire(trigger)
    assert (await host.settle(REREAD_SECONDS if trigger == "time" else 0)).detail["wrong_devices"] == ["sda", "sdb"]


@pytest.mark.parametrize("noticed_by", ["kernel", "multipathd"])
async def test_the_other_paths_are_asked_when_a_path_is_dropped_for_its_wwid(host: Host, noticed_by: str) -> None:
    host.reuse_number()
    del host.paths["sda"]
    assert "path-reassigned" not in (await host.settle()).reasons and not host.asked
    if noticed_by == "kernel":
        host.cache("sda", OTHER)
    else:
        host.listing = f"{OTHER}|0:0:0:1|sda|64M|[orphan]|S|LAB,DISK\n"
    wrong = await host.settle()
    assert {"wrong-disk", "path-reassigned"} <= set(wrong.reasons) and wrong.detail["wrong_devices"] == host.asked == ["sdb"]
    host.array["sdb"] = None
    assert (await host.settle(ASK_AGAIN_SECONDS)).state == "failed"
    host.array["sdb"] = OTHER
    host.restart()
    assert (await host.settle()).detail["wrong_devices"] == ["sdb"]


async def test_a_path_is_unverified_until_it_answers_and_is_then_not_asked_again(host: Host) -> None:
    host.cache("sda", OTHER)
    host.array["sdb"] = None
    del host.paths["sda"]
    silent = await host.settle()
    assert (silent.state, silent.detail["flags"]) == ("degraded", ["paths-unverified"])
    host.array["sdb"] = W
    await host.settle(ASK_AGAIN_SECONDS)
    verified = await host.settle(REREAD_SECONDS)
    assert verified.reasons == ("path-lost", "single-path", "path-reassigned") and verified.detail["flags"] == []
    assert host.asked == ["sdb", "sdb"]


async def test_a_dropped_path_is_reported_although_it_was_not_learned_and_the_other_has_failed(host: Host) -> None:
    host.cache("sda", OTHER)
    host.paths, host.baselines = {"sdb": fc("sdb", dm_st="failed", chk_st="faulty", dev_st="offline")}, {W: Baseline()}
    assert (await host.settle()).reasons == ("path-failed", "all-paths-failed", "path-reassigned")


async def test_a_replaced_path_does_not_explain_a_later_loss(host: Host) -> None:
    host.cache("sda", OTHER)
    del host.paths["sda"]
    await host.settle()
    host.paths["sdc"], host.baselines = fc("sdc"), {W: Baseline()}
    assert (await host.settle()).state == "healthy"
    del host.paths["sdc"]
    assert (await host.settle()).reasons == ("path-lost", "single-path")


async def test_the_size_of_the_other_disk_is_neither_reported_nor_remembered(host: Host) -> None:
    def sizes(size: str) -> str:
        return "".join(f"{W}|0:0:0:1|{dev}|{size}|a|{size}|LAB,DISK\n" for dev in host.paths)

    host.listing = sizes("64M")
    await host.settle()
    before = host.baselines[W].disk
    host.reuse_number("sda", "sdb")
    host.listing = sizes("128M")
    assert (await host.settle()).reasons == ("wrong-disk",) and host.baselines[W].disk == before


@pytest.mark.parametrize("failure", ["seen", "counted", "counted after a reset", "blocked", "dropped", "before the start"])
async def test_a_path_that_returns_on_another_disk_is_an_error(host: Host, failure: str) -> None:
    if failure == "seen":
        host.paths["sda"] = fc("sda", dm_st="failed", chk_st="faulty")
    elif failure == "blocked":
        host.interrupted = {"sda"}
    elif failure == "dropped":
        del host.paths["sda"]
    elif failure == "counted after a reset":
        host.faults = 5
    await host.settle()
    assert not host.asked or failure == "counted after a reset"
    host.reuse_number()
    host.paths["sda"] = fc("sda")
    host.interrupted = set()
    host.faults = 0 if failure in ("seen", "blocked", "dropped") else 1
    if failure == "before the start":
        host.restart()
    wrong = await host.settle()
    assert "wrong-disk" in wrong.reasons and wrong.detail["wrong_devices"] == ["sda", "sdb"] and host.polls_requested


async def test_a_path_that_returns_on_its_disk_is_asked_once_and_costs_no_poll(host: Host) -> None:
    host.fail_and_return("sda")
    assert host.poll().detail["flags"] == []
    await host.settle()
    assert (await host.settle(REREAD_SECONDS)).state == "healthy"
    assert (host.asked, host.polls_requested) == (["sda"], 0)


async def test_a_silent_path_that_has_returned_is_no_error_and_is_asked_again(host: Host) -> None:
    host.cache("sda", OTHER)  # out of date, as the path has confirmed
    await host.settle()
    host.fail_and_return("sda")
    host.array["sda"] = None
    await host.settle()
    silent = await host.settle(ASK_AGAIN_SECONDS)
    assert (silent.state, silent.detail["flags"]) == ("healthy", [])
    host.array["sda"] = OTHER
    assert (await host.settle(ASK_AGAIN_SECONDS)).detail["wrong_devices"] == ["sda"]


async def test_an_answer_from_before_a_failure_does_not_count(host: Host) -> None:
    host.fail_and_return("sda")
    host.poll()
    [path] = host.tracker.take_questions(1)
    host.interrupted = {"sda"}
    host.poll()
    host.interrupted = set()
    host.tracker.answer([wrong_disks.PathAnswer(path, wrong_disks.Check.NONE)])
    host.reuse_number()
    assert "wrong-disk" in (await host.settle()).reasons


@pytest.mark.parametrize("is_same_device", [True, False])
async def test_a_restarted_agent_reports_the_other_disk_in_its_first_poll(host: Host, is_same_device: bool) -> None:
    host.fail_and_return("sda")
    host.array["sda"] = OTHER
    await host.settle()
    saved = [path if is_same_device else replace(path, instance=-1) for path in host.tracker.other_disks]
    host.faults = 0
    host.restart()
    host.tracker.resume(saved)
    assert ("wrong-disk" in host.poll().reasons) == is_same_device
    host.array["sda"] = W
    assert "wrong-disk" not in (await host.settle()).reasons and not host.tracker.other_disks


async def test_a_host_that_may_not_ask_its_disks_tries_only_once(host: Host) -> None:
    host.error = UnavailableError("off", code=STORAGE_TOOLS_OFF)
    host.fail_and_return("sda")
    await host.settle()
    host.error = None
    assert (await host.settle(ASK_AGAIN_SECONDS)).state == "healthy" and not host.asked


async def test_a_silent_path_does_not_hold_up_the_others(host: Host) -> None:
    host.array["sda"] = None
    host.fail_and_return("sda")
    await host.settle()
    host.now += ASK_AGAIN_SECONDS
    host.fail_and_return("sdb")
    host.poll()
    assert [path.dev for path in host.tracker.take_questions(2)] == ["sdb", "sda"]


def test_the_paths_of_a_returning_fabric_are_asked_at_a_bounded_rate(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(path_questions, "QUESTIONS_AT_ONCE", 1)
    host = Host(tmp_path)
    host.fail_and_return("sda", "sdb")
    host.poll()

    async def count_questions() -> list[int]:
        asking = asyncio.create_task(host.questions.run())
        counts = []
        for _ in range(2):
            host.questions.wake()
            await asyncio.sleep(0.4 * PAUSE_SECONDS)
            counts.append(len(host.asked))
        await asyncio.sleep(PAUSE_SECONDS)
        asking.cancel()
        return [*counts, len(host.asked)]

    with virtual_loop() as loop:
        assert loop.run_until_complete(count_questions()) == [1, 1, 2]
