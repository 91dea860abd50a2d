"""The users of NVMe namespaces, from the kernel's files to the subsystem's cell."""

from pathlib import Path

import msgspec
import pytest

from agent.cluster.diagnosis.rows.nvme import diagnose_subsystem
from agent.host.storage.known_namespaces import RECORD_KIND, RECORD_NAME, KnownNamespaces
from agent.host.storage.namespace_users import namespace_users, with_namespace_users
from agent.host.storage.users import UserScanner
from apply.cells.audit.facts import read_facts
from apply.cells.connections import ConnectionFacts
from apply.cells.guests import Guest, Guests
from apply.cells.nvme_subsystem import FORMER_SUFFIX, NamespaceUsers, SubsystemDetail
from apply.health.nvme.luns import disk_cells
from apply.simulated.users import Users
from apply.volumes.usage import HostUsage, classify_device, scan_usage
from scripts.memory_records import MemoryRecords
from store.health.cells import Cell
from store.health.matrix import CellState, EffectiveCell, Expectation
from store.limits import limit
from tests.agent.host.storage.namespace_host import FORMER, UP, WWID, NamespaceHost, guest
from tests.apply.health.nvme.subsystems import diagnose, subsystem
from tests.apply.host.captures import write_capture

pytestmark = pytest.mark.anyio


@pytest.fixture
def host(tmp_path):
    return NamespaceHost(tmp_path)


@pytest.mark.parametrize(("disk", "use"), [("lv", "pv:vg"), ("thin", "pv:vg"), ("raw", "open:kvm 101")])
async def test_a_guest_is_found_on_a_namespace_and_on_its_volumes(host, disk, use):
    host.write(1, {1: guest(101, disk)})
    assert await host.guests() == {WWID: [101]} and host.scanner.uses == {WWID: (use,)}
    host.write(1, {1: guest(101, disk, running=False)})
    assert await host.guests() == {WWID: []}


async def test_a_local_disk_is_no_namespace(host):
    host.write(1, {1: guest(101)}, transport="pcie")
    assert await host.guests() == {}


async def test_the_guests_of_a_removed_device_are_known_until_they_stop(host):
    host.write(1, {1: guest(101)})
    await host.guests()
    host.write(None, {1: guest(101)})
    assert await host.guests() == {FORMER: [101]}
    host.write(None, {})
    assert await host.guests() == {}


async def test_a_namespace_that_returns_as_a_new_device_does_not_help_the_users_of_the_old_one(host):
    host.write(1, {1: guest(101)})
    await host.guests()
    host.write(2, {1: guest(101), 2: guest(102)})
    assert await host.guests() == {FORMER: [101], WWID: [102]}
    cell = host.cell()
    assert {name: lun.state for name, lun in disk_cells(cell).items()} == {WWID: "healthy", FORMER: "failed"}
    [finding] = diagnose_subsystem(cell.id, {"n1": EffectiveCell(CellState.HEALTHY, (), cell)}, Expectation(), ()).findings
    assert finding.code == "namespace-replaced" and "eui.1 (pv:vg)" in finding.message


@pytest.mark.parametrize(("number", "users"), [(1, guest(101)), (2, guest(101)), (2, guest(102)), (2, Users())])
async def test_a_namespace_that_returns_is_sound_if_nothing_has_the_old_device(host, number, users):
    host.write(1, {1: guest(101)})
    await host.guests()
    host.write(None, {1: guest(101)})
    await host.guests()
    host.write(number, {number: users})
    assert list(await host.guests()) == [WWID] and not host.cell().detail["flags"]


@pytest.mark.parametrize(("boot", "has_scanned", "expected"), [("a", False, [101]), ("a", True, [101]), ("b", False, None)])
async def test_the_users_of_an_old_device_are_known_after_a_restart_in_the_same_boot(host, boot, has_scanned, expected):
    records = MemoryRecords()
    host.write(1, {1: guest(101)})
    await host.guests()
    await KnownNamespaces(records, "a").save(host.scanner.usage)
    host.write(2, {1: guest(101)})
    host.scanner = UserScanner(host.root, None, None, 1.0, lambda: 0.0)
    if has_scanned:
        await host.guests()
    await host.scanner.resume(await KnownNamespaces(records, boot).load())
    assert (await host.guests()).get(FORMER) == expected


async def test_a_scan_takes_precedence_over_the_saved_devices(host):
    host.write(1, {1: guest(101)})
    await host.guests()
    scanned = host.scanner.usage.namespaces
    await host.scanner.resume(HostUsage(namespaces=tuple(device._replace(wwid="eui.other") for device in scanned)))
    assert scanned and host.scanner.usage.namespaces == scanned


async def test_a_host_without_namespaces_saves_no_record():
    records = MemoryRecords()
    await KnownNamespaces(records, "a").save(HostUsage())
    assert not await records.load(RECORD_KIND)


