"""A thread for blocking calls. An executor's chained futures and their locks cost half as much processor time as an edit's commit."""

import asyncio
import threading
from collections.abc import Callable
from queue import SimpleQueue
from typing import Any, TypeVar

_Result = TypeVar("_Result")
_Call = tuple[asyncio.Future[Any], Callable[..., Any], tuple[Any, ...]]


class Worker:
    """Runs calls one after the other. One that is cancelled before its turn is not run."""

    def __init__(self, name: str = "store") -> None:
        self._calls: SimpleQueue[_Call | None] = SimpleQueue()
        self._ended = False
        threading.Thread(target=self._work, name=name, daemon=True).start()

    def run(self, function: Callable[..., _Result], *arguments: Any) -> asyncio.Future[_Result]:
        """What the function returns or raises. RuntimeError after `end`."""
        if self._ended:
            raise RuntimeError("the store is closed")
        future: asyncio.Future[_Result] = asyncio.get_running_loop().create_future()
        self._calls.put((future, function, arguments))
        return future

    def end(self) -> None:
        """Let the thread end after the calls that wait."""
        self._ended = True
        self._calls.put(None)

    def _work(self) -> None:
        while call := self._calls.get():
            _carry_out(*call)
            del call  # its result may be the whole log


def _carry_out(future: asyncio.Future[Any], function: Callable[..., Any], arguments: tuple[Any, ...]) -> None:
    if future.cancelled():
        return
    result, failure = None, None
    try:
        result = function(*arguments)
    except BaseException as fault:
        failure = fault
    try:
        future.get_loop().call_soon_threadsafe(_settle, future, result, failure)
    except RuntimeError:  # the loop is closed: nobody waits
        return


def _settle(future: asyncio.Future[Any], result: Any, failure: BaseException | None) -> None:
    if future.cancelled():
        return
    if failure is None:
        future.set_result(result)
    else:
        future.set_exception(failure)
