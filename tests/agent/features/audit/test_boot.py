"""The checks that storage returns after a reboot and survives one failure, from the host's files to the warnings."""

import shutil
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from agent.features.audit.checks.boot import CHECKS
from agent.features.audit.model.check import Examined, NotChecked
from apply.cells.audit.boot import BootLunFacts, GuestGroup
from apply.cells.audit.facts import read_facts
from apply.cells.multipath_map import no_paths
from apply.config.model import Storage
from scripts.golden.host.audit_boot import BOOT_SAMPLES
from store.health.cells import MULTIPATH_MAP, NODE_FACTS, Cell
from tests.agent.features.audit.boot_host import ALIAS_FILE, SECRET, UNITS, WANTS, WWID, BootHost, pool
from tests.agent.features.audit.evidence import evidence_of
from tests.apply.host.iscsi_tree import INITIATOR, TARGET

pytestmark = pytest.mark.anyio

SERVICE, SESSION, RECORD, MAP = "service-not-enabled", "session-not-persistent", "record-without-session", "map-not-persistent"
NAME_FILE = "etc/iscsi/initiatorname.iscsi"
NO_MULTIPATHD, NO_ISCSID = {f"{WANTS}/multipathd.service": None}, {f"{WANTS}/iscsid.service": None}
MOUNTED = {"proc/self/mountinfo": "30 1 253:0 / /srv rw - ext4 /dev/mapper/data rw"}
UNLISTED = {"etc/multipath/wwids": f"#{WWID}/"}
BLACKLIST = {"etc/multipath.conf": 'blacklist {\nwwid ".*"\n}'}
BINDINGS = "etc/multipath/bindings"
FRIENDLY = {ALIAS_FILE: "defaults {\nuser_friendly_names yes\n}", BINDINGS: f"data {WWID}"}
KUBERNETES = {"var/lib/kubelet/config.yaml": ""}
NODE = {"var/lib/pathmesh/pathmesh.db": ""}
STORAGE = f"iscsi: san\n\tportal 10.0.1.10\n\ttarget {TARGET}"


@pytest.fixture
def host(tmp_path):
    return BootHost(tmp_path / "n1")


@pytest.mark.parametrize(
    ("files", "verdict"),
    [
        ({}, ""),
        (NO_MULTIPATHD, SERVICE),
        (NO_MULTIPATHD | {f"{WANTS}/multipathd.socket": ""}, ""),
        (NO_MULTIPATHD | {"run/systemd/system/sysinit.target.wants/multipathd.service": ""}, SERVICE),
        (NO_MULTIPATHD | {"sys/block/dm-0/dm/uuid": "CRYPT-1"}, ""),
        ({"etc/systemd/system/multipathd.service": Path("/dev/null")}, SERVICE),
        ({f"{UNITS}/multipathd.service": "[Unit]\nConditionPathExists=/etc/multipath.conf"}, SERVICE),
        ({f"{UNITS}/multipathd.service": "[Unit]\nConditionPathExists=/etc/multipath.conf", "etc/multipath.conf": ""}, ""),
        ({"etc/systemd/system/multipathd.service.d/if.conf": "[Unit]\nConditionPathExists=/etc/multipath.conf"}, SERVICE),
        ({"proc/cmdline": "quiet multipath=off"}, SERVICE),
        ({"proc/cmdline": "quiet nvme_core.multipath=off"}, ""),
        (NO_ISCSID, SERVICE),
        (NO_ISCSID | {f"{UNITS}/open-iscsi.service": "[Unit]\nWants=network.target iscsid.service"}, ""),
        (NO_ISCSID | {"etc/iscsi/iscsid.conf": "iscsid.startup = /bin/systemctl start iscsid.socket"}, ""),
        ({f"{UNITS}/iscsid.service": None}, f"{SERVICE}?"),
        ({f"{WANTS}/open-iscsi.service": None}, SESSION),
        ({"usr/sbin/iscsiadm": "/var/lib/iscsi/nodes"}, SESSION),
        ({"usr/sbin/iscsiadm": "/etc/iscsi/nodes"}, ""),
        ({NAME_FILE: "InitiatorName=iqn.2020-01.other"}, "initiator-name-changed"),
        ({NAME_FILE: None}, "initiator-name-changed"),
        ({NAME_FILE: f"InitiatorName={INITIATOR.upper()}"}, ""),
        ({NAME_FILE: "InitiatorName=iqn.2020-01.other", "etc/iscsi/ifaces/default": f"iface.initiatorname = {INITIATOR}"}, ""),
        ({NAME_FILE: Path(NAME_FILE)}, f"initiator-name-changed? {RECORD}? {SESSION}?"),
        (UNLISTED, ""),
        (UNLISTED | MOUNTED, MAP),
        (UNLISTED | {"proc/self/mountinfo": None}, f"{MAP}?"),
        (UNLISTED | MOUNTED | {"etc/multipath.conf": "defaults {\nfind_multipaths yes\n}"}, ""),
        ({ALIAS_FILE: None}, ""),
        (MOUNTED | {ALIAS_FILE: None}, MAP),
        (MOUNTED | {ALIAS_FILE: f"multipaths {{\nmultipath {{\nwwid {WWID}\nalias other\n}}\n}}"}, MAP),
        (MOUNTED | FRIENDLY, ""),
        (MOUNTED | FRIENDLY | {ALIAS_FILE: "defaults {\nuser_friendly_names no\n}"}, MAP),
        (MOUNTED | FRIENDLY | {BINDINGS: None}, MAP),
        (MOUNTED | FRIENDLY | {BINDINGS: Path(BINDINGS)}, f"{MAP}?"),
        (MOUNTED | {ALIAS_FILE: "defaults {\nconfig_dir /elsewhere\n}"}, f"{MAP}?"),
        (BLACKLIST | MOUNTED, MAP),
        (BLACKLIST | MOUNTED | {"etc/multipath/conf.d/a.conf": f"blacklist_exceptions {{\nwwid {WWID}\n}}"}, ""),
    ],
)
async def test_changed_files(host, files, verdict):
    host.change(files)
    assert await host.verdict() == verdict


