"""Each setting that keeps a route, an address or an interface from a pass, as an edit of the managers' files or recorded answers."""

import asyncio
import os
from ipaddress import ip_address, ip_interface
from pathlib import Path
from types import SimpleNamespace

import pytest

from agent.features.audit.layers.network import _Questions
from apply.host.network.interfaces import InterfaceDetails, LocalAddress
from apply.host.network.routes import Route
from apply.volumes.boot.network.plan import PlannedLink
from apply.volumes.boot.network.routing import planned_routes
from apply.volumes.boot.network.running import Flow
from tests.agent.features.audit.layers.network_host import BOOT_SECONDS, UNITS, WANTS, NetworkHost
from tests.agent.features.audit.layers.network_samples import ALL_ABSENT, ALL_DOUBTED, NETWORK, PROFILE

pytestmark = pytest.mark.anyio

NETWORKD = "etc/systemd/network"
MANAGER = "network-manager"


@pytest.mark.parametrize(
    ("manager", "old", "new", "verdict"),
    [
        ("ifupdown", "bond-miimon: 100", "bond-min-links: 2", "bond0?"),
        ("ifupdown", "bridge_ports: eth2", "bridge_ports: regex eth.*", "br0?"),
        ("ifupdown", r"ip link set dev bond0\.5   up", "/usr/local/sbin/start", "bond0.5?"),
        ("ifupdown2", '"mtu":"9000"', '"mtu":"9000","link-down":"yes"', "eth1"),
        ("ifupdown2", '"mtu":"9000"', '"mtu":"9000","vrf":"storage"', "eth1?"),
        ("ifupdown2", '"bridge-ports":"eth2"', '"bridge-ports":"glob eth2-3"', "br0?"),
        ("netplan", "02:00:00:00:00:02", "02:00:00:00:00:09", "br0"),
        ("netplan", 'set-name: "eth2"', 'set-name: "eth9"', "br0"),
        ("netplan", r'name: "eth\[34\]"', 'driver: "ixgbe"', "bond0"),
        ("netplan", r'name: "eth\[34\]"', 'name: "b*"', "bond0"),
        ("netplan", 'macaddress: "02:00:00:00:00:02"', 'name: "enp1s0"', "eth2?"),
        ("netplan", "  ethernets:", '  ethernets:\n    a:\n      match:\n        name: "eth1"', "10.0.1.11 eth1"),
        ("netplan", "mtu: 9000", "mtu: 9000\n      auth: x", "eth1?"),
        ("netplan", "stp: false", "stp: true", "br0?"),
        (MANAGER, "controller=br0", "controller=br9", "br0 eth2"),
        (MANAGER, "port-type=bridge", "port-type=bond", "br0 eth2"),
        (MANAGER, "type=bridge\ninterface", "type=ethernet\ninterface", "br0"),
        (MANAGER, "mtu=9000", "mtu=9000\nmac-address=02:00:00:00:00:09", "eth1"),
        (MANAGER, "interface-name=eth1\n", "", "eth1?"),
        (MANAGER, "mtu=9000", "mtu=9000\n[802-1x]\neap=tls;", "eth1?"),
        (MANAGER, "method=manual\nroute1", "method=auto\nroute1", "eth1?"),
        (MANAGER, "method=disabled\n\n.proxy.", "method=auto\nmay-fail=false", "bond0? br0? eth1?"),
        (MANAGER, "(type=bridge\ninterface|controller=br0)", r"autoconnect=false\n\1", "br0"),
        (MANAGER, "type=bridge\ninterface", r"autoconnect=false\n\g<0>", ""),
        (MANAGER, "controller=br0", r"autoconnect=false\n\g<0>", "eth2"),
        ("networkd", f'"NetworkFile":"/{NETWORK}",', "", "eth1?"),
    ],
)
async def test_an_answer(tmp_path, manager, old, new, verdict):
    host = NetworkHost(tmp_path, manager)
    host.edit_answers(old, new)
    assert await host.verdict() == verdict


