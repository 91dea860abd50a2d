"""The wait for a condition in async tests. Other tests use `scripts.cluster.nodes.wait_for`."""

import asyncio
import time
from collections.abc import Callable

from scripts.cluster.patience import patient


async def until(what: str, holds: Callable[[], object], seconds: float = 10.0, every: float = 0.005) -> None:
    """Yield to the event loop until the condition is true. Raises TimeoutError after `seconds`, multiplied by the patience."""
    seconds = patient(seconds)
    end = time.monotonic() + seconds
    while not holds():
        if time.monotonic() >= end:
            raise TimeoutError(f"{what}: not within {seconds:g} s")
        await asyncio.sleep(every)