@pytest.mark.parametrize(
    ("files", "verdict"),
    [
        ({}, SESSION),
        ({"etc/pve/storage.cfg": STORAGE}, ""),
        ({"etc/pve/storage.cfg": f"{STORAGE}\n\tnodes n2"}, SESSION),
        ({"etc/pve/storage.cfg": f"{STORAGE}-other"}, SESSION),
        (pool(), SESSION),
        ({"sys/firmware/ibft/target0/target-name": TARGET}, ""),
        (KUBERNETES | {"proc/self/mountinfo": "30 1 253:0 / /var/lib/kubelet/pods/a rw - ext4 /dev/mapper/data rw"}, ""),
        (KUBERNETES | MOUNTED, SESSION),
        (KUBERNETES | {"proc/self/mountinfo": "30 1 253:0 / /var/lib/kubelet rw - ext4 /dev/mapper/data rw"}, SESSION),
        ({"var/lib/nova/compute_id": ""}, ""),
        ({"proc/cmdline": f"netroot=iscsi:user:{SECRET}@10.0.1.10"}, f"{SESSION}?"),
        (NODE, f"{SESSION}?"),
    ],
)
async def test_a_manual_session_needs_another_program_that_logs_in(host, files, verdict):
    host.record(1, "manual")
    host.change(files)
    assert await host.verdict() == verdict
    assert TARGET in host.programs.output and SECRET not in host.programs.output


async def test_pathmesh_logs_in_only_if_it_is_told_to_and_starts(host):
    def config(login):
        storage = Storage("san", "iscsi", options={"target": TARGET, "portals": "10.0.1.10:3260", "login": login})
        return SimpleNamespace(for_node=lambda _: SimpleNamespace(model=SimpleNamespace(storages={"san": storage})))

    host.record(1, "manual")
    host.change(NODE)
    assert await host.verdict(config=config("yes")) == ""
    assert await host.verdict(config=config("no")) == SESSION
    assert await host.verdict(config=config("yes"), cells=[Cell(NODE_FACTS, "node", "healthy", detail={"mode": "monitor"})]) == SESSION
    host.change({f"{WANTS}/pathmesh.service": None})
    assert await host.verdict(config=config("yes")) == SESSION


@pytest.mark.parametrize("usable", [2, 0])
async def test_each_check_counts_what_it_has_examined(host, usable):
    lun = Cell(MULTIPATH_MAP, WWID, "healthy" if usable else "failed", (), {"paths": {**no_paths(), "usable": usable}})
    evidence = evidence_of(n1=[*await host.facts(), lun])
    results = [(check.code, result) for check in CHECKS for result in check.run(evidence)]
    of_luns = [MAP, "guest-vg-active"]
    expected = dict.fromkeys((SERVICE, SESSION, RECORD, "initiator-name-changed"), 2) | dict.fromkeys(of_luns if usable else (), 1)
    assert {code: result.objects for code, result in results if isinstance(result, Examined)} == expected
    assert [code for code, result in results if isinstance(result, NotChecked)] == ([] if usable else of_luns)


async def test_a_built_in_entry_takes_precedence_for_friendly_names(host):
    host.change(MOUNTED | FRIENDLY)
    host.loaded += "devices {\ndevice {\nvendor LIO\nproduct disk\nuser_friendly_names no\n}\n}\n"
    assert await host.verdict() == MAP


async def test_friendly_names_from_a_removed_device_section_do_not_return(host):
    host.change(MOUNTED | FRIENDLY | {ALIAS_FILE: None})
    host.loaded += "devices {\ndevice {\nvendor LIO\nproduct disk\nuser_friendly_names yes\n}\n}\n"
    assert await host.verdict() == MAP


