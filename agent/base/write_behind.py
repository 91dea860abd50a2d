"""A context manager that runs a background writer and flushes once more on exit."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from contextlib import asynccontextmanager, suppress


@asynccontextmanager
async def write_behind(
    writer: Coroutine[None, None, None], final_flush: Callable[[], Awaitable[None]], *, name: str
) -> AsyncIterator[None]:
    """Run `writer` as the task `name` during the block. On exit, cancel and await that task, and then call `final_flush`."""
    task = asyncio.create_task(writer, name=name)
    try:
        yield
    finally:
        task.cancel()
        with suppress(asyncio.CancelledError):
            await task
        await final_flush()
