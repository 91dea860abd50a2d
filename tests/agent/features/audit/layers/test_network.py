"""The verdicts on routes, addresses and interfaces, with the recorded answers of each network manager."""

import re
import subprocess
from ipaddress import ip_interface
from pathlib import Path

import pytest

from apply.host.network.interfaces import InterfaceDetails
from apply.host.network.routes import Route
from apply.volumes.boot.network.interfaces_files import auto_cure
from apply.volumes.boot.network.netplan import SKIPPING_ERRORS
from store.errors import UnavailableError
from tests.agent.features.audit.layers.file_times import moment_after_changes
from tests.agent.features.audit.layers.network_host import BOOT_SECONDS, SERVICES, UNITS, WANTS, NetworkHost
from tests.agent.features.audit.layers.network_samples import ALL_ABSENT, ALL_DOUBTED, NETWORK, PROFILE

pytestmark = pytest.mark.anyio

every_manager = pytest.mark.parametrize("manager", SERVICES)
STANZAS = "etc/network/interfaces.d/san"


@every_manager
async def test_a_sound_network_that_was_built_after_the_boot_returns(tmp_path, manager):
    host = NetworkHost(tmp_path, manager)
    assert await host.verdict() == ""
    layers = await host.layers()
    assert {"from 10.0.1.11 to 10.9.0.10", "10.0.3.11", "eth2", "eth4", SERVICES[manager]} <= layers.keys()
    assert "tap0" not in layers


@every_manager
async def test_what_was_changed_by_hand_does_not_return_even_if_no_file_has_changed(tmp_path, manager):
    host = NetworkHost(tmp_path, manager)
    host.reboot()
    host.routes["10.0.1.11"] = Route("eth1", "10.0.1.2")
    host.set_mtu("eth1", 8000)
    host.set_address("10.0.2.11", address=ip_interface("10.0.2.11/23"))
    host.details["bond0.5"] = InterfaceDetails("vlan", vlan_id=6)
    host.details["bond0"] = InterfaceDetails("bond", bond_mode=4)
    assert await host.verdict() == "10.0.2.11 10.9.0.10 bond0 bond0.5 eth1"


@every_manager
async def test_an_address_and_a_member_that_were_added_by_hand_do_not_return(tmp_path, manager):
    host = NetworkHost(tmp_path, manager)
    host.reboot()
    host.set_address("10.0.2.11", address=ip_interface("10.0.2.12/24"), created=BOOT_SECONDS + 1)
    host.peers["10.0.2.12"], host.routes["10.0.2.12"] = host.peers.pop("10.0.2.11"), Route("br0")
    host.add_link("eth5", InterfaceDetails())
    host.change({"sys/class/net/bond0/lower_eth5": ""})
    host.answers["networkctl --json=short status -- eth5"] = [0, '{"Name":"eth5"}', ""]
    assert await host.verdict() == "10.0.2.12 bond0"


@every_manager
async def test_the_unit_of_the_manager_must_start(tmp_path, manager):
    host = NetworkHost(tmp_path, manager)
    host.change({f"etc/systemd/system/{SERVICES[manager]}": Path("/dev/null")})
    assert await host.verdict() == SERVICES[manager]
    assert (await host.layers())[SERVICES[manager]].verdict.code == "interface-not-started"


@every_manager
async def test_a_manager_that_was_removed_starts_nothing(tmp_path, manager):
    host = NetworkHost(tmp_path, manager)
    host.change({"usr/lib/systemd/system-generators/netplan" if manager == "netplan" else f"{UNITS}/{SERVICES[manager]}": None})
    host.reboot()
    assert await host.verdict() == ALL_ABSENT


@every_manager
async def test_no_tool_runs_again_until_a_file_or_the_network_changes(tmp_path, manager):
    host = NetworkHost(tmp_path, manager)
    counts = []
    for change in ({}, {}, {"etc/netplan/note": ""}, {"sys/class/net/eth1/mtu": "1500"}):
        host.change(change)
        host.asked.clear()
        await host.layers(requested=False)
        counts.append(len(host.asked))
    assert counts[0] > 0
    assert counts == [counts[0], 0, counts[0], counts[0]]


