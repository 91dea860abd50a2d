"""Each reason against a layer is reported in its own words, also where another reason or another check would cover the same host."""

import socket
import time
from pathlib import Path

import pytest

from agent.features.audit.facts import layers as layer_readers
from apply.volumes.boot.last_boot import LastBoot
from store.errors import UnavailableError
from tests.agent.features.audit.boot_host import UNITS, WANTS, WWID
from tests.agent.features.audit.layers.layer_host import FSTAB_LINE, GENERATOR_DIRECTORY
from tests.agent.features.audit.mount_host import DEAD

pytestmark = pytest.mark.anyio

NULL = Path("/dev/null")
KILLED = "#!/bin/sh\nkill -9 $$"
OWN_GENERATORS = "etc/systemd/system-generators"
MOUNT_UNIT = "etc/systemd/system/srv-data.mount"
BY_PATH = "dev/disk/by-path/ip-10.0.1.10-lun-0"
KUBELET = "/var/lib/kubelet/plugins/kubernetes.io/csi/x"
ARRAY = "ARRAY /dev/md0 UUID=1:2:3:4"


def source(name, options="_netdev"):
    return {"etc/fstab": f"{name} /srv/data ext4 {options}"}


def assert_reason(reasons, expected):
    assert expected in reasons if expected else not reasons, reasons


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        (source("/dev/mapper/data", "noauto"), "mount! the boot does not start its entry"),
        ({MOUNT_UNIT: NULL}, "mount! srv-data.mount is masked"),
        ({"etc/fstab": "", MOUNT_UNIT: "[Mount]"}, "mount! srv-data.mount is not enabled"),
        (source("data"), "mount! its source 'data' is not the device"),
        (source("/srv/other"), "mount! its source '/srv/other' is not the device"),
        (source("other", "bind"), "mount! its source 'other' is not the device"),
        (source("/elsewhere", "bind"), "mount? its source /elsewhere is not known"),
        (source("UUID=u2"), "device-name! it does not exist"),
        (source("/dev/sdz1"), "device-name! it leads to another device"),
        (source("/dev/block/253:0") | {"dev/block/253:0": Path("dev/dm-0")}, "device-name! the kernel assigns it again"),
        (source(f"/{BY_PATH}") | {BY_PATH: Path("dev/sda")}, "device-name! it is one path"),
        ({"etc/udev/rules.d/55-dm.rules": Path("absent")}, "software! /etc/udev/rules.d/55-dm.rules is empty or masked"),
        ({"usr/sbin/multipath": "not executable"}, "software! the program multipath is not installed, or not executable"),
        (
            {f"{UNITS}/sysinit.target": "[Unit]\nRequires=gone.service", f"{UNITS}/multipathd.service": "[Unit]\nRequires=a.service"},
            "a.service",
        ),
        (
            {"etc/systemd/system/iscsid.service.d/a.conf": "[Service]\nUser=a"},
            "service? /etc/systemd/system/iscsid.service.d/a.conf was edited",
        ),
    ],
)
async def test_a_change_below_a_mount(host, files, expected):
    host.change(files)
    assert_reason(await host.reasons(), expected)


async def test_an_edited_program_and_a_missing_file_of_a_package(host):
    host.change({"usr/sbin/iscsiadm": "edited"})
    (host.root / "usr/sbin/iscsiadm").chmod(0o755)
    assert_reason(await host.reasons(), "software? /usr/sbin/iscsiadm was edited")
    host.install({f"{UNITS}/iscsid.service": "[Service]\nExecStartPre=/usr/lib/startup-checks.sh", "usr/lib/startup-checks.sh": "program"})
    assert_reason(await host.reasons(), "software! its file /etc/iscsi/iscsid.conf does not exist")


