"""Running blocking or CPU-heavy work in threads. No other module of the agent starts a thread, but `pathmesh demo` has its own pool.

- `run_in_thread` is the usual case. It uses the event loop's shared pool, which fills with hanging readers if the host's disk hangs.
- `run_scan` is for the audit's readers of all devices, which take turns in that pool.
- `run_in_own_thread` is for the work of health and alerts, which must not wait for that pool.
- `run_query` is for building an answer from memory, for the same reason.
- `run_uninterrupted` is for writes that must not continue after their caller was cancelled.
- `run_in_worker` is for CPU-heavy request work.
- `WorkerThread` is for a resource that needs its calls in order, on one thread.
- `start_daemon` and `DaemonExecutor` are for calls that may hang, such as DNS lookups and sysfs reads. Python waits for the threads
  of a `ThreadPoolExecutor` before it exits, but not for these.
"""

import asyncio
import atexit
import contextlib
import threading
import weakref
from collections.abc import Callable
from concurrent.futures import Executor, Future
from functools import partial
from queue import SimpleQueue
from time import monotonic
from typing import Any, Concatenate, ParamSpec, TypeVar

_Params = ParamSpec("_Params")
_Result = TypeVar("_Result")

MAX_INLINE_TEXT_CHARS = 32 * 1024
"""The longest text, in characters, that is parsed on the event loop. Parsing it blocks the loop for about 10 ms."""
SCAN_TURN_SECONDS = 0.5
"""How long a scan that hangs, or is slow, delays the next one."""

run_in_thread = asyncio.to_thread
"""Run a function in the event loop's shared pool. If the caller is cancelled, a call that has started still runs to its end."""


class Turns:
    """A lock that expires after `seconds`, so that a call which hangs stops no other."""

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self._ended = threading.Condition()
        self._expires_at = 0.0

    def run(self, work: Callable[[], _Result]) -> _Result:
        """Wait for the current turn to end or expire, and call `work`."""
        with self._ended:
            while (left := self._expires_at - monotonic()) > 0:
                self._ended.wait(left)
            own_expiry = self._expires_at = monotonic() + self._seconds
        try:
            return work()
        finally:
            with self._ended:
                if self._expires_at == own_expiry:
                    self._expires_at = 0.0
                    self._ended.notify()


_scan_turns = Turns(SCAN_TURN_SECONDS)


async def run_scan(work: Callable[_Params, _Result], *args: _Params.args, **kwargs: _Params.kwargs) -> _Result:
    """Like `run_in_thread`, for work that reads thousands of small files. Such calls take turns.

    Threads pass the interpreter's lock to each other at every system call, which takes longer than the calls themselves.
    """
    return await run_in_thread(_scan_turns.run, partial(work, *args, **kwargs))


async def run_uninterrupted(work: Callable[_Params, _Result], *args: _Params.args, **kwargs: _Params.kwargs) -> _Result:
    """Run `work` in a thread. A cancellation is deferred until it is done, so that nothing is written after the caller has exited."""
    future = asyncio.get_running_loop().run_in_executor(None, partial(work, *args, **kwargs))
    cancelled: asyncio.CancelledError | None = None
    while not future.done():
        try:
            await asyncio.wait([future])
        except asyncio.CancelledError as error:
            cancelled = error
    if cancelled is not None:
        future.exception()  # retrieve any exception, or the loop would log it as never retrieved
        raise cancelled
    return future.result()


def start_daemon(name: str, work: Callable[..., _Result], *args: Any) -> Future[_Result]:
    """Run `work` in a new daemon thread. The future cannot be cancelled. Raises RuntimeError if no thread can be started."""
    future: Future[_Result] = Future()
    future.set_running_or_notify_cancel()
    threading.Thread(target=_complete, args=(future, partial(work, *args)), name=name, daemon=True).start()
    return future


def _complete(future: Future[_Result], work: Callable[[], _Result]) -> None:
    try:
        future.set_result(work())
    except BaseException as error:
        future.set_exception(error)


class DaemonExecutor(Executor):
    """An executor with a fixed number of daemon threads, which start with the first call. `shutdown` never waits for them."""

    def __init__(self, threads: int, name: str) -> None:
        self._calls: SimpleQueue[tuple[Future[Any], Callable[[], Any]] | None] = SimpleQueue()
        self._unstarted = [threading.Thread(target=self._serve, name=name, daemon=True) for _ in range(threads)]
        self._is_shut_down = False

    def submit(self, work: Callable[_Params, _Result], /, *args: _Params.args, **kwargs: _Params.kwargs) -> Future[_Result]:
        if self._is_shut_down:
            raise RuntimeError("cannot schedule new futures after shutdown")
        while self._unstarted:
            self._unstarted[-1].start()
            self._unstarted.pop()
        future: Future[_Result] = Future()
        self._calls.put((future, partial(work, *args, **kwargs)))
        return future

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        self._is_shut_down = True
        self._calls.put(None)

    def _serve(self) -> None:
        while call := self._calls.get():
            if call[0].set_running_or_notify_cancel():
                _complete(*call)
            del call  # release the result while the thread is idle
        self._calls.put(None)  # stop the next thread


