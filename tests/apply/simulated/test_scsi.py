"""The simulated SCSI disks: array changes that a host sees only after a command, and the client that an agent uses for them."""

import asyncio
import json
import tempfile
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from pathlib import Path
from typing import Any

import pytest

from apply.host.scsi.devices import Answer, Identity
from apply.host.scsi.simulated import SimulatedScsiDevices
from apply.multipathd.client import MultipathdClient
from apply.simulated.server import serve_simulated_host
from apply.tasks.task import Operation
from scripts.cluster.patience import patient
from store.errors import MonitorModeError, UnavailableError, UsageError
from tests.apply.simulated.harness import make_lun
from tests.apply.tasks.fake_host import FakeHost

WWID, OTHER = "3600a", "3600b"
OLD, LARGER = 64 << 20, 96 << 20


@pytest.fixture
def started(host: Any) -> Any:
    """A host with one map that has two paths."""
    host.release = "0.11.1"
    host.write_luns(make_lun(WWID, "sda", "sdb"))
    host.allow([WWID])
    return host.start()


def change_array(host: Any, **fields: object) -> None:
    host.luns[0].update(fields)
    host.save_luns()


def disks(host: Any, field: str) -> dict[str, Any]:
    return {disk["name"]: disk[field] for disk in json.loads(host.ask("show scsi disks"))}


def send(host: Any, command: str, *devs: str) -> list[str]:
    return [host.ask(f"{command} {dev} {disks(host, 'instance')[dev]}") for dev in devs]


def test_a_map_grows_only_after_all_paths_were_rescanned(started: Any) -> None:
    change_array(started, array_size_bytes=LARGER)
    assert (started.ask(f"resize map {WWID}"), started.maps("%S")) == ("ok\n", ["64M"])
    send(started, "scsi rescan", "sdb")
    assert disks(started, "size_bytes") == {"sda": OLD, "sdb": LARGER}
    assert started.ask(f"resize map {WWID}") == "fail\n"
    send(started, "scsi rescan", "sda")
    assert (started.ask(f"resize map {WWID}"), started.ask(f"show scsi map {WWID}")) == ("ok\n", f"{LARGER}\n")


def test_the_old_release_reports_success_if_the_first_path_has_the_old_size(started: Any) -> None:
    started.release = "0.9.4"
    change_array(started, array_size_bytes=LARGER)
    send(started, "scsi rescan", "sdb")
    assert (started.ask(f"resize map {WWID}"), started.maps("%S")) == ("ok\n", ["64M"])


