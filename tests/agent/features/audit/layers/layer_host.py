"""A host made of files that systemd has booted. It starts sound: /srv/data is mounted from the map `data` on two iSCSI sessions.

Its generators are this machine's.
"""

import os
import struct
from pathlib import Path

from agent.features.audit.acceptances.covers import Acceptances
from agent.features.audit.checks import boot, layers, mounts
from agent.features.audit.checks.core.results import run_check
from agent.features.audit.facts import boot as boot_readers
from agent.features.audit.facts import hidden_groups
from agent.features.audit.facts import layers as layer_readers
from agent.features.audit.facts import mounts as mount_readers
from agent.features.audit.report.document import report_json
from agent.host.readers.subjects import SubjectReader
from apply.files.host_paths import HostPaths
from apply.host.run_command import ProgramOutput
from apply.volumes.boot.generators import GENERATORS
from store.codes.audit.boot import PROXMOX_AUTOACTIVATION
from store.codes.entry import Effect
from tests.agent.features.audit.boot_host import UNITS, WANTS
from tests.agent.features.audit.evidence import evidence_of
from tests.agent.features.audit.mount_host import GROUP_UUID, MountHost

GENERATOR_DIRECTORY, RULES = "usr/lib/systemd/system-generators", "usr/lib/udev/rules.d"
FSTAB_LINE = "/dev/mapper/data /srv/data ext4 _netdev 0 0"
LOGIN_UNIT = """[Unit]
DefaultDependencies=no
Wants=remote-fs-pre.target
Before=remote-fs-pre.target
[Service]
ExecStart=/usr/sbin/iscsiadm -m node --loginall=automatic"""
SOURCES = (*boot_readers.SOURCES[:2], *mount_readers.SOURCES, *hidden_groups.SOURCES, *layer_readers.SOURCES)
CHECKS = [
    check
    for check in (*boot.CHECKS, *mounts.CHECKS, *layers.CHECKS)
    if check.reboot is Effect.NEEDED and check.code != PROXMOX_AUTOACTIVATION
]
_RULE_FILES = "55-dm 56-dm-mpath 56-lvm 60-multipath 60-persistent-storage 60-persistent-storage-dm 69-lvm 95-dm-notify 99-systemd"
_PROGRAMS = "multipath multipathd dmsetup iscsiadm kpartx lvm mdadm thin_check"
_MARKS = {"does-not-return": "!", "not-checked": "?"}


def partition_table(number):
    """Return the start of a disk whose MBR has one partition."""
    entry = struct.pack("<4xB3xII", 0x83, 8, 8)
    return (bytes(446 + 16 * (number - 1)) + entry).ljust(510, b"\0") + b"\x55\xaa" + bytes(8192 - 512)


