"""A wrapper that runs the agent, and lets it scan all open files as often as it would on real hardware.

The pause after that scan grows with its CPU time, and a guest's emulated system calls would make it several times longer. The agent
would then seem cheaper than it is. Usage: paced_agent.py SECONDS
"""

import contextlib
import importlib
import sys

if __name__ == "__main__":
    sys.path[:1] = ["/lab/code", "/opt/pathmesh"]
    with contextlib.suppress(ModuleNotFoundError):  # earlier revisions scan at fixed intervals
        vars(importlib.import_module("apply.volumes.inventory.open_files"))["MAX_PAUSE_SECONDS"] = float(sys.argv[1])
    sys.argv[1:] = ["agent"]
    sys.exit(importlib.import_module("agent.cli").main())
