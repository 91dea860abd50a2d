"""The cluster of the benchmark `interfaces`: real agents of one version on simulated hosts, its states, and the ways to ask it."""

import contextlib
import http.client
import os
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Collection, Iterator, Mapping
from enum import StrEnum
from functools import cached_property, partial
from pathlib import Path
from typing import Any, NamedTuple

from agent.base.settings.schema import STANDALONE_FILE
from agent.demo.nodes import Launcher
from scripts.benchmarks.interfaces.selection import Size
from scripts.benchmarks.load.fabric_cluster import SETTLE_SECONDS, Scenario, lun_file
from scripts.benchmarks.support.harness import WAIT_SECONDS, family_cpu_seconds, scratch_directory
from scripts.benchmarks.support.large_cluster import QUERY_TIMEOUT_MS, wwid
from scripts.cluster.nodes import PATHMESH, Cluster, Node, wait_for
from scripts.cluster.ports import free_ports

CHECK_SECONDS = 0.5
"""The pause between two questions of a wait. They count towards the agent's CPU time."""
QUIET_SHARE = 0.05
"""An agent that uses less of a core is idle."""
PATIENTLY = "--timeout 10m"
"""On a busy machine, a costly write takes longer than a command waits by default."""
_USAGE_STATUS = 2
_UNKNOWN_STATUSES = (400, 404, 405)


class State(StrEnum):
    """The states of a cluster, in the order of a run."""

    EMPTY = "empty"
    HEALTHY = "healthy"
    OUTAGE = "outage"
    HISTORY = "history"


class Scale(NamedTuple):
    """The periods and amounts of a run. The defaults of the first two are those of the agent."""

    poll_seconds: float = 10.0
    debounce_seconds: float = 2.0
    changes: int = 1_000
    incidents: int = 2_000
    rounds: int = 3
    nodes: int = 3


class NotUnderstood(AssertionError):
    """A version has no such command, option, route or parameter."""


