"""Blocking work in a worker thread: it finishes before the caller resumes, even if the caller is cancelled."""

import asyncio
import subprocess
import sys
import threading

import pytest

from scripts.cluster.patience import patient
from store.threads import Turns, WorkerThread, run_uninterrupted

pytestmark = pytest.mark.anyio


def add(one: int, *, two: int) -> int:
    return one + two


def fail() -> None:
    raise LookupError("lost")


async def test_results_and_errors_reach_the_caller() -> None:
    assert await run_uninterrupted(add, 1, two=2) == 3
    with pytest.raises(LookupError, match="lost"):
        await run_uninterrupted(fail)


@pytest.mark.parametrize("fails", [False, True])
async def test_a_cancelled_caller_waits_for_the_call_to_finish(fails: bool) -> None:
    begun, may_end, ended = threading.Event(), threading.Event(), threading.Event()

    def work() -> None:
        begun.set()
        assert may_end.wait(patient(10))
        ended.set()
        if fails:
            fail()

    task = asyncio.create_task(run_uninterrupted(work))
    while not begun.is_set():
        await asyncio.sleep(0.001)
    for _ in range(3):
        task.cancel()
        await asyncio.sleep(0.005)
        assert not task.done(), "the work is not left behind"
    may_end.set()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert ended.is_set()


@pytest.mark.anyio
@pytest.mark.parametrize("may_hang", [False, True])
async def test_a_worker_runs_calls_in_order_and_skips_cancelled_ones(may_hang):
    worker, gate, ran = WorkerThread("test", may_hang=may_hang), threading.Event(), []
    waits, fails = worker.run(gate.wait, 20), worker.run(int, "x")
    calls = [worker.run(ran.append, number) for number in range(3)]
    calls[1].cancel()
    worker.shutdown()
    gate.set()
    await calls[2]
    assert await waits and isinstance(fails.exception(), ValueError) and ran == [0, 2]
    with pytest.raises(RuntimeError):
        worker.run(int)


def test_hanging_daemon_calls_do_not_block_exit():
    program = """
import threading
from store.threads import DaemonExecutor, start_daemon
start_daemon("test", threading.Event().wait)
DaemonExecutor(2, "test").submit(threading.Event().wait)
"""
    subprocess.run([sys.executable, "-c", program], check=True, timeout=patient(30))


@pytest.mark.parametrize("ending", ["pass", "worker.shutdown()", "del worker"])
def test_the_process_waits_for_queued_calls_unless_they_may_hang(ending):
    program = f"""
import asyncio, atexit, hashlib, threading
from store.threads import WorkerThread
exiting = threading.Event()
atexit.register(exiting.set)
worker, hanging = WorkerThread("test"), WorkerThread("hanging", may_hang=True)
async def main():
    hanging.run(threading.Event().wait)
    worker.run(exiting.wait)
    worker.run(hashlib.pbkdf2_hmac, "sha256", b"slow", b"work", 100_000)
    worker.run(print, "finished")
asyncio.run(main())
{ending}
"""
    done = subprocess.run([sys.executable, "-c", program], check=True, timeout=patient(30), capture_output=True, text=True)
    assert (done.stdout, done.stderr) == ("finished\n", "")


async def test_the_thread_of_a_dropped_worker_ends():
    thread = await WorkerThread("test").run(threading.current_thread)
    thread.join(patient(20))
    assert not thread.is_alive()


async def test_calls_take_turns_also_after_a_failure() -> None:
    turns = Turns(3600.0)
    running: list[int] = []

    def work() -> int:
        running.append(1)
        threading.Event().wait(0.01)  # the other threads may run
        count = len(running)
        running.pop()
        return count

    with pytest.raises(ZeroDivisionError):
        turns.run(lambda: 1 / 0)
    async with asyncio.timeout(patient(5)):
        assert await asyncio.gather(*(asyncio.to_thread(turns.run, work) for _ in range(4))) == [1, 1, 1, 1]


async def test_a_call_that_hangs_loses_its_turn() -> None:
    turns = Turns(0.01)
    has_begun = threading.Event()
    may_end = threading.Event()

    def hang() -> bool:
        has_begun.set()
        return may_end.wait(patient(5))

    hanging = asyncio.create_task(asyncio.to_thread(turns.run, hang))
    await asyncio.to_thread(has_begun.wait)
    await asyncio.to_thread(turns.run, may_end.set)
    assert await hanging
