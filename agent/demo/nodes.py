"""Nodes as real processes: each has an agent, a simulated host, a directory and loopback ports."""

import contextlib
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import IO, Any, NamedTuple, TypeVar

from agent.cli.client import AgentClient
from agent.demo.stop_signals import is_stop_requested, raise_if_stop_requested
from store.errors import PathmeshError
from store.shell import shell_command

START_SECONDS = 120.0
"""The startup timeout. Starting many processes together on a busy machine can take this long."""
_Found = TypeVar("_Found")


class NotReached(AssertionError):
    """A node did not reach a state: a command failed, or a condition did not become true before its timeout."""


def wait_for(what: str, look: Callable[[], _Found], seconds: float = 20.0, every: float = 0.05) -> _Found:
    """Poll `look` until it returns a truthy value, and return that value.

    Raises NotReached after `seconds`, with the last result or error in the message. Raises KeyboardInterrupt if the demo is ended.
    """
    deadline = time.monotonic() + seconds
    while True:
        raise_if_stop_requested()
        try:
            result = look()
            last_result: object = result
        except (OSError, KeyError, IndexError) as error:
            last_result = error
        else:
            if result:
                return result
        if time.monotonic() > deadline:
            says_nothing = last_result is None or last_result is False
            detail = "" if says_nothing else f" (last result: {str(last_result)[:500]})"
            raise NotReached(f"gave up after {seconds:g} s of waiting until {what}{detail}")
        time.sleep(every)


class Launcher(NamedTuple):
    """How to run pathmesh. `before_exec` is called in each child process."""

    program: tuple[str, ...]
    environment: Mapping[str, str] = os.environ
    before_exec: Callable[[], object] | None = None

    def run(self, arguments: Sequence[str], stdin: str | None, seconds: float) -> "subprocess.CompletedProcess[str]":
        """Run a command to its end."""
        command = [*self.program, *arguments]
        return subprocess.run(
            command, input=stdin, capture_output=True, text=True, timeout=seconds, env=self.environment, preexec_fn=self.before_exec
        )

    def start(self, arguments: Sequence[str], log: IO[bytes], env: Mapping[str, str], prefix: Sequence[str]) -> "subprocess.Popen[bytes]":
        """Start a long-running command, with the further variables `env` and the wrapper command `prefix`."""
        command, environment = [*prefix, *self.program, *arguments], {**self.environment, **env}
        return subprocess.Popen(command, stdout=log, stderr=log, stdin=subprocess.DEVNULL, env=environment, preexec_fn=self.before_exec)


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
    launcher: Launcher = field(kw_only=True)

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
    def host_root(self) -> Path:
        """The directory with the simulated host's /sys and /proc."""
        return self.directory / "multipathd.sock.host"

    @property
    def program(self) -> Path:
        return self.directory / "multipathd"

    @property
    def is_running(self) -> bool:
        """Whether the agent has been started and has not exited."""
        return self.agent is not None and self.agent.poll() is None

    @property
    def mode_option(self) -> str:
        """The option for `init` and `join`. Without one, they would choose monitor mode on a host that has maps."""
        return f"--{self.settings.get('multipath', {}).get('mode', 'manage')}"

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
                "chap_file": str(self.directory / "chap.toml"),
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
        (self.directory / "pathmesh.toml").write_text("\n".join(lines) + "\n", encoding="utf-8")

    def run(
        self, *arguments: str, check: bool = True, seconds: float = 60.0, stdin: str | None = None
    ) -> "subprocess.CompletedProcess[str]":
        """Run a pathmesh command against this node."""
        raise_if_stop_requested()
        options = ["--config", str(self.directory / "pathmesh.toml"), "--socket", str(self.socket)]
        result = self.launcher.run([*options, *arguments], stdin, seconds)
        if check and result.returncode:
            typed = shell_command("pathmesh", *arguments)
            raise NotReached(f"{self.name}: {typed}: exit {result.returncode}: {result.stderr.strip()[-600:]}")
        return result

    def get(self, path: str) -> Any:
        """Send a GET request and return its JSON body. Raises ConnectionError unless it succeeds."""
        try:
            return AgentClient(str(self.socket), START_SECONDS).get(path)
        except PathmeshError as error:
            raise ConnectionError(f"{path}: {error.message}") from None

    def start_host(self) -> None:
        """Start the simulated host and wait until it answers."""
        arguments = ["simulate-host", "--socket", self.host_socket, "--etc-dir", self.etc, "--luns", self.luns, "--program", self.program]
        self.host = self._start("host", arguments)
        wait_for(f"{self.name}'s simulated host is ready", lambda: self.alive("host") and self.host_socket.exists(), START_SECONDS)

    def start_agent(self, env: Mapping[str, str] | None = None, *, wait: bool = True, prefix: tuple[str, ...] = ()) -> None:
        """Start the agent and, with `wait`, wait until it has the cluster's state. `prefix` is a wrapper command."""
        self.host_root.mkdir(exist_ok=True)  # otherwise an agent that starts before its host reads the sysfs of this machine
        self.agent = self._start("agent", ["--config", self.directory / "pathmesh.toml", "agent"], env, prefix)
        if wait:
            self.wait_ready()

    def wait_ready(self, seconds: float = START_SECONDS) -> None:
        """Wait until the agent reports that it is ready."""
        wait_for(f"{self.name}'s agent is ready", lambda: self.alive() and self.get("/readyz"), seconds)

    def alive(self, what: str = "agent") -> bool:
        """Return True unless the "agent" or "host" process has exited. If it has, raise NotReached with the end of its log."""
        process = getattr(self, what)
        if process is not None and process.poll() is not None:
            raise NotReached(f"{self.name}'s {what} ended with {process.returncode}: {self.log(what)[-1500:]}")
        return True

    def log(self, what: str) -> str:
        """Return the log of this node's "agent" or "host" process."""
        return (self.directory / f"{what}.log").read_text(errors="replace")

    def stop(self, what: str = "agent", signal_number: int = signal.SIGTERM, seconds: float = 10.0) -> int | None:
        """Signal this node's "agent" or "host" process, wait for it, and return its exit status."""
        process = getattr(self, what)
        setattr(self, what, None)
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

    def _start(
        self, process_name: str, arguments: "list[Any]", env: Mapping[str, str] | None = None, prefix: tuple[str, ...] = ()
    ) -> "subprocess.Popen[bytes]":
        with (self.directory / f"{process_name}.log").open("ab") as log:
            return self.launcher.start([str(argument) for argument in arguments], log, env or {}, prefix)


