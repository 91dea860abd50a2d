"""Each kind of layer returns on a sound host, and speaks after one change that a boot would not survive."""

import os
import socket
import time
from pathlib import Path

import pytest

from agent.features.audit.layers import cluster_manager
from apply.host.kernel.files import read_or_empty
from store.codes.precautions import RELEASE
from tests.agent.features.audit.boot_host import ALIAS_FILE, SECRET, UNITS, WANTS, WWID, pool
from tests.agent.features.audit.layers.layer_host import FSTAB_LINE, GENERATOR_DIRECTORY, LOGIN_UNIT, RULES

pytestmark = pytest.mark.anyio

NULL = Path("/dev/null")
MOUNT_UNIT = "etc/systemd/system/srv-data.mount"
UNIT_TEXT = "[Mount]\nWhat=/dev/mapper/data\nWhere=/srv/data\nOptions=_netdev"
AS_UNIT = {"etc/fstab": "", MOUNT_UNIT: UNIT_TEXT, f"{WANTS}/srv-data.mount": Path(MOUNT_UNIT)}
CHAP = ("node.session.auth.authmethod = CHAP", "node.session.auth.username = host1")
MD_UUID = "11111111:22222222:33333333:44444444"


def fstab(old, new):
    return {"etc/fstab": FSTAB_LINE.replace(old, new)}


def warnings_of(report):
    return [(check["code"], warning) for check in report["checks"] for warning in check["warnings"]]