@pytest.mark.parametrize(
    ("manager", "variant", "verdict"),
    [
        ("ifupdown", "no-auto", "eth1"),
        ("ifupdown", "comment-after-mtu", "eth1"),
        ("ifupdown", "rejected", ALL_ABSENT),
        ("ifupdown", "unknown-interface", ""),
        ("ifupdown", "hotplug", ""),
        ("ifupdown2", "auto-after-stanza", "br0"),
        ("ifupdown2", "comment-after-address", "10.0.2.11"),
        ("ifupdown2", "other-option", "br0?"),
        ("netplan", "rejected", "10.9.0.10 eth1"),
        ("netplan", "activation-off", "eth1"),
        ("network-manager", "rejected", "eth1"),
        ("network-manager", "no-autoconnect", "eth1"),
    ],
)
async def test_the_answer_of_the_tool_decides(tmp_path, manager, variant, verdict):
    host = NetworkHost(tmp_path, manager, variant)
    assert await host.verdict() == verdict
    if variant != "comment-after-address" and "?" not in verdict:
        host.reboot()
        assert await host.verdict() == verdict


@pytest.mark.parametrize(
    ("manager", "files", "verdict"),
    [
        ("ifupdown", {"usr/sbin/brctl": None}, "br0"),
        ("ifupdown", {"usr/bin/ip": None}, ALL_ABSENT),
        ("ifupdown", {"etc/network/if-pre-up.d/ifenslave": None}, "bond0"),
        ("ifupdown", {"etc/network/if-pre-up.d/own": "#!"}, ALL_DOUBTED),
        ("ifupdown", {"etc/network/interfaces.d/more": "mapping eth1"}, ALL_DOUBTED),
        ("ifupdown", {"etc/modprobe.d/no.conf": "blacklist bonding"}, "bond0?"),
        ("ifupdown2", {"etc/default/networking": None}, ALL_ABSENT),
        ("ifupdown2", {"etc/default/networking": "CONFIGURE_INTERFACES=no"}, ALL_ABSENT),
        ("networkd", {NETWORK: None}, "eth1"),
        ("networkd", {"etc/systemd/network/br0.netdev": None}, "br0"),
        ("networkd", {"etc/systemd/network/a.network": "[Match]\nName=eth1\n"}, "10.0.1.11 eth1"),
        ("networkd", {"etc/systemd/network/a.network": "[Match]\nName=eth1\nHost=n1\n"}, "10.0.1.11? 10.9.0.10? eth1?"),
        ("networkd", {"etc/systemd/network/z.network": "[Match]\nName=*\n"}, ""),
        ("networkd", {f"{NETWORK}.d/a.conf": "[Network]\nAddress=\n"}, "10.0.1.11"),
        ("networkd", {f"{NETWORK}.d/a.conf": "[Link]\nActivationPolicy=manual\n"}, "eth1"),
        ("networkd", {f"{NETWORK}.d/a.conf": "[Link]\nUnmanaged=yes\n"}, "eth1"),
        ("networkd", {f"{NETWORK}.d/a.conf": "[Link\n"}, "eth1"),
        ("networkd", {f"{NETWORK}.d/a.conf": "[Network]\nBridge=br0\n"}, "br0? eth1?"),
        ("networkd", {"run/systemd/units/invocation:systemd-networkd-wait-online.service": Path("x")}, ""),
        ("netplan", {"etc/systemd/network/10-netplan-eth1.network.d/a.conf": ""}, "eth1?"),
        ("netplan", {"run/netplan/a.yaml": "    eth1:"}, "eth1?"),
        ("netplan", {f"{UNITS}/netplan-configure.service": "[Unit]"}, "netplan-configure.service"),
        ("network-manager", {PROFILE: None}, "eth1"),
        ("network-manager", {"etc/NetworkManager/conf.d/a.conf": "[keyfile]\nunmanaged-devices=interface-name:eth1"}, "eth1"),
        ("network-manager", {"etc/NetworkManager/conf.d/a.conf": "[keyfile]\nunmanaged-devices=interface-name:eth9\n"}, ""),
        ("network-manager", {"etc/NetworkManager/conf.d/a.conf": "[keyfile]\nunmanaged-devices=type:ethernet"}, ALL_DOUBTED),
        ("network-manager", {"etc/NetworkManager/NetworkManager.conf": "[main]\nplugins"}, ALL_ABSENT),
        ("network-manager", {"etc/network/interfaces": "iface eth1 inet manual"}, "eth1?"),
    ],
)
async def test_files_that_the_tool_does_not_show(tmp_path, manager, files, verdict):
    host = NetworkHost(tmp_path, manager)
    host.change(files)
    assert await host.verdict() == verdict


