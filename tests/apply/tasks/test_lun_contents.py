"""What a retirement finds on an unused LUN, and in the files that refer to it."""

import struct
import subprocess
from types import SimpleNamespace

import pytest

from apply.host.run_command import HostProgramRunner, ProgramOutput
from apply.tasks.entry import creation_changes
from apply.tasks.inspection.contents import probe_contents
from apply.tasks.inspection.paths import PathVerdict
from apply.tasks.retire.refusals import refusals
from apply.tasks.retire.release import release_commands
from apply.tasks.retire.stale_paths import deletable_devices
from apply.tasks.task import Operation, Task
from tests.apply.tasks.inspected_host import (
    DOMAIN,
    OTHER,
    REMOTE_VM,
    SILENT,
    UNMAPPED,
    VM,
    WWID,
    codes,
    host_with_hypervisors,
)

pytestmark = pytest.mark.anyio

SIZE = 16 << 20


@pytest.fixture
def host(tmp_path, monkeypatch):
    return host_with_hypervisors(tmp_path, monkeypatch)


class OnFile(HostProgramRunner):
    """The real programs, on a file in place of a block device."""

    async def run(self, *argv, seconds):
        if argv[0] == "blockdev":
            return ProgramOutput(0, str(SIZE), "")
        return await super().run(*(word for word in argv if word != "iflag=direct"), seconds=seconds)


MBR = bytes(446) + struct.pack("<4xB3xII", 0x83, 2048, 16384) + bytes(48) + b"\x55\xaa"


@pytest.mark.parametrize(
    ("start", "command", "expected"),
    [
        (b"", "", []),
        (bytes(1 << 20) + b"rows of a database", "", ["data without a known signature"]),
        (bytes((4 << 20) - 1) + b"\xff", "", ["data without a known signature"]),
        (b"LUKS\xba\xbe\x00\x01", "", ["an encrypted volume (LUKS)"]),
        (b"", "/sbin/mkfs.ext4 -q -L payroll disk", ['a file system (ext4) with the label "payroll"']),
        (
            MBR,
            "/sbin/mkfs.ext4 -qF -E nodiscard,offset=1048576 disk 8M",
            ["a partition table (dos)", "a file system (ext4) in partition 1"],
        ),
    ],
    ids=["blank", "raw", "last-byte", "luks", "ext4", "partition"],
)
async def test_the_probe_names_the_contents_and_changes_nothing(tmp_path, start, command, expected):
    disk = tmp_path / "disk"
    disk.write_bytes(start.ljust(SIZE, b"\0"))
    subprocess.run(command.split() or ["true"], cwd=tmp_path, check=True)
    before = disk.read_bytes()
    contents = await probe_contents(OnFile(), str(disk))
    assert [content.description for content in contents] == expected and disk.read_bytes() == before
    confirmed = tuple(content.id for content in contents)
    assert creation_changes(Task(id="0000000a", operation=Operation.RETIRE, nodes=("n1",), wwid=WWID, confirmed_volumes=confirmed))


async def test_the_probe_causes_no_readahead(host):
    """libblkid, which wipefs uses, turns readahead off itself."""
    assert await probe_contents(host, "/dev/sda") == []
    reads = [call for call in host.calls if call[0] not in ("wipefs", "blockdev") and "count=0" not in call]
    assert reads and all("iflag=direct" in call for call in reads)


async def test_a_confirmation_covers_only_the_contents_that_were_shown(host):
    host.signatures = [{"type": "linux_raid_member", "uuid": "1"}]
    first = await host.inspect()
    assert (codes(first), codes(first, confirmed_volumes=first.inactive_volumes)) == (["retire-has-volumes"], [])
    host.signatures = [{"type": "linux_raid_member", "uuid": "2"}]
    assert codes(await host.inspect(), confirmed_volumes=first.inactive_volumes) == ["retire-has-volumes"]


async def test_only_a_readable_path_is_probed_and_an_unreadable_lun_is_unknown(host):
    host.signatures, host.unreadable = [{"type": "LVM2_member"}], {"sda"}
    assert list((await host.inspect()).contents.values()) == ["an LVM physical volume"]
    assert host.lvm_devices == {"/dev/sdb,/dev/sdb1"} and "dm-" not in str(host.calls)
    host.unreadable.add("sdb")
    inspection = await host.inspect()
    assert codes(inspection) == ["retire-unknown"] and "Input/output error" in inspection.unknown[0]


