"""The grace for maps whose missing paths are arriving."""

import pytest
from msgspec.structs import replace

from agent.host.health.arrival_grace import ArrivalGrace
from agent.host.health.boot_grace import BootGrace
from apply.health.baseline import Baseline
from tests.apply.health.maps.views import W, a_map, cell, fc, poll, view

EXPECTED = {W: Baseline(("fc:0xa>0xaaaa", "fc:0xb>0xbbbb", "fc:0xc>0xcccc"))}
ALL = ("sda", "sdb", "sdc")


def published(*steps, booting=0):
    """Return the cells as they are published. A step has the map's paths, or None without a map, and the number of arriving devices."""
    maps = [[] if paths is None else [a_map(*(fc(path) if isinstance(path, str) else path for path in paths))] for paths, _ in steps]
    arriving = [{W: count} if count else {} for _, count in steps]
    views = [view(maps[index], 5.0 * index, arriving=arriving[index], attached=frozenset(arriving[index])) for index in range(len(steps))]
    grace, boot, cells = ArrivalGrace(), BootGrace(), []
    for index, derived in enumerate(poll(*views, baselines=EXPECTED)):
        masked = boot.mask(grace.mask([cell(derived)], arriving[index]), booting=index < booting)
        grace.record(masked)
        cells += masked
    return cells


def states(*steps, **options):
    return [found.state for found in published(*steps, **options)]


def test_a_map_waits_for_its_arriving_paths_and_then_for_its_recovery():
    cells = published((["sda"], 2), (["sda", "sdb"], 1), (ALL, 0), (ALL, 0))
    assert [found.state for found in cells] == ["pending", "pending", "pending", "healthy"]
    assert cells[0].detail["paths"]["usable"] == 1, "an arriving path does not count as working"
    assert cells[0].detail["left_out_paths"] == cells[0].detail["missing_paths"], "no part of the SAN is blamed"


@pytest.mark.parametrize(("arriving", "flags"), [({}, ["single-failure-domain"]), ({W: 2}, [])])
def test_a_new_map_has_no_single_failure_domain_while_further_paths_arrive(arriving, flags):
    [derived] = poll(view([a_map(fc("sda"), replace(fc("sdb"), host_wwpn="0xa"))], arriving=arriving))
    assert (cell(derived).detail["flags"], "paths_arriving" in cell(derived).detail) == (flags, bool(arriving))


def test_a_path_that_is_not_arriving_is_reported():
    assert states((["sda"], 1)) == ["degraded"]
    assert states((["sda", "sdb"], 1), (["sda", "sdb"], 0)) == ["pending", "degraded"]


def test_a_reported_problem_lasts_until_its_paths_are_in_the_map():
    assert states((["sda"], 0), (["sda"], 2), (["sda", "sdb"], 1)) == ["degraded"] * 3


@pytest.mark.parametrize(
    "paths", [None, [], [fc("sda", chk_st="ghost")], ["sda", fc("sdb", dm_st="failed")]], ids=["no map", "no path", "standby", "failed"]
)
def test_arrivals_hide_neither_a_lun_without_a_working_path_nor_a_failure(paths):
    assert states((paths, 3)) != ["pending"]


def test_arrivals_do_not_hide_a_map_whose_only_path_is_blocked():
    [found] = published((["sda"], 0))
    blocked = replace(found, detail={**found.detail, "path_list": [{**found.detail["path_list"][0], "dev_state": "blocked"}]})
    assert [masked.state for masked in ArrivalGrace().mask([found], {W: 2}) + ArrivalGrace().mask([blocked], {W: 2})] == [
        "pending",
        "degraded",
    ]


def test_a_lun_whose_devices_are_arriving_is_not_called_blacklisted():
    assert [found.reasons for found in published((None, 0), (None, 3))] == [("not-visible",)] * 2


@pytest.mark.parametrize("booting", [2, 3, 4, 9])
def test_a_slow_boot_is_never_a_problem_wherever_its_grace_ends(booting):
    steps = [(None, 3), (["sda"], 2), (["sda"], 2), (["sda", "sdb"], 1), (ALL, 0), (ALL, 0)]
    assert states(*steps, booting=booting) == [*["pending"] * 5, "healthy"]
