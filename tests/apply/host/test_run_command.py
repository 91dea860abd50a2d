"""Running host programs: their output, timeouts, and cleanup after a timeout."""

import asyncio
import time
from pathlib import Path
from typing import Any

import pytest

from apply.host import run_command
from apply.host.child_process import ChildProcess
from apply.host.run_command import HostProgramRunner, ProgramOutput
from scripts.cluster.patience import patient
from store.errors import UnavailableError

pytestmark = pytest.mark.anyio


@pytest.fixture
def host(tmp_path: Path) -> Any:
    """Return a factory that installs a script as a program. The runner also searches the system directories."""
    found = HostProgramRunner(f"{tmp_path}:/usr/bin:/bin")

    def make(name: str, script: str) -> HostProgramRunner:
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
        return found

    return make


async def refused(host: HostProgramRunner, *argv: str, seconds: float = 10.0) -> UnavailableError:
    with pytest.raises(UnavailableError) as caught:
        await host.run(*argv, seconds=seconds)
    return caught.value


async def test_the_output_of_a_program_is_returned(host: Any) -> None:
    output = await host("tool", 'echo "$1 $LC_ALL"; echo warn >&2; cat; exit 5').run("tool", "a b", seconds=patient(10))
    assert output == ProgramOutput(5, "a b C\n", "warn\n")


