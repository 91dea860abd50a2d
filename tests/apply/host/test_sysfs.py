"""Reading device attributes from a fake sysfs."""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from apply.host.path_facts import IscsiPortal, NvmeAddress
from apply.host.sysfs import Sysfs
from tests.apply.host.captures import write_capture


def write(root: Path, name: str, text: str) -> None:
    (root / name).parent.mkdir(parents=True, exist_ok=True)
    (root / name).write_text(text + "\n")


def link(root: Path, name: str, target: str) -> None:
    (root / target).mkdir(parents=True, exist_ok=True)
    (root / name).parent.mkdir(parents=True, exist_ok=True)
    (root / name).symlink_to(root / target)


@pytest.fixture
def root(tmp_path: Path) -> Path:
    write(tmp_path, "block/dm-0/dm/uuid", "mpath-361")
    write(tmp_path, "block/dm-0/size", "131072")
    write(tmp_path, "block/dm-1/dm/uuid", "LVM-abc")
    link(tmp_path, "block/sda/device", "devices/platform/host2/session1/target2:0:0/2:0:0:1")
    write(tmp_path, "devices/platform/host2/session1/target2:0:0/2:0:0:1/wwid", "naa.600140500000001")
    link(tmp_path, "block/sdb/device", "devices/pci0000:00/0000:00:04.0/virtio1/host7/target7:0:0/7:0:0:1")
    write(tmp_path, "devices/pci0000:00/0000:00:04.0/virtio1/host7/target7:0:0/7:0:0:1/wwid", "t10.ATA thing")
    write(tmp_path, "block/nvme0n1/device/transport", "tcp")
    write(tmp_path, "block/nvme0n1/device/address", "traddr=192.168.154.10,trsvcid=4420,host_traddr=192.168.154.5,src_addr=1.2.3.4")
    write(tmp_path, "block/nvme1n1/device/transport", "pcie")
    write(tmp_path, "block/nvme1n1/device/address", "0000:3d:00.0")
    return tmp_path


def test_a_size_is_returned_only_for_the_right_map(root: Path) -> None:
    sysfs = Sysfs(root)
    assert sysfs.path_size("dm-0") == 64 << 20 and sysfs.path_size("sdz") is None
    for wwid, dev in [("362", "dm-0"), ("361", "dm-1"), ("361", "dm-9"), ("361", "../dm-0"), ("361", "undef")]:
        assert sysfs.map_sizes({"361": "dm-0"}) == {"361": 64 << 20}
        assert sysfs.map_sizes({wwid: dev}) == {} and not sysfs._verified_maps


@pytest.mark.parametrize("meanwhile", [False, True])
def test_a_size_is_read_again_and_never_from_a_device_that_reuses_the_name(root: Path, meanwhile: bool) -> None:
    def replace() -> None:
        (root / "block/dm-0").rename(root / "gone")
        write(root, "block/dm-0/dm/uuid", "LVM-abc")
        write(root, "block/dm-0/size", "8")

    class Racing(Sysfs):
        races = False

        def path_size(self, dev: str) -> int | None:
            if self.races:
                replace()
            return super().path_size(dev)

    sysfs = Racing(root)
    for sectors in (1, 2):
        write(root, "block/dm-0/size", str(sectors))
        assert sysfs.map_sizes({"361": "dm-0"}) == {"361": 512 * sectors}
    sysfs.races = meanwhile
    if not meanwhile:
        replace()
    assert sysfs.map_sizes({"361": "dm-0"}) == {}


def test_a_path_is_gone_when_the_kernel_has_the_map_and_not_the_path(root: Path) -> None:
    sysfs = Sysfs(root)
    assert not sysfs.is_removed("sda", "dm-0", "361")
    assert sysfs.is_removed("sdx", "dm-0", "361")
    assert not sysfs.is_removed("sdx", "dm-0", "362"), "a simulated multipathd names devices that this kernel never had"
    assert not sysfs.is_removed("sdx", "undef", "361")


def test_the_portal_of_an_iscsi_path_is_known_without_a_connection(tmp_path: Path) -> None:
    sysfs = Sysfs(write_capture(tmp_path, "iscsi", "failed") / "sys")
    portals = {sysfs.iscsi_portal(dev) for dev in sysfs.attached_disks()}
    assert portals == {IscsiPortal("10.91.1.2", 3260, 1), IscsiPortal("10.91.2.2", 3260, 1)}
    assert sysfs.iscsi_portal("vda") is None and sysfs.iscsi_portal("sdz") is None


def test_the_address_of_an_nvme_path(root: Path) -> None:
    assert Sysfs(root).nvme_address("nvme0n1") == NvmeAddress("tcp", "192.168.154.10", "4420", "192.168.154.5")
    assert Sysfs(root).nvme_address("nvme1n1") == NvmeAddress("pcie", "0000:3d:00.0", "", "")
    assert Sysfs(root).nvme_address("sda") is None


def test_ancestry_omits_numbers_that_depend_on_discovery_order(root: Path) -> None:
    assert Sysfs(root).ancestry("sdb") == "pci0000:00/0000:00:04.0/virtio1/host/target:0:0/:0:0:1"
    assert Sysfs(root).ancestry("sda") == "platform/host/session/target:0:0/:0:0:1"
    assert Sysfs(root).ancestry("gone") is None


def test_attached_wwids_are_named_as_multipathd_names_them(root: Path) -> None:
    assert Sysfs(root).attached_wwids() == {"3600140500000001"}
    assert Sysfs(root / "nowhere").attached_wwids() == frozenset()


def test_a_token_is_cached_until_another_device_reuses_the_name(root: Path) -> None:
    sysfs = Sysfs(root)
    assert sysfs.cache_tokens()["sda"] != sysfs.cache_tokens()["sda"]
    sysfs.ancestry("sda")
    token = sysfs.cache_tokens()["sda"]
    assert sysfs.cache_tokens()["sda"] == token
    (root / "block/sda").rename(root / "former")
    assert "sda" not in sysfs.cache_tokens()
    (root / "block/sdb").rename(root / "block/sda")
    sysfs.ancestry("sda")
    assert sysfs.cache_tokens()["sda"] != token


def test_a_wwid_is_read_again_once_multipathd_no_longer_confirms_it(root: Path) -> None:
    sysfs = Sysfs(root)
    before = sysfs.attached_disks()
    (root / "block/sda/device/wwid").write_text("naa.600140500000002")
    assert sysfs.attached_disks(lambda name, wwid: True) == before
    assert sysfs.attached_disks(lambda name, wwid: False) == {"sda": "3600140500000002"}
    assert sysfs.attached_wwids() == {"3600140500000002"}


def test_a_shared_listing_is_renewed_after_the_sizes_and_serves_only_its_thread(root: Path) -> None:
    sysfs = Sysfs(root)
    with sysfs.shared_listing(), ThreadPoolExecutor(1) as other:
        write(root, "block/sdc/size", "1")
        assert "sdc" not in sysfs.inodes()
        assert "sdc" in other.submit(sysfs.inodes).result()
        sysfs.map_sizes({"361": "dm-0"})
        assert "sdc" in sysfs.inodes()
    write(root, "block/sdd/size", "1")
    assert "sdd" in sysfs.inodes()
