"""A single worker thread for CPU-heavy request work, such as validating thousands of LUNs. Jobs run one at a time.

Python runs only one thread at a time. Each additional busy thread would increase the event loop's latency, so there is only one,
regardless of the number of clients.
"""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Concatenate, ParamSpec, TypeVar

_Arguments = ParamSpec("_Arguments")
_Result = TypeVar("_Result")

MAX_INLINE_TEXT_CHARS = 32 * 1024
"""The longest text, in characters, that is parsed on the event loop. Parsing it blocks the loop for about 10 ms."""
_executor = ThreadPoolExecutor(1, thread_name_prefix="aside")


async def run_in_worker(work: Callable[_Arguments, _Result], *args: _Arguments.args, **kwargs: _Arguments.kwargs) -> _Result:
    """Run `work` in the worker thread and return its result. `work` must not use data that can change while it runs."""
    return await asyncio.get_running_loop().run_in_executor(_executor, lambda: work(*args, **kwargs))


async def parse_in_worker(
    parse: Callable[Concatenate[str, _Arguments], _Result], text: str, *args: _Arguments.args, **kwargs: _Arguments.kwargs
) -> _Result:
    """Parse a text in the worker thread. A short text is parsed inline, so that it does not queue behind long jobs."""
    return parse(text, *args, **kwargs) if len(text) <= MAX_INLINE_TEXT_CHARS else await run_in_worker(parse, text, *args, **kwargs)