@pytest.mark.parametrize(
    ("manager", "files", "verdict"),
    [
        ("ifupdown", {"etc/default/networking": "CONFIGURE_INTERFACES=no"}, ALL_DOUBTED),
        ("ifupdown2", {"etc/network/ifupdown2/addons.conf": "pre-up,bond"}, ALL_ABSENT),
        ("networkd", {f"{NETWORKD}/br0.netdev.d/a.conf": "[Bridge]\nPriority=1"}, "br0?"),
        ("networkd", {f"{NETWORKD}/br0.netdev.d/a.conf": "[Match]\nHost=n2"}, "br0?"),
        ("networkd", {f"{NETWORKD}/br0.netdev.d/a.conf": "[NetDev]\nKind=dummy"}, "br0 eth2?"),
        ("networkd", {f"{NETWORK}.d/a.conf": "[Network]\nBond=b", f"{NETWORKD}/b.netdev": "[NetDev]\nName=b\nKind=bond"}, "eth1?"),
        ("networkd", {f"{NETWORK}.d/a.conf": "[Match]\nName=\nNam=eth1"}, "eth1"),
        ("networkd", {f"{NETWORK}.d/a.conf": "[Match]\nName=!eth1"}, f"10.0.3.11? 10.9.0.10? {ALL_DOUBTED}"),
        ("networkd", {f"{NETWORKD}/a.network": Path("/dev/null"), "usr/lib/systemd/network/a.network": "[Match]\nName=eth1"}, ""),
        ("netplan", {f"{NETWORKD}/20-all.network": "[Match]\nName=eth1"}, ""),
    ],
)
async def test_a_file(tmp_path, manager, files, verdict):
    host = NetworkHost(tmp_path, manager)
    host.change(files)
    assert await host.verdict() == verdict


@pytest.mark.parametrize(
    ("files", "old", "new"),
    [
        ({"etc/network/interfaces.d/more": "mapping eth1"}, "x^", ""),
        ({}, "ip link set dev br0   up", "ifup eth1"),
    ],
)
async def test_ifupdown_may_start_an_interface_that_its_dry_run_lacks(tmp_path, files, old, new):
    host = NetworkHost(tmp_path, "ifupdown", "no-auto")
    host.change(files)
    host.edit_answers(old, new)
    assert "eth1?" in await host.verdict()


async def test_netplan_needs_the_settings_of_network_manager_as_its_renderer(tmp_path):
    host = NetworkHost(tmp_path, "netplan")
    host.edit_answers("  version: 2", "  renderer: NetworkManager")
    host.change({f"{UNITS}/NetworkManager.service": "[Unit]", f"{WANTS}/NetworkManager.service": "[Unit]"})
    assert await host.verdict() == ""
    host.change({"etc/NetworkManager/conf.d/a.conf": "[keyfile]\nunmanaged-devices=interface-name:eth1"})
    assert await host.verdict() == "eth1"


async def test_an_answer_that_is_not_understood_is_no_evidence(tmp_path):
    host = NetworkHost(tmp_path / "netplan", "netplan")
    host.edit_answers(r"\A(network:)", r"  x: y\n\1")
    assert (await host.layers())["eth1"].verdict.is_unreadable
    host = NetworkHost(tmp_path / "manager", MANAGER)
    host.answers |= {command: [8, "", "Error"] for command in host.answers if "--terse" in command}
    assert (await host.layers())["eth1"].verdict.is_unreadable


async def test_a_profile_that_neither_nmcli_nor_the_daemon_has_read_is_no_evidence(tmp_path):
    host = NetworkHost(tmp_path, MANAGER)
    host.answers |= {command: [127, "", ""] for command in host.answers if command.endswith("modify") and PROFILE in command}
    host.edit_answers(f".*{PROFILE}\n", "")
    assert "eth1?" in await host.verdict()


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a file away")
async def test_network_manager_ignores_the_profile_of_another_user(tmp_path):
    host = NetworkHost(tmp_path, MANAGER)
    os.chown(tmp_path / PROFILE, 1, 0)
    assert await host.verdict() == "eth1"


async def test_a_link_of_another_type_does_not_return_even_with_the_same_lower_link(tmp_path):
    host = NetworkHost(tmp_path, "networkd")
    host.details["br0"] = InterfaceDetails("vlan")
    host.change({"sys/class/net/br0/lower_tap0": None})
    assert await host.verdict() == "br0"


async def test_a_reading_that_was_abandoned_starts_no_further_program():
    questions = _Questions(SimpleNamespace(tools=None))
    questions.is_cancelled = True
    with pytest.raises(asyncio.CancelledError):
        questions("ifquery")


