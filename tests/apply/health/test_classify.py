"""Table-driven tests of path classes and map states."""

import itertools
from collections.abc import Sequence

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.health.classify import (
    SERVING,
    TRANSIENT_SECONDS,
    USABLE,
    MapHealth,
    PathClass,
    PathExpectation,
    PathMemory,
    Redundancy,
    classify_path,
    debounce_class,
    diagnose_map_paths,
    queueing_mode,
)
from apply.multipathd.topology import DaemonPath, Map

ACTIVE, STANDBY, MARGINAL, TRANSIENT, SUSPECT, FAILED = PathClass

FIELD_VALUES = {
    "dm_st": ["active", "failed", "undef", "", "new word"],
    "chk_st": ["ready", "ghost", "undef", "i/o pending", "shaky", "delayed", "faulty", "i/o timeout", "down", "", "new"],
    "dev_st": ["running", "offline", "unknown", ""],
    "marginal_st": ["normal", "marginal", "new"],
}


def path(
    dm: str = "active", chk: str = "ready", dev_st: str = "running", marginal: str = "normal", dev: str = "sda", dev_t: str = "8:0"
) -> DaemonPath:
    return DaemonPath(dev=dev, dev_t=dev_t, dm_st=dm, chk_st=chk, dev_st=dev_st, marginal_st=marginal)


@pytest.mark.parametrize(
    ("found", "cls", "reason"),
    [
        (path(), ACTIVE, ""),
        (path(chk="ghost"), STANDBY, ""),
        (path(chk="undef"), TRANSIENT, ""),
        (path(chk="i/o pending"), TRANSIENT, ""),
        (path(dm="undef"), TRANSIENT, ""),
        (path(dm="undef", dev_st="unknown"), TRANSIENT, ""),
        (path(chk="shaky"), SUSPECT, "path-suspect"),
        (path(chk="delayed", dev_st=""), SUSPECT, "path-suspect"),
        (path(marginal="marginal"), MARGINAL, "path-marginal"),
        (path(chk="ghost", marginal="marginal"), MARGINAL, "path-marginal"),
        (path(dm="failed"), FAILED, "path-failed"),
        (path(dm="failed", marginal="marginal"), FAILED, "path-failed"),
        (path(chk="faulty"), FAILED, "path-failed"),
        (path(chk="i/o timeout"), FAILED, "path-failed"),
        (path(dev_st="offline"), FAILED, "path-failed"),
        (path(dev="-"), FAILED, "path-phantom"),
        (path(dev_t="#:#"), FAILED, "path-phantom"),
        (path(chk="down"), SUSPECT, "path-suspect"),
        (path(chk="a new word"), SUSPECT, "path-suspect"),
        (path(chk=""), SUSPECT, "path-suspect"),
        (path(dev_st="unknown"), SUSPECT, "path-suspect"),
        (path(dm="a new word"), SUSPECT, "path-suspect"),
    ],
)
def test_path_classes(found: DaemonPath, cls: PathClass, reason: str) -> None:
    assert classify_path(found) == (cls, reason)


def test_every_state_combination_is_classified_and_only_clean_ones_are_active() -> None:
    for dm, chk, dev_st, marginal in itertools.product(*FIELD_VALUES.values()):
        cls, reason = classify_path(path(dm, chk, dev_st, marginal))
        if cls is ACTIVE:
            assert (dm, chk, dev_st) == ("active", "ready", "running")
        if cls in USABLE:
            assert dm == "active"
            assert chk in ("ready", "ghost")
            assert dev_st == "running"
        assert bool(reason) == (cls in (FAILED, SUSPECT, MARGINAL))


def test_an_unfinished_check_keeps_the_former_class_for_a_while() -> None:
    cls, memory = debounce_class(ACTIVE, None, 0.0)
    assert cls is ACTIVE
    for now, expected in [(5.0, ACTIVE), (34.9, ACTIVE), (35.0, SUSPECT), (90.0, SUSPECT)]:
        cls, memory = debounce_class(TRANSIENT, memory, now)
        assert cls is expected, now
    cls, memory = debounce_class(FAILED, memory, 91.0)
    assert (cls, memory) == (FAILED, PathMemory(FAILED))


