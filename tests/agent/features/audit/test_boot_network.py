"""The check that the interface of each iSCSI session comes up at boot, from ifupdown's files to the cure."""

import re
import subprocess
from pathlib import Path

import pytest

from agent.features.audit.check import Examined, NotChecked, Warn
from agent.features.audit.checks.boot_network import CHECKS
from agent.features.audit.readers import boot_network
from apply.host.port_sysfs import PortSysfs
from tests.agent.features.audit.boot_host import SECRET, UNITS, WANTS, BootHost
from tests.agent.features.audit.evidence import evidence_of
from tests.apply.host.iscsi_tree import TARGET

pytestmark = pytest.mark.anyio

MAIN = "etc/network/interfaces"
FIRST = f"source interfaces.d/*\nauto eth1\niface eth1 inet static\n  address 10.0.1.11/24\n  up wg set {SECRET}\n  # ifup eth2 {SECRET}\n"
ADDRESS = "\n  address 10.0.2.11/24\n"
SECOND = f"iface eth2 inet static{ADDRESS}"
IFUPDOWN2 = {"usr/share/ifupdown2/__main__.py": ""}
ROUTES = {
    "proc/net/route": "Iface Destination Gateway Flags RefCnt Use Metric Mask MTU Window IRTT\n"
    "eth2 0002000A 00000000 0001 0 0 0 00FFFFFF 0 0 0\neth2 0000000A 0102000A 0003 0 0 0 0000FFFF 0 0 0"
}
PASSES, WARNS, UNKNOWN = [Examined], [Examined, Warn], [NotChecked, Examined]


@pytest.fixture
def host(tmp_path, monkeypatch):
    host = BootHost(tmp_path)
    host.change({f"{UNITS}/networking.service": "", f"{WANTS}/networking.service": ""})
    host.holder = "eth2"
    monkeypatch.setattr(boot_network, "port_sysfs", lambda root: PortSysfs(root, lambda: [("10.0.2.11", host.holder)]))
    return host


async def results(host):
    return list(CHECKS[0].run(evidence_of(n1=await host.facts(boot_network.SOURCES))))


@pytest.mark.parametrize(
    ("text", "files", "kinds"),
    [
        (f"auto eth2\n{SECOND}", {}, PASSES),
        (f"{SECOND}allow-auto lo eth2", {}, PASSES),
        (f"allow-hotplug eth2\n{SECOND}", {}, PASSES),
        (SECOND, {}, WARNS),
        (f"#auto eth2\n{SECOND}", {}, WARNS),
        (f"auto eth22\n{SECOND}", {}, WARNS),
        ("", {f"{MAIN}.d/san": SECOND}, WARNS),
        (SECOND, {f"{MAIN}.d/san": f"auto eth2\nsource /{MAIN}"}, PASSES),
        ("source-directory /etc/san", {"etc/san/b": SECOND, "etc/san/b.old": "auto eth2"}, WARNS),
        (f"auto eth2.5\niface eth2.5 inet manual\n{SECOND}", {}, PASSES),
        (f"auto br0\niface br0\n ovs_ports bond0\niface bond0\n bond-slaves eth2 eth3\n{SECOND}", IFUPDOWN2, PASSES),
        (f"iface br0\n bridge-ports eth2\n{SECOND}", IFUPDOWN2, WARNS),
        (f"auto eth2\niface eth2 inet manual\n bond-master bond0\niface bond0 inet static{ADDRESS}", {}, PASSES),
        (f"auto eth2\niface eth2 inet manual\niface eth2.5 inet static{ADDRESS}", {}, WARNS),
        ("auto eth2\niface eth2 inet dhcp", {}, PASSES),
        ("iface eth2 inet dhcp", {}, UNKNOWN),
        ("auto eth2\niface eth2 inet static\n address 10.0.2.111", {}, UNKNOWN),
        (f"allow-hotplug bond0\niface bond0 inet static{ADDRESS}", {}, UNKNOWN),
        (f"allow-ovs eth2\n{SECOND}", {}, UNKNOWN),
        (f"  post-up ifup eth2 -o key={SECRET}\n{SECOND}", {}, UNKNOWN),
        (f"auto /eth*\n{SECOND}", {}, UNKNOWN),
        (f"auto lo \\\n eth2\n{SECOND}", {}, UNKNOWN),
        (SECOND, {f"{WANTS}/ifup@eth2.service": ""}, UNKNOWN),
        (SECOND, {f"{UNITS}/systemd-networkd.service": "", f"{WANTS}/systemd-networkd.service": ""}, UNKNOWN),
        (SECOND, {"etc/iscsi/iscsi.initramfs": ""}, UNKNOWN),
        (f"auto eth2\n{SECOND}", {"sys/class/iscsi_host/host2/ipaddress": None}, UNKNOWN),
        (SECOND, {"sys/class/iscsi_host/host2/ipaddress": "127.0.0.1"}, PASSES),
        (SECOND, {"sys/class/scsi_host/host2/proc_name": "qla4xxx"}, PASSES),
        (SECOND, {"sys/firmware/ibft/target0/target-name": TARGET}, []),
        (SECOND, {f"{UNITS}/networking.service": None}, [NotChecked, NotChecked]),
        (f"auto eth2\n{SECOND}", {f"{WANTS}/networking.service": None}, WARNS),
        (f"auto eth2\n{SECOND}", {"etc/default/networking": 'EXCLUDE_INTERFACES="eth2"'}, [NotChecked, NotChecked]),
        (f"auto eth2\n{SECOND}", {"etc/default/networking": 'EXCLUDE_INTERFACES=""\n#CONFIGURE_INTERFACES=no'}, PASSES),
        (f"auto eth2\n{SECOND}", {f"{MAIN}.new": FIRST + SECOND}, PASSES),
        (f"auto eth2\n{SECOND}", {f"{MAIN}.new": FIRST + SECOND, "usr/bin/pmxcfs": ""}, WARNS),
    ],
)
async def test_an_interface_must_be_started(host, text, files, kinds):
    host.change({MAIN: FIRST + text, **files})
    host.holder = "bond0" if f"bond0 inet static{ADDRESS}" in text else "eth2"
    assert list(map(type, await results(host))) == kinds
    assert SECRET not in host.programs.output