async def test_a_device_that_network_manager_was_told_to_leave_is_in_doubt(tmp_path):
    host = NetworkHost(tmp_path, MANAGER)
    host.set_address("10.0.1.11", created=BOOT_SECONDS + 1)
    host.change({"etc/NetworkManager/conf.d/a.conf": "[keyfile]\nunmanaged-devices=interface-name:eth1"})
    host.reboot()
    assert await host.verdict() == "eth1?"


async def test_networkd_does_not_vouch_for_a_file_that_it_does_not_use(tmp_path):
    host = NetworkHost(tmp_path, "networkd")
    host.set_address("10.0.1.11", created=BOOT_SECONDS + 1)
    host.edit(NETWORK, "[Network]", "[Network]\nVRF=storage")
    host.edit_answers(f"/{NETWORK}", "/run/systemd/network/a.network")
    host.reboot()
    assert await host.verdict() == "eth1?"


async def test_two_managers_of_one_interface_are_in_doubt(tmp_path):
    host = NetworkHost(tmp_path, "netplan")
    host.answers["networkctl --json=short status -- eth1"] = [1, "", ""]
    host.change({f"{NETWORKD}/05-eth1.network": "[Match]\nName=eth1"})
    assert "both" in (await host.layers())["eth1"].verdict.evidence


async def test_a_lease_restores_neither_another_family_nor_a_route(tmp_path):
    host = NetworkHost(tmp_path, "networkd")
    host.set_address("10.0.1.11", is_leased=True)
    host.change({NETWORK: "[Match]\nName=eth1\n[Link]\nMTUBytes=9000\n[Network]\nDHCP=ipv6"})
    assert await host.verdict() == "10.0.1.11"
    host.edit(NETWORK, "ipv6", "ipv4")
    assert await host.verdict() == "10.9.0.10?"


@pytest.mark.parametrize(
    ("commands", "verdict"),
    [
        ("ip rule add to 10.0.2.0/24 table 7\nip route add default via 10.0.1.1 table 7", "10.0.2.10?"),
        ("ip rule add to 10.0.2.0/24 iif lo lookup 7\nip route add default via 10.0.3.1 table 7", "10.0.2.10?"),
        ("ip route add blackhole 10.9.0.10", "10.9.0.10?"),
        ("route add -net 10.9.0.0 netmask 255.255.255.128 gw 10.0.3.1", "10.9.0.10?"),
        ("route add -net 10.9.0.0/25 gw 10.0.1.1", ""),
        ("route add -net 10.8.0.0/16 gw 10.0.3.1", ""),
        ("route add default gw 10.0.3.1", ""),
        ("ip route add default via 10.0.1.1 table 7", ""),
    ],
)
async def test_a_command_of_another_stanza_may_take_the_packets(tmp_path, commands, verdict):
    host = NetworkHost(tmp_path, "ifupdown")
    host.edit_answers(r"ip link set dev bond0\.5   up", "\\g<0>\n" + commands.replace("\n", " || true\n"))
    assert await host.verdict() == verdict
    host.reboot()
    assert await host.verdict() == ""


async def test_an_interface_without_sessions_may_take_the_packets(tmp_path):
    hosts = {manager: NetworkHost(tmp_path / manager, manager) for manager in ("networkd", "netplan", MANAGER)}
    hosts["networkd"].change({f"{NETWORKD}/eth0.network": "[Match]\nName=eth0\n[Route]\nDestination=10.9.0.0/25\nGateway=10.0.0.1"})
    definition = "a:|  match:|    name: eth0|  routes:|  - to: 10.9.0.0/25|    via: 10.0.0.1"
    hosts["netplan"].edit_answers("  ethernets:\n", "  ethernets:\n" + "".join(f"    {line}\n" for line in definition.split("|")))
    [command] = [command for command in hosts[MANAGER].answers if command.endswith("modify") and PROFILE in command]
    profile = "[connection]\nuuid=a\ntype=ethernet\ninterface-name=eth0\n[ipv4]\nmethod=manual\nroute1=10.9.0.0/25,10.0.0.1"
    hosts[MANAGER].answers[command.replace("eth1", "eth0")] = [0, profile, ""]
    hosts[MANAGER].change({PROFILE.replace("eth1", "eth0"): profile})
    assert [await host.verdict() for host in hosts.values()] == ["10.9.0.10?"] * 3


