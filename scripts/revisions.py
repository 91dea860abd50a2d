"""Earlier revisions of Pathmesh from the git history, for benchmarks and upgrade drills. They run on today's libraries."""

import re
import runpy
import subprocess
import sys
from pathlib import Path

CHECKOUT = Path(__file__).parents[1]
PREVIOUS_RELEASE = "10e54279"
"""The oldest commit beside which this version works in a cluster."""
PACKAGES = ("agent", "apply", "gossip", "store")


def extract_revision(revision: str, directory: Path, *, compiled: bool = True) -> None:
    """Unpack a revision into a new directory. `pathmesh` runs that code if `PYTHONPATH` is the directory.

    Raises OSError if the revision is not in the git history.
    """
    archive = subprocess.run(["git", "archive", "--end-of-options", revision], cwd=CHECKOUT, capture_output=True, check=False)
    if archive.returncode:
        raise OSError(f"the revision {revision} is not in the git history: fetch it first")
    directory.mkdir()
    subprocess.run(["tar", "-x", "-C", directory], input=archive.stdout, check=True)
    _stamp(directory)
    if compiled:
        compile_packages(directory)


def _stamp(directory: Path) -> None:
    """Give the tree the version of its build, by which other nodes judge its age. The first commits have a fixed version."""
    script, module = directory / "packaging/wheel/version.py", directory / "agent/__init__.py"
    if script.exists():
        version = runpy.run_path(str(script))["version"]()
        module.write_text(re.sub(r"(?m)^__version__ = .*", f'__version__ = "{version}"', module.read_text()))


def compile_packages(directory: Path) -> None:
    """Write the bytecode, as an installation does. A process that compiles its modules starts more slowly and needs more memory."""
    subprocess.run([sys.executable, "-m", "compileall", "-q", *PACKAGES], cwd=directory, check=True)
