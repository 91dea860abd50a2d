"""A complete agent in a thread of the test process, with its settings, database, sockets and HTTP server."""

import asyncio
import contextlib
import threading
from collections.abc import Callable, Coroutine, Mapping
from pathlib import Path
from types import TracebackType
from typing import Any, TypeVar

from agent.api.server import LocalServer
from agent.base.settings.file import load_settings
from agent.base.settings.schema import Settings
from agent.main import open_agent
from agent.node import Node
from apply.multipathd.client import MultipathdClient
from apply.simulated.server import serve_simulated_host
from scripts.cluster.client import Answer, Client
from scripts.cluster.patience import patient
from scripts.cluster.ports import free_ports
from scripts.cluster.seed_database import seed_database
from store.document import Options
from store.health.cells import Cell
from store.replica.auth.members import Role

Result = TypeVar("Result")


def make_settings(directory: Path, **tables: Mapping[str, Any]) -> Settings:
    """Write a settings file for a node in `directory`, with free loopback ports, and load it. `tables` override the defaults."""
    mesh, join = free_ports(2)
    values: dict[str, dict[str, Any]] = {
        "node": {"name": "n1", "keys_dir": directory / "keys", "state_dir": directory / "state"},
        "gossip": {"listen": f"tcp://127.0.0.1:{mesh}", "join_listen": f"tcp://127.0.0.1:{join}"},
        "api": {"socket": directory / "api.sock"},
        "multipath": {
            "etc_dir": directory / "etc",
            "socket": directory / "multipathd.sock",
            "program": directory / "multipathd",
            "udev": "off",
            "storage_tools": "off",
            "poll_interval_ms": 200,
            "debounce_ms": 0,
        },
        "log": {"level": "error"},
    }
    for name, table in tables.items():
        values[name] = values.get(name, {}) | dict(table)
    lines = []
    for name, content in values.items():
        lines.append(f"[{name}]")
        lines += [f"{key} = {value if isinstance(value, int) else repr(str(value))}" for key, value in content.items()]
    directory.mkdir(parents=True, exist_ok=True)
    file = directory / "pathmesh.toml"
    file.write_text("\n".join(lines) + "\n")
    return load_settings(file)


