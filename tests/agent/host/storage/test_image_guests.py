"""Detection of the guests whose disks are image files, from the files of a simulated host."""

import os
import shutil
from pathlib import Path

import msgspec
import pytest

from agent.features.audit.checks.peers.presence import is_orchestrated
from agent.host.storage.guests.names import named_guests
from agent.host.storage.users import UserScanner
from apply.cells.guests import Guest, Guests, bounded_guests
from apply.cells.situations import split_cell
from apply.volumes.inventory.images import _is_log, _mount_of_open_file
from store.health.cells import Cell
from store.health.detail import read_detail
from tests.agent.host.storage.guest_host import GuestHost

pytestmark = pytest.mark.anyio

SHOP, DB1 = Guest("libvirt", None, "shop1"), Guest("vm", 104, "db1")
IMAGES = 'mount = "/srv/guest images"\nguest = [{id = 1, type = "libvirt", name = "shop1", disk = "image"}]'
UNKNOWN = Guests((), 0, False)
WITH_SHOP = Guests((), 0, False, (SHOP,))


@pytest.fixture
def host(tmp_path):
    return GuestHost(tmp_path)


def rewrite(host, pattern, old, new):
    files = [file for file in host.root.glob(pattern) if old in file.read_text()]
    assert files
    for file in files:
        file.write_text(file.read_text().replace(old, new))


def number_of(host, name):
    [file] = [file for file in host.root.glob("sys/block/*/dm/name") if file.read_text().strip() == name]
    return (file.parents[1] / "dev").read_text().strip()


async def test_guests_of_both_hypervisors_are_named_and_the_list_stays_incomplete(host):
    host.describe(a=IMAGES, b='mount = "/mnt/pve/dir"\nguest = [{id = 104, name = "db1", disk = "image"}]', c='mount = "/srv/guest"')
    assert await host.settled() == {"a": WITH_SHOP, "b": Guests((), 0, False, (DB1,)), "c": UNKNOWN}


async def test_a_file_system_on_a_logical_volume_counts_for_its_lun(host):
    host.describe(a=IMAGES, b='volume_group = "vg"\nguest = [{id = 2, type = "libvirt", name = "images", running = false}]')
    rewrite(host, "proc/*/mountinfo", f"{number_of(host, 'a')} ", f"{number_of(host, 'vg-images--root')} ")
    assert (await host.settled())["b"] == WITH_SHOP


async def test_btrfs_counts_for_all_its_devices(host):
    host.describe(a=IMAGES, b="")
    rewrite(host, "proc/*/mountinfo", f"{number_of(host, 'a')} ", "0:45 ")
    rewrite(host, "proc/*/mountinfo", "ext4", "btrfs")
    for device in host.root.glob("sys/block/dm-*"):
        (host.root / "sys/fs/btrfs/5f1c/devices" / device.name).mkdir(parents=True)
    assert await host.settled() == {"a": WITH_SHOP, "b": WITH_SHOP}


async def test_a_container_is_named_by_the_file_of_its_loop_device_if_it_exists(host):
    host.describe(a='mount = "/mnt/dir"', b='volume_group = "vg"\nguest = [{id = 220, type = "ct", running = false}]')
    for loop, vmid in enumerate((220, 999)):
        (host.root / f"proc/{vmid}").mkdir()
        (host.root / f"proc/{vmid}/mountinfo").write_text(f"700 600 7:{loop} / / rw - ext4 /dev/loop{loop} rw\n")
        (host.root / f"sys/block/loop{loop}/loop").mkdir(parents=True)
        (host.root / f"sys/block/loop{loop}/loop/backing_file").write_text(f"/mnt/dir/images/{vmid}/vm-{vmid}-disk-0.raw\n")
    assert (await host.settled())["a"] == Guests((), 0, False, (Guest("ct", 220),))


@pytest.mark.parametrize(
    ("pattern", "old", "new"),
    [
        pytest.param("proc/*/fdinfo/*", "02140002", "02102001", id="log"),
        pytest.param("proc/*/fdinfo/*", "mnt_id:\t100", "mnt_id:\t10", id="file on a covered or detached mount"),
        pytest.param("proc/*/cgroup", "machine.slice/machine-qemu", "user.slice/session-", id="no guest"),
        pytest.param("proc/*/cgroup", "machine-qemu", "machine-lxc", id="program in a container"),
        pytest.param("proc/*/comm", "qemu-system-x86", "dbus-daemon", id="helper"),
    ],
)
async def test_other_open_files_name_no_guest(host, pattern, old, new):
    host.describe(a=IMAGES)
    rewrite(host, pattern, old, new)
    assert (await host.settled())["a"] == UNKNOWN


async def test_without_a_mount_id_the_innermost_mount_counts(host):
    host.describe(a=IMAGES, b='mount = "/srv"', c='mount = "/srv/guest"')
    shutil.rmtree(host.root / "proc/1000/fdinfo")
    assert await host.settled() == {"a": WITH_SHOP, "b": UNKNOWN, "c": UNKNOWN}


