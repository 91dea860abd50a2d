"""Paths that multipathd lists as ready, although their remote port or session carries no I/O."""

import pytest

from apply.cells.multipath_map import MapDetail
from tests.apply.health.maps.views import LEARNED, a_map, cell, fc, poll, view

A, B = "fc:0xa>0xaaaa", "fc:0xb>0xbbbb"
WORKING = a_map(fc("sda"), fc("sdb"))


def course(*steps, mpath=WORKING):
    """Return the cell of each poll. A step is a time, the interrupted devices, and optionally another map."""
    views = [view([*other] or [mpath], now, interrupted=dict.fromkeys(devices.split(), False)) for now, devices, *other in steps]
    return [cell(derived) for derived in poll(*views, baselines=LEARNED)]


def test_a_short_block_is_marked_and_is_no_problem():
    before, began, lasted, ended = course((0, ""), (5, "sda"), (24, "sda"), (25, ""))
    assert [found.read(MapDetail).blocked_paths for found in (before, began, lasted, ended)] == [[], [A], [A], []]
    assert {(found.state, found.reasons) for found in (began, lasted, ended)} == {("healthy", ())}
    assert lasted.read(MapDetail).has_new_block


def test_a_long_block_has_the_codes_of_the_failure_that_follows():
    failed_map = a_map(fc("sda", dm_st="failed", chk_st="faulty", dev_st="offline"), fc("sdb"))
    *_, blocked, failed = course((0, ""), (5, "sda"), (25, "sda"), (70, "sda", failed_map))
    assert (blocked.state, blocked.reasons) == (failed.state, failed.reasons) == ("degraded", ("path-failed", "single-path"))
    assert [(found.detail["paths"]["usable"], found.detail["paths"]["failed"]) for found in (blocked, failed)] == [(1, 0), (1, 1)]
    assert [found.read(MapDetail).blocked_paths for found in (blocked, failed)] == [[A], []]
    assert not blocked.read(MapDetail).has_new_block


def test_each_block_has_its_own_20_seconds_and_short_ones_are_no_flapping():
    steps = [(now, "sda" if now % 20 else "") for now in range(0, 200, 5)]
    assert {(found.state, found.reasons) for found in course(*steps)} == {("healthy", ())}


def test_a_block_that_the_agent_finds_at_its_start_is_a_problem_immediately():
    [found] = course((0, "sda"))
    assert (found.reasons, found.read(MapDetail).path_ids("suspect")) == (("path-failed", "single-path"), [A])


def test_a_failed_path_does_not_count_again_while_its_port_is_gone():
    failed_map = a_map(fc("sda", dm_st="failed", chk_st="faulty"), fc("sdb"))
    assert course((0, "", failed_map), (5, "sda"))[-1].detail["paths"]["usable"] == 1


@pytest.mark.parametrize("queueing", ["on", "off"])
def test_io_hangs_on_blocked_paths_whether_or_not_the_map_queues(queueing):
    found = course((0, ""), (5, "sda sdb"), (25, "sda sdb"), mpath=a_map(fc("sda"), fc("sdb"), queueing=queueing))[-1]
    assert found.state == "failed"
    assert "io-hangs" in found.detail["flags"]
    assert found.read(MapDetail).blocked_paths == [A, B]


def test_a_path_that_the_kernel_has_failed_does_not_wait_for_multipathd():
    found = cell(poll(view([WORKING]), view([WORKING], 5, interrupted={"sda": True}), baselines=LEARNED)[-1])
    assert (found.reasons, found.read(MapDetail).path_ids("failed")) == (("path-failed", "single-path"), [A])
    assert found.read(MapDetail).blocked_paths == []
