"""The child process that runs one drill. Its arguments are NAME DIRECTORY SEED, and it prints the result as JSON."""

import dataclasses
import json
import sys
from pathlib import Path

from scripts.cluster import nodes
from scripts.cluster.forked import ForkingLauncher
from scripts.drills.catalogue import DRILLS
from scripts.drills.harness import DrillHarness

if __name__ == "__main__":
    name, directory, seed = sys.argv[1:]
    if ForkingLauncher.server.inherit():
        nodes.LAUNCHER_CLASS = ForkingLauncher
    rig = DrillHarness(Path(directory), int(seed))
    try:
        print(json.dumps(dataclasses.asdict(DRILLS[name].run(rig))), flush=True)
    finally:
        rig.cluster.stop()
