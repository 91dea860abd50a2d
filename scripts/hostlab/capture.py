"""The command `scripts/lab capture`, which records a guest's sysfs in each phase of a failure and a return.

`tests/data/sysfs/README.md` describes the phases and the format.
"""

import json
import tempfile
from collections.abc import Callable
from pathlib import Path

from apply.multipathd.topology import PATHS_COMMAND, SIZES_COMMAND
from scripts.cluster.nodes import wait_for
from scripts.hostlab import san
from scripts.hostlab.cache import TREE
from scripts.hostlab.errors import LabError
from scripts.hostlab.fibre_channel.lab import FcLab
from scripts.hostlab.fibre_channel.san import lun_wwid
from scripts.hostlab.image import Say
from scripts.hostlab.lab import Lab, running
from scripts.hostlab.machine import Guest
from scripts.hostlab.network import Net
from scripts.hostlab.nvme.target import NQN, NvmeTarget
from scripts.hostlab.qemu import QemuLab

DIRECTORY = TREE / "tests/data/sysfs"
LUNS = 2
ATTEMPTS = 5
BLOCKED_SECONDS = 25
"""How long the transport blocks I/O. A capture must fit into this time, also on a busy machine."""
REMOVED_AFTER_SECONDS = 60
LISTINGS = {"maps.json": "show maps json", "paths": PATHS_COMMAND, "sizes": SIZES_COMMAND, "states": 'show paths raw format "%d|%t|%T|%o"'}
MULTIPATH_CONF = f"""\
overrides {{
    fast_io_fail_tmo {BLOCKED_SECONDS}
    dev_loss_tmo {REMOVED_AFTER_SECONDS}
    no_path_retry 4
}}
"""
PAUSE = "/bin/sh -c 'touch /run/paused-{0}-%k; flock --shared /run/pause-{0} true'"
PAUSE_RULES = f"""\
ACTION=="add", KERNEL=="sd*", PROGRAM="{PAUSE.format("rules")}"
ACTION=="add", KERNEL=="sd*", RUN+="{PAUSE.format("programs")}"
"""
"""Rules that make udev wait for a lock before it evaluates the other rules of a new disk, and again before it runs their programs."""


class Recorder:
    """The captures of one transport in one guest. Each condition is a line of shell."""

    def __init__(self, guest: Guest, transport: str, say: Say) -> None:
        self.guest = guest
        self._directory = DIRECTORY / transport
        self._say = say
        self._listings: dict[str, str] = {}

    def run(self, line: str) -> str:
        """Run a line of shell in the guest, and return its output."""
        return self.guest.run(line, seconds=300).out

    def release_udev(self) -> None:
        """Let udev handle its queue again. udevadm may get no reply while the new workers are busy, so do not wait for it."""
        self.guest.start(["udevadm", "control", "--start-exec-queue"], "/dev/null")

    def wait(self, condition: str) -> None:
        """Wait until a condition is true."""
        wait_for(condition, lambda: self._is_true(condition), 300, 1)

    def record(self, phase: str, condition: str, *, ask_multipathd: bool = True) -> None:
        """Wait for a phase and write its file. A capture counts only if the condition is true before and after it."""
        for _ in range(ATTEMPTS):
            self.wait(condition)
            if ask_multipathd:
                self._listings = {f"/multipathd/{name}": self.run(f"multipathd {command}") for name, command in LISTINGS.items()}
            tree = self.guest.run(["python3", "/lab/guest/capture_sysfs.py"], stdin=json.dumps(self._listings).encode()).out
            if self._is_true(condition):
                self._write(phase, tree)
                return
        raise LabError(f"the phase {phase} ended during each of {ATTEMPTS} captures", "try again when the machine is less busy")

    def _write(self, phase: str, tree: str) -> None:
        versions = self.run("echo Linux $(uname -r), $(dpkg-query -Wf '${Package} ${Version}, ' udev multipath-tools)").strip(", \n")
        self._directory.mkdir(parents=True, exist_ok=True)
        (self._directory / f"{phase}.txt").write_text(f"# {versions}\n{tree}")
        self._say(f"wrote {self._directory / phase}.txt")

    def _is_true(self, condition: str) -> bool:
        return self.guest.run(condition, check=False).code == 0


def _count(command: str, pattern: str, number: int) -> str:
    """Return the condition that this number of lines of a command's output match a pattern."""
    return f"[ $({command} | grep -cE '{pattern}') = {number} ]"


def _disks(state: str, number: int) -> str:
    return _count("cat /sys/block/sd*/device/state", f"^{state}$", number)


def _paths(states: str, number: int) -> str:
    return _count("multipathd show paths raw format '%t %T'", states, number)


def _settled(condition: str) -> str:
    return f"udevadm settle --timeout=0 && {condition}"


def _create_maps(recorder: Recorder, wwids: list[str], paths: int) -> None:
    # The rules come long before the return, because udev's running workers keep the old ones.
    recorder.guest.write("/run/udev/rules.d/00-pause.rules", PAUSE_RULES)
    recorder.run("udevadm control --reload")
    recorder.guest.write("/etc/multipath.conf", MULTIPATH_CONF)
    recorder.run(" && ".join([*(f"multipath -a {wwid}" for wwid in wwids), "multipathd reconfigure"]))
    recorder.record("working", _settled(_paths("active ready", paths)))