@pytest.mark.parametrize(
    ("device", "gateway", "verdict"), [("br0", "", "10.8.0.10?"), ("", "", "10.8.0.10"), ("br0", "10.0.2.1", "10.8.0.10")]
)
async def test_a_bound_session_sends_without_a_route(tmp_path, device, gateway, verdict):
    host = NetworkHost(tmp_path, "networkd")
    host.peers["10.0.2.11"], host.routes["10.0.2.11"], host.bound["10.0.2.11"] = "10.8.0.10", Route("br0", gateway), device
    host.reboot()
    assert await host.verdict() == verdict


async def test_a_session_without_a_route_is_not_checked(tmp_path):
    host = NetworkHost(tmp_path, "networkd")
    host.routes["10.0.1.11"] = None
    assert await host.verdict() == "10.9.0.10?"


@pytest.mark.parametrize("files", [{"etc/rc.local": "ip address add 10.0.1.11/24 dev eth1"}, {}], ids=["script", "last boot"])
async def test_an_interface_without_a_manager_may_have_another_origin(tmp_path, files):
    host = NetworkHost(tmp_path, "networkd")
    host.change({NETWORK: None} | files)
    if not files:
        host.reboot()
    assert "eth1?" in await host.verdict()


async def test_a_manager_that_cannot_be_asked_must_have_a_file_about_the_interface(tmp_path):
    host = NetworkHost(tmp_path, "ifupdown")
    host.peers = {"10.0.1.11": "10.9.0.10"}
    host.set_mtu("eth1", 1500)
    host.change({f"{UNITS}/networking.service": None, f"{UNITS}/wicked.service": "[Unit]", f"{WANTS}/wicked.service": "[Unit]"})
    host.reboot()
    assert "eth1?" in await host.verdict()


async def test_kinds_of_link_that_the_audit_cannot_compare(tmp_path):
    host = NetworkHost(tmp_path, "networkd")
    host.details["bond0.5"] = InterfaceDetails("macvlan")
    host.change({"sys/class/net/br0/lower_eth2": None, f"{NETWORKD}/eth2.network": None})
    assert await host.verdict() == "bond0.5? br0?"


@pytest.mark.parametrize(("vlans", "verdict"), [("2-9", ""), ("6-9", "bond0.5")])
async def test_a_bridge_must_pass_the_vlan_above_it(tmp_path, vlans, verdict):
    host = NetworkHost(tmp_path, "ifupdown2")
    host.details["bond0"] = InterfaceDetails("bridge", filters_vlans=True)
    host.edit_answers('"bond-slaves":"eth3 eth4"', f'"bridge-ports":"eth3 eth4","bridge-vlan-aware":"yes","bridge-vids":"{vlans}"')
    assert await host.verdict() == verdict


async def test_the_vlans_of_a_bridge_may_be_unknown(tmp_path):
    host = NetworkHost(tmp_path, "ifupdown")
    host.details["bond0"] = InterfaceDetails("bridge", filters_vlans=True)
    host.edit_answers("bond-slaves:", "bridge-vlan-aware: yes\nbridge-ports:")
    assert await host.verdict() == "bond0.5?"


async def test_the_ports_of_open_vswitch_must_exist(tmp_path):
    host = NetworkHost(tmp_path, "ifupdown2")
    host.edit_answers('"mtu":"9000"', '"ovs-type":"OVSBridge","ovs-ports":"eth9"')
    assert await host.verdict() == "eth1?"


@pytest.mark.parametrize(("is_bound", "interface"), [(True, "eth1"), (False, "eth2")])
def test_a_bound_session_uses_only_the_routes_of_its_interface(is_bound, interface):
    source, other = LocalAddress(ip_interface("10.0.1.11/24"), "eth1"), PlannedLink()
    other.add_route("10.0.1.0/25")
    flow = Flow(ip_address("10.0.1.10"), source, Route("eth1"), is_bound)
    assert planned_routes(flow, {"eth1": PlannedLink(), "eth2": other}) == [(Route(interface), "")]