async def test_a_sound_mount_shows_its_layers_from_top_to_bottom(host):
    [stack] = (await host.report())["layers"]
    assert (stack["kind"], stack["names"], stack["luns"], stack["result"]) == ("mount", ["/srv/data"], [WWID], "returns")
    rows = [(layer["kind"], layer["count"]) for layer in stack["layers"]]
    assert rows[:5] == [("mount", 1), ("device-name", 1), ("map", 1), ("iscsi-session", 2), ("interface", 1)]
    assert {"multipathd.service", "open-iscsi.service", "udev"} <= {name for layer in stack["layers"] for name in layer["names"]}
    assert await host.faults() == ""


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({"etc/fstab": ""}, "mount!"),
        (fstab("/srv/data", "/srv/datb"), "mount!"),
        (fstab("_netdev", "_netdev,noauto"), "mount!"),
        (fstab("_netdev", "_netdev,noauto,x-systemd.automount"), ""),
        (fstab("_netdev", "defaults"), "mount!"),
        (fstab("_netdev", "_netdev,x-systemd.requires=absent.service"), "mount!"),
        (fstab("_netdev", "_netdev,x-systemd.wanted-by=absent.target"), "service!"),
        (fstab("ext4", "ext5"), "mount!"),
        (fstab("ext4", "ext3"), "mount!"),
        (fstab("ext4", "auto"), ""),
        (fstab("/dev/mapper/data", "UUID=u1"), ""),
        (fstab("/dev/mapper/data", "UUID=u2"), "device-name!"),
        (fstab("/dev/mapper/data", "UUIDx=u1"), "mount!"),
        (fstab("/dev/mapper/data", "/dev/dm-0"), "device-name!"),
        ({**fstab("/dev/mapper/data", "/dev/by-hand"), "dev/by-hand": Path("dev/dm-0")}, "device-name!"),
        ({MOUNT_UNIT: NULL}, "mount!"),
        ({"etc/systemd/system-generators/systemd-fstab-generator": NULL}, "mount!"),
        (AS_UNIT, ""),
        ({**AS_UNIT, f"{WANTS}/srv-data.mount": None}, "mount!"),
        ({**AS_UNIT, MOUNT_UNIT: UNIT_TEXT.replace("[Mount]", "")}, "mount!"),
        ({**AS_UNIT, MOUNT_UNIT: UNIT_TEXT.replace("/srv/data", "/srv/other")}, "mount!"),
        ({**AS_UNIT, MOUNT_UNIT: f"[Unit]\nConditionHost=other\n{UNIT_TEXT}"}, "mount?"),
        ({f"{WANTS}/remote-fs.target": None}, "service!"),
        ({f"{WANTS}/multipathd.service": None}, "service!"),
        ({f"{UNITS}/multipathd.service": None}, "service!"),
        ({f"{WANTS}/multipathd.service": None, "etc/systemd/system/rescue.target.wants/multipathd.service": ""}, "service!"),
        ({"usr/sbin/multipathd": None}, "service!"),
        ({"etc/systemd/system/sysinit.target": NULL}, "service!"),
        ({"etc/systemd/system/systemd-udev-trigger.service": NULL}, "service!"),
        ({"etc/systemd/system/multipathd.service.d/a.conf": "[Service]\nExecStart=\nExecStart=/usr/sbin/lvm"}, "service?"),
        ({"etc/systemd/system/multipathd.service.d/a.conf": "[Service]\nTimeoutStartSec=300"}, ""),
        ({"etc/systemd/system/multipathd.service.d/a.conf": "[Service]\nTimeoutStartSec=5"}, "service?"),
        ({f"{UNITS}/open-iscsi.service": f"{LOGIN_UNIT}\n# edited"}, "service?"),
        ({"etc/systemd/system/open-iscsi.service.d/a.conf": "[Unit]\nAfter=remote-fs.target"}, "mount? service?"),
        (fstab("_netdev", "_netdev,x-systemd.before=open-iscsi.service"), "mount? service?"),
        (fstab("_netdev", "_netdev,x-systemd.after=open-iscsi.service"), ""),
        ({**AS_UNIT, MOUNT_UNIT: f"[Unit]\nRequires=absent.service\nRequires=\n{UNIT_TEXT}"}, "mount!"),
        ({f"{RULES}/60-multipath.rules": None}, "software!"),
        ({"etc/udev/rules.d/55-dm.rules": NULL}, "software!"),
        ({f"{RULES}/55-dm.rules": "# edited"}, "software?"),
        ({"etc/modprobe.d/a.conf": "blacklist iscsi-tcp"}, "software?"),
        ({"etc/multipath/wwids": ""}, "map!"),
    ],
)
async def test_one_change_below_a_mount(host, files, expected):
    host.change(files)
    assert await host.faults() == expected


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        (fstab("/dev/mapper/data", "UUID=u2"), "mount-source-wrong"),
        (fstab("/dev/mapper/data", "/dev/sda"), "mount-source-wrong"),
        (fstab("/dev/mapper/data", "/dev/disk/by-path/ip-a") | {"dev/disk/by-path/ip-a": Path("dev/sda")}, "mount-source-wrong"),
        (fstab("_netdev", "defaults"), "mount-without-netdev"),
        ({"etc/multipath/wwids": ""}, "map-not-persistent"),
        ({"etc/multipath.conf": f"blacklist {{\nwwid {WWID}\n}}"}, "map-not-persistent"),
        ({ALIAS_FILE: None}, "map-not-persistent"),
        ({"etc/iscsi/initiatorname.iscsi": "InitiatorName=iqn.2001-05.com.example:other"}, "initiator-name-changed"),
        ({f"{WANTS}/remote-fs.target": None}, "service-not-enabled"),
        ({"etc/systemd/system/iscsid.service": NULL}, "service-not-enabled"),
        ({f"{WANTS}/open-iscsi.service": None}, "session-not-persistent"),
    ],
)
async def test_a_known_mistake_keeps_its_one_warning(host, files, expected):
    """The tests in guests paste the cure of each warning, and expect no other code."""
    host.change(files)
    assert [code for code, _ in warnings_of(await host.report())] == [expected]


@pytest.mark.parametrize(("is_found", "expected"), [(True, "volume-not-activated"), (False, "vg-hidden")])
async def test_a_known_mistake_of_lvm_keeps_its_one_warning(host, is_found, expected):
    host.add_group(lv_skip_activation="skip activation")
    host.use("dm-2", FSTAB_LINE.replace("mapper/data", "vg/lv"))
    host.groups = host.groups if is_found else []
    [(code, warning)] = warnings_of(await host.report())
    assert code == expected and "`lv" in warning["cure"]


