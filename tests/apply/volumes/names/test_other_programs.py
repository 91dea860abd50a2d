"""The names that guests, mdadm, DRBD, LIO and libvirt's pools need."""

import pytest

from apply.cells.map_names import MdListing
from apply.volumes.names.guests import GuestDisk, GuestDisks
from apply.volumes.names.md_members import md_listings, md_obstacle
from apply.volumes.names.model import Rename, RenameVerdict
from apply.volumes.names.obstacles import HostRenameCheck
from apply.volumes.names.systemd import SystemdState
from apply.volumes.names.users import NameUsers
from store.codes.advice import Step
from tests.apply.volumes.names.rename_host import WWID, Host

pytestmark = pytest.mark.anyio

LINK = f"/dev/disk/by-id/dm-uuid-mpath-{WWID}"
PARTITION_LINK = f"/dev/disk/by-id/dm-uuid-part1-mpath-{WWID}"
MDADM = "etc/mdadm/mdadm.conf"
RENAME = Rename(WWID, "my-data", "books")
REMOVAL = Rename(WWID, "my-data", "", is_quick=True)
ROLLBACK = Rename(WWID, "my-data", "books", is_quick=True)


@pytest.fixture
def host(tmp_path):
    return Host(tmp_path)


async def verdict(host, rename, *paths, unknown=""):
    async def read_guests():
        assert rename != ROLLBACK
        return GuestDisks([GuestDisk("VM 101", path) for path in paths], unknown)

    return (await HostRenameCheck(host.root, host, read_guests=read_guests).verdicts([rename]))[rename.wwid]


@pytest.mark.parametrize(
    ("file", "text"),
    [
        ("etc/drbd.d/r0.res", 'resource r0 { net { shared-secret "s3cret"; } disk /dev/mapper/my-data; }'),
        ("etc/drbd.conf", 'resource r0 { meta-disk "/dev/mapper/my-data-part1"[0]; }'),
        ("etc/own/r0.cfg", "resource r0 { disk /dev/disk/by-id/dm-name-my-data; }"),
        ("etc/rtslib-fb-target/saveconfig.json", '{"chap_password": "/dev/mapper/my-data7", "dev": "/dev/mapper/my-data"}'),
        ("etc/target/saveconfig.json", '{"dev": "/dev/mapper/my-data", "chap_password": "s3cret"}'),
        ("etc/libvirt/storage/vms.xml", "<pool type='logical'><source><device path='/dev/mapper/my-data'/></source></pool>"),
    ],
)
async def test_a_file_of_another_program_keeps_the_name_and_only_the_device_is_published(host, file, text):
    host.write("etc/drbd.conf", 'include "own/*.cfg";')
    host.write(file, text)
    found = await host.verdict()
    assert found.obstacle.startswith(f"/{file} uses /dev/") and not found.may_stop_user
    assert "s3cret" not in repr(found) and "my-data7" not in repr(found)


async def test_comments_former_files_and_stable_links_are_no_obstacle(host):
    host.write("etc/drbd.d/r0.res", f"disk {LINK}; # disk /dev/mapper/my-data;")
    host.write("etc/drbd.d/r0.res.old", "disk /dev/mapper/my-data;")
    host.write("etc/target/backup/saveconfig-1.json", '{"dev": "/dev/mapper/my-data"}')
    host.write("etc/libvirt/storage/all.xml", "<pool type='mpath'><!-- /dev/mapper/my-data --><path>/dev/mapper</path></pool>")
    assert await host.verdict() == RenameVerdict()


@pytest.mark.parametrize("file", [MDADM, "etc/drbd.d/r0.res", "etc/target/saveconfig.json", "etc/libvirt/storage/vms.xml"])
async def test_an_unreadable_file_keeps_the_name_but_prevents_no_rollback(host, file):
    (host.root / file).mkdir(parents=True)
    found = await host.verdict()
    assert file in found.obstacle and not found.may_stop_user


