"""How a disk is attached, and what each caller concludes from that. Identities and array ports are stored, so their spelling is fixed.

Plain Fibre Channel and software iSCSI are in `test_captured_trees.py`.
"""

from pathlib import Path
from typing import NamedTuple

import pytest

from agent.features.audit.facts.path_timeouts import TimeoutReader
from apply.health.identify_paths import identify_path
from apply.health.unconfigured_luns import is_local
from apply.host.kernel.attachment import attachment_of
from apply.host.kernel.files import device_location
from apply.host.kernel.local_disks import local_disk
from apply.host.path_facts import Bus
from apply.host.scsi.listing import list_disks
from apply.host.scsi.scan_scope import scan_scope
from apply.host.sysfs import Sysfs
from apply.volumes.direct.disks import HostDisks
from tests.apply.host.scsi.fake_sysfs import NAA, FakeSysfs

CARD = "pci0000:00/0000:3b:00.0"
FC, ISCSI = "fc:0x21>0x52", "iscsi:10.0.0.5>10.0.0.1:3260,1,iqn.a"


class Case(NamedTuple):
    place: str
    bus: Bus
    endpoint: str = ""
    identity: str = ""
    """Empty for the position in the device tree."""
    internal: bool | None = None
    driver: str = ""


SCSI_CASES = {
    "npiv": Case(f"{CARD}/host1/vport-1:0-0/host3/rport-3:0-1", Bus.FC, "rport-3:0-1", FC),
    "iscsi-offload": Case(f"{CARD}/host3/session2", Bus.ISCSI, "session2", ISCSI),
    "sas": Case(f"{CARD}/host3/port-3:0/end_device-3:0", Bus.SAS, identity="sas:0000:3b:00.0>0x5001", internal=False),
    "sata": Case(f"{CARD}/ata1/host3", Bus.LOCAL, internal=True),
    "usb": Case(f"{CARD}/usb2/2-1/2-1:1.0/host3", Bus.LOCAL, internal=True),
    "usb-over-ip": Case("platform/vhci_hcd.0/usb3/3-1/3-1:1.0/host3", Bus.LOCAL),
    "virtio": Case(f"{CARD}/virtio2/host3", Bus.OTHER, driver="virtio_scsi"),
    "srp": Case(f"{CARD}/host3", Bus.OTHER, driver="ib_srp"),
    "raid": Case(f"{CARD}/host3", Bus.OTHER, internal=True, driver="megaraid_sas"),
}


def add_scsi_disk(tree: FakeSysfs, case: Case) -> None:
    disk = tree.add_disk_at("sda", f"{case.place}/target3:2:0/3:2:0:1")
    tree.write(disk / "device", timeout="30", wwid=f"naa.{NAA.hex()}", sas_address="0x5001" if case.bus is Bus.SAS else "")
    tree.write(tree.add_host(3, case.place.partition("/host3")[0]), proc_name=case.driver)
    tree.write("class/fc_host/host3", port_name="0x21")
    tree.write("class/fc_remote_ports/rport-3:0-1", port_name="0x52", fast_io_fail_tmo="5")
    tree.write("class/iscsi_host/host3", ipaddress="10.0.0.5")
    tree.write("class/iscsi_session/session2", targetname="iqn.a", tpgt="1", recovery_tmo="5")
    tree.write("class/iscsi_connection/connection2:0", persistent_address="10.0.0.1", persistent_port="3260", recv_tmo="5", ping_tmo="5")