async def test_the_golden_record_is_readable():
    records, file = MemoryRecords(), Path(__file__).parents[3] / "data/golden/namespace_devices-1/last-scan.record"
    await records.change(RECORD_KIND, {RECORD_NAME: file.read_bytes()})
    usage = await KnownNamespaces(records, "boot-1").load()
    assert [(device.number, device.wwid, device.holders) for device in usage.namespaces] == [("259:1", "eui.01", ("dm-0",))]
    assert [(device.kernel, device.uuid) for device in usage.all_devices] == [("dm-0", "LVM-a")]


@pytest.mark.parametrize("files", [{"sys/block/nvme0n1/dev": "259:7"}, {"sys/dev/block/259:1/dev": "259:1"}])
async def test_a_device_whose_name_or_number_is_reused_has_been_released(host, files):
    host.write(1, {1: guest(101)})
    before = scan_usage(host.root)
    host.write(None, {1: guest(101)})
    assert scan_usage(host.root, before=before).namespaces
    for name, text in files.items():
        (host.root / name).parent.mkdir(parents=True, exist_ok=True)
        (host.root / name).write_text(text)
    assert not scan_usage(host.root, before=before).namespaces


async def test_another_volume_under_the_same_kernel_name_is_no_user_of_the_old_device(host):
    host.write(1, {1: guest(101)})
    await host.guests()
    host.write(None, {1: guest(101)})
    (host.root / "sys/block/dm-500000/dm/uuid").write_text("LVM-" + "b" * 64)
    assert await host.guests() == {}


def test_a_released_device_has_no_guests_for_as_long_as_its_namespace_is_reported():
    [cell] = diagnose(subsystem("live", "live", UP))
    before = dict.fromkeys((FORMER, "eui.9" + FORMER_SUFFIX), NamespaceUsers(["pv:vg"]))
    assert namespace_users((), {}, {}, before, [cell]) == {FORMER: NamespaceUsers((), Guests((), 0, complete=True))}


def test_an_old_scan_proves_only_the_uses_that_it_found():
    [cell] = diagnose(subsystem("live", "live", UP, UP))
    users = {"eui.1": NamespaceUsers(["pv:vg"], Guests((), 0, True)), "eui.2": NamespaceUsers([], Guests((), 0, True))}
    assert with_namespace_users(cell, users, is_current=False).detail["namespace_users"] == {"eui.1": {"used_by": ["pv:vg"]}}


def test_the_guests_that_do_not_fit_into_the_cell_are_counted():
    [cell] = diagnose(subsystem("live", "live", *[UP] * limit("nvme_namespaces_in_cell")))
    guests = Guests([Guest("vm", number, "x" * 64) for number in range(32)], 0, complete=True)
    cell = with_namespace_users(cell, {f"eui.{n}": NamespaceUsers(["pv:vg"], guests) for n in range(1, 65)}, is_current=True)
    assert len(msgspec.msgpack.encode(cell)) < limit("cell_bytes")
    listed = cell.read(SubsystemDetail).namespace_users
    assert len(listed["eui.1"].guests.running) == 32 and any(entry.guests.omitted == 32 for entry in listed.values())


def test_the_namespaces_that_a_cell_omits_have_unknown_guests():
    [listed], [cut] = (diagnose(subsystem("live", "live", *[UP] * (limit("nvme_namespaces") + more))) for more in (0, 1))
    assert listed.id not in disk_cells(listed) and "guests" not in disk_cells(cut)[cut.id].detail


def test_a_namespace_of_a_real_kernel_is_recognized(tmp_path):
    root = write_capture(tmp_path, "nvme", "working")
    first, second = scan_usage(root).namespaces
    assert (first.kernel, second.kernel) == ("nvme0n1", "nvme0n2") and classify_device(first.number, root) == ("namespace", first.wwid)


def test_the_golden_cells_are_readable():
    directory = Path(__file__).parents[3] / "data/golden/namespace_users-1"
    cell, connections = (
        msgspec.msgpack.decode((directory / f"{name}.cell").read_bytes(), type=Cell) for name in ("subsystem", "connections")
    )
    guests = {name: lun.detail["guests"]["running"][0]["id"] for name, lun in disk_cells(cell).items()}
    assert guests == {"eui.01": 101, "eui.01" + FORMER_SUFFIX: 102, "eui.02": 103}
    assert read_facts(connections, ConnectionFacts).facts.ports[0].loss_seconds == 600


def test_a_device_that_a_scan_has_missed_is_not_released():
    [cell] = diagnose(subsystem("live", "live", UP))
    assert namespace_users((), {}, {}, {WWID: NamespaceUsers(["pv:vg"])}, [cell]) == {}


def test_a_current_scan_reports_that_a_namespace_is_unused():
    [cell] = diagnose(subsystem("live", "live", UP))
    assert with_namespace_users(cell, {WWID: NamespaceUsers([])}, is_current=True).detail["namespace_users"] == {WWID: {"used_by": []}}
