"""The connects of the node n1 on a fake host. Its `nvme` creates a controller in the tree, as the kernel would."""

import asyncio
import shutil

from agent.host.storage.nvme_connects import NvmeConnects
from agent.host.storage.nvme_guard import FirstConnectGuard
from apply.cells.audit.current_mounts import CurrentMount, CurrentMountFacts
from apply.cells.audit.facts import facts_cell
from apply.cells.storage import SessionsDetail
from apply.config.login_portals import PortalPolicy
from apply.config.model import build_model
from apply.config.nvme_targets import nvme_target_of
from apply.host.kernel.nvme_connections import fabric_controllers
from apply.host.kernel.nvme_records import Controller, Namespace, Subsystem
from apply.host.nvme_boot_file import read_boot_entries
from apply.host.run_command import ProgramOutput
from store.health.detail import read_detail
from tests.apply.health.nvme.subsystems import diagnose
from tests.support.waiting import until

NQN = "nqn.2014-08.com.example:San"
ONE, TWO, OTHER = "10.0.1.10:4420", "10.0.2.10:4420", "[2001:db8::1]:4420"
HOST_ID = "0f0e0d0c-1111-2222-3333-444444444444"
HOST_NQN = "nqn.2014-08.com.example:n1"
WWID = "eui.0000000000000001"
SUBSYSTEM = "sys/class/nvme-subsystem/nvme-subsys0"


async def peer_reports(cluster, *cells):
    cluster["n2"].runner.observe(list(cells))
    view = cluster["n1"].view
    await until("n1 has the report", lambda: all(view.cell("n2", cell.kind, cell.id) for cell in cells))


def thin_pool(nqn=NQN):
    controller = Controller("nvme0", "nvme:tcp:10.0.1.2>10.0.1.10:4420", "tcp", "live")
    [cell] = diagnose(Subsystem(nqn, "M", "S", "1", "numa", (controller,), (Namespace(1, WWID, 512, {"nvme0": "optimized"}),)))
    pools = [CurrentMount([(WWID, f"LVM-{'g' * 32}{'p' * 32}-tpool")], "san/pool")]
    return cell, facts_cell(CurrentMountFacts.SUBJECT, CurrentMountFacts(pools=pools))


