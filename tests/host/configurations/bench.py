"""One guest that runs generated configurations in turn, and records what Pathmesh and the real tools say about each.

Each seed starts with no map, a new multipathd that has read the host's files, and a new agent with an empty configuration. It then
makes up to three writes, and waits for the apply of each: the LUNs without options, the overrides, and all options.
"""

import re
import shlex
from dataclasses import dataclass, replace
from typing import Any

from scripts.cluster.nodes import wait_for
from scripts.cluster.patience import patient
from tests.host.configurations.reference import reference_files
from tests.support.configurations.model import ARRAY_DISKS, DISKS, MAIN_FILE, ConfFile, config_text

ASYMMETRIC_DISK = ARRAY_DISKS[0]
"""Its second path is non-optimized."""

REFUSED, FAILED, APPLIED = "refused", "failed", "applied"

_FORK_SOCKET = "/run/forking-agent.sock"
_STATE = "/var/lib/pathmesh /etc/pathmesh"
_SECONDS = 90
_IDLE_RULES = ("56-dm-parts", "56-lvm", "60-kpartx", "60-persistent-storage-dm", "68-del-part-nodes", "69-lvm", "95-kpartx")
"""udev's searches for partitions and volumes. They find nothing on these empty disks, but take much of a seed's time."""

_RESET = """
for pid in {agent} $(cat /run/multipathd.pid); do
    kill -KILL $pid
    while [ -e /proc/$pid ]; do sleep 0.1; done
done
until dmsetup remove_all && set -- /sys/block/dm-* && [ ! -e $1 ]; do
    for name in $(cat /sys/block/dm-*/dm/name); do dmsetup message $name 0 fail_if_no_path; done
    udevadm settle
done
for disk in /sys/block/sd*; do echo {request_kb} > $disk/queue/max_sectors_kb; done
rm -rf /etc/multipath /etc/multipath.conf /run/multipath/* /dev/shm/multipath /run/multipathd.pid {state}
tar -xf /run/new-node.tar -C /
mkdir -p /etc/multipath/conf.d
: > /var/log/pathmesh.log
dmesg --clear
"""
_START_MULTIPATHD = """
multipathd
until multipathd show daemon | grep -q idle; do sleep 0.2; done
udevadm settle
"""
_DRY_RUN = """
cp /etc/multipath/wwids /etc/multipath/bindings /etc/multipath/conf.d/00-pathmesh-names.conf /run/reference 2>/dev/null || true
[ ! -e /run/reference/00-pathmesh-names.conf ] || mv /run/reference/00-pathmesh-names.conf /run/reference/conf.d
printf '/%s/\\n' {wwids} >> /run/reference/wwids
unshare --mount sh -c 'mount --bind /run/reference /etc/multipath
    echo "@@ config"; multipath -t 2>/run/warnings
    echo "@@ warnings"; cat /run/warnings
    echo "@@ log"; multipath -d -r -v3 2>&1 || true'
"""
_MAPS = """
echo '@@ names'; grep -H . /sys/block/dm-*/dm/name /sys/block/dm-*/dm/uuid 2>/dev/null || true
echo '@@ status'; dmsetup status | tee /run/status
"""
_DAEMON = """echo '@@ maps'; multipathd show maps raw format '%w|%F|%Q'
echo '@@ paths'; multipathd show paths raw format '%d|%w|%c|%p|%T'
"""
# A read from a map without an active path may wait for ever. With only a few reads, the audit could not tell failed ones from the
# commands of the tools that a disk refuses.
_HOST = f"""udevadm settle{_MAPS}
echo '@@ table'; dmsetup table
echo '@@ reads'
for map in $(sed -nE '/:[0-9]+ A /s/: .*//p' /run/status); do
    if dd if=/dev/mapper/$map of=/dev/null bs=4k count=100 iflag=direct status=none 2>&1; then echo $map; fi
done
echo '@@ links'; ls -l /dev/mapper
echo '@@ config'; multipathd show config
{_DAEMON}
echo '@@ requests'; grep -H . /sys/block/[ds][md]*/queue/max_sectors_kb
echo '@@ kernel'; dmesg
echo '@@ files'; grep -rn '' /etc/multipath/conf.d /etc/multipath/wwids || true
"""


@dataclass
class Write:
    """One write and its result. The tools are asked after the last write, and after one that was refused or has failed."""

    name: str
    answer: Any
    before: dict[str, str]
    """The maps and paths before the write."""
    state: str = REFUSED
    """Or the node's state in the rollout."""
    apply: Any = None
    host: dict[str, str] | None = None
    """The output of the real tools about the host, by subject."""
    dry_run: dict[str, str] | None = None
    """Their output for the files of `reference`, as if the write had been accepted."""


@dataclass
class Record:
    """Everything that the judge reads."""

    devices: dict[str, list[str]]
    """The kernel's names of the paths, by WWID."""
    writes: list[Write]
    problems: Any
    audit: Any

    @property
    def last_accepted(self):
        return _last_accepted(self.writes)


def _last_accepted(writes):
    return [write for write in writes if write.state != REFUSED][-1]


def nothing_stored(configuration):
    return replace(configuration, defaults={}, luns={}, overrides=ConfFile((), ""))


def stages(configuration):
    """Return the configuration after each write, by the write's name, for a write that follows accepted ones."""
    first_luns = {wwid: {} for wwid in configuration.luns if wwid not in configuration.new_luns}
    first = replace(configuration, defaults={"learn-window": "0"}, luns=first_luns, overrides=ConfFile((), ""))
    return {"luns": first, "overrides": replace(first, overrides=configuration.overrides), "options": configuration}