@pytest.mark.parametrize(("interface", "is_alone", "warns"), [("default", True, True), ("if1", False, True), ("if1", True, False)])
async def test_a_leading_login_restores_one_session_through_a_named_interface(host, interface, is_alone, warns):
    host.record(1, "automatic", "node.leading_login = Yes", f"iface.iscsi_ifacename = {interface}")
    host.write("sys/class/iscsi_session/session1", ifacename=interface)
    if is_alone:
        host.write("sys/class/iscsi_session/session2", targetname=f"{TARGET}-other")
    cures = [result.cure for code, result in await host.results() if code == SESSION and "10.0.1.10" in result.key]
    assert ["-n node.leading_login -v No" in cure for cure in cures] == [True] * warns


@pytest.mark.parametrize(
    ("device", "files", "verdict"),
    [
        ("eth1", {}, ""),
        ("eth7", {}, SESSION),
        ("eth7", {"etc/pve/storage.cfg": STORAGE}, SESSION),
        ("altname", {"sys/class/iscsi_host/host1/netdev": "altname"}, ""),
    ],
)
async def test_the_network_interface_of_a_record_must_exist(host, device, files, verdict):
    host.record(1, "automatic", "iface.iscsi_ifacename = if1", "iface.net_ifacename = eth1")
    host.write("sys/class/iscsi_session/session1", ifacename="if1")
    host.change({"etc/iscsi/ifaces/if1": f"iface.net_ifacename = {device}", **files})
    assert await host.verdict() == verdict


async def test_a_record_needs_a_session_if_it_is_automatic_or_another_node_has_one(host, tmp_path):
    host.record(3, "manual", "node.conn[0].startup = automatic")
    assert await host.verdict() == RECORD
    host.record(3, "automatic", "node.leading_login = Yes")
    assert await host.verdict() == ""
    host.record(3, "manual")
    other = BootHost(tmp_path / "n2")
    assert await host.verdict(n2=await other.facts()) == ""
    other.session(3)
    other.record(3, "automatic")
    assert await host.verdict(n2=await other.facts()) == RECORD
    without_sessions = BootHost(tmp_path / "n3")
    shutil.rmtree(without_sessions.root / "sys/class/iscsi_session")
    without_sessions.record(1, "manual")
    without_sessions.record(2, "manual")
    assert RECORD not in await without_sessions.verdict(n2=await other.facts())
    host.change(KUBERNETES)
    assert await host.verdict(n2=await other.facts()) == ""


@pytest.mark.parametrize(("volume", "verdict"), [("vm--100--disk--0", "guest-vg-active"), ("backing", "")])
async def test_a_group_inside_a_volume(host, volume, verdict):
    host.device(1, f"pve-{volume}", f"LVM-{'a' * 64}", "dm-0")
    assert await host.verdict() == ""
    host.device(2, "pve-root", f"LVM-{'b' * 64}", "dm-1")
    assert await host.verdict() == verdict
    assert all('"a|.*|"' in result.cure and "`pvs`" in result.cure for code, result in await host.results() if code == verdict)


@pytest.mark.parametrize("below", ["dm-0", "sda"])
@pytest.mark.parametrize(("disk", "verdict"), [("data", "guest-vg-active"), ("vg-root", "")])
async def test_a_group_on_a_lun_that_is_passed_through(host, below, disk, verdict):
    host.device(1, "vg-root", f"LVM-{'a' * 64}", below)
    host.change({"etc/pve/nodes/n2/qemu-server/100.conf": f"scsi1: /dev/mapper/{disk}", "sys/dev/block/8:0": Path("sys/block/sda")})
    assert await host.verdict() == verdict


@pytest.mark.parametrize(("use", "disks"), [("open:kvm 100", [["data"]]), ("open:qemu-img", []), ("open:dd", []), ("pv:vg", [])])
async def test_a_group_on_the_disk_of_another_nodes_guest(host, use, disks):
    host.device(1, "vg-root", f"LVM-{'a' * 64}", "dm-0")
    host.peers = {"n2": [Cell(MULTIPATH_MAP, WWID, "healthy", (), {"used_by": [use]})]}
    [_, facts, _] = await host.facts()
    assert [group.disks for group in facts.guest_groups] == disks


@pytest.mark.parametrize(("is_of_peer", "disks"), [(False, [["vg-disk"]]), (True, [])])
async def test_a_group_that_another_node_has_found_in_a_guests_disk(host, is_of_peer, disks):
    host.device(1, "vg-disk", f"LVM-{'a' * 64}", "dm-0")
    host.device(2, "vg-root", f"LVM-{'b' * 64}", "dm-1")
    host.peers = {"n2": [BootLunFacts(guest_groups=[GuestGroup("vg", luns=[WWID], uuid="b" * 32, is_of_peer=is_of_peer)])]}
    [_, facts, _] = await host.facts()
    assert [group.disks for group in facts.guest_groups] == disks, "the host's group has the same name and LUN"
    assert all(group.is_of_peer for group in facts.guest_groups)


@pytest.mark.parametrize(("name", "facts"), BOOT_SAMPLES.items())
def test_the_golden_cells_are_readable(name, facts):
    file = Path(__file__).parents[3] / f"data/golden/audit_boot-1/{name}.cell"
    reading = read_facts(msgspec.msgpack.decode(file.read_bytes(), type=Cell), type(facts))
    assert msgspec.json.encode(reading.facts) == msgspec.json.encode(facts)
