"""A dedicated thread for blocking calls.

An executor would do the same job, but its chained futures and their locks cost half as much CPU time as committing an edit.
"""

import asyncio
import threading
from collections.abc import Callable
from queue import SimpleQueue
from typing import Any, TypeVar

_Result = TypeVar("_Result")
_Call = tuple[asyncio.Future[Any], Callable[..., Any], tuple[Any, ...]]


class WorkerThread:
    """Runs calls in order on one thread. A call that is cancelled before it starts is skipped."""

    def __init__(self, name: str = "store") -> None:
        self._calls: SimpleQueue[_Call | None] = SimpleQueue()
        self._is_shut_down = False
        threading.Thread(target=self._work, name=name, daemon=True).start()

    def run(self, function: Callable[..., _Result], *arguments: Any) -> asyncio.Future[_Result]:
        """Queue a call and return a future for its result. Raises RuntimeError after `shutdown`."""
        if self._is_shut_down:
            raise RuntimeError("the store is closed")
        future: asyncio.Future[_Result] = asyncio.get_running_loop().create_future()
        self._calls.put((future, function, arguments))
        return future

    def shutdown(self) -> None:
        """Stop the thread once the queued calls have finished."""
        self._is_shut_down = True
        self._calls.put(None)

    def _work(self) -> None:
        while call := self._calls.get():
            _execute(*call)
            del call  # release the result, which may be the whole edit log


def _execute(future: asyncio.Future[Any], function: Callable[..., Any], arguments: tuple[Any, ...]) -> None:
    if future.cancelled():
        return
    result, failure = None, None
    try:
        result = function(*arguments)
    except BaseException as error:
        failure = error
    try:
        future.get_loop().call_soon_threadsafe(_resolve_future, future, result, failure)
    except RuntimeError:  # the loop is closed, so no caller is waiting
        return


def _resolve_future(future: asyncio.Future[Any], result: Any, failure: BaseException | None) -> None:
    if future.cancelled():
        return
    if failure is None:
        future.set_result(result)
    else:
        future.set_exception(failure)
