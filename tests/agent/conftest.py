"""Fixtures that run nodes inside the test process, and others that the agent's tests share."""

import asyncio
import threading
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping, Sequence
from typing import Any

import pytest
from click.testing import CliRunner

from agent.base.statedir.bootstrap import init_cluster
from scripts.cluster.patience import patient
from scripts.simulation.memory_transport import MemoryNetwork
from store.errors import UnavailableError
from store.replica.auth.members import Role
from tests.agent.pasting import check_steps
from tests.support.edits import Scribe
from tests.support.memory_nodes import MemoryCluster, MemoryNode, memory_node
from tests.support.nodes import LiveNode, make_settings


@pytest.fixture
async def memory_cluster() -> AsyncIterator[Callable[..., MemoryCluster]]:
    """Yield a factory of in-memory clusters. `roles` lists the nodes that are not admins.

    The nodes are stopped after the test. Otherwise, an edit that is still in flight could start a commit while the event loop closes,
    and the warning about that task would fail whichever test runs during the next garbage collection.
    """
    started: list[MemoryNode] = []

    def make(*names: str, roles: Mapping[str, Role] | None = None) -> MemoryCluster:
        network = MemoryNetwork(later=asyncio.get_running_loop().call_later)
        log = [Scribe.founding(names[0])]
        for name in names[1:]:
            member = Scribe.member(name, (roles or {}).get(name, Role.ADMIN))
            log.append(Scribe.registration(names[0], member, {Scribe.actor(names[0]): len(log)}))
        nodes = {name: memory_node(network, name, log) for name in names}
        started.extend(nodes.values())
        return MemoryCluster(network, nodes)

    yield make
    for node in started:
        node.log.gate.set()  # a test that failed may have left it closed
        await node.runner.stop()


@pytest.fixture(scope="module")
def lone(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LiveNode]:
    """Yield a single-node cluster without host loops. A module's tests share it and must leave its configuration empty."""
    settings = make_settings(tmp_path_factory.mktemp("lone"))
    init_cluster(settings, "n1", "san")
    with LiveNode(settings) as node:
        yield node


class Hanging:
    """A lookup function that blocks until `go` is set. `asked` records the requested keys."""

    def __init__(self) -> None:
        self.asked: list[Any] = []
        self.go = threading.Event()

    def __call__(self, key: Any) -> Any:
        self.asked.append(key)
        assert self.go.wait(patient(60))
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
