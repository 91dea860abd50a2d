"""The disks of the Proxmox VE guests that start at boot, or are running."""

import pytest

from apply.tasks.inspection.boot_guests import proxmox_boot_disks
from tests.apply.tasks.inspected_host import WWID

STORAGES = "lvm: shared\n\tvgname san\n\nzfspool: tank\n\tpool rpool/data\n\ndir: local\n\tpath /var/lib/vz\n"


def disks(*lines, running=()):
    """Return whether each device of a VM with these settings is needed only on demand."""
    text = "".join(f"/etc/pve/local/qemu-server/101.conf:{line}\n" for line in lines)
    return {disk.device: disk.on_demand for disk in proxmox_boot_disks(text, STORAGES, running)}


@pytest.mark.parametrize(
    ("volume", "devices"),
    [
        ("/dev/mapper/old", ["/dev/mapper/old"]),
        (f"array:0.0.3.scsi-{WWID}", [f"/dev/disk/by-id/scsi-{WWID}"]),
        ("shared:vm-101-disk-0", ["/dev/san/vm-101-disk-0"]),
        ("tank:vm-101-disk-0", ["/dev/zvol/rpool/data/vm-101-disk-0"]),
        ("local:101/vm-101-disk-0.qcow2", []),
    ],
)
def test_each_kind_of_volume_leads_to_its_device(volume, devices):
    assert list(disks("onboot: 1", f"scsi0: {volume},size=8G")) == devices


def test_a_guest_without_onboot_counts_only_while_it_runs():
    assert disks("scsi0: /dev/sda", running=["VM 102"]) == {}
    assert disks("scsi0: /dev/sda", running=["VM 101"]) == {"/dev/sda": True}


def test_the_settings_of_a_snapshot_are_ignored():
    assert disks("onboot: 1", "scsi0: /dev/sda", "[before]", "onboot: 0", "scsi0: /dev/sdb") == {"/dev/sda": False}