class _ThreadPerCall(Executor):
    def submit(self, work: Callable[_Params, _Result], /, *args: _Params.args, **kwargs: _Params.kwargs) -> Future[_Result]:
        return start_daemon("call", partial(work, *args, **kwargs))


def run_in_own_thread(work: Callable[_Params, _Result], *args: _Params.args, **kwargs: _Params.kwargs) -> asyncio.Future[_Result]:
    """Run `work` in a new daemon thread. The caller must bound its calls in progress. Raises RuntimeError if no thread can be started."""
    return asyncio.get_running_loop().run_in_executor(_ThreadPerCall(), partial(work, *args, **kwargs))


_query_threads = DaemonExecutor(2, "queries")


async def run_query(work: Callable[_Params, _Result], *args: _Params.args, **kwargs: _Params.kwargs) -> _Result:
    """Build the answer to a query in a thread. `work` must not touch any file, because all clients share two threads."""
    return await asyncio.get_running_loop().run_in_executor(_query_threads, partial(work, *args, **kwargs))


_Calls = SimpleQueue[tuple[asyncio.Future[Any], Callable[[], Any]] | None]
"""The queue of a `WorkerThread`. None stops the thread."""

_joined_at_exit: weakref.WeakKeyDictionary[threading.Thread, _Calls] = weakref.WeakKeyDictionary()


class WorkerThread:
    """One thread that runs calls in order. A call that is cancelled before it starts is skipped.

    The thread starts with the first call, and the process waits for the queued calls before it exits.

    Results go directly to the event loop's future. An executor would add a second future with its own lock, which costs about
    0.2 ms per edit on every node.
    """

    def __init__(self, name: str, *, may_hang: bool = False) -> None:
        """With `may_hang`, the process can exit while a call is still running."""
        self._calls: _Calls = SimpleQueue()
        # Python would wait for an ordinary thread before `_join_workers` could tell it to stop.
        self._thread = threading.Thread(target=_serve_calls, args=(self._calls,), name=name, daemon=True)
        self._starting = threading.Lock()
        self._stop = weakref.finalize(self, self._calls.put, None)
        if not may_hang:
            _joined_at_exit[self._thread] = self._calls

    def run(self, work: Callable[_Params, _Result], *args: _Params.args, **kwargs: _Params.kwargs) -> asyncio.Future[_Result]:
        """Queue a call immediately and return a future for its result. Raises RuntimeError after `shutdown`."""
        if not self._stop.alive:
            raise RuntimeError("cannot schedule new calls after shutdown")
        future: asyncio.Future[_Result] = asyncio.get_running_loop().create_future()
        with self._starting:
            if self._thread.ident is None:
                self._thread.start()
        self._calls.put((future, partial(work, *args, **kwargs)))
        return future

    def shutdown(self, *, wait: bool = False) -> None:
        """Stop the thread once the queued calls have finished. `wait` has no effect on a thread that may hang."""
        self._stop()
        if wait and self._thread in _joined_at_exit and self._thread.is_alive():
            self._thread.join()


@atexit.register
def _join_workers() -> None:
    for thread, calls in list(_joined_at_exit.items()):
        if thread.is_alive():
            calls.put(None)
            thread.join()


def _serve_calls(calls: _Calls) -> None:
    while call := calls.get():
        _run_call(*call)
        del call  # release the result while the thread is idle


def _run_call(future: asyncio.Future[_Result], work: Callable[[], _Result]) -> None:
    if future.cancelled():
        return
    try:
        result = work()
    except BaseException as error:
        _deliver(future, partial(future.set_exception, error))
    else:
        _deliver(future, partial(future.set_result, result))


def _deliver(future: asyncio.Future[Any], resolve: Callable[[], None]) -> None:
    """Call `resolve` on the future's event loop, unless the future has been cancelled by then."""

    def resolve_unless_cancelled() -> None:
        if not future.cancelled():
            resolve()

    with contextlib.suppress(RuntimeError):  # the loop is closed, so no caller is waiting
        future.get_loop().call_soon_threadsafe(resolve_unless_cancelled)


_request_worker = WorkerThread("requests")


async def run_in_worker(work: Callable[_Params, _Result], *args: _Params.args, **kwargs: _Params.kwargs) -> _Result:
    """Run CPU-heavy request work, such as validating thousands of LUNs. `work` must not use data that can change while it runs.

    Python runs only one thread at a time, and each additional busy thread would increase the event loop's latency. All such work
    therefore shares one thread, regardless of the number of clients.
    """
    return await _request_worker.run(work, *args, **kwargs)


async def parse_in_worker(
    parse: Callable[Concatenate[str, _Params], _Result], text: str, *args: _Params.args, **kwargs: _Params.kwargs
) -> _Result:
    """Parse a text with `run_in_worker`. A short text is parsed inline, so that it does not queue behind long jobs."""
    return parse(text, *args, **kwargs) if len(text) <= MAX_INLINE_TEXT_CHARS else await run_in_worker(parse, text, *args, **kwargs)
