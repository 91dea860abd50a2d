"""The first minute of a map that other software has attached."""

import pytest
from msgspec.structs import replace

from apply.config.model import Lun
from apply.health.baseline import Baseline
from apply.health.routine_work import ROUTINE_SECONDS
from apply.multipathd.topology import Topology
from tests.apply.health.maps.views import W, a_map, cell, fc, model, poll, view

ONE_HOST_PORT = [a_map(fc("sda"), replace(fc("sdb"), host_wwpn="0xa"))]
WARNED = ["single-failure-domain"]


def seen(maps, now, **changes):
    return view(maps, now, **{"model": model(Lun("36other"), learn_window_seconds=600), "expected": {}, "monitor": True, **changes})


def flags(*views, baselines=None):
    return cell(poll(*views, baselines=baselines)[-1]).detail["flags"]


def test_a_new_map_has_a_minute_to_get_its_paths():
    polls = poll(seen([], 0), *(seen(ONE_HOST_PORT, now) for now in (1, 2, 3, ROUTINE_SECONDS, ROUTINE_SECONDS + 1)))
    assert [cell(derived).detail["flags"] for derived in polls[1:]] == [[]] * 4 + [WARNED]


@pytest.mark.parametrize(
    "earlier",
    [
        [],
        [seen(None, 0)],
        [seen([], 0, daemon_status="configure")],
        [seen([], 0, topology=Topology((), complete=False))],
        [seen(ONE_HOST_PORT, 0), seen([], 1, daemon_status="configure")],
    ],
    ids=["agent starts", "daemon was down", "daemon was starting", "damaged reply", "daemon restarts"],
)
def test_a_map_that_may_have_existed_before_is_not_new(earlier):
    assert flags(*earlier, seen(ONE_HOST_PORT, 2)) == WARNED


@pytest.mark.parametrize("changes", [{"model": model()}, {"learning": False}], ids=["configured", "boot or maintenance"])
def test_only_routine_attachments_wait(changes):
    assert flags(seen([], 0), seen(ONE_HOST_PORT, 1, **changes)) == WARNED


def test_a_map_that_returns_with_its_expected_paths_is_not_new():
    baselines = {W: Baseline(("fc:0xa>0xaaaa", "fc:0xa>0xbbbb"))}
    assert flags(seen([], 0), seen(ONE_HOST_PORT, 1), baselines=baselines) == WARNED


def test_a_failed_path_of_a_new_map_is_reported_at_once():
    assert "path-failed" in cell(poll(seen([], 0), seen([a_map(fc("sda"), fc("sdb", dm_st="failed"))], 1))[-1]).reasons


@pytest.mark.parametrize(("size", "at_first"), [(64, ()), (128, ("path-left-out",))])
def test_a_device_outside_a_new_map_waits_unless_it_has_another_size(size, at_first):
    outside = {"sizes": {W: 64}, "outside_map": {W: {"sdb": size}}, "claimed": {W: frozenset({"sdb"})}}
    polls = poll(seen([], 0), *(seen([a_map(fc("sda"))], now, **outside) for now in (1, ROUTINE_SECONDS + 1)))
    assert [cell(derived).reasons for derived in polls[1:]] == [at_first, ("path-left-out",)]


def test_a_map_stops_being_new_when_its_lun_is_configured():
    assert flags(seen([], 0), seen(ONE_HOST_PORT, 1), seen(ONE_HOST_PORT, 2, model=model())) == WARNED
