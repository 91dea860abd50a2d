"""Writing down in the background, and once more at the end."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from contextlib import asynccontextmanager, suppress


@asynccontextmanager
async def saving(forever: Coroutine[None, None, None], last: Callable[[], Awaitable[None]], *, name: str) -> AsyncIterator[None]:
    """`forever` runs beside the block, as the task `name`. `last` is called only when that task has ended."""
    writing = asyncio.create_task(forever, name=name)
    try:
        yield
    finally:
        writing.cancel()
        with suppress(asyncio.CancelledError):
            await writing
        await last()