@pytest.mark.parametrize("spec", ["UUID=f00d", "/dev/vdb"])
@pytest.mark.parametrize(("kind", "listed"), [("btrfs", True), ("ext4", False)])
async def test_fstab_counts_if_it_names_another_member_but_not_a_clone(host, spec, kind, listed):
    host.signatures = [{"type": kind, "uuid": "f00d"}]
    host.add("vdb")
    host.udev("vdb", ID_FS_UUID="f00d")
    host.link("dev/disk/by-uuid/f00d", "../../vdb")
    host.write("etc/fstab", f"{spec} /srv {kind} noauto 0 0")
    assert ("retire-listed" in codes(await host.inspect())) == listed


@pytest.mark.parametrize(
    ("file", "text", "user"),
    [
        (VM, f"scsi1: /dev/disk/by-id/dm-uuid-mpath-{WWID},size=64M", "VM 104"),
        (VM, "[snapshot]\nvirtio0: file=/dev/sdb1", "VM 104"),
        (VM, "args: -drive file=/dev/mapper/old,if=none", "VM 104"),
        (REMOTE_VM, f"unused0: san:0.0.3.scsi-{WWID}", "VM 104"),
        ("pve/nodes/n1/lxc/200.conf", "mp0: /dev/mapper/old-part1,mp=/srv", "container 200"),
        ("pve/storage.cfg", f"lvm: vms\n\tvgname vms\n\tbase san:0.0.3.scsi-{WWID}", "storage vms"),
        (DOMAIN, "<domain><disk><source dev='/dev/mapper/old'/></disk></domain>", "libvirt guest db"),
        (DOMAIN, "<domain><disk><source pool='san' volume='unit:0:0:1'/></disk></domain>", "libvirt guest db"),
        (DOMAIN, "<domain><disk><source pool='san' volume='unit:0:0:11'/></disk></domain>", ""),
        (DOMAIN, "<domain><description>was on /dev/mapper/old</description></domain>", ""),
        (REMOTE_VM, "scsi1: /dev/sdb", ""),
        (VM, f"#scsi1: /dev/mapper/old\nscsi2: /dev/mapper/older\nscsi3: san:0.0.3.scsi-{OTHER}", ""),
    ],
)
async def test_the_configuration_of_a_stopped_guest_refuses_only_a_plain_retirement(host, file, text, user):
    host.link("etc/pve/local", "nodes/n1")
    host.link("dev/disk/by-path/ip-10.0.0.1:3260-iscsi-iqn.a-lun-1", "../../sda")
    host.write("etc/libvirt/storage/san.xml", "<pool type='iscsi'><source><device path='iqn.a'/></source></pool>")
    host.write(f"etc/{file}", text)
    host.answers = {"sda": UNMAPPED, "sdb": UNMAPPED}
    inspection = await host.inspect()
    assert [user in entry for entry in inspection.listed_in] == [True] * bool(user)
    assert (codes(inspection), codes(inspection, Operation.RETIRE_DEAD)) == (["retire-listed"] * bool(user), [])


PCI = "<parentaddr unique_id='{}'><address domain='0x0000' bus='0x05' slot='0x00' function='0x1'/></parentaddr>"
FC = "<adapter type='fc_host' wwnn='20000000c9831b4b' wwpn='{}'/>"


@pytest.fixture
def two_adapters(host):
    """The LUN's path sda is 5:0:4:1, and another disk has the same address behind host6."""
    host.add("sdx")
    for number, disk in ((5, "sda"), (6, "sdx")):
        adapter = f"sys/devices/pci0000:00/0000:05:00.{number - 4}/host{number}"
        host.write(f"{adapter}/unique_id", "7")
        host.link(f"sys/class/scsi_host/host{number}", host.root / adapter)
        host.write(f"sys/class/fc_host/host{number}/port_name", f"0x10000000c9831b4{number}")
        host.write(f"sys/class/scsi_device/{number}:0:4:1/device/block/{disk}/dev", host.numbers[disk])
    host.link("dev/disk/by-path/ip-10.0.0.1:3260-iscsi-iqn.a-lun-1", "../../sda")


