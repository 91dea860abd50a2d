"""Long work for users, such as checking thousands of LUNs: on a thread beside the event loop, one piece after the other.

Python runs one thread at a time. Each further one that computes would make the event loop wait longer for its turn, however many ask.
"""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Concatenate, ParamSpec, TypeVar

Arguments = ParamSpec("Arguments")
Result = TypeVar("Result")

SHORT_TEXT = 32 * 1024
"""Characters that are read on the event loop: it stands still for some 10 ms."""
_thread = ThreadPoolExecutor(1, thread_name_prefix="aside")


async def aside(work: Callable[Arguments, Result], *args: Arguments.args, **named: Arguments.kwargs) -> Result:
    """What `work` returns or raises. It must use nothing that changes meanwhile."""
    return await asyncio.get_running_loop().run_in_executor(_thread, lambda: work(*args, **named))


async def read_aside(
    read: Callable[Concatenate[str, Arguments], Result], text: str, *args: Arguments.args, **named: Arguments.kwargs
) -> Result:
    """The same for reading a text; a short one need not wait for others' long work."""
    return read(text, *args, **named) if len(text) <= SHORT_TEXT else await aside(read, text, *args, **named)