def test_a_new_path_is_transient_then_suspect() -> None:
    cls, memory = debounce_class(TRANSIENT, None, 100.0)
    assert cls is TRANSIENT
    cls, _ = debounce_class(TRANSIENT, memory, 100.0 + TRANSIENT_SECONDS)
    assert cls is SUSPECT


NONE = PathExpectation(None, "none", min_paths=1)


def learned(count: int, minimum: int = 2, *, fewer: bool = False) -> PathExpectation:
    return PathExpectation(count, "learned", frozenset(f"p{n}" for n in range(count)), min_paths=minimum, fewer_than_peers=fewer)


def given_count(count: int) -> PathExpectation:
    return PathExpectation(count, "configured", explicit=True)


@pytest.mark.parametrize(
    ("classes", "expected", "state", "reasons", "redundancy"),
    [
        ([ACTIVE, ACTIVE], learned(2), MapHealth.HEALTHY, (), Redundancy.FULL),
        ([ACTIVE, STANDBY], learned(2), MapHealth.HEALTHY, (), Redundancy.FULL),
        ([ACTIVE, FAILED], learned(2), MapHealth.DEGRADED, ("fault", "single-path"), Redundancy.SINGLE),
        ([ACTIVE], learned(2), MapHealth.DEGRADED, ("path-lost", "single-path"), Redundancy.SINGLE),
        ([ACTIVE, ACTIVE], learned(4), MapHealth.DEGRADED, ("path-lost",), Redundancy.REDUCED),
        ([ACTIVE, ACTIVE, ACTIVE], learned(4, 4), MapHealth.DEGRADED, ("path-lost", "below-min-paths"), Redundancy.REDUCED),
        ([ACTIVE], learned(1), MapHealth.DEGRADED, ("single-path",), Redundancy.SINGLE),
        ([ACTIVE], learned(1, 1), MapHealth.HEALTHY, (), Redundancy.SINGLE),
        ([ACTIVE], given_count(1), MapHealth.HEALTHY, (), Redundancy.FULL),
        ([ACTIVE, ACTIVE], given_count(4), MapHealth.DEGRADED, ("below-expected",), Redundancy.REDUCED),
        ([ACTIVE, ACTIVE, ACTIVE], given_count(2), MapHealth.HEALTHY, (), Redundancy.FULL),
        ([ACTIVE, ACTIVE, FAILED], given_count(2), MapHealth.DEGRADED, ("fault",), Redundancy.FULL),
        ([ACTIVE, TRANSIENT], given_count(2), MapHealth.DEGRADED, ("below-expected", "single-path"), Redundancy.SINGLE),
        ([STANDBY, STANDBY], learned(2), MapHealth.FAILED, ("standby-only",), Redundancy.NONE),
        ([STANDBY, FAILED], learned(2), MapHealth.FAILED, ("fault", "standby-only"), Redundancy.NONE),
        ([STANDBY, TRANSIENT], learned(2), MapHealth.PENDING, ("paths-settling",), Redundancy.NONE),
        ([STANDBY, MARGINAL], learned(2), MapHealth.DEGRADED, ("fault",), Redundancy.FULL),
        ([ACTIVE, MARGINAL], learned(2), MapHealth.DEGRADED, ("fault",), Redundancy.FULL),
        ([FAILED, FAILED], learned(2), MapHealth.FAILED, ("fault", "all-paths-failed"), Redundancy.NONE),
        ([FAILED, TRANSIENT], learned(2), MapHealth.FAILED, ("fault", "all-paths-failed"), Redundancy.NONE),
        ([SUSPECT, SUSPECT], NONE, MapHealth.FAILED, ("fault", "all-paths-failed"), Redundancy.NONE),
        ([TRANSIENT, TRANSIENT], NONE, MapHealth.PENDING, ("paths-settling",), Redundancy.NONE),
        ([], learned(2), MapHealth.FAILED, ("path-lost", "no-paths"), Redundancy.NONE),
        ([], NONE, MapHealth.FAILED, ("no-paths",), Redundancy.NONE),
        ([ACTIVE, ACTIVE], learned(2, fewer=True), MapHealth.DEGRADED, ("fewer-than-peers",), Redundancy.FULL),
        ([ACTIVE], NONE, MapHealth.HEALTHY, (), Redundancy.SINGLE),
    ],
)
def test_map_verdicts(
    classes: Sequence[PathClass], expected: PathExpectation, state: MapHealth, reasons: tuple[str, ...], redundancy: Redundancy
) -> None:
    faults = ["fault" for cls in classes if cls in (FAILED, SUSPECT, MARGINAL)]
    verdict = diagnose_map_paths(classes, faults, [f"p{n}" for n in range(len(classes))], expected, suspended=False)
    assert (verdict.state, verdict.reasons, verdict.redundancy) == (state, reasons, redundancy)