@pytest.mark.usefixtures("two_adapters")
@pytest.mark.parametrize(
    ("adapter", "volume", "found"),
    [
        ("<adapter name='host5'/>", "unit:0:4:1", True),
        ("<adapter type='scsi_host' name='scsi_host5'/>", "unit:0:4:1", True),
        ("<adapter name='host5'/>", "unit:0:3:1", False),
        ("<adapter name='host6'/>", "unit:0:4:1", False),
        (FC.format("10000000C9831B45"), "unit:0:4:1", True),
        (FC.format("10000000c9831b46"), "unit:0:4:1", False),
        (f"<adapter type='scsi_host'>{PCI.format(7)}</adapter>", "unit:0:4:1", True),
        (f"<adapter type='scsi_host'>{PCI.format(7).replace('0x1', '0x2')}</adapter>", "unit:0:4:1", False),
        pytest.param(FC.format("5001a4a93526d0a1"), "unit:0:0:1", True, id="inactive virtual adapter, same number"),
        pytest.param(FC.format("5001a4a93526d0a1"), "unit:0:0:2", False, id="inactive virtual adapter, other number"),
    ],
)
async def test_a_stopped_guest_is_found_through_a_scsi_pool(host, adapter, volume, found):
    host.write("etc/libvirt/storage/hba.xml", f"<pool type='scsi'><source>{adapter}</source></pool>")
    host.write(f"etc/{DOMAIN}", f"<domain><disk type='volume'><source pool='hba' volume='{volume}'/></disk></domain>")
    assert codes(await host.inspect()) == ["retire-listed"] * found


@pytest.mark.usefixtures("two_adapters")
@pytest.mark.parametrize(
    ("source", "found"),
    [
        ("<source><adapter name='scsi_host5'/><address bus='0' target='4' unit='1'/></source>", True),
        ("<source><adapter name='scsi_host6'/><address bus='0' target='4' unit='1'/></source>", False),
        ("<source protocol='iscsi' name='iqn.a/1'><host name='10.0.0.1'/></source>", True),
        ("<source protocol='iscsi' name='iqn.a'><host name='10.0.0.1'/></source>", False),
    ],
)
async def test_a_stopped_guest_is_found_by_the_number_of_its_lun(host, source, found):
    host.write(f"etc/{DOMAIN}", f"<domain><hostdev type='scsi'>{source}</hostdev></domain>")
    assert codes(await host.inspect()) == ["retire-listed"] * found


@pytest.mark.usefixtures("two_adapters")
@pytest.mark.parametrize(
    ("source", "found"),
    [
        ("file='/var/lib/images/linked disk.img'", True),
        ("dev='/var/lib/images/second-link.img'", True),
        ("pool='images' volume='second-link.img'", True),
        ("pool='mapper' volume='old'", True),
        ("file='/var/lib/images/plain.img'", False),
        ("file='/var/lib/absent/other.img'", False),
        ("dev='/dev/disk/by-path/ip-10.0.9.9:3260-iscsi-iqn.a-lun-1-part1'", True),
        ("dev='/dev/disk/by-path/ip-10.0.9.9:3260-iscsi-iqn.a-lun-2'", False),
    ],
)
async def test_a_stopped_guest_is_found_through_links(host, source, found):
    host.link("dev/mapper/old", "../dm-0")
    host.link("var/lib/images/linked disk.img", "../../../dev/mapper/old")
    host.link("var/lib/images/second-link.img", "linked disk.img")
    host.write("var/lib/images/plain.img", "")
    for pool, directory in (("images", "/var/lib/images"), ("mapper", "/dev/mapper/")):
        host.write(f"etc/libvirt/storage/{pool}.xml", f"<pool type='dir'><target><path>{directory}</path></target></pool>")
    host.write(f"etc/{DOMAIN}", f"<domain><disk><source {source}/></disk></domain>")
    inspection = await host.inspect()
    assert (codes(inspection), len(inspection.disk_users.guests)) == (["retire-listed"] * found, found)


@pytest.mark.parametrize(("misses", "code"), [(2, "retire-listed"), (99, "retire-unknown")])
async def test_a_guests_file_is_read_again_if_it_is_missing_for_a_moment(host, misses, code):
    host.write("usr/bin/pmxcfs", "")
    host.link("etc/pve/local", "nodes/n1")
    host.write("etc/pve/storage.cfg", "")
    host.write(f"etc/{VM}", "scsi1: /dev/mapper/old")
    failures = iter(range(misses))

    async def run(*argv, seconds):
        if argv[0] == "grep" and next(failures, None) is not None:
            return ProgramOutput(2, "", f"grep: /etc/{VM}: No such file or directory\n")
        return await HostProgramRunner().run(*argv, seconds=seconds)

    host.hypervisors = host.hypervisors._replace(programs=SimpleNamespace(run=run))
    assert codes(await host.inspect()) == [code]


@pytest.mark.parametrize("file", [f"etc/{DOMAIN}", "usr/bin/pmxcfs"])
async def test_a_broken_domain_or_an_unmounted_pmxcfs_is_unknown(host, file):
    host.write(file, "<domain")
    host.answers = {"sda": UNMAPPED, "sdb": UNMAPPED}
    inspection = await host.inspect()
    assert (codes(inspection), codes(inspection, Operation.RETIRE_DEAD)) == (["retire-unknown"], [])


