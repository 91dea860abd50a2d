"""Fixtures that run nodes inside the test process.

`MemoryNode` has a node's core components and does no I/O. `LiveNode` is a complete agent, with a database, sockets and an HTTP server,
that runs in its own thread.
"""

import asyncio
import contextlib
import threading
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from random import Random
from types import SimpleNamespace, TracebackType
from typing import Any, TypeVar

import pytest
from click.testing import CliRunner

from agent.api.server import LocalServer
from agent.base.settings.advertised import OwnAddress
from agent.base.settings.file import load_settings
from agent.base.settings.schema import GossipSettings, Settings
from agent.base.statedir.bootstrap import init_cluster
from agent.base.statedir.node_identity import NodeIdentity
from agent.cluster.events.alarms import Alarms
from agent.cluster.view.cluster_view import ClusterView
from agent.edits.writer import EditWriter
from agent.features.membership.members import MemberAdmin
from agent.features.membership.removal import MemberRemoval
from agent.main import open_agent
from agent.node import Node
from agent.reports.status import _document, lun_json
from apply.multipathd.client import MultipathdClient
from apply.simulated.server import serve_simulated_host
from gossip.engine import Engine
from gossip.events import Connect, Publish, Tick
from gossip.join.tokens import TokenStore
from gossip.runner import Runner, boottime_ms
from gossip.state import EngineIdentity
from gossip.wire.transport import TransportEvent
from scripts.cluster.client import Answer, Client
from scripts.cluster.ports import free_ports
from scripts.cluster.seed_database import seed_database
from scripts.memory_records import MemoryRecords
from scripts.simulation.memory_transport import MemoryNetwork, MemoryTransport
from store.document import Options
from store.errors import UnavailableError
from store.health.cells import MULTIPATH_MAP, Cell
from store.replica.auth.members import Role
from store.replica.clocks import Dot
from store.replica.edits import SignedEdit
from tests.agent.pasting import check_steps
from tests.agent.problems_of import problems_of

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


# -- in-memory nodes ---------------------------------------------------------------------------------------------------


class MemoryLog:
    """An in-memory edit log. Set `broken` to an error message to fail writes, or clear `gate` to block them."""

    def __init__(self) -> None:
        self.edits: list[SignedEdit] = []
        self.broken = ""
        self.gate = asyncio.Event()
        self.gate.set()

    async def commit_edits(self, batch: Iterable[SignedEdit]) -> int:
        await self.gate.wait()
        if self.broken:
            raise UnavailableError(self.broken, code="disk-full")
        self.edits += batch
        return time.monotonic_ns()

    async def install_checkpoint(self, base: bytes, gone: Iterable[Dot], log: Iterable[bytes] | None = None) -> None:
        await self.gate.wait()
        if self.broken:
            raise UnavailableError(self.broken, code="disk-full")

    async def set_epoch(self, epoch: int) -> None:
        await self.gate.wait()


@dataclass
class MemoryNode:
    """The core components of one node, without any I/O."""

    name: str
    engine: Engine
    runner: Runner
    log: MemoryLog
    view: ClusterView
    writer: EditWriter
    members: MemberAdmin
    alarms: Alarms
    published: list[Publish] = field(default_factory=list)

    @property
    def key(self) -> str:
        """Return the node's public key, which is its address on the network."""
        return self.engine.replica.registry.by_name[self.name].curve_key

    @property
    def endings(self) -> MemberRemoval:
        return MemberRemoval(self.engine, self.writer)

    def shown(self, **parts: Any) -> Any:
        """Return a stand-in for `Node` that reports can read. `parts` add or replace attributes."""
        rest = {
            "identity": SimpleNamespace(name=self.name, cluster_name="san"),
            "logins": SimpleNamespace(server_error=""),
            "key_rotation": SimpleNamespace(awaits_signature=False),
            "port_errors": {},
            "own_address": self.members._address,
        }
        node = SimpleNamespace(**vars(self) | rest | parts)
        node.problems = problems_of(node)
        return node

    def status(self, **parts: Any) -> dict[str, Any]:
        """Build the status document synchronously, bypassing the cache of encoded rows."""
        node = self.shown(**parts)
        luns = [lun_json(node, row) for row in node.view.matrix.rows(MULTIPATH_MAP).values()]
        return _document(node, [{name: value for name, value in lun.items() if name != "affects"} for lun in luns])

    def tick(self) -> None:
        """Run the engine's timers."""
        self.runner.dispatch(Tick())


async def until(what: str, holds: Callable[[], object], seconds: float = 10.0) -> None:
    """Yield to the event loop until the condition is true. Fail after `seconds`."""
    end = time.monotonic() + seconds
    while not holds():
        assert time.monotonic() < end, f"{what}: not within {seconds:g} s"
        await asyncio.sleep(0.005)


@dataclass
class MemoryCluster:
    """Nodes in one process, connected by a network that can be partitioned. All are admins by default."""

    network: MemoryNetwork
    nodes: dict[str, MemoryNode]

    def __getitem__(self, name: str) -> MemoryNode:
        return self.nodes[name]

    async def converged(self) -> None:
        """Wait until all nodes have the same configuration."""

        def same() -> bool:
            for node in self.nodes.values():
                node.tick()
            return len({tuple(sorted(n.engine.replica.registers.clock.items())) for n in self.nodes.values()}) == 1

        await until("the same configuration everywhere", same)


