"""Hosts whose LUNs and mounts may be missing after a boot, with clocks that the test sets."""

import shutil
from pathlib import Path
from types import SimpleNamespace

from agent.cluster.view.expiry.timers import ClockReading
from agent.cluster.view.reported_cells import GivenCells
from agent.features.audit.acceptances.covers import Place, acceptance_value
from agent.features.audit.checks.mounts import CHECKS
from agent.features.audit.facts import needed
from agent.features.audit.model.check import NotChecked, Warn
from agent.features.audit.model.evidence import AuditEvidence
from agent.host.storage.volume_groups import volume_history
from apply.cells.audit.facts import facts_cell
from scripts.cluster.sample import write_luns
from store.codes.audit.mounts import LUN_MISSING_AFTER_BOOT
from store.document import ACCEPTED_PREFIX
from tests.agent.features.audit.mount_host import GROUP_UUID, MountHost, verdict
from tests.support.node_facts import node_facts_cell

FSTAB = {"etc/fstab": "UUID=u1 /srv ext4 _netdev,nofail"}
VM, DISK = "etc/pve/nodes/n1/qemu-server/150.conf", "scsi1: /dev/mapper/data"
RUNNING = node_facts_cell(daemon="running")


def attach(cluster, name, user=None):
    """Give a host LUN A, and LUN B if it has a `user`."""
    file = cluster.directory / name / "luns.toml"
    write_luns(SimpleNamespace(name=name, luns=file))
    first, header, second = file.read_text().rpartition("[[lun]]\n")
    file.write_text(first + (f"{header}{user}\n{second}" if user else ""))


class RebootingHost(MountHost):
    """A host with an agent, whose clocks the test sets."""

    def __init__(self, root):
        super().__init__(root)
        self.change({VM: "", "etc/pve/local": Path("etc/pve/nodes/n1")})
        self.cells, self.boot, self.uptime = {"n1": []}, 1, 1000.0
        self.restart_agent()

    def restart_agent(self):
        self.reader = needed.NeededLunReader(self.audit_host())

    def remove_lun(self):
        shutil.rmtree(self.root / "sys/block/dm-0")
        self.change({"dev/dm-0": None})
        self.mount({})

    async def reboot(self):
        """Boot, and wait until nothing is late any longer."""
        self.boot, self.uptime = self.boot + 1, 60.0
        self.mount({})
        self.restart_agent()
        await self.result()
        self.uptime = 200.0

    async def reboot_without_lun(self):
        await self.result()
        self.remove_lun()
        await self.reboot()

    async def result(self, requested=True, config=None):
        """Return the verdict, or `error` for a warning that is also a problem of the status."""
        self.last = self.run_check(LUN_MISSING_AFTER_BOOT, await self.reader.read(requested), config=config)
        return "error" if any(isinstance(result, Warn) and result.broken for result in self.last) else verdict(self.last)


class ReturnHost(RebootingHost):
    def label(self, minor, kind="ext4", uuid="u1", member=""):
        """Give a map the record that it has on Debian 13 after its second path has joined, without the plain `ID_FS_UUID`."""
        self.change({f"run/udev/data/b253:{minor}": f"E:ID_FS_TYPE={kind}\nE:ID_FS_UUID_ENC={uuid}\nE:ID_FS_UUID_SUB={member}"})

    def use(self, minor, kind):
        """Mount /srv from a map, or from a logical volume on it."""
        if kind == "LVM2_member":
            shutil.rmtree(self.root / "sys/block/dm-2", ignore_errors=True)
            for holder in self.root.glob("sys/block/*/holders/dm-2"):
                holder.unlink()
            self.device(2, "vg-lv", f"LVM-{GROUP_UUID}{'b' * 32}", f"dm-{minor}")
            minor = 2
        self.change({"dev/disk/by-uuid/u1": Path(f"dev/dm-{minor}")})
        self.mount({"/srv": f"dm-{minor}"})

    async def problems(self, *, requested=True, silent=()):
        """Return the problems of the status by code. `last` has all results."""
        self.facts = await self.reader.read(requested)
        cells = {**self.cells, "n1": [*self.cells["n1"], facts_cell(self.facts.SUBJECT, self.facts)]}
        evidence = AuditEvidence(GivenCells(cells), sorted(cells.keys() - set(silent)))
        self.last = [(check.code, item) for check in CHECKS if check.in_status for item in check.run(evidence) if item.node == "n1"]
        return {code: item for code, item in self.last if isinstance(item, Warn) and item.broken}

    @property
    def is_undecided(self):
        return any(isinstance(item, NotChecked) and item.pending for _, item in self.last)

    def history(self):
        return volume_history(GivenCells({"n1": [facts_cell(self.facts.SUBJECT, self.facts)]}), "n1")

    def accept(self, code, warning):
        self.san_entries[ACCEPTED_PREFIX + "1"] = acceptance_value(code, warning, [Place(("n1",), tuple(warning.luns))], "checked")

    async def boot_on(self, minor, kind):
        self.boot, self.uptime = self.boot + 1, 60.0
        self.use(minor, kind)
        self.restart_agent()
        await self.problems()
        self.uptime = 200.0

    async def lose_mount(self):
        self.mount({"/srv": "dm-0"})
        assert await self.problems() == {}
        await self.reboot()


def host_with_fstab(tmp_path, monkeypatch):
    """Return a host with a mount in fstab, and let the audit read its clocks."""
    host = ReturnHost(tmp_path)
    host.change(FSTAB)
    monkeypatch.setattr(needed, "read_clocks", lambda: ClockReading(f"boot-{host.boot}", host.uptime, 0.0))
    monkeypatch.setattr(needed, "time", SimpleNamespace(monotonic=lambda: host.uptime))
    return host