class LayerHost(MountHost):
    def __init__(self, root):
        super().__init__(root)
        self.access.paths = HostPaths(root / "etc/multipath", root)
        self.started = []
        self.disk = partition_table(1)
        """The content that partx finds on any device, or None if it cannot open the device."""
        self.signature = None
        """blkid's answer. By default, it agrees with the links that lead to the device."""
        for name in ("dm/name", "dm/uuid"):  # the second LUN is unknown to its multipathd
            (root / "sys/block/dm-9" / name).unlink()
        self.change({"sys/block/dm-0/slaves/sdb": Path("sys/block/sdb"), "sys/block/sdb/holders/dm-0": "", "run/systemd/system/x": ""})
        self.install({f"{RULES}/{name}.rules": "# rules" for name in (*_RULE_FILES.split(), "63-md-raid-arrays", "64-md-raid-assembly")})
        self.install({f"{RULES}/60-kpartx.rules": 'RUN+="/usr/sbin/kpartx -un -p -part /dev/$name"'})
        self.install({f"usr/sbin/{name}": "program" for name in _PROGRAMS.split()})
        self.install({f"{prefix}/systemd/systemd-cryptsetup": "program" for prefix in ("lib", "usr/lib")})
        self.install({"usr/bin/systemd-cryptsetup": "program"})
        self.install({f"{UNITS}/{name}.service": "[Unit]" for name in ("iscsid", "pathmesh")})
        self.install({f"{UNITS}/open-iscsi.service": LOGIN_UNIT, f"{UNITS}/remote-fs-pre.target": "[Unit]"})
        self.install({f"{UNITS}/multipathd.service": "[Service]\nExecStartPre=-/sbin/absent\nExecStart=/usr/sbin/multipathd -d"})
        self.install({f"{UNITS}/multi-user.target": "[Unit]\nRequires=sysinit.target", f"{UNITS}/local-fs.target": "[Unit]"})
        self.install({f"{UNITS}/sysinit.target": "[Unit]\nWants=local-fs.target\nAfter=local-fs.target"})
        self.change({f"{UNITS}/default.target": Path(UNITS, "multi-user.target")})
        self.enable("remote-fs.target", "[Unit]\nAfter=remote-fs-pre.target")
        for unit in ("systemd-udevd.service", "systemd-udev-trigger.service"):
            self.enable(unit)
        for name in GENERATORS.values():
            self.change({f"{GENERATOR_DIRECTORY}/{name}": Path("/", GENERATOR_DIRECTORY, name)})
        self.udev("253:0", "S:disk/by-uuid/u1", "E:ID_FS_TYPE=ext4")
        self.use("dm-0", FSTAB_LINE)

    def install(self, files):
        """Write files as a package manager does, with an old mtime."""
        self.change(files)
        for name in files:
            os.utime(self.root / name, (0, 0))
            (self.root / name).chmod(0o755)

    def enable(self, unit, text="[Unit]"):
        self.install({f"{UNITS}/{unit}": text})
        self.change({f"{WANTS}/{unit}": Path(UNITS, unit)})

    def udev(self, number, *lines):
        self.change({f"run/udev/data/b{number}": "\n".join(lines)})

    def use(self, kernel, fstab, place="/srv/data"):
        """Replace the only mount, and /etc/fstab."""
        self.mount({place: kernel} if kernel else {})
        self.change({"etc/fstab": fstab})

    def add_group(self, **flags):
        """Add the active volume vg/lv, which is dm-2, on a partition of the map."""
        self.add_volume()
        unrestricted = {"vg_exported": "", "vg_lock_type": "", "vg_systemid": ""}
        self.groups = [{"vg_name": "vg", "vg_uuid": GROUP_UUID, "vg_missing_pv_count": "0", **unrestricted}]
        enabled = {"vg_autoactivation": "enabled", "lv_autoactivation": "enabled", "lv_skip_activation": ""}
        self.volumes = [{"vg_name": "vg", "lv_name": "lv", "vg_tags": "", "lv_tags": "", **enabled, **flags}]

    async def run(self, program, *arguments, seconds, directory=None):
        self.started.append(program)
        if program == "blkid":
            return self.signature or self._signature_of(Path(arguments[-1]))
        if program == "partx":
            image = self.root / "disk.img"
            if self.disk is not None:
                image.write_bytes(self.disk)
            arguments = (*arguments[:-1], str(image))
        if (program, *arguments) == ("lvm", "systemid"):
            return ProgramOutput(0, "  system ID: n1\n", "")
        return await super().run(program, *arguments, seconds=seconds)

    def _signature_of(self, node):
        links = [link for link in self.root.glob("dev/disk/by-*/*") if link.resolve() == node]
        return ProgramOutput(0, "".join(f"ID_FS_{link.parent.name[3:].upper()}_ENC={link.name}\n" for link in links), "")

    def audit_host(self):
        host = super().audit_host()
        host.snapshot, host.is_local = self.snapshot, True
        logins = SubjectReader(boot_readers.SOURCES[0], host, lambda: None)
        host.facts_of = lambda facts, fresh: logins.facts(fresh=fresh)
        return host

    async def outcomes(self, stored=None):
        facts = [await source.reader(self.audit_host()).read(True) for source in SOURCES]
        evidence = evidence_of(None, n1=[*facts, *self.cells["n1"]])
        return [run_check(check, evidence, Acceptances(stored or {})) for check in CHECKS], evidence

    async def report(self, stored=None):
        return report_json(*await self.outcomes(stored), cluster=None, refreshed=True, strict_node="n1")

    async def reasons(self):
        """Return a line with the kind, the mark and the evidence of each layer that the reader alone does not find returning."""
        facts = await layer_readers.LayerReader(self.audit_host()).read(True)
        verdicts = [(layer.kind, facts.verdicts[layer.verdict]) for layer in facts.layers]
        return "\n".join(f"{kind}{_MARKS[verdict.result]} {verdict.evidence}" for kind, verdict in verdicts if verdict.result in _MARKS)

    async def faults(self, report=None):
        """Return the kinds of the layers that do not return, with `!`, and of those that are not checked, with `?`.

        This also asserts that the layers agree with the result of `--strict`.
        """
        report = report or await self.report()
        rows = [layer for stack in report["layers"] for layer in stack["layers"] if layer["result"] != "returns"]
        assert bool(rows) == bool(report["summary"]["warning"] or report["strict"]["not_checked"]), report["checks"]
        assert all(layer["evidence"] and layer["code"] for layer in rows), rows
        return " ".join(sorted({layer["kind"] + _MARKS[layer["result"]] for layer in rows}))
