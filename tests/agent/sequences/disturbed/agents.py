"""Complete agents in virtual time that can be restarted, killed and paused.

The other sequences use agents without a recorder of incidents, whose gossip has its own clock. A disturbance needs both for real.
"""

import asyncio
import contextlib
import shutil
import tempfile
from collections.abc import Callable, Iterator, Mapping
from contextvars import Context, ContextVar
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import Mock, patch

from agent import main
from agent.base.settings.schema import Settings
from agent.web.listeners import Listeners
from tests.agent.cluster.san.setups.nodes import VirtualNodes

OWNER: ContextVar[str] = ContextVar("owner", default="")
"""The agent that a callback of the shared event loop belongs to."""


class DisturbedNodes(VirtualNodes):
    """A virtual cluster whose agents start and stop as the daemon does. Each of `DISTURBANCES` lasts for one `with` block."""

    def __init__(self, directory: Path, count: int, settings: Mapping[str, Mapping[str, Any]]) -> None:
        super().__init__(directory, count, settings)
        self._stop_signals: dict[str, asyncio.Event] = {}
        self._paused = ""
        self._backlog: list[Callable[[], object]] = []

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        run_callback, open_agent = asyncio.Handle._run, main.open_agent

        def run_unless_paused(handle: asyncio.Handle) -> None:
            if not self._paused or handle._context.get(OWNER) != self._paused:
                run_callback(handle)
            elif not self._suspend_socket(handle):
                self._backlog.append(lambda: handle.cancelled() or run_callback(handle))

        @contextlib.asynccontextmanager
        async def open_and_attach(settings: Settings, listeners: Listeners) -> Any:
            async with open_agent(settings, listeners) as agent:
                self._attach(settings.node.name, agent.node)
                yield agent

        with (
            patch.object(asyncio.Handle, "_run", run_unless_paused),
            patch.multiple(main, open_agent=open_and_attach, gc=Mock()),  # the test process keeps its garbage collector
            super().running(),
        ):
            yield

    @contextlib.contextmanager
    def restart(self, node: str) -> Iterator[None]:
        """Stop the agent as SIGTERM does, and start it after the block."""
        self.stop(node, "agent")
        yield
        self.start(node, "agent")

    @contextlib.contextmanager
    def kill(self, node: str) -> Iterator[None]:
        """End the agent without a further message or write, and start it after the block."""
        state = self._settings[node].node.state_dir
        as_killed = shutil.copytree(state, state.with_name("killed"))
        self._nodes[node].runner._transport.close()
        self.stop(node, "agent")
        shutil.rmtree(state)
        as_killed.rename(state)
        yield
        self.start(node, "agent")

    @contextlib.contextmanager
    def pause(self, node: str) -> Iterator[None]:
        """Freeze the agent as SIGSTOP does. Its connections stay open, and its timers and messages wait."""
        self._paused = node
        try:
            yield
        finally:
            self._paused = ""
            for work in self._backlog:
                self._loop.call_soon(work)
            self._backlog = []

    def stop(self, node: str, process: str) -> None:
        if process == "agent":
            self._stop_signals[node].set()
            self._loop.run_until_complete(self._tasks.pop((node, process)))
        else:
            super().stop(node, process)

    async def _run_agent(self, settings: Settings) -> None:
        OWNER.set(settings.node.name)
        # The network schedules its steps from within an agent's callback, but must go on while that agent is paused.
        self._network.later = partial(self._loop.call_later, context=Context())
        stopping = self._stop_signals[settings.node.name] = asyncio.Event()
        with contextlib.closing(Listeners(settings.api)) as listeners:
            await main._serve(settings, listeners, stopping)

    def _suspend_socket(self, handle: asyncio.Handle) -> bool:
        """Stop watching the socket of this callback, if it has one. A socket that stays ready would stop the virtual clock."""
        selector = self._loop._selector
        for key in list(selector.get_map().values()):
            if any(callback is handle for callback in key.data):
                selector.unregister(key.fileobj)
                self._backlog.insert(0, partial(selector.register, key.fileobj, key.events, key.data))
                return True
        return False

    def _attach(self, name: str, node: Any) -> None:
        """Let the agent receive its messages in callbacks of its own."""
        self._nodes[name] = node
        transport, context = node.runner._transport, Context()
        context.run(OWNER.set, name)
        receive = transport.sink
        transport.sink = lambda event: self._loop.call_soon(receive, event, context=context)


DISTURBANCES = ("restart", "kill", "pause")


@contextlib.contextmanager
def disturbed_nodes(count: int, settings: Mapping[str, Mapping[str, Any]]) -> Iterator[DisturbedNodes]:
    """Yield a cluster that is not running yet. Its directory has a short name, because it contains sockets."""
    with tempfile.TemporaryDirectory(prefix="san-") as directory:
        yield DisturbedNodes(Path(directory), count, settings)
