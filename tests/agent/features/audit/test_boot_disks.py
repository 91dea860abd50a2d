"""The checks that each disk keeps its owner at the next boot, and those of the initramfs."""

import os
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from agent.features.audit.checks.boot_disks import CHECKS
from agent.features.audit.checks.diagnosed import DOCTOR_CHECK
from agent.features.audit.facts.boot_disks import SOURCES
from agent.features.audit.model.check import Examined, NotChecked, Note, Warn
from apply.cells.audit.boot_disks import DiskClaimFacts, InitramfsFacts
from apply.cells.direct_disks import DirectDisk, direct_disk_cells
from apply.files.host_paths import HostPaths
from apply.files.initramfs import Initramfs
from apply.multipathd.topology import LunPaths
from store.codes.entry import Effect
from store.codes.finding import finding
from store.codes.host import BOOT_NAME, INITRAMFS_STALE
from tests.agent.features.audit.boot_host import WWID, BootHost
from tests.agent.features.audit.evidence import evidence_of

pytestmark = pytest.mark.anyio

DISK = "36001405000000000000000000000000b"
LISTED = {"etc/multipath/wwids": f"/{WWID}/\n/{DISK}/"}
MOUNTED = {"proc/self/mountinfo": "30 1 8:32 / /srv rw - ext4 /dev/sdc rw"}
BY_UUID = {"etc/fstab": "UUID=1234 /srv ext4 defaults 0 0", "dev/disk/by-uuid/1234": Path("dev/sdc")}
OPENED = {"proc/70/comm": "kvm", "proc/70/fd/3": Path("dev/sdc")}
IMAGE = f"boot/initrd.img-{os.uname().release}"
FROM_LUN = {"proc/self/mountinfo": "30 1 253:0 / / rw - ext4 /dev/mapper/data rw"}


class Host(BootHost):
    """A host that also has a disk without a map."""

    async def snapshot(self):
        return replace(await super().snapshot(), lun_paths={DISK: LunPaths(DISK, {"sdc": "3:0:0:0"}, False, "LIO", "disk", None)})

    async def found(self, files, checks, config=None):
        self.change({"sys/block/sdc/dev": "8:32", "dev/sdc": "", **files})
        evidence = evidence_of(config, n1=await self.facts(SOURCES))
        return [result for check in checks for result in check.run(evidence)]


@pytest.fixture
def host(tmp_path):
    return Host(tmp_path)


@pytest.mark.parametrize(
    ("files", "kinds"),
    [
        (LISTED, []),
        (MOUNTED, [Examined]),
        (LISTED | MOUNTED, [Examined, Warn]),
        (LISTED | OPENED, [Examined, Warn]),
        (LISTED | OPENED | {"proc/70/comm": "multipathd"}, []),
        (LISTED | MOUNTED | {"etc/multipath.conf": f"blacklist {{\nwwid {DISK}\n}}"}, [Examined]),
        (LISTED | MOUNTED | BY_UUID, [Examined, Note]),
        (LISTED | MOUNTED | BY_UUID | {"etc/fstab": "/dev/sdc /srv ext4 defaults 0 0"}, [Examined, Warn]),
        (LISTED | BY_UUID | {"proc/self/mountinfo": "30 1 8:32 / /boot rw - ext4 /dev/sdc rw"}, [Examined, Warn]),
        (LISTED | {"proc/self/mountinfo": None}, [NotChecked]),
    ],
)
async def test_multipathd_claims_a_listed_disk(host, files, kinds):
    assert list(map(type, await host.found(files, CHECKS[:1]))) == kinds


@pytest.mark.parametrize(
    ("location", "place", "kinds"),
    [("host3/rport-3:0-1", "/srv", [Examined, Warn]), ("host3/rport-3:0-1", "/", [Examined]), ("ata1/host3", "/srv", [Examined])],
)
async def test_greedy_also_claims_an_unlisted_lun(host, location, place, kinds):
    device = f"sys/devices/pci0000:00/{location}/3:0:0:0"
    files = {
        f"{device}/state": "running",
        "sys/block/sdc/device": Path(device),
        "etc/multipath.conf": "defaults {\nfind_multipaths greedy\n}",
    }
    found = await host.found(files | {"proc/self/mountinfo": f"30 1 8:32 / {place} rw - ext4 /dev/sdc rw"}, CHECKS[:1])
    assert list(map(type, found)) == kinds
    assert all("blacklist" in result.cure and "multipath -w" not in result.cure for result in found if isinstance(result, Warn))


