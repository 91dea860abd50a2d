"""A single worker thread for CPU-heavy request work, such as validating thousands of LUNs. Jobs run one at a time.

Python runs only one thread at a time. Each additional busy thread would increase the event loop's latency, so there is only one,
regardless of the number of clients.
"""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Concatenate, ParamSpec, TypeVar

Arguments = ParamSpec("Arguments")
Result = TypeVar("Result")

SHORT_TEXT = 32 * 1024
"""The longest text, in characters, that is parsed on the event loop. Parsing it blocks the loop for about 10 ms."""
_thread = ThreadPoolExecutor(1, thread_name_prefix="aside")


async def aside(work: Callable[Arguments, Result], *args: Arguments.args, **named: Arguments.kwargs) -> Result:
    """Run `work` in the worker thread and return its result. `work` must not use data that can change while it runs."""
    return await asyncio.get_running_loop().run_in_executor(_thread, lambda: work(*args, **named))


async def read_aside(
    read: Callable[Concatenate[str, Arguments], Result], text: str, *args: Arguments.args, **named: Arguments.kwargs
) -> Result:
    """Parse a text in the worker thread. A short text is parsed inline, so that it does not queue behind long jobs."""
    return read(text, *args, **named) if len(text) <= SHORT_TEXT else await aside(read, text, *args, **named)
