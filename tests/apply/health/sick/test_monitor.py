"""The sampling of I/O counters: resets, reused device names, which counters are read, and what reaches the cells."""

from pathlib import Path

import pytest

from apply.health.maps.inputs import SickPaths
from apply.health.sick.monitor import PathIo
from apply.host.io_counters import DiskStats, DiskstatsText, ErrorCounts, KernelIoCounters
from apply.multipathd.topology import DaemonPath, Map
from tests.apply.health.maps.views import W, a_map, fc, only, view
from tests.apply.health.sick.fake_counters import SDA, SDB, FakeHost, large_host, one_group, stats


def test_a_slow_path_is_reported_with_its_figures() -> None:
    host = FakeHost()
    assert host.window(5, sdb=100) == {}
    assert host.window(sdb=100) == {W: SickPaths(slow=frozenset({SDB}))}
    assert host.monitor.figures() == {(W, SDA): PathIo(10, 0.001, 15, 0), (W, SDB): PathIo(10, 0.1, 15, 0)}
    assert host.window(6) == {}


@pytest.mark.parametrize("errors", [(4, 0), (0, 1)], ids=["errors", "timeouts"])
def test_only_the_growth_of_the_error_counters_counts(errors: ErrorCounts) -> None:
    host = FakeHost()
    host.errors["sdb"] = (9000, 900)
    assert host.window(10) == {}
    assert host.window(3, errors=errors) == {W: SickPaths(erring=frozenset({SDB}))}


@pytest.mark.parametrize(
    "mpath",
    [a_map(fc("sda"), fc("sdb")), one_group(fc("sda"), fc("sdb", chk_st="ghost")), one_group(fc("sda"), fc("sdb", dm_st="failed"))],
    ids=["another group", "standby", "failed"],
)
def test_only_serving_paths_of_one_group_are_compared(mpath: Map) -> None:
    assert FakeHost(mpath).window(20, sdb=100, errors=(9, 0)) == {}


def test_a_counter_that_was_reset_or_has_wrapped_is_no_evidence() -> None:
    host = FakeHost()
    host.window(5, sdb=100)
    host.stats["sdb"] = stats(host.stats["sdb"].reads, 0)
    assert host.window(sdb=100) == {} and set(host.monitor.figures()) == {(W, SDA)}
    assert host.window(sdb=100), "the evidence from before the reset still counts"


def test_a_new_device_with_the_same_name_is_not_compared_with_the_old_one() -> None:
    host = FakeHost()
    for _ in range(10):
        host.inodes["sdb"] += 1
        assert host.window(sdb=100, errors=(50, 0)) == {}
    assert set(host.monitor.figures()) == {(W, SDA)}


def test_a_report_follows_the_path_and_not_the_device_name() -> None:
    host = FakeHost()
    host.window(6, sdb=100)
    swapped = [
        DaemonPath(dev, "8:0", "active", "running", "ready", host_wwpn=f"0x{p}", target_wwpn=f"0x{p * 4}")
        for dev, p in (("sda", "b"), ("sdb", "a"))
    ]
    host.maps = (one_group(*swapped),)
    assert host.window(20, sda=100) == {W: SickPaths(slow=frozenset({SDB}))}
    host.maps = (one_group(fc("sda"), fc("sdb"), wwid="36other"),)
    assert host.window() == {}


def test_the_errors_of_an_outage_do_not_count() -> None:
    host = FakeHost()
    for _ in range(5):
        for state in ("failed", "active", "active"):
            host.maps = (one_group(fc("sda"), fc("sdb", dm_st=state)),)
            assert host.window(errors=(50, 0) if state == "failed" else (0, 0)) == {}


def test_a_pause_discards_the_figures_and_keeps_the_reports() -> None:
    host = FakeHost()
    sick = host.window(6, sdb=100)
    host.monitor.pause()
    assert host.window() is sick and host.monitor.figures() == {}


def test_error_counters_are_read_in_turns_and_never_for_idle_groups() -> None:
    host = large_host()
    host.window(30, requests=0)
    assert host.error_reads == []
    host.window(50)
    assert sorted(host.error_reads) == sorted(host.stats)


@pytest.mark.parametrize("phase", range(4))
def test_a_slow_path_on_a_large_host_is_found_at_most_three_windows_later(phase: int) -> None:
    host = large_host()
    host.window(4 + phase)
    assert host.window(9, sdb=100) == {W: SickPaths(slow=frozenset({SDB}))}


def test_errors_on_a_large_host_are_found_within_two_rounds() -> None:
    assert large_host().window(103, errors=(1, 0)) == {W: SickPaths(erring=frozenset({SDB}))}


def test_a_path_that_fails_between_polls_is_checked_out_of_turn() -> None:
    host = large_host()
    for faults in range(1, 5):
        host.maps = (*host.maps[:-1], one_group(fc("sda"), fc("sdb"), path_faults=faults))
        sick = host.window(errors=(6, 0))
    assert sick == {W: SickPaths(erring=frozenset({SDB}))}


def test_a_cell_names_the_sick_paths_that_are_up() -> None:
    sick = {W: SickPaths(frozenset({SDB}), frozenset({SDB}))}
    cell = only(view([a_map(fc("sda"), fc("sdb"))], sick=sick))
    assert (cell.state, cell.reasons, cell.detail["paths"]["usable"]) == ("degraded", ("path-slow", "path-errors"), 2)
    assert cell.detail["slow_paths"] == cell.detail["erring_paths"] == [SDB]
    failed = only(view([a_map(fc("sda"), fc("sdb", dm_st="failed"))], sick=sick))
    assert "path-slow" not in failed.reasons and "slow_paths" not in failed.detail


def test_the_kernel_files_are_parsed(tmp_path: Path) -> None:
    counters, device = KernelIoCounters(tmp_path), tmp_path / "sys/block/sda/device"
    assert (counters.disk_stats(), counters.error_counts("sda")) == (None, None)
    device.mkdir(parents=True)
    (tmp_path / "proc").mkdir()
    counts = " ".join(map(str, range(1, 18)))
    (tmp_path / "proc/diskstats").write_text(f"   8   0 sda {counts}\n 253   0 dm-0 {counts}\n   8  16 sdb {counts}\n")
    (device / "ioerr_cnt").write_text("0x1f\n")
    (device / "iotmo_cnt").write_text("0x3\n")
    first = counters.disk_stats()
    assert first is not None and (first.get("sdb"), first.get("sdc")) == (DiskStats(1, 4, 5, 8, 3 + 7, 9), None)
    (tmp_path / "proc/diskstats").write_text(f"8 16 sdb 7 {counts}\n8 32 sdc {counts}\n8 48 sdd {counts}\n")
    moved = counters.disk_stats()
    assert moved is not None and (moved.get("sdb"), moved.get("sda")) == (DiskStats(7, 3, 4, 7, 2 + 6, 8), None)
    assert counters.error_counts("sda") == (31, 3)


@pytest.mark.parametrize("content", [b"", b"8 0 sda 1 2", b"8 0 sda" + b" x" * 11, b"\xff\n"])
def test_an_unknown_format_gives_no_counters(content: bytes) -> None:
    assert DiskstatsText(content).get("sda") is None
