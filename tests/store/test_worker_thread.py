"""The store's thread."""

import threading

import pytest

from store.worker_thread import WorkerThread


@pytest.mark.anyio
async def test_calls_run_in_order_beside_the_loop_but_for_cancelled_ones():
    worker, gate, ran = WorkerThread(), threading.Event(), []
    waits, fails = worker.run(gate.wait, 20), worker.run(int, "x")
    calls = [worker.run(ran.append, number) for number in range(3)]
    calls[1].cancel()
    worker.shutdown()
    gate.set()
    await calls[2]
    assert await waits and isinstance(fails.exception(), ValueError) and ran == [0, 2]
    with pytest.raises(RuntimeError):
        worker.run(int)