@pytest.mark.parametrize(
    ("answer", "verdict"),
    [
        ([1, "", "ImportError: cannot import name 'Flags' from 'netplan.parser'"], ALL_ABSENT),
        ([1, "", "ModuleNotFoundError: No module named 'netplan'"], ALL_ABSENT),
        ([1, "", "netplan._utils.NetplanValidationException: VRF routes table mismatch"], ALL_ABSENT),
        ([1, "", "AttributeError: _dump_yaml"], "10.0.1.11? 10.0.2.11? 10.0.3.11? 10.9.0.10? " + ALL_DOUBTED),
        ([0, "", "Skipping YAML file due to parsing errors."], ALL_ABSENT),
    ],
)
async def test_only_a_netplan_that_skips_errors_starts_the_rest(tmp_path, answer, verdict):
    host = NetworkHost(tmp_path, "netplan", "rejected")
    host.answers[f"/usr/bin/python3 -IB -c {SKIPPING_ERRORS}"] = answer
    assert await host.verdict() == verdict
    assert "?" in verdict or "`netplan get`" in (await host.layers())["eth1"].verdict.cure
    assert ("rejects" in (await host.layers())["eth1"].verdict.evidence) == (answer[0] == 1 and "?" not in verdict)


async def test_what_netplan_skips_has_the_error_as_its_cure(tmp_path):
    layers = await NetworkHost(tmp_path, "netplan", "rejected").layers()
    assert all("`netplan get`" in layers[name].verdict.cure for name in ("eth1", "from 10.0.1.11 to 10.9.0.10"))


@pytest.mark.parametrize(
    ("definition", "verdict"),
    [
        ("dhcp4: true|dhcp6: true|dhcp4-overrides:|  use-dns: false", ALL_DOUBTED),
        ("dhcp4: true|dhcp4-overrides:|  use-dns: false", ""),
        ("dhcp4: true|dhcp6: true", ""),
    ],
)
async def test_another_interface_can_stop_the_generator_of_netplan(tmp_path, definition, verdict):
    host = NetworkHost(tmp_path, "netplan")
    host.edit_answers("  ethernets:\n", "  ethernets:\n    eth0:\n" + "".join(f"      {line}\n" for line in definition.split("|")))
    assert await host.verdict() == verdict
    host.reboot()
    assert await host.verdict() == ""


async def test_only_the_last_boot_chooses_among_equal_routes(tmp_path):
    host = NetworkHost(tmp_path, "networkd")
    host.edit("etc/systemd/network/br0.network", "[Network]", "[Route]\nDestination=10.9.0.0/24\nGateway=10.0.2.1\n[Network]")
    assert await host.verdict() == "10.9.0.10?"
    host.reboot()
    assert await host.verdict() == ""


async def test_ifupdown_must_start_a_bond_before_the_bridge_on_it(tmp_path):
    host = NetworkHost(tmp_path, "ifupdown")
    del host.peers["10.0.3.11"]
    host.change({"sys/class/net/br0/lower_eth2": None})
    host.add_link("br0", InterfaceDetails("bridge"), "bond0")
    host.edit_answers("bridge_ports: eth2", "bridge_ports: bond0")
    assert await host.verdict() == "br0?"


async def test_proxmox_boots_with_the_pending_file(tmp_path):
    host = NetworkHost(tmp_path, "ifupdown2", "pending")
    assert await host.verdict() == ""
    host.is_proxmox = True
    assert await host.verdict() == "10.0.2.11"


@pytest.mark.parametrize(("manager", "file", "mode"), [("networkd", NETWORK, 0o600), ("network-manager", PROFILE, 0o644)])
async def test_a_daemon_ignores_a_file_with_the_wrong_mode(tmp_path, manager, file, mode):
    host = NetworkHost(tmp_path, manager)
    if manager == "networkd" and tmp_path.stat().st_uid:
        pytest.skip("only a file of root is closed to the daemon")
    (tmp_path / file).chmod(mode)
    assert await host.verdict() == "eth1"


