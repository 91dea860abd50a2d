"""A lab guest: booting a User-Mode Linux process, running commands in it, and stopping it."""

import base64
import contextlib
import http.client
import json
import os
import shlex
import shutil
import signal
import socket
import struct
import subprocess
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from scripts.hostlab import initramfs, processor
from scripts.hostlab.errors import LabError
from scripts.hostlab.image import Image
from scripts.hostlab.network import Net, Network

PORT = 7777
"""The port on which `guest/guest_agent.py` listens."""
BOOT_SECONDS = 300.0
MEMORY_MIB = 320
"""Enough for a guest that runs an agent, the array and LVM. With less, its kernel drops iSCSI connections for lack of memory."""
_LENGTH = struct.Struct(">I")


class CommandFailed(AssertionError):
    """A command in a guest failed unexpectedly."""


@dataclass(frozen=True)
class Done:
    """The result of a command: its exit status (negative for a signal), its output, and whether it timed out (`late`)."""

    code: int
    out: str
    err: str
    late: bool = False

    def json(self) -> Any:
        """Parse the output, whatever the exit status. Raises CommandFailed with the command's error if the output is not JSON."""
        try:
            return json.loads(self.out)
        except ValueError:
            raise CommandFailed(f"exit {self.code} without JSON: {self.out[:200]!r}: {self.err.strip()[-800:]}") from None


