"""Flapping and formerly marginal paths, as the cell of their map reports them."""

import dataclasses
from typing import Any

import pytest

from apply.config.model import Lun
from apply.health.path_history import DEFAULT_RECOVERY_SECONDS, FLAP_SECONDS
from apply.multipathd.topology import Map, parse_paths
from store.health.cells import Cell
from tests.apply.health.maps.views import PORTS, W, a_map, cell, fc, model, poll, view

SDB = "fc:0xb>0xbbbb"


def failing(*devices: str) -> list[Map]:
    return [a_map(*(fc(dev, dm_st="failed" if dev in devices else "active") for dev in PORTS))]


UP = failing()
SDB_GONE = [a_map(fc("sda"), fc("sdc"), fc("sdd"))]


def cells(*polls: list[Map] | None, then_at: tuple[float, ...] = (), **changes: Any) -> list[Cell]:
    """Poll once a second, then repeat the last poll at the times `then_at`."""
    timed = [*enumerate(polls), *((now, polls[-1]) for now in then_at)]
    return [cell(each) for each in poll(*(view(maps, now, **changes) for now, maps in timed))]


@pytest.mark.parametrize("down", [failing("sdb"), SDB_GONE])
def test_a_flapping_path_degrades_its_map_while_it_is_up_and_is_named(down: list[Map]) -> None:
    *_, flapping, still, over = cells(UP, *[down, UP, UP] * 3, then_at=(6 + FLAP_SECONDS, 7 + FLAP_SECONDS))
    assert (flapping.state, flapping.reasons, flapping.detail["flapping_paths"]) == ("degraded", ("flapping",), [SDB])
    assert still.reasons == ("flapping",)
    assert (over.state, over.reasons) == ("healthy", ()) and "flapping_paths" not in over.detail


def test_a_path_that_flaps_next_to_a_dead_one_is_found() -> None:
    assert cells(*[failing("sda"), failing("sda", "sdb")] * 3)[-1].detail["flapping_paths"] == [SDB]


def test_the_number_of_failures_can_be_set() -> None:
    twice = [UP, failing("sdb")] * 2
    assert ["flapping" in cells(*twice, flap_failures=failures)[-1].reasons for failures in (2, 3)] == [True, False]


def test_a_map_that_disappears_repeatedly_is_flapping() -> None:
    assert cells(UP, *[[], UP, UP] * 3)[-1].reasons == ("flapping",)


def test_one_restart_of_each_fabric_and_each_controller_is_not_flapping() -> None:
    restarts = [("sda", "sdb"), ("sdc", "sdd"), ("sda", "sdc"), ("sdb", "sdd")]
    found = cells(UP, *(maps for devices in restarts for maps in (failing(*devices), UP, UP)))
    assert all("flapping" not in each.reasons for each in found) and found[-1].state == "healthy"


def test_size_changes_are_not_flapping() -> None:
    steps = [(path, size) for gib in range(10, 15) for path, size in [(gib + 1, gib)] * 2 + [(gib + 1, gib + 1)] * 2]
    views = (
        view(UP, 60 * now, sizes={W: size << 30}, lun_paths=parse_paths(f"{W}|0:0:0:1|sda|{path}G|a|S1|V,P\n"))
        for now, (path, size) in enumerate(steps)
    )
    assert [cell(each).reasons for each in poll(*views)][4:] == [(), ("map-not-resized",), ("map-not-resized", "recovering"), ()] * 4


def test_restarts_of_multipathd_are_not_flapping() -> None:
    assert cells(*[UP, None] * 5, UP)[-1].reasons == ()


def test_failures_that_are_far_apart_are_not_flapping() -> None:
    views = (view(maps, turn * FLAP_SECONDS / 2 + n) for turn in range(6) for n, maps in enumerate((UP, failing("sdb"), UP)))
    assert all("flapping" not in cell(each).reasons for each in poll(*views))


def test_the_last_known_state_of_a_flapping_map_is_degraded() -> None:
    last = cells(UP, *[failing("sdb"), UP, UP] * 3, None)[-1].detail["last"]
    assert (last["state"], last["reasons"]) == ("degraded", ["flapping"])


@pytest.mark.parametrize("checker", ["ready", "delayed"])
@pytest.mark.parametrize(
    ("defaults", "options", "seconds"),
    [
        ({}, {}, DEFAULT_RECOVERY_SECONDS),
        ({"san_path_err_recovery_time": "3600"}, {}, 3600),
        ({"san_path_err_recovery_time": "3600"}, {"san_path_err_recovery_time": "60"}, 60),
        ({"marginal_path_err_recheck_gap_time": "90"}, {}, 90),
    ],
)
def test_a_formerly_marginal_path_is_reported_for_its_recovery_time(
    checker: str, defaults: dict[str, str], options: dict[str, str], seconds: float
) -> None:
    marginal = [a_map(fc("sda"), fc("sdb", marginal_st="marginal", chk_st=checker), fc("sdc"), fc("sdd"))]
    configured = dataclasses.replace(model(Lun(W, options=options)), defaults=defaults)
    *_, still, over = cells(marginal, UP, UP, UP, then_at=(seconds, seconds + 1), model=configured)
    assert (still.state, still.reasons, still.detail["formerly_marginal_paths"]) == ("degraded", ("path-marginal",), [SDB])
    assert (over.state, over.reasons) == ("healthy", ())
