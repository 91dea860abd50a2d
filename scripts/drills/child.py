"""The process of one drill, as the runner starts it: NAME DIRECTORY SEED. It prints the outcome as JSON."""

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
