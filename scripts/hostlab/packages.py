"""Downloading and unpacking of Debian packages from the machine's sources, without installing them or changing its package lists."""

import os
import re
import shutil
from collections.abc import Collection
from pathlib import Path

from scripts.hostlab.cache import require_tools, run
from scripts.hostlab.errors import LabError

_NAME = re.compile(r"\s*([a-z0-9][a-z0-9+.-]+)")
RETRIES = 5
RETRY = f'Acquire::Retries "{RETRIES}";'
"""The apt option for download retries, used unless the machine's own configuration sets it."""
_BASE_LIBRARIES = frozenset({"libc6", "libgcc-s1"})


def sources() -> list[Path]:
    """Return the apt source files: the path in `PATHMESH_LAB_SOURCES`, or else the machine's Debian sources."""
    override = os.environ.get("PATHMESH_LAB_SOURCES")
    candidates = [Path(override)] if override else [Path("/etc/apt/sources.list.d/debian.sources"), Path("/etc/apt/sources.list")]
    files = [path for path in candidates if path.is_file() and re.search(r"^\s*(deb|Types:)\s", path.read_text(), re.MULTILINE)]
    if not files:
        listed = " and ".join(map(str, candidates))
        raise LabError(f"no package source in {listed}", "name the file of Debian's package sources in PATHMESH_LAB_SOURCES")
    return files


def release() -> str:
    """Return the codename of this machine's release, for example `bookworm`."""
    text = Path("/etc/os-release").read_text() if Path("/etc/os-release").is_file() else ""
    match = re.search(r'^VERSION_CODENAME="?([a-z]+)', text, re.MULTILINE)
    if match is None:
        raise LabError("/etc/os-release names no release", "the lab is built from the packages of a Debian machine")
    return match[1]


def sources_of(name: str, directory: Path) -> list[Path]:
    """Return the apt source files for a release. For a release other than the machine's, write adapted copies to `directory`."""
    host_release = release()
    if name == host_release:
        return sources()
    suite = re.compile(rf"(?<=\s){host_release}(?=[-/\s]|$)")  # Also matches in `bookworm-updates`.
    copies = []
    for path in sources():
        lines = [line if line.lstrip().startswith("#") else suite.sub(name, line) for line in path.read_text().splitlines()]
        copies.append(directory / path.name)
        copies[-1].write_text("\n".join(lines) + "\n")
    if not any(re.search(rf"\s{name}\b", path.read_text()) for path in copies):
        raise LabError(
            f"no package source for {name}: {sources()[0]} does not name {host_release}", "name one that does in PATHMESH_LAB_SOURCES"
        )
    return copies


class Archive:
    """The package archive of the release `of` (or the machine's), accessed through private package lists in `directory`."""

    def __init__(self, directory: Path, of: str = "") -> None:
        require_tools(["apt-get", "apt-config", "dpkg-deb"], "fetching packages")
        self._directory = directory
        for name in ("lists/partial", "cache/archives/partial", "debs"):
            (directory / name).mkdir(parents=True, exist_ok=True)
        self._apt_options = [f"-oDir::State::Lists={directory}/lists", f"-oDir::Cache={directory}/cache", "-oAPT::Sandbox::User=root"]
        if RETRY in network_options():
            self._apt_options.append(f"-oAcquire::Retries={RETRIES}")
        if of:
            (directory / "sources").mkdir()
            for path in sources_of(of, directory):
                shutil.copy(path, directory / "sources")
            self._apt_options += ["-oDir::Etc::SourceList=/dev/null", f"-oDir::Etc::SourceParts={directory}/sources"]
        self._apt("update", "-qq")

    def download_for(self, root: Path, relations: Collection[str]) -> list[Path]:
        """Download the packages that the root file system `root` lacks to satisfy these dpkg relations, and return their files."""
        state = f"-oDir::State::Status={root}/var/lib/dpkg/status"
        self._apt(state, "satisfy", "-qq", "--download-only", "--no-install-recommends", *relations)
        return sorted((self._directory / "cache/archives").glob("*.deb"))

    def unpack(self, names: Collection[str], target: Path, *, with_libraries: bool = False) -> None:
        """Unpack packages into `target` without running their scripts. `with_libraries` adds the libraries that they depend on."""
        pending, downloaded = list(names), set[str]()
        while pending:
            self._apt("download", "-qq", *pending)
            downloaded.update(pending)
            pending = []
            for deb in sorted((self._directory / "debs").glob("*.deb")):
                run("dpkg-deb", "-x", deb, target)
                if with_libraries:
                    pending += [name for name in _libraries(deb) if name not in downloaded and name not in pending]
                deb.unlink()

    def _apt(self, *arguments: str) -> None:
        run("apt-get", *self._apt_options, *arguments, cwd=self._directory / "debs")


def _libraries(deb: Path) -> list[str]:
    depends = ",".join(run("dpkg-deb", "-f", deb, field) for field in ("Pre-Depends", "Depends"))
    names = [match[1] for part in depends.split(",") if (match := _NAME.match(part))]
    return [name for name in names if name.startswith("lib") and name not in _BASE_LIBRARIES]


def network_options() -> list[str]:
    """Return this machine's apt network options (proxies, certificates, date checks, retries) as `key "value";` lines."""
    lines = run("apt-config", "dump").splitlines()
    pattern = re.compile(r"Acquire::(\S*Proxy\S*|https?::Ca\S*|https?::Verify\S*|Check-Valid-Until|Check-Date|Retries)\s")
    options = [line for line in lines if pattern.match(line) and not line.endswith('"";')]
    return options if any(line.startswith("Acquire::Retries ") for line in options) else [*options, RETRY]
