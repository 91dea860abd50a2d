"""The manual's commands for installing, trying and removing Pathmesh, run as typed in a Debian root."""

import shlex
import shutil
import sys
import tempfile
from pathlib import Path

from scripts.debian.root import DebianRoot
from scripts.hostlab.cache import TREE, run
from scripts.hostlab.errors import LabError
from scripts.manual.pages import LOCAL, Excerpt, PageError
from scripts.manual.real_hosts import INSTALL_PACKAGE, INSTALL_PIP, REMOVE_PACKAGE, REMOVE_PIP
from scripts.manual.runner import run_page
from scripts.manual.tour import toured_demo

CLONE = "srv/clone"


def follow_apt_instructions(root: DebianRoot) -> None:
    """Install and remove Pathmesh with apt. The packages must be in dist/. Raises LabError if a step fails."""
    _copy_sources(root.path / CLONE)
    for package in (TREE / "dist").glob("pathmesh_*.deb"):
        shutil.copy(package, root.path / CLONE)
    follow(root, INSTALL_PACKAGE)
    follow(root, REMOVE_PACKAGE)


def follow_pip_instructions(root: DebianRoot) -> None:
    """Install and remove Pathmesh with pip, from the clone that `follow_apt_instructions` left. Raises LabError if a step fails."""
    root.apt("install python3-venv")
    _share_package_index(root)
    follow(root, INSTALL_PIP)
    follow(root, REMOVE_PIP)


def follow_tour(root: DebianRoot) -> None:
    """Take the tour of the demo as an ordinary user. Raises LabError if a step fails."""

    def run_command(_node: str, command: str) -> tuple[int, str]:
        as_user = f"setpriv --reuid=nobody --regid=nogroup --clear-groups bash -c {shlex.quote(command)}"
        output, _, status = root.sh(f"cd /srv/tour; set +e; {as_user}; printf '\\n%s' $?").rpartition("\n")
        return int(status), output

    root.apt("install curl")
    root.sh("install -d -o nobody /srv/tour")
    try:
        with toured_demo(run_command):
            pass
    except PageError as error:
        raise LabError(str(error)) from error


def follow(root: DebianRoot, excerpt: Excerpt) -> None:
    """Run the commands of an excerpt in `CLONE`. Raises LabError if a step fails."""

    def run_command(node: str, command: str) -> tuple[int, str]:
        if node == LOCAL:
            return (0, "") if command == "./scripts/package" else (1, "expected the command that built the packages for this check")
        # Only downloads get the machine's network. apt downloads first, so that the package's scripts run without it.
        if command.startswith("apt "):
            root.sh(f"cd /{CLONE}; {command} --yes --download-only", online=True)
        return 0, root.sh(f"cd /{CLONE}; {{ {command}\n}} <<< y", online="/pip install " in command)

    try:
        run_page(excerpt, run_command)
    except PageError as error:
        raise LabError(str(error)) from error


def _copy_sources(target: Path) -> None:
    """Copy the files of the source distribution, because this tree may have no repository or may have uncommitted changes."""
    with tempfile.TemporaryDirectory() as directory:
        run(sys.executable, "-m", "hatchling", "build", "--target", "sdist", "--directory", directory, cwd=TREE)
        target.mkdir()
        run("tar", "-xf", *Path(directory).glob("*.tar.gz"), "-C", target, "--strip-components=1", "--exclude=PKG-INFO")


def _share_package_index(root: DebianRoot) -> None:
    """Let pip in the root use the same package index and certificates as pip on this machine."""
    settings = {}
    for line in sorted(run(sys.executable, "-m", "pip", "config", "list").splitlines(), reverse=True):  # The environment comes last.
        name, _, value = line.partition("=")
        settings[name.rpartition(".")[2]] = value.strip("'")
    lines = ["[global]"]
    if "index-url" in settings:
        lines.append(f"index-url = {settings['index-url']}")
    if "cert" in settings:
        shutil.copy(settings["cert"], root.path / "etc/pip-certificates.pem")
        lines.append("cert = /etc/pip-certificates.pem")
    (root.path / "etc/pip.conf").write_text("\n".join(lines) + "\n")
