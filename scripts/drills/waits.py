"""Helpers with which drills wait for conditions, run commands and inspect nodes."""

import json
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

from scripts.cluster.nodes import PATHMESH, Node, wait_for
from scripts.drills.acknowledged_edits import DRILL_WAIT_SECONDS

_T = TypeVar("_T")


def until(description: str, poll: Callable[[], _T]) -> _T:
    """Poll until the result is truthy, and return it. Fail after `DRILL_WAIT_SECONDS`."""
    return wait_for(description, poll, DRILL_WAIT_SECONDS, 0.1)


def wait_for_finding(node: Node, code: str) -> None:
    """Wait until the node's doctor reports a finding with this code."""
    until(f"{node.name} reports {code}", lambda: any(finding["code"] == code for finding in node.get("/v1/doctor")["findings"]))


def wait_for_node_state(viewer: Node, other: Node, state: str) -> None:
    """Wait until `viewer` shows `other` in this state."""
    until(f"{viewer.name} sees {other.name} {state}", lambda: viewer.get(f"/v1/nodes/{other.name}")["state"] == state)


def wait_for_maps(node: Node, *names: str) -> None:
    """Wait until the host has exactly these maps and its agent is in sync."""
    until(f"{node.name} has {names}", lambda: {m["name"] for m in json.loads(node.ask_host("show maps json"))["maps"]} == {*names})
    until(f"{node.name} is in sync", lambda: node.get("/v1/apply")["apply"]["state"] == "in-sync")


def create_join_token(node: Node, **body: str | int) -> str:
    """Create a join token."""
    return str(node.ask("POST", "/v1/members/tokens", body).json["token"])


def command(node: Node, *args: str, prefix: tuple[str, ...] = ()) -> str:
    """Run a `pathmesh` command that must succeed, and return all of its output. `prefix` is prepended to the command line."""
    if prefix:
        line = [*prefix, str(PATHMESH), "--config", str(node.directory / "pathmesh.toml"), "--socket", str(node.socket), *args]
        result = subprocess.run(line, capture_output=True, text=True, timeout=DRILL_WAIT_SECONDS, check=False)
    else:
        result = node.run(*args, check=False, seconds=DRILL_WAIT_SECONDS)
    assert result.returncode == 0, f"{node.name}: {args[0]}: {result.stderr}"
    return result.stdout + result.stderr


def assert_refused(node: Node, *args: str, naming: str) -> None:
    """Assert that a command fails without a traceback, and that its error message contains `naming`."""
    result = node.run(*args, check=False, seconds=DRILL_WAIT_SECONDS)
    explained = naming in result.stderr.replace(str(node.directory), "") and "Traceback" not in result.stderr
    assert result.returncode and explained, f"{args[0]} should fail naming {naming!r}: exit {result.returncode}: {result.stderr[-400:]}"


def pid(node: Node) -> int:
    """Return the process id of a running agent."""
    assert node.agent is not None
    return node.agent.pid


def peak_mib(node: Node) -> int:
    """Return the agent's peak resident memory, in MiB."""
    return int(Path(f"/proc/{pid(node)}/status").read_text().partition("VmHWM:")[2].split()[0]) // 1024
