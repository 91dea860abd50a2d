"""What a boot does to the network besides starting its manager: cloud-init writes files again, and the kernel forgets its settings."""

from ipaddress import ip_interface

import pytest

from apply.volumes.boot.network.cloud_init import _is_written_by_cloud_init
from tests.agent.features.audit.layers.file_times import moment_after_changes
from tests.agent.features.audit.layers.network_host import UNITS, NetworkHost

pytestmark = pytest.mark.anyio

UNIT, DROP_INS, OWN = "cloud-init-local.service", "etc/cloud/cloud.cfg.d", "etc/netplan/50-cloud-init.yaml"
LINK = f"etc/systemd/system/cloud-init.target.wants/{UNIT}"
ENABLED = {f"{UNITS}/{UNIT}": "[Unit]", LINK: "", "etc/cloud/cloud.cfg": "users: []"}
ETH1 = "network:\n  ethernets:\n    eth1: {}"
OFF = {f"{DROP_INS}/50-off.cfg": "network: {config: disabled}"}
KNOWN_INSTANCE = {"run/cloud-init/status.json": "{}", "var/lib/cloud/instance/datasource": "DataSourceMAAS: DataSourceMAAS [url]"}


def boot_now(host):
    """Let a boot begin and end between the last change of a file and the next."""
    host.booted = moment_after_changes(host.root)
    host.boot_seconds = 1e-6


@pytest.mark.parametrize(
    ("manager", "file", "text"),
    [
        ("netplan", OWN, ETH1),
        ("netplan", OWN, "macaddress: 02:00:00:00:00:01"),
        ("netplan", OWN, "addresses: [10.0.1.11/24]"),
        ("netplan", f"{DROP_INS}/90-installer-network.cfg", ETH1),
        ("ifupdown", "etc/network/interfaces.d/50-cloud-init", "iface eth1 inet manual"),
        ("ifupdown2", "etc/network/interfaces.d/50-cloud-init", "iface eth1 inet manual"),
        ("networkd", "etc/systemd/network/10-cloud-init-a.netdev", "[NetDev]\nName=other\nKind=dummy\nDescription=eth1"),
        ("network-manager", "etc/sysconfig/network-scripts/ifcfg-eth1", "# Created by cloud-init automatically, do not edit."),
    ],
)
async def test_cloud_init_undoes_edits_with_each_renderer(tmp_path, manager, file, text):
    host = NetworkHost(tmp_path, manager)
    host.change({file: text})
    assert "rewritten-at-boot" not in (await host.layers())["eth1"].verdict.faults
    host.change(ENABLED)
    assert [name for name, layer in (await host.layers()).items() if "rewritten-at-boot" in layer.verdict.faults] == ["eth1"]


@pytest.mark.parametrize(
    ("name", "text", "expected"),
    [
        ("cloud-init-eth1.nmconnection", "", True),
        ("10-cloud-init-eth1.network", "", True),
        ("ifcfg-eth1", "DEVICE=eth1", False),
        ("60-copy.yaml", "# This file is generated from information provided by the datasource.", False),
    ],
)
def test_the_files_of_cloud_init(tmp_path, name, text, expected):
    (tmp_path / name).write_text(text)
    assert _is_written_by_cloud_init(tmp_path / name) is expected


@pytest.mark.parametrize(
    ("files", "verdict"),
    [
        ({}, "eth1?"),
        ({OWN: "network:\n  ethernets:\n    eth0: {}"}, ""),
        ({OWN: "match:\n  name: eth*"}, "bond0.5? bond0? br0? eth1? eth2? eth3? eth4?"),
        ({"etc/cloud/cloud-init.disabled": ""}, ""),
        ({"var/lib/cloud/data/upgraded-network": ""}, ""),
        ({LINK: None}, ""),
        ({f"{UNITS}/cloud-init.target": ""}, ""),
        (OFF, ""),
        ({f"{DROP_INS}/50-off.cfg": "# comment\nnetwork:\n\n  config: 'disabled' # for good\nusers: []"}, ""),
        ({f"{DROP_INS}/50-off.cfg": "network:\n  # config: disabled\nother:\n  config: disabled"}, "eth1?"),
        ({f"{DROP_INS}/50-off.conf": "network: {config: disabled}"}, "eth1?"),
        (OFF | {f"{DROP_INS}/90-on.cfg": "network:\n  version: 1\n  config:\n  - type: physical"}, "eth1?"),
        (KNOWN_INSTANCE, "eth1?"),
    ],
)
async def test_cloud_init_that_is_turned_off_casts_no_doubt(tmp_path, files, verdict):
    host = NetworkHost(tmp_path, "netplan")
    host.change(ENABLED | {OWN: ETH1} | files)
    assert await host.verdict() == verdict


