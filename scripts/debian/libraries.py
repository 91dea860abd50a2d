"""The libraries that the wheel needs: as Debian's packages, or brought along in the locked versions."""

import platform
import shutil
import sys
from importlib.metadata import Distribution, distributions
from pathlib import Path

from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from scripts.hostlab.cache import TREE, run
from scripts.hostlab.errors import LabError

LOCK = TREE / "packaging/requirements.txt"
BUNDLED_DEPENDS = ("python3 (>= 3.11)", "python3 (<< 3.12)", "libc6 (>= 2.36)", "libgcc-s1", "libstdc++6", "libudev1")
_DEBIAN_NAMES = {"pynacl": "nacl", "pyzmq": "zmq"}
_RELATIONS = {">=": ">=", "<": "<<"}


def _needs(project: Distribution, python: str) -> list[Requirement]:
    environment = {"extra": "", "python_version": python, "python_full_version": f"{python}.2"}
    return [each for each in map(Requirement, project.requires or ()) if each.marker is None or each.marker.evaluate(environment)]


def of_debian(project: Distribution) -> list[str]:
    """The relations to the packages of Debian 13 that stand for what the project requires."""
    found = ["python3 (>= 3.13)"]
    for each in _needs(project, "3.13"):
        name = canonicalize_name(each.name)
        package = f"python3-{_DEBIAN_NAMES.get(name, name)}"
        if any(bound.operator not in _RELATIONS for bound in each.specifier):
            raise LabError(f"pyproject.toml: {each} cannot be said to dpkg", "bound a library by >= and < only")
        found += sorted(f"{package} ({_RELATIONS[bound.operator]} {bound.version})" for bound in each.specifier) or [package]
    return found


def bundle(project: Distribution, target: Path, work: Path) -> list[str]:
    """Put into `target` what the project needs on Debian 12, with licences and without the lock's tools; their names and versions."""
    tags = ["manylinux2014", *(f"manylinux_2_{minor}" for minor in range(17, 37))]
    run(
        sys.executable, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-compile", "--no-deps", "--require-hashes",
        "--only-binary=:all:", "--python-version=3.11", *(f"--platform={tag}_{platform.machine()}" for tag in reversed(tags)),
        "--target", work, "--requirement", LOCK,
    )  # fmt: skip
    locked = {canonicalize_name(each.name): each for each in distributions(path=[str(work)])}
    taken: dict[str, Distribution] = {}
    wanted = _needs(project, "3.11")
    while wanted:
        name = canonicalize_name(wanted.pop().name)
        if name not in locked:
            raise LabError(f"{LOCK} lacks {name}", "run ./scripts/lock")
        if name not in taken:
            taken[name] = locked[name]
            wanted += _needs(locked[name], "3.11")
    for library in taken.values():
        for file in library.files or ():
            if not {"..", "tests", "__pycache__"} & set(file.parts):
                (target / file).parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(work / file, target / file)
    return [f"{name} {taken[name].version}" for name in sorted(taken)]
