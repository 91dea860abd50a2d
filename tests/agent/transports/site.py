"""Two agents on the same cabling over each transport, the everyday actions on them, and the answers that an admin then gets."""

import asyncio
import contextlib
import json
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from types import MappingProxyType
from typing import NamedTuple
from unittest.mock import patch

from agent.demo import san
from apply.health.classify import BLOCKED_SECONDS
from apply.simulated.tree.writer import TreeWriter
from tests.agent.cluster.san.setups.admin import Admin, true_labels
from tests.agent.cluster.san.setups.cluster import VirtualCluster
from tests.agent.cluster.san.setups.hosts import Hosts
from tests.support.reassurance import Harm, Shown, nothing_reassures, the_last_alert_has_the_harm

WIRINGS = {"fc": {"setup": "pure-fc"}, "iscsi": {"iscsi": True}, "nvme": {"setup": "nvme-tcp"}}
NODES = ("n1", "n2")
SPARE = "vm-03"
"""The volume that comes and goes. The guests 101 on n1 and 102 on n2 always use vm-01 and vm-02."""
GATHER_SECONDS = 8
ALERTED_SECONDS = 18
"""Long enough for a change to be alerted. A reconnecting NVMe controller first gets the time of a blocked path."""


@dataclass
class Volumes(Hosts):
    """Hosts that can differ in whether they have the spare volume, and in its size. Guest 103 on n1 can use it."""

    attached: dict[str, int] = field(default_factory=dict)
    """The size of the spare volume on each node that has it."""
    is_used: bool = False
    standby: str = ""
    """The controller whose paths are connected, but serve no I/O."""
    mounted_on: tuple[str, ...] = ()
    """The nodes that have a file system on the spare volume mounted for writing."""

    def harms(self):
        """Return the running guests without a working path, and the writers of a double mount."""
        harms = [Harm(node, self.wwids[SPARE]) for node in self.mounted_on if len(self.mounted_on) > 1]
        for node in NODES:
            for index, (lun, wwid) in enumerate(self.wwids.items()):
                if lun in self.faults or "ready" not in self._link_states(node).values():
                    harms += [Harm(node, wwid, guest.id) for guest in self._guests(node, index)]
        return harms

    @contextlib.contextmanager
    def _seen_by(self, node):
        with patch.dict(self.faults, {} if node in self.attached else {SPARE: True}):
            yield

    def lun_file(self, node):
        with self._seen_by(node):
            text = super().lun_file(node)
        for link in self.links(node):
            for index in range(self.luns) if link.array.owner == self.standby else ():
                device = f'dev = "{self.device(index, link)}"\nstate = '
                text = text.replace(f'{device}"ready"', f'{device}"ghost"\nprio = 1')
        return text.replace(f"size_bytes = {3 << 39}", f"size_bytes = {self.attached.get(node, 3 << 39)}")

    def _write_namespaces(self, node):
        write_users = san.write_namespace_users

        def write_with_mount(root, users, present):
            mounted = {3: replace(users[3], mount="/srv", volume_group="")} if node in self.mounted_on else {}
            subsystem = root / "sys/class/nvme-subsystem/nvme-subsys0"
            identity = {"sys/block/nvme0n3/wwid": self.wwids[SPARE], "sys/block/nvme0n3/device": subsystem}
            TreeWriter(root, "mounted").write(identity if mounted else {})
            write_users(root, users | mounted, present)

        with (
            self._seen_by(node),
            patch.object(san, "write_namespace_users", write_with_mount),
            patch.dict(self.sizes, {SPARE: self.sizes.get(SPARE) or self.attached.get(node, 0)}),
        ):
            super()._write_namespaces(node)
        subsystem = self.directory / node / "multipathd.sock.host/sys/class/nvme-subsystem/nvme-subsys0"
        for number, link in enumerate(self.links(node)):
            for file in subsystem.glob(f"nvme{number}/*/ana_state") if link.array.owner == self.standby else ():
                file.write_text("inaccessible\n")

    def _guests(self, node, index):
        return super()._guests(node, index) if index < 2 or self.is_used else ()

    def _users(self, node, index):
        if index == 2 and node in self.mounted_on:
            return ['mount = "/srv"']
        return super()._users(node, index) if index < 2 or self._guests(node, index) else ()


class Answers(NamedTuple):
    """What an admin is told. The defaults are those of a sound cluster."""

    problems: tuple[str, ...] = ()
    """The severity of each problem that needs attention."""
    alerts: int = 0
    harm: Mapping[int, str] = MappingProxyType({})
    """The harm to each guest, by its ID."""
    ok_to_stop: str = "yes"
    """Whether the controller CT1 can be stopped."""
    failover: str = "yes"
    reboot: str = "yes"
    local_audit: int = 0
    """The exit status of `audit --local --strict` on n1."""


