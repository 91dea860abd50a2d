"""`scripts/coverage` counts the lines of child processes, and adds up the branches by folder."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from scripts.cluster.patience import patient
from scripts.folder_coverage import coverage_by_folder

ROOT = Path(__file__).parents[2]

# Each child process calls a function that no other process calls. The parent itself calls none of them.
CHILDREN = """
import signal, subprocess, sys
from pathlib import Path
from agent.demo.nodes import Launcher
from scripts.cluster.forked import ForkedProcess, ForkingLauncher
from scripts.cluster.nodes import PATHMESH, Cluster

cluster = Cluster(Path(sys.argv[1]), 1)
(node,) = cluster.nodes
try:
    node.launcher = ForkingLauncher((str(PATHMESH),))
    node.run("init", "--manage")
    node.start_agent()
    assert isinstance(node.agent, ForkedProcess)
    node.get("/v1/members")
    assert node.stop() == 0

    node.launcher = Launcher((str(PATHMESH),))
    node.start_agent()
    node.get("/v1/members/tokens")
    assert node.stop() == 0
finally:
    cluster.stop()
    ForkingLauncher.server.close()

def run_elsewhere(program):
    return subprocess.run([sys.executable, "-c", f"import os, signal, store.shell; {program}"], cwd="/").returncode

assert run_elsewhere("store.shell._encode(''); os._exit(7)") == 7
assert run_elsewhere("store.shell.in_sentence(''); signal.raise_signal(signal.SIGTERM)") == -signal.SIGTERM
"""


def test_branches_add_up_in_every_folder_above_a_file():
    counts = {"a/b/x.py": (2999, 1), "a/y.py": (1, 1), "a-z/y.py": (4, 0), "c/__init__.py": (0, 0)}
    files = {name: {"summary": {"num_branches": count, "missing_branches": missed}} for name, (count, missed) in counts.items()}
    assert [line.split() for line in coverage_by_folder(files)[1:]] == [
        ["3004", "2", "99.9", "%", "."],
        ["3000", "2", "99.9", "%", "a"],
        ["2999", "1", "99.9", "%", "a/b"],
        ["4", "0", "100.0", "%", "a-z"],
    ]


@pytest.mark.nightly
def test_the_lines_of_child_processes_are_counted(tmp_path):
    command = [ROOT / "scripts/coverage", sys.executable, "-c", CHILDREN, tmp_path]
    environment = {**os.environ, "PATHMESH_COVERAGE_DIR": str(tmp_path)}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=patient(600), check=False)
    assert done.returncode == 0 and "has failed" not in done.stdout, done.stderr
    assert {"agent", "apply", "gossip", "store", "store/database"} <= {line.split()[-1] for line in done.stdout.splitlines()}

    files = json.loads((tmp_path / "coverage.json").read_text())["files"]
    functions = {
        "a forked agent": ("agent/api/operations/membership.py", "get_members"),
        "a started agent": ("agent/api/operations/membership.py", "get_tokens"),
        "an agent's database thread": ("store/database/sqlite.py", "Database._load"),
        "os._exit": ("store/shell.py", "_encode"),
        "an unhandled SIGTERM": ("store/shell.py", "in_sentence"),
        "no process": ("agent/api/operations/membership.py", "post_leave"),
    }
    uncounted = [case for case, (file, name) in functions.items() if not files[file]["functions"][name]["executed_lines"]]
    assert uncounted == ["no process"]