async def test_only_the_iscsi_storage_of_the_luns_target_rescans_it(host):
    host.write("etc/pve/storage.cfg", "".join(f"iscsi: san-{n}\n\tportal p\n\ttarget iqn.2004-04.com.example:{n}\n\n" for n in "ab"))
    inspection = await host.inspect()
    assert (inspection.rescanned_by, codes(inspection)) == (("san-a",), [])


@pytest.mark.parametrize(
    ("target", "options", "refused"),
    [("a", "", True), ("a", "\tnodes n1\n", True), ("b", "", False), ("a", "\tnodes n2\n", False), ("a", "\tdisable\n", False)],
)
async def test_managed_multipath_refuses_only_while_proxmox_would_restore_the_map(host, target, options, refused):
    host.hypervisors = host.hypervisors._replace(host_names={"n1"})
    host.write(
        "etc/pve/storage.cfg", f"iscsi: san\n\tportal p\n\ttarget iqn.2004-04.com.example:{target}\n\tmanaged-multipath 1\n{options}"
    )
    assert codes(await host.inspect()) == ["retire-map-restored"] * refused
    host.answers = {"sda": UNMAPPED, "sdb": UNMAPPED}
    inspection = await host.inspect()
    assert (codes(inspection), codes(inspection, Operation.RETIRE_DEAD)) == ([], [])


async def test_the_steps_for_managed_multipath_are_withheld_while_the_lun_is_in_use(host):
    host.hypervisors = host.hypervisors._replace(host_names={"n1"})
    host.write("etc/pve/storage.cfg", "iscsi: san\n\tportal p\n\ttarget iqn.2004-04.com.example:a\n\tmanaged-multipath 1\n")
    host.process(10, "dd", "dm-0")
    assert codes(await host.inspect()) == ["retire-in-use"]


async def test_a_devices_file_without_the_lun_is_reported(host):
    assert not (await host.inspect()).lacks_lvm_entry
    host.write("etc/lvm/devices/system.devices", "VERSION=1.1.2\n")
    assert (await host.inspect()).lacks_lvm_entry


async def test_a_probe_that_hangs_on_an_unmapped_lun_leads_to_dead(host):
    host.features = "1 queue_if_no_path"
    host.process(10, "vgs", "dm-0")
    host.process(11, "multipathd", "sda")
    assert (await host.inspect()).users == ()
    host.answers = {"sda": UNMAPPED, "sdb": UNMAPPED}
    [refusal] = refusals(Task(id="a", operation=Operation.RETIRE, nodes=(), wwid=WWID), await host.inspect())
    assert refusal.message.endswith("is in use: old is open by vgs") and f"`pathmesh lun retire {WWID} --dead`" in refusal.hint


@pytest.mark.parametrize("value", ["yes", "no"])
async def test_silent_paths_are_reported_with_their_protection(host, value):
    host.answers["sdb"], host.defaults = SILENT, f'recheck_wwid "{value}"'
    inspection = await host.inspect()
    assert (inspection.silent_paths, inspection.rechecks_wwid) == (("sdb",), value == "yes")


async def test_a_device_of_another_disk_stays_while_any_program_but_multipathd_has_it_open(host):
    host.mount("dm-1", "/srv")
    for pid, (program, target) in enumerate([("multipathd", "sda"), ("dd", "dm-0"), ("dd", "/srv/file"), ("lvm", "sdb")], 10):
        host.process(pid, program, target)
    sda, sdb = await host.disks()
    answers = [(sda, PathVerdict.OTHER_DISK), (sdb, PathVerdict.OTHER_DISK)]
    assert await deletable_devices(SimpleNamespace(root=host.root), WWID, answers) == ([sda], {"sdb": "sdb is open by lvm"})


def test_the_users_are_released_from_the_top_unless_they_have_other_disks(host):
    host.add_volume()
    host.add("dm-3", "secret", "CRYPT-1", on=("dm-2",))
    host.mount("dm-3", "/srv")
    host.process(10, "kvm", "dm-0", "/qemu.slice/104.scope")
    assert release_commands(WWID, host.root) == [
        "fuser --kill --mount /dev/mapper/secret",
        "umount --all-targets /dev/mapper/secret",
        "dmsetup remove --retry /dev/mapper/secret",
        "dmsetup remove --retry /dev/mapper/my--vg-data",
        "qm stop 104",
    ]
    host.link("sys/block/dm-2/slaves/vda", "../../vda")
    assert release_commands(WWID, host.root) == ["qm stop 104"]
