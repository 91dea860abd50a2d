"""A guest that boots and reboots like a real host, and the node that runs in it from the Debian package."""

import contextlib
from collections.abc import Mapping, Sequence
from enum import StrEnum
from pathlib import Path

from scripts.cluster.nodes import NotReached, wait_for
from scripts.hostlab.image import Image
from scripts.hostlab.machine import BOOT_SECONDS, Guest
from scripts.hostlab.network import Net
from scripts.hostlab.node import Node

MEMORY_MIB = 768
"""Enough for systemd, udev's workers, the agent and one `pathmesh` command."""
NICE = -10
"""systemd waits 90 s of real time for a device. At the normal priority, a sound boot can exceed that on a busy machine."""
SHUTDOWN_SECONDS = 300.0
STEPS = Path(__file__).with_name("steps.sh").read_text()
"""The shell functions that attach, use and probe a LUN."""
_RESTART_MESSAGE = "Restarting system"


class Boot(StrEnum):
    """The systemd target at which a boot has ended."""

    MULTI_USER = "multi-user"
    EMERGENCY = "emergency"


class BootingGuest(Guest):
    """A guest in which systemd starts all units. See `guest/start-host`."""

    memory_mib = MEMORY_MIB

    def lab_arguments(self, *, multipathd: bool) -> list[str]:
        # Without the serial lines and the legacy terminals, udev has hundreds of devices fewer to process.
        return [*super().lab_arguments(multipathd=multipathd), "lab.host=on", "ssl=null", "pty.legacy_count=0", "systemd.show_status=1"]

    def launch(self, command: Sequence[str], env: Mapping[str, str]) -> None:
        super().launch(["nice", f"--adjustment={NICE}", *command], env)
        # With autogroups, a nice value counts only within the guest's own session. See sched(7).
        with contextlib.suppress(OSError):
            Path(f"/proc/{self.pid}/autogroup").write_text(str(NICE))

    def power_on(self) -> None:
        """Start the guest from the lab's disk, without waiting for it."""
        self.boot(image_in(self.directory.parent), memory_mib=self.memory_mib)

    def wait_booted(self, seconds: float = BOOT_SECONDS) -> Boot:
        """Wait until systemd has no jobs left from the boot, and return the target that it has reached."""
        self.wait(seconds)
        self.run("systemctl is-system-running --wait", check=False, seconds=seconds)
        reached = wait_for(f"{self.name} has booted", self._active_targets, seconds, 1)
        return Boot.EMERGENCY if Boot.EMERGENCY in reached else Boot.MULTI_USER

    def _active_targets(self) -> list[Boot]:
        states = self.run(["systemctl", "is-active", *(f"{boot}.target" for boot in Boot)], check=False).out.split()
        return [boot for boot, state in zip(Boot, states, strict=False) if state == "active"]

    def restart(self, *, power_cut: bool = False) -> None:
        """Shut the guest down through systemd, or cut its power, and start it again without waiting. Cut links stay cut."""
        if self.alive() and not power_cut:
            self._shut_down_for_reboot()
        cut = [net for net in Net if self.network.is_cut(self.number, net)]
        self.kill()  # The kernel can restart itself, but then its network interfaces do not work.
        self.power_on()
        for net in cut:
            self.network.cut(self.number, net)

    def _shut_down_for_reboot(self) -> None:
        earlier = self.console().count(_RESTART_MESSAGE)
        self.start(["systemctl", "--no-block", "reboot"], "/dev/console")
        try:
            wait_for(f"{self.name} has shut down", lambda: self.console().count(_RESTART_MESSAGE) > earlier, SHUTDOWN_SECONDS, 0.1)
        except NotReached as error:
            raise NotReached(f"{error}; its console ends with: {self._console_tail()}") from None


def image_in(lab_directory: Path) -> Image:
    """Return the kernel and the disk that a lab keeps for its guests."""
    return Image(lab_directory / "image.d")


class Host(Node):
    """A node in a booting guest. systemd runs the agent, and starts it at every boot."""

    guest: BootingGuest
    polling: Mapping[str, int] = {}  # Faster polling would compete with udev during a boot.

    @property
    def initiator(self) -> str:
        """The iSCSI initiator name that the host was installed with."""
        return f"iqn.2001-05.com.example:{self.name}"

    def start_agent(self, env: Mapping[str, str] | None = None, *, wait: bool = True) -> None:
        self.hang_up()
        variables = "".join(f'Environment="{name}={value}"\n' for name, value in (env or {}).items())
        if variables:
            self.guest.write("/run/systemd/system/pathmesh.service.d/lab.conf", f"[Service]\n{variables}")
        self.guest.run("systemctl enable --now pathmesh", seconds=120)
        if wait:
            self.wait_ready()

    def stop_agent(self, signal: str = "TERM", seconds: float = 30.0) -> None:
        self.hang_up()
        if signal != "TERM":
            self.guest.run(["systemctl", "kill", "--kill-whom=main", f"--signal={signal}", "pathmesh"])
        self.guest.run("systemctl stop pathmesh; rm -f /run/systemd/system/pathmesh.service.d/lab.conf", seconds=seconds)

    def log(self) -> str:
        return self.guest.run("journalctl --no-pager --unit pathmesh").out

    def reboot(self, *, power_cut: bool = False) -> Boot:
        """Reboot the host, and return the target at which the boot has ended. Call `wait_ready` before you use the agent."""
        self.hang_up()
        self.guest.restart(power_cut=power_cut)
        return self.guest.wait_booted()

    def cut(self, net: Net) -> None:
        """Disconnect the host from a network until `restore`, even across a reboot. Its interface stays up."""
        self.guest.network.cut(self.guest.number, net)

    def restore(self, net: Net) -> None:
        """Reconnect the host to a network."""
        self.guest.network.mend(self.guest.number, net)
