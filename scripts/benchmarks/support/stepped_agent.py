"""A wrapper that runs an agent whose polls, event comparisons and alert checks wait for the benchmark.

Usage: python stepped_agent.py SOCKET PATHMESH ARGUMENT …

It also runs the baseline's agent, whose modules have other names. It therefore imports only `agent.main` and `agent.cli`, reaches the
components through `Node`, and is started by its path.

Each connection to SOCKET carries one line of JSON with the name and the argument of a step. The reply follows when the step has ended.
"""

import asyncio
import contextlib
import json
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from functools import partial
from typing import Any
from unittest.mock import patch

import agent.main
from agent.cli import main


class SteppedDebouncer:
    """A replacement for the `Debouncer` of a loop. The loop's work is due once for each call of `run_once`."""

    def __init__(self) -> None:
        self._due = asyncio.Event()
        self._waiting = asyncio.Event()

    def trigger(self) -> None:
        """Ignore the trigger."""

    def pause(self, seconds: float) -> None:
        """Ignore the pause."""

    async def wait(self, idle_seconds: float | None = None) -> bool:
        self._waiting.set()
        await self._due.wait()
        self._due.clear()
        return True

    async def run_once(self) -> None:
        """Let the loop do its work, and return when it waits again."""
        await self._waiting.wait()
        self._waiting.clear()
        self._due.set()
        await self._waiting.wait()


class Steps:
    """The steps that the benchmark can request. Positions are the epoch and the sequence number of a node's health."""

    def __init__(self, node: Any) -> None:
        self._node = node
        self._streams = node.runner.engine.health.streams
        self._debouncers = (SteppedDebouncer(), SteppedDebouncer())
        node.event_producer._debouncer, node.alerts._debouncer = self._debouncers
        self._changed = asyncio.Event()
        node.dispatcher.immediate.append(lambda _: self._changed.set())

    async def poll(self, _: None) -> tuple[int, int]:
        """Poll the host, and return the position of this node's report."""
        state = self._node.host._state
        state.polled.clear()  # A new event would never wake the loops that still wait for the first poll.
        state.poll.set()
        await state.polled.wait()
        position: tuple[int, int] = self._streams[self._node.identity.name].head.content
        return position

    async def diagnose(self, positions: dict[str, list[int]]) -> None:
        """Wait for the reports at these positions. Then compare the rows for events and incidents, and check for alerts."""
        for name, position in positions.items():
            while self._streams[name].head.content < tuple(position):
                self._changed.clear()
                await self._changed.wait()
        self._node.dispatcher.flush()
        for debouncer in self._debouncers:
            await debouncer.run_once()

    async def stop_audit(self, _: None) -> int:
        """Stop the audit's readers, whose timers would make the number of readings vary. Return the number of tasks."""
        return sum(task.cancel() for task in asyncio.all_tasks() if task.get_name().startswith("audit-"))

    async def time_readers(self, _: None) -> dict[str, float]:
        """Run each reader of the host as for an admin's request, which uses no cache, and return its CPU time in milliseconds."""
        host = self._node.host
        readers: dict[str, Callable[[], Awaitable[object]]] = {"users of the maps": host._storage_loop.refresh_users}
        readers |= {loop.job.name: partial(loop.job.read, True) for loop in host._readers.runner._loops}
        readers["health poll"] = partial(self.poll, None)
        milliseconds = {}
        for name, read in readers.items():
            began = time.process_time()
            await read()
            milliseconds[name] = 1000 * (time.process_time() - began)
        return milliseconds

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer):
            step, argument = json.loads(await reader.readline())
            writer.write(json.dumps(await getattr(self, step)(argument)).encode())
            await writer.drain()


@contextlib.asynccontextmanager
async def _stepped(socket: str, open_agent: Callable[..., Any], *arguments: Any) -> AsyncIterator[Any]:
    async with open_agent(*arguments) as opened, await asyncio.start_unix_server(Steps(opened.node).serve, socket):
        yield opened


if __name__ == "__main__":
    step_socket, original = sys.argv[1], agent.main.open_agent
    del sys.argv[:2]
    with patch.object(agent.main, "open_agent", lambda *arguments: _stepped(step_socket, original, *arguments)):
        sys.exit(main())