class NvmeHost:
    """The files and the programs of the host."""

    def __init__(self, root):
        self.root = root
        self.connects = []
        self.errors = {}
        """What `nvme connect` prints instead of connecting, by portal."""
        self.gates = {}
        """The events that a connect waits for, by portal."""
        self.volume_list = None
        for name, text in (("hostnqn", HOST_NQN), ("hostid", HOST_ID)):
            self.write(f"etc/nvme/{name}", text)
        for name in ("sys/class/misc/nvme-fabrics/dev", "proc/self/mountinfo", f"{SUBSYSTEM}/subsysnqn"):
            self.write(name, NQN if name.endswith("nqn") else "")

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(f"{text}\n")

    def controller(self, portal, options="", **attributes):
        """Create a controller with the kernel's defaults, or replace its attributes."""
        address, _, port = portal.rpartition(":")
        files = {"transport": "tcp", "address": f"traddr={address.strip('[]')},trsvcid={port}{options}", "state": "live"}
        files |= {"hostnqn": HOST_NQN, "ctrl_loss_tmo": 600, "fast_io_fail_tmo": "off"}
        for name, text in (files | attributes).items():
            self.write(f"{SUBSYSTEM}/{_name(portal)}/{name}", text)
        for directory in (f"{SUBSYSTEM}/{_name(portal)}", "sys/block"):  # the device of a path has no number
            self.write(f"{directory}/nvme0c{_name(portal)[4:]}n1/hidden", 1)
        link = self.root / "sys/class/nvme" / _name(portal)
        link.parent.mkdir(exist_ok=True)
        if not link.is_symlink():
            link.symlink_to(self.root / SUBSYSTEM / _name(portal))

    def remove(self, portal):
        shutil.rmtree(self.root / SUBSYSTEM / _name(portal))

    def namespace(self, wwid, mounted_at=""):
        self.write(f"{SUBSYSTEM}/nvme0n1/wwid", wwid)
        self.write("sys/block/nvme0n1/wwid", wwid)
        self.write("sys/block/nvme0n1/dev", "259:0")
        self.write("proc/self/mountinfo", f"30 1 259:0 / {mounted_at} rw - ext4 /dev/nvme0n1 rw" if mounted_at else "")

    def timeouts(self, portal):
        directory = self.root / SUBSYSTEM / _name(portal)
        return tuple((directory / name).read_text().strip().replace("-1", "off") for name in ("ctrl_loss_tmo", "fast_io_fail_tmo"))

    def show_as_the_kernel(self):
        for file in self.root.glob(f"{SUBSYSTEM}/nvme?/*_tmo"):
            if file.read_text() == "-1":
                file.write_text("off")

    @property
    def boot(self):
        return {entry.portal: entry.fast_io_fail_tmo for entry in read_boot_entries(self.root)}

    async def has(self, name):
        return True

    async def run(self, *argv, seconds):
        assert argv[:2] == ("lvm", "lvmconfig")
        return ProgramOutput(5, "", "not found") if self.volume_list is None else ProgramOutput(0, f"list={self.volume_list}\n", "")

    async def run_modifying(self, *argv, seconds):
        options = dict(word.removeprefix("--").split("=") for word in argv if "=" in word)
        assert argv[:2] == ("nvme", "connect") and (options["nqn"], options["transport"]) == (NQN, "tcp")
        address = f"[{options['traddr']}]" if ":" in options["traddr"] else options["traddr"]
        portal = f"{address}:{options['trsvcid']}"
        self.connects.append(portal)
        if portal in self.gates:
            await self.gates[portal].wait()
        if portal in self.errors:
            return ProgramOutput(int(bool(self.errors[portal])), "", self.errors[portal])
        self.controller(portal, ctrl_loss_tmo=options["ctrl-loss-tmo"].replace("-1", "off"))
        return ProgramOutput(1, "", "already connected")


def _name(portal):
    return f"nvme{(ONE, TWO, OTHER).index(portal)}"


class NvmeRig(NvmeHost):
    """The host with the connects of its agent, in the test's own time."""

    def __init__(self, root, view):
        super().__init__(root)
        self.view = view
        self.now = 0.0
        self.allowed = PortalPolicy(decided={f"{NQN}@{portal}": True for portal in (ONE, TWO, OTHER)})
        self.configure()
        self.restart()

    def restart(self, read_only=False):
        guard = FirstConnectGuard(self.view, self.root, self.root / "etc/pve/storage.cfg")
        guard._peers._deadline = 0
        self.logins = NvmeConnects(asyncio.Event(), lambda: self.now, self.root, guard, read_only=read_only)

    def configure(self, **options):
        section = {"type": "nvmeof", "subsysnqn": NQN, "portals": f"{ONE},{TWO}", "connect": "yes"}
        section |= {name.replace("_", "-"): value for name, value in options.items()}
        self.storage = build_model({"storage/fabric": section}, {}).storages["fabric"]

    def poll(self):
        """Poll once, without waiting for what it starts, and return the cell."""
        controllers = list(fabric_controllers(self.root / "sys"))
        self.logins.start([self.storage], controllers, self, self.allowed)
        self.cell = self.logins.cell(self.storage, nvme_target_of(self.storage), controllers, 1.0)
        self.detail = read_detail(self.cell.detail, SessionsDetail)
        return self.cell

    async def settle(self, seconds=0):
        """Let the time pass, poll until nothing changes any more, and return the state with the codes of all errors and notes."""
        self.now += seconds
        for _ in range(4):
            self.poll()
            await asyncio.gather(*filter(None, (self.logins._upkeep, *(entry.task for entry in self.logins._logins.values()))))
            self.show_as_the_kernel()
        return self.cell.state, {item.code for item in (*self.detail.errors, *(self.detail.notes or ()))}
