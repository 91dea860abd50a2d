"""Detection of I/O that does not go to the controller that owns the LUN."""

from pathlib import Path

import pytest

from apply.health.baseline import Acceptance, Baseline, apply_acceptance, decode_baseline, record_prioritizer, record_priority
from apply.health.maps.prioritizers import prioritizer_of
from apply.multipathd.topology import PathGroup
from tests.apply.health.maps.views import LEARNED, W, a_map, cell, fc, only, poll, view

NOT_OPTIMIZED = ("degraded", ("no-optimized",))
HEALTHY = ("healthy", ())


@pytest.mark.parametrize(
    ("handler", "priorities", "known", "expected"),
    [
        ("1 alua", (50, 50), 0, HEALTHY),
        ("1 alua", (50, 10), 0, HEALTHY),
        ("1 alua", (10, 10), 0, NOT_OPTIMIZED),
        ("1 alua", (90, 90), 0, NOT_OPTIMIZED),  # the preferred port group, and not optimized
        ("1 alua", (130, 10), 0, HEALTHY),
        ("1 alua", (1, 1), 0, HEALTHY),  # `prio const`
        ("1 alua", (-1, -1), 0, HEALTHY),  # not known
        ("1 alua", (10, 37), 0, HEALTHY),  # `prio path_latency`
        ("0", (10, 10), 0, HEALTHY),
        ("0", (10, 10), 10, HEALTHY),
        ("0", (10, 10), 50, NOT_OPTIMIZED),
        ("0", (40, 10), 50, HEALTHY),
        ("1 rdac", (2, 2), 6, NOT_OPTIMIZED),
    ],
)
def test_the_priorities_of_its_paths(handler: str, priorities: tuple[int, int], known: int, expected: tuple[str, tuple[str, ...]]) -> None:
    paths = [fc(dev, pri=priority) for dev, priority in zip(("sda", "sdb"), priorities, strict=True)]  # type: ignore[arg-type]
    found = only(view([a_map(*paths, hwhandler=handler)], peer_priorities={W: known}))
    assert (found.state, found.reasons) == expected


def test_a_priority_drop_is_reported_until_it_is_accepted() -> None:
    """The scale of the priorities is unknown here."""
    high, low = ([a_map(fc("sda", pri=n), fc("sdb", pri=n))] for n in (7, 2))  # type: ignore[arg-type]
    derived = poll(view(high), view(low, 10.0))
    assert [cell(one).reasons for one in derived] == [(), ("no-optimized",)]
    assert cell(derived[1]).detail["priority"] == 7
    accepted = {W: apply_acceptance(derived[1].baselines[W], Acceptance("dot", LEARNED[W].identities), 0.0)}
    assert only(view(low, peer_priorities={W: 7}), baselines=accepted).state == "healthy"


def with_priority(priority, settings, now=0.0, handler="0", **fields):
    paths = (fc("sda", pri=priority), fc("sdb", pri=priority))
    return view([a_map(*paths, hwhandler=handler)], now, prioritizers={W: prioritizer_of(settings)}, **fields)


ONTAP = {"prio": "ontap", "detect_prio": "no"}


@pytest.mark.parametrize("learning", [True, False])
def test_the_priority_of_another_prioritizer_is_forgotten(learning):
    derived = poll(with_priority(50, {}), with_priority(4, ONTAP, 10.0, learning=learning))
    assert [cell(one).reasons for one in derived] == [(), ()]


def test_a_drop_is_reported_under_the_new_prioritizer_and_within_one_scale():
    assert cell(poll(with_priority(50, {}), with_priority(4, ONTAP, 10.0), with_priority(1, ONTAP, 20.0))[2]).reasons == ("no-optimized",)
    assert cell(poll(with_priority(50, {}), with_priority(10, {"prio": "sysfs"}, 10.0))[1]).reasons == ("no-optimized",)


@pytest.mark.parametrize(("name", "priority"), [("const", 1), ("random", 5), ("path_latency", 10)])
def test_a_prioritizer_that_does_not_ask_the_array_makes_no_path_non_optimized(name, priority):
    settings = {"prio": name, "detect_prio": "no"}
    assert only(with_priority(priority, settings, handler="1 alua", peer_priorities={W: 50})).state == "healthy"


def test_detected_alua_priorities_count_whatever_prio_says():
    assert only(with_priority(10, {"prio": "random"}, handler="1 alua")).reasons == ("no-optimized",)


def test_an_upgrade_keeps_the_stored_priority():
    assert record_prioritizer(Baseline(priority=6), "rdac") == Baseline(priority=6, prioritizer="rdac")
    golden = Path(__file__).parents[3] / "data/golden/prioritizers-1/baseline.record"
    assert decode_baseline(golden.read_bytes()) == Baseline(priority=6, prioritizer=prioritizer_of({"prio": "rdac"}))


def test_only_a_higher_priority_changes_the_baseline() -> None:
    assert record_priority(Baseline(priority=5), 5) == record_priority(Baseline(priority=5), 1) == Baseline(priority=5)
    assert record_priority(Baseline(), 5) == Baseline(priority=5)


def grouped_map(*groups, **words):
    """Return a map with one path per group. Each group is (dm state, priority, other fields of its path)."""
    path_groups = tuple(
        PathGroup(group=number, dm_st=state, paths=(fc(dev, pri=priority, **path_fields),))
        for number, (dev, (state, priority, path_fields)) in enumerate(zip(("sda", "sdb", "sdc"), groups, strict=False), 1)
    )
    return a_map(path_groups=path_groups, **{"hwhandler": "1 alua", "failback": "manual", **words})


@pytest.mark.parametrize(
    ("found", "switch_to"),
    [
        (grouped_map(("enabled", 50, {}), ("active", 10, {})), 1),
        (grouped_map(("active", 90, {}), ("enabled", 50, {})), 2),  # the preferred port group is not the optimized one
        (grouped_map(("active", 2, {}), ("enabled", 3, {}), ("enabled", 6, {}), hwhandler="1 rdac"), 3),
        (grouped_map(("active", 50, {}), ("enabled", 10, {})), None),
        (grouped_map(("enabled", 50, {}), ("active", 50, {})), None),
        (grouped_map(("enabled", 130, {}), ("active", 50, {})), None),
        (grouped_map(("enabled", 50, {}), ("enabled", 10, {})), None),  # no I/O since the table was loaded
        (grouped_map(("enabled", 50, {}), ("active", 10, {}), failback="XX........ 2/10"), None),
        (grouped_map(("enabled", 50, {"dm_st": "failed"}), ("active", 10, {})), None),
        (grouped_map(("enabled", 50, {"marginal_st": "marginal"}), ("active", 10, {})), None),
        (grouped_map(("enabled", 50, {"chk_st": "ghost"}), ("active", 10, {})), None),
    ],
)
def test_io_on_a_non_optimized_group_is_reported_if_a_better_group_works(found, switch_to):
    reported = only(view([found]))
    assert reported.detail.get("better_group") == switch_to
    assert ("non-optimized-group" in reported.reasons) == (switch_to is not None)
    assert switch_to is None or reported.state == "degraded"