@pytest.mark.parametrize(("reloaded", "started", "expected"), [(5, 6, ""), (6, 5, "service?"), (-5, 5, "service?"), (5, -5, "service?")])
async def test_an_edited_unit_is_proven_by_a_later_reload_and_start(host, reloaded, started, expected):
    marks = {"run/systemd/generator": reloaded, "run/systemd/units/invocation:iscsid.service": started}
    host.change({"etc/systemd/system/iscsid.service": "[Service]\nExecStart=/usr/sbin/iscsiadm", **dict.fromkeys(marks, "")})
    for name, seconds in marks.items():
        os.utime(host.root / name, (0, (host.root / name).stat().st_mtime + seconds))
    assert await host.faults() == expected


async def test_a_map_that_nothing_uses_must_return_too(host):
    host.use("", "")
    assert await host.faults() == ""
    host.change({"etc/multipath/wwids": ""})
    [(code, warning)] = warnings_of(await host.report())
    assert (code, warning["luns"]) == ("layer-not-persistent", [WWID])
    host.change({"var/lib/kubelet/x": ""})
    assert await host.faults() == ""


@pytest.mark.parametrize(
    "place", ["/var/lib/kubelet/plugins/kubernetes.io/csi/x", "/var/lib/docker/volumes/x", "/var/lib/containers/storage/volumes/x/_data"]
)
async def test_a_program_is_the_source_of_its_mount_but_not_of_the_map(host, place):
    host.use("dm-0", "", place)
    assert await host.faults() == ""
    host.change({"etc/multipath/wwids": ""})
    assert await host.faults() == "map!"


@pytest.mark.parametrize(
    ("place", "expected"),
    [
        ("/var/lib/docker", "mount!"),
        ("/var/lib/docker/volumes", "mount!"),
        ("/var/lib/containers/storage", "mount!"),
        ("/srv/docker", "mount!"),
        ("/srv/csi/data", "mount?"),
        ("/run/media/root/data", "mount?"),
        ("/run/containerd/volume", ""),
        ("/opt/nomad/client/csi/node/volume", ""),
        ("/var/lib/lxc/101/rootfs", ""),
        ("/mnt/vzsnap0", ""),
    ],
)
async def test_a_place_shows_the_source_of_a_mount_only_if_a_runtime_owns_it(host, place, expected):
    host.use("dm-0", "", place)
    assert await host.faults() == expected


async def test_a_pool_of_libvirt_mounts_and_logs_in_only_if_libvirt_can_start(host):
    host.change({"etc/libvirt/storage/autostart/p.xml": "<pool type='fs'><target><path>/srv/data</path></target></pool>", "etc/fstab": ""})
    assert await host.faults() == "service!"
    host.use("", "")
    host.change({"sys/class/iscsi_session/session2/targetname": "iqn.2001-05.com.example:b", **pool()})
    for number in (1, 2):
        host.record(number, "manual")
    assert "service!" in await host.faults()
    host.install({f"{UNITS}/libvirtd.service": "[Unit]"})
    host.enable("libvirtd.socket")
    assert "service!" not in await host.faults()


async def test_the_login_service_must_have_the_command_that_logs_in(host):
    host.install({f"{UNITS}/open-iscsi.service": LOGIN_UNIT.replace("=automatic", "=manual")})
    assert await host.faults() == "service?"


@pytest.mark.parametrize(("other_uuid", "expected"), [("u2", "device-name!"), ("u1", "")])
async def test_a_label_must_belong_to_one_file_system(host, other_uuid, expected):
    host.device(1, "second", "OTHER-1", "sdz")
    for number, uuid in enumerate(("u1", other_uuid)):
        host.udev(f"253:{number}", "S:disk/by-label/data", f"E:ID_FS_UUID={uuid}")
    host.change({**fstab("/dev/mapper/data", "LABEL=data"), "dev/disk/by-label/data": Path("dev/dm-0")})
    assert await host.faults() == expected


