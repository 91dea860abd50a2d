"""The devices that libvirt's domains name."""

from xml.etree import ElementTree

import pytest

from apply.tasks.inspection.libvirt import devices_of, running_disks


def test_a_running_domain_has_its_disks_but_no_removable_media(tmp_path):
    disks = (
        "<disk><source dev='/dev/sda'/></disk>"
        "<disk device='lun'><source dev='/dev/sdb'/></disk>"
        "<disk device='cdrom'><source dev='/dev/sr0'/></disk>"
        "<disk/>"
    )
    (tmp_path / "run/libvirt/qemu").mkdir(parents=True)
    (tmp_path / "run/libvirt/qemu/db.xml").write_text(f"<domstatus><domain><devices>{disks}</devices></domain></domstatus>")
    assert [disk.device for disk in running_disks(tmp_path)] == ["/dev/sda", "/dev/sdb"]


@pytest.mark.parametrize(
    ("pool", "volume", "devices"),
    [
        ("", "db", []),
        ("<pool type='logical'><source><name>san</name></source></pool>", "db", ["/dev/san/db"]),
        ("<pool type='mpath'><target><path>/dev/mapper</path></target></pool>", "dm-3", ["/dev/dm-3"]),
        ("<pool type='disk'><source><device path='/dev/mapper/old'/></source></pool>", "old1", ["/dev/mapper/old1"]),
    ],
    ids=["undefined", "logical", "mpath", "disk"],
)
def test_a_volume_of_a_pool_leads_to_its_device(tmp_path, pool, volume, devices):
    if pool:
        (tmp_path / "etc/libvirt/storage").mkdir(parents=True)
        (tmp_path / "etc/libvirt/storage/vms.xml").write_text(pool)
    assert list(devices_of(ElementTree.Element("source", pool="vms", volume=volume), tmp_path)) == devices


@pytest.mark.parametrize("parent", ["", "<parentaddr unique_id='1'/>"])
def test_an_adapter_without_a_pci_address_is_found_by_its_name(tmp_path, parent):
    for number, disk in ((5, "sda"), (6, "sdb")):
        (tmp_path / f"sys/class/scsi_host/host{number}").mkdir(parents=True)
        (tmp_path / f"sys/class/scsi_device/{number}:0:0:1/device/block/{disk}").mkdir(parents=True)
    source = ElementTree.fromstring(f"<source><adapter name='scsi_host5'>{parent}</adapter><address unit='1'/></source>")
    assert list(devices_of(source, tmp_path)) == ["/dev/sda"]