def test_a_long_suspension_degrades() -> None:
    verdict = diagnose_map_paths([ACTIVE, ACTIVE], [], ["p0", "p1"], learned(2), suspended=True)
    assert (verdict.state, verdict.reasons) == (MapHealth.DEGRADED, ("suspended",))


def test_an_unsafe_condition_fails_a_working_map() -> None:
    verdict = diagnose_map_paths([ACTIVE, FAILED], ["fault"], ["p0", "p1"], learned(2), suspended=False, unsafe=["merged-luns"])
    assert (verdict.state, verdict.reasons, verdict.redundancy) == (
        MapHealth.FAILED,
        ("merged-luns", "fault", "single-path"),
        Redundancy.SINGLE,
    )
    settling = diagnose_map_paths([TRANSIENT], [], ["p0"], NONE, suspended=False, unsafe=["merged-luns"])
    assert (settling.state, settling.reasons) == (MapHealth.FAILED, ("merged-luns", "all-paths-failed"))


def test_a_suspended_map_without_paths_reports_both_reasons() -> None:
    verdict = diagnose_map_paths([FAILED], ["fault"], ["p0"], NONE, suspended=True)
    assert (verdict.state, verdict.reasons) == (MapHealth.FAILED, ("fault", "suspended", "all-paths-failed"))


@given(st.lists(st.sampled_from(list(PathClass)), max_size=8), st.one_of(st.none(), st.integers(0, 8)), st.integers(1, 4))
def test_no_map_is_healthy_without_cause(classes: list[PathClass], count: int | None, minimum: int) -> None:
    faults = ["fault" for cls in classes if cls in (FAILED, SUSPECT, MARGINAL)]
    expected = PathExpectation(count, "learned", min_paths=minimum)
    verdict = diagnose_map_paths(classes, faults, [str(n) for n in range(len(classes))], expected, suspended=False)
    usable = sum(1 for cls in classes if cls in USABLE)
    if verdict.state is MapHealth.HEALTHY:
        assert ACTIVE in classes
        assert not faults
        assert usable >= max(minimum, count or 0)
    assert (verdict.state is MapHealth.HEALTHY) == (not verdict.reasons)
    assert (verdict.redundancy is Redundancy.NONE) == SERVING.isdisjoint(classes)


@pytest.mark.parametrize(
    ("word", "flag"), [("off", "off"), ("on", "on"), ("-", "none"), ("5 chk", "retry"), ("25 sec", "retry"), ("", "none"), ("new", "none")]
)
def test_queueing(word: str, flag: str) -> None:
    assert queueing_mode(Map(queueing=word)) == flag


def test_unconfigured_queueing_is_read_from_the_map() -> None:
    left = "2 queue_if_no_path retain_attached_hw_handler"
    assert queueing_mode(Map(queueing="-", features=left)) == "on"
    assert queueing_mode(Map(queueing="-", features="1 retain_attached_hw_handler")) == "none"
    assert queueing_mode(Map(queueing="off", features="0")) == "off"
