"""The ports and sessions that a scan skips."""

import re

import pytest

from apply.host.scsi.kernel import KernelScsiDevices
from apply.host.scsi.scan_scope import ExpectedLinks, scan_scope, unreachable_ports
from apply.tasks.manual_scan import scan_commands
from tests.apply.host.scsi.fake_sysfs import FakeSysfs

pytestmark = pytest.mark.anyio

TARGET = "iqn.2001-05.com.Example:a"


def add_session(sysfs, number, host, record, scan):
    session = sysfs.write(f"class/iscsi_session/session{number}", targetname=TARGET, state="LOGGED_IN", target_id=str(number))
    (session / "device").symlink_to(sysfs.write(f"devices/platform/host{host}/session{number}"))
    sysfs.write(f"class/iscsi_connection/connection{number}:0", persistent_address=f"192.0.2.{number}", persistent_port="3260")
    (sysfs.root / record).parent.mkdir(parents=True, exist_ok=True)
    (sysfs.root / record).write_text(f"iface.iscsi_ifacename = default\n# node.session.scan = manual\nnode.session.scan = {scan}\n")


@pytest.mark.parametrize("portal", ["192.0.2.1,3260", "192.0.2.1,3260,1/default", "array.example,3260"])
@pytest.mark.parametrize(("second_host", "written"), [(10, ["", "- - -"]), (1, ["- 2 -", "- - -"])], ids=["software", "offload"])
async def test_a_session_with_manual_scanning_is_skipped_and_named(tmp_path, portal, second_host, written):
    sysfs = FakeSysfs(tmp_path)
    hosts = [sysfs.add_host(1), sysfs.add_host(10)]
    add_session(sysfs, 1, 1, f"var/lib/iscsi/nodes/{TARGET}/{portal}", "manual")
    add_session(sysfs, 2, second_host, f"var/lib/iscsi/nodes/{TARGET}/192.0.2.2,3260", "auto")
    notes = await KernelScsiDevices(tmp_path, read_only=False).scan_hosts()
    assert notes == [f"iSCSI session1 to {TARGET} was not scanned, because it has node.session.scan = manual"]
    assert [(host / "scan").read_text() for host in hosts] == written
    commands = [f"echo '{text}' | tee /sys/class/scsi_host/{host.name}/scan" for host, text in zip(hosts, written, strict=True) if text]
    assert scan_commands(scan_scope(tmp_path)) == commands


def wwpn(number):
    return f"{number:016x}"


def links(*pairs, **facts):
    return ExpectedLinks(frozenset((wwpn(near), wwpn(far)) for near, far in pairs), **facts)


@pytest.fixture
def fabric(tmp_path):
    """Return a function that lists the reported ports. host0 works, host1 has lost its cable, and host2 has seen no array."""
    sysfs = FakeSysfs(tmp_path)
    for number, state in enumerate(("Online", "Linkdown", "Bypassed")):
        sysfs.write(f"class/fc_host/host{number}", port_state=state, port_name=f"0x2{number}")
    remote_ports = {
        "0:0-0": ("0x50", "Online", "FCP Target", "0"),
        "0:0-1": ("0x51", "Blocked", "FCP Target", "1"),
        "0:0-2": ("0x52", "Not Present", "unknown", "2"),
        "0:0-3": ("0x53", "Blocked", "FCP Initiator", "-1"),
        "1:0-0": ("0x50", "Not Present", "unknown", "0"),
    }
    for name, (port_name, state, roles, target) in remote_ports.items():
        sysfs.write(f"class/fc_remote_ports/rport-{name}", port_state=state, port_name=port_name, roles=roles, scsi_target_id=target)
    return lambda expected: [re.search(r"\((.*)\)", message)[1] for message in unreachable_ports(tmp_path, expected)]


def test_without_learned_paths_only_the_uncabled_port_is_left_out(fabric, tmp_path):
    assert fabric(ExpectedLinks()) == ["host1", "rport-0:0-1", "rport-0:0-2", "rport-1:0-0"]
    assert (
        unreachable_ports(tmp_path, ExpectedLinks())[0] == "Fibre Channel port 0x21 (host1) was not scanned, because its state is Linkdown"
    )


def test_ports_with_expected_paths_are_reported_also_if_they_have_been_down_since_the_boot(fabric):
    expected = links((0x20, 0x50), (0x20, 0x52), (0x21, 0x50), (0x22, 0x54), is_learned=True, has_accepted=True)
    assert fabric(expected) == ["host1", "host2", "rport-0:0-2", "rport-1:0-0"]


def test_forgotten_ports_are_left_out(fabric):
    assert fabric(links((0x20, 0x50), is_learned=True, has_accepted=True)) == []


def test_a_port_that_has_just_failed_may_lead_to_the_first_lun_of_an_array(fabric):
    assert fabric(links((0x20, 0x50), is_learned=True)) == ["rport-0:0-1"]


def test_a_failed_session_is_reported_unless_its_portal_was_forgotten(tmp_path):
    sysfs = FakeSysfs(tmp_path)
    sysfs.add_host(1)
    add_session(sysfs, 1, 1, "record", "auto")
    sysfs.write("class/iscsi_session/session1", state="FAILED")
    own, other = (frozenset({("", f"192.0.2.{number}:3260")}) for number in (1, 2))
    message = f"iSCSI session1 to {TARGET} was not scanned, because it is not logged in"
    assert (
        unreachable_ports(tmp_path, ExpectedLinks(own, True, True)) == unreachable_ports(tmp_path, ExpectedLinks(other, True)) == [message]
    )
    assert unreachable_ports(tmp_path, ExpectedLinks(other, True, True)) == []