@pytest.mark.parametrize(("manager", "client"), [("networkd", "networkctl"), ("network-manager", "nmcli --terse")])
async def test_a_stopped_daemon_is_not_asked(tmp_path, manager, client):
    host = NetworkHost(tmp_path, manager)
    host.change({"proc/7/stat": None})
    assert await host.verdict() == ALL_DOUBTED
    assert not [command for command in host.asked if command.startswith(client)]


async def test_the_daemon_of_ifupdown2_is_not_started(tmp_path):
    host = NetworkHost(tmp_path, "ifupdown2")
    host.change({"etc/network/ifupdown2/ifupdown2.conf": "use_daemon=yes"})
    assert "eth1?" in await host.verdict()
    assert not host.asked


async def test_networkd_vouches_only_for_a_file_that_is_older_than_the_daemon(tmp_path):
    host = NetworkHost(tmp_path, "networkd")
    host.set_address("10.0.1.11", created=BOOT_SECONDS + 1)
    host.edit(NETWORK, "[Network]", "[Network]\nVRF=storage")
    assert await host.verdict() == "eth1?"
    host.reboot()
    assert await host.verdict() == ""
    host.edit_answers('"static"', '"foreign"')
    assert await host.verdict() == "eth1?"


async def test_an_old_nmcli_vouches_only_for_a_file_that_is_older_than_the_daemon(tmp_path):
    host = NetworkHost(tmp_path, "network-manager")
    host.set_address("10.0.1.11", created=BOOT_SECONDS + 1)
    [command] = [command for command in host.answers if command.endswith("modify") and PROFILE in command]
    host.answers[command] = [2, "", "Error: Option '--offline' is unknown, try 'nmcli -help'."]
    assert await host.verdict() == "eth1?"
    host.reboot()
    assert await host.verdict() == ""


async def test_a_profile_that_is_not_active_is_no_evidence(tmp_path):
    host = NetworkHost(tmp_path, "network-manager")
    host.edit_answers(":eth1:", "::")
    assert await host.verdict() == "eth1?"


async def test_the_logins_must_still_wait_for_the_network(tmp_path):
    host, unit = NetworkHost(tmp_path, "network-manager"), "NetworkManager-wait-online.service"
    host.change({f"{UNITS}/{unit}": "[Unit]"})
    assert await host.verdict() == ""
    host.change({f"run/systemd/units/invocation:{unit}": Path("x")})
    host.reboot()
    assert await host.verdict() == ALL_DOUBTED


async def test_the_last_boot_vouches_for_a_command_until_a_file_changes(tmp_path):
    host = NetworkHost(tmp_path, "ifupdown", "own-command")
    host.change({"usr/local/sbin/tune": "#!"})
    assert await host.verdict() == "10.9.0.10? eth1?"
    assert "a-secret" not in str([layer.verdict for layer in (await host.layers()).values()])
    host.reboot()
    assert await host.verdict() == ""
    host.set_address("10.0.1.11", created=BOOT_SECONDS + 1)
    assert await host.verdict() == "10.9.0.10? eth1?"

    # The address appears just before the script changes, and after all other files were written.
    host.set_address("10.0.1.11", created=1.0)
    host.booted = moment_after_changes(tmp_path) - 1.0
    (tmp_path / "usr/local/sbin/tune").chmod(0o755)
    assert await host.verdict() == "10.9.0.10? eth1?"


async def test_the_last_boot_vouches_for_no_mtu_that_a_command_does_not_mention(tmp_path):
    host = NetworkHost(tmp_path, "ifupdown", "own-command")
    host.change({"usr/local/sbin/tune": "#!", "etc/network/interfaces.d/other": "iface eth9 inet manual\n mtu 8000"})
    host.set_mtu("eth1", 8000)
    host.reboot()
    assert await host.verdict() == "eth1?"
    host.change({"usr/local/sbin/tune": "ip link set eth1 mtu 8000"})
    host.reboot()
    assert await host.verdict() == ""