async def test_a_mount_without_an_entry_is_never_simply_added(host, monkeypatch):
    host.change({"etc/fstab": ""})
    [(_, warning)] = warnings_of(await host.report())
    assert "moves between nodes" in warning["cure"] and not warning["broken"] and "`" not in warning["cure"]
    monkeypatch.setattr(cluster_manager.DaemonProcess, "is_running", lambda self: True)
    assert await host.faults() == "mount?"
    host.change({"var/lib/pacemaker/cib/cib.xml": '<nvpair id="a" name="directory" value="/srv/data/"/>'})
    host.enable("pacemaker.service")
    assert await host.faults() == ""


async def test_a_bind_mount_needs_an_entry_unless_a_sandbox_has_made_it(host):
    table = read_or_empty(host.root / "proc/self/mountinfo")
    host.change({"proc/self/mountinfo": f"{table}\n2 1 0:0 /a /srv/data/a rw - ext4 /dev/dm-0 rw"})
    assert await host.faults() == ""
    host.change({"proc/self/mountinfo": f"{table}\n2 1 0:0 /a /srv/a rw - ext4 /dev/dm-0 rw"})
    for line, expected in (
        ("", "mount!"),
        ("/srv/data/a /srv/a none bind,_netdev", ""),
        ("/srv/data/b /srv/a none bind,_netdev", "mount?"),
    ):
        host.change({"etc/fstab": f"{FSTAB_LINE}\n{line}"})
        assert await host.faults() == expected


async def test_swap_needs_a_unit_that_the_boot_starts(host):
    host.use("", "")
    host.change({"proc/swaps": "Filename Type\n/dev/dm-0 partition 1 0 -2"})
    assert await host.faults() == "swap!"
    host.enable("dev-mapper-data.swap", "[Swap]\nWhat=/dev/mapper/data")
    assert await host.faults() == ""
    host.enable("dev-mapper-data.swap", "[Swap]\nWhat=/dev/dm-0")
    assert await host.faults() == "device-name!"


async def test_a_link_of_the_admins_rule_needs_that_rule_unchanged(host):
    host.change({**fstab("/dev/mapper/data", "/dev/db"), "dev/db": Path("dev/dm-0"), "etc/udev/rules.d/99-db.rules": "a rule"})
    host.udev("253:0", "S:db")
    record = host.root / "run/udev/data/b253:0"
    for seconds, expected in ((10, ""), (-20, "device-name?")):
        os.utime(record, (0, record.stat().st_mtime + seconds))
        assert await host.faults() == expected
    [step] = [layer["cure"] for stack in (await host.report())["layers"] for layer in stack["layers"] if layer["result"] != "returns"]
    assert step.index(RELEASE) < step.index("udevadm trigger")


@pytest.mark.parametrize(
    ("name", "files", "expected"),
    [
        ("data-part1", {}, ""),
        ("data1", {}, "device-name!"),
        ("data-part1", {"usr/sbin/kpartx": None}, "software!"),
        ("data-part1", {"etc/multipath.conf": "defaults {\nskip_kpartx yes\n}"}, "map! partition!"),
    ],
)
async def test_a_partition(host, name, files, expected):
    host.device(1, name, f"part1-mpath-{WWID}", "dm-0")
    host.use("dm-1", FSTAB_LINE.replace("mapper/data", f"mapper/{name}"))
    host.change(files)
    assert await host.faults() == expected


