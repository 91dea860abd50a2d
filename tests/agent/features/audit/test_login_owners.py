"""Each iSCSI session needs its own reason to return, and must return before its users need it."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from agent.features.audit.checks.boot_logins import sessions
from agent.features.audit.facts.boot import SOURCES
from agent.features.audit.model.check import Examined, NotChecked, Note, Warn
from apply.config.model import Storage
from store.health.cells import NODE_FACTS, Cell
from tests.agent.features.audit.boot_host import WANTS, BootHost, pool
from tests.agent.features.audit.evidence import evidence_of
from tests.apply.host.iscsi_tree import TARGET

pytestmark = pytest.mark.anyio

PROXMOX = {"etc/pve/storage.cfg": f"iscsi: san\n\tportal 10.0.1.10\n\ttarget {TARGET}"}
FSTAB = {"etc/fstab": "/dev/mapper/data /srv ext4 _netdev 0 0"}
FIRMWARE = {"sys/firmware/ibft/target0/target-name": TARGET, "sys/firmware/ibft/target0/port": "3260"}
VM = "etc/pve/local/qemu-server/100.conf"
LVM = {"etc/pve/storage.cfg": "lvm: store\n\tvgname vms", VM: "onboot: 1\nscsi0: store:vm-100-disk-0,size=1G"}
DOMAIN = {"etc/libvirt/qemu/db.xml": "<domain><disk><source dev='/dev/mapper/data'/></disk></domain>"}
AUTOSTART = {"etc/libvirt/qemu/autostart/db.xml": Path("etc/libvirt/qemu/db.xml")}


@pytest.fixture
def host(tmp_path):
    host = BootHost(tmp_path)
    host.change({"sys/block/sdb/dev": "8:16", "sys/block/sdb/holders/dm-0": ""})
    return host


def logging_in(portals="10.0.1.10:3260,10.0.2.10:3260"):
    storage = Storage("san", "iscsi", options={"target": TARGET, "portals": portals, "login": "yes"})
    return SimpleNamespace(for_node=lambda _: SimpleNamespace(model=SimpleNamespace(storages={"san": storage})))


async def results(host, startups, files, config=None, cells=()):
    for number, startup in enumerate(startups.split(), 1):
        host.record(number, startup)
    host.change(files)
    return list(sessions(evidence_of(config, n1=[*await host.facts(SOURCES[:1]), *cells])))


def networks(found):
    """Return the numbers of the networks whose sessions have a warning."""
    return "".join(sorted(result.key.partition(" at 10.0.")[2][:1] for result in found if isinstance(result, Warn)))


@pytest.mark.parametrize(
    ("startups", "files", "warned"),
    [
        ("manual manual", pool(), "2"),
        ("manual automatic", pool(), "1"),
        ("automatic automatic", pool(), ""),
        ("manual manual automatic", pool(), "12"),
        ("manual manual", pool() | pool("10.0.2.10", name="second"), "12"),
        ("manual manual", pool(kind="iscsi-direct"), "12"),
        ("manual manual", pool("array.example"), "12"),
        ("manual manual", pool(more="<initiator><iqn name='iqn.other'/></initiator>"), "12"),
        ("manual manual", pool() | FSTAB, "12"),
        ("manual manual", PROXMOX, ""),
        ("manual manual", PROXMOX | FSTAB, "12"),
        ("automatic automatic", PROXMOX | FSTAB, ""),
        ("manual manual", PROXMOX | {"etc/fstab": "/dev/mapper/data /srv ext4 noauto 0 0"}, ""),
        ("manual manual", PROXMOX | {"etc/fstab": "/dev/vda / ext4 defaults 0 0"}, ""),
        ("manual manual", FIRMWARE | {"sys/firmware/ibft/target0/ip-addr": "10.0.1.10"}, "2"),
        ("manual automatic", FIRMWARE | {"sys/firmware/ibft/target0/ip-addr": "10.0.1.10"} | FSTAB, ""),
        ("manual manual", FIRMWARE | {"sys/firmware/ibft/target0/ip-addr": "10.0.2.10"} | pool(), "1"),
    ],
)
async def test_each_session_needs_its_own_reason(host, startups, files, warned):
    found = await results(host, startups, files)
    assert networks(found) == warned
    assert Examined("n1", 2) in found


@pytest.mark.parametrize("portal", ["10.0.1.10", "array.example"])
async def test_a_pool_restores_the_only_session_of_its_target(host, portal):
    host.write("sys/class/iscsi_session/session2", targetname=f"{TARGET}-other")
    found = await results(host, "manual manual", pool(portal))
    assert networks(found) == "2"


async def test_the_cure_does_not_make_the_pool_skip_its_own_login(host):
    [warning] = [result for result in await results(host, "manual manual", pool()) if isinstance(result, Warn)]
    assert all(f"-p 10.0.{net}.10:3260 -I default -o update -n node.startup -v automatic" in warning.cure for net in (1, 2))


async def test_the_agents_login_can_make_the_pool_skip_its_own(host):
    assert networks(await results(host, "manual manual", pool(), logging_in("10.0.2.10:3260"))) == "1"


@pytest.mark.parametrize(
    ("startups", "files", "kinds"),
    [
        ("automatic automatic", DOMAIN | AUTOSTART, []),
        ("manual manual", {}, [Note, Note]),
        ("manual manual", DOMAIN, [Note, Note]),
        ("manual manual", DOMAIN | AUTOSTART, [Warn, Warn]),
        ("manual automatic", DOMAIN | AUTOSTART, [Note]),
        ("automatic automatic", DOMAIN | AUTOSTART | {f"{WANTS}/open-iscsi.service": None}, [Warn, Warn]),
        ("manual manual", {VM: "onboot: 1\nscsi1: /dev/mapper/data"}, [Warn, Warn]),
        ("manual manual", {VM: "scsi1: /dev/mapper/data\n[old]\nonboot: 1"}, [Note, Note]),
        ("manual manual", {VM: "onboot: 1\nunused0: /dev/mapper/data"}, [Note, Note]),
        ("manual manual", {VM: "onboot: 1\nscsi1: /dev/mapper/data"} | PROXMOX | FSTAB, [Warn, Warn]),
        ("manual manual", LVM, [Note, Note]),
        ("manual manual", LVM | {"run/lvm/pvs_online/id": "253:0\nvg:vms\ndev:/dev/mapper/data"}, [Warn, Warn]),
        ("manual manual", {"etc/libvirt/qemu/db.xml": "<broken"}, [NotChecked]),
    ],
)
async def test_the_agents_login_is_too_late_for_a_guest_that_starts_at_boot(host, startups, files, kinds):
    found = [result for result in await results(host, startups, files, logging_in()) if not isinstance(result, Examined)]
    assert list(map(type, found)) == kinds
    assert not any("`" in result.text for result in found if isinstance(result, Note)), "only a step can offer a command"
    cure = "systemctl enable" if "manual" not in startups else "-n node.startup -v automatic"
    assert all(cure in (result.cure if isinstance(result, Warn) else result.step) for result in found if not isinstance(result, NotChecked))


async def test_an_active_volume_shows_the_group_of_a_guest(host):
    host.device(1, "vms-vm--101--disk--0", f"LVM-{'a' * 64}", "dm-0")
    found = await results(host, "manual manual", LVM, logging_in())
    assert networks(found) == "12" and all("VM 100" in result.evidence for result in found if isinstance(result, Warn))


async def test_an_agent_in_monitor_mode_is_no_reason(host):
    monitor = Cell(NODE_FACTS, "node", "healthy", detail={"mode": "monitor"})
    assert networks(await results(host, "manual manual", {}, logging_in(), [monitor])) == "12"


async def test_an_unreadable_fstab_leaves_the_hypervisors_sessions_unchecked(host):
    assert list(map(type, await results(host, "manual manual", PROXMOX | {"etc/fstab": Path("etc/fstab")}))) == [NotChecked]