@dataclass
class Guest:
    """A lab guest. `share` is the host directory that it mounts as /lab, and `directory` contains its disk and console log."""

    number: int
    name: str
    network: Network
    directory: Path
    share: Path
    pid: int = 0
    started: int = 0
    """The process start time in kernel ticks, which guards against PID reuse."""
    process: "subprocess.Popen[bytes] | None" = None
    """Set only if this process started the guest, and has not killed it yet."""
    systemd: bool = False
    """Whether systemd is the first process and runs the agent with the shipped unit. See `guest/start-systemd`."""

    def boot(
        self, image: Image, *, multipathd: bool = True, memory_mib: int = MEMORY_MIB, root: str = "/dev/ubda", early: Path | None = None
    ) -> None:
        """Start the guest, reusing its disk if one exists. Call `wait` to wait until it is up.

        If `early` names an initramfs, the disk appears as a LUN with two paths, and `root` is the device to mount.
        """
        self.directory.mkdir(parents=True, exist_ok=True)
        taps = self.network.plug(self.number)
        links = [f"vec{net}:transport=tap,ifname={tap},depth=64,gro=1" for net, tap in enumerate(taps)]
        command = [
            *self._scheduling(), *self.network.inside, str(image.kernel), f"mem={memory_mib}M", f"umid={self.name}",
            f"uml_dir={self.directory}/uml", f"ubd0={self.directory / 'disk.cow'},{image.disk}", f"root={root}", "rw",
            "init=/sbin/lab-boot", f"lab.share={self.share}", *self.lab_arguments(multipathd=multipathd), *links, "con=null",
            "con0=null,fd:1", "quiet", "panic=0", *([f"initrd={early}"] if early else []),
        ]  # fmt: skip
        (self.directory / "uml").mkdir(exist_ok=True)
        # The guest's memory is a file, which must be on a file system that allows execution.
        self.launch(command, {**processor.environment(), "TMPDIR": str(memory_directory(self.directory, memory_mib))})

    def _scheduling(self) -> list[str]:
        """Return the command prefix that selects the guest's core and policy.

        The kernel and its programs take turns at every system call. That is much faster on one core, and without preemption.
        """
        cores = sorted(os.sched_getaffinity(0))
        # Parallel tests must not share a core while another is idle, because their boots then exceed systemd's timeouts.
        worker = os.environ.get("PYTEST_XDIST_WORKER", "").removeprefix("gw")
        first = int(worker) if worker.isdecimal() else os.getpid()
        return ["taskset", "--cpu-list", str(cores[(first + self.number) % len(cores)]), "chrt", "--batch", "0"]

    def lab_arguments(self, *, multipathd: bool) -> list[str]:
        """Return the words of the kernel's command line that `guest/init` reads."""
        addresses = ",".join(net.address(self.number) for net in Net)
        switches = [f"lab.{name}={'on' if enabled else 'off'}" for name, enabled in (("multipathd", multipathd), ("systemd", self.systemd))]
        return [f"lab.name={self.name}", f"lab.addresses={addresses}", *switches]

    def launch(self, command: Sequence[str], env: Mapping[str, str]) -> None:
        """Start the process that runs the guest. Its output is the guest's console."""
        with (self.directory / "console.log").open("ab") as log:
            self.process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True, env={**os.environ, **env}
            )
        self.pid, self.started = self.process.pid, start_time(self.process.pid)

    def boot_from_lun(self, image: Image, root: str) -> None:
        """Reboot the guest with its disk as a two-path LUN and `root` as the kernel's root device.

        The initramfs contains the current versions of the files that Debian's hook copies, as after `update-initramfs -u`.
        """
        files = {}
        for name in initramfs.COPIED_FILES:
            with contextlib.suppress(FileNotFoundError):
                files[name] = self.read(f"/{name}")
        self.shutdown()
        initramfs.with_files(image.initramfs, files, self.directory / "initramfs")
        self.boot(image, root=root, early=self.directory / "initramfs")

    def wait(self, seconds: float = BOOT_SECONDS) -> None:
        """Wait until the guest runs commands. Raises LabError with the last console lines if it does not."""
        deadline = time.monotonic() + seconds
        while True:
            try:
                self.run("true", seconds=10)
                return
            except OSError:
                if not self.alive() or time.monotonic() > deadline:
                    state = "does not answer" if self.alive() else "has ended"
                    console_tail = self._console_tail()
                    hint = "guests need ptrace(2): in a container, the capability SYS_PTRACE" if "ptrace" in console_tail else ""
                    raise LabError(f"guest {self.name} {state}: {console_tail}", hint) from None
                time.sleep(0.2)

    def alive(self) -> bool:
        """Return whether the guest's process is running."""
        if self.process is not None:
            self.process.poll()  # Reap the process if it has exited.
        return self.pid > 0 and start_time(self.pid) == self.started != 0

    def console(self) -> str:
        """Return the output of the guest's kernel and init process."""
        return (self.directory / "console.log").read_text(errors="replace")

    def _console_tail(self) -> str:
        lines = self.console().partition("Call Trace")[0].splitlines()
        return " | ".join([line for line in lines if line.strip()][-8:])[-800:]

    def shutdown(self, seconds: float = 20.0) -> None:
        """Flush the guest's disk and power it off."""
        with contextlib.suppress(OSError, CommandFailed):
            self.run("sync", check=False, seconds=5)
            # The delay lets the answer leave the guest. Otherwise this call would wait for its timeout.
            self.start(["sh", "-c", "sleep 0.2; exec busybox poweroff -f"], "/dev/null")
        deadline = time.monotonic() + seconds
        while self.alive() and time.monotonic() < deadline:
            time.sleep(0.05)
        self.kill()

    def kill(self) -> None:
        """Stop the guest immediately, like a power failure."""
        # A kernel that has crashed leaves its other processes, and one of them may keep a core busy.
        if self.alive() or (self.process is not None and not start_time(self.pid)):
            deadline = time.monotonic() + 10
            with contextlib.suppress(ProcessLookupError):  # The group contains the kernel's process and those of the guest's programs.
                os.killpg(self.pid, signal.SIGKILL)
                while time.monotonic() < deadline:
                    self.alive()
                    os.killpg(self.pid, 0)
                    time.sleep(0.02)
        self.process = None
        self.network.unplug(self.number)
        shutil.rmtree(self.directory / "uml", ignore_errors=True)

    # -- operations in the guest --------------------------------------------------------------------------------------

    def run(
        self,
        command: str | Sequence[str],
        *,
        check: bool = True,
        seconds: float = 60.0,
        stdin: bytes = b"",
        env: Mapping[str, str] | None = None,
    ) -> Done:
        """Run an argument list or a shell command line in the guest.

        Raises CommandFailed on a timeout or, with `check`, on a non-zero exit status. Raises OSError if the guest is unreachable.
        """
        argv = ["/bin/sh", "-c", command] if isinstance(command, str) else list(command)
        request = {"do": "run", "command": argv, "seconds": seconds, "stdin": _encoded(stdin), "env": dict(env or {})}
        answer = self._request(request, seconds + 15)
        result = Done(answer["code"], _decoded(answer["out"]), _decoded(answer["err"]), answer["late"])
        if result.late or (check and result.code):
            outcome = f"not done after {seconds:g} s" if result.late else f"exit {result.code}"
            line = command if isinstance(command, str) else shlex.join(command)
            output = (result.err or result.out).strip()[-800:]
            raise CommandFailed(": ".join(filter(None, (self.name, line[:200], outcome, output))))
        return result

    def start(self, command: Sequence[str], log: str, env: Mapping[str, str] | None = None) -> int:
        """Start a background program and return its PID in the guest. Its output goes to the guest's file `log`."""
        return int(self._request({"do": "start", "command": list(command), "log": log, "env": dict(env or {})}, 20)["pid"])

    def read(self, path: str) -> str:
        """Return the text of a file in the guest. Raises FileNotFoundError if it does not exist."""
        result = self.run(["cat", "--", path], check=False)
        if result.code:
            raise FileNotFoundError(f"{self.name}:{path}: {result.err.strip()}")
        return result.out

    def write(self, path: str, text: str) -> None:
        """Write a file in the guest, creating its parent directories."""
        self.run(["sh", "-c", 'mkdir -p "$(dirname "$1")" && cat > "$1"', "sh", path], stdin=text.encode())

    def exists(self, path: str) -> bool:
        """Return whether the path exists in the guest."""
        return self.run(["test", "-e", path], check=False).code == 0

    def clock_offset(self, rounds: int = 20) -> tuple[int, int]:
        """Return the offset to add to the guest's CLOCK_MONOTONIC to get this host's, and its maximum error, in nanoseconds."""
        samples = []
        with self.network.connect(Net.MANAGEMENT.address(self.number), PORT) as connection:
            connection.settimeout(20)
            for _ in range(rounds):
                sent_at = time.monotonic_ns()
                guest_time = _exchange(connection, {"do": "clock"})["ns"]
                half_rtt = (time.monotonic_ns() - sent_at) // 2
                samples.append((half_rtt, sent_at + half_rtt - guest_time))
        half_rtt, offset = min(samples)
        return offset, half_rtt

    def pipe(self, path: str | int, seconds: float = 30.0) -> socket.socket:
        """Return a connection to a unix socket in the guest, or to a TCP port on its loopback address. Raises OSError if it is refused."""
        connection = self.network.connect(Net.MANAGEMENT.address(self.number), PORT)
        try:
            connection.settimeout(seconds)
            answer = _exchange(connection, {"do": "connect", "path": path})
            if "fault" in answer:
                raise ConnectionRefusedError(answer["fault"])
        except BaseException:
            connection.close()
            raise
        return connection

    def _request(self, request: dict[str, Any], seconds: float) -> Any:
        with self.network.connect(Net.MANAGEMENT.address(self.number), PORT) as connection:
            connection.settimeout(seconds)
            answer = _exchange(connection, request)
        if "fault" in answer:
            raise CommandFailed(f"{self.name}: {answer['fault']}")
        return answer