async def test_the_name_of_a_partition_is_the_one_that_udevs_rule_gives(host):
    host.install({f"{RULES}/60-kpartx.rules": 'RUN+="/sbin/kpartx -un /dev/$name"'})
    host.device(1, "data1", f"part1-mpath-{WWID}", "dm-0")
    host.use("dm-1", FSTAB_LINE.replace("mapper/data", "mapper/data1"))
    assert await host.faults() == ""


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({}, ""),
        ({"etc/crypttab": ""}, "luks!"),
        ({"etc/key": None}, "luks!"),
        ({"etc/key": "another key"}, "luks?"),
        ({f"{GENERATOR_DIRECTORY}/systemd-cryptsetup-generator": None}, "luks!"),
        ({"etc/systemd/system/systemd-cryptsetup@vault.service": NULL}, "luks!"),
        ({"etc/crypttab": "vault /dev/mapper/data none luks,_netdev"}, "luks?"),
        ({"etc/crypttab": "vault /dev/mapper/data /key:/dev/sdz1 luks,_netdev"}, "luks?"),
        ({"etc/crypttab": "vault /dev/mapper/data /etc/key plain,_netdev"}, "luks!"),
        ({"etc/crypttab": "vault /dev/mapper/data /etc/key luks,_netdev,keyscript=/bin/cat"}, "luks?"),
        ({"etc/crypttab": "vault /dev/mapper/data /etc/key luks"}, "luks!"),
        ({"etc/crypttab": "vault UUID=u2 /etc/key luks,_netdev"}, "device-name!"),
        ({"etc/fstab": "UUID=in /srv/data ext4 _netdev"}, "luks!"),
        ({"etc/fstab": "UUID=in /srv/data ext4 _netdev", f"{WANTS}/remote-cryptsetup.target": Path(UNITS, "remote-cryptsetup.target")}, ""),
    ],
)
async def test_an_encrypted_volume(host, files, expected):
    host.device(1, "vault", "CRYPT-LUKS2-1-vault", "dm-0")
    host.install({"etc/key": "a key", f"{UNITS}/remote-cryptsetup.target": "[Unit]"})
    opened = 1 if files.get("etc/key") else time.clock_gettime(time.CLOCK_BOOTTIME)
    host.udev("253:1", f"I:{int(opened * 1e6)}", "S:disk/by-uuid/in", "E:ID_FS_TYPE=ext4")
    host.change({"etc/crypttab": "vault /dev/mapper/data /etc/key luks,_netdev", "dev/disk/by-uuid/in": Path("dev/dm-1")})
    host.use("dm-1", FSTAB_LINE.replace("mapper/data", "mapper/vault"))
    host.change(files)
    if files.get("etc/key"):
        os.utime(host.root / "etc/key", (0, 0))  # as `cp -p` leaves it
    assert await host.faults() == expected


@pytest.mark.parametrize(
    ("conf", "owner", "missing", "expected"),
    [
        (f"ARRAY /dev/md/0 metadata=1.2\n  UUID={MD_UUID}", "other", "", ""),
        ("", socket.gethostname(), "", ""),
        ("", "other", "", "device-name?"),
        (f"ARRAY /dev/md0 UUID={MD_UUID[:-1]}5", socket.gethostname(), "", "device-name?"),
        (f"ARRAY /dev/md1 UUID={MD_UUID}", "other", "", "device-name!"),
        (f"ARRAY <ignore> UUID={MD_UUID}", "other", "", "device-name! md!"),
        ("AUTO -all", socket.gethostname(), "", "md?"),
        ("DEVICE /dev/sd*", socket.gethostname(), "", "md?"),
        ("", socket.gethostname(), "usr/sbin/mdadm", "md!"),
        ("", socket.gethostname(), f"{RULES}/64-md-raid-assembly.rules", "software!"),
    ],
)
async def test_an_md_array(host, conf, owner, missing, expected):
    host.change({"sys/block/md0/dev": "9:0", "sys/block/md0/slaves/dm-0": "", "sys/block/dm-0/holders/md0": "", "dev/md0": ""})
    host.udev("9:0", f"E:MD_UUID={MD_UUID}", f"E:MD_NAME={owner}:0", "E:MD_METADATA=1.2")
    host.use("md0", FSTAB_LINE.replace("mapper/data", "md0"))
    host.change({"etc/mdadm/mdadm.conf": conf, missing or "nothing": None})
    assert await host.faults() == expected


