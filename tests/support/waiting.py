"""The wait for a condition in async tests. Other tests use `scripts.cluster.nodes.wait_for`."""

import asyncio
import time
from collections.abc import Callable


async def until(what: str, holds: Callable[[], object], seconds: float = 10.0) -> None:
    """Yield to the event loop until the condition is true. Fail after `seconds`."""
    end = time.monotonic() + seconds
    while not holds():
        assert time.monotonic() < end, f"{what}: not within {seconds:g} s"
        await asyncio.sleep(0.005)