async def test_a_host_without_systemd_and_udev_has_no_evidence_for_mounts_and_links(host):
    (host.root / "run/systemd").rename(host.root / "run/other-init")
    host.change(source("/dev/db") | {"dev/db": Path("dev/dm-0")})
    assert_reason(await host.reasons(), "device-name? it is unknown what creates this link")
    host.change({f"{GENERATOR_DIRECTORY}/systemd-fstab-generator": None})
    assert_reason(await host.reasons(), "mount? the host does not boot with systemd")


async def test_swap_is_not_checked_without_the_generators_answer(host):
    host.use("", "")
    host.change({"proc/swaps": "Filename Type\n/dev/dm-0 partition 1 0 -2"})
    host.install({f"{OWN_GENERATORS}/systemd-fstab-generator": KILLED})
    assert_reason(await host.reasons(), "swap? the answer of systemd-fstab-generator is incomplete")


@pytest.mark.parametrize(
    ("line", "files", "expected"),
    [
        (
            "/dev/mapper/data /etc/key",
            {"etc/systemd/system/systemd-cryptsetup@.service.d/a.conf": "[Unit]\nRequires=a.service"},
            "a.service",
        ),
        ("/dev/mapper/data /etc/key", {f"{OWN_GENERATORS}/systemd-cryptsetup-generator": KILLED}, "luks? the answer of"),
        ("/dev/mapper/data /etc/key", {f"{GENERATOR_DIRECTORY}/systemd-cryptsetup-generator": None}, "luks! the boot ignores"),
        ("/dev/mapper/data /run/key", {"run/key": "a key"}, "luks? its file /run/key does not survive"),
        ("/dev/mapper/data etc/key", {}, "luks? its file etc/key does not survive"),
        ("/srv/image /etc/key", {}, "luks? its line in /etc/crypttab has the source /srv/image"),
    ],
)
async def test_an_encrypted_volume(host, line, files, expected):
    host.device(1, "vault", "CRYPT-LUKS2-1-vault", "dm-0")
    host.use("dm-1", FSTAB_LINE.replace("mapper/data", "mapper/vault"))
    host.install({"etc/key": "a key", "etc/crypttab": f"vault {line} luks,_netdev"})
    change = host.change if None in files.values() else host.install
    change(files)
    assert_reason(await host.reasons(), expected)


@pytest.mark.parametrize(
    ("conf", "expected"),
    [
        (f"{ARRAY}\nARRAY /dev/md0 UUID=5:6:7:8", "md? mdadm.conf lists a name or an array twice"),
        (f"{ARRAY}\nARRAY /dev/md1 UUID=1:2:3:4", "md? mdadm.conf lists a name or an array twice"),
        ("HOMEHOST other", "device-name? mdadm.conf does not give the array this name"),
        (f"{ARRAY} super-minor=7", "device-name? mdadm.conf does not give the array this name"),
    ],
)
async def test_an_md_array(host, conf, expected):
    host.change({"sys/block/md0/dev": "9:0", "sys/block/md0/slaves/dm-0": "", "sys/block/dm-0/holders/md0": "", "dev/md0": ""})
    host.udev("9:0", "E:MD_UUID=1:2:3:4", f"E:MD_NAME={socket.gethostname()}:0")
    host.use("md0", FSTAB_LINE.replace("mapper/data", "md0"))
    host.change({"etc/mdadm/mdadm.conf": conf})
    assert_reason(await host.reasons(), expected)


@pytest.mark.parametrize(
    ("code", "expected"), [("program-missing", "volume-group! LVM is not installed"), ("program-timeout", "volume-group? it hangs")]
)
async def test_a_group_without_lvms_answer(host, monkeypatch, code, expected):
    async def read_lvm(root, programs):
        raise UnavailableError("it hangs", code=code)

    monkeypatch.setattr(layer_readers, "_read_lvm", read_lvm)
    host.add_group()
    host.use("dm-2", FSTAB_LINE.replace("mapper/data", "vg/lv"))
    assert_reason(await host.reasons(), expected)


