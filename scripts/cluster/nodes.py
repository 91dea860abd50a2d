"""The demo's nodes, extended for tests with raw requests and network partitions."""

import contextlib
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, TypeVar

from agent.demo import nodes as demo
from agent.demo.nodes import START_SECONDS, NotReached
from agent.demo.nodes import wait_for as wait_at_most
from scripts.cluster.client import Answer, Client
from scripts.cluster.patience import patient
from scripts.cluster.ports import free_ports
from scripts.cluster.relay import Relays, process_of_connection

__all__ = ["PATHMESH", "START_SECONDS", "Cluster", "Node", "NotReached", "running", "together", "wait_at_most", "wait_for"]

PATHMESH = Path(sys.executable).with_name("pathmesh")
LAUNCHER_CLASS = demo.Launcher
"""The tests and a sample of the drills replace this with `ForkingLauncher`. Benchmarks measure an agent's start, so they must not."""
_PAUSE_FACTOR = 4
_MAX_PAUSE_SECONDS = 1.0
_Found = TypeVar("_Found")


def wait_for(what: str, look: Callable[[], _Found], seconds: float = 20.0, every: float = 0.05) -> _Found:
    """Poll `look` until it returns a truthy value, and return that value. Raises NotReached after `seconds`, multiplied by the patience.

    The pause after a look is `every`, or longer if the look was slow.
    Use `wait_at_most` in virtual time, for a wait that is timed, and for a wait that may run out in a test that passes.
    """

    def look_and_yield() -> _Found:
        started = time.monotonic()
        found = look()
        if not found:
            # A look costs the agent or the guest the same processor that the awaited work needs.
            time.sleep(max(0.0, min(_PAUSE_FACTOR * (time.monotonic() - started), _MAX_PAUSE_SECONDS) - every))
        return found

    return wait_at_most(what, look_and_yield, patient(seconds), every)


@dataclass
class Node(demo.Node):
    """A node with a persistent connection to its API."""

    launcher: demo.Launcher = field(default_factory=lambda: LAUNCHER_CLASS((str(PATHMESH),)), kw_only=True)
    _client: Client | None = None

    @property
    def client(self) -> Client:
        if self._client is None:
            self._client = Client(self.socket)
        return self._client

    def ask(self, method: str, path: str, body: Any = None, **headers: str) -> Answer:
        """Send a request to this node's API."""
        request_headers = {name.replace("_", "-"): value for name, value in headers.items()}
        try:
            return self.client.ask(method, path, body, request_headers)
        except OSError:
            self._disconnect()
            raise

    def get(self, path: str) -> Any:
        """Send a GET request and return its JSON body. Raises KeyError unless the status is 200."""
        answer = self.ask("GET", path)
        if answer.status != 200:
            raise KeyError(f"{path}: {answer.status} {answer.body[:300]!r}")
        return answer.json

    def start_agent(self, env: Mapping[str, str] | None = None, *, wait: bool = True, prefix: tuple[str, ...] = ()) -> None:
        self._disconnect()
        super().start_agent(env, wait=wait, prefix=prefix)

    def run(
        self, *arguments: str, check: bool = True, seconds: float = 60.0, stdin: str | None = None
    ) -> "subprocess.CompletedProcess[str]":
        return super().run(*arguments, check=check, seconds=patient(seconds), stdin=stdin)

    def wait_ready(self, seconds: float = START_SECONDS) -> None:
        super().wait_ready(patient(seconds))

    def stop(self, what: str = "agent", signal_number: int = signal.SIGTERM, seconds: float = 10.0) -> int | None:
        if what == "agent":
            self._disconnect()
        return super().stop(what, signal_number, patient(seconds))

    def ask_host(self, command: str) -> str:
        """Send a command to the simulated multipathd as its own client would, and return the reply."""
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(patient(10))
            connection.connect(str(self.host_socket))
            data = command.encode() + b"\0"
            connection.sendall(len(data).to_bytes(8, sys.byteorder) + data)
            reader = connection.makefile("rb")
            return reader.read(int.from_bytes(reader.read(8), sys.byteorder)).rstrip(b"\0").decode()

    def _disconnect(self) -> None:
        if self._client is not None:
            self._client.close()
        self._client = None


class Cluster(demo.Cluster):
    """The nodes of one cluster.

    `relayed` puts a relay in front of each node, so that the cluster can be partitioned. `web` enables each node's web page.
    """

    def __init__(
        self,
        directory: Path,
        count: int,
        *,
        relayed: bool = False,
        web: bool = False,
        settings: Mapping[str, Mapping[str, Any]] | None = None,
    ) -> None:
        ports = free_ports((4 if web else 3) * count)
        web_ports = ports[3 * count :]
        self.relays = Relays() if relayed else None
        self.nodes: list[Node] = []
        for index in range(count):
            listen, advertised, join = ports[3 * index : 3 * index + 3]
            if self.relays is not None:
                self.relays.start(advertised, listen)
            name = f"n{index + 1}"
            node = Node(name, directory / name, (listen, advertised if relayed else listen, join), settings or {})
            node.web_port = web_ports[index] if web else None
            node.directory.mkdir(parents=True, exist_ok=True)
            node.prepare()
            self.nodes.append(node)

    def wait_for(self, what: str, look: Callable[[], object], seconds: float = START_SECONDS) -> None:
        super().wait_for(what, look, patient(seconds))

    def partition(self, *sides: "list[Node]") -> None:
        """Partition the network so that only nodes on the same side can communicate."""
        assert self.relays is not None
        side_of_pid = {n.agent.pid: i for i, side in enumerate(sides) for n in side if n.agent is not None}
        side_of_port = {n.ports[1]: i for i, side in enumerate(sides) for n in side}
        pids = list(side_of_pid)

        def admits(source: int, listen: int) -> bool:
            pid = process_of_connection(source, listen, pids)
            return pid is not None and side_of_pid[pid] == side_of_port[listen]

        self.relays.set_filter(admits)

    def heal(self) -> None:
        """Remove the network partition."""
        assert self.relays is not None
        self.relays.set_filter(lambda _source, _listen: True)

    def stop(self) -> None:
        super().stop()
        if self.relays is not None:
            self.relays.stop()


def together(*nodes: Node) -> None:
    """Wait until the nodes are all connected to each other, have caught up, and agree on the membership."""

    def view(node: Node) -> tuple[tuple[str, ...], ...] | None:
        members = node.get("/v1/members")["members"]
        connected = {member["name"] for member in members if member["connected"] and member["liveness"] == "online"}
        if not (connected >= {peer.name for peer in nodes} and (len(nodes) == 1 or node.get("/readyz")["caught_up"])):
            return None
        return tuple((member["actor"], member["state"], member["role"]) for member in members)

    wait_for(
        "the nodes agree", lambda: len(views := {view(node) for node in nodes if node.alive()}) == 1 and None not in views, START_SECONDS
    )


@contextlib.contextmanager
def running(cluster: Cluster, *, hosts: bool = True) -> Iterator[Cluster]:
    """Start the cluster, and always stop it when the context exits."""
    try:
        cluster.start(hosts=hosts)
        yield cluster
    finally:
        cluster.stop()