@pytest.mark.parametrize("evidence", ["sys/block/dm-{}/holders/md0", "run/udev/data/b254:{}"])
@pytest.mark.parametrize(
    ("conf", "minor", "link"),
    [
        ("DEVICE /dev/mapper/my-*", 0, LINK),
        ("dev /dev/sd*\n# a comment\n  '/dev/disk/by-id/dm-name-my-data'", 0, LINK),
        ("DEVICE /dev/mapper/my-*-part1", 1, PARTITION_LINK),
        ("DEVICE /dev/* /dev/mapper/my-*", 0, ""),
        ("DEVICE /dev/d* /dev/mapper/my-*", 0, ""),
        ("DEVICE /dev/m* /dev/mapper/my-*", 0, LINK),
        ("DEVICE /dev/mapper/b*", 0, LINK),
        ("ARRAY /dev/md0 devices=/dev/sdb,/dev/mapper/my-*", 0, LINK),
        ("ARRAY /dev/md0 devices=/dev/mapper/b*", 0, ""),
        ("DEVICE /dev/mapper/*", 0, ""),
        ("DEVICE /dev/mapper/*-part1", 1, ""),
        ("DEVICE /dev/mapper/my-*\nDEVICE Partitions", 0, ""),
        (f"DEVICE /dev/mapper/my-data {LINK}", 0, ""),
        ("#DEVICE /dev/mapper/my-data", 0, ""),
    ],
)
async def test_a_member_of_an_array_keeps_its_name_if_mdadm_would_judge_the_new_one_differently(host, evidence, conf, minor, link):
    host.write(evidence.format(minor), "E:ID_FS_TYPE=linux_raid_member")
    host.write(MDADM, conf)
    found = await host.verdict()
    assert bool(found.obstacle) == bool(link) and link in found.step and not found.may_stop_user


@pytest.mark.parametrize(("pattern", "is_kept"), [("/dev/mapper/my-*", False), ("/dev/mapper/b*", False), ("/dev/mapper/my-data", True)])
async def test_a_map_that_is_no_known_member_is_kept_only_by_its_full_name(host, pattern, is_kept):
    host.write("etc/mdadm.conf.d/san.conf", f"DEVICE {pattern}")
    assert bool((await host.verdict()).obstacle) == is_kept


async def test_a_lun_without_a_map_may_be_a_member_but_a_wildcard_prevents_no_removal(host):
    host.write(MDADM, "DEVICE /dev/mapper/gone* /dev/mapper/listed")
    assert (await verdict(host, Rename("3600b", "gone", "books"))).obstacle
    assert not (await verdict(host, Rename("3600b", "gone", "", is_quick=True))).obstacle
    assert (await verdict(host, Rename("3600b", "listed", "", is_quick=True))).obstacle


@pytest.mark.parametrize("rename", [RENAME, REMOVAL])
@pytest.mark.parametrize(
    ("path", "link"),
    [("/dev/mapper/my-data", LINK), ("/dev/disk/by-id/dm-name-my-data", LINK), ("/dev/mapper/my-data-part1", PARTITION_LINK)],
)
async def test_a_guest_keeps_the_name_and_gets_the_link(host, rename, path, link):
    found = await verdict(host, rename, path)
    assert "VM 101" in found.obstacle and link in found.step and found.is_for_guests and not found.may_stop_user


async def test_a_guest_with_the_link_or_another_name_is_no_obstacle(host):
    assert await verdict(host, RENAME, LINK, "/dev/mapper/my-data-old", "/dev/mapper/books") == RenameVerdict()


async def test_a_rollback_does_not_read_the_guests(host):
    assert await verdict(host, ROLLBACK, "/dev/mapper/my-data") == RenameVerdict()


async def test_unknown_guests_keep_the_name_unless_the_boot_waits_for_the_new_one(host):
    host.state = "starting"
    found = await verdict(host, RENAME, unknown="no pmxcfs")
    assert "no pmxcfs" in found.obstacle and not found.may_stop_user
    host.write("etc/fstab", "/dev/mapper/books /srv ext4")
    assert not (await verdict(host, RENAME, unknown="no pmxcfs")).obstacle


def test_the_name_of_a_file_of_mdadm_cannot_become_a_command():
    listing = MdListing("old", file="/etc/mdadm.conf.d/`pathmesh leave`.conf", patterns=["/dev/mapper/old"])
    obstacle = md_obstacle(Rename(WWID, "old", "new"), [listing])
    assert [command.name for command in Step(obstacle.step).commands] == ["apply"]


def test_without_a_file_of_mdadm_an_unreadable_record_of_udev_raises_no_doubt(host):
    (host.root / "run/udev/data/b254:0").mkdir(parents=True)
    users = NameUsers(host.root, SystemdState())
    assert (md_listings(users, WWID, "my-data"), users.unread) == ([], [])


@pytest.mark.parametrize(("rename", "must_remove"), [(RENAME, False), (REMOVAL, True)])
async def test_a_guest_must_give_up_its_disk_only_if_the_map_is_removed(host, rename, must_remove):
    assert (await verdict(host, rename, "/dev/mapper/my-data")).step.startswith("Remove the disk") == must_remove


async def test_unknown_guests_do_not_hide_a_known_obstacle(host):
    host.state = "stopping"
    found = await verdict(host, RENAME, unknown="no pmxcfs")
    assert "shutting down" in found.obstacle and not found.is_for_guests