async def test_the_image_and_its_file_system_are_never_accessed(host, monkeypatch):
    host.describe(a=IMAGES)
    touched = []

    def watched(name):
        real = getattr(os, name)

        def call(path, *arguments, **options):
            if "guest images" in str(path) or "/fd/" in str(path):
                touched.append((name, path))
            return real(path, *arguments, **options)

        return call

    for name in ("stat", "lstat", "open", "listdir", "scandir", "statvfs", "access"):
        monkeypatch.setattr(os, name, watched(name))
    assert (await host.settled())["a"] == WITH_SHOP
    assert touched == []


@pytest.mark.parametrize(
    ("lun", "expected"), [pytest.param(IMAGES, {"3"}, id="an image"), pytest.param("guest = [{id = 104}]", set(), id="no file system")]
)
async def test_only_descriptors_below_a_mount_of_a_lun_are_examined(host, monkeypatch, lun, expected):
    host.describe(a=lun)
    (host.root / "proc/1000/fd/77").symlink_to("/srv/guest images.log")
    examined, real_open = set(), os.open

    def watched_open(path, *arguments, **options):
        examined.update(str(path).split("/fdinfo/")[1:])
        return real_open(path, *arguments, **options)

    monkeypatch.setattr(os, "open", watched_open)
    await host.settled()
    assert examined == expected


async def test_an_image_that_is_itself_a_mount_point_names_its_guest(host):
    host.describe(a=IMAGES)
    image = (host.root / "proc/1000/fd/3").readlink()
    rewrite(host, "proc/*/mountinfo", "/srv/guest\\040images ", str(image).replace(" ", "\\040") + " ")
    assert (await host.settled())["a"] == WITH_SHOP


async def test_a_guest_may_see_the_file_system_at_another_place(host):
    host.describe(a=IMAGES)
    rewrite(host, "proc/self/mountinfo", "/srv/guest", "/mnt/guest")
    assert (await host.settled())["a"] == WITH_SHOP


def test_a_scan_that_did_not_search_a_file_system_is_repeated_for_it(host):
    host.describe(a=IMAGES)
    host.open_files.read(fresh=True)
    number = number_of(host, "a")
    assert host.open_files.read_images({number}) == {number: {SHOP}}


def test_callers_with_different_devices_share_a_scan(host):
    host.describe(a=IMAGES, b="")
    one, other = ({number_of(host, name)} for name in "ab")
    host.open_files.read(fresh=False, images_on=one)
    scan = host.open_files.read(fresh=False, images_on=other)
    assert host.open_files.read(fresh=False, images_on=one) is scan


def test_the_details_of_a_real_descriptor_are_understood(tmp_path):
    table = Path("/proc/self/mountinfo").read_text()
    with (tmp_path / "log").open("a") as log, (tmp_path / "image").open("w+") as image:
        of_log, of_image = (Path(f"/proc/self/fdinfo/{file.fileno()}").read_text() for file in (log, image))
    if "mnt_id" not in of_image:
        pytest.skip("this kernel does not report the mount of a descriptor")
    assert _is_log(of_log) and not _is_log(of_image)
    assert _mount_of_open_file(table, of_image, "/proc/misleading") == _mount_of_open_file(table, "", str(tmp_path.resolve() / "image"))


async def test_a_path_failure_finds_a_new_guest_and_a_poll_drops_a_stopped_one(host):
    host.describe(a=IMAGES.replace("}", ", running = false}"))
    scanner = UserScanner(host.root, None, None, 10.0, lambda: 0.0)
    for _ in range(2):
        await scanner.poll()
    host.describe(a=IMAGES)
    await scanner.poll()
    assert scanner.guests["a"] == UNKNOWN, "an idle poll scans no processes"
    await scanner.scan_guests()
    assert scanner.guests["a"] == WITH_SHOP
    host.describe(a=IMAGES.replace("}", ", running = false}"))
    await scanner.poll()
    assert scanner.guests["a"] == UNKNOWN
    host.describe(a=IMAGES)
    await scanner.poll(full=True)
    assert scanner.guests["a"] == WITH_SHOP


def test_the_released_cell_is_readable():
    golden = Path(__file__).parents[3] / "data/golden/image_guests-1/map.cell"
    assert split_cell(msgspec.msgpack.decode(golden.read_bytes(), type=Cell)).inventory.guests == WITH_SHOP


def test_images_take_no_room_from_the_users_of_the_device():
    others = [Guest("libvirt", None, name) for name in "ab"]
    assert named_guests([SHOP], [SHOP, *others], None, 2, complete=True) == Guests((SHOP,), 1, False, (others[0],))


def test_an_image_adds_a_name_but_no_owner_in_any_version():
    class OlderGuests(msgspec.Struct):
        running: list[Guest]
        omitted: int
        complete: bool

    instance = Guest("libvirt", None, "instance-0000002a")
    sent = named_guests([], [instance], None, 32, complete=False).to_plain()
    received = read_detail(sent, Guests).hashable()
    assert bounded_guests(received).running == (instance,)
    assert not is_orchestrated((), received) and is_orchestrated((), Guests((instance,)))
    assert msgspec.convert(sent, OlderGuests) == OlderGuests([], 0, False)
