"""A guest of the lab that resembles a large virtualisation host, and the meters of one program in it.

A guest's own clock keeps running while the guest waits for a core, and counts part of each system call's emulation as user time. User time
is therefore read on this machine, where each process of the guest is a child of the guest's kernel process.
"""

import itertools
import json
import os
from collections import Counter
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import NamedTuple

from scripts.cluster.nodes import wait_for
from scripts.hostlab.errors import LabError
from scripts.hostlab.image import image
from scripts.hostlab.lab import Lab
from scripts.hostlab.machine import Guest
from scripts.hostlab.node import Node

LUNS = 50
PATHS = 4
VOLUMES = 2 * LUNS
OTHER_PROCESSES = 190
FILES_PER_PROCESS = 32
OPEN_FILES = (VOLUMES + OTHER_PROCESSES) * FILES_PER_PROCESS
MEMORY_MIB = 1024
SETUP_SECONDS = 900.0
_LOGIN_UID = 1000
"""The mark of the measured program, which its children inherit."""
_SETUP = ("python3", "/lab/guest/large_host.py")
_COUNTER_SOCKET = "/run/count-calls.sock"


class Usage(NamedTuple):
    """The counters of a guest since the measured program started."""

    opened: float
    links: float
    started: float
    san_bytes: float
    written_bytes: float
    program_seconds: float
    children_seconds: float
    """The user time of all processes that have ended. Nothing else in the guest starts processes during a measurement."""
    multipathd_seconds: float

    def per_minute_since(self, before: "Usage", seconds: float) -> "Usage":
        """Return the rates since an earlier reading."""
        return Usage(*((now - then) * 60 / seconds for now, then in zip(self, before, strict=True)))


class LargeLab(Lab):
    """A lab whose guests have enough memory, and one core each."""

    _cores = itertools.cycle(sorted(os.sched_getaffinity(0)))

    def _boot(self, guest: Guest, *, multipathd: bool) -> None:
        guest.boot(image(self._release), multipathd=multipathd, memory_mib=MEMORY_MIB)
        # The kernel and its programs take turns at every system call, which is much faster on a single core.
        os.sched_setaffinity(guest.pid, {next(self._cores)})


class LargeGuest:
    """A guest of a `LargeLab` that has booted without multipathd."""

    def __init__(self, guest: Guest) -> None:
        self.node = Node(guest)
        self.node.polling = {}
        self.names: dict[str, Counter[str]] = {}
        """The paths of the calls between the last two readings, by kind."""
        self._guest = guest
        self._totals: Counter[str] = Counter()
        self._multipathd = self._program = 0
        """Process IDs on this machine."""

    def build(self) -> None:
        """Create the LUNs, maps, volumes and processes."""
        guest = self._guest
        guest.run([*_SETUP, "luns", str(LUNS), str(PATHS)], seconds=SETUP_SECONDS)
        self._multipathd = self._start(["multipathd", "-d"], "/var/log/multipathd.log", self._has_all_paths)[1]
        guest.run([*_SETUP, "users", str(OTHER_PROCESSES), str(FILES_PER_PROCESS)], seconds=SETUP_SECONDS)
        guest.start(["python3", "/lab/guest/count_calls.py", _COUNTER_SOCKET, str(_LOGIN_UID)], "/var/log/count-calls.log")
        self.wait_until("the counter of calls has started", lambda: guest.exists(_COUNTER_SOCKET))

    def start_measured(self, command: Sequence[str], log: str, is_ready: Callable[[], object]) -> None:
        """Start the program to measure, and wait until it is ready."""
        marked = ["sh", "-c", f'echo {_LOGIN_UID} > /proc/self/loginuid && exec "$@"', "sh", *command]
        self.node.pid, self._program = self._start(marked, log, is_ready)

    def wait_until(self, what: str, condition: Callable[[], object]) -> None:
        """Wait for a step of the setup. Raises LabError as soon as the guest has ended, as all do when the setup of one fails."""

        def holds() -> object:
            if not self._guest.alive():
                raise LabError(f"the guest has ended before {what}")
            return condition()

        wait_for(what, holds, SETUP_SECONDS, 2.0)

    def read(self) -> Usage:
        """Return the counters. This starts no process in the guest."""
        with self._guest.pipe(_COUNTER_SOCKET, 120) as connection, connection.makefile("rb") as reader:
            counts = json.loads(reader.readline())
        if counts["lost"]:
            raise AssertionError(f"the kernel has lost {counts['lost']} audit records")
        self._totals.update(counts["totals"])
        self.names = {kind: Counter(names) for kind, names in counts["names"].items()}
        return Usage(
            *(self._totals[kind] for kind in ("opened", "links", "started")),
            counts["san_bytes"],
            counts["written_bytes"],
            user_seconds(self._program).own,
            user_seconds(self._guest.pid).ended_children,
            user_seconds(self._multipathd).own,
        )

    def resident_mb(self) -> float:
        """Return the resident memory of the measured program."""
        return int(self._guest.read(f"/proc/{self.node.pid}/statm").split()[1]) * 4096 / 1e6

    def _has_all_paths(self) -> bool:
        states = self._guest.run(["multipathd", "show", "paths", "raw", "format", "%t"], check=False).out
        return states.split().count("active") == LUNS * PATHS

    def _start(self, command: Sequence[str], log: str, is_ready: Callable[[], object]) -> tuple[int, int]:
        """Start a daemon, and return its process IDs in the guest and on this machine."""
        before = child_pids(self._guest.pid)
        pid = self._guest.start(command, log)
        self.wait_until(f"the program that writes {log} is ready", is_ready)

        def only_new_process() -> int:
            new = child_pids(self._guest.pid) - before
            return new.pop() if len(new) == 1 else 0

        return pid, wait_for(f"only the program that writes {log} is left", only_new_process, 120, 0.2)


class UserSeconds(NamedTuple):
    """The user time of a process, and that of the children that it has waited for."""

    own: float
    ended_children: float


def user_seconds(pid: int) -> UserSeconds:
    """Return `utime` and `cutime` of proc_pid_stat(5)."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return UserSeconds(*(int(fields[index]) / os.sysconf("SC_CLK_TCK") for index in (11, 13)))


def child_pids(pid: int) -> set[int]:
    """Return the children of a process's main thread."""
    return set(map(int, Path(f"/proc/{pid}/task/{pid}/children").read_text().split()))
