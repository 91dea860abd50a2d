"""Detection of the guests on each map, from the files of a simulated host."""

import asyncio
import json
import os
from pathlib import Path

import pytest

from agent.host.storage.guests import names as names_module
from apply.cells.guests import Guest, Guests
from apply.volumes.usage import scan_usage
from scripts.cluster.patience import patient
from store.errors import UsageError
from store.limits import limit
from tests.agent.host.storage.guest_host import GuestHost

pytestmark = pytest.mark.anyio

NONE = Guests((), 0, True)
DB1, CT220 = Guest("vm", 104, "db1"), Guest("ct", 220)
ON_LVM = 'volume_group = "vm-data"\nguest = [{id = 104, name = "db1"}, {id = 220, type = "ct", disk = "thin"}, {id = 7, running = false}]'


@pytest.fixture
def host(tmp_path: Path) -> GuestHost:
    return GuestHost(tmp_path)


async def test_a_host_without_users_shows_no_open_counts(host: GuestHost) -> None:
    host.describe(a="")
    assert not (host.root / "run/open-counts").exists()


async def test_guests_on_volumes_thin_pools_and_raw_luns(host: GuestHost) -> None:
    libvirt = '{id = 3, type = "libvirt", name = "web-1"}'
    host.describe(
        a=ON_LVM, b='guest = [{id = 110, name = "files"}]', c=f"guest = [{libvirt}]", d=f'volume_group = "kvm"\nguest = [{libvirt}]', e=""
    )
    web = Guests((Guest("libvirt", None, "web-1"),), 0, True)
    raw = Guests((Guest("vm", 110, "files"),), 0, True)
    assert await host.settled() == {"a": Guests((DB1, CT220), 0, True), "b": raw, "c": web, "d": web, "e": NONE}


async def test_a_volume_that_spans_luns_counts_on_each_until_its_guest_stops(host: GuestHost) -> None:
    host.describe(a=ON_LVM, b=ON_LVM)
    assert await host.settled() == dict.fromkeys("ab", Guests((DB1, CT220), 0, True))
    stopped = 'volume_group = "vm-data"\nguest = [{id = 104, running = false}]'
    host.describe(a=stopped, b=stopped)
    assert await host.poll() == {"a": NONE, "b": NONE}


@pytest.mark.parametrize(
    ("guest", "is_active"), [('disk = "lv"', False), ('disk = "thin"', True), ('type = "libvirt", name = "web"', True)]
)
def test_proxmox_deactivates_the_thick_volume_of_a_stopped_guest(host: GuestHost, guest: str, is_active: bool) -> None:
    host.describe(a=f'volume_group = "vg"\nguest = [{{id = 104, running = false, {guest}}}]')
    assert bool(scan_usage(host.root).uses["a"]) is is_active


async def test_a_host_without_guests_has_the_generated_files_of_pmxcfs(host: GuestHost) -> None:
    host.describe(a="open = true")
    assert json.loads((host.pve / ".vmlist").read_text()) == {"version": 1}
    assert json.loads((host.pve / ".members").read_text())["nodename"] == "simulated"
    host.names.by_id = {104: DB1}
    await host.names.read({104})
    assert host.names.by_id == {}


async def test_unknown_is_not_none(host: GuestHost) -> None:
    host.describe(a=ON_LVM, b='mount = "/srv/guest images"', c="open = true")
    assert await host.poll() == {}, "one poll cannot tell a guest from a probe"
    guests = await host.settled()
    assert guests["b"] == Guests((), 0, False), "a file system may contain disk images"
    assert guests["c"] == NONE and scan_usage(host.root).uses["b"] == ("mount:/srv/guest images",)
    assert await host.poll(counted=False) == {"a": Guests((DB1, CT220), 0, False)}


async def test_the_name_of_a_volume_counts_only_without_a_process_and_for_a_guest_that_exists(host: GuestHost) -> None:
    host.describe(a=ON_LVM)
    for file in host.root.glob("sys/block/*/dm/name"):
        file.write_text(file.read_text().replace("104", "7").replace("220", "9999"))
    assert (await host.settled())["a"] == Guests((DB1,), 0, False)


async def test_the_list_is_bounded(host: GuestHost) -> None:
    host.describe(a=f'volume_group = "vg"\nguest = [{", ".join(f"{{id = {vmid}}}" for vmid in range(100, 140))}]')
    guests = (await host.settled())["a"]
    assert [guest.id for guest in guests.running] == list(range(100, 132)) and guests.omitted == 8


async def test_the_name_of_a_snapshot_is_not_the_guests_name(host: GuestHost) -> None:
    host.describe(a=ON_LVM)
    (host.pve / "nodes/simulated/qemu-server/104.conf").write_text("#name: comment\ncipassword: secret\n[before]\nname: old\n")
    (host.pve / "nodes/simulated/lxc/220.conf").write_text("hostname: dns\n[before]\nhostname: old\n")
    assert (await host.settled())["a"].running == (Guest("vm", 104), Guest("ct", 220, "dns"))


async def test_a_hanging_file_delays_no_poll_and_keeps_the_names(host: GuestHost, monkeypatch: pytest.MonkeyPatch) -> None:
    host.describe(a=ON_LVM)
    await host.settled()
    host.describe(a=ON_LVM.replace("running = false", "running = true"))
    (host.pve / ".vmlist").unlink()
    os.mkfifo(host.pve / ".vmlist")
    monkeypatch.setattr(names_module, "READ_TIMEOUT_SECONDS", 600)
    async with asyncio.timeout(patient(60)):
        await host.poll()
        assert (await host.poll())["a"].running == (Guest("vm", 7), DB1, CT220)
    await host.tracker.stop()
    monkeypatch.setattr(names_module, "READ_TIMEOUT_SECONDS", 0.05)
    await host.names.read({7, 104, 220})
    assert host.names.by_id == {104: DB1, 220: CT220}


@pytest.mark.parametrize(
    ("users", "error"),
    [
        ('mount = "srv"', r"lun\[0\].mount: must be an absolute path"),
        ('guest = [{id = 1, disk = "thin"}]', r"lun\[0\].guest\[0\].disk: needs a volume group"),
        ('guest = [{id = 1, type = "libvirt"}]', r"lun\[0\].guest\[0\].name: is missing"),
    ],
)
def test_invalid_users_are_rejected_with_their_place(host: GuestHost, users: str, error: str) -> None:
    with pytest.raises(UsageError, match=error):
        host.describe(a=users)


@pytest.mark.parametrize("value", ["[" * 100_000, " " * limit("storage_cfg_bytes") + "1"], ids=["nesting", "size"])
async def test_a_guest_list_beyond_the_limits_keeps_the_names(host: GuestHost, value: str) -> None:
    host.describe(a=ON_LVM)
    await host.names.read({104})
    (host.pve / ".vmlist").write_text(f'{{"version": {value}}}')
    await host.names.read({104})
    assert host.names.by_id == {104: DB1}


async def test_the_guests_are_derived_again_only_after_a_change(host: GuestHost) -> None:
    host.describe(a=ON_LVM)
    guests = await host.settled()
    assert await host.poll() is guests
    host.names.by_id = {}
    assert await host.poll() != guests