class LiveNode:
    """A complete agent in its own thread. With `host`, it also runs the loops that manage multipathd.

    With `luns`, multipathd is simulated. Pass either the text of its LUN file, or the WWIDs of LUNs with one path each.
    """

    def __init__(self, settings: Settings, *, host: bool = False, luns: str | tuple[str, ...] = "") -> None:
        self.settings = settings
        self.node: Node
        self.server: LocalServer
        self._host = host or bool(luns)
        self._luns = settings.multipath.etc_dir.with_name("luns.toml") if luns else None
        if self._luns is not None:
            self._luns.write_text(luns if isinstance(luns, str) else "".join(map(_lun, luns, "abcdefgh")))
        self._loop: asyncio.AbstractEventLoop
        self._ready = threading.Event()
        self._stop: asyncio.Event
        self._error: BaseException | None = None
        self._thread = threading.Thread(target=self._run, name="live node")
        self.client = Client(settings.api.socket)

    def __enter__(self) -> "LiveNode":
        self._thread.start()
        assert self._ready.wait(patient(20)), "the node did not start"
        if self._error is not None:
            self._thread.join()
            raise self._error
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.client.close()
        self._loop.call_soon_threadsafe(self._stop.set)
        self._thread.join(patient(20))
        assert not self._thread.is_alive(), "the node did not stop"
        if self._error is not None and error is None:
            raise self._error

    def call(self, function: Callable[[], Result]) -> Result:
        """Call a function in the node's thread and return its result."""

        async def called() -> Result:
            return function()

        return self.run(called())

    def run(self, coroutine: Coroutine[Any, Any, Result]) -> Result:
        """Run a coroutine in the node's thread and return its result."""
        return asyncio.run_coroutine_threadsafe(coroutine, self._loop).result(patient(20))

    def ask(self, method: str, path: str, body: Any = None, headers: Mapping[str, str] | None = None) -> Answer:
        """Send a request to the node's API."""
        return self.client.ask(method, path, body, headers)

    def get(self, path: str) -> Any:
        """Send a GET request, assert that it succeeds, and return the JSON body."""
        answer = self.ask("GET", path)
        assert answer.status == 200, (path, answer)
        return answer.json

    def apply(self) -> dict[str, Any]:
        """Return the outcome of the last apply."""
        found: dict[str, Any] = self.get("/v1/apply")["apply"]
        return found

    def applied(self, *, allow_notes: bool = False) -> bool:
        """Return whether the current configuration is applied and, unless they are allowed, the outcome has no notes."""
        digest = self.call(lambda: self.node.view.config.apply_digest)  # just after a write, the outcome is still the previous one
        state = self.apply()
        return bool(state["state"] == "in-sync" and state["desired"] == state["applied"] == digest and (allow_notes or not state["notes"]))

    def digest(self, path: str = "/v1/config") -> str:
        """Return the current entity tag of a document."""
        return self.ask("GET", path).digest

    def write(self, method: str, path: str, body: Any = None, *, of: str = "/v1/config") -> Answer:
        """Send a write request that is conditional on the current entity tag of the document `of`."""
        return self.ask(method, path, body, {"if-match": self.digest(of)})

    def clear(self) -> None:
        """Empty the configuration and the overrides."""
        assert self.write("PUT", "/v1/config", {"sections": []}).status == 200
        assert self.write("DELETE", "/v1/overrides", of="/v1/overrides").status == 200

    def ask_host(self, command: str) -> str:
        """Send a command to the simulated multipathd and return its reply."""
        multipath = self.settings.multipath
        return self.run(MultipathdClient(multipath.socket, multipath.program).ask(command))

    def observe(self, *cells: Cell) -> None:
        """Replace the node's health report with these cells."""
        self.call(lambda: self.node.runner.observe(cells))

    def _run(self) -> None:
        try:
            asyncio.run(self._main())
        except BaseException as error:
            self._error = error
        finally:
            self._ready.set()

    async def _main(self) -> None:
        self._loop, self._stop = asyncio.get_running_loop(), asyncio.Event()
        multipath = self.settings.multipath
        async with contextlib.AsyncExitStack() as stack:
            if self._luns is not None:
                (multipath.etc_dir / "conf.d").mkdir(parents=True, exist_ok=True)
                up = asyncio.Event()
                simulated = asyncio.create_task(
                    serve_simulated_host(multipath.socket, multipath.etc_dir, self._luns, multipath.program, ready=up.set)
                )
                stack.push_async_callback(_cancel_and_wait, simulated)
                await up.wait()
            self.node, self.server, local_socket, self.page, keeper = await stack.enter_async_context(open_agent(self.settings))
            running = (self.node.runner.run(), keeper.run(), self.node.departure.run(), self.node.event_producer.run())
            loops = [asyncio.create_task(each) for each in running]
            if self._host:
                loops.append(asyncio.create_task(self.node.host.run()))
            for task in loops:
                stack.push_async_callback(_cancel_and_wait, task)
            serving = [asyncio.create_task(self.server.serve(sockets=[local_socket]))]
            if self.page is not None:
                serving.append(asyncio.create_task(self.page.run()))
            if not self._host:
                self.node.runner.observe([])  # stands in for the first poll
            self._ready.set()
            await self._stop.wait()
            self.server.finish()
            if self.page is not None:
                self.page.finish()
            await asyncio.gather(*serving)


def _lun(wwid: str, letter: str) -> str:
    """Return the entry of a single-path LUN for the LUN file of a simulated host."""
    head = f'[[lun]]\nwwid = "{wwid}"\nvendor = "LAB"\nproduct = "SANDISK1"\nrev = "4.0"\nsize_bytes = 67108864\n'
    return f'{head}[[lun.path]]\ndev = "sd{letter}"\n'


async def _cancel_and_wait(task: "asyncio.Task[None]") -> None:
    task.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await task


def plant(settings: Settings, *rounds: Mapping[str, Mapping[str, Options | None]]) -> None:
    """Write edits into the database of a stopped node. Each round maps node names to the changes that they write concurrently.

    Nodes that are not members yet are first added as admins.
    """

    async def write() -> None:
        async with seed_database(settings, 1_700_000_000.0) as planted:
            for name in dict.fromkeys(name for each in rounds for name in each if name != planted.birth.name):
                planted.join(name, Role.ADMIN)
            for each in rounds:
                planted.write(each)

    asyncio.run(write())
