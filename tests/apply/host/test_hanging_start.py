"""Programs whose start hangs in the kernel. A lease on a program's file blocks open(2) and execve(2) like a disk without paths."""

import asyncio
import contextlib
import fcntl
import signal
import threading
import time

import pytest

from apply.host import run_command
from apply.host.child_process import ChildProcess, avoid_blocking_starts
from apply.host.run_command import HostProgramRunner
from store.errors import UnavailableError

pytestmark = pytest.mark.anyio


@pytest.fixture
def program(tmp_path, monkeypatch):
    monkeypatch.setattr(run_command, "KILL_WAIT_SECONDS", 0.01)
    monkeypatch.setattr("subprocess._USE_VFORK", True, raising=False)  # so that the next line ends with the test
    avoid_blocking_starts()
    file = tmp_path / "tool"
    file.write_text('#!/bin/sh\ncat > "$0.input"\nsleep "${1:-0}"\n')
    file.chmod(0o755)
    return file


@contextlib.contextmanager
def hanging(file):
    """Block the file. The kernel ends a lease after 45 s, so a stopped interpreter fails the test instead of hanging it."""
    with file.open() as holder:
        fcntl.fcntl(holder, fcntl.F_SETSIG, signal.SIGURG)  # the default signal would end this process
        fcntl.fcntl(holder, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        began = time.monotonic()
        yield
        assert time.monotonic() - began < 20


async def error_code(running):
    with pytest.raises(UnavailableError) as caught:
        await running
    return caught.value.code


async def test_a_hanging_exec_times_out_and_is_killed_when_it_returns(program, monkeypatch):
    programs = HostProgramRunner()
    monkeypatch.setattr(programs, "_resolve", str)
    with hanging(program):
        assert await error_code(programs.run(str(program), "60", seconds=0.2)) == "program-timeout"
        assert await error_code(programs.run(str(program), seconds=0.2)) == "program-stuck"
        [process] = programs._stuck
        assert process.pid is None
        assert (await programs.run("true", seconds=15)).status == 0
    await process.wait(20)
    assert process.result()[0] == -signal.SIGKILL


async def test_a_late_program_finds_no_input_even_before_it_is_killed(program, monkeypatch):
    programs = HostProgramRunner()
    monkeypatch.setattr(ChildProcess, "kill", lambda _: None)
    with hanging(program):
        assert await error_code(programs.run_with_input(str(program), b"outdated", seconds=0.05)) == "program-timeout"
    [process] = programs._stuck
    await process.wait(20)
    assert program.with_suffix(".input").read_text() == ""


async def test_a_change_is_never_started_after_its_lookup_has_hung(program, monkeypatch):
    programs = HostProgramRunner()
    with hanging(program), monkeypatch.context() as patch:
        patch.setattr(run_command, "LOOKUP_SECONDS", 0.05)
        threads = set(threading.enumerate())
        for _ in range(3):
            assert await error_code(programs.run_modifying(str(program), seconds=15)) == "program-stuck"
        assert await programs.has(str(program)), "a caller would skip its checks"
        assert len(set(threading.enumerate()) - threads) == 1
    await asyncio.wait(programs._lookups.values(), timeout=20)
    assert not program.with_suffix(".input").exists()
    assert (await programs.run_modifying(str(program), seconds=15)).status == 0
