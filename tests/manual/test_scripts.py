"""The complete scripts of docs/how-to/scripting.md, run as printed against real agents. Only `ssh` is replaced."""

import http.client
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from scripts.cluster.nodes import Cluster, Node, running, wait_for
from scripts.cluster.patience import patient
from scripts.cluster.sample import LUN_A, write_luns
from scripts.manual.pages import ROOT

pytestmark = pytest.mark.slow
QUERY, REPORT, AGREE, ADD_COMMENT = re.findall(r"^```\w+\n(#!.*?)^```", (ROOT / "docs/how-to/scripting.md").read_text(), re.M | re.S)
PATHMESH = Path(sys.executable).with_name("pathmesh")
LUN_ROUTE = f"/v1/config/wwids/{LUN_A}"


def has_healthy_lun(viewer: Node) -> bool:
    is_applied = viewer.get("/v1/rollout")["done"]
    rows = viewer.get("/v1/matrix")["resources"]
    states = [cell["state"] for row in rows if row["id"] == LUN_A for cell in row["nodes"].values()]
    return is_applied and states == ["healthy", "healthy"]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    cluster = Cluster(tmp_path_factory.mktemp("scripts"), 2)
    for node in cluster.nodes:
        write_luns(node)
    with running(cluster):
        cluster.nodes[0].run("lun", "add", LUN_A, "--alias", "vmpool-a")
        # The check is already OK before the nodes apply the change.
        wait_for("both nodes have applied the change and report the LUN", lambda: has_healthy_lun(cluster.nodes[0]))
        yield cluster


class Shell:
    """A shell on n1. `remote` has the command line that `ssh` runs for each node."""

    def __init__(self, cluster: Cluster, directory: Path) -> None:
        self._directory = directory
        self.socket = cluster.nodes[0].socket
        self.remote = {node.name: f'PATHMESH_SOCKET={node.socket} "$@"' for node in cluster.nodes}

    def install(self, name: str, text: str) -> Path:
        program = self._directory / name
        program.write_text(text)
        program.chmod(0o755)
        return program

    def run(self, script: str, *arguments: str) -> tuple[int, str]:
        cases = "".join(f"{node}) {command};; " for node, command in self.remote.items())
        self.install("ssh", f"#!/bin/sh\nnode=$4; shift 4\ncase $node in {cases}esac\n")
        environment = os.environ | {
            "PATH": f"{self._directory}:{PATHMESH.parent}:{os.environ['PATH']}",
            "PATHMESH_SOCKET": str(self.socket),
        }
        result = subprocess.run(
            [self.install("script", script), *arguments], env=environment, stdout=subprocess.PIPE, text=True, timeout=patient(60)
        )
        return result.returncode, result.stdout


@pytest.fixture
def shell(cluster: Cluster, tmp_path: Path) -> Shell:
    if not shutil.which("jq") and os.environ.get("PATHMESH_REQUIRE_TOOLS") != "1":
        pytest.skip("jq is not installed")
    first, second = cluster.nodes
    wait_for("all is well", lambda: first.get("/v1/check")["status"] == "OK")
    wait_for("the nodes agree", lambda: first.get("/v1/dump?sections=clock") == second.get("/v1/dump?sections=clock"))
    return Shell(cluster, tmp_path)


def set_comment(cluster: Cluster, comment: str) -> None:
    cluster.nodes[0].run("lun", "set", LUN_A, f"comment={comment}")


def test_a_sound_cluster_passes(shell: Shell) -> None:
    status, report = shell.run(REPORT)
    assert status == 0 and report.startswith("Verdict: OK\n") and "incidents" in report.lower()
    assert shell.run(AGREE) == (0, "All nodes have the same changes.\n")


def test_the_query_names_each_lun_on_each_node(shell: Shell) -> None:
    status, lines = shell.run(QUERY)
    assert status == 0
    assert {"vmpool-a n1 healthy", "vmpool-a n2 healthy"} <= set(lines.splitlines())


def test_nothing_passes_without_the_local_agent(shell: Shell, tmp_path: Path) -> None:
    shell.socket = tmp_path / "none"
    assert shell.run(REPORT) == (1, "Verdict: UNKNOWN (the agent does not respond)\n")
    assert shell.run(AGREE) == (3, "")
    assert shell.run(ADD_COMMENT, "vmpool-a", "text") == (1, "")


def test_nothing_passes_if_the_agents_lack_a_field(shell: Shell) -> None:
    shell.install("pathmesh", f"""#!/bin/sh\n[ "$1" = incidents ] || {PATHMESH} "$@" | jq 'del(.verdict, .problems, .state_hash)'\n""")
    assert shell.run(REPORT) == (1, "Verdict: UNKNOWN (the agent is too old for this script)\n\n")
    assert shell.run(AGREE) == (5, "")


def test_a_node_that_is_behind_or_mistaken_for_another_does_not_agree(cluster: Cluster, shell: Shell, tmp_path: Path) -> None:
    earlier = tmp_path / "earlier.json"
    earlier.write_bytes(cluster.nodes[1].ask("GET", "/v1/dump").body)
    set_comment(cluster, "newer")
    shell.remote = {"n1": shell.remote["n2"], "n2": f"cat {earlier}"}
    assert shell.run(AGREE) == (1, "n1: the response is not from this node\nn2: differs from the local node\n")


def test_the_write_is_repeated_and_keeps_a_competing_change(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    competing = ["theirs"]

    class RacedConnection(http.client.HTTPConnection):
        def request(self, method: str, *arguments: Any) -> None:
            if method == "PATCH" and competing:
                set_comment(cluster, competing.pop())
            super().request(method, *arguments)

    with monkeypatch.context() as patch:
        patch.setattr(http.client, "HTTPConnection", RacedConnection)
        patch.setattr(sys, "argv", ["add-comment", "vmpool-a", "mine"])
        patch.setenv("PATHMESH_SOCKET", str(cluster.nodes[0].socket))
        exec(ADD_COMMENT, {})
        patch.setattr(sys, "argv", ["add-comment", "no-such-lun", "mine"])
        with pytest.raises(SystemExit, match="not-found"):
            exec(ADD_COMMENT, {})
    assert cluster.nodes[0].get(LUN_ROUTE)["options"]["comment"] == "theirs mine"


def test_nothing_passes_with_an_unreachable_node(cluster: Cluster, shell: Shell) -> None:
    first, second = cluster.nodes
    second.stop()
    try:
        assert shell.run(AGREE) == (1, "n2: no response\n")
        wait_for("n1 notices", lambda: first.get("/v1/check")["status"] != "OK")
        status, report = shell.run(REPORT)
        assert status == 1 and not report.startswith("Verdict: OK") and "n2" in report.splitlines()[1]
    finally:
        second.start_agent()