@pytest.mark.parametrize(("place", "kind"), [("/srv", Note), ("/", Warn)])
async def test_a_volume_group_moves_to_the_map_unless_the_host_boots_from_it(host, place, kind):
    host.device(1, "vg-lv", "LVM-a", "sdc")
    found = await host.found(LISTED | {"proc/self/mountinfo": f"30 1 253:1 / {place} rw - ext4 /dev/mapper/vg-lv rw"}, CHECKS[:1])
    assert list(map(type, found)) == [Examined, kind]


@pytest.mark.parametrize("configured", [set(), {DISK}])
async def test_the_cure_leaves_the_line_of_a_configured_lun(host, configured):
    config = SimpleNamespace(for_node=lambda _: SimpleNamespace(model=SimpleNamespace(enabled_wwids=configured)))
    _, warning = await host.found(LISTED | MOUNTED, CHECKS[:1], config)
    assert (f"`multipath -w -- {DISK}`" in warning.cure) == (not configured)


@pytest.mark.parametrize(
    ("mode", "wwids", "uuid", "kinds"),
    [
        ("yes", "", "LVM-a", [Examined, Warn]),
        ("no", "", "LVM-a", [Examined, Warn]),
        ("yes", f"/{WWID}/", "LVM-a", [Examined]),
        ("greedy", "", "LVM-a", [Examined]),
        ("strict", "", "LVM-a", [Examined]),  # `map-not-persistent` warns
        ("yes", "", "CRYPT-a", []),
    ],
)
async def test_lvm_races_multipathd_for_an_unlisted_lun(host, mode, wwids, uuid, kinds):
    host.device(1, "vg-lv", uuid, "dm-0")
    found = await host.found({"etc/multipath/wwids": wwids, "etc/multipath.conf": f"defaults {{\nfind_multipaths {mode}\n}}"}, CHECKS[:1])
    assert list(map(type, found)) == kinds
    assert all(result.cure == f"Run `multipath -a -- {WWID}`" for result in found if isinstance(result, Warn))


@pytest.mark.parametrize(
    ("files", "age", "kinds", "keys"),
    [
        (FROM_LUN, 0, [Examined], []),
        (FROM_LUN, 100, [Examined, Warn], ["initramfs-stale"]),
        (FROM_LUN | {"proc/cmdline": "root=/dev/mapper/data"}, 0, [Examined, Warn], ["boot-name"]),
        (FROM_LUN | {"usr/share/initramfs-tools/hooks/multipath": None}, 0, [NotChecked], []),
        ({"proc/self/mountinfo": "30 1 8:32 / / rw - ext4 /dev/sdc rw"}, 100, [], []),
    ],
)
async def test_the_initramfs_of_a_host_that_boots_from_a_lun(host, files, age, kinds, keys):
    host.change({"usr/share/initramfs-tools/hooks/multipath": "cp /etc/multipath/wwids .", IMAGE: ""})
    built = (host.root / IMAGE).stat().st_mtime + 1 - age
    os.utime(host.root / IMAGE, (built, built))
    found = await host.found(files, CHECKS[1:])
    assert list(map(type, found)) == kinds
    assert [result.key for result in found if isinstance(result, Warn) and "`update-initramfs -u`" in result.cure] == keys
    # A stale image only casts doubt, and the other warning has the effect of the check.
    effects = [result.reboot for result in found if isinstance(result, Warn)]
    assert effects == [Effect.DOUBTS if key == INITRAMFS_STALE else None for key in keys]


NEWER = "999.1.0-1-amd64"
NEWER_IMAGE = f"boot/initrd.img-{NEWER}"