async def test_only_the_last_boot_vouches_for_a_manager_that_cannot_be_asked(tmp_path):
    host = NetworkHost(tmp_path, "ifupdown")
    host.peers = {"10.0.1.11": "10.9.0.10"}
    host.change({f"{UNITS}/networking.service": None, f"{UNITS}/wicked.service": "[Unit]", f"{WANTS}/wicked.service": "[Unit]"})
    host.change(
        {"etc/sysconfig/network/ifcfg-eth1": "IPADDR=10.0.1.11/24\nMTU=9000", "etc/sysconfig/network/routes": "10.9.0.0/24 10.0.1.1"}
    )
    assert await host.verdict() == "10.0.1.11? 10.9.0.10? eth1?"
    host.reboot()
    assert await host.verdict() == ""
    host.set_mtu("eth1", 8000)
    host.routes["10.0.1.11"] = Route("eth1", "10.0.1.2")
    assert await host.verdict() == "10.9.0.10? eth1?"


@pytest.mark.parametrize(
    "answer", [UnavailableError("no answer within 15 s", code="program-timeout"), [1, "", "ModuleNotFoundError: yaml"]]
)
async def test_a_tool_that_fails_gives_a_gap_that_cannot_be_accepted(tmp_path, answer):
    host = NetworkHost(tmp_path, "netplan")
    host.answers["netplan get"] = answer
    verdict = (await host.layers())["eth1"].verdict
    assert (verdict.result, verdict.is_unreadable) == ("not-checked", True)


async def test_a_tool_that_crashes_has_not_rejected_its_files(tmp_path):
    host, ask = NetworkHost(tmp_path / "2", "ifupdown2"), "ifquery --format=json --interfaces={} --all".format
    host.answers[ask("/etc/network/interfaces")] = host.answers[ask("/dev/null")] = [1, "", "error: main exception: statemanager"]
    assert (await host.layers())["eth1"].verdict.is_unreadable
    host.answers[ask("/dev/null")] = [1, "", "error: main exception: no ifaces found matching given allow lists\n"]
    assert await host.verdict() == ALL_ABSENT

    host = NetworkHost(tmp_path / "1", "ifupdown")
    host.answers |= {command: [1, "", "unrecognized option"] for command in host.answers}
    assert (await host.layers())["eth1"].verdict.is_unreadable


async def test_what_a_script_may_set_up_is_not_checked(tmp_path):
    host = NetworkHost(tmp_path, "ifupdown")
    host.routes["10.0.1.11"] = Route("eth1", "10.0.1.2")
    host.change({"etc/rc.local": "ip route replace 10.9.0.0/24 via 10.0.1.2"})
    host.reboot()
    assert await host.verdict() == "10.9.0.10?"


@pytest.mark.parametrize(
    "files", [{"etc/iscsi/iscsi.initramfs": ""}, {f"{WANTS}/ifup@eth1.service": ""}, {f"{STANZAS}2": "allow-ovs eth1"}]
)
async def test_an_interface_that_something_else_may_start_is_not_checked(tmp_path, files):
    host = NetworkHost(tmp_path, "ifupdown", "no-auto")
    host.change(files)
    assert "eth1?" in await host.verdict()


async def test_dhcp_restores_only_a_leased_address(tmp_path):
    host = NetworkHost(tmp_path, "networkd")
    host.edit("etc/systemd/network/br0.network", "Address=10.0.2.11/24", "DHCP=ipv4")
    assert await host.verdict() == "10.0.2.11"
    host.set_address("10.0.2.11", is_leased=True)
    assert await host.verdict() == ""


async def test_a_route_in_another_table_needs_its_rule(tmp_path):
    host = NetworkHost(tmp_path, "networkd")
    host.routes["10.0.1.11"] = Route("eth1", "10.0.1.1", "7")
    host.edit(NETWORK, "[Route]", "[Route]\nTable=7")
    assert await host.verdict() == "10.9.0.10"
    host.edit(NETWORK, "[Route]", "[RoutingPolicyRule]\nFrom=10.0.1.11\nTable=7\n[Route]")
    assert await host.verdict() == ""


async def test_a_more_specific_route_would_take_the_packets(tmp_path):
    host = NetworkHost(tmp_path, "networkd")
    host.edit(NETWORK, "[Route]", "[Route]\nDestination=10.0.2.0/25\nGateway=10.0.1.1\n[Route]")
    assert await host.verdict() == "10.0.2.10"


