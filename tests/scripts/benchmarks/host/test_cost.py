"""The rows of the host benchmark, from given counters."""

import os
import subprocess
import threading

import pytest

from scripts.benchmarks.host.cost import Measured, Subject, rows
from scripts.benchmarks.host.large_guest import Usage, child_pids, user_seconds


def three_windows(opened: float, started: float, san_bytes: float, own: float, children: float, multipathd: float) -> Measured:
    return Measured([Usage(opened, 0, started, san_bytes, 0, own, children, multipathd)] * 3, 90.0, {})


def test_each_mode_is_compared_with_the_baseline_in_that_mode_and_with_node_exporter() -> None:
    measured = {
        Subject(): three_windows(500, 0, 0, 0.8, 0, 0.1),
        Subject("manage"): three_windows(1100, 12, 1e6, 0.2, 0.1, 0.25),
        Subject("monitor"): three_windows(2400, 11, 12e6, 0.2, 0.1, 0.15),
        Subject("manage", is_baseline=True): three_windows(1000, 10, 8e6, 0.5, 0.2, 0.25),
        Subject("monitor", is_baseline=True): three_windows(2000, 10, 10e6, 0.1, 0.1, 0.15),
    }
    by_name = {row.name: row for row in rows(measured)}
    assert {name: (row.meets_target, row.meets(row.goal)) for name, row in by_name.items() if row.meets_target is not None} == {
        "host, manage: files opened": (True, None),
        "host, manage: programs started": (False, None),
        "host, manage: read from the SAN": (True, None),
        "host, manage: user time, with what it causes": (True, False),
        "host, monitor: files opened": (False, None),
        "host, monitor: programs started": (True, None),
        "host, monitor: read from the SAN": (False, None),
        "host, monitor: user time, with what it causes": (False, True),
    }
    assert by_name["host, manage: user time, with what it causes"].median == pytest.approx(0.2 + 0.1 + 0.25 - 0.1)
    assert by_name["host, node_exporter: user time, with what it causes"].median == pytest.approx(0.8)


def test_a_window_has_the_rates_per_minute() -> None:
    assert Usage(*[600] * 8).per_minute_since(Usage(*[100] * 8), 300) == (100,) * 8


def test_the_user_times_are_those_that_the_process_itself_sees() -> None:
    before = os.times()
    seconds = user_seconds(os.getpid())
    after = os.times()
    assert before.user <= seconds.own <= after.user
    assert before.children_user <= seconds.ended_children <= after.children_user


def test_a_new_child_is_found() -> None:
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as child:
        assert child.pid in child_pids(threading.get_native_id())