class GuestHttp(http.client.HTTPConnection):
    """An HTTP connection to a unix socket in a guest."""

    SECONDS = 60.0
    """The timeout. A write may wait for the checks of all nodes."""

    def __init__(self, guest: Guest, path: str) -> None:
        super().__init__("localhost", timeout=self.SECONDS)
        self._guest = guest
        self._path = path

    def connect(self) -> None:
        self.sock = self._guest.pipe(self._path, self.SECONDS)


def memory_directory(fallback: Path, mebibytes: int) -> Path:
    """Return the directory for a guest's memory file: /dev/shm if it has room and allows execution, otherwise `fallback`."""
    shared = Path("/dev/shm")
    try:
        stats = os.statvfs(shared)
    except OSError:
        return fallback
    usable = not stats.f_flag & os.ST_NOEXEC and stats.f_bavail * stats.f_frsize > 4 * mebibytes << 20
    return shared if usable else fallback


def _exchange(connection: socket.socket, request: dict[str, Any]) -> Any:
    data = json.dumps(request).encode()
    connection.sendall(_LENGTH.pack(len(data)) + data)
    return json.loads(_recv_exactly(connection, _LENGTH.unpack(_recv_exactly(connection, _LENGTH.size))[0]))


def _recv_exactly(connection: socket.socket, size: int) -> bytes:
    parts = []
    while size:
        part = connection.recv(min(size, 65536))
        if not part:
            raise ConnectionResetError("the guest hung up")
        parts.append(part)
        size -= len(part)
    return b"".join(parts)


def start_time(pid: int) -> int:
    """Return the start time of a process, or 0 if it does not exist or is a zombie."""
    try:
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    except OSError:
        return 0
    return 0 if fields[0] in "ZX" else int(fields[19])


def _encoded(data: bytes) -> str:
    return base64.b64encode(data).decode()


def _decoded(text: str) -> str:
    return base64.b64decode(text).decode("utf-8", "replace")
