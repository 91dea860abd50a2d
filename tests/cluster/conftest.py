"""Fixtures that run nodes as real processes and check the output of failed commands."""

import json
import subprocess
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest

from scripts.cluster.nodes import Cluster, Node, together, wait_for
from scripts.cluster.sample import write_luns
from scripts.cluster.san import SimulatedSan
from scripts.cluster.san_sample import add_luns

QUICK: dict[str, dict[str, Any]] = {"multipath": {"poll_interval_ms": 200, "debounce_ms": 0}}


@pytest.fixture(scope="module")
def nodes_in(renders: Any) -> Iterator[Callable[..., list[Node]]]:
    """Return a factory that prepares nodes without starting them. Their processes are stopped when the module ends."""
    clusters = []

    def prepare(directory: Path, count: int = 1, settings: Mapping[str, Mapping[str, Any]] | None = None) -> list[Node]:
        tables = {name: QUICK.get(name, {}) | dict((settings or {}).get(name, {})) for name in {*QUICK, *(settings or {})}}
        cluster = Cluster(directory, count, settings=tables)
        for node in cluster.nodes:
            write_luns(node)
        clusters.append(cluster)
        return cluster.nodes

    yield prepare
    for cluster in clusters:
        cluster.stop()
        for node in cluster.nodes:
            renders.collect(node.etc / "conf.d")


@pytest.fixture(scope="session")
def check_failure() -> Callable[..., str]:
    """Return a function that checks a failed command's exit status, error line and optional hint, and returns its stderr."""

    def check(done: "subprocess.CompletedProcess[str]", *words: str, status: int = 1) -> str:
        assert done.returncode == status, done
        assert done.stdout == "", done.stdout
        lines = done.stderr.splitlines()
        assert 1 <= len(lines) <= 2 and lines[0].startswith("pathmesh: "), done.stderr
        assert all(line.startswith("  step: ") for line in lines[1:]), done.stderr
        for word in words:
            assert word in done.stderr, f"{word!r} is not in {done.stderr!r}"
        return done.stderr

    return check


@pytest.fixture(scope="session")
def tree() -> Callable[[Path], dict[Path, bytes]]:
    """Return a function that reads all files under a directory, except logs, locks and SQLite's auxiliary files."""

    def read(directory: Path) -> dict[Path, bytes]:
        left_out = (".log", "-wal", "-shm", "lock")
        return {p: p.read_bytes() for p in sorted(directory.rglob("*")) if p.is_file() and not p.name.endswith(left_out)}

    return read


@pytest.fixture
def members(tmp_path: Path) -> Iterator[Callable[..., Cluster]]:
    """Return a function that starts a cluster for one test.

    n1 is the admin and the other nodes have the given roles. Spare nodes are prepared but have not joined.
    """
    made = []

    def start(*roles: str, spare: int = 0, hosts: bool = False, relayed: bool = False) -> Cluster:
        cluster = Cluster(tmp_path, 1 + len(roles) + spare, settings=QUICK, relayed=relayed)
        made.append(cluster)
        first, *others = joined = cluster.nodes[: 1 + len(roles)]
        for node in joined if hosts else ():
            write_luns(node)
            node.start_host()
        first.run("init")
        first.start_agent()
        for node, role in zip(others, roles, strict=True):
            node.run("join", first.ask("POST", "/v1/members/tokens", {"role": role}).json["token"])
            node.start_agent(wait=False)
        together(*joined)
        return cluster

    yield start
    for cluster in made:
        cluster.stop()


class TaskCluster:
    """A cluster on a simulated SAN, with the means to create tasks and to see their effect on the hosts. n1 sends all requests."""

    def __init__(self, directory: Path, roles: tuple[str, ...], luns: int) -> None:
        self.cluster = Cluster(directory, 1 + len(roles), settings=QUICK)
        self.san = SimulatedSan(directory, 1 + len(roles), luns)
        self.nodes = self.cluster.nodes
        self._roles = roles
        self._unused = iter(self.san.wwids.items())

    def start(self) -> None:
        first, *others = self.nodes
        self.san.write()
        for node in self.nodes:
            node.start_host()
        first.run("init")
        first.start_agent()
        for node, role in zip(others, self._roles, strict=True):
            node.run("join", first.ask("POST", "/v1/members/tokens", {"role": role}).json["token"])
            node.start_agent(wait=False)
        together(*self.nodes)
        add_luns(self.cluster, self.san)

    def take_lun(self) -> tuple[str, str]:
        """Return the name and the WWID of a configured LUN that no test has used."""
        return next(self._unused)

    def create(self, operation: str, **request: object) -> str:
        """Create a task and return its ID."""
        answer = self.nodes[0].ask("POST", f"/v1/tasks/{operation}", request)
        assert answer.status == 200, answer
        return str(answer.json["task"]["id"])

    def wait(self, task: str, **states: str) -> dict[str, Any]:
        """Wait until the nodes have these states in a task, and return their reports by node."""
        last: dict[str, Any] = {}

        def reached() -> bool:
            last.update({part["node"]: part for part in self.nodes[0].get(f"/v1/tasks/{task}")["nodes"]})
            if all(last[name]["state"] == state for name, state in states.items()):
                return True
            raise KeyError({name: (part["state"], part["message"]) for name, part in last.items()})

        wait_for(f"the task has the states {states}", reached, 90, every=0.1)
        return last

    def disks(self, node: Node, wwid: str) -> list[dict[str, Any]]:
        return [disk for disk in json.loads(node.ask_host("show scsi disks")) if disk["wwid"] == wwid]

    def map_size(self, node: Node, wwid: str) -> int | None:
        size: int | None = json.loads(node.ask_host(f"show scsi map {wwid}"))
        return size

    def queues(self, node: Node, wwid: str) -> bool:
        features = dict(line.split(" ", 1) for line in node.ask_host('show maps raw format "%w %f"').splitlines())
        return "queue_if_no_path" in features[wwid]

    def traces(self, node: Node, wwid: str) -> set[str]:
        """Return the parts of a LUN that exist on a host."""
        allowed = f"/{wwid}/" in (node.etc / "wwids").read_text().splitlines()
        parts = {"allow-list": allowed, "map": self.map_size(node, wwid), "devices": self.disks(node, wwid)}
        return {name for name, exists in parts.items() if exists}


@pytest.fixture(scope="module")
def task_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[..., TaskCluster]]:
    """Return a function that starts a `TaskCluster` for one module. The nodes after n1 have the given roles."""
    made = []

    def start(*roles: str, luns: int) -> TaskCluster:
        made.append(TaskCluster(tmp_path_factory.mktemp("tasks"), roles, luns))
        made[-1].start()
        return made[-1]

    yield start
    for site in made:
        site.cluster.stop()
        assert not any("Traceback" in node.log("agent") for node in site.nodes)
