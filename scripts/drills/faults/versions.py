"""A drill that opens the state of the first release with this version."""

import re
import subprocess
import sys
from pathlib import Path

from scripts.cluster.nodes import Node
from scripts.cluster.sample import LUN_A
from scripts.cluster.upgrades import HostsSnapshot
from scripts.drills.acknowledged_edits import DRILL_WAIT_SECONDS
from scripts.drills.drill import drill
from scripts.drills.harness import DrillHarness
from scripts.drills.machine import RELEASED, Requirement, Unavailable
from scripts.drills.waits import command, until, wait_for_maps
from scripts.revisions import extract_revision

OLD_DEPENDENCY = "sse-starlette==3.0.2"
"""The dependency that only the released version requires."""


def _install_released(directory: Path) -> tuple[str, ...]:
    """Unpack the released code, and return the command prefix that runs Pathmesh with it."""
    extract_revision(RELEASED, directory)
    install = [
        sys.executable,
        "-m",
        "pip",
        "install",
        "--disable-pip-version-check",
        "--no-deps",
        "--target",
        str(directory),
        OLD_DEPENDENCY,
    ]
    result = subprocess.run(install, capture_output=True, text=True, check=False)
    if result.returncode:
        raise Unavailable(f"needs {OLD_DEPENDENCY} from a package index: {result.stderr[-200:]}")
    return ("env", f"PYTHONPATH={directory}")


def _old_settings(node: Node) -> None:
    """Remove the settings that the released version does not support."""
    file = node.directory / "pathmesh.toml"
    file.write_text(re.sub(r"\[proxmox\]\n.*\n|chap_file = .*\n", "", file.read_text()))


@drill(
    41,
    f"a cluster of {RELEASED} keeps its state, its level and its hosts' files through an upgrade",
    need=Requirement.HISTORY,
    how="the old code runs on today's libraries",
    long=True,
)
def upgrade(rig: DrillHarness) -> str:
    old = _install_released(rig.directory / "released")
    nodes = rig.prepare(3)
    for node in nodes:
        _old_settings(node)
        node.start_host()
    rig.create_cluster("admin", "editor", prefix=old)
    first = nodes[0]
    command(first, "lun", "add", LUN_A, "--alias", "data", prefix=old)
    command(first, "defaults", "set", "no-path-retry=12", prefix=old)
    command(first, "config", "rollout", "--wait", "60", prefix=old)
    level = first.get("/v1/cluster/level")["level"]
    assert level < 3, "this is not the first release"
    hosts = HostsSnapshot(nodes)

    for node in nodes:
        node.stop(seconds=DRILL_WAIT_SECONDS)
        node.prepare()
    with rig.timed_recovery():
        for node in nodes:
            node.start_agent(wait=False)
    for node in nodes:
        wait_for_maps(node, "data")
    assert [node.get("/v1/cluster/level")["level"] for node in nodes] == [level] * 3
    hosts.assert_unchanged()

    for node in nodes:
        rig.wait_writable(node)
    until("all support level 3", lambda: first.get("/v1/cluster/level")["highest"] >= 3)
    first.run("cluster", "level", "--raise", "3")
    until("all are at level 3", lambda: all(node.get("/v1/cluster/level")["level"] == 3 for node in nodes))
    return f"no host changed at level {level}; all nodes wrote, and the level could be raised"
