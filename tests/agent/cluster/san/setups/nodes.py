"""The interface of `scripts.cluster.nodes` for agents in virtual time, so that a test reads the same with either kind of node."""

import contextlib
import subprocess
import tempfile
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any, TypeVar
from unittest.mock import patch

from agent.cli.client import AgentClient, ApiError
from agent.cli.commands.san.stop_wait import StopInquiry
from agent.cli.commands.tasks.follow import follow
from apply.multipathd.client import MultipathdClient
from scripts.cluster import nodes as real
from tests.agent.cluster.san.setups.cluster import POLL_SECONDS, VirtualCluster

Found = TypeVar("Found")


class VirtualNode:
    """One agent and its simulated host."""

    def __init__(self, cluster: "VirtualNodes", name: str) -> None:
        self.name, self._cluster, self._settings = name, cluster, cluster._settings[name]
        self.luns = cluster.directory / name / "luns.toml"
        self.etc, self.storage_cfg = self._settings.multipath.etc_dir, self._settings.proxmox.storage_cfg
        self.client = AgentClient(str(self._settings.api.socket), 60)

    @property
    def is_running(self) -> bool:
        return (self.name, "agent") in self._cluster._tasks

    def get(self, path: str) -> Any:
        """Send a GET request and return its JSON body. Raises KeyError for an error status, so that `wait_for` tries again."""
        try:
            return self.client.get(path)
        except ApiError as error:
            raise KeyError(f"{path}: {error.message}") from None

    def run(self, *arguments: str, **options: Any) -> "subprocess.CompletedProcess[str]":
        """Run a pathmesh command against this node. Virtual time passes while the command sleeps."""
        with self._cluster.sleeping_virtually():
            return self._cluster.run(*arguments, on=self.name, **options)

    def ask_host(self, command: str) -> str:
        """Send a command to the simulated multipathd and return its reply."""
        host = self._settings.multipath
        return self._cluster._loop.run_until_complete(MultipathdClient(host.socket, host.program).ask(command))

    def stop(self, process: str = "agent") -> None:
        self._cluster.stop(self.name, process)

    def start_agent(self) -> None:
        self._cluster.start(self.name, "agent")


class VirtualNodes(VirtualCluster):
    """A virtual cluster whose tests address each node, and wait for conditions."""

    @property
    def nodes(self) -> list[VirtualNode]:
        return [VirtualNode(self, name) for name in self._settings]

    def wait_for(self, what: str, look: Callable[[], Found], seconds: float = 12 * POLL_SECONDS, every: float = POLL_SECONDS / 2) -> Found:
        """Let virtual time pass until `look` returns a truthy value, and return that value. Raises NotReached after `seconds`."""
        with self.sleeping_virtually():
            return real.wait_at_most(what, look, seconds, every)

    @contextlib.contextmanager
    def sleeping_virtually(self) -> Iterator[None]:
        """Run the agents whenever the caller sleeps. Otherwise a loop that polls them would never end."""
        with (
            patch("time.sleep", self._sleep),
            patch.object(StopInquiry.wait, "__defaults__", (self._sleep,)),
            patch.object(follow, "__defaults__", (self._loop.time, self._sleep)),
        ):
            yield

    def _sleep(self, seconds: float) -> None:
        if not self._loop.is_running():  # otherwise the caller is an agent's worker, which runs inline
            self.wait(seconds)


@contextlib.contextmanager
def virtual_nodes(count: int, settings: Mapping[str, Mapping[str, Any]] | None = None) -> Iterator[VirtualNodes]:
    """Yield a cluster that is not running yet. Its directory has a short name, because it contains sockets."""
    with tempfile.TemporaryDirectory(prefix="san-") as directory:
        yield VirtualNodes(Path(directory), count, settings)