async def test_a_kernel_option_turns_cloud_init_off(tmp_path, monkeypatch):
    async def options(root, programs):
        return ["network-config=disabled"]

    monkeypatch.setattr("agent.features.audit.layers.network.read_kernel_options", options)
    host = NetworkHost(tmp_path, "netplan")
    host.change(ENABLED | {OWN: ETH1})
    assert await host.verdict() == ""


@pytest.mark.parametrize(
    ("state", "later", "verdict"),
    [
        ({}, {}, ""),
        ({}, {OWN: ETH1}, "eth1?"),
        ({}, {f"{DROP_INS}/90-network.cfg": ETH1}, "eth1?"),
        ({f"{DROP_INS}/90-network.cfg": ETH1}, {OWN: None}, "eth1?"),
        ({"run/cloud-init/disabled": ""}, {OWN: ETH1}, ""),
        (KNOWN_INSTANCE, {OWN: ETH1}, ""),
        (KNOWN_INSTANCE | {"run/cloud-init/sem/apply_network_config.once": ""}, {OWN: ETH1}, "eth1?"),
        (KNOWN_INSTANCE | {"run/cloud-init/status.json": None}, {OWN: ETH1}, "eth1?"),
        (KNOWN_INSTANCE | {"var/lib/cloud/instance/datasource": "DataSourceNone"}, {OWN: ETH1}, "eth1?"),
    ],
)
async def test_the_last_boot_shows_what_cloud_init_does(tmp_path, state, later, verdict):
    host = NetworkHost(tmp_path, "netplan")
    host.change(ENABLED | {OWN: ETH1} | state)
    boot_now(host)
    host.change(later)
    assert await host.verdict() == verdict


def in_one_subnet(tmp_path):
    """Return a host on which the subnet of eth1 includes the address of br0."""
    host = NetworkHost(tmp_path, "ifupdown2")
    host.set_address("10.0.1.11", address=ip_interface("10.0.1.11/22"))
    host.edit_answers(r"10\.0\.1\.11/24", "10.0.1.11/22")
    host.change({"proc/sys/net/ipv4/conf/eth1/arp_ignore": "1"})
    return host


@pytest.mark.parametrize(
    ("files", "verdict"),
    [
        ({}, "eth1?"),
        ({"proc/sys/net/ipv4/conf/eth1/arp_ignore": "0"}, ""),  # `single-interface` warns
        ({"etc/sysctl.d/a.conf": "net.ipv4.conf.all.arp_ignore=1"}, ""),
        ({"etc/sysctl.d/a.conf": "net.ipv4.conf.default.arp_filter = 1"}, ""),
        ({"etc/sysctl.d/a.conf": "net/ipv4/conf/eth1/arp_ignore = 1"}, ""),
        ({"usr/lib/sysctl.d/a.conf": "-net.ipv4.conf.*.arp_ignore = 2"}, ""),
        ({"etc/sysctl.d/a.conf": "#net.ipv4.conf.all.arp_ignore=1\nnet.ipv4.conf.eth2.arp_ignore=1"}, "eth1?"),
        ({"etc/sysctl.d/a": "net.ipv4.conf.all.arp_ignore=1"}, "eth1?"),
        ({"etc/sysctl.d/a.conf": "net.ipv4.conf.all.arp_ignore=1", "etc/sysctl.d/b.conf": "net.ipv4.conf.all.arp_ignore=0"}, "eth1?"),
        ({"etc/sysctl.d/a.conf": "net.ipv4.conf.all.arp_ignore=1", f"{UNITS}/systemd-sysctl.service": ""}, "eth1?"),
    ],
)
async def test_arp_settings_of_interfaces_in_one_subnet_must_be_stored(tmp_path, files, verdict):
    host = in_one_subnet(tmp_path)
    host.change(files)
    assert await host.verdict() == verdict


async def test_arp_settings_matter_only_in_a_shared_subnet(tmp_path):
    host = NetworkHost(tmp_path, "ifupdown2")
    host.change({"proc/sys/net/ipv4/conf/all/arp_ignore": "1"})
    assert await host.verdict() == ""


async def test_a_command_that_sets_arp_ignore_needs_a_boot(tmp_path):
    host = in_one_subnet(tmp_path)
    host.change({"etc/network/if-up.d/arp": "sysctl -w net.ipv4.conf.all.arp_ignore=1"})
    assert await host.verdict() == "eth1?"
    host.reboot()
    assert await host.verdict() == ""
    host.change({"etc/network/if-up.d/arp": None})
    assert await host.verdict() == "eth1?"