async def test_a_volume(host):
    host.add_group(lv_autoactivation="")
    host.use("dm-2", "", KUBELET)
    assert_reason(await host.reasons(), "logical-volume? LVM would not activate it")
    host.volumes[0]["lv_autoactivation"] = "enabled"
    host.device(3, "vg-pool-tpool", f"LVM-{'a' * 64}-tpool", "dm-1")
    host.change({"usr/sbin/thin_check": None})
    assert_reason(await host.reasons(), "logical-volume? some versions of LVM activate no thin pool")
    host.volumes = []
    assert_reason(await host.reasons(), "logical-volume? LVM does not list the volume")
    host.cells["n1"] = [DEAD]
    assert_reason(await host.reasons(), "volume-group? a LUN of the group is not known to have a working path")


async def test_udev_creates_no_partition_on_a_volume(host):
    host.add_group()
    host.device(3, "vg-lv1", f"part1-LVM-{'a' * 64}", "dm-2")
    host.use("dm-3", FSTAB_LINE.replace("mapper/data", "mapper/vg-lv1"))
    assert_reason(await host.reasons(), "partition? udev creates partitions only on multipath maps")


async def test_a_map_that_multipathd_lacks_and_a_path_without_an_attachment(host):
    host.device(1, "stale", f"mpath-{WWID[:-1]}c", "sdd")
    reasons = await host.reasons()
    assert_reason(reasons, "map? multipathd does not list the map")
    assert_reason(reasons, "adapter? the kernel does not show how a path is attached")


async def test_a_session_whose_records_are_unknown_returns_only_on_a_platform(host, monkeypatch):
    monkeypatch.setattr("apply.volumes.boot.logins.LoginScan.logins", lambda self: [])
    assert_reason(await host.reasons(), "iscsi-session? the session has just appeared")
    host.change({"var/lib/kubelet/x": ""})
    assert_reason(await host.reasons(), "")


@pytest.mark.parametrize(
    ("line", "recv_tmo", "expected"),
    [("node.session.auth.chap_algs = MD4", "5", "lacks the CHAP credentials"), ("node.conn[0].timeo.noop_out_interval = 0", "0", "")],
)
async def test_a_record(host, line, recv_tmo, expected):
    """`slow-failover` reports a session that has no pings either."""
    host.write("sys/class/iscsi_session/session1", username="host1", recovery_tmo="5")
    host.write("sys/class/iscsi_connection/connection1:0", recv_tmo=recv_tmo, ping_tmo="5")
    host.record(1, "automatic", "node.session.auth.username = host1", line)
    assert_reason(await host.reasons(), expected)


@pytest.mark.parametrize(
    ("driver", "appeared", "files", "expected"),
    [
        ("bnx2fc", 10, {}, ""),
        ("bnx2fc", 90, {}, "adapter? a program must set this adapter up"),
        ("bnx2fc", 10, {f"{WANTS}/fcoe.service": None}, "adapter? a program must set this adapter up"),
        ("lpfc", 90, {"etc/modprobe.d/a.conf": "blacklist lpfc"}, "adapter? /etc/modprobe.d/a.conf keeps the kernel module lpfc"),
    ],
)
async def test_an_adapter(host, monkeypatch, driver, appeared, files, expected):
    async def read_last_boot(root, tools):
        return LastBoot(root, time.time() + 60, 30, has_systemd=True)  # later than all files

    monkeypatch.setattr(layer_readers, "read_last_boot", read_last_boot)
    device = "sys/devices/pci0000:00/0000:01:00.0/host7/rport-7:0-1/7:0:0:1"
    host.change({f"{device}/x": "", "sys/block/sdd/device": Path(device), "sys/block/sdd/dev": "8:48"})
    host.change({"sys/block/dm-0/slaves/sdd": "", "sys/class/scsi_host/host7/proc_name": driver})
    host.udev("8:48", f"I:{appeared}000000")
    host.enable("fcoe.service")
    host.change(files)
    assert_reason(await host.reasons(), expected)