def after_write(stored, name, configuration):
    """Return the stored configuration after one of the writes of a seed."""
    wanted = stages(configuration)[name]
    if name == "overrides":
        return replace(stored, overrides=wanted.overrides)
    return replace(stored, defaults=wanted.defaults, luns=wanted.luns)


def mask_idle_rules(guest):
    """Spare a guest with empty disks udev's searches for partitions and volumes."""
    masks = " ".join(f"/etc/udev/rules.d/{name}.rules" for name in _IDLE_RULES)
    guest.run(f"touch {masks} && udevadm control --reload")


class Bench:
    def __init__(self, node):
        self._node = node
        self._guest = node.guest
        self._guest.start(["python3", "/lab/guest/forking_agent.py", _FORK_SOCKET, str(patient(1))], "/var/log/pathmesh.log")
        mask_idle_rules(self._guest)
        self._attach_disks()
        self._devices = {disk.wwid: [path.device for path in node.san.paths(disk.wwid)] for disk in DISKS}
        self._request_kb = int(self._guest.read("/sys/block/sda/queue/max_sectors_kb"))
        node.configure(debounce_ms=0, poll_interval_ms=10_000, query_timeout_ms=30_000)
        node.run("init", "--manage", "--cluster", "lab")
        self._guest.run(f"tar -cf /run/new-node.tar {_STATE}")
        wait_for("the agent's code is loaded", lambda: self._guest.exists(_FORK_SOCKET), _SECONDS, 0.2)

    def _attach_disks(self):
        san = self._node.san
        san.up(len(DISKS), of=[(disk.vendor, disk.product) for disk in DISKS])
        san.alua(DISKS.index(ASYMMETRIC_DISK) + 1, 2, 1)
        for number, disk in enumerate(DISKS, start=1):
            if not disk.alua:
                groups = f"/sys/kernel/config/target/core/fileio_0/lun{number}/alua/*"
                self._guest.run(f"for group in {groups}; do echo 0 > $group/alua_access_type; done")
                for path in san.paths(disk.wwid):
                    san.delete(path.device)
        san.rescan()
        # The kernel finds a path before the target has moved it to its port group.
        self._guest.run("for disk in /sys/block/sd*; do echo 1 > $disk/device/rescan; done; udevadm settle")

    def run(self, configuration):
        """Run one seed, and return its record."""
        self._reset(configuration)
        stored = nothing_stored(configuration)
        writes = []
        for name in stages(configuration):
            wanted = after_write(stored, name, configuration)
            if wanted == stored:
                continue
            write = self._write(name, wanted)
            writes.append(write)
            if write.state != REFUSED:
                stored = wanted
            if write.state != APPLIED:
                write.host = self._outputs(_HOST)
                write.dry_run = self._dry_run(wanted)
        last = _last_accepted(writes)
        if last.state == APPLIED:
            last.dry_run = self._dry_run(stored)  # before the reads, because the disks refuse some of its commands
            last.host = self._outputs(_HOST)
        audit = self._fresh_audit()
        return Record(self._devices, writes, self._node.get("/v1/problems")["problems"], audit)

    def _reset(self, configuration):
        node = self._node
        node.hang_up()
        script = _RESET.format(agent=node.pid or "", request_kb=self._request_kb, state=_STATE)
        node.pid = 0
        for name, file in configuration.host_files.items():
            script += _write_file(f"/etc/{name}" if name == MAIN_FILE else f"/etc/multipath/{name}", file.text)
        self._guest.run(["sh", "-ec", script + _START_MULTIPATHD], seconds=patient(_SECONDS))
        with self._guest.pipe(_FORK_SOCKET) as connection:
            node.pid = int(connection.recv(16))
        node.wait_ready()
        # The checks of a write use the node's report of its disks.
        wait_for("the agent has reported its host", lambda: node.get("/v1/status")["nodes"][0]["tools_version"], _SECONDS, 0.25)

    def _write(self, name, wanted):
        if name == "overrides":
            path, text = "/v1/overrides", wanted.overrides.text
        else:
            path, text = "/v1/config", config_text(wanted.defaults, wanted.luns)
        before = self._outputs(_MAPS + _DAEMON)
        answer = self._node.ask("PUT", path, text, if_match=self._node.get(path)["digest"])
        if answer.status != 200:
            return Write(name, answer.json, before)
        wait_for(f"the apply of the {name} has ended", lambda: self._rollout_state() in (APPLIED, FAILED), _SECONDS, 0.25)
        return Write(name, answer.json, before, self._rollout_state(), self._node.get("/v1/apply")["apply"])

    def _rollout_state(self):
        return self._node.get("/v1/rollout")["nodes"][0]["state"]

    def _fresh_audit(self):
        reports = [self._node.get("/v1/audit?refresh=1")]

        def is_complete():
            if reports[-1]["refresh"]["waiting"]:
                reports.append(self._node.get(f"/v1/audit?resume={reports[-1]['refresh']['request']}"))
            return not reports[-1]["refresh"]["waiting"]

        wait_for("the audit has read the host", is_complete, _SECONDS, 0.25)
        return reports[-1]

    def _dry_run(self, configuration):
        script = "rm -rf /run/reference; mkdir -p /run/reference/conf.d\n"
        for name, text in reference_files(configuration).items():
            script += _write_file(f"/run/reference/{name}", text)
        return self._outputs(script + _DRY_RUN.format(wwids=" ".join(configuration.luns)))

    def _outputs(self, script):
        """Run a script, and split its output at the lines `@@ SUBJECT`."""
        parts = re.split(r"^@@ (\w+)\n", self._guest.run(["sh", "-ec", script], seconds=patient(_SECONDS)).out, flags=re.MULTILINE)
        return dict(zip(parts[1::2], parts[2::2], strict=True))


def _write_file(path, text):
    return f"printf %s {shlex.quote(text)} > {path}\n"