class Cluster:
    """The nodes of one cluster."""

    def __init__(self, nodes: Sequence[Node]) -> None:
        self.nodes = nodes

    def start(self, *, hosts: bool = True, progress: Callable[[str], None] = lambda _: None) -> None:
        """Start all hosts and agents. The first node creates the cluster, and the others join it with a token.

        `progress` is called with a description before each step.
        """
        if hosts:
            for node in self.nodes:
                progress(f"starting the simulated host of {node.name}")
                node.start_host()
        first = self.nodes[0]
        progress(f"creating the cluster on {first.name}")
        first.run("init", "--cluster", "demo", first.mode_option)
        first.start_agent()
        if len(self.nodes) > 1:
            token = first.run("token", "create", "--uses", str(len(self.nodes) - 1), "--role", "admin").stdout
            for node in self.nodes[1:]:
                progress(f"joining {node.name}")
                node.run("join", "-", node.mode_option, stdin=token)
                node.start_agent(wait=False)
            for node in self.nodes[1:]:
                node.wait_ready()
        self.wait_online()

    def wait_online(self, seconds: float = START_SECONDS) -> None:
        """Wait until every node sees all nodes online."""
        for node in self.nodes:
            self.wait_for(f"{node.name} sees all nodes online", partial(self._sees_all_online, node), seconds)

    def wait_for(self, what: str, look: Callable[[], object], seconds: float = START_SECONDS) -> None:
        """Wait for a condition that needs all processes. Raises NotReached as soon as one of them has exited."""
        wait_for(what, lambda: all(node.alive("host") and node.alive() for node in self.nodes) and look(), seconds)

    def report_exits(self) -> None:
        """Print the end of the log of each process that has exited without being stopped, once."""
        for node in self.nodes:
            for process_name in ("agent", "host"):
                try:
                    node.alive(process_name)
                except NotReached as error:
                    node.stop(process_name)
                    if not is_stop_requested():  # A terminal sends Ctrl-C to the children too.
                        print(error, file=sys.stderr, flush=True)

    def _sees_all_online(self, node: Node) -> bool:
        states = [entry["state"] for entry in node.get("/v1/nodes")["nodes"]]
        return states.count("online") == len(self.nodes)

    def stop(self) -> None:
        """Stop all processes, agents first."""
        for process_name in ("agent", "host"):
            for node in self.nodes:
                with contextlib.suppress(subprocess.TimeoutExpired):
                    node.stop(process_name)


def _toml(value: Any) -> str:
    if isinstance(value, bool):
        return "true" if value else "false"
    return str(value) if isinstance(value, int | float) else '"' + str(value).replace("\\", "\\\\").replace('"', '\\"') + '"'