@pytest.mark.parametrize(("pattern", "expected"), [("/dev/dm-*", ""), ("/dev/mapper/mpath*", "md?")])
async def test_the_last_boot_is_no_evidence_for_an_md_member_that_has_been_renamed(host, monkeypatch, pattern, expected):
    monkeypatch.setattr("agent.features.audit.layers.next_boot.NextBoot.came_up", lambda *_: True)
    host.change({"sys/block/md0/dev": "9:0", "sys/block/md0/slaves/dm-0": "", "sys/block/dm-0/holders/md0": "", "dev/md0": ""})
    host.use("md0", FSTAB_LINE.replace("mapper/data", "md0"))
    host.change({"etc/mdadm/mdadm.conf": f"DEVICE {pattern}"})
    assert await host.faults() == expected


async def test_a_device_of_an_unknown_kind_is_not_checked(host):
    host.device(1, "cache", "OTHER-1", "dm-0")
    host.use("dm-1", FSTAB_LINE.replace("mapper/data", "mapper/cache"))
    assert await host.faults() == "unknown?"


async def test_a_zfs_pool_needs_a_service_that_imports_it(host):
    host.udev("253:0", "E:ID_FS_TYPE=zfs_member", "E:ID_FS_LABEL=tank", "E:ID_FS_UUID=7")
    host.change({"proc/spl/kstat/zfs/tank/guid": "7", "proc/spl/kstat/zfs/tank/state": "ONLINE", "etc/fstab": ""})
    host.change({"proc/self/mountinfo": "1 1 0:9 / /tank rw - zfs tank rw"})
    host.enable("zfs-mount.service")
    assert await host.faults() == "zfs-pool?"
    for unit, order, cache, expected in (
        ("zfs-import-cache.service", "remote-fs.target", "\0\0\0\4tank", ""),
        ("zfs-import-cache.service", "remote-fs.target", "\0\0\0\5tank2", "zfs-pool?"),
        ("zfs-import-cache.service", "multipathd.service", "\0\0\0\4tank", "zfs-pool?"),
        ("zfs-import-scan.service", "remote-fs.target", "\0\0\0\5tank2", "zfs-pool?"),
        ("zfs-import-scan.service", "remote-fs.target", None, ""),
    ):
        host.enable(unit, f"[Unit]\nAfter={order}")
        host.change({"etc/zfs/zpool.cache": cache})
        assert await host.faults() == expected


async def test_a_mounted_volume_needs_lvms_rules(host):
    host.add_group()
    host.use("dm-2", FSTAB_LINE.replace("mapper/data", "vg/lv"))
    assert await host.faults() == ""
    host.change({f"{RULES}/69-lvm.rules": None})
    assert await host.faults() == "software!"


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({"vg_systemid": "n1"}, ""),
        ({"vg_systemid": "n2"}, "logical-volume?"),
        ({"vg_lock_type": "sanlock"}, "logical-volume?"),
        ({"vg_exported": "exported"}, "volume-group!"),
        ({"vg_missing_pv_count": "1"}, "volume-group!"),
    ],
)
async def test_a_group_must_be_complete_and_belong_to_the_host(host, fields, expected):
    host.add_group()
    host.groups[0] |= fields
    host.use("dm-2", FSTAB_LINE.replace("mapper/data", "vg/lv"))
    assert await host.faults() == expected


