"""A log whose reader is blocked or gone, and the last words of a process."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from agent.base.logs.writer import LogWriter
from scripts.cluster.patience import patient
from scripts.revisions import CHECKOUT

_FAILING_PROCESS = """
import structlog
from agent.base.logs.setup import configure_logging
from agent.base.settings.schema import LogSettings
from agent.cli.terminal.console import Console
from store.errors import UsageError
configure_logging(LogSettings(format="json"))
structlog.get_logger().info("started")
Console().error(UsageError("cannot start", hint="so"))
print("exiting", flush=True)
raise ValueError("bug")
"""


@pytest.fixture
def full_pipe() -> Iterator[tuple[int, int]]:
    """Yield both ends of a pipe that is filled with spaces."""
    reading, writing = os.pipe()
    os.set_blocking(writing, False)
    with suppress(BlockingIOError):
        while True:
            os.write(writing, b" " * 4096)
    os.set_blocking(writing, True)
    yield reading, writing
    os.close(reading)
    os.close(writing)


@pytest.mark.parametrize("is_blocking", [True, False])
def test_a_blocked_log_drops_and_counts_the_oldest_lines(full_pipe: tuple[int, int], is_blocking: bool) -> None:
    reading, writing = full_pipe
    os.set_blocking(writing, is_blocking)
    writer = LogWriter(writing, 40, "lost {}".format)
    writer.write("first")
    assert not writer.drain(0.05)
    for number in range(100, 200):
        writer.write(str(number))
    data = os.read(reading, 1 << 20)
    assert writer.drain(30)
    lines = (data + os.read(reading, 1 << 20)).decode().strip().splitlines()
    lost = [int(line.removeprefix("lost ")) for line in lines if line.startswith("lost ")]
    assert lines[-10:] == [str(number) for number in range(190, 200)]
    assert sum(lost) >= 80
    assert sum(lost) + len(lines) - len(lost) == 101


def test_lines_that_a_full_disk_refuses_are_counted(tmp_path: Path) -> None:
    with Path("/dev/full").open("wb") as log, (tmp_path / "log").open("wb") as repaired:
        writer = LogWriter(log.fileno(), 1000, "lost {}".format)
        for _ in range(2):
            writer.write("refused")
            assert writer.drain(30)
        os.dup2(repaired.fileno(), log.fileno())
        writer.write("written")
        assert writer.drain(30)
    assert (tmp_path / "log").read_text() == "lost 2\nwritten\n"


@pytest.mark.slow
def test_a_failing_process_exits_although_its_log_is_blocked(full_pipe: tuple[int, int]) -> None:
    result = subprocess.run(
        [sys.executable, "-c", _FAILING_PROCESS], cwd=CHECKOUT, stdout=subprocess.PIPE, stderr=full_pipe[1], timeout=patient(30)
    )
    assert (result.returncode, result.stdout) == (1, b"exiting\n")


@pytest.mark.slow
def test_the_last_words_reach_a_slow_reader_as_json(full_pipe: tuple[int, int]) -> None:
    reading, writing = full_pipe
    with subprocess.Popen([sys.executable, "-c", _FAILING_PROCESS], cwd=CHECKOUT, stdout=subprocess.PIPE, stderr=writing) as process:
        process.stdout.readline()
        with suppress(subprocess.TimeoutExpired):
            process.wait(0.4)
        data = os.read(reading, 1 << 20)
    os.write(writing, b" ")  # the next read must not block if nothing was logged
    entries = [json.loads(line) for line in (data + os.read(reading, 1 << 20)).strip().splitlines()]
    assert [entry["event"] for entry in entries] == ["started", "pathmesh: cannot start", "  step: so", "crashed"]
    assert "ValueError: bug" in entries[-1]["exception"]
