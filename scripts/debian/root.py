"""A minimal Debian root that runs systemd in its own namespaces, with no disks and only a loopback network."""

import contextlib
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from scripts.cluster.nodes import wait_for
from scripts.hostlab.cache import run
from scripts.hostlab.errors import LabError
from scripts.hostlab.packages import network_options, sources_of

_ENVIRONMENT = {"PATH": "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "LANG": "C.UTF-8", "DEBIAN_FRONTEND": "noninteractive"}
_ALLOWED_UNITS = ("systemd-journald", "pathmesh", "peer", "simulated-host")
"""The only units that may start. The real multipathd and udev are installed but must not touch this machine's kernel."""


@dataclass(frozen=True)
class DebianRoot:
    """A running root: its directory on this machine and the PID of its systemd."""

    path: Path
    pid: int

    def sh(self, script: str, *, online: bool = False) -> str:
        """Run a bash script in the root and return its combined output. Raises LabError if it fails.

        `online` gives the script the machine's network, for downloads.
        """
        enter = ["nsenter", f"--target={self.pid}", "--mount", "--pid", "--uts", "--ipc", *([] if online else ["--net"])]
        proxies = {name: value for name, value in os.environ.items() if online and name.lower().endswith("_proxy")}
        result = subprocess.run(
            [*enter, "timeout", "900", "bash", "-euo", "pipefail", "-c", script], env=_ENVIRONMENT | proxies, stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace", check=False,
        )  # fmt: skip
        if result.returncode:
            raise LabError(f"{self.path.name}: {script}: exit {result.returncode}\n{result.stdout[-6000:]}")
        return result.stdout.strip()

    def apt(self, arguments: str) -> str:
        """Run apt-get, keeping locally modified configuration files."""
        command = f"apt-get -qy --no-install-recommends -oDpkg::Use-Pty=0 -oDpkg::Options::=--force-confold {arguments}"
        self.sh(f"{command} --download-only", online=True)
        return self.sh(command)

    def use_sources(self, release: str) -> None:
        """Switch the package sources to the given release."""
        self.sh("rm -f /etc/apt/sources.list /etc/apt/sources.list.d/*")
        with tempfile.TemporaryDirectory() as directory:
            for path in sources_of(release, Path(directory)):
                shutil.copy(path, self.path / "etc/apt/sources.list.d")
        self.sh("apt-get -q --error-on=any update", online=True)


def bootstrap_root(release: str, mmdebstrap: Path, path: Path) -> None:
    """Create a root at `path` with the essential packages, apt and systemd."""
    with tempfile.TemporaryDirectory() as directory:
        run(
            "unshare", "--mount", "perl", mmdebstrap, "--quiet", "--mode=root", "--variant=apt", "--format=directory", "--include=systemd",
            "--dpkgopt=force-unsafe-io", "--skip=cleanup/apt/lists", '--aptopt=Acquire::Languages "none"',
            *(f"--aptopt={line.rstrip(';')}" for line in network_options()), release, path, *sources_of(release, Path(directory)),
        )  # fmt: skip
    shutil.copy("/etc/hosts", path / "etc/hosts")
    for kind in ("service", "socket", "mount", "automount", "swap", "timer", "path"):
        (path / f"etc/systemd/system/{kind}.d").mkdir()
        (path / f"etc/systemd/system/{kind}.d/may-run.conf").write_text("[Unit]\nConditionPathExists=/etc/may-run/%p\n")
    for name in _ALLOWED_UNITS:
        (path / "etc/may-run" / name).mkdir(parents=True)


@contextlib.contextmanager
def booted(path: Path) -> Iterator[DebianRoot]:
    """Boot the root and yield it. On exit, only its directory remains."""
    unshare = ["unshare", "--mount", "--pid", "--net", "--uts", "--ipc", "--cgroup", "--kill-child", Path(__file__).with_name("boot"), path]
    with _control_group() as group:
        command = ["sh", "-c", 'echo $$ > "$0/cgroup.procs" && exec setpriv --pdeathsig=KILL "$@"', group, *unshare]
        with subprocess.Popen(command, env=_ENVIRONMENT, stdin=subprocess.DEVNULL, start_new_session=True) as process:

            def systemd() -> int | None:
                if process.poll() is not None:
                    raise LabError(f"{path.name}: its systemd ended with {process.returncode}", "the machine must allow new namespaces")
                pids = (int(pid) for pid in (group / "init.scope/cgroup.procs").read_text().split())
                return next((pid for pid in pids if Path(f"/proc/{pid}/comm").read_text() == "systemd\n"), None)

            try:
                root = DebianRoot(path, wait_for(f"{path.name} has its systemd", systemd, 60))
                wait_for(f"{path.name} is up", lambda: root.sh("systemctl is-active basic.target || true") == "active", 60, 0.2)
                yield root
            finally:
                process.kill()


@contextlib.contextmanager
def _control_group() -> Iterator[Path]:
    """Yield a new cgroup below that of this process, for the root's systemd to manage."""
    mounts = [words[1] for words in map(str.split, Path("/proc/mounts").read_text().splitlines()) if words[2] == "cgroup2"]
    if not mounts or not os.access(mounts[0], os.W_OK):
        raise LabError("no writable cgroup2 file system is mounted", "the systemd of each root needs one; run this on a (virtual) machine")
    own = next(line[3:] for line in Path("/proc/self/cgroup").read_text().splitlines() if line.startswith("0::"))
    group = Path(tempfile.mkdtemp(prefix="pathmesh-package-", dir=mounts[0] + own))
    group.chmod(0o755)
    try:
        yield group
    finally:
        wait_for("the root's processes have ended", lambda: "populated 0" in (group / "cgroup.events").read_text(), 60)
        for directory, _, _ in os.walk(group, topdown=False):
            Path(directory).rmdir()
