"""The child process that runs one drill. Its arguments are NAME DIRECTORY SEED, and it prints the result as JSON."""

import dataclasses
import json
import sys
from pathlib import Path

from scripts.drills.catalogue import DRILLS
from scripts.drills.harness import Rig

if __name__ == "__main__":
    name, directory, seed = sys.argv[1:]
    rig = Rig(Path(directory), int(seed))
    try:
        print(json.dumps(dataclasses.asdict(DRILLS[name].play(rig))), flush=True)
    finally:
        rig.cluster.stop()
