"""Paths that exist on the host and that multipathd has not added to their map."""

import pytest

from apply.health.observation import OUTSIDE_GRACE_SECONDS, OutsidePaths
from apply.multipathd.topology import Topology
from tests.apply.health.maps.views import LEARNED, W, a_map, cell, fc, only, poll, view

GIB = 2**30


def test_a_device_is_reported_after_the_grace_time_until_it_is_added():
    tracker, disks = OutsidePaths(), {"sda": W, "sdb": W, "sdc": W, "sdd": "3no-map"}
    sizes = {"sda": GIB, "sdb": 2 * GIB, "sdc": 0, "sdd": GIB}.get
    before, after = Topology((a_map(fc("sda")),)), Topology((a_map(fc("sda"), fc("sdb")),))
    assert tracker.update(disks, before, sizes, 0.0) == {}
    assert tracker.update(disks, before, sizes, OUTSIDE_GRACE_SECONDS) == {W: {"sdb": 2 * GIB}}
    assert tracker.update(disks, after, sizes, OUTSIDE_GRACE_SECONDS + 1) == {}
    assert tracker.update(disks, before, sizes, OUTSIDE_GRACE_SECONDS + 2) == {}, "the grace time starts again"


@pytest.mark.parametrize(
    ("paths", "size", "left_out"),
    [
        (["sda"], 2 * GIB, True),
        (["sda"], GIB, True),  # the map was resized afterwards
        (["sda", "sdb"], 2 * GIB, True),
        (["sda", "sdb"], GIB, False),  # no path is missing, so it may be blacklisted
    ],
)
def test_a_path_that_returned_after_the_lun_grew_is_named(paths, size, left_out):
    found = only(view([a_map(*map(fc, paths))], sizes={W: GIB}, outside_map={W: {"sdc": size}}), baselines=LEARNED)
    assert ("path-left-out" in found.reasons) == left_out
    assert found.detail.get("left_out") == (["sdc"] if left_out else None)


def test_a_left_out_path_is_noticed_although_multipathd_reports_no_change():
    maps = [a_map(fc("sda"), fc("sdb"))]
    quiet = [view(maps, now, sizes={W: GIB}) for now in (0.0, 10.0, 20.0)]
    derived = poll(*quiet, view(maps, 30.0, sizes={W: GIB}, outside_map={W: {"sdc": 2 * GIB}}), baselines=LEARNED)
    assert [cell(each).state for each in derived[-2:]] == ["healthy", "degraded"]


def test_a_larger_disk_with_the_same_generic_wwid_is_no_path_of_the_map():
    wwid = "360000000000000000e00000000010001"
    [derived] = poll(view([a_map(fc("sda"), wwid=wwid)], sizes={wwid: GIB}, outside_map={wwid: {"sdc": 2 * GIB}}))
    assert "path-left-out" not in cell(derived, wwid).reasons
