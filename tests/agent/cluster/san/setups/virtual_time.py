"""An event loop whose clock jumps to the next timer whenever it is idle, so that a minute of an agent's life takes milliseconds."""

import asyncio
import contextlib
import selectors
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from types import FunctionType, ModuleType
from typing import Any
from unittest.mock import patch

from apply.host.run_command import HostProgramRunner, ProgramOutput
from store.database.reader import DatabaseReader
from store.threads import WorkerThread, start_daemon
from tests.agent.cluster.san.setups.shortcuts import shortcuts

_active: list["_JumpingSelector"] = []
_SHORTEST_DELAY = 1e-8
"""asyncio runs a timer that is due within a nanosecond without waiting, so loops that sleep for a rounding error would stop the clock."""


class _JumpingSelector(selectors.DefaultSelector):
    now = 100_000.0

    def select(self, timeout: float | None = None) -> Any:
        if timeout is None:
            return super().select()
        ready = super().select(0)
        if not ready:
            self.now += timeout
        return ready


def _run_inline(_worker: object, work: Callable[..., Any], *args: Any, **kwargs: Any) -> asyncio.Future[Any]:
    """Run a thread's work immediately. Time would race ahead of a real thread."""
    future = asyncio.get_running_loop().create_future()
    try:
        future.set_result(work(*args, **kwargs))
    except Exception as error:
        future.set_exception(error)
    return future


async def _run_program_inline(runner: HostProgramRunner, argv: tuple[str, ...], stdin: Any, *_: object) -> ProgramOutput:
    """Run a program to its end. On a busy machine, its timeout would otherwise expire before it has started."""
    result = subprocess.run(
        [runner._resolve(argv[0]), *argv[1:]], stdin=stdin or subprocess.DEVNULL, capture_output=True, text=True, check=False
    )
    return ProgramOutput(result.returncode, result.stdout, result.stderr)


_execute_query = DatabaseReader._execute


async def _run_query_inline(reader: DatabaseReader, query: Any) -> list[Any]:
    """Run a query to its end on another loop. aiosqlite has its own thread, and a client's timeout would race ahead of it."""
    return start_daemon("query", asyncio.run, _execute_query(reader, query)).result()


class _Loop(asyncio.SelectorEventLoop):
    run_in_executor = staticmethod(_run_inline)

    def call_later(self, delay: float, *arguments: Any, **options: Any) -> asyncio.TimerHandle:
        return super().call_later(max(delay, _SHORTEST_DELAY) if delay > 0 else delay, *arguments, **options)


def _clock(real: Callable[..., float], virtual: Callable[[float], float]) -> Callable[..., float]:
    """Return a clock that is virtual only while a loop is active, because modules that are imported meanwhile keep a reference."""
    return lambda *arguments: virtual(_active[0].now) if _active else real(*arguments)


_CLOCKS = {
    time.monotonic: _clock(time.monotonic, float),
    # Loops pause for a multiple of their last run's duration, which must not depend on the speed of this machine.
    time.perf_counter: _clock(time.perf_counter, float),
    time.thread_time: _clock(time.thread_time, lambda _: 0.0),
    time.time: _clock(time.time, lambda now: 1_800_000_000 + now),
    time.clock_gettime_ns: _clock(time.clock_gettime_ns, lambda now: int(now * 1e9)),
    time.sleep: _clock(time.sleep, float),  # returns immediately
}


def _constructors_with_clocks(module: ModuleType) -> list[FunctionType]:
    """Return the module's constructors that have a real clock as a default argument."""
    clocks, constructors = set(map(id, _CLOCKS)), []
    for value in vars(module).values():
        is_own_class = isinstance(value, type) and value.__module__ == module.__name__
        if not is_own_class or not isinstance(constructor := value.__init__, FunctionType):
            continue
        defaults = (*(constructor.__defaults__ or ()), *(constructor.__kwdefaults__ or {}).values())
        if not clocks.isdisjoint(map(id, defaults)):
            constructors.append(constructor)
    return constructors


def _product_modules() -> list[ModuleType]:
    return [module for name, module in list(sys.modules.items()) if name.startswith(("agent.", "apply."))]


_SCANNED = {module: _constructors_with_clocks(module) for module in _product_modules()}
"""Saves each loop 20 ms. Modules that are imported later are not added, because a test may have patched their classes by then."""


def _constructors() -> Iterator[FunctionType]:
    for module in _product_modules():
        yield from _SCANNED[module] if module in _SCANNED else _constructors_with_clocks(module)


def _replaced(default: Any) -> Any:
    return next((virtual for real, virtual in _CLOCKS.items() if default is real), default)


@contextlib.contextmanager
def virtual_loop() -> Iterator[asyncio.AbstractEventLoop]:
    """Yield the loop. The clocks of the process follow it, including those that constructors have as default arguments."""
    with contextlib.ExitStack() as stack:
        for function in _constructors():
            stack.callback(setattr, function, "__defaults__", function.__defaults__)
            stack.callback(setattr, function, "__kwdefaults__", function.__kwdefaults__)
            function.__defaults__ = tuple(map(_replaced, function.__defaults__ or ()))
            function.__kwdefaults__ = {name: _replaced(value) for name, value in (function.__kwdefaults__ or {}).items()}
        stack.enter_context(patch.multiple(time, **{real.__name__: virtual for real, virtual in _CLOCKS.items()}))
        stack.enter_context(patch.object(WorkerThread, "run", _run_inline))
        stack.enter_context(patch.object(HostProgramRunner, "_run", _run_program_inline))
        stack.enter_context(patch.object(DatabaseReader, "_execute", _run_query_inline))
        stack.enter_context(patch("agent.base.access.usernames.start_daemon", lambda _name, look_up, *arguments: look_up(*arguments)))
        stack.enter_context(patch("apply.host.confinement.runner.needs_launcher", return_value=False))
        stack.enter_context(shortcuts())
        _active.append(_JumpingSelector())
        stack.callback(_active.clear)
        yield stack.enter_context(asyncio.Runner(loop_factory=lambda: _Loop(_active[0]))).get_loop()