@pytest.mark.parametrize(
    ("stored", "running", "expected"),
    [
        ("overrides {\nuid_attribute ID_WWN\n}", "", "map! the files on disk have another uid_attribute"),
        ("overrides {\nuid_attribute ID_WWN\n}", "overrides {\nuid_attribute ID_WWN\n}", ""),
        ("", "defaults {\nuid_attribute ID_WWN\n}", "map! the files on disk have another uid_attribute"),
        ("defaults {\nuid_attribute ID_SERIAL\n}", "", ""),
        ("devices {\ndevice {\nvendor OTHER\nproduct disk\nuid_attribute ID_WWN\n}\n}", "", ""),
        ("defaults {\nuid_attrs sd:ID_WWN\n}", "", "map! the files on disk have another uid_attrs"),
        ("blacklist {\nprotocol scsi:iscsi\n}", "", "map? multipathd has not read the rule"),
        ("blacklist {\nprotocol scsi:ata\n}", "blacklist {\nprotocol scsi:ata\n}", ""),
    ],
)
async def test_a_setting_that_multipathd_has_not_read(host, stored, running, expected):
    host.change({"etc/multipath/conf.d/z.conf": stored})
    host.loaded += running
    assert_reason(await host.reasons(), expected)


@pytest.mark.parametrize(("name", "expected"), [("n1", ""), ("renamed", "logical-volume? LVM does not activate it at boot")])
async def test_a_system_id_follows_the_stored_name_of_the_host(host, name, expected):
    host.add_group()
    host.groups[0]["vg_systemid"], host.lvm_conf["global/system_id_source"] = "n1", '"uname"'
    host.use("dm-2", FSTAB_LINE.replace("mapper/data", "vg/lv"))
    host.change({"etc/hostname": name})
    assert_reason(await host.reasons(), expected)


@pytest.mark.parametrize(
    ("hosts", "boot_in", "appeared", "expected"),
    [
        ("10.0.1.10 other SAN-a", -60, 10, ""),
        ("10.0.1.99 san-a", -60, 10, "address? /etc/hosts does not give"),
        ("# 10.0.1.10 san-a", -60, 10, "address? /etc/hosts does not give"),
        ("", 60, 10, ""),
        ("", 60, 90, "address? /etc/hosts does not give"),
    ],
)
async def test_the_name_of_a_portal_must_resolve(host, monkeypatch, hosts, boot_in, appeared, expected):
    async def read_last_boot(root, tools):
        return LastBoot(root, time.time() + boot_in, 30, has_systemd=True)

    monkeypatch.setattr(layer_readers, "read_last_boot", read_last_boot)
    host.write("sys/class/iscsi_connection/connection1:0", persistent_address="san-a")
    host.udev("8:0", f"I:{appeared}000000")
    host.change({"etc/hosts": hosts})
    assert_reason(await host.reasons(), expected)


async def test_the_name_of_a_portal_is_not_checked_without_a_connection(host):
    host.write("sys/class/iscsi_connection/connection1:0", persistent_address="san-a", address="")
    host.change({"etc/hosts": "10.0.1.10 san-a"})
    assert_reason(await host.reasons(), "address? /etc/hosts does not give")


@pytest.mark.parametrize("script", ["exit 1", "echo nonsense"])
async def test_a_broken_generator_is_no_missing_line(host, script):
    host.install({f"{OWN_GENERATORS}/systemd-fstab-generator": f"#!/bin/sh\n{script}"})
    assert_reason(await host.reasons(), "mount? systemd-fstab-generator fails even on a correct line")


async def test_a_line_that_the_generator_rejects_is_still_a_fault(host):
    host.change({"etc/fstab": "/dev/sdz1 /other ext4 defaults\n" * 2})
    assert_reason(await host.reasons(), "mount! neither /etc/fstab nor a unit has an entry")
