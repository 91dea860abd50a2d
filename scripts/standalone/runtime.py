"""The locked packages from conda-forge: Python with its libraries, and the tools for glibc 2.28. Run this module to update the lock."""

import json
import tempfile
from pathlib import Path
from typing import Any, NamedTuple

from scripts.hostlab import cache
from scripts.hostlab.cache import TREE, run
from scripts.hostlab.errors import LabError

PYTHON, GLIBC_MINOR = "3.15", 28
LOCK = TREE / "packaging/standalone/runtime.txt"
WANTED = (f"python={PYTHON}", f"sysroot_linux-64=2.{GLIBC_MINOR}", "libstdcxx", "patchelf", "zstd-static", "libuv", "grep", "coreutils")
"""libuv provides only its licence: uvloop contains the library, but not that text. The last two are for the checks."""
_COMPILED_PREFIX = "/usr"
"""The prefix that is written into the programs. OpenSSL reads settings below it, so on every host, only root may be able to write there."""
_HEADER = "# Made by `python -m scripts.standalone.runtime`: the packages from conda-forge, with the SHA-256 of each.\n"


class Package(NamedTuple):
    """An installed package. `files` are relative to the prefix."""

    name: str
    version: str
    licence: str
    files: frozenset[str]
    licence_files: list[Path]


class Runtime(NamedTuple):
    """The installed packages."""

    directory: Path

    @property
    def prefix(self) -> Path:
        return self.directory / "prefix"

    @property
    def sysroot(self) -> Path:
        """The files of glibc 2.28."""
        return self.prefix / "x86_64-conda-linux-gnu/sysroot"

    def records(self) -> list[dict[str, Any]]:
        return [json.loads(file.read_text()) for file in sorted(self.prefix.glob("conda-meta/*.json"))]

    def packages(self) -> list[Package]:
        """Return the packages with their licence files. Those of GCC's libraries are among their installed files."""
        packages = []
        for record in self.records():
            unpacked = f"mamba/pkgs/**/{record['name']}-{record['version']}-{record['build']}"
            texts = [file for top in self.directory.glob(unpacked) for file in sorted(top.glob("info/licenses/**/*")) if file.is_file()]
            texts += [self.prefix / name for name in record["files"] if name.startswith("share/licenses/")]
            packages.append(Package(record["name"], record["version"], record["license"], frozenset(record["files"]), texts))
        return packages


def locked() -> dict[str, str]:
    """Return the hash of each `name=version=build`."""
    return dict(line.split() for line in LOCK.read_text().splitlines() if not line.startswith("#"))


def _entry() -> Path:
    return cache.entry_path("standalone", locked(), _COMPILED_PREFIX)


def is_cached() -> bool:
    return _entry().is_dir()


def install() -> Runtime:
    """Return the locked packages, and download them into the cache unless they are there. Raises LabError."""
    return Runtime(cache.build_entry(_entry(), lambda directory: _install(Runtime(directory))))


def _install(runtime: Runtime) -> None:
    try:
        _create(runtime, "--no-deps", "--no-pyc", "--relocate-prefix", _COMPILED_PREFIX, *locked())
    except LabError as error:
        raise LabError(f"cannot download Python: {error}", "the build needs access to conda-forge") from error
    if differing := _hashes(runtime.records()).items() ^ locked().items():
        raise LabError(f"these packages differ from {LOCK}: {', '.join(sorted({name for name, _ in differing}))}")


def _create(runtime: Runtime, *arguments: str) -> str:
    environment = {"MAMBA_ROOT_PREFIX": str(runtime.directory / "mamba"), "MAMBA_REGISTER_ENVS": "false"}
    environment["CONDA_PKGS_DIRS"] = str(runtime.directory / "mamba/pkgs")
    channel = ("--override-channels", "--channel", "conda-forge")
    return run("micromamba", "create", "--yes", "--quiet", "--prefix", runtime.prefix, *channel, *arguments, env=environment)


def _hashes(records: list[dict[str, Any]]) -> dict[str, str]:
    return {f"{record['name']}={record['version']}={record['build']}": record["sha256"] for record in records}


def update_lock() -> None:
    """Lock the newest versions."""
    with tempfile.TemporaryDirectory() as directory:
        plan = json.loads(_create(Runtime(Path(directory)), "--dry-run", "--json", *WANTED))
    hashes = _hashes(plan["actions"]["LINK"])
    LOCK.write_text(_HEADER + "".join(f"{name} {hashes[name]}\n" for name in sorted(hashes)))


if __name__ == "__main__":
    update_lock()
