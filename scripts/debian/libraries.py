"""The wheel's dependencies, either as Debian package relations or bundled in their locked versions."""

import platform
import shutil
import sys
from importlib.metadata import Distribution, distributions
from pathlib import Path
from typing import NamedTuple

from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from scripts.hostlab.cache import TREE, run
from scripts.hostlab.errors import LabError

LOCK = TREE / "packaging/requirements.txt"
BUNDLED_DEPENDS = ("python3 (>= 3.11)", "python3 (<< 3.12)", "libc6 (>= 2.36)", "libgcc-s1", "libstdc++6", "libudev1")
_DEBIAN_NAMES = {"pynacl": "nacl", "pyzmq": "zmq"}
_RELATIONS = {">=": ">=", "<": "<<"}


class Runtime(NamedTuple):
    """What the bundled libraries must run on, and the lock file that has them with the project's `extra`."""

    python: str
    glibc_minor: int
    lock: Path = LOCK
    extra: str = ""


DEBIAN_12 = Runtime("3.11", 36)


def _requirements(project: Distribution, python: str, extra: str = "") -> list[Requirement]:
    environment = {"extra": extra, "python_version": python, "python_full_version": f"{python}.2"}
    return [req for req in map(Requirement, project.requires or ()) if req.marker is None or req.marker.evaluate(environment)]


def debian_depends(project: Distribution) -> list[str]:
    """Return the Debian 13 package relations that correspond to the project's requirements."""
    depends = ["python3 (>= 3.13)"]
    for requirement in _requirements(project, "3.13"):
        name = canonicalize_name(requirement.name)
        package = f"python3-{_DEBIAN_NAMES.get(name, name)}"
        if any(bound.operator not in _RELATIONS for bound in requirement.specifier):
            raise LabError(f"pyproject.toml: {requirement} cannot be expressed as a dpkg relation", "bound a library by >= and < only")
        depends += sorted(f"{package} ({_RELATIONS[bound.operator]} {bound.version})" for bound in requirement.specifier) or [package]
    return depends


def bundle(project: Distribution, target: Path, work: Path, runtime: Runtime = DEBIAN_12) -> list[str]:
    """Copy the libraries that the project needs into `target`, and return their names and versions.

    Licences are included. The build tools in the lock file are not.
    """
    tags = ["manylinux2014", *(f"manylinux_2_{minor}" for minor in range(17, runtime.glibc_minor + 1))]
    run(
        sys.executable, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-compile", "--no-deps", "--require-hashes",
        "--only-binary=:all:", f"--python-version={runtime.python}",
        *(f"--platform={tag}_{platform.machine()}" for tag in reversed(tags)),
        "--target", work, "--requirement", runtime.lock,
    )  # fmt: skip
    locked = {canonicalize_name(library.name): library for library in distributions(path=[str(work)])}
    bundled: dict[str, Distribution] = {}
    pending = _requirements(project, runtime.python, runtime.extra)
    while pending:
        name = canonicalize_name(pending.pop().name)
        if name not in locked:
            raise LabError(f"{runtime.lock} lacks {name}", "run ./scripts/lock")
        if name not in bundled:
            bundled[name] = locked[name]
            pending += _requirements(locked[name], runtime.python)
    for library in bundled.values():
        for file in library.files or ():
            if not {"..", "tests", "__pycache__"} & set(file.parts):
                (target / file).parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(work / file, target / file)
    return [f"{name} {bundled[name].version}" for name in sorted(bundled)]