async def test_the_environment_is_not_inherited(host: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SECRET", "x")
    output = await host("tool", "env | cut -d= -f1 | sort | tr '\\n' ' '").run("tool", seconds=patient(10))
    assert set(output.stdout.split()) <= {"PATH", "LC_ALL", "LVM_SUPPRESS_FD_WARNINGS", "PWD", "OLDPWD", "SHLVL", "_"}


@pytest.mark.parametrize(
    ("stderr", "expected"),
    [
        ("", "exit status 5"),
        ("  one\n\n  two\n three\n four\n", "one; two; three"),
        ("WARNING: x\n  Volume group not found\n", "Volume group not found"),
        ("WARNING: x\n", "WARNING: x"),
    ],
)
async def test_the_error_message_is_one_line(stderr: str, expected: str) -> None:
    assert ProgramOutput(5, "", stderr).error_summary == expected


async def test_a_program_that_is_not_there(host: Any) -> None:
    nothing = host("other", "")
    assert not await nothing.has("lvm-x") and await nothing.has("other")
    fault = await refused(HostProgramRunner("/nonexistent"), "lvm", "pvs")
    assert (fault.code, fault.hint) == ("program-missing", "Run `apt install lvm2`")


async def test_a_program_that_cannot_be_started(tmp_path: Path) -> None:
    (tmp_path / "tool").write_bytes(b"\x7fELF nonsense")
    (tmp_path / "tool").chmod(0o755)
    assert (await refused(HostProgramRunner(str(tmp_path)), "tool")).code == "program-failed"


async def test_more_than_the_bound_is_read_and_dropped(host: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(run_command, "limit", lambda _: 10)
    output = await host("tool", "i=0; while [ $i -lt 5000 ]; do echo 0123456789012345678901234567890123456789; i=$((i+1)); done").run(
        "tool", seconds=patient(20)
    )
    assert output == ProgramOutput(0, "0123456789", "")


async def test_a_program_that_times_out_is_killed_with_its_children(host: Any, tmp_path: Path) -> None:
    slow = host("tool", f"sleep 3600 & echo $! > {tmp_path}/child; wait")
    fault = await refused(slow, "tool", "--all", seconds=1.0)
    assert fault.code == "program-timeout" and fault.message == "tool --all did not finish within 1 s"
    await wait_for_exit(int((tmp_path / "child").read_text()))
    assert (await host("tool", "echo again").run("tool", seconds=patient(10))).stdout == "again\n"


async def test_no_program_is_started_while_a_killed_one_is_still_running(host: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """A process in uninterruptible sleep ignores signals. The test simulates this by not sending the signal."""
    kill = ChildProcess.kill
    left: list[Any] = []
    monkeypatch.setattr(ChildProcess, "kill", lambda process: left.append(process))
    monkeypatch.setattr(run_command, "KILL_WAIT_SECONDS", 0.1)
    tool = host("tool", "exec sleep 60")
    assert (await refused(tool, "tool", seconds=0.5)).code == "program-timeout"
    assert (await refused(tool, "tool")).code == "program-stuck"
    assert (await host("other", "echo y").run("other", seconds=patient(10))).stdout == "y\n", "others are not held up"
    [process] = left
    kill(process)
    await process.wait()
    await asyncio.sleep(0)
    assert (await refused(tool, "tool", seconds=0.5)).code == "program-timeout", "it is started again"
    for process in left[1:]:
        kill(process)
        await process.wait()


@pytest.mark.parametrize("seconds", [60, 0.1], ids=["cancelled while running", "cancelled after the timeout"])
async def test_each_of_two_abandoned_processes_blocks_its_program(host: Any, monkeypatch: pytest.MonkeyPatch, seconds: float) -> None:
    kill = ChildProcess.kill
    left: list[Any] = []
    monkeypatch.setattr(ChildProcess, "kill", lambda process: left.append(process))
    monkeypatch.setattr(run_command, "KILL_WAIT_SECONDS", 60)
    tool = host("lvm", "exec sleep 60")
    callers = [asyncio.create_task(tool.run("lvm", seconds=seconds)) for _ in range(2)]
    async with asyncio.timeout(patient(20)):
        while len(await tool.wait_for_readers(0.0) if seconds == 60 else left) < 2:
            await asyncio.sleep(0.01)
    for caller in callers:
        caller.cancel()
        await asyncio.wait([caller])
    monkeypatch.setattr(ChildProcess, "kill", kill)
    first, second = left
    kill(second)
    await second.wait()
    await asyncio.sleep(0)
    fault = await refused(tool, "lvm", seconds=0.1)
    kill(first)
    await first.wait()
    assert fault.code == "program-stuck"


async def test_a_cancelled_caller_leaves_nothing_behind(host: Any, tmp_path: Path) -> None:
    tool = host("tool", f"echo $$ > {tmp_path}/pid.new; mv {tmp_path}/pid.new {tmp_path}/pid; exec sleep 3600")
    task = asyncio.create_task(tool.run("tool", seconds=3600))
    end = time.monotonic() + patient(20)
    while not (tmp_path / "pid").exists():
        assert time.monotonic() < end
        await asyncio.sleep(0.01)
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    await wait_for_exit(int((tmp_path / "pid").read_text()))
    await asyncio.wait_for(asyncio.gather(*(process.wait() for process in tool._stuck)), patient(20))


# -- modifying commands -----------------------------------------------------------------------------------------------


async def test_the_output_of_a_modifying_command_is_returned(host: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    output = await host("tool", 'echo "$1 $LC_ALL"; echo warn >&2; cat; exit 5').run_modifying("tool", "a b", seconds=patient(10))
    assert output == ProgramOutput(5, "a b C\n", "warn\n")
    monkeypatch.setattr(run_command, "limit", lambda _: 10)
    assert await host("tool", "seq 1 1000").run_modifying("tool", seconds=patient(10)) == ProgramOutput(0, "1\n2\n3\n4\n5\n", "")


async def test_a_change_that_cannot_be_started(tmp_path: Path) -> None:
    with pytest.raises(UnavailableError) as missing:
        await HostProgramRunner(str(tmp_path)).run_modifying("tool", seconds=1)
    (tmp_path / "tool").write_bytes(b"\x7fELF nonsense")
    (tmp_path / "tool").chmod(0o755)
    with pytest.raises(UnavailableError) as broken:
        await HostProgramRunner(str(tmp_path)).run_modifying("tool", seconds=1)
    assert (missing.value.code, broken.value.code) == ("program-missing", "program-failed")


async def test_a_change_that_times_out_keeps_running_and_blocks_further_changes(host: Any, tmp_path: Path) -> None:
    tool = host("tool", f"while [ ! -e {tmp_path}/go ]; do sleep 0.05; done; echo done > {tmp_path}/done")
    with pytest.raises(UnavailableError) as caught:
        await tool.run_modifying("tool", "make", seconds=0.3)
    assert caught.value.code == "program-timeout" and caught.value.message == "tool make did not finish within 0.3 s and is still running"
    for again in (tool.run_modifying("tool", seconds=1), tool.run("tool", seconds=1)):
        with pytest.raises(UnavailableError) as refused_now:
            await again
        assert refused_now.value.code == "program-stuck"
    assert (await host("other", "echo y").run("other", seconds=patient(10))).stdout == "y\n", "others are not held up"
    (tmp_path / "go").touch()
    await wait_for_file(tmp_path / "done")
    end = time.monotonic() + patient(20)
    while True:
        try:
            assert (await tool.run_modifying("tool", seconds=patient(20))).status == 0
            return
        except UnavailableError:
            assert time.monotonic() < end
            await asyncio.sleep(0.01)


async def test_a_cancelled_change_runs_to_its_end_first(host: Any, tmp_path: Path) -> None:
    tool = host("tool", f"touch {tmp_path}/begun; sleep 0.5; echo output; echo done > {tmp_path}/done")
    task = asyncio.create_task(tool.run_modifying("tool", seconds=60))
    await wait_for_file(tmp_path / "begun")
    for _ in range(3):
        task.cancel()
        await asyncio.sleep(0.01)
    with pytest.raises(asyncio.CancelledError):
        await task
    assert (tmp_path / "done").exists()


async def test_a_cancelled_change_that_lasts_is_left_and_not_killed(host: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(run_command, "CANCEL_GRACE_SECONDS", 0.2)
    tool = host("tool", f"touch {tmp_path}/begun; while [ ! -e {tmp_path}/go ]; do echo output; sleep 0.05; done; touch {tmp_path}/done")
    task = asyncio.create_task(tool.run_modifying("tool", seconds=3600))
    await wait_for_file(tmp_path / "begun")
    task.cancel()
    await asyncio.wait([task], timeout=patient(20))
    assert task.cancelled()
    [process] = tool._overdue["tool"]
    assert process.poll() is None
    (tmp_path / "go").touch()
    await wait_for_file(tmp_path / "done")
    assert process.wait(patient(20)) == 0, "writing output without a reader did not kill the program"


def test_a_change_outlives_the_event_loop(tmp_path: Path) -> None:
    (tmp_path / "tool").write_text(f"#!/bin/sh\ntouch {tmp_path}/begun; sleep 0.5; echo output; touch {tmp_path}/done\n")
    (tmp_path / "tool").chmod(0o755)
    tool = HostProgramRunner(f"{tmp_path}:/usr/bin:/bin")

    async def leave() -> "asyncio.Task[ProgramOutput]":
        task = asyncio.create_task(tool.run_modifying("tool", seconds=60))
        await wait_for_file(tmp_path / "begun")
        return task  # the loop ends now, and cancels it

    assert asyncio.run(leave()).cancelled()
    assert (tmp_path / "done").exists()


async def wait_for_file(file: Path) -> None:
    end = time.monotonic() + patient(20)
    while not file.exists():
        assert time.monotonic() < end, f"{file.name} is not there"
        await asyncio.sleep(0.01)


async def wait_for_exit(pid: int) -> None:
    """Wait until the process has exited or is a zombie."""
    end = time.monotonic() + patient(20)
    while _runs(pid):
        assert time.monotonic() < end, f"{pid} is still there"
        await asyncio.sleep(0.01)


def _runs(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except (FileNotFoundError, ProcessLookupError):
        return False


async def test_programs_that_briefly_open_devices_are_waited_for(host: Any, tmp_path: Path) -> None:
    host("other", f"while [ ! -e {tmp_path}/go ]; do sleep 0.02; done")
    lvm = host("lvm", f"while [ ! -e {tmp_path}/go ]; do sleep 0.02; done")
    assert await lvm.wait_for_readers(0.0) == frozenset()
    tasks = [asyncio.create_task(lvm.run(name, seconds=patient(20))) for name in ("lvm", "other")]
    tasks.append(asyncio.create_task(lvm.run_modifying("lvm", seconds=patient(20))))
    while len(found := await lvm.wait_for_readers(0.0)) < 2:
        await asyncio.sleep(0.01)
    assert all(Path(f"/proc/{pid}").exists() for pid in found)
    waiting = asyncio.create_task(lvm.wait_for_readers(20.0))
    (tmp_path / "go").touch()
    assert await waiting == frozenset() and [(await task).status for task in tasks] == [0, 0, 0]


async def test_siblings_know_each_others_readers_and_do_not_block_each_other(host: Any, tmp_path: Path) -> None:
    first = host("lvm", f'while [ "$1" = hang ] && [ ! -e {tmp_path}/go ]; do sleep 0.02; done')
    second = first.sibling()
    assert await first.wait_for_readers(0.0) == await second.wait_for_readers(0.0) == frozenset()
    with pytest.raises(UnavailableError):
        await first.run_modifying("lvm", "hang", seconds=0.1)
    assert len(await second.wait_for_readers(0.0)) == 1
    assert (await refused(first, "lvm")).code == "program-stuck"
    assert (await second.run("lvm", seconds=patient(20))).status == 0
    (tmp_path / "go").touch()
    async with asyncio.timeout(patient(20)):
        while await second.wait_for_readers(0.0):
            await asyncio.sleep(0.01)


def test_a_sibling_keeps_the_search_path_and_monitor_mode() -> None:
    sibling = HostProgramRunner("/opt/bin", read_only=True).sibling()
    assert (sibling.search, sibling.read_only) == ("/opt/bin", True)


async def test_hung_programs_are_not_waited_for(host: Any, tmp_path: Path) -> None:
    lvm = host("lvm", f"while [ ! -e {tmp_path}/go ]; do sleep 0.02; done")
    with pytest.raises(UnavailableError):
        await lvm.run_modifying("lvm", seconds=0.1)
    async with asyncio.timeout(patient(20)):
        assert len(await lvm.wait_for_readers(60.0)) == 1
        (tmp_path / "go").touch()
        while await lvm.wait_for_readers(60.0):
            await asyncio.sleep(0.01)


def test_the_folders_of_the_system_come_first() -> None:
    assert HostProgramRunner().search.split(":")[:4] == ["/usr/sbin", "/usr/bin", "/sbin", "/bin"]
