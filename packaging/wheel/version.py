"""The build version, derived from git as `SERIES.TIME.N+gCOMMIT`. Run this file to print it.

TIME is the time of the newest commit (UTC), which is also available in a shallow clone. N counts the commits since the first one
with that time, because a rebase creates many commits per second and a clock may be wrong. An sdist records its version, and
hatchling uses that without calling this module.
"""

import runpy
import subprocess
import sys
import time
from pathlib import Path

ROOT = Path(__file__).parents[2]
SERIES = runpy.run_path(str(ROOT / "store/series.py"))["SERIES"]
ARCHIVED = "$Format:%ct %H$"
"""Filled in by `git archive`. See export-subst in gitattributes(5)."""


def version() -> str:
    """Return the version of this tree. If the commit is unknown, use the version in the source, which sorts below all git versions."""
    if (ROOT / ".git").exists():
        try:
            return _of_history()
        except (OSError, subprocess.CalledProcessError) as fault:
            print(f"pathmesh: cannot determine the version from git: {fault}", file=sys.stderr)
    if not ARCHIVED.startswith("$"):
        seconds, commit = ARCHIVED.split()
        return _text(int(seconds), 0, commit)
    return str(runpy.run_path(str(ROOT / "agent/__init__.py"))["__version__"])


def _of_history() -> str:
    # An explicit --git-dir selects this tree's repository, and lets root build a tree that another user cloned.
    command = ["git", f"--git-dir={ROOT / '.git'}", "rev-list", "--timestamp", "--topo-order", "HEAD", "--"]
    commits = [line.split() for line in subprocess.check_output(command, text=True).splitlines()]
    seconds, since = max((int(stamp), place) for place, (stamp, _) in enumerate(commits))
    return _text(seconds, since, commits[0][1])


def _text(seconds: int, since: int, commit: str) -> str:
    return f"{SERIES}.{time.strftime('%Y%m%d%H%M%S', time.gmtime(seconds))}.{since}+g{commit[:7]}"


if __name__ == "__main__":
    print(version())
