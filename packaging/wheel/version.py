"""The version of what is built, from git: `0.1.TIME.N+gCOMMIT`; run as a program it prints it.

TIME is that of the newest commit (UTC), which a shallow clone knows too. N counts the commits since the first one of that time: a rebase
makes many in one second, and a clock may be wrong. An sdist has its version written down, and hatchling takes that without asking here.
"""

import runpy
import subprocess
import sys
import time
from pathlib import Path

ROOT = Path(__file__).parents[2]
SERIES = "0.1"
ARCHIVED = "$Format:%ct %H$"
"""`git archive` fills it in: export-subst in gitattributes(5)."""


def version() -> str:
    """The version of this tree. Where nothing tells its commit it is the source's own, which is below all that come from git."""
    if (ROOT / ".git").exists():
        try:
            return _of_history()
        except (OSError, subprocess.CalledProcessError) as fault:
            print(f"pathmesh: git does not tell the version: {fault}", file=sys.stderr)
    if not ARCHIVED.startswith("$"):
        seconds, commit = ARCHIVED.split()
        return _text(int(seconds), 0, commit)
    return str(runpy.run_path(str(ROOT / "agent/__init__.py"))["__version__"])


def _of_history() -> str:
    # The repository is named, not searched for: so it is this tree's, and root can build what a user has cloned.
    command = ["git", f"--git-dir={ROOT / '.git'}", "rev-list", "--timestamp", "--topo-order", "HEAD", "--"]
    commits = [line.split() for line in subprocess.check_output(command, text=True).splitlines()]
    seconds, since = max((int(stamp), place) for place, (stamp, _) in enumerate(commits))
    return _text(seconds, since, commits[0][1])


def _text(seconds: int, since: int, commit: str) -> str:
    return f"{SERIES}.{time.strftime('%Y%m%d%H%M%S', time.gmtime(seconds))}.{since}+g{commit[:7]}"


if __name__ == "__main__":
    print(version())