@pytest.mark.parametrize(
    ("lines", "returns"),
    [
        (CHAP, True),
        ((), False),
        (CHAP[:1], False),
        (CHAP[1:], True),
        ((CHAP[0], "node.session.auth.username = host2"), False),
        ((*CHAP, "node.session.auth.username_in = array"), False),
        ((*CHAP, "node.session.scan = manual"), False),
        ((*CHAP, "node.session.scan = auto", "node.conn[0].timeo.noop_out_interval = 5", "iface.transport_name = tcp"), True),
        ((*CHAP, "node.conn[0].timeo.noop_out_interval = 0"), False),
        ((*CHAP, "node.conn[0].timeo.noop_out_interval = 10"), True),
        ((*CHAP, "node.conn[0].timeo.noop_out_interval = 50"), False),
        ((*CHAP, "node.session.timeo.replacement_timeout = 120"), True),
        ((*CHAP, "node.session.nr_sessions = 0"), False),
        ((*CHAP, "node.conn[0].timeo.login_timeout = 0"), False),
        ((*CHAP, "node.conn[0].iscsi.DataDigest = CRC32C"), False),
        ((*CHAP, "node.conn[0].iscsi.DataDigest = CRC32C,None"), True),
        ((*CHAP, "iface.transport_name = tc"), False),
        ((*CHAP, "iface.initiatorname = iqn.2001-05.com.example:other"), False),
        ((*CHAP, "iface.net_ifacename = eth2"), False),
    ],
)
async def test_a_record_must_give_the_same_session(host, lines, returns):
    host.write("sys/class/iscsi_session/session1", username="host1", recovery_tmo="5")
    host.write("sys/class/iscsi_connection/connection1:0", recv_tmo="5", ping_tmo="5", header_digest="0", data_digest="0")
    host.record(1, "automatic", *lines)
    assert await host.faults() == ("" if returns else "iscsi-session!")


async def test_no_cure_for_a_rewritten_record_loses_chap_and_no_credential_is_published(host):
    host.write("sys/class/iscsi_session/session1", username="host1")
    host.record(1, "manual")
    report = await host.report()
    assert [("CHAP" in warning["cure"]) for _, warning in warnings_of(report)] == [True, True]
    assert SECRET not in str(report) and "host1" not in str(report)

    host.record(1, "automatic", *CHAP)
    file = next(host.root.glob("etc/iscsi/nodes/*/10.0.1.10*/default"))
    file.write_text(file.read_text().replace(f"node.session.auth.password = {SECRET}\n", ""))
    assert await host.faults() == "iscsi-session!"


@pytest.mark.parametrize(
    ("old", "new", "returns"),
    [
        (f" {SECRET}", "", False),
        (SECRET, " \t", False),
        (" of-the-array", "", False),
        (SECRET, "=", True),
        (SECRET, f"{SECRET}\nnode.session.auth.password =", True),
    ],
)
async def test_an_emptied_secret_is_missing(host, old, new, returns):
    host.write("sys/class/iscsi_session/session1", username="host1", username_in="array")
    host.record(1, "automatic", *CHAP, "node.session.auth.username_in = array", "node.session.auth.password_in = of-the-array")
    file = next(host.root.glob("etc/iscsi/nodes/*/10.0.1.10*/default"))
    file.write_text(file.read_text().replace(old, new))
    assert await host.faults() == ("" if returns else "iscsi-session!")


async def test_onboot_records_return_if_the_service_logs_in_to_them(host):
    host.record(1, "onboot")
    assert await host.faults() == "iscsi-session!"
    host.install({f"{UNITS}/open-iscsi.service": f"{LOGIN_UNIT}\nExecStart=iscsiadm -m node --loginall=onboot -W"})
    assert await host.faults() == ""


@pytest.mark.parametrize(
    ("driver", "location", "expected"),
    [
        ("qla2xxx", "pci0000:00/0000:01:00.0/host7/rport-7:0-1", ""),
        ("mpt3sas", "pci0000:00/0000:01:00.0/host7/port-7:0/end_device-7:0", ""),
        ("qla2xxx", "pci0000:00/0000:01:00.0/host6/vport-6:0-0/host7/rport-7:0-1", "adapter?"),
        ("fcoe", "virtual/net/eth1/ctlr_0/host7/rport-7:0-1", "adapter?"),
    ],
)
async def test_a_driver_logs_in_by_itself_unless_a_program_sets_it_up(host, driver, location, expected):
    host.change({f"sys/devices/{location}/7:0:0:1/x": "", "sys/block/sdd/device": Path(f"sys/devices/{location}/7:0:0:1")})
    host.change({"sys/block/dm-0/slaves/sdd": "", "sys/class/scsi_host/host7/proc_name": driver})
    assert await host.faults() == expected