@pytest.mark.parametrize(
    ("files", "stale", "command"),
    [
        ({NEWER_IMAGE: "image"}, "", ""),
        ({}, "", f"update-initramfs -c -k {NEWER}"),
        ({NEWER_IMAGE: Path("/dev/null")}, "", f"update-initramfs -c -k {NEWER}"),
        ({NEWER_IMAGE: "image"}, NEWER_IMAGE, "update-initramfs -u"),
        ({NEWER_IMAGE: "image"}, IMAGE, f"update-initramfs -u -k {os.uname().release}"),
        ({"boot/grub/grub.cfg": f"linux /vmlinuz-{os.uname().release}"}, "", ""),
        ({NEWER_IMAGE: "image", "boot/vmlinuz-1.0": "", "etc/kernel/proxmox-boot-pin": "1.0"}, "", "update-initramfs -c -k 1.0"),
        (
            {"etc/kernel/postinst.d/dracut": "", "usr/lib/dracut/modules.d/90multipath/module-setup.sh": ""},
            "",
            f"dracut --force /{NEWER_IMAGE} {NEWER}",
        ),
    ],
)
async def test_the_kernel_of_the_next_boot_needs_an_initramfs_too(host, files, stale, command):
    kernels = {f"boot/vmlinuz-{release}": "" for release in (os.uname().release, NEWER)}
    host.change({"usr/share/initramfs-tools/hooks/multipath": "cp /etc/multipath/wwids .", IMAGE: "", **kernels, **files})
    if stale:
        os.utime(host.root / stale, (1, 1))
    found = await host.found(FROM_LUN, CHECKS[1:])
    texts = [result.reason if isinstance(result, NotChecked) else result.cure for result in found if not isinstance(result, Examined)]
    assert [f"`{command}`" in text for text in texts] == [True] * bool(command)
    assert any(isinstance(result, NotChecked) for result in found) == (bool(command) and stale != IMAGE)


async def test_a_next_image_without_the_alias_of_the_root_gets_a_step_that_adds_it(host, monkeypatch):
    # Building the image again would not add the alias.
    monkeypatch.setattr(Initramfs, "inspect", lambda self: [finding(BOOT_NAME, "the alias is missing")])
    host.change({"usr/share/initramfs-tools/hooks/multipath": "", NEWER_IMAGE: "image"})
    defect = Initramfs(HostPaths(host.root / "etc", host.root / "state"), host.root, NEWER, is_newest=False).defect()
    assert "`/etc/multipath.conf`" in defect and f"`update-initramfs -u -k {NEWER}`" in defect


def test_a_stale_initramfs_is_reported_once():
    evidence = evidence_of(from_lun=[InitramfsFacts(True)], from_disk=[InitramfsFacts()], older=[])
    results = DOCTOR_CHECK.run(replace(evidence, problems=[finding(INITRAMFS_STALE, nodes=evidence.nodes)]))
    assert [result.node for result in results if isinstance(result, Warn)] == ["from_disk", "older"]


def claim_cure(used_by, paths, config=None, **facts):
    cells = direct_disk_cells([DirectDisk(DISK, "sdc", paths=paths, used_by=[used_by], confirmed=True)], 0)
    results = CHECKS[0].run(evidence_of(config, n1=[DiskClaimFacts(claimed=[DISK], **facts), *cells]))
    [cure] = [result.cure for result in results if isinstance(result, Warn)]
    return cure


@pytest.mark.parametrize("unlisted", [[], [DISK]], ids=["listed", "greedy"])
@pytest.mark.parametrize(
    ("used_by", "step"),
    [
        ("zfs:tank", "import its ZFS pool"),
        ("dm:bcache0", "keep mounting that device"),
        ("mount:/", "audit.md#boot-from-san"),
        ("pv:system", "audit.md#boot-from-san"),
        ("mount:/srv", "by its UUID or by the map"),
    ],
)
def test_a_lun_with_several_paths_is_led_onto_its_map_first(used_by, step, unlisted):
    first, _, last_resort = claim_cure(used_by, 2, unlisted=unlisted).partition("Only if it needs no failover")
    assert step in first and "downtime" in first and "`" not in first and "blacklist" not in first
    assert ("blacklist" if unlisted else "multipath -w") in last_resort
    assert ("UUID" in first) == (used_by == "mount:/srv")


def test_a_disk_with_one_path_may_need_no_map():
    cure = claim_cure("dm:bcache0", 1)
    assert cure.startswith("If the disk needs no map") and "UUID" not in cure


def test_the_line_of_a_configured_lun_with_several_paths_is_not_removed():
    config = SimpleNamespace(for_node=lambda _: SimpleNamespace(model=SimpleNamespace(enabled_wwids={DISK})))
    assert "multipath -w" not in claim_cure("zfs:tank", 2, config)
