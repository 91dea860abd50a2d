"""A host made of files, which the real readers of the boot checks read. It starts sound, with one LUN on two sessions."""

from pathlib import Path
from types import SimpleNamespace

from agent.features.audit.checks.boot import CHECKS
from agent.features.audit.facts.boot import SOURCES
from agent.features.audit.model.check import Examined, NotChecked, Warn
from apply.files.host_paths import HostPaths
from apply.multipathd.topology import DaemonPath, DaemonSnapshot, Map, PathGroup, Topology
from apply.syntax.reader import read_conf
from tests.agent.features.audit.evidence import evidence_of
from tests.agent.features.audit.host_programs import run_program
from tests.apply.host.iscsi_tree import INITIATOR, TARGET, IscsiTree

WWID = "36001405000000000000000000000000a"
SECRET = "a-chap-secret"
WANTS = "etc/systemd/system/sysinit.target.wants"
ALIAS_FILE = "etc/multipath/conf.d/names.conf"
UNITS = "usr/lib/systemd/system"


def pool(portal="10.0.1.10", *, kind="iscsi", name="san", more=""):
    """Return the file of a libvirt pool with autostart."""
    xml = f"<pool type='{kind}'><source><host name='{portal}'/><device path='{TARGET}'/>{more}</source></pool>"
    return {f"etc/libvirt/storage/autostart/{name}.xml": xml}


class RecordingPrograms:
    """The real programs, with a record of all that they return."""

    def __init__(self, root):
        self.root, self.output = root, ""

    def sibling(self):
        return self

    async def run(self, *argv, seconds, directory=None):
        result = await run_program(self.root, *argv, seconds=seconds)
        self.output += result.stdout + result.stderr
        return result


class BootHost(IscsiTree):
    def __init__(self, root):
        super().__init__(root)
        self.programs = RecordingPrograms(root)
        self.peers = {}
        """The reports of the other nodes that the readers see."""
        self.loaded = "defaults {\npolling_interval 5\nfind_multipaths strict\n}\n"
        self.queueing, self.features, self.disks = "12 chk", "1 queue_if_no_path", ["sda", "sdb"]
        for number, disk in enumerate(self.disks, start=1):
            self.session(number, disk)
            self.record(number, "automatic")
            self.write(f"sys/class/net/eth{number}", device="", operstate="up")
        for unit in ("multipathd.service", "iscsid.service", "open-iscsi.service", "pathmesh.service"):
            self.change({f"{UNITS}/{unit}": "", f"{WANTS}/{unit}": ""})
        self.change({"etc/iscsi/initiatorname.iscsi": f"#InitiatorName=iqn.old\nInitiatorName={INITIATOR}"})
        self.change({"etc/multipath/wwids": f"/{WWID}/", "proc/self/mountinfo": "", "sys/block/sda/dev": "8:0"})
        self.change({ALIAS_FILE: f"multipaths {{\nmultipath {{\nwwid {WWID}\nalias data\n}}\n}}"})
        self.device(0, "data", f"mpath-{WWID}", "sda")

    def change(self, files):
        """Write texts, create links to paths, and delete the files whose value is None."""
        for name, content in files.items():
            file = self.root / name
            file.parent.mkdir(parents=True, exist_ok=True)
            file.unlink(missing_ok=True)
            if isinstance(content, Path):
                file.symlink_to(self.root / content)
            elif content is not None:
                file.write_text(content + "\n")

    def record(self, number, startup, *more):
        lines = [f"node.name = {TARGET}", f"node.startup = {startup}", f"node.session.auth.password = {SECRET}", *more]
        lines += [f"node.conn[0].address = 10.0.{number}.10", "node.conn[0].port = 3260"]
        self.write(f"etc/iscsi/nodes/{TARGET}/10.0.{number}.10,3260,1", default="\n".join(lines))

    def device(self, number, name, uuid, below):
        self.write(f"sys/block/dm-{number}/dm", name=name, uuid=uuid)
        self.write(f"sys/block/dm-{number}", dev=f"253:{number}")
        self.change({f"sys/block/dm-{number}/slaves/{below}": Path("sys/block", below), f"sys/block/{below}/holders/dm-{number}": ""})
        self.change({f"dev/dm-{number}": "", f"dev/mapper/{name}": Path(f"dev/dm-{number}")})

    async def snapshot(self):
        group = PathGroup(paths=tuple(map(DaemonPath, self.disks)))
        mpath = Map(WWID, "data", queueing=self.queueing, features=self.features, vend="LIO", prod="disk", path_groups=(group,))
        return DaemonSnapshot(1, read_conf(self.loaded), Topology((mpath,)), {})

    async def facts(self, sources=SOURCES):
        root = self.root
        settings = SimpleNamespace(simulated_root=root, storage_cfg=root / "etc/pve/storage.cfg", proxmox_dir=root / "etc/pve")
        access = SimpleNamespace(
            is_real=False, is_proxmox_host=False, programs=self.programs, paths=HostPaths(root / "etc/multipath", root)
        )
        host = SimpleNamespace(node="n1", settings=settings, access=access, snapshot=self.snapshot, is_local=True, devices=None)
        host.cells = evidence_of(**self.peers).cells
        return [await source.reader(host).read(True) for source in sources]

    async def results(self, config=None, cells=(), **others):
        evidence = evidence_of(config, n1=[*await self.facts(), *cells], **others)
        return [(check.code, result) for check in CHECKS for result in check.run(evidence) if not isinstance(result, Examined)]

    async def verdict(self, **arguments):
        """Return the codes that warn, and with a `?` those that are not checked."""
        marks = {Warn: "", NotChecked: "?"}
        return " ".join(sorted({code + marks[type(result)] for code, result in await self.results(**arguments) if type(result) in marks}))
