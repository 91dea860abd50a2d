"""An environment without the project's extras.

Libraries import optional packages if they find them. In the test environment, structlog loads rich and greenlet, which take memory.
"""

import sys
from pathlib import Path

from scripts.debian.libraries import LOCK
from scripts.hostlab.cache import run


def install_with_pip(work: Path, *project: str | Path) -> Path:
    """Install the locked libraries below `work`, and then the `project`, given as pip's arguments. Return the `pathmesh` program."""
    run(sys.executable, "-m", "venv", "--without-pip", work / "pip")
    install = (sys.executable, "-m", "pip", "--python", work / "pip/bin/python", "install", "--quiet", "--no-deps")
    run(*install, "--require-hashes", "--requirement", LOCK)
    run(*install, "--no-build-isolation", *project)
    return work / "pip/bin/pathmesh"
