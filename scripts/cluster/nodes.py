"""Test nodes as real processes: each has an agent, a simulated host, a directory and loopback ports."""

import contextlib
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, TypeVar

from scripts.cluster.client import Answer, Client
from scripts.cluster.ports import free_ports
from scripts.cluster.relay import Relays, process_of_port

PATHMESH = Path(sys.executable).with_name("pathmesh")
START_SECONDS = 120.0
"""The startup timeout. Starting many processes together on a busy machine can take this long."""
_Found = TypeVar("_Found")


class NotReached(AssertionError):
    """A condition did not become true before its timeout."""


def wait_for(what: str, look: Callable[[], _Found], seconds: float = 20.0, every: float = 0.05) -> _Found:
    """Poll `look` until it returns a truthy value, and return that value.

    Raises NotReached after `seconds`, with the last result or error in the message.
    """
    deadline = time.monotonic() + seconds
    while True:
        try:
            result = look()
            last_result: object = result
        except (OSError, KeyError, IndexError) as error:
            result, last_result = None, error  # type: ignore[assignment]
        if result:
            return result
        if time.monotonic() > deadline:
            raise NotReached(f"{what}: not within {seconds:g} s; last seen: {str(last_result)[:500]}")
        time.sleep(every)


@dataclass
class Node:
    """One node's directory and processes."""

    name: str
    directory: Path
    ports: tuple[int, int, int]
    """The mesh listening port, the advertised mesh port (a relay's, or the listening port), and the join port."""
    settings: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    agent: "subprocess.Popen[bytes] | None" = None
    host: "subprocess.Popen[bytes] | None" = None
    web_port: int | None = None
    _client: Client | None = None

    @property
    def socket(self) -> Path:
        return self.directory / "run" / "pathmesh.sock"

    @property
    def etc(self) -> Path:
        return self.directory / "etc"

    @property
    def luns(self) -> Path:
        return self.directory / "luns.toml"

    @property
    def storage_cfg(self) -> Path:
        """The path of this host's Proxmox VE storage configuration, which need not exist."""
        return self.directory / "pve" / "storage.cfg"

    @property
    def host_socket(self) -> Path:
        return self.directory / "multipathd.sock"

    @property
    def program(self) -> Path:
        return self.directory / "multipathd"

    @property
    def client(self) -> Client:
        if self._client is None:
            self._client = Client(self.socket)
        return self._client

    def prepare(self) -> None:
        """Write the settings file and create the directories."""
        (self.etc / "conf.d").mkdir(parents=True, exist_ok=True)
        (self.directory / "run").mkdir(exist_ok=True)
        listen, advertised, join = self.ports
        tables: dict[str, dict[str, Any]] = {
            "node": {"name": self.name, "keys_dir": str(self.directory / "keys"), "state_dir": str(self.directory / "state")},
            "gossip": {
                "listen": f"tcp://127.0.0.1:{listen}",
                "advertise": f"tcp://127.0.0.1:{advertised}",
                "join_listen": f"tcp://127.0.0.1:{join}",
            },
            "api": {"socket": str(self.socket)},
            "multipath": {
                "etc_dir": str(self.etc),
                "socket": str(self.host_socket),
                "program": str(self.program),
                "udev": "off",
                "storage_tools": "off",
                "poll_interval_ms": 500,
                "debounce_ms": 200,
            },
            "proxmox": {"storage_cfg": str(self.storage_cfg)},
            "log": {"level": "info"},
        }
        if self.web_port is not None:
            tables["web"] = {"listen": f"127.0.0.1:{self.web_port}"}
        for name, table in self.settings.items():
            tables[name] = tables.get(name, {}) | dict(table)
        lines = []
        for name, table in tables.items():
            lines.append(f"[{name}]")
            lines += [f"{key} = {_toml(value)}" for key, value in table.items()]
        (self.directory / "pathmesh.toml").write_text("\n".join(lines) + "\n")

    def run(
        self, *arguments: str, check: bool = True, seconds: float = 60.0, stdin: str | None = None
    ) -> "subprocess.CompletedProcess[str]":
        """Run a pathmesh command against this node."""
        command = [str(PATHMESH), "--config", str(self.directory / "pathmesh.toml"), "--socket", str(self.socket), *arguments]
        result = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=seconds, check=False)
        if check and result.returncode:
            raise AssertionError(f"{self.name}: pathmesh {' '.join(arguments)}: exit {result.returncode}: {result.stderr.strip()[-600:]}")
        return result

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

    def start_host(self) -> None:
        """Start the simulated host and wait until it answers."""
        arguments = ["simulate-host", "--socket", self.host_socket, "--etc-dir", self.etc, "--luns", self.luns, "--program", self.program]
        self.host = self._start("host", arguments)
        wait_for(f"{self.name}'s simulated host", self.host_socket.exists, START_SECONDS)

    def start_agent(self, env: Mapping[str, str] | None = None, *, wait: bool = True, prefix: tuple[str, ...] = ()) -> None:
        """Start the agent and, with `wait`, wait until it has the cluster's state. `prefix` is a wrapper command."""
        self._disconnect()
        self.agent = self._start("agent", ["--config", self.directory / "pathmesh.toml", "agent"], env, prefix)
        if wait:
            self.wait_ready()

    def wait_ready(self, seconds: float = START_SECONDS) -> None:
        """Wait until the agent reports that it is ready."""
        wait_for(f"{self.name}'s agent is ready", lambda: self.alive() and self.ask("GET", "/readyz").status == 200, seconds)

    def alive(self) -> bool:
        """Return True unless the agent has exited. If it has, raise NotReached with the end of its log."""
        if self.agent is not None and self.agent.poll() is not None:
            raise NotReached(f"{self.name}'s agent ended with {self.agent.returncode}: {self.log('agent')[-1500:]}")
        return True

    def log(self, what: str) -> str:
        """Return the log of this node's "agent" or "host" process."""
        return (self.directory / f"{what}.log").read_text(errors="replace")

    def stop(self, what: str = "agent", signal_number: int = signal.SIGTERM, seconds: float = 10.0) -> int | None:
        """Signal this node's "agent" or "host" process, wait for it, and return its exit status."""
        process = getattr(self, what)
        setattr(self, what, None)
        if what == "agent":
            self._disconnect()
        if process is None:
            return None
        if process.poll() is None:
            process.send_signal(signal_number)
        try:
            return int(process.wait(seconds))
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
            raise

    def ask_host(self, command: str) -> str:
        """Send a command to the simulated multipathd as its own client would, and return the reply."""
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(10)
            connection.connect(str(self.host_socket))
            data = command.encode() + b"\0"
            connection.sendall(len(data).to_bytes(8, sys.byteorder) + data)
            reader = connection.makefile("rb")
            return reader.read(int.from_bytes(reader.read(8), sys.byteorder)).rstrip(b"\0").decode()

    def _disconnect(self) -> None:
        if self._client is not None:
            self._client.close()
        self._client = None

    def _start(
        self, process_name: str, arguments: "list[Any]", env: Mapping[str, str] | None = None, prefix: tuple[str, ...] = ()
    ) -> "subprocess.Popen[bytes]":
        command = [*prefix, str(PATHMESH), *map(str, arguments)]
        with (self.directory / f"{process_name}.log").open("ab") as log:
            return subprocess.Popen(command, stdout=log, stderr=log, stdin=subprocess.DEVNULL, env={**os.environ, **(env or {})})


