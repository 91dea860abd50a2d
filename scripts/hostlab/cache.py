"""The lab's build cache: a directory outside the source tree whose entries are named by a hash of their inputs."""

import contextlib
import fcntl
import hashlib
import os
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from scripts.hostlab.errors import LabError

TREE = Path(__file__).resolve().parents[2]


def cache_dir() -> Path:
    """Return `PATHMESH_LAB_DIR` if it is set, or else `pathmesh-lab` in the user's cache directory."""
    override = os.environ.get("PATHMESH_LAB_DIR")
    if override:
        return Path(override).absolute()
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache").absolute() / "pathmesh-lab"


def entry_path(kind: str, *inputs: object) -> Path:
    """Return the path of the cache entry for this kind and these inputs. The entry may not exist yet."""
    digest = hashlib.sha256("\0".join(map(str, inputs)).encode()).hexdigest()[:16]
    return cache_dir() / f"{kind}-{digest}"


def build_entry(target: Path, make: Callable[[Path], None]) -> Path:
    """Build a cache entry unless it exists, and delete older entries of the same kind.

    `make` runs under a lock in a temporary sibling directory, which is renamed to `target` when it is complete.
    """
    if target.is_dir():
        return target
    target.parent.mkdir(parents=True, exist_ok=True)
    kind = target.name.rpartition("-")[0]
    with _locked(target.parent / f"{kind}.lock"):
        if target.is_dir():
            return target
        for leftover in target.parent.glob(f".{kind}-*"):  # Left by an interrupted build.
            shutil.rmtree(leftover)
        unfinished = Path(tempfile.mkdtemp(prefix=f".{target.name}.", dir=target.parent))
        unfinished.chmod(0o755)
        try:
            make(unfinished)
            unfinished.rename(target)
        except BaseException:
            shutil.rmtree(unfinished, ignore_errors=True)
            raise
        for old in target.parent.glob(f"{kind}-*"):
            if old != target:
                shutil.rmtree(old, ignore_errors=True)
    return target


def require_tools(tools: Sequence[str], purpose: str) -> None:
    """Raise a LabError that lists the missing programs, if there are any."""
    path = f"{os.environ.get('PATH', '')}:/usr/sbin:/sbin"
    missing = [tool for tool in tools if shutil.which(tool, path=path) is None]
    if missing:
        packages = sorted({_PACKAGES.get(tool, tool) for tool in missing})
        raise LabError(f"{', '.join(missing)} not found: {purpose} needs it", f"on Debian: apt-get install {' '.join(packages)}")


_PACKAGES = {
    "apt-get": "apt", "apt-config": "apt", "dpkg-deb": "dpkg", "mke2fs": "e2fsprogs", "ip": "iproute2", "unshare": "util-linux",
    "mount": "mount", "chroot": "coreutils", "nsenter": "util-linux", "cc": "gcc libc6-dev",
    "qemu-system-x86_64": "qemu-system-x86", "debugfs": "e2fsprogs", "taskset": "util-linux", "strip": "binutils", "readelf": "binutils",
}  # fmt: skip


def run(*command: str | Path, cwd: Path | None = None, env: dict[str, str] | None = None, seconds: float = 900) -> str:
    """Run a program and return its output. Raises LabError with its last error lines if it fails."""
    argv = [str(word) for word in command]
    search = {"PATH": f"{os.environ.get('PATH', '')}:/usr/sbin:/sbin"}
    try:
        result = subprocess.run(
            argv, cwd=cwd, env={**os.environ, **search, **(env or {})}, stdin=subprocess.DEVNULL, capture_output=True, text=True,
            errors="replace", timeout=seconds, check=False,
        )  # fmt: skip
    except (OSError, subprocess.TimeoutExpired) as error:
        raise LabError(f"{argv[0]}: {error}") from error
    if result.returncode:
        lines = [line for line in (result.stderr or result.stdout).splitlines() if line.strip()]
        errors = [line for line in lines if line.lstrip().startswith(("E:", "ERROR", "error"))] or lines
        raise LabError(f"{Path(argv[0]).name} {' '.join(argv[1:3])} …: exit {result.returncode}: {' | '.join(errors[-3:])[:600]}")
    return result.stdout


@contextlib.contextmanager
def _locked(path: Path) -> Iterator[None]:
    """Hold an exclusive lock, so that concurrent builders on this machine wait and then find the entry built."""
    with path.open("w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield
