"""The count of an agent's crashes, and the runtime files that it is kept in."""

import errno
from unittest.mock import patch

import pytest

from agent.base.crash_counter import CRASHES_FILE, CrashCounter
from agent.base.runtime_files import RuntimeFiles, unit_runtime_files


def at(uptime):
    return patch("agent.base.crash_counter.boottime_ms", return_value=uptime * 1000)


def start(directory, *uptimes):
    """Start one agent at each uptime, and stop none. Return the last one's counter."""
    for uptime in uptimes:
        counter = CrashCounter(RuntimeFiles(directory))
        with at(uptime):
            counter.record_start()
    return counter


def reported(counter, uptime):
    with at(uptime):
        return counter.crashes_in_loop()


@pytest.mark.parametrize(
    ("crashes", "expected"),
    [
        ((10, 20), 0),
        ((10, 20, 30), 3),
        ((10, 300, 610), 3),
        ((10, 300, 611), 0),
        ((10, 500, 900, 1000), 4),
        ((10, 20, 30, 600, 1100), 5),
        ((10, 20, 30, 630, 640), 0),
    ],
)
def test_three_crashes_within_ten_minutes_are_a_loop_until_ten_quiet_minutes(tmp_path, crashes, expected):
    counter = start(tmp_path, 0, *crashes)
    assert [reported(counter, crashes[-1] + seconds) for seconds in (0, 599, 600)] == [expected, expected, 0]


def test_an_orderly_restart_neither_counts_nor_ends_a_loop(tmp_path):
    for uptime in range(10):
        start(tmp_path, uptime).record_stop()
    start(tmp_path, 10, 20, 30, 40).record_stop()
    counter = start(tmp_path, 500)
    assert [reported(counter, uptime) for uptime in (500, 640)] == [3, 0]


@pytest.mark.parametrize(
    ("content", "expected"),
    [('{"count":7,"latest":[1.0,2.0,3.0],"is_loop":true}', 7), ('{"count":7,"latest":[99.0],"is_loop":true}', 0), ("{", 0), ("[]", 0)],
)
def test_a_stored_count_is_read_unless_it_is_damaged_or_from_the_future(tmp_path, content, expected):
    (tmp_path / CRASHES_FILE).write_text(content)
    assert reported(start(tmp_path, 10), 10) == expected


def test_without_a_usable_directory_nothing_is_counted(tmp_path):
    for directory in (None, tmp_path / "missing"):
        counter = start(directory, 0, 1, 2, 3)
        assert reported(counter, 3) == 0
        counter.record_stop()


def test_a_failed_write_leaves_no_outdated_file(tmp_path):
    files = RuntimeFiles(tmp_path)
    assert files.write("tokens", b"old")
    with patch("os.fsync", side_effect=OSError(errno.ENOSPC, "full")):
        assert not files.write("tokens", b"new")
    assert files.read("tokens") is None


def test_the_directory_is_the_first_of_the_unit(tmp_path, monkeypatch):
    monkeypatch.setenv("RUNTIME_DIRECTORY", f"{tmp_path}:/run/other")
    assert unit_runtime_files().directory == tmp_path
    monkeypatch.delenv("RUNTIME_DIRECTORY")
    assert unit_runtime_files().directory is None
