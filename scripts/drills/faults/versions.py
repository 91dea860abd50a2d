"""A rolling upgrade drill from the released version to this one."""

import re
import subprocess
import sys
from pathlib import Path

from scripts.cluster.nodes import Node
from scripts.drills.acknowledged_edits import DRILL_WAIT_SECONDS
from scripts.drills.drill import drill
from scripts.drills.harness import DrillHarness
from scripts.drills.machine import RELEASED, Requirement, Unavailable
from scripts.drills.waits import assert_refused, until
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
    f"a cluster of {RELEASED} is upgraded node by node, then raised to level 3",
    need=Requirement.HISTORY,
    how="the old code runs on today's libraries",
    long=True,
)
def upgrade(rig: DrillHarness) -> str:
    old = _install_released(rig.directory / "released")
    n1, n2, n3 = nodes = rig.prepare(3)
    for node in nodes:
        _old_settings(node)
    rig.create_cluster("admin", "editor", prefix=old)
    initial_level = n1.get("/v1/cluster/level")["level"]
    assert initial_level < 3, "this is not the released version"

    def restart(node: Node, prefix: tuple[str, ...] = ()) -> None:
        node.stop(seconds=DRILL_WAIT_SECONDS)
        node.prepare()
        if prefix:
            _old_settings(node)
        with rig.timed_recovery():
            node.start_agent(prefix=prefix)
            for writer in nodes:
                rig.wait_writable(writer)

    restart(n1)
    restart(n2)
    restart(n2, old)
    restart(n2)
    assert_refused(n1, "cluster", "level", "--raise", "3", naming="n3")
    restart(n3)
    until("all speak level 3", lambda: all((member["level"] or 0) >= 3 for member in n1.get("/v1/cluster/level")["members"]))
    n1.run("cluster", "level", "--raise", "3")
    until("all are at level 3", lambda: all(node.get("/v1/cluster/level")["level"] == 3 for node in nodes))
    restart(n3)
    return f"all wrote at each step, also after one downgrade; level {initial_level} to 3 only after all were upgraded"
