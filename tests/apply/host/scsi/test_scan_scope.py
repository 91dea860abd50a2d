"""The ports and sessions that a scan skips."""

import pytest

from apply.host.scsi.kernel import KernelScsiDevices
from apply.host.scsi.scan_scope import scan_scope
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


async def test_fibre_channel_ports_that_are_down_are_named(tmp_path):
    sysfs = FakeSysfs(tmp_path)
    for number, state in enumerate(("Online", "Linkdown", "Bypassed")):
        sysfs.write(f"class/fc_host/host{number}", port_state=state, port_name=f"0x2{number}")
    ports = [
        ("Online", "FCP Target", "0"),
        ("Blocked", "FCP Target", "1"),
        ("Not Present", "unknown", "2"),
        ("Blocked", "FCP Initiator", "-1"),
    ]
    for number, (state, roles, target) in enumerate(ports):
        sysfs.write(
            f"class/fc_remote_ports/rport-0:0-{number}", port_state=state, port_name=f"0x5{number}", roles=roles, scsi_target_id=target
        )
    assert await KernelScsiDevices(tmp_path, read_only=False).scan_hosts() == [
        "Fibre Channel port 0x21 (host1) was not scanned, because its state is Linkdown",
        "Fibre Channel port 0x22 (host2) was not scanned, because its state is Bypassed",
        "array port 0x51 (rport-0:0-1) was not scanned, because its state is Blocked",
        "array port 0x52 (rport-0:0-2) was not scanned, because its state is Not Present",
    ]