@pytest.mark.parametrize(
    ("stanza", "files", "kinds"),
    [
        (SECOND, ROUTES, PASSES),
        (SECOND.replace("eth2", "eth2:1"), ROUTES, PASSES),
        (SECOND.replace("eth2", "eth3"), {}, UNKNOWN),
        (f"{SECOND} bridge-ports eth1", {}, PASSES),
        (f"{SECOND} bridge-ports none", {}, PASSES),
        (f"{SECOND} bridge-ports eth11", {}, UNKNOWN),
        (SECOND.replace("/24", "/25"), ROUTES, UNKNOWN),
        (SECOND.replace("/24", "/16"), ROUTES, UNKNOWN),
        (SECOND.replace("/24", "\n netmask 255.255.255.0"), ROUTES, PASSES),
        (SECOND.replace("/24", "\n netmask 255.255.255.255"), ROUTES, UNKNOWN),
        (SECOND.replace("static", "manual"), {}, UNKNOWN),
        (SECOND.replace("static", "manual"), IFUPDOWN2, PASSES),
        (f"{SECOND}iface eth9", {}, [NotChecked, NotChecked]),
        (f"{SECOND}iface eth9 inet statik", {}, [NotChecked, NotChecked]),
        (f"{SECOND}iface eth9", IFUPDOWN2, PASSES),
        (f"{SECOND}iface eth9 inherits eth8", {}, PASSES),
    ],
)
async def test_only_files_that_describe_the_running_interface_pass(host, stanza, files, kinds):
    host.change({MAIN: f"{FIRST}auto {stanza.split()[1]}\n{stanza}", **files})
    assert list(map(type, await results(host))) == kinds


async def test_the_cure_marks_the_interface_before_its_stanza(host):
    stanzas = f"iface eth2.50\niface eth2.5{ADDRESS}iface eth2.5 inet6 manual"
    host.change({MAIN: FIRST, "etc/san": stanzas, f"{MAIN}.d/san": Path("etc/san"), **IFUPDOWN2})
    host.holder = "eth2.5"
    _, warning = await results(host)
    [command] = re.findall(r"`(.*)`", warning.cure)
    subprocess.run(["sh", "-c", command.replace(" /etc/", f" {host.root}/etc/")], check=True)
    assert (host.root / "etc/san").read_text() == stanzas.replace("iface eth2.5\n", "auto eth2.5\niface eth2.5\n") + "\n"
    assert await results(host) == [Examined("n1", 2)]
