"""The logical volumes that a host needs at boot."""

import pytest

from apply.tasks.inspection.boot_volumes import needed_volumes
from tests.apply.tasks.inspected_host import InspectedHost


@pytest.mark.parametrize(
    ("source", "needed"),
    [
        ("UUID=on-volume", {"my-vg/data"}),
        ("UUID=encrypted", {"my-vg/data"}),
        ("/dev/mapper/my--vg-in--active", {"my-vg/in-active"}),
        ("/dev/my-vg/inactive", {"my-vg/inactive"}),
        ("/dev/vda", set()),
        ("nas:/export", set()),
    ],
)
def test_an_entry_of_fstab_needs_its_volume(tmp_path, source, needed):
    host = InspectedHost(tmp_path)
    host.add_volume()
    host.add("dm-3", "vault", "CRYPT-LUKS2-0123-vault", on=("dm-2",))
    host.write("sys/block/dm-3/slaves/dm-2", "")
    host.link("dev/disk/by-uuid/on-volume", "../../dm-2")
    host.link("dev/disk/by-uuid/encrypted", "../../dm-3")
    host.write("etc/fstab", f"{source} /srv ext4 defaults 0 0")
    assert needed_volumes(tmp_path) == needed


def test_only_a_libvirt_guest_with_autostart_needs_its_volume(tmp_path):
    host = InspectedHost(tmp_path)
    for name in ("db", "spare"):
        host.write(f"etc/libvirt/qemu/{name}.xml", f"<domain><devices><disk><source dev='/dev/san/{name}'/></disk></devices></domain>")
    for name in ("db", "undefined"):
        host.link(f"etc/libvirt/qemu/autostart/{name}.xml", f"../{name}.xml")
    assert needed_volumes(tmp_path) == {"san/db"}