async def test_a_lower_link_must_carry_the_packets_of_the_top(tmp_path):
    host = NetworkHost(tmp_path, "networkd")
    host.set_mtu("eth2", 9000)
    assert await host.verdict() == ""
    host.set_mtu("br0", 9000)
    host.edit("etc/systemd/network/br0.network", "[Network]", "[Link]\nMTUBytes=9000\n[Network]")
    assert await host.verdict() == "eth2"


async def test_a_name_from_udev_needs_its_unchanged_file(tmp_path):
    host, file = NetworkHost(tmp_path, "networkd"), "etc/systemd/network/10-san.link"
    host.peers = {"10.0.1.11": "10.9.0.10"}
    host.add_link("san0", InterfaceDetails(other_names=("eth1",)))
    host.set_mtu("san0", 9000)
    host.set_address("10.0.1.11", interface="san0", created=BOOT_SECONDS + 1)
    host.routes["10.0.1.11"] = Route("san0", "10.0.1.1")
    host.answers["networkctl --json=short status -- san0"] = host.answers["networkctl --json=short status -- eth1"]
    host.change({f"run/udev/data/n{len(host.details)}": f"I:2000000\nE:ID_NET_NAME_PATH=enp1s0\nE:ID_NET_LINK_FILE=/{file}"})
    assert await host.verdict() == "san0"
    host.change({file: "[Link]\nName=san0"})
    assert await host.verdict() == "san0?"
    host.reboot()
    assert await host.verdict() == ""
    host.change({file: "[Link]\nName=san1"})
    host.reboot()
    assert await host.verdict() == "san0?"


async def test_open_vswitch_returns_with_its_stanza_and_its_service(tmp_path):
    host = NetworkHost(tmp_path, "ifupdown2")
    host.peers = {"10.0.1.11": "10.9.0.10"}
    host.details["eth1"] = InterfaceDetails("openvswitch")
    host.change({"sys/class/net/eth1/device": None})
    host.answers["ifquery --format=json --interfaces=/etc/network/interfaces --check -- eth1"] = [0, "[]", ""]
    assert await host.verdict() == "eth1?"
    host.edit_answers('"mtu":"9000"', '"ovs-type":"OVSBridge","ovs-ports":"eth2"')
    assert await host.verdict() == ""
    host.change({f"{UNITS}/openvswitch-switch.service": "[Unit]"})
    assert await host.verdict() == "openvswitch-switch.service"


async def test_sessions_without_an_interface(tmp_path):
    host = NetworkHost(tmp_path, "ifupdown")
    host.peers = {"127.0.0.1": "127.0.0.2", "10.0.7.11": "10.0.7.10", "": "10.0.8.10"}
    assert await host.verdict() == "10.0.7.11? 10.0.8.10:3260?"
    assert not host.asked


def test_the_cure_marks_the_interface_before_its_stanza(tmp_path):
    stanzas = "iface eth2.50\niface eth2.5\n address 10.0.2.11/24\niface eth2.5 inet6 manual\n"
    (tmp_path / "san").write_text(stanzas)
    (tmp_path / "link").symlink_to("san")
    [command] = re.findall(r"`(.*)`", auto_cure("eth2.5", str(tmp_path / "link")))
    subprocess.run(["sh", "-c", command], check=True)
    assert (tmp_path / "san").read_text() == stanzas.replace("iface eth2.5\n", "auto eth2.5\niface eth2.5\n")


async def test_an_interface_names_all_of_its_differences(tmp_path):
    host = NetworkHost(tmp_path, "netplan")
    host.details["bond0.5"] = InterfaceDetails("vlan", vlan_id=6)
    host.set_mtu("bond0.5", 1400)
    verdict = (await host.layers())["bond0.5"].verdict
    assert verdict.faults == "other-vlan other-mtu" and "VLAN ID 5" in verdict.evidence and "MTU 1500" in verdict.evidence


