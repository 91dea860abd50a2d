"""The runner that starts each drill in its own process group, so that no agent or mount outlives the drill."""

import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

from scripts.cluster.forked import ForkServer
from scripts.drills.drill import Drill, DrillResult
from scripts.drills.machine import CHECKOUT, UNSHARE_MOUNTS, Requirement, skip_reason

DRILL_SECONDS = 1200


def drill_environment() -> dict[str, str]:
    """Return the environment of a drill and its agents."""
    # A drill starts hundreds of processes, so bytecode caching is enabled. Its checks are assertions, so optimisation is disabled.
    return os.environ | {"PYTHONDONTWRITEBYTECODE": "", "PYTHONOPTIMIZE": ""}


def run_drill(drill: Drill, root: Path, seed: int, stop: threading.Event, server: ForkServer | None = None) -> DrillResult:
    """Run one drill in a directory below `root`, which is kept if the drill fails. Setting `stop` aborts the drill.

    With a `server`, the drill forks its agents and commands.
    """
    if drill.need and (reason := skip_reason(drill.need, root)):
        return DrillResult("skipped", reason)
    directory = root / str(drill.number)
    directory.mkdir()
    prefix = UNSHARE_MOUNTS if drill.need in (Requirement.MOUNTS, Requirement.LOOP) else ()
    command = [*prefix, sys.executable, "-m", "scripts.drills.child", drill.name, str(directory), str(seed)]
    env, descriptors = drill_environment(), []
    if server is not None:
        variables, descriptor = server.share()
        env, descriptors = env | variables, [descriptor]
    started = time.monotonic()
    with (
        (directory / "drill.log").open("wb") as log,
        subprocess.Popen(
            command,
            cwd=CHECKOUT,
            env=env,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=log,
            process_group=0,
            pass_fds=descriptors,
        ) as child,
    ):
        while child.poll() is None and time.monotonic() < started + DRILL_SECONDS and not stop.wait(0.1):
            pass
        with contextlib.suppress(ProcessLookupError):
            os.killpg(child.pid, signal.SIGKILL)
        output, _ = child.communicate()
    if not output:
        return DrillResult("BROKEN", f"no outcome after {time.monotonic() - started:.0f} s; exit {child.returncode}")
    outcome = DrillResult(**json.loads(output))
    if not outcome.failed:
        shutil.rmtree(directory)
    return outcome