@pytest.mark.parametrize("case", SCSI_CASES.values(), ids=SCSI_CASES)
def test_a_scsi_disk(tmp_path: Path, case: Case) -> None:
    add_scsi_disk(FakeSysfs(tmp_path), case)
    sysfs, host_disks = tmp_path / "sys", HostDisks(tmp_path, identify_path)
    attachment = attachment_of(sysfs, "sda")
    assert attachment[:3] == Sysfs(sysfs).attachment("sda")[:3] == (case.bus, "host3", case.endpoint)
    assert host_disks.identity("sda") == (case.identity or f"other:{case.place.replace('host3', 'host')}/target:2:0/:2:0:1")
    [listed] = list_disks(tmp_path)
    assert (listed.address, listed.target_port) == ("3:2:0:1", {Bus.FC: "0x52", Bus.ISCSI: "iqn.a,1"}.get(case.bus, ""))
    assert TimeoutReader(sysfs).of_path("sda").transport == {Bus.FC: "fc", Bus.ISCSI: "iscsi"}.get(case.bus, "other")
    assert local_disk(sysfs, "sda") == (None if case.internal is None else ("0000:3b:00", case.internal))
    is_sata_or_usb = case.bus is Bus.LOCAL
    assert bool(scan_scope(tmp_path).requests) == bool(host_disks.possible_paths()) == (not is_sata_or_usb)
    assert bool(host_disks.fabric_wwid("sda")) == bool(case.endpoint)
    assert is_local("3600", 1, [attachment.bus]) == is_sata_or_usb
    assert is_local("0QEMU", 1, [attachment.bus]) == (not case.identity)


@pytest.mark.parametrize(
    ("transport", "timeouts"), [("tcp", "nvme"), ("rdma", "nvme"), ("loop", "nvme"), ("fc", "nvme-fc"), ("pcie", "other")]
)
def test_a_namespace_without_native_multipath(tmp_path: Path, transport: str, timeouts: str) -> None:
    tree, sysfs, is_pcie = FakeSysfs(tmp_path), tmp_path / "sys", transport == "pcie"
    disk = tree.add_disk_at("nvme0n1", f"{CARD}/nvme/nvme0" if is_pcie else "virtual/nvme-fabrics/ctl/nvme0")
    tree.write(disk, wwid="uuid.1")
    tree.write(disk / "device", transport=transport, address="traddr=a,trsvcid=1", kato="5", fast_io_fail_tmo="off", ctrl_loss_tmo="600")
    tree.write("module/nvme_core/parameters", io_timeout="30")
    attachment, host_disks = attachment_of(sysfs, "nvme0n1"), HostDisks(tmp_path, identify_path)
    assert attachment[:3] == (Bus.NVME_PCIE if is_pcie else Bus.NVME_FABRIC, "", "nvme0")
    assert host_disks.identity("nvme0n1") == f"nvme:{transport}:->a:1"
    assert host_disks.fabric_wwid("nvme0n1") == ("" if is_pcie else "uuid.1")
    assert TimeoutReader(sysfs).of_path("nvme0n1").transport == timeouts
    assert local_disk(sysfs, "nvme0n1") == (("0000:3b:00", True) if is_pcie else None)
    assert not is_local("eui.1", 1, [attachment.bus])


def test_a_fabric_takes_precedence_over_the_bus_of_its_network_card(tmp_path: Path) -> None:
    FakeSysfs(tmp_path).add_disk_at("sda", f"{CARD}/usb2/2-1/net/eth0/ctlr_0/host3/rport-3:0-1/target3:0:0/3:0:0:1")
    assert attachment_of(tmp_path / "sys", "sda").bus is Bus.FC


def test_the_bus_of_an_absent_device_is_unknown(tmp_path: Path) -> None:
    assert attachment_of(tmp_path, "sda")[:3] == attachment_of(tmp_path, "nvme0n1")[:3] == (Bus.UNKNOWN, "", "")


def test_the_link_of_a_scsi_disk_gives_the_place_of_its_device(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    place = f"/devices/{CARD}/host3/rport-3:0-1/target3:0:1/3:0:1:7"
    disk = Path(f"{tmp_path}{place}/block/sda")
    disk.mkdir(parents=True)
    (disk / "device").symlink_to("../../../3:0:1:7")
    (tmp_path / "block").mkdir()
    (tmp_path / "block/sda").symlink_to(f"..{place}/block/sda")
    assert device_location(tmp_path, tmp_path / "block/sda/device") == place
    monkeypatch.setattr("apply.host.kernel.attachment.device_location", None)
    assert attachment_of(tmp_path, "sda") == (Bus.FC, "host3", "rport-3:0-1", place)
