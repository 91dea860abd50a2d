"""An iSCSI array outside the guests: Debian's `tgt` in the lab's network namespace, with one portal on each storage network.

It keeps running while guests reboot. tgtd holds the list of targets, so any process that knows the lab's directory can use the array.
"""

import contextlib
import hashlib
import os
import re
import signal
import subprocess
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from scripts.cluster.nodes import wait_for
from scripts.hostlab import cache
from scripts.hostlab.cache import run
from scripts.hostlab.errors import LabError
from scripts.hostlab.machine import start_time
from scripts.hostlab.network import BRIDGE, Net, Network
from scripts.hostlab.packages import Archive, release

PORTALS = tuple(f"{net.address(BRIDGE)}:3260" for net in (Net.SAN_A, Net.SAN_B))
IQN_PREFIX = "iqn.2001-05.com.example.array:"
LUN_MIB = 64
_NAME = re.compile(r"[a-z0-9][a-z0-9-]*")


def _programs() -> Path:
    return cache.entry_path("tgt", release())


def is_built() -> bool:
    """Return whether tgt has been downloaded."""
    return _programs().is_dir()


def build() -> None:
    """Download and unpack tgt and its libraries, unless they are cached. Raises LabError."""

    def unpack(directory: Path) -> None:
        with tempfile.TemporaryDirectory(dir=directory) as work:
            Archive(Path(work)).unpack(["tgt"], directory, with_libraries=True)

    cache.build_entry(_programs(), unpack)


@dataclass(frozen=True)
class Target:
    """A target of the array. Its LUNs start at 1, because LUN 0 is tgt's controller."""

    name: str
    number: int
    unique_wwids: bool = False

    @property
    def iqn(self) -> str:
        return IQN_PREFIX + self.name

    def wwid(self, lun: int = 1) -> str:
        """Return a LUN's WWID. By default, tgt derives it from the numbers of the target and the LUN."""
        if self.unique_wwids:
            return f"360{self.scsi_id(lun)}"
        return f"360000000000000000e000000{self.number:04x}{lun:04x}"

    def scsi_id(self, lun: int) -> str:
        """Return the digits from which tgt derives a LUN's unique WWID."""
        return hashlib.sha256(f"{self.iqn}/{lun}".encode()).hexdigest()[:30]


class Array:
    """The array of one lab. `directory` contains its disks, its log and its control socket.

    Without `unique_wwids`, the LUNs have tgt's default WWIDs, which Pathmesh does not trust to identify a disk.
    """

    def __init__(self, directory: Path, network: Network, *, unique_wwids: bool = False) -> None:
        self.directory = directory
        self._unique_wwids = unique_wwids
        self._network = network
        self._process: subprocess.Popen[bytes] | None = None

    def start(self, portals: Sequence[str] = PORTALS) -> None:
        """Start tgtd without targets, and wait until it answers."""
        self.directory.mkdir()
        listeners = ",".join(f"portal={portal}" for portal in portals)
        command = [*self._network.inside, str(_programs() / "usr/sbin/tgtd"), "--foreground", "--iscsi", listeners]
        with (self.directory / "tgtd.log").open("wb") as log:
            self._process = subprocess.Popen(
                command, cwd=self.directory, env={**os.environ, **_environment()}, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                start_new_session=True,
            )  # fmt: skip
        (self.directory / "pid").write_text(f"{self._process.pid} {start_time(self._process.pid)}")
        wait_for("tgtd answers", self._answers, 30, 0.05)

    def stop(self) -> None:
        """Kill tgtd if it is running."""
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            pid, started = map(int, (self.directory / "pid").read_text().split())
            if start_time(pid) == started != 0:
                os.kill(pid, signal.SIGKILL)
        if self._process is not None:
            self._process.wait()

    def targets(self) -> dict[str, Target]:
        """Return the targets by name."""
        listed = re.findall(rf"^Target (\d+): {re.escape(IQN_PREFIX)}(\S+)$", self._admin("target", "show"), re.MULTILINE)
        return {name: Target(name, int(number), self._unique_wwids) for number, name in listed}

    def add_target(self, name: str, luns: int = 1, *, chap: tuple[str, str] | None = None, initiators: Sequence[str] = ()) -> Target:
        """Create a target with the LUNs 1 to `luns`. Raises LabError if the name is invalid or in use.

        `chap` is the user name and the secret that a login requires. If `initiators` lists names, the target refuses all others.
        """
        existing = self.targets()
        if name in existing or not _NAME.fullmatch(name):
            raise LabError(f"cannot create the target {name!r}", "choose a new name of lower-case letters, digits and hyphens")
        target = Target(name, len(existing) + 1, self._unique_wwids)
        tid = f"--tid={target.number}"
        self._admin("target", "new", tid, f"--targetname={target.iqn}")
        for lun in range(1, luns + 1):
            self.map(target, lun)
        if chap is not None:
            user, secret = chap
            self._admin("account", "new", f"--user={user}", f"--password={secret}")
            self._admin("account", "bind", tid, f"--user={user}")
        for rule in [f"--initiator-name={initiator}" for initiator in initiators] or ["--initiator-address=ALL"]:
            self._admin("target", "bind", tid, rule)
        return target

    def map(self, target: Target, lun: int) -> None:
        """Export a LUN. A LUN that was unmapped returns with its content."""
        disk = self.directory / f"{target.wwid(lun)}.raw"
        run("truncate", f"--size=>{LUN_MIB}M", disk)
        self._admin("logicalunit", "new", f"--tid={target.number}", f"--lun={lun}", f"--backing-store={disk}")
        if target.unique_wwids:
            self._admin("logicalunit", "update", f"--tid={target.number}", f"--lun={lun}", f"--params=scsi_id={target.scsi_id(lun)}")

    def grow(self, target: Target, lun: int, mebibytes: int) -> None:
        """Grow a LUN. It is offline for a moment, because tgt reads a file's size only when it opens the file."""
        disk = self.directory / f"{target.wwid(lun)}.raw"
        run("truncate", f"--size=>{mebibytes}M", disk)
        for parameter in ("online=0", f"path={disk.name}"):
            self._admin("logicalunit", "update", f"--tid={target.number}", f"--lun={lun}", f"--params={parameter}")

    def unmap(self, target: Target, lun: int) -> None:
        """Stop exporting a LUN. The initiators keep its devices."""
        self._admin("logicalunit", "delete", f"--tid={target.number}", f"--lun={lun}")

    def _answers(self) -> bool:
        try:
            self._admin("system", "show")
        except LabError:
            if self._process is not None and self._process.poll() is not None:
                raise LabError(f"tgtd has ended: {(self.directory / 'tgtd.log').read_text()[-600:]}") from None
            return False
        return True

    def _admin(self, mode: str, operation: str, *options: str) -> str:
        program = _programs() / "usr/sbin/tgtadm"
        return run(program, f"--mode={mode}", f"--op={operation}", "--lld=iscsi", *options, cwd=self.directory, env=_environment())


def _environment() -> dict[str, str]:
    libraries = [*_programs().glob("usr/lib/*-linux-gnu"), *_programs().glob("lib/*-linux-gnu")]
    # The socket's path is relative, because an absolute one can exceed the limit of 108 bytes.
    return {"LD_LIBRARY_PATH": ":".join(map(str, libraries)), "TGT_IPC_SOCKET": "control"}