class Site:
    """The running cluster, and the admin who acts on it."""

    def __init__(self, cluster, hosts, inbox):
        self.cluster, self.hosts, self.run, self._inbox = cluster, hosts, cluster.run, inbox
        self.has_maps = hosts.wiring.transport != "nvme"
        self._configured, self._has_new_map = set(), False
        self._last_alert = None
        self.database_hangs = False

    def wait(self, seconds=ALERTED_SECONDS):
        """Show the SAN's state to the hosts, and let time pass."""
        self.hosts.write()
        self.cluster.poll()
        self.cluster.wait(seconds)

    def attach(self, lun, nodes=NODES):
        """Do what a volume needs on the hosts, after the array has presented it. Only a map needs a configuration."""
        if self.has_maps:
            verb = "set" if lun in self._configured else "add"
            self.run("lun", verb, self.hosts.wwids[lun], f"alias={lun}", f"nodes={','.join(nodes)}")
            self._configured.add(lun)
            self._has_new_map = True

    def allow_standby(self):
        """State that standby paths are intended. ALUA has a state for them, but ANA has only the one that is a fault elsewhere."""
        if not self.has_maps:
            accept = ["accept", *(problem["id"] for problem in self.problems()), "--reason", "active/standby target"]
            assert "cannot expire" in self.run(*accept, "--expires", "1d", check=False).stderr
            self.run(*accept)
            self.cluster.wait(GATHER_SECONDS + 3)
            self.forget_alerts()

    def task(self, *words):
        """Run a task, which only maps need."""
        if self.has_maps:
            self.run("lun", *words, "--no-wait")

    def fail(self, part, *, vanish=False):
        self.hosts.fail(part, vanish=vanish)
        self.wait(ALERTED_SECONDS + (0 if self.has_maps or part in self.hosts.wwids else BLOCKED_SECONDS + 5))

    def restore(self):
        """Repair all faults, and wait until the cluster is sound and has said so."""
        self.hosts.restore()
        self.wait(1)
        for _ in range(20):
            if not self.problems():
                break
            self.cluster.wait(5)
        assert not self.problems()
        self.cluster.wait(GATHER_SECONDS + 3)
        self.forget_alerts()

    def problems(self):
        return [problem for problem in self.cluster.get("/v1/status")["problems"] if problem["severity"] != "info"]

    def maintenance(self, state, *nodes):
        for node in nodes:
            self.run("node", "maintenance", node, state)

    def restart_agent(self, node):
        if self.database_hangs:  # an orderly stop waits for the last writes
            return
        self.cluster.stop(node, "agent")
        self.cluster.start(node, "agent")

    def last_alert(self):
        lines = self._inbox.read_text().splitlines()
        return json.loads(lines[-1]) if lines else self._last_alert

    def judge(self):
        """Check that nothing on n1 reassures about the true harm."""
        if not (harms := self.hosts.harms()):
            return
        get = self.cluster.get
        routes = ("status", "status/headlines", "matrix", "check?luns=1", "check?luns=1&node=n1", "check/services")
        guests = [get(f"/v1/guests/{harm.guest}") for harm in harms if harm.guest]
        nothing_reassures(harms, Shown("n1", *(get(f"/v1/{route}") for route in routes), self.run("metrics").stdout.splitlines(), guests))
        the_last_alert_has_the_harm(harms, self.last_alert())

    def forget_alerts(self):
        self._last_alert = self.last_alert()
        self._inbox.write_text("")

    def answers(self):
        problems, alerts = self.problems(), len(self._inbox.read_text().splitlines())
        harm = {guest["id"]: guest["harm"] for problem in reversed(problems) for guest in problem.get("guests", ())}
        stop = json.loads(self.run("san", "ok-to-stop", "CT1", "--settle", "0", "--json", check=False).stdout)
        audit = self.cluster.get(f"/v1/audit?refresh={int(self._has_new_map)}")  # a refresh is slow, and only new maps need it
        self._has_new_map = False
        with patch.object(asyncio, "run", self.cluster._loop.run_until_complete):  # the simulated multipathd runs on that loop
            local = self.run("--config", str(self.cluster.directory / "n1/pathmesh.toml"), "audit", "--local", "--strict", check=False)
        severities = tuple(problem["severity"] for problem in problems)
        failover, reboot = (audit["answers"][question]["answer"] for question in ("failover", "reboot"))
        return Answers(severities, alerts, harm, stop["answer"], failover, reboot, local.returncode)


@contextlib.contextmanager
def running_site(transport):
    """Yield a sound cluster, whose ports an admin has described completely."""
    with tempfile.TemporaryDirectory(prefix="san-") as name:
        directory = Path(name)
        inbox, script = directory / "alerts", directory / "alert"
        inbox.touch()
        script.write_text(f"#!/bin/sh\ncat >> '{inbox}'\n")
        script.chmod(0o755)
        cluster = VirtualCluster(directory, len(NODES), {"alerts": {"program": script, "gather_seconds": GATHER_SECONDS}})
        hosts = Volumes(directory, len(NODES), 3, guests=True, **WIRINGS[transport])
        for node in NODES:  # as in the demo, so that the guards of tasks do not read this machine's devices
            (directory / node / "multipathd.sock.host").mkdir()
            (directory / node / "multipathd.sock.host/standalone").touch()
        hosts.write()
        hosts.write_device_table()
        with cluster.running():
            site = Site(cluster, hosts, inbox)
            site.run("defaults", "set", "polling-interval=5", "no-path-retry=12", "learn-window=0")
            for lun in ("vm-01", "vm-02"):
                site.attach(lun)
            site.wait(10)
            admin = Admin(cluster, hosts.wiring)
            admin.label(true_labels(hosts.wiring))
            yield site