WICKED = {
    f"{UNITS}/wicked.service": "[Unit]",
    f"{WANTS}/wicked.service": "[Unit]",
    "etc/sysconfig/network/ifcfg-eth1": "IPADDR=10.0.1.11/24",
}
INIT_SCRIPT, INIT_LINK = "etc/rc.d/init.d/network", "etc/rc.d/rc3.d/S10network"
NETWORK_SCRIPTS = {INIT_SCRIPT: "#!", INIT_LINK: Path(INIT_SCRIPT), "etc/sysconfig/network-scripts/ifcfg-eth1": "IPADDR=10.0.1.11"}


def host_with_own_subnet(root, files):
    """Return a host without ifupdown, whose one portal is in the subnet of eth1."""
    host = NetworkHost(root, "ifupdown")
    host.peers, host.routes["10.0.1.11"] = {"10.0.1.11": "10.0.1.10"}, Route("eth1")
    host.set_mtu("eth1", 1500)
    host.change({f"{UNITS}/networking.service": None, **files})
    return host


@pytest.mark.parametrize("files", [WICKED, NETWORK_SCRIPTS], ids=["wicked", "network-scripts"])
async def test_the_route_to_the_own_subnet_returns_with_an_address_from_the_last_boot(tmp_path, files):
    host = host_with_own_subnet(tmp_path, files)
    assert await host.verdict() == "10.0.1.11? eth1?"
    host.reboot()
    assert await host.verdict() == ""
    host.routes["10.0.1.11"] = Route("eth1", "10.0.1.2")
    assert await host.verdict() == "10.0.1.10?"


@pytest.mark.parametrize("files", [{INIT_LINK: None}, {INIT_SCRIPT: None}, {"etc/systemd/system/network.service": Path("/dev/null")}])
async def test_an_init_script_that_does_not_start_restores_nothing(tmp_path, files):
    host = host_with_own_subnet(tmp_path, NETWORK_SCRIPTS | files)
    host.reboot()
    assert await host.verdict() == "eth1"


def pin(number, name, mac=None):
    """Return the file with which Proxmox VE's pinning tool renames a card."""
    text = f"[Match]\nMACAddress={mac or f'02:00:00:00:00:0{number}'}\nType=ether\n[Link]\nName={name}"
    return {f"usr/local/lib/systemd/network/50-pmx-{name}.link": text}


@pytest.mark.parametrize(
    ("files", "is_applied", "verdict"),
    [
        (pin(1, "nic1") | pin(2, "nic2"), False, "10.0.1.11? 10.9.0.10? br0? eth1?"),
        (pin(1, "nic1"), False, "10.0.1.11? 10.9.0.10? br0 eth1?"),
        ({}, False, "br0 eth1"),
        (pin(1, "other1") | pin(2, "other2"), False, "br0 eth1"),
        (pin(1, "nic1", mac="02:00:00:00:00:09"), False, "br0 eth1"),
        (pin(1, "nic1") | pin(2, "nic2"), True, "br0 eth1"),
    ],
    ids=["pinned", "one card", "no files", "other names", "another card", "ignored by the last boot"],
)
async def test_files_with_the_next_names_of_the_cards_are_no_fault(tmp_path, files, is_applied, verdict):
    host = NetworkHost(tmp_path, "netplan")
    host.peers.pop("10.0.3.11")
    for number in (1, 2):
        host.edit_answers(f"eth{number}", f"nic{number}")
        host.change({f"run/udev/data/n{number}": f"I:2000000\nE:ID_NET_NAME_SLOT=eth{number}"})
        host.set_address(f"10.0.{number}.11", created=BOOT_SECONDS + 1)
    for file in (tmp_path / "etc/netplan").iterdir():
        file.write_text(file.read_text().replace("eth1", "nic1").replace("eth2", "nic2"))
    host.change(files)
    if is_applied:
        host.reboot()
    assert await host.verdict() == verdict


@pytest.mark.parametrize(
    ("manager", "tool", "answer"),
    [("ifupdown", "if", [0, "nonsense", "nonsense"]), ("network-manager", "--offline", [1, "", "out of memory"])],
)
async def test_a_tool_that_fails_for_its_own_reasons_has_not_rejected_its_files(tmp_path, manager, tool, answer):
    host = NetworkHost(tmp_path, manager)
    host.answers |= {command: answer for command in host.answers if tool in command}
    assert (await host.layers())["eth1"].verdict.is_unreadable