class Site:
    """The nodes, of which the first is asked, and a further one that can join. Each host has one more LUN than the configuration."""

    def __init__(self, directory: Path, size: Size, scale: Scale, environment: Mapping[str, str]) -> None:
        self.directory = directory
        self.size = size
        self.scale = scale
        self.environment = environment
        self.state = State.EMPTY
        self.client_prefix: tuple[str, ...] = ()
        """A wrapper of the measured commands, such as a profiler."""
        self._scenario = Scenario(scale.nodes, size.luns + 1, guests_per_lun=1, shares_guests=True, paths=size.paths, controller_fails=True)
        multipath = {
            "poll_interval_ms": int(1000 * scale.poll_seconds),
            "debounce_ms": int(1000 * scale.debounce_seconds),
            "query_timeout_ms": QUERY_TIMEOUT_MS,
        }
        self.cluster = Cluster(directory, scale.nodes + 1, web=True, settings={"multipath": multipath, "alerts": {"program": "/bin/true"}})
        for host, node in enumerate(self.cluster.nodes):
            node.launcher = Launcher((str(PATHMESH),), environment)
            node.luns.write_text(lun_file(self._scenario, host))
            node.host_root.mkdir()
            (node.host_root / STANDALONE_FILE).touch()
        self.nodes = self.cluster.nodes
        self.newcomer = self.nodes.pop()
        self.first = self.nodes[0]
        (self.metrics_port,) = free_ports(1)
        self.first.settings = {**self.first.settings, "metrics": {"listen": f"127.0.0.1:{self.metrics_port}"}}
        self.first.prepare()
        self._write_inputs()

    def _write_inputs(self) -> None:
        sections = [f"wwid: {wwid(lun)}\n\talias lun-{lun:04}\n" for lun in range(self.size.luns)]
        (self.directory / "luns.cfg").write_text("\n".join([*sections, "multipath: san\n"]))
        (self.directory / "one-line.txt").write_text("a " * 1_500_000)
        (self.directory / "overrides.conf").write_text("defaults {\n\tverbosity 2\n}\n")

    def start(self) -> None:
        """Start the hosts and the agents, with no LUN in the configuration."""
        self.cluster.start()
        self.first.run("defaults", "set", "learn-window=0")
        self.wait_applied()

    # -- states ---------------------------------------------------------------------------------------------------------

    def enter(self, state: State) -> None:
        """Bring the cluster into a later state, and wait until all nodes show it."""
        if state is self.state:
            return
        if self.state is State.EMPTY and not self.first.get("/v1/config/wwids")["wwids"]:
            self.command(PATIENTLY + " config import {directory}/luns.cfg")
        if self.state is State.OUTAGE:
            self._write_hosts(failed=False)
        else:
            self.wait_healthy()
        if state is State.OUTAGE:
            self._write_hosts(failed=True)
            for node in self.nodes:
                self.wait(f"{node.name} shows the failed controller", partial(self._shows_outage, node))
        if state is State.HISTORY:
            self._add_history()
            self.wait_healthy()
        self.state = state

    def _write_hosts(self, *, failed: bool) -> None:
        for host, node in enumerate(self.nodes):
            staged = node.luns.with_suffix(".staged")
            staged.write_text(lun_file(self._scenario, host, failed=failed))
            staged.replace(node.luns)

    def _shows_outage(self, node: Node) -> bool:
        failed_paths = len(self.nodes) * self.size.luns * self.size.paths // 2
        return any(cause["paths"] >= failed_paths for cause in node.get("/v1/san")["causes"])

    def _add_history(self) -> None:
        self.first.stop(seconds=WAIT_SECONDS)
        arguments = (self.first.directory / "pathmesh.toml", self.size.luns, self.scale.changes, self.scale.incidents)
        command = [sys.executable, "-P", str(Path(__file__).with_name("history.py")), *map(str, arguments)]
        seeding = subprocess.run(command, env=self.environment, capture_output=True, text=True, check=False)
        if seeding.returncode:
            raise AssertionError(f"the history could not be written: {seeding.stderr[-1500:]}")
        self.first.start_agent()

    def wait(self, what: str, look: Callable[[], object]) -> None:
        """Wait for a condition, unless a process exits."""

        def check() -> object:
            if not all(node.alive() and node.alive("host") and node.is_running for node in self.nodes):
                raise AssertionError("the cluster has been stopped")
            return look()

        wait_for(what, check, SETTLE_SECONDS, CHECK_SECONDS)

    def wait_applied(self, *further: Node) -> None:
        """Wait until the nodes and these further ones have applied the last change."""

        def is_applied() -> bool:
            states = [node.get("/v1/apply")["apply"] for node in (*self.nodes, *further)]
            agree = {(state["state"], state["applied"]) for state in states} == {("in-sync", states[0]["desired"])}
            # The nodes also agree before they begin to apply. The rollout knows better, but costs the agent more.
            return agree and bool(self.first.get("/v1/rollout")["done"])

        self.wait("all nodes have applied the configuration", is_applied)

    def wait_quiet(self) -> None:
        """Wait until the agents have finished the work that follows a start or a change of state."""
        seconds = 0.3 * self.scale.poll_seconds
        busy = list(self.nodes)

        def is_quiet() -> bool:
            before = [self.agent_seconds(node) for node in busy]
            time.sleep(seconds)
            busy[:] = [node for node, start in zip(busy, before, strict=True) if self.agent_seconds(node) - start > QUIET_SHARE * seconds]
            return not busy

        self.wait("the agents are quiet", is_quiet)

    def wait_healthy(self) -> None:
        """Wait until the configuration is applied, and the first node shows every LUN as healthy and every guest."""

        def is_healthy() -> bool:
            counts = [node["cells"].get("healthy", 0) for node in self.first.get("/v1/nodes")["nodes"]]
            return bool(min(counts) >= self.size.luns)

        self.wait_applied()
        self.wait("all LUNs are healthy", is_healthy)
        self.wait("all guests are known", lambda: len(self.first.get("/v1/guests")["guests"]) >= self.size.luns)

    # -- the placeholders of rows. Those that need a write cause it on first use. -------------------------------------------

    def filled(self, template: str) -> str:
        """Return the text with the attributes of these names in place of its placeholders."""
        return template.format_map(_Attributes(self))

    @property
    def wwid(self) -> str:
        return wwid(0)

    @property
    def spare_wwid(self) -> str:
        return wwid(self.size.luns)

    @property
    def last_node(self) -> str:
        return self.nodes[-1].name

    @property
    def edit(self) -> str:
        return str(self.first.get("/v1/history?limit=1")["edits"][0]["edit"])

    @property
    def problem(self) -> str:
        return str(self.first.get("/v1/problems")["problems"][0]["id"])

    @cached_property
    def export(self) -> Path:
        self.first.run("config", "export", "--file", str(self.directory / "export.cfg"))
        return self.directory / "export.cfg"

    @cached_property
    def task(self) -> str:
        self.command("lun rescan")
        return str(self.first.get("/v1/tasks")["tasks"][0]["id"])

    @cached_property
    def ended_trial(self) -> str:
        with self.open_trial() as edit:
            return edit

    @contextlib.contextmanager
    def open_trial(self) -> Iterator[str]:
        """Yield the ID of a change of one LUN that only the first node applies, and abort it afterwards."""
        digest = self.first.ask("GET", "/v1/config").digest
        body = {"set": {"no-path-retry": "18"}}
        edit = self.request("PATCH", f"/v1/config/wwids/{self.wwid}?canary=n1", body, if_match=digest).json["edit"]
        try:
            yield edit
        finally:
            self.request("POST", f"/v1/trials/{edit}/abort", {})
        self.wait_applied()

    # -- requests -------------------------------------------------------------------------------------------------------

    def agent_seconds(self, node: Node) -> float:
        """Return the CPU time of a node's agent and its child processes."""
        assert node.agent is not None
        return family_cpu_seconds(node.agent.pid)

    def command(self, line: str, statuses: Collection[int] = (0,), node: Node | None = None, *, refusal: str = "") -> float:
        """Run a command on the first node or on `node`, and return its CPU seconds. Its messages must contain `refusal`.

        Raises AssertionError if the command fails. A negative answer has the same exit status as a failure, but is printed as a result.
        """
        node = node or self.first
        words = [*self.client_prefix, str(PATHMESH), *self.filled(line).split()]
        environment = {**self.environment, "PATHMESH_CONFIG": str(node.directory / "pathmesh.toml"), "PATHMESH_SOCKET": str(node.socket)}
        with tempfile.TemporaryFile() as output, tempfile.TemporaryFile() as errors:
            with subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=output, stderr=errors, env=environment) as process:
                watchdog = threading.Timer(SETTLE_SECONDS, process.kill)
                watchdog.daemon = True
                watchdog.start()
                _, status, usage = os.wait4(process.pid, 0)
                watchdog.cancel()
                process.returncode = os.waitstatus_to_exitcode(status)
            errors.seek(0)
            messages = errors.read().decode(errors="replace")
            has_answered = refusal in messages if refusal else process.returncode == 0 or output.tell() > 0
        if process.returncode not in statuses or not has_answered:
            error = NotUnderstood if process.returncode == _USAGE_STATUS else AssertionError
            raise error(f"pathmesh {line}: exit {process.returncode}: {messages[-400:]}")
        return usage.ru_utime + usage.ru_stime

    def request(self, method: str, path: str, body: Any = None, **headers: str) -> Any:
        """Send a request to the first node's socket, and return the answer. Raises AssertionError unless it succeeds."""
        answer = self.first.ask(method, path, body, **headers)
        _require_success(path, answer.status, answer.body)
        return answer

    @contextlib.contextmanager
    def over_tcp(
        self, port: int | None, path: str, headers: Mapping[str, str], body: str | None = None
    ) -> Iterator[http.client.HTTPResponse]:
        """Yield the response of one of the first node's ports. Raises AssertionError unless the request succeeds."""
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_SECONDS)) as connection:
            connection.request("POST" if body else "GET", path, body, dict(headers))
            response = connection.getresponse()
            _require_success(path, response.status, b"")
            yield response


class _Attributes(dict[str, object]):
    def __init__(self, site: Site) -> None:
        self._site = site

    def __missing__(self, name: str) -> object:
        return getattr(self._site, name)


def _require_success(path: str, status: int, body: bytes) -> None:
    if status >= http.client.MULTIPLE_CHOICES:
        error = NotUnderstood if status in _UNKNOWN_STATUSES else AssertionError
        raise error(f"{path}: {status} {body[:300]!r}")


@contextlib.contextmanager
def new_site(size: Size, scale: Scale) -> Iterator[Site]:
    """Yield a site that is not started yet. Its processes get the current environment, which selects the version."""
    with scratch_directory() as directory, contextlib.ExitStack() as stack:
        site = Site(directory, size, scale, dict(os.environ))
        stack.callback(site.cluster.stop)
        stack.callback(site.newcomer.stop, "host")
        stack.callback(site.newcomer.stop)
        yield site
