"""Complete agents, their simulated hosts and the command line in one thread, in virtual time.

Only the clocks, the source of randomness and the network between the agents are replaced, so that each run takes the same course.
"""

import asyncio
import contextlib
import json
import subprocess
import tempfile
import time
from collections.abc import Coroutine, Iterator, Mapping
from pathlib import Path
from typing import Any
from unittest.mock import patch

from structlog.testing import capture_logs

from agent.base.settings.schema import Settings
from agent.base.statedir.bootstrap import init_cluster
from agent.base.statedir.node_identity import NodeIdentity, encode_node_identity
from agent.base.statedir.watermark import Watermark, write_watermark
from agent.cli.client import AgentClient, _DeadlineSocket
from agent.cli.root import root
from agent.main import open_agent
from apply.simulated.server import serve_simulated_host
from gossip.wire.failures import LinkReport
from gossip.wire.zeromq import TransportCounters
from scripts.cluster.seed_database import seed_database
from scripts.comparison.seeding import SeededRandomness
from scripts.simulation.memory_transport import MemoryNetwork, MemoryTransport
from store.database.sqlite import Database
from store.replica.auth.members import Role
from tests.agent.cluster.san.setups.virtual_time import virtual_loop
from tests.support.command_line import runner
from tests.support.nodes import make_settings

NODES = ("n1", "n2")
POLL_SECONDS = 10