@pytest.fixture
async def memory_cluster(scribe: Any) -> AsyncIterator[Callable[..., MemoryCluster]]:
    """Yield a factory of in-memory clusters. `roles` lists the nodes that are not admins.

    The nodes are stopped after the test. Otherwise, an edit that is still in flight could start a commit while the event loop closes,
    and the warning about that task would fail whichever test runs during the next garbage collection.
    """
    started: list[MemoryNode] = []

    def make(*names: str, roles: Mapping[str, Role] | None = None) -> MemoryCluster:
        network = MemoryNetwork(later=asyncio.get_running_loop().call_later)
        log = [scribe.founding(names[0])]
        for name in names[1:]:
            member = scribe.member(name, (roles or {}).get(name, Role.ADMIN))
            log.append(scribe.registration(names[0], member, {scribe.actor(names[0]): len(log)}))
        nodes = {name: _memory_node(scribe, network, name, log) for name in names}
        started.extend(nodes.values())
        return MemoryCluster(network, nodes)

    yield make
    for node in started:
        node.log.gate.set()  # a test that failed may have left it closed
        await node.runner.stop()


def _memory_node(scribe: Any, network: MemoryNetwork, name: str, log: list[SignedEdit]) -> MemoryNode:
    identity = EngineIdentity(name, scribe.actor(name), 1, name.encode().ljust(16, b"."), partial(scribe.sign, name), scribe.verify)
    engine = Engine(identity, scribe.replica(*log), {}, Random(name), boottime_ms())
    memory_log, view, alarms, published = MemoryLog(), ClusterView(engine), Alarms(), []

    def publish(change: Publish) -> None:
        published.append(change)
        view.on_change(change)

    def received(event: TransportEvent) -> None:
        runner.dispatch(event)

    member = engine.replica.registry.by_name[name]
    transport = MemoryTransport(network, member.curve_key, member.endpoint, engine.allowed, received)
    runner = Runner(engine, transport, memory_log, published=publish, alarmed=alarms.raise_alarm)
    writer = EditWriter(engine, runner, view)
    birth = NodeIdentity(name, identity.actor, scribe.cluster, "test")
    address = OwnAddress(GossipSettings(advertise=member.endpoint, join_listen="tcp://127.0.0.1:7947"))
    members = MemberAdmin(engine, writer, view, TokenStore(MemoryRecords()), birth, address)
    members.join_key = member.curve_key
    for effect in engine.start(boottime_ms()):
        if isinstance(effect, Connect):
            transport.add_peer(effect.key, effect.endpoint)
    return MemoryNode(name, engine, runner, memory_log, view, writer, members, alarms, published)


# -- live nodes --------------------------------------------------------------------------------------------------------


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
        assert self._ready.wait(20), "the node did not start"
        if self._error is not None:
            self._thread.join()
            raise self._error
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.client.close()
        self._loop.call_soon_threadsafe(self._stop.set)
        self._thread.join(20)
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
        return asyncio.run_coroutine_threadsafe(coroutine, self._loop).result(20)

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


@pytest.fixture(scope="module")
def lone(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LiveNode]:
    """Yield a single-node cluster without host loops. A module's tests share it and must leave its configuration empty."""
    settings = make_settings(tmp_path_factory.mktemp("lone"))
    init_cluster(settings, "n1", "san")
    with LiveNode(settings) as node:
        yield node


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


@pytest.fixture(scope="session")
def settings_in() -> Callable[..., Settings]:
    """Return `make_settings`."""
    return make_settings


@pytest.fixture(scope="session")
def live_node() -> type[LiveNode]:
    return LiveNode


@pytest.fixture(scope="session")
def plant_edits() -> Callable[..., None]:
    """Return `plant`."""
    return plant


@pytest.fixture(scope="session")
def eventually() -> Callable[..., Any]:
    """Return `until`, for use in async tests."""
    return until


class Hanging:
    """A lookup function that blocks until `go` is set. `asked` records the requested keys."""

    def __init__(self) -> None:
        self.asked: list[Any] = []
        self.go = threading.Event()

    def __call__(self, key: Any) -> Any:
        self.asked.append(key)
        assert self.go.wait(60)
        return 7


@pytest.fixture
def hanging() -> Iterator[Hanging]:
    lookup = Hanging()
    yield lookup
    lookup.go.set()


@pytest.fixture(scope="session")
def unavailable() -> Callable[..., Any]:
    """Return a helper that awaits a call, asserts that it fails with `names-unavailable`, and returns the error."""

    async def refused(asking: Awaitable[Any]) -> UnavailableError:
        with pytest.raises(UnavailableError) as caught:
            await asking
        assert caught.value.code == "names-unavailable" and caught.value.hint and "\n" not in caught.value.message
        return caught.value

    return refused


@pytest.fixture
def central_european_time() -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3")
        time.tzset()
        yield
    time.tzset()


@pytest.fixture
def checked_steps(monkeypatch: pytest.MonkeyPatch) -> None:
    """Check the steps that each `pathmesh` command of the test prints, if it runs in this process."""
    invoke = CliRunner.invoke

    def invoke_and_check(runner: CliRunner, program: Any, arguments: Sequence[str], *args: Any, **kwargs: Any) -> Any:
        result = invoke(runner, program, arguments, *args, **kwargs)
        for output in (result.stdout_bytes, result.stderr_bytes or b""):
            check_steps(arguments, output.decode(errors="replace"))
        return result

    monkeypatch.setattr(CliRunner, "invoke", invoke_and_check)
