"""Fixtures that run nodes as real processes and check the output of failed commands."""

import subprocess
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest

from scripts.cluster.nodes import Cluster, Node, together
from scripts.cluster.sample import write_luns
from tests.cluster.agents import QUICK
from tests.cluster.task_cluster import TaskCluster
from tests.support.renders import RENDERS


@pytest.fixture(scope="module")
def nodes_in() -> Iterator[Callable[..., list[Node]]]:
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
            RENDERS.collect(node.etc / "conf.d")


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
        first.run("init", "--manage")
        first.start_agent()
        for node, role in zip(others, roles, strict=True):
            node.run("join", "--manage", first.ask("POST", "/v1/members/tokens", {"role": role}).json["token"])
            node.start_agent(wait=False)
        together(*joined)
        return cluster

    yield start
    for cluster in made:
        cluster.stop()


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