@pytest.mark.parametrize(
    ("files", "verdict"),
    [
        ({"a.link": "[Match]\nOriginalName=eth1\n[Link]\nName=san1"}, "eth1?"),
        ({"a.link": "[Match]\nMACAddress=02:00:00:00:00:02\n[Link]\nName=san2"}, "eth2?"),
        ({"a.link": "[Match]\nOriginalName=eth9\n[Link]\nName=san9"}, ""),
        ({"a.link": "[Match]\nOriginalName=eth9\n[Link]\nName=eth2"}, "eth2?"),
        ({"a.link": "[Match]\nDriver=ixgbe\n[Link]\nName=san9"}, "eth1? eth2?"),
        ({"a.link": "[Link]\nName=san9"}, "eth1? eth2?"),
        ({"a.link": "[Match]\nOriginalName=eth9", "a.link.d/b.conf": "[Match]\nOriginalName=*"}, "eth1? eth2?"),
        ({"99-default.link": "[Match]\nOriginalName=eth9"}, "eth1? eth2?"),
    ],
)
async def test_a_new_link_file_concerns_only_the_hardware_that_it_may_match(tmp_path, files, verdict):
    host = NetworkHost(tmp_path, "networkd")
    record = "I:2000000\nE:ID_NET_LINK_FILE=/usr/lib/systemd/network/99-default.link"
    host.change({"run/udev/data/n1": record, "run/udev/data/n2": record, "usr/lib/systemd/network/99-default.link": "[Link]"})
    host.change({f"{NETWORKD}/{name}": text for name, text in files.items()})
    assert await host.verdict() == verdict
    assert verdict != "eth1?" or "may rename eth1 to san1" in (await host.layers())["eth1"].verdict.evidence


@pytest.mark.parametrize(
    ("rule", "verdict"),
    [
        ('SUBSYSTEM=="net", KERNEL=="eth[23]|bond0", ENV{NM_UNMANAGED}="1"', "bond0? eth2?"),
        ('ENV{ID_NET_DRIVER}=="ixgbe", ENV{NM_UNMANAGED}="1"', "bond0? eth1? eth2?"),
        ('SUBSYSTEM=="net", KERNEL=="eth1", ATTR{mtu}="1400"', "eth1?"),
        ('SUBSYSTEM=="net", KERNEL=="eth9", ENV{NM_UNMANAGED}="1"', ""),
        ('SUBSYSTEM=="block", ATTR{queue/scheduler}="none"', ""),
        ('# SUBSYSTEM=="net", ENV{NM_UNMANAGED}="1"', ""),
    ],
)
async def test_a_rule_of_udev_needs_the_last_boot(tmp_path, rule, verdict):
    host = NetworkHost(tmp_path, MANAGER)
    host.change({f"run/udev/data/n{index}": "I:2000000\nE:ID_NET_DRIVER=ixgbe" for index in (1, 2, 7)})
    host.change({"etc/udev/rules.d/90-own.rules": rule})
    assert await host.verdict() == verdict
    host.reboot()
    assert await host.verdict() == ""


async def test_network_manager_may_manage_a_device_only_until_the_next_boot(tmp_path):
    host = NetworkHost(tmp_path, MANAGER)
    host.change({"run/udev/data/n1": "I:2000000\nE:NM_UNMANAGED=1"})
    assert await host.verdict() == "eth1?"


async def test_renamed_hardware_may_have_had_any_name(tmp_path):
    host = NetworkHost(tmp_path, "netplan")
    host.peers = {"10.0.1.11": "10.9.0.10"}
    host.add_link("enp1s0", InterfaceDetails())
    host.set_mtu("enp1s0", 9000)
    host.set_address("10.0.1.11", interface="enp1s0")
    host.routes["10.0.1.11"] = Route("enp1s0", "10.0.1.1")
    host.edit_answers("eth1:", "enp1s0:")
    host.change({f"run/udev/data/n{len(host.details)}": "I:2000000\nE:ID_NET_NAME_PATH=enp1s0\nE:ID_NET_LINK_FILE=/etc/gone.link"})
    assert await host.verdict() == ""
    host.change({f"{NETWORKD}/a.link": "[Match]\nOriginalName=eth9\n[Link]\nName=san9"})
    assert await host.verdict() == "enp1s0?"