def _record_failure(recorder: Recorder, paths: int) -> None:
    """Record the failure of one path of each LUN, which has just begun."""
    recorder.record("blocked", f"{_disks('blocked', LUNS)} && {_paths('active', paths)}")
    recorder.record("failed", f"{_disks('transport-offline', LUNS)} && {_paths('failed faulty', LUNS)}")


def _record_return(recorder: Recorder, paths: int, restore: Callable[[], object]) -> None:
    """Record the absence of one path of each LUN, and each step of its return after `restore`."""
    recorder.record("removed", _settled(f"{_count('ls /sys/block', '^sd', paths - LUNS)} && {_paths('.', paths - LUNS)}"))
    locks = {
        step: recorder.guest.start(["flock", "--no-fork", f"/run/pause-{step}", "sleep", "infinity"], "/dev/null")
        for step in ("rules", "programs")
    }
    recorder.run("udevadm control --stop-exec-queue")
    restore()
    recorder.record("scanned", _disks("running", paths))
    recorder.release_udev()
    recorder.record("udev-rules", _count("ls /run", "^paused-rules-", LUNS))
    recorder.run(f"kill {locks['rules']}")
    recorder.record("udev-programs", _count("ls /run", "^paused-programs-", LUNS))
    # multipathd adds a path moments after udev has finished. While it is stopped, its last listings remain true.
    recorder.run(f"kill -STOP $(pidof multipathd) && kill {locks['programs']}")
    recorder.record("handled", "udevadm settle --timeout=0", ask_multipathd=False)
    recorder.run("kill -CONT $(pidof multipathd)")
    recorder.record("in-map", _settled(_paths("active ready", paths)))


def _capture_fc(lab: Lab, recorder: Recorder) -> None:
    assert isinstance(lab, FcLab)
    paths = 4 * LUNS
    lab.connect(LUNS)
    _create_maps(recorder, [lun_wwid(number) for number in range(LUNS)], paths)
    lab.san.stop("c0a")
    _record_failure(recorder, paths)
    _record_return(recorder, paths, lambda: lab.san.start("c0a"))
    lab.san.stop("n1b")
    recorder.record("link-down", _disks("blocked", paths // 2))
    recorder.record("link-down-removed", _settled(_paths(".", paths // 2)))


def _capture_iscsi(lab: Lab, recorder: Recorder) -> None:
    paths, target = 2 * LUNS, lab.guest(2)
    wwids = [san.lun(number) for number in range(1, LUNS + 1)]
    portal = f"iscsiadm -m node -p {Net.SAN_A.address(target.number)}"
    san.SharedArray(target).up(*wwids)
    san.log_in(recorder.guest, target)
    _create_maps(recorder, wwids, paths)
    lab.network.cut(target.number, Net.SAN_A)
    _record_failure(recorder, paths)
    lab.network.mend(target.number, Net.SAN_A)
    recorder.record("reconnected", _settled(_paths("active ready", paths)))
    recorder.run(f"{portal} --logout")  # A failed session keeps its devices for ever.
    _record_return(recorder, paths, lambda: recorder.run(f"{portal} --login"))


def _capture_nvme(_lab: Lab, recorder: Recorder) -> None:
    def controllers(state: str, number: int) -> str:
        return _count("cat /sys/class/nvme/*/state", state, number)

    target, first = NvmeTarget(recorder.guest), "/sys/class/nvme/nvme0"
    target.create(*range(1, LUNS + 1))
    target.connect()
    recorder.run(f"echo {BLOCKED_SECONDS} > {first}/fast_io_fail_tmo && echo {REMOVED_AFTER_SECONDS} > {first}/ctrl_loss_tmo")
    recorder.record("working", _settled(controllers("live", 2)))
    target.set_port(1, up=False)
    has_expired = "dmesg | grep -q 'failfast expired'"
    recorder.record("blocked", f"{controllers('connecting', 1)} && ! {has_expired}")
    recorder.record("failed", f"{controllers('connecting', 1)} && {has_expired}")
    recorder.record("removed", _settled(controllers(".", 1)))
    recorder.run("udevadm control --stop-exec-queue")
    target.set_port(1, up=True)
    recorder.run(f"nvme connect -t tcp -a 127.0.1.1 -s 4420 -n {NQN}")
    recorder.record("scanned", _count("cat /sys/class/nvme/*/nvme*/ana_state", "^optimized", 2 * LUNS))
    recorder.release_udev()
    recorder.record("in-map", _settled(controllers("live", 2)))


TRANSPORTS: dict[str, tuple[type[Lab], list[str], Callable[[Lab, Recorder], None]]] = {
    "fc": (FcLab, ["n1"], _capture_fc),
    "iscsi": (QemuLab, ["n1", "target"], _capture_iscsi),
    "nvme": (QemuLab, ["n1"], _capture_nvme),
}
"""The kind of lab, the guests and the steps of each transport."""


def capture(transport: str, say: Say) -> None:
    """Boot guests for a transport, and replace its files in `DIRECTORY`."""
    kind, names, steps = TRANSPORTS[transport]
    with tempfile.TemporaryDirectory(prefix="pathmesh-lab-") as directory, running(Path(directory, "lab"), names, kind=kind) as lab:
        steps(lab, Recorder(lab.guest(1), transport, say))
