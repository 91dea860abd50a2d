"""The setups of one shared boot on a running host: making them, auditing them, probing them and curing them."""

import contextlib
import json
import re
import time

from agent.features.audit.facts.needed import BOOT_SECONDS
from scripts.cluster.nodes import NotReached, wait_at_most, wait_for
from scripts.hostlab.booting.array import PORTALS
from scripts.hostlab.booting.host import STEPS
from scripts.hostlab.network import Net
from scripts.hostlab.node import make_cluster
from store.codes.audit.mounts import LUN_MISSING_AFTER_BOOT
from tests.agent.pasting import commands_in
from tests.host.reboots.setup import Event

CHAP_SECRET = "lab-secret-1234"
LATE_SECONDS = 35
"""How long a LUN may take after the boot. multipathd can delay a map's second path by 30 s."""
STALL_SECONDS = 30
"""How long I/O may stall after a link is cut."""
AUDIT_SECONDS = 90
UNOWNED = "(no setup)"
"""The owner of a warning that belongs to no setup."""


class Bench:
    """A host whose agent is running, and one target for each setup. The targets admit only the host's original initiator name."""

    def __init__(self, lab, boot):
        [self.host] = lab.hosts
        self._setups = boot.setups
        self._targets = {}
        for setup in boot.setups:
            chap = (setup.name, CHAP_SECRET) if setup.chap else None
            self._targets[setup.name] = lab.array.add_target(setup.name, chap=chap, initiators=[self.host.initiator])
        make_cluster([self.host], mode=boot.mode)
        self.host.run("defaults", "set", "learn-window=5")  # 0 would also turn off the grace period after a boot.

    def make(self):
        """Run the commands of all setups."""
        for setup in self._setups:
            self._run(setup, setup.prepare)
        self.host.guest.run("systemctl daemon-reload; udevadm settle; sync", seconds=180)
        for setup in self._setups:
            if setup.mistake:
                self._run(setup, setup.mistake)

    def audit(self, expected):
        """Return the warnings by setup name and code, as soon as their codes are the `expected` ones, or else after a timeout.

        While a check is waiting for a map's first state, a missing warning means nothing, so such a report is never returned early.
        """
        self.host.wait_ready()
        deadline = time.monotonic() + AUDIT_SECONDS
        while True:
            report = self._report("--refresh")
            warnings = self._warnings(report)
            gaps = [gap["reason"] for check in report["checks"] for gap in check["not_checked"]]
            is_complete = not any(re.search("pending|in time|not yet", reason) for reason in gaps)
            if is_complete and codes_of(warnings) == expected:
                return warnings
            if time.monotonic() > deadline:
                print(json.dumps([check for check in report["checks"] if check["status"] != "passed"], indent=1))
                assert is_complete, gaps
                return warnings

    def cannot_see(self):
        """Return the report's sentences on what the audit cannot see."""
        return json.dumps(self._report("--no-refresh")["cannot_see"])

    def wait_for_missing_luns(self):
        """Wait until the host reports exactly the LUNs that have not come back, and the status has an error."""
        expected = {setup.name for setup in self._setups if setup.goes_missing}

        def are_reported():
            codes = codes_of(self._warnings(self._report("--no-refresh")))
            return {owner for owner in codes if LUN_MISSING_AFTER_BOOT in codes[owner]} == expected

        if expected:
            self.host.wait_ready()
            wait_for(f"the LUNs of {sorted(expected)} are reported as missing", are_reported, BOOT_SECONDS + AUDIT_SECONDS, 5)
            assert "error" in [problem["severity"] for problem in self.host.get("/v1/status")["problems"]]

    def probe_after_boot(self):
        """Return whether each setup with the event REBOOT works, by name."""
        setups = [setup for setup in self._setups if setup.event is Event.REBOOT]
        works = dict.fromkeys((setup.name for setup in setups), False)

        def all_work():
            for setup in setups:
                works[setup.name] = works[setup.name] or self._run(setup, setup.probe, check=False).code == 0
            return all(works.values())

        self.host.guest.run("udevadm settle", seconds=180)
        with contextlib.suppress(NotReached):
            wait_at_most("all probes succeed", all_work, LATE_SECONDS, 2)
        return works

    def probe_cut_links(self):
        """Cut each storage link in turn, and return whether each setup with the event CUT survived both, by name."""
        setups = [setup for setup in self._setups if setup.event is Event.CUT]
        survivors = {setup.name for setup in setups}
        for net in (Net.SAN_A, Net.SAN_B) if setups else ():
            self._wait_for_paths()
            self.host.cut(net)
            survivors &= self._succeed_in_time(setups, f"/run/probes-{time.monotonic_ns()}")
            self.host.restore(net)
        self._wait_for_paths()
        return {setup.name: setup.name in survivors for setup in setups}

    def cure(self, warnings):
        """Paste the cure of each warning from `audit`."""
        for setup in self._setups:
            if setup.by_hand:
                self._run(setup, setup.by_hand)
            for warning in warnings.get(setup.name, ()):
                if warning["code"] != setup.code:
                    continue
                commands = [text for text in re.findall(r"`([^`]+)`", warning["cure"]) if commands_in(f"`{text}`")]
                assert commands or setup.by_hand, f"{setup.name}: the cure has no command: {warning['cure']}"
                for position in range(len(commands)) if setup.pasted is None else setup.pasted:
                    self.host.guest.run(commands[position], seconds=180)

    def _report(self, option):
        return self.host.run("audit", option, "-o", "json", check=False, seconds=300).json()

    def _warnings(self, report):
        by_owner = {}
        for check in report["checks"]:
            for warning in check["warnings"]:
                if warning["accepted"]:
                    continue
                for owner in self._owners(check["code"], warning):
                    by_owner.setdefault(owner, []).append({**warning, "code": check["code"]})
        return by_owner

    def _owners(self, code, warning):
        """Return the names of the setups that a warning is about. Equal warnings are folded, so there can be several."""
        words = {*warning["luns"], *re.findall(r"[\w./:-]*\w", warning["evidence"])}
        owners = []
        for setup in self._setups:
            target = self._targets[setup.name]
            if words & {target.wwid(), target.iqn, f"/srv/{setup.name}"} or (setup.whole_host and setup.code == code):
                owners.append(setup.name)
        return owners or [UNOWNED]

    def _succeed_in_time(self, setups, directory):
        """Return the names of the setups whose probes succeed. They run in the background, because queued I/O cannot be killed."""
        guest = self.host.guest
        guest.run(["mkdir", directory])
        for setup in setups:
            script = f'eval "$STEPS"; trap "echo $NAME \\$? > {directory}/$NAME" EXIT\n{setup.probe}'
            guest.start(["sh", "-c", script], "/run/probes.log", self._variables(setup))

        def statuses():
            return dict(line.split() for line in guest.run(f"cat {directory}/*", check=False).out.splitlines())

        with contextlib.suppress(NotReached):
            wait_at_most("all probes have ended", lambda: len(statuses()) == len(setups), STALL_SECONDS, 1)
        return {name for name, status in statuses().items() if status == "0"}

    def _wait_for_paths(self):
        def all_up():
            lines = self.host.guest.run("multipathd show paths raw format '%t %o'").out.splitlines()
            return all(line.split() == ["active", "running"] for line in lines if not line.startswith("undef"))

        wait_for("all paths are up", all_up, 180, 1)

    def _run(self, setup, commands, *, check=True):
        return self.host.guest.run(["sh", "-c", f'eval "$STEPS"; {commands.strip()}'], check=check, seconds=300, env=self._variables(setup))

    def _variables(self, setup):
        target = self._targets[setup.name]
        return {
            "STEPS": STEPS,
            "NAME": setup.name,
            "TARGET": target.iqn,
            "WWID": target.wwid(),
            "PORTAL_A": PORTALS[0],
            "PORTAL_B": PORTALS[1],
            "CHAP_USER": setup.name,
            "CHAP_SECRET": CHAP_SECRET,
        }


def codes_of(warnings):
    """Return the set of codes for each owner in the result of `Bench.audit`."""
    return {owner: {warning["code"] for warning in owned} for owner, owned in warnings.items()}
