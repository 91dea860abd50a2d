"""Devices outside their map: for how long they are arriving, and when they are left out."""

import pytest

from apply.health.arrivals import OutsidePaths
from apply.host.udev_database import handled_at
from apply.multipathd.topology import Topology
from tests.apply.health.maps.views import W, a_map, fc

GIB = 2**30
ARRIVING, LEFT_OUT, NEITHER = ({}, {W: 1}), ({W: {"sdb": GIB}}, {}), ({}, {})


class Host:
    """A host whose map has the path sda. `udev` has the time in each device's record."""

    def __init__(self):
        self.tracker, self.in_map = OutsidePaths(), ["sda"]
        self.devices, self.udev, self.sizes = {"sda": 1}, {"sda": 0.0}, {}

    def inodes(self):
        return dict(self.devices)

    def path_size(self, dev):
        return self.sizes.get(dev, GIB)

    def handled_at(self, dev):
        return self.udev.get(dev)

    def poll(self, now):
        topology = Topology((a_map(*map(fc, self.in_map)),) if self.in_map else ())
        return self.tracker.update(dict.fromkeys(self.devices, W), topology, self, now)


@pytest.fixture
def host():
    """Return a host on which the kernel has created sdb at second 1000."""
    made = Host()
    made.poll(995)
    made.devices["sdb"] = 2
    assert made.poll(1000) == ARRIVING
    return made


def test_a_device_is_arriving_until_it_is_in_its_map(host):
    assert host.poll(1200) == ARRIVING
    host.in_map.append("sdb")
    assert host.poll(1205) == NEITHER


def test_multipathd_has_30_seconds_after_udev(host):
    host.udev["sdb"] = 1090.0
    assert [host.poll(now) for now in (1100, 1129, 1130)] == [ARRIVING, ARRIVING, LEFT_OUT]


def test_no_device_is_arriving_for_more_than_ten_minutes(host):
    assert host.poll(1599) == ARRIVING
    host.udev["sdb"] = 1599.0
    assert host.poll(1600) == LEFT_OUT


def test_the_record_of_an_earlier_device_with_the_same_number_does_not_count(host):
    host.udev["sdb"] = 12.0
    assert [host.poll(now) for now in (1005, 1100)] == [ARRIVING, ARRIVING]


def test_a_device_that_leaves_its_map_is_not_arriving_again(host):
    host.in_map.append("sdb")
    host.poll(1005)
    host.poll(1035)
    host.in_map.remove("sdb")
    assert [host.poll(now) for now in (1036, 1041)] == [NEITHER, LEFT_OUT]


def test_a_device_that_was_in_the_map_for_a_moment_is_still_arriving(host):
    host.in_map.append("sdb")
    assert host.poll(1005) == NEITHER
    host.in_map.remove("sdb")
    assert [host.poll(now) for now in (1006, 1011, 1100)] == [ARRIVING] * 3


def test_a_device_whose_wwid_was_not_known_at_first_is_arriving():
    host = Host()
    host.poll(995)
    host.devices["sdb"] = 2
    host.tracker.update({"sda": W}, Topology((a_map(fc("sda")),)), host, 1000)
    assert [host.poll(now) for now in (1001, 1011)] == [ARRIVING] * 2


def test_a_new_device_with_the_name_of_a_member_is_arriving(host):
    host.in_map.append("sdb")
    host.poll(1005)
    host.in_map.remove("sdb")
    host.devices["sdb"] = 3
    assert [host.poll(now) for now in (1010, 1100)] == [ARRIVING, ARRIVING]


@pytest.mark.parametrize(("record", "expected"), [(None, [ARRIVING] * 2), (990.0, [ARRIVING] * 2), (40.0, [NEITHER, LEFT_OUT])])
def test_at_the_start_of_the_agent_udev_s_record_decides(record, expected):
    host = Host()
    host.devices["sdb"], host.udev["sdb"] = 2, record
    assert [host.poll(1000), host.poll(1005)] == expected


def test_an_unmapped_device_is_ignored(host):
    host.sizes["sdb"] = 0
    assert [host.poll(1005), host.poll(2000)] == [NEITHER, NEITHER]


def test_the_devices_of_a_lun_without_a_map_arrive_but_are_never_left_out(host):
    host.in_map = []
    assert [host.poll(1005), host.poll(2000)] == [ARRIVING, NEITHER]


@pytest.mark.parametrize(
    ("record", "expected"),
    [("", None), ("I:2500000\nE:ID_PROCESSING=1", None), ("S:disk/by-id/x\nI:2500000\nE:ID_SERIAL=3x", 2.5), ("E:ID_SERIAL=3x", 0.0)],
)
def test_udev_has_handled_a_device_once_its_record_is_complete(record, expected):
    assert handled_at(record) == expected
