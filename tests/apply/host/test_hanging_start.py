"""Programs whose start hangs in the kernel. A lease on a program's file blocks open(2) and execve(2) like a disk without paths."""

import asyncio
import contextlib
import fcntl
import shutil
import signal
import subprocess
import threading
import time
from pathlib import Path

import pytest

from apply.host import run_command
from apply.host.child_process import ChildProcess, read_headers
from apply.host.run_command import HostProgramRunner
from scripts.cluster.patience import patient
from store.errors import UnavailableError

pytestmark = pytest.mark.anyio


@pytest.fixture
def program(tmp_path, monkeypatch):
    monkeypatch.setattr(run_command, "KILL_WAIT_SECONDS", 0.01)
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
        assert time.monotonic() - began < 45, "the lease has ended"


async def error_code(running):
    with pytest.raises(UnavailableError) as caught:
        await running
    return caught.value.code


def test_the_headers_include_the_dynamic_loader(program, monkeypatch):
    opened = []
    open_file = Path.open
    with monkeypatch.context() as patch:
        patch.setattr(Path, "open", lambda path, *args, **kwargs: opened.append(path) or open_file(path, *args, **kwargs))
        read_headers(str(program))
    script, interpreter, loader = opened
    assert (script, interpreter) == (program, Path("/bin/sh"))
    assert str(loader) in subprocess.run(["ldd", "/bin/sh"], capture_output=True, text=True, check=True).stdout.split()


@pytest.mark.parametrize("blocked", ["tool", "sh", "env"], ids=["program", "interpreter", "launcher"])
async def test_a_hanging_exec_times_out_and_is_killed_when_it_returns(program, blocked):
    programs = HostProgramRunner()
    interpreter = shutil.copy("/bin/sh", program.parent)
    launcher = [shutil.copy("/usr/bin/env", program.parent)] if blocked == "env" else []
    program.write_text(f"#!{interpreter}\nsleep 60\n")
    with hanging(program.with_name(blocked)):
        assert await error_code(programs.run(str(program), seconds=0.2, launcher=launcher)) == "program-timeout"
        assert await error_code(programs.run(str(program), seconds=0.2)) == "program-stuck"
        [process] = programs._stuck
        assert process.pid is None
        assert (await programs.run("true", seconds=patient(15))).status == 0
    await process.wait(patient(20))
    assert process.result()[0] == -signal.SIGKILL


async def test_a_late_program_finds_no_input_even_before_it_is_killed(program, monkeypatch):
    programs = HostProgramRunner()
    monkeypatch.setattr(ChildProcess, "kill", lambda _: None)
    with hanging(program):
        assert await error_code(programs.run_with_input(str(program), b"outdated", seconds=0.05)) == "program-timeout"
    [process] = programs._stuck
    await process.wait(patient(20))
    assert program.with_suffix(".input").read_text() == ""


async def test_a_change_is_never_started_after_its_lookup_has_hung(program, monkeypatch):
    programs = HostProgramRunner()
    with hanging(program), monkeypatch.context() as patch:
        patch.setattr(run_command, "LOOKUP_SECONDS", 0.05)
        threads = set(threading.enumerate())
        for _ in range(3):
            assert await error_code(programs.run_modifying(str(program), seconds=patient(15))) == "program-stuck"
        assert await programs.has(str(program)), "a caller would skip its checks"
        assert len(set(threading.enumerate()) - threads) == 1
    await asyncio.wait(programs._lookups.values(), timeout=patient(20))
    assert not program.with_suffix(".input").exists()
    assert (await programs.run_modifying(str(program), seconds=patient(15))).status == 0