class VirtualCluster:
    """The nodes n1, n2 and so on. Commands and requests go to n1 by default. Time passes only while a method of this class waits.

    `settings` has the tables that differ from the defaults, for all nodes. `roles` has the nodes that are not admins.
    """

    def __init__(
        self,
        directory: Path,
        count: int = len(NODES),
        settings: Mapping[str, Mapping[str, Any]] | None = None,
        *,
        roles: Mapping[str, Role] | None = None,
    ) -> None:
        self.directory = directory
        self._tables = dict(settings or {})
        self._roles = dict(roles or {})
        self.plain_node = ""
        """The node that publishes one cell per map, as older versions do, instead of the grouped format."""
        self._settings = {"n1": self._prepare("n1")}
        self._tasks: dict[tuple[str, str], asyncio.Task[None]] = {}
        self._loop: asyncio.AbstractEventLoop
        self._nodes: dict[str, Any] = {}
        self._network: MemoryNetwork
        self._mesh_keys: dict[str, str] = {}
        """The key of each agent's transport, by its endpoint."""
        self._failure_sinks: dict[str, Any] = {}
        self._randomness = SeededRandomness()
        with self._randomness.installed():
            init_cluster(self._settings["n1"], "n1", "san")
            for number in range(2, count + 1):
                asyncio.run(self._join(f"n{number}"))

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Run the hosts and the agents. The LUN files must exist."""
        with self._randomness.installed(), virtual_loop() as self._loop, capture_logs() as logs:
            network, receive = MemoryNetwork(later=self._loop.call_later), _DeadlineSocket.recv_into
            self._network = network

            def open_transport(keys: Any, listen: str, allowed: Any, sink: Any, on_failure: Any, **_: Any) -> MemoryTransport:
                self._mesh_keys[listen] = keys.mesh_public
                self._failure_sinks[listen] = on_failure
                transport = MemoryTransport(network, keys.mesh_public, listen, allowed, sink)
                transport.counters = TransportCounters()  # for the dump
                return transport

            def serve_and_receive(connection: _DeadlineSocket, *arguments: Any) -> int:
                self._loop.add_reader(connection, self._loop.stop)
                timeout = self._loop.call_at(connection.deadline, self._loop.stop)
                self._loop.run_forever()
                timeout.cancel()
                self._loop.remove_reader(connection)
                return receive(connection, *arguments)

            with (
                patch("agent.wiring.builder.ZeroMQTransport", open_transport),
                patch.object(_DeadlineSocket, "recv_into", serve_and_receive),
            ):
                try:
                    for name in self._settings:
                        self.start(name, "host")
                        self.start(name, "agent")
                    yield
                finally:
                    for name, process in reversed(list(self._tasks)):
                        self.stop(name, process)
        assert not [entry for entry in logs if entry.get("exc_info")], "an agent has logged an unexpected exception"

    def wait(self, seconds: float) -> None:
        """Let virtual time pass."""
        self._loop.run_until_complete(asyncio.sleep(seconds))

    def start(self, node: str, process: str) -> None:
        """Start a node's `agent` or `host`."""
        settings = self._settings[node]
        if process == "agent":
            self._start(node, process, self._run_agent(settings))
        else:
            host, luns = settings.multipath, self.directory / node / "luns.toml"
            self._start(node, process, serve_simulated_host(host.socket, host.etc_dir, luns, host.program))

    def stop(self, node: str, process: str) -> None:
        """Stop a node's `agent` or `host`. Raises the exception with which it has crashed, if any."""
        task = self._tasks.pop((node, process))
        task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            self._loop.run_until_complete(task)

    def poll(self) -> None:
        """Make the running agents poll their hosts, as a kernel event does."""
        for node in self._nodes.values():
            node.host._state.poll.set()

    def isolate(self, node: str | None) -> None:
        """Cut one node off from the others, or none."""
        self._network.heal_all()
        own = self._mesh_keys[self._settings[node].gossip.listen] if node else None
        for key in set(self._mesh_keys.values()) - {own} if own else ():
            self._network.cut(own, key)

    def report_failure(self, node: str, peer: str, failure: LinkReport) -> None:
        """Let a node's transport report why its connection to a peer has failed."""
        report = self._failure_sinks[self._settings[node].gossip.listen]
        report(self._mesh_keys[self._settings[peer].gossip.listen], failure)

    def get(self, path: str, *, on: str = "n1") -> Any:
        """Send a GET request and return its JSON body."""
        return json.loads(AgentClient(str(self._settings[on].api.socket), 60).request("GET", path).body)

    def run(self, *arguments: str, check: bool = True, stdin: str | None = None, on: str = "n1") -> "subprocess.CompletedProcess[str]":
        """Run a pathmesh command, as `scripts.cluster.nodes.Node.run` does."""
        result = runner().invoke(root, ["--socket", str(self._settings[on].api.socket), *arguments], stdin, catch_exceptions=False)
        assert not (check and result.exit_code), f"pathmesh {' '.join(arguments)}: {result.output}"
        return subprocess.CompletedProcess(arguments, result.exit_code, result.stdout, result.stderr)

    def _prepare(self, name: str, **gossip: str) -> Settings:
        directory = self.directory / name
        (directory / "etc" / "conf.d").mkdir(parents=True)
        multipath = {"poll_interval_ms": 1000 * POLL_SECONDS, **self._tables.get("multipath", {})}
        own = {"node": {"name": name}, "gossip": gossip, "proxmox": {"storage_cfg": directory / "pve" / "storage.cfg"}}
        return make_settings(directory, **self._tables | own | {"multipath": multipath})

    async def _join(self, name: str) -> None:
        """Give a node the state that `pathmesh join` leaves."""
        async with seed_database(self._settings["n1"], time.time()) as seeder:
            keys = seeder.join(name, self._roles.get(name, Role.ADMIN))
        registry = seeder.replica.registry
        settings = self._settings[name] = self._prepare(name, listen=registry.by_name[name].endpoint)
        identity = NodeIdentity(name, seeder.actor(name), seeder.birth.cluster_id, "san", tuple(registry.active))
        keys.save(settings.node.keys_dir)
        database = await Database.open(settings.node.state_dir)
        await database.put_meta({"node": encode_node_identity(identity)})
        await database.close()
        write_watermark(settings.node.state_dir, Watermark(identity, members=identity.bootstrap))

    def _start(self, node: str, process: str, work: Coroutine[Any, Any, None]) -> None:
        self._tasks[node, process] = self._loop.create_task(work)
        self.wait(0.5)

    async def _run_agent(self, settings: Settings) -> None:
        async with open_agent(settings) as agent:
            node = self._nodes[settings.node.name] = agent.node
            if settings.node.name == self.plain_node:
                node.host._poll_loop._last_report._writer.write = list
            serving = asyncio.create_task(agent.server.serve(sockets=[agent.local_socket]))
            try:
                async with asyncio.TaskGroup() as group:
                    for component in (node.runner, node.host, node.event_producer, node.alerts):
                        if component is not None:
                            group.create_task(component.run())
            finally:
                agent.server.finish()
                await serving


@contextlib.contextmanager
def virtual_cluster() -> Iterator[VirtualCluster]:
    """Yield a cluster that is not running yet. Its directory has a short name, because it contains sockets."""
    with tempfile.TemporaryDirectory(prefix="san-") as directory:
        yield VirtualCluster(Path(directory))
