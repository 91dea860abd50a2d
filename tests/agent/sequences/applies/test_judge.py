"""Each rule of the judge can fail, and each exception applies only to its own case."""

import math
from dataclasses import replace

import pytest

from tests.agent.sequences.applies.judge import Change, HostJudge, MapState, missing_longer_times, unreleased_values

DOWN = MapState(seconds=60, wanted=60)
UP = replace(DOWN, working=frozenset({"sda", "sdb"}), worked_for=600)
ONE_PATH, BOTH_PATHS = frozenset({"sda"}), UP.working


def reconfigure(before, **after):
    return Change("reconfigure", {"LUN 1": before}, {"LUN 1": replace(before, **after)})


def losing(paths, *, other=(DOWN, DOWN), **facts):
    before = {"LUN 1": UP} | ({"LUN 2": other[0]} if other[0] else {})
    return Change("reconfigure", before, {"LUN 1": replace(UP, working=UP.working - paths), "LUN 2": other[1]}, paths, **facts)


CHANGES = {
    "shorter without a path": (reconfigure(DOWN, seconds=59), "queued-io"),
    "no queueing without a path": (reconfigure(DOWN, queues=False), "queued-io"),
    "longer without a path": (reconfigure(DOWN, seconds=math.inf), None),
    "shorter with a path": (reconfigure(UP, seconds=10), None),
    "shorter for an unused map": (reconfigure(replace(DOWN, is_used=False), seconds=10), None),
    "shorter after the retries have run out": (reconfigure(replace(DOWN, queues=False), seconds=10), None),
    "shorter for a dead LUN": (reconfigure(replace(DOWN, is_given_up=True), seconds=10), None),
    "a root disk below the host's time": (reconfigure(UP, is_root=True, of_host=90), "root-disk"),
    "a root disk with its own value": (reconfigure(UP, is_root=True, of_host=90, has_own_value=True), None),
    "shorter in a conflict": (reconfigure(UP, seconds=10, contested=math.inf), "conflict"),
    "shorter, with only the interval in conflict": (reconfigure(UP, seconds=20, contested=20), None),
    "one path": (losing(ONE_PATH), "paths"),
    "one path with consent": (losing(ONE_PATH, has_consent=True), None),
    "one path in a rollback": (losing(ONE_PATH, is_rollback=True), None),
    "one path for a longer time": (losing(ONE_PATH, other=(DOWN, replace(DOWN, seconds=90))), None),
    "one path for a needed map": (losing(ONE_PATH, other=(None, replace(DOWN, is_needed=True))), None),
    "one path for another new map": (losing(ONE_PATH, other=(None, DOWN)), "paths"),
    "the last path with consent": (losing(BOTH_PATHS, has_consent=True), "paths"),
}


def rules(violations):
    return [violation.rule for violation in violations]


@pytest.mark.parametrize("name", CHANGES)
def test_one_command(name):
    change, rule = CHANGES[name]
    assert rules(HostJudge().judge(change)) == ([rule] if rule else [])


@pytest.mark.parametrize(("worked_for", "expected"), [(59, ["too-early"]), (60, [])])
def test_a_kept_value_stays_for_a_minute(worked_for, expected):
    judge = HostJudge()
    assert not judge.judge(reconfigure(DOWN, wanted=10))
    assert rules(judge.judge(reconfigure(replace(UP, worked_for=worked_for), seconds=10))) == expected


def test_a_longer_time_must_reach_a_map_without_paths():
    assert rules(missing_longer_times({"LUN 1": replace(DOWN, wanted=90), "LUN 2": DOWN})) == ["longer-time"]


def test_only_the_root_disk_may_queue_longer_in_the_end():
    kept = replace(UP, wanted=10)
    assert rules(unreleased_values({"LUN 1": kept}, root_limit=60)) == ["not-released"]
    assert not unreleased_values({"LUN 1": replace(kept, is_root=True)}, root_limit=60)
    assert rules(unreleased_values({"LUN 1": replace(kept, is_root=True)}, root_limit=30)) == ["not-released"]
