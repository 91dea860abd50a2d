"""Helpers with which drills wait for conditions, run commands and inspect nodes."""

import json
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

from scripts.cluster.nodes import PATHMESH, Node, wait_for
from scripts.drills.acknowledged_edits import PATIENCE

_Found = TypeVar("_Found")


def until(what: str, look: Callable[[], _Found]) -> _Found:
    """Poll until the result is truthy, and return it. Fail after `DRILL_WAIT_SECONDS`."""
    return wait_for(what, look, PATIENCE, 0.1)


def tells(node: Node, code: str) -> None:
    """Wait until the node's doctor reports a finding with this code."""
    until(f"{node.name} reports {code}", lambda: any(finding["code"] == code for finding in node.get("/v1/doctor")["findings"]))


def sees(viewer: Node, other: Node, state: str) -> None:
    """Wait until `viewer` shows `other` in this state."""
    until(f"{viewer.name} sees {other.name} {state}", lambda: viewer.get(f"/v1/nodes/{other.name}")["state"] == state)


def has_maps(node: Node, *names: str) -> None:
    """Wait until the host has exactly these maps and its agent is in sync."""
    until(f"{node.name} has {names}", lambda: {m["name"] for m in json.loads(node.ask_host("show maps json"))["maps"]} == {*names})
    until(f"{node.name} is in sync", lambda: node.get("/v1/apply")["apply"]["state"] == "in-sync")


def token(node: Node, **body: str | int) -> str:
    """Create a join token."""
    return str(node.ask("POST", "/v1/members/tokens", body).json["token"])


def command(node: Node, *words: str, prefix: tuple[str, ...] = ()) -> str:
    """Run a `pathmesh` command that must succeed, and return all of its output. `prefix` is prepended to the command line."""
    line = [*prefix, str(PATHMESH), "--config", str(node.directory / "pathmesh.toml"), "--socket", str(node.socket), *words]
    result = subprocess.run(line, capture_output=True, text=True, timeout=PATIENCE, check=False)
    assert result.returncode == 0, f"{node.name}: {words[0]}: {result.stderr}"
    return result.stdout + result.stderr


def refused(node: Node, *words: str, naming: str) -> None:
    """Assert that a command fails without a traceback, and that its error message contains `naming`."""
    result = node.run(*words, check=False, seconds=PATIENCE)
    explained = naming in result.stderr.replace(str(node.directory), "") and "Traceback" not in result.stderr
    assert result.returncode and explained, f"{words[0]} should fail naming {naming!r}: exit {result.returncode}: {result.stderr[-400:]}"


def pid(node: Node) -> int:
    """Return the process id of a running agent."""
    assert node.agent is not None
    return node.agent.pid


def peak_mib(node: Node) -> int:
    """Return the agent's peak resident memory, in MiB."""
    return int(Path(f"/proc/{pid(node)}/status").read_text().partition("VmHWM:")[2].split()[0]) // 1024
