"""A lab of one booting guest with the links, targets and setups of a `HostPlan`."""

import json
import shlex
import time
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from scripts.hostlab import image
from scripts.hostlab.booting import disk
from scripts.hostlab.booting.array import PORTALS, Target
from scripts.hostlab.booting.host import STEPS, BootingGuest, image_in
from scripts.hostlab.booting.lab import BootingLab
from scripts.hostlab.cache import run
from scripts.hostlab.errors import LabError
from scripts.hostlab.lab import copy_code, copy_guest_scripts
from scripts.hostlab.machine import Done
from scripts.hostlab.mutation import disks, waiting
from scripts.hostlab.mutation.generator import Change
from scripts.hostlab.mutation.links import OWN_LINKS
from scripts.hostlab.mutation.setups import HostPlan, Setup
from scripts.hostlab.mutation.wiring import LinkNetwork

GUEST = "n1"
_CHAP_SECRET = "lab-secret-1234"
_STEP_SECONDS = 300
_COMMANDS = {
    "remove": 'rm "{}"',
    "rename": 'mv "{0}" "{0}.old"',
    "disable": 'systemctl disable "{}"',
    "mask": 'ln -sf /dev/null "/etc/systemd/system/{}"; systemctl daemon-reload',
    # The policy keeps the package's services running, so that only the stored state changes.
    "uninstall": r"""
        printf '#!/bin/sh\nexit 101\n' > /usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d
        dpkg --remove --force-depends --no-triggers {}; rm /usr/sbin/policy-rc.d
    """,
    "run": "{}",
}


def populate_share(share: Path) -> None:
    """Fill the directory that the guests mount as /lab with this source tree, compiled for their Python."""
    copy_guest_scripts(share)
    copy_code(share)
    image.run_python(disk.root_of(disks.RELEASE), "-m", "compileall", "-q", "-s", share, "-p", "/lab", share / "code")


class MutantLab(BootingLab):
    """The lab of one host. Start it with `start`, which replaces `up`."""

    network_class = LinkNetwork
    plan: HostPlan
    _saved: Path | None = None
    _targets: dict[str, Target]

    @staticmethod
    def is_in(directory: Path) -> bool:
        return image_in(directory).directory.is_symlink()

    @property
    def machine(self) -> BootingGuest:
        return self.host(1).guest

    def start(self, plan: HostPlan, saved: Path | None) -> None:
        """Boot the host from a copy of the disks that `save` has written to `saved`, or else as it was installed."""
        self.plan, self._saved = plan, saved
        self.up([GUEST])

    def save(self, directory: Path) -> None:
        """Copy the guest's disk and the LUNs to `directory`."""
        self.machine.run("sync; fsfreeze --freeze /")
        run("cp", "--sparse=always", self.machine.directory / "disk.cow", *self.array.directory.glob("*.raw"), directory)
        self.machine.run("fsfreeze --unfreeze /")

    def shell(self, commands: str, setup: str = "", *, check: bool = True) -> Done:
        """Run commands with the functions of `steps.sh`, which act on the setup of this name if the host has it."""
        variables = {"STEPS": STEPS}
        if setup in self._targets:
            target, link = self._targets[setup], self._setup(setup).link
            variables |= {"NAME": setup, "TARGET": target.iqn, "WWID": target.wwid(), "SECOND_WWID": target.wwid(2)}
            variables |= {"PORTAL_A": f"{link.portal_address}:3260", "PORTAL_B": PORTALS[1]}
            variables |= {"CHAP_USER": setup, "CHAP_SECRET": _CHAP_SECRET}
        return self.machine.run(["sh", "-c", f'eval "$STEPS"; {commands.strip()}'], check=check, seconds=_STEP_SECONDS, env=variables)

    def build_late(self, names: Collection[str]) -> None:
        """Build the late setups among `names`. Raises LabError unless all setups in `names` then work."""
        for setup in self.plan.setups:
            if setup.late and setup.name in names:
                self.shell("\n".join(step.commands for step in setup.steps(self.plan.manager)), setup.name)
        self.shell("systemctl daemon-reload")
        self.require(names)

    def require(self, names: Collection[str]) -> None:
        """Raise a LabError unless these setups work."""
        if broken := [name for name, works in self.probe(names).items() if not works]:
            raise LabError(f"{self.plan.manager}: {', '.join(broken)} must work before any change: {self.journal()[-3000:]}")

    def apply(self, change: Change, setup: str) -> None:
        """Make a mutant's change."""
        if change.action == "edit":
            self.machine.write(change.name, change.edited(self.machine.read(change.name)))
        else:
            self.shell(_COMMANDS[change.action].format(change.name), setup)

    def audit(self) -> tuple[int, Any]:
        """Return the exit status and the report of a strict audit by the code in the share."""
        done = self.machine.run("sh /lab/guest/pathmesh audit --local --strict -o json", check=False, seconds=_STEP_SECONDS)
        try:
            return done.code, json.loads(done.out)
        except ValueError:
            raise LabError(f"the audit has printed no report: {done.err[-2000:]}") from None

    def reboot(self) -> list[str]:
        """Boot again without a shutdown, which takes longer than the boot. Return the units for which systemd has waited in vain."""
        self.machine.run("sync", seconds=_STEP_SECONDS)
        self.machine.restart(power_cut=True)
        self.save_state()
        self.machine.wait()
        return waiting.finish_boot(self.machine)

    def probe(self, names: Collection[str]) -> dict[str, bool]:
        """Return whether each of these setups works, as soon as all do or the guest is idle."""
        works = dict.fromkeys(names, False)
        for idle_seconds in waiting.idle_times(self.machine):
            for name in works:
                works[name] = works[name] or self.shell(self._setup(name).stack.probe, name, check=False).code == 0
            if all(works.values()) or idle_seconds > waiting.IDLE_SECONDS:
                break
        return works

    def journal(self) -> str:
        """Return the messages of this boot that may explain a failure."""
        words = "fail|error|unknown|invalid|ignor|cannot|could not|cycle|timed out|bad |missing"
        return self.machine.run(f"journalctl -b --no-hostname -o short-monotonic | grep -iE {shlex.quote(words)}", check=False).out

    def _setup(self, name: str) -> Setup:
        return next(setup for setup in self.plan.setups if setup.name == name)

    def _why_not(self) -> str:
        return disks.why_not()

    def _prepare(self) -> None:
        if self._owns_share:
            populate_share(self.share)
        image_in(self.directory).directory.symlink_to(disks.image_of(self.plan.manager).directory)
        self.array.start([*PORTALS, *(f"{link.portal_address}:3260" for link in OWN_LINKS)])
        if self._saved is not None:
            (self.directory / GUEST).mkdir()
            run("cp", "--sparse=always", self._saved / "disk.cow", self.directory / GUEST)
            run("cp", "--sparse=always", *self._saved.glob("*.raw"), self.array.directory)
        self._targets = {}
        for stack in (setup.stack for setup in self.plan.setups):
            chap = (stack.name, _CHAP_SECRET) if stack.chap else None
            initiators = [f"iqn.2001-05.com.example:{GUEST}"]
            self._targets[stack.name] = self.array.add_target(stack.name, stack.luns, chap=chap, initiators=initiators)


@contextmanager
def running(directory: Path, share: Path, plan: HostPlan, saved: Path | None) -> Iterator[MutantLab]:
    """Start a private lab, and always remove it when the context exits. See `MutantLab.start`."""
    lab = MutantLab(directory, f"pathmesh-mutants-{time.monotonic_ns()}", disks.RELEASE, share)
    lab.start(plan, saved)
    try:
        yield lab
    finally:
        lab.down()
