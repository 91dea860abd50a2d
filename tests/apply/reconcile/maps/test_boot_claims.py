"""The disks that multipathd would take from their users at the next boot."""

import pytest

from apply.files.host_paths import HostPaths
from apply.reconcile.maps.boot_claims import disk_claims
from apply.volumes.inventory.reader import Inventory
from tests.apply.reconcile.maps.fake_daemon import make_snapshot
from tests.apply.reconcile.restartable_host import A
from tests.apply.volumes.disk_host import DiskHost


@pytest.fixture
def host(tmp_path):
    """Return a host with one LUN, which is in the allow-list and has no map."""
    host = DiskHost(tmp_path)
    host.disks("sda sdb")
    host.write("etc/multipath/wwids", f"/{A}/\n")
    return host


def lists_with_lun(host, by_content=(), system_mounts=()):
    paths = HostPaths(host.root / "etc/multipath", host.root / "state")
    facts = disk_claims(make_snapshot(), paths, Inventory(host.root), found_by_content=by_content, system_mounts=system_mounts)
    return [name for name in ("examined", "claimed", "moving") if A in getattr(facts, name)]


def test_an_unused_disk_is_taken_from_no_user(host):
    assert lists_with_lun(host) == []


@pytest.mark.parametrize(("by_content", "fate"), [((), "claimed"), (("sda1",), "moving")])
def test_a_mount_follows_the_map_only_if_it_is_found_by_content(host, by_content, fate):
    host.mount("8:1")
    assert lists_with_lun(host, by_content) == ["examined", fate]


@pytest.mark.parametrize(("uuid", "fate"), [("LVM-abc", "moving"), ("CRYPT-LUKS2-abc", "claimed")])
def test_a_holder_follows_the_map_only_if_it_is_a_logical_volume(host, uuid, fate):
    host.add_map("sda")
    host.write("sys/block/dm-0/dm/uuid", uuid)
    assert lists_with_lun(host) == ["examined", fate]


@pytest.mark.parametrize(("program", "lists"), [("kvm", ["examined", "claimed"]), ("multipathd", [])])
def test_a_process_is_a_user_unless_it_only_inspects_the_disk(host, program, lists):
    host.process(100, program, "sda")
    assert lists_with_lun(host) == lists


def test_a_blacklisted_disk_stays_with_its_user(host):
    host.mount("8:1")
    host.write("etc/multipath.conf", f"blacklist {{\nwwid {A}\n}}\n")
    assert lists_with_lun(host) == ["examined"]


@pytest.mark.parametrize(
    ("mode", "system_mounts", "lists"),
    [("strict", (), ["examined"]), ("greedy", (), ["examined", "claimed"]), ("greedy", ("/srv",), ["examined"])],
)
def test_only_greedy_takes_an_unlisted_disk_and_never_that_of_the_system(host, mode, system_mounts, lists):
    host.mount("8:1")
    host.write("etc/multipath/wwids")
    host.write("etc/multipath.conf", f"defaults {{\nfind_multipaths {mode}\n}}\n")
    assert lists_with_lun(host, system_mounts=system_mounts) == lists