def test_resizing_also_shrinks(started: Any) -> None:
    change_array(started, array_size_bytes=OLD // 2)
    send(started, "scsi rescan", "sda", "sdb")
    assert (started.ask(f"resize map {WWID}"), started.maps("%S")) == ("ok\n", ["32M"])


@pytest.mark.parametrize(("protocol", "size"), [("scsi:iscsi", LARGER), ("scsi:fcp", OLD)])
def test_a_failed_path_keeps_its_size_until_its_session_recovers(started: Any, protocol: str, size: int) -> None:
    started.set_path("sda", state="offline", protocol=protocol)
    change_array(started, array_size_bytes=LARGER)
    assert (send(started, "scsi rescan", "sda"), disks(started, "size_bytes")["sda"]) == (["ok\n"], OLD)
    assert send(started, "show scsi identity", "sda") == ['["silent", ""]\n']
    started.set_path("sda", state="ready")
    assert disks(started, "size_bytes") == {"sda": size, "sdb": OLD}


def test_a_path_that_is_discovered_after_the_growth_is_left_out(started: Any) -> None:
    change_array(started, array_size_bytes=LARGER)
    send(started, "scsi delete", "sdb")
    started.ask("scsi scan")
    assert disks(started, "holders") == {"sda": [f"mpath-{WWID}"], "sdb": []}
    send(started, "scsi rescan", "sda")
    assert (started.ask(f"resize map {WWID}"), started.maps("%N")) == ("ok\n", ["1"])
    assert (started.ask("add path sdb"), started.maps("%N %S")) == ("ok\n", ["2 96M"])


def test_a_new_lun_appears_at_a_scan_on_the_paths_that_work(started: Any) -> None:
    started.write_luns(*started.luns, make_lun(OTHER, "sdc", "sdd", 2, needs_scan=True))
    started.set_path("sdd", state="offline")
    assert list(disks(started, "wwid")) == ["sda", "sdb"]
    started.ask("scsi scan")
    assert disks(started, "wwid") == {"sda": WWID, "sdb": WWID, "sdc": OTHER}


def test_deleted_devices_return_at_a_scan_as_new_instances(started: Any) -> None:
    before = disks(started, "instance")
    assert started.ask(f"del map {WWID}") == "ok\n"
    started.allow([])
    send(started, "scsi delete", "sda", "sdb")
    change_array(started, serial="rewritten")
    started.reconfigure()
    assert disks(started, "wwid") == {}
    started.ask("scsi scan")
    started.ask(f"scsi delete sda {before['sda']}")
    assert (disks(started, "holders"), started.maps()) == ({"sda": [], "sdb": []}, [])


def test_a_map_in_use_cannot_be_deleted_and_outlives_its_paths(started: Any) -> None:
    change_array(started, open=True)
    assert started.ask(f"del map {WWID}") == "fail\nmap or partition in use\n"
    send(started, "scsi delete", "sda", "sdb")
    assert started.maps("%N") == ["0"]


def test_the_devices_of_an_unmapped_lun_stay_and_fail(started: Any) -> None:
    change_array(started, unmapped=True)
    assert started.ask('show paths raw format "%T %o"').splitlines() == ["faulty running"] * 2
    assert send(started, "show scsi identity", "sda") == ['["unmapped", ""]\n']
    send(started, "scsi rescan", "sda")
    send(started, "scsi delete", "sdb")
    started.ask("scsi scan")
    assert disks(started, "size_bytes") == {"sda": 0}


def test_a_reused_number_shows_in_an_inquiry_before_the_cache(started: Any) -> None:
    change_array(started, reused_by=OTHER)
    assert send(started, "show scsi identity", "sda") == [f'["identified", "{OTHER}"]\n']
    assert disks(started, "wwid") == {"sda": WWID, "sdb": WWID}
    send(started, "scsi rescan", "sda")
    assert (disks(started, "wwid"), started.maps("%N")) == ({"sda": OTHER, "sdb": WWID}, ["1"])


def test_only_root_changes_disks(started: Any) -> None:
    assert started.ask("scsi delete sda 1", root=False).startswith("permission deny")
    assert len(json.loads(started.ask("show scsi disks", root=False))) == 2


@pytest.mark.parametrize("fields", [{"array_size_bytes": 100}, {"reused_by": "a/b"}, {"unmapped": True, "reused_by": OTHER}])
def test_an_invalid_array_state_is_rejected_with_its_place(host: Any, fields: dict[str, Any]) -> None:
    host.write_luns(make_lun(WWID, "sda", "sdb", **fields))
    with pytest.raises(UsageError, match=rf"lun\[0\]\.{list(fields)[-1]}"):
        host.start()


@asynccontextmanager
async def serving(host: Any) -> AsyncIterator[str]:
    with tempfile.TemporaryDirectory() as directory:
        ready, socket = asyncio.Event(), f"{directory}/socket"
        task = asyncio.create_task(serve_simulated_host(socket, host.etc, host.lun_file, None, ready=ready.set))
        try:
            await asyncio.wait_for(ready.wait(), patient(60))
            yield socket
        finally:
            task.cancel()
            with suppress(asyncio.CancelledError):
                await task


def test_the_client_lists_identifies_rescans_and_deletes(started: Any) -> None:
    change_array(started, array_size_bytes=LARGER)

    async def scenario() -> None:
        async with serving(started) as socket:
            devices = SimulatedScsiDevices(MultipathdClient(socket, Path("absent"), 60), read_only=False)
            first, second = await devices.disks()
            assert (first.name, first.address, first.wwids, first.holders) == ("sda", "0:0:0:1", {WWID}, (f"mpath-{WWID}",))
            assert (await devices.map_size(WWID), await devices.map_size(OTHER)) == (OLD, None)
            assert await devices.capacities([first, second._replace(instance=-1)]) == [LARGER, None]
            await devices.rescan([first])
            await devices.delete([second])
            assert await devices.identify([first, second]) == [Identity(Answer.IDENTIFIED, frozenset({WWID})), Identity(Answer.SILENT)]
            assert [disk.size_bytes for disk in await devices.disks()] == [LARGER]
            assert (await devices.scan_hosts(), len(await devices.disks())) == ([], 2)

    asyncio.run(scenario())


def test_a_resize_grows_the_map_and_adds_the_path_that_was_left_out(started: Any) -> None:
    async def scenario() -> None:
        async with serving(started) as socket:
            client = MultipathdClient(socket, Path("absent"), 60)
            devices = SimulatedScsiDevices(client, read_only=False)
            change_array(started, array_size_bytes=LARGER)
            await devices.delete((await devices.disks())[1:])
            await devices.scan_hosts()
            assert await client.ask('show maps raw format "%N %S"') == "1 64M\n"
            state, progress = await FakeHost().run(Operation.RESIZE, client=client, devices=devices, wwid=WWID)
            assert (state, progress.message) == ("done", "the map has grown from 64 MiB to 96 MiB")
            assert await client.ask('show maps raw format "%N %S"') == "2 96M\n"

    asyncio.run(scenario())


def test_the_client_only_reads_in_monitor_mode(started: Any) -> None:
    async def scenario() -> None:
        async with serving(started) as socket:
            devices = SimulatedScsiDevices(MultipathdClient(socket, Path("absent"), 60, read_only=True), read_only=True)
            listed = await devices.disks()
            for change in (devices.rescan(listed), devices.delete(listed), devices.scan_hosts()):
                with pytest.raises(MonitorModeError):
                    await change
            assert [identity.answer for identity in await devices.identify(listed)] == [Answer.IDENTIFIED] * 2

    asyncio.run(scenario())


class RecordingDaemon:
    """A client of a daemon that is not the simulator."""

    def __init__(self, socket: str) -> None:
        self.socket = socket
        self.commands: list[str] = []

    @contextmanager
    def conversation(self, *, patient: bool = False) -> Iterator["RecordingDaemon"]:
        yield self

    async def ask(self, command: str) -> str:
        self.commands.append(command)
        return "pid 4711 idle\n"


@pytest.mark.parametrize("leftover", [None, "", "47\n"])
def test_another_daemon_never_receives_the_additional_commands(tmp_path: Path, leftover: str | None) -> None:
    if leftover is not None:
        (tmp_path / "socket.simulator").write_text(leftover)
    daemon = RecordingDaemon(str(tmp_path / "socket"))
    with pytest.raises(UnavailableError, match="is not a simulated host"):
        asyncio.run(SimulatedScsiDevices(daemon, read_only=False).scan_hosts())
    assert daemon.commands == ["show daemon"]