class Cluster:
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

    def start(self, *, hosts: bool = True) -> None:
        """Start all hosts and agents. The first node creates the cluster, and the others join it with a token."""
        if hosts:
            for node in self.nodes:
                node.start_host()
        first = self.nodes[0]
        first.run("init", "--cluster", "demo")
        first.start_agent()
        if len(self.nodes) > 1:
            token = first.run("token", "create", "--uses", str(len(self.nodes) - 1), "--role", "admin").stdout
            for node in self.nodes[1:]:
                node.run("join", "-", stdin=token)
                node.start_agent(wait=False)
            for node in self.nodes[1:]:
                node.wait_ready()
        self.wait_online()

    def wait_online(self, seconds: float = START_SECONDS) -> None:
        """Wait until every node sees all nodes online."""
        for node in self.nodes:
            wait_for(
                f"{node.name} sees all nodes online",
                lambda node=node: sum(n["state"] == "online" for n in node.get("/v1/nodes")["nodes"]) == len(self.nodes),
                seconds,
            )

    def partition(self, *sides: "list[Node]") -> None:
        """Partition the network so that only nodes on the same side can communicate."""
        assert self.relays is not None
        side_of_pid = {n.agent.pid: i for i, side in enumerate(sides) for n in side if n.agent is not None}
        side_of_port = {n.ports[1]: i for i, side in enumerate(sides) for n in side}
        pids = list(side_of_pid)

        def admits(source: int, listen: int) -> bool:
            pid = process_of_port(source, pids)
            return pid is not None and side_of_pid[pid] == side_of_port[listen]

        self.relays.set_filter(admits)

    def heal(self) -> None:
        """Remove the network partition."""
        assert self.relays is not None
        self.relays.set_filter(lambda _source, _listen: True)

    def stop(self) -> None:
        """Stop all processes, agents first."""
        for process_name in ("agent", "host"):
            for node in self.nodes:
                with contextlib.suppress(subprocess.TimeoutExpired):
                    node.stop(process_name)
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


def _toml(value: Any) -> str:
    if isinstance(value, bool):
        return "true" if value else "false"
    return str(value) if isinstance(value, int | float) else '"' + str(value).replace("\\", "\\\\").replace('"', '\\"') + '"'
