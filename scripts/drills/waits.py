"""What drills wait for, and ask of a node."""

import json
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

from scripts.cluster.nodes import PATHMESH, Node, wait_for
from scripts.drills.acknowledged_edits import PATIENCE

_Found = TypeVar("_Found")


def until(what: str, look: Callable[[], _Found]) -> _Found:
    """Look until something true is found, with patience."""
    return wait_for(what, look, PATIENCE, 0.1)


def tells(node: Node, code: str) -> None:
    """Until the node's doctor has this finding."""
    until(f"{node.name} tells {code}", lambda: any(found["code"] == code for found in node.get("/v1/doctor")["findings"]))


def sees(viewer: Node, other: Node, state: str) -> None:
    """Until one node shows another in this state."""
    until(f"{viewer.name} sees {other.name} {state}", lambda: viewer.get(f"/v1/nodes/{other.name}")["state"] == state)


def has_maps(node: Node, *names: str) -> None:
    """Until the host has just these maps, and its agent is in sync."""
    until(f"{node.name} has {names}", lambda: {m["name"] for m in json.loads(node.ask_host("show maps json"))["maps"]} == {*names})
    until(f"{node.name} is in sync", lambda: node.get("/v1/apply")["apply"]["state"] == "in-sync")


def token(node: Node, **body: str | int) -> str:
    """A new join token."""
    return str(node.ask("POST", "/v1/members/tokens", body).json["token"])


def command(node: Node, *words: str, prefix: tuple[str, ...] = ()) -> str:
    """All that a command says which must succeed; `prefix` runs it."""
    line = [*prefix, str(PATHMESH), "--config", str(node.directory / "pathmesh.toml"), "--socket", str(node.socket), *words]
    done = subprocess.run(line, capture_output=True, text=True, timeout=PATIENCE, check=False)
    assert done.returncode == 0, f"{node.name}: {words[0]}: {done.stderr}"
    return done.stdout + done.stderr


def refused(node: Node, *words: str, naming: str) -> None:
    """A command must fail, and name the cause."""
    done = node.run(*words, check=False, seconds=PATIENCE)
    clear = naming in done.stderr.replace(str(node.directory), "") and "Traceback" not in done.stderr
    assert done.returncode and clear, f"{words[0]} should fail naming {naming!r}: exit {done.returncode}: {done.stderr[-400:]}"


def pid(node: Node) -> int:
    """The process of a running agent."""
    assert node.agent is not None
    return node.agent.pid


def peak_mib(node: Node) -> int:
    """The most memory that the agent has held."""
    return int(Path(f"/proc/{pid(node)}/status").read_text().partition("VmHWM:")[2].split()[0]) // 1024
