"""The checks of fstab, crypttab and mount units, from the host's files to the results."""

import shutil
import subprocess
from pathlib import Path

import msgspec
import pytest

from agent.features.audit.checks.boot_logins import services
from agent.features.audit.facts.boot import BootLunReader
from agent.features.audit.facts.mounts import MountReader
from agent.features.audit.model.check import Examined, Warn
from agent.features.audit.report.blind_spots import blind_spots_json
from agent.host.readers.source import Source
from apply.cells.audit.boot import NO_PARTITIONS, BootLunFacts
from apply.cells.audit.facts import read_facts
from apply.cells.audit.names import NameFacts, UsedName
from apply.volumes.boot.needs import NEEDS_RECORD, NEEDS_RECORD_KIND, Need, NeedKind, decode_list
from scripts.golden.host.audit_mounts import FACTS, NEEDS
from store.codes.audit.mounts import GUEST_DISK_UNSTABLE, MOUNT_SOURCE_WRONG, MOUNT_WITHOUT_NETDEV
from store.health.cells import Cell
from store.limits import limit
from tests.agent.features.audit.boot_host import UNITS, WANTS, WWID
from tests.agent.features.audit.evidence import evidence_of
from tests.agent.features.audit.mount_host import DEAD, OTHER, MountHost, verdict
from tests.agent.pasting import commands_in
from tests.apply.host.iscsi_tree import TARGET

pytestmark = pytest.mark.anyio

MAP, UNIT = "/dev/mapper/data", "etc/systemd/system/srv.mount"
BY_PATH = f"/dev/disk/by-path/ip-10.0.1.10:3260-iscsi-{TARGET}-lun-0"


@pytest.fixture
def host(tmp_path):
    host = MountHost(tmp_path)
    host.add_volume()
    host.device(3, "opened", "CRYPT-LUKS2-0123-opened", "dm-2")
    host.change({BY_PATH[1:]: Path("dev/sda")})
    return host


def fstab(source=MAP, options="defaults", kind="ext4"):
    return {"etc/fstab": f"{source} /srv/ {kind} {options} 0 0"}


def systemd(version):
    return {f"usr/lib/x86_64-linux-gnu/systemd/libsystemd-shared-{version}.so": ""}


def unit(*lines, enabled="srv.mount"):
    files = {UNIT: "\n".join(["[Mount]", f"What={MAP}", "Where=/srv", *lines]), "etc/systemd/system/srv.automount": ""}
    return files | {f"etc/systemd/system/multi-user.target.wants/{enabled}": ""}


async def results(host, code, *facts):
    return host.run_check(code, await MountReader(host.audit_host()).read(True), *facts)


async def test_a_node_without_mounts_reports_that_it_has_no_exclusive_ones(host):
    """Peers take a node without the list for one that does not report its mounts."""
    assert (await MountReader(host.audit_host()).read(True)).exclusive in ([], ())


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        *((fstab(source), "Warn") for source in (MAP, "UUID=u1", "/dev/mapper/data-part1", "/dev/vg/lv", "/dev/mapper/opened")),
        ({"etc/fstab": f"{MAP} /srv ext4"}, "Warn"),
        (fstab(options="noatime,_netdev"), "passed"),
        (fstab(kind="ocfs2"), "passed"),
        (fstab(options="nofail"), "Note"),
        (fstab(options="noauto,x-systemd.automount"), "Note"),
        (fstab(options="noauto"), ""),
        (fstab(kind="swap"), "Warn"),
        (fstab(kind="swap", options="_netdev"), "NotChecked"),
        (fstab(kind="swap", options="_netdev") | systemd(257), "Warn"),
        (fstab(kind="swap", options="_netdev") | systemd(261), "passed"),
        (fstab(kind="swap") | systemd(261), "Warn"),
        (fstab(kind="swap", options="_netdev") | systemd(257) | {"sys/firmware/ibft/target0/target-name": TARGET}, "passed"),
        (fstab("/dev/mapper/other", "_netdev", "swap") | systemd(257), ""),
        (fstab("/dev/mapper/other"), ""),
        (fstab("/dev/sdz1"), ""),
        (fstab("server:/export", kind="nfs"), ""),
        (fstab(options="x-systemd.wanted-by=app.service"), "NotChecked"),
        (fstab() | {"sys/firmware/ibft/target0/target-name": TARGET}, "passed"),
        (fstab() | {"sys/firmware/ibft/target0/target-name": TARGET + "2"}, "Warn"),
        (fstab() | {"etc/iscsi/iscsi.initramfs": ""}, "NotChecked"),
        (fstab() | {"proc/cmdline": "ro iscsi_auto"}, "NotChecked"),
        (fstab() | {"proc/self/mountinfo": "1 1 0:1 / / rw - ext4 /dev/dm-2 rw"}, "passed"),
        (fstab(options="_netdev") | {"sys/block/dm-0/slaves/sda": None}, "NotChecked"),
        ({"etc/crypttab": f"closed {MAP} none luks"} | fstab("/dev/mapper/closed", "_netdev"), "Warn"),
        ({"etc/crypttab": f"closed {MAP} none luks,_netdev"} | fstab("/dev/mapper/closed"), "Warn"),
        ({"etc/crypttab": f"closed {MAP} none luks,_netdev"} | fstab("/dev/mapper/closed", "_netdev"), "passed"),
        (unit(), "Warn"),
        (unit("Options=noauto"), "Warn"),
        (unit("Options = _netdev"), "passed"),
        (unit() | {f"{UNIT}.d/net.conf": "[Mount]\nOptions=_netdev"}, "passed"),
        (unit(enabled="srv.automount"), "Note"),
        (unit(enabled="other.mount"), ""),
        (unit("[Unit]", "DefaultDependencies=no"), "NotChecked"),
        ({"etc/fstab/unreadable": ""}, "NotChecked"),
        (fstab("/dev/nvme0n1") | {"dev/nvme0n1": "", "sys/block/nvme0n1/device/nvme0/transport": "pcie"}, ""),
    ],
)
async def test_an_entry_on_iscsi_needs_netdev(host, files, expected):
    host.change(files)
    assert verdict(await results(host, MOUNT_WITHOUT_NETDEV)) == expected


@pytest.mark.parametrize(
    ("mount", "lines", "warned"),
    [
        (f"{MAP} /srv ext4 _netdev", "/srv/x /export none bind", ["/export"]),
        (f"{MAP} /srv ext4 _netdev", "/srv /export none bind\n/export/y /home none bind", ["/export", "/home"]),
        (f"{MAP} /srv ext4 _netdev", "tmpfs /srv/tmp tmpfs\n/dev/sdz1 /srv/log ext4", ["/srv/tmp", "/srv/log"]),
        (f"{MAP} /srv ext4 _netdev", "/srv/file none swap sw", ["swap area /srv/file"]),
        (f"{MAP} /srv ext4 _netdev", f"{MAP}-part1 /srv/part ext4", ["/srv/part"]),
        (f"{MAP} /srv ext4 nofail", "/srv/x /export none bind", ["/export"]),
        ("/dev/mapper/other /srv ext4 _netdev", "/srv/x /export none bind", ["/export"]),
        ("/dev/mapper/other /srv ext4", "/srv/x /export none bind", []),
        (f"{MAP} / ext4 _netdev", "/home /export none bind", []),
        (f"{MAP} /usr ext4 _netdev", "tmpfs /usr/tmp tmpfs", []),
        (f"{MAP} /srv ext4 _netdev", "/srv/x /a none bind,_netdev\n/srv/x /b none bind,nofail\n/srv/x /c none bind,noauto", []),
        (f"{MAP} /srv ext4 _netdev", "/srv2 /srv3 none bind\nserver:/export /srv/nfs nfs4", []),
    ],
)
async def test_an_entry_that_needs_a_late_mount_needs_netdev(host, mount, lines, warned):
    host.change({"etc/fstab": f"{mount}\n{lines}"})
    assert [result.key for result in await results(host, MOUNT_WITHOUT_NETDEV) if isinstance(result, Warn)] == warned
    assert await results(host, MOUNT_SOURCE_WRONG) == [Examined("n1", f"{mount}{lines}".count("/dev/mapper"))]


@pytest.mark.parametrize(
    ("source", "mounted", "fault"),
    [
        ("/dev/sda", "dm-0", "one path"),
        ("/dev/sda", None, "one path"),
        ("/dev/sda1", None, "one path"),
        (BY_PATH, None, "one path"),
        (f"{BY_PATH}-part1", None, "one path"),
        ("/dev/dm-0", "dm-0", "assigns again"),
        ("LABEL=old", "dm-0", "does not exist"),
        (f"/dev/disk/by-id/dm-uuid-mpath-{OTHER}0", None, "does not exist"),
        (f"{BY_PATH}7", None, "does not exist"),
        ("UUID=u1", "dm-9", "another device"),
        ("/dev/mapper/data-part1", "dm-2", "another device"),
        ("/dev/sdz1", "dm-0", "another device"),
        (MAP, "sdz1", "another device"),
    ],
)
async def test_a_source_that_would_not_return_warns(host, source, mounted, fault):
    host.change(fstab(source, "_netdev") | {"run/udev/data/b253:0": "E:ID_FS_TYPE=ext4"})
    host.mount({"/srv": mounted} if mounted else {})
    warning, examined = await results(host, MOUNT_SOURCE_WRONG)
    assert fault in warning.evidence and examined == Examined("n1", 1)
    # A name may lead to another LUN by now, so only the mounted device is offered.
    assert ("with /dev/" in warning.cure) == (mounted or "").startswith("dm-")
    assert (f"dm-uuid-mpath-{WWID}" in warning.cure) == (mounted == "dm-0")


@pytest.mark.parametrize(
    ("files", "mounted", "expected"),
    [
        (fstab("UUID=u1"), "dm-0", "passed"),
        (fstab("UUID=u1"), None, "passed"),
        (fstab("UUID=new") | {"run/udev/data/b253:0": "E:DM_NAME=data"}, "dm-0", "NotChecked"),
        (fstab("/dev/vg/inactive", "_netdev"), None, "NotChecked"),
        (fstab("/dev/vg/inactive", "_netdev,nofail"), None, ""),
        (fstab("UUID=u1") | {"dev/disk/by-uuid/u1": Path("dev/sda")}, "dm-0", "passed"),
        (fstab("UUID=u1", kind="btrfs") | {"sys/fs/btrfs/u1/devices/dm-0": "", "sys/fs/btrfs/u1/devices/dm-9": ""}, "dm-9", "passed"),
        (fstab("/dev/mapper/closed") | {"etc/crypttab": "closed /dev/vg/lv none luks"}, "dm-3", "passed"),
        (fstab("/dev/sda", "noauto"), None, ""),
        (fstab("/dev/sdz1"), "sdz1", ""),
        (fstab("LABEL=usb"), None, ""),
    ],
)
async def test_other_sources_do_not_warn(host, files, mounted, expected):
    host.change(files)
    host.mount({"/srv": mounted} if mounted else {})
    assert verdict(await results(host, MOUNT_SOURCE_WRONG)) == expected


@pytest.mark.parametrize(
    ("files", "warnings"),
    [
        (fstab(options="_netdev"), 1),
        (fstab(options="_netdev") | {f"{WANTS}/remote-fs.target": ""}, 0),
        (fstab("server:/export", "_netdev", "nfs"), 0),
        (unit("Options=_netdev"), 0),
    ],
)
async def test_the_target_of_network_mounts_must_be_enabled(host, files, warnings):
    host.change(files | {f"{UNITS}/remote-fs.target": ""})
    facts = await MountReader(host.audit_host()).read(True)
    assert len(list(services(evidence_of(n1=[facts])))) == warnings


async def test_the_type_must_be_that_of_the_mounted_file_system(host):
    host.change(fstab(kind="xfs") | {"proc/self/mountinfo": "1 1 253:0 / /srv rw - ext4 /dev/dm-0 rw"})
    warning, _ = await results(host, MOUNT_SOURCE_WRONG)
    assert "another type" in warning.evidence and "`sed" not in warning.cure
    for kind in ("auto", "ext3", "xfs,ext4"):
        host.change(fstab(kind=kind))
        assert verdict(await results(host, MOUNT_SOURCE_WRONG)) == "passed"


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        (fstab("/dev/mapper/opened"), "Warn"),
        (fstab("/dev/mapper/inner-lv"), "Warn"),
        (fstab("/dev/mapper/opened") | {"etc/crypttab": "opened /dev/vg/lv none luks"}, "passed"),
        (fstab("/dev/mapper/opened", "nofail"), "passed"),
        (fstab("/dev/mapper/opened") | {"proc/self/mountinfo": "1 1 0:1 / / rw - ext4 /dev/dm-4 rw"}, "passed"),
    ],
)
async def test_the_boot_must_open_an_encrypted_source(host, files, expected):
    host.device(4, "inner-lv", f"LVM-{'c' * 64}", "dm-3")
    host.change(files)
    assert verdict(await results(host, MOUNT_SOURCE_WRONG)) == expected


@pytest.mark.parametrize(
    ("device", "autostart", "expected"),
    [
        ("/dev/dm-0", True, "Warn"),
        ("/dev/sda", True, "Warn"),
        (BY_PATH, True, "Warn"),
        (MAP, True, "passed"),
        ("/dev/sdz1", True, ""),
        ("/dev/dm-0", False, ""),  # OpenStack writes such names again at each start
    ],
)
async def test_a_guest_that_starts_at_boot_needs_a_lasting_name(host, device, autostart, expected):
    domain = "etc/libvirt/qemu/db.xml"
    host.change({domain: f"<domain><devices><disk><source dev='{device}'/></disk></devices></domain>"})
    host.change({"etc/libvirt/qemu/autostart/db.xml": Path(domain)} if autostart else {})
    assert verdict(await results(host, GUEST_DISK_UNSTABLE)) == expected


@pytest.mark.parametrize(("value", "mounted", "obstacle"), [("yes", "dm-2", NO_PARTITIONS), ("yes", "dm-0", ""), ("no", "dm-2", "")])
async def test_a_mounted_partition_needs_kpartx(host, value, mounted, obstacle):
    host.change({"etc/multipath.conf": f"defaults {{\nskip_kpartx {value}\n}}"})
    host.mount({"/srv": mounted})
    [facts] = await host.facts([Source(BootLunFacts, BootLunReader)])
    assert [group.obstacle for group in facts.groups] == [obstacle]


async def paste_cures(host, codes):
    """Run the commands that edit fstab, on the host's copy of it."""
    cures = [result.cure for code in codes for result in await results(host, code) if isinstance(result, Warn)]
    for words in (words for cure in cures for words in commands_in(cure) if words[0] == "sed"):
        assert words.pop() == "/etc/fstab"
        subprocess.run([*words, host.root / "etc/fstab"], check=True)


@pytest.mark.parametrize("codes", [(MOUNT_SOURCE_WRONG, MOUNT_WITHOUT_NETDEV), (MOUNT_WITHOUT_NETDEV, MOUNT_SOURCE_WRONG)])
@pytest.mark.parametrize(
    ("line", "rest"),
    [
        ("/dev/sda /srv.1 ext4 defaults 0 2", " /srv.1 ext4 _netdev,defaults 0 2"),
        ('  LABEL="old"\t/srv.1/\text4\tnoatime', "\t/srv.1/\text4 _netdev,noatime"),
        (f"{BY_PATH} /srv.1 ext4", " /srv.1 ext4 _netdev,"),
    ],
)
async def test_the_cures_change_only_the_wrong_line(host, codes, line, rest):
    others = f"#{line.strip()}\n# {line}\n/dev/sda /srv-1 ext4 noauto\n/dev/sda /srv.1/below ext4 noauto\n"
    host.change({"etc/fstab": ""})
    (host.root / "etc/fstab").write_text(f"{others}{line}\n")
    host.mount({"/srv.1": "dm-0"})
    await paste_cures(host, codes)
    assert (host.root / "etc/fstab").read_text() == f"{others}/dev/disk/by-id/dm-uuid-mpath-{WWID}{rest}\n"


@pytest.mark.parametrize("files", [{"etc/fstab": r"/dev/sda /srv|e\040x ext4"}, unit("What=/dev/sda")])
async def test_there_is_no_command_for_a_unit_or_an_unusual_name(host, files):
    host.change(files)
    host.mount({"/srv": "dm-0", r"/srv|e\040x": "dm-0"})
    for code in (MOUNT_SOURCE_WRONG, MOUNT_WITHOUT_NETDEV):
        warning, _ = await results(host, code)
        assert commands_in(warning.cure) == [["systemctl", "daemon-reload"]]


async def test_a_lun_without_a_map_may_use_its_path_link_but_not_its_kernel_name(host):
    shutil.rmtree(host.root / "sys/block/sda/holders")
    host.write("sys/devices/platform/host1/session1/target1:0:0/1:0:0:0", wwid="naa.6001")
    host.change({"sys/block/sda/device": Path("sys/devices/platform/host1/session1/target1:0:0/1:0:0:0")})
    for source, expected in ((BY_PATH, "passed"), ("/dev/sda", "Warn")):
        host.change(fstab(source))
        assert verdict(await results(host, MOUNT_SOURCE_WRONG)) == expected
        assert verdict(await results(host, MOUNT_WITHOUT_NETDEV)) == "Warn"


@pytest.mark.parametrize(("options", "expected"), [("_netdev", "Warn"), ("x-systemd.automount", "NotChecked")])
async def test_a_missing_source_is_checked_if_it_was_on_a_lun(host, options, expected):
    need = Need(WWID, NeedKind.ENTRY, "/srv", "boot-1", "/dev/disk/by-label/old")
    await host.records.change(NEEDS_RECORD_KIND, {NEEDS_RECORD: msgspec.json.encode([need])})
    host.change(fstab("LABEL=old", options))
    assert verdict(await results(host, MOUNT_SOURCE_WRONG)) == expected


async def test_a_name_without_a_map_is_one_warning(host):
    host.change(fstab("/dev/mapper/old"))
    host.mount({"/srv": "dm-0"})
    assert verdict(await results(host, MOUNT_SOURCE_WRONG, NameFacts([UsedName("old")]))) == "NotChecked"


@pytest.mark.parametrize("code", [MOUNT_SOURCE_WRONG, MOUNT_WITHOUT_NETDEV])
async def test_a_lun_without_a_working_path_does_not_pass(host, code):
    host.change(fstab(options="_netdev"))
    host.cells["n1"] = [DEAD]
    assert [type(result).__name__ for result in await results(host, code)] == ["NotChecked"]


async def test_the_facts_of_many_entries_fit_into_a_cell_and_keep_the_faults(host):
    lines = [f"{MAP} /srv/{'x' * 200}{number} ext4 _netdev" for number in range(250)]
    host.change({"etc/fstab": "\n".join([*lines, f"{MAP} /last ext4 defaults"])})
    facts = await MountReader(host.audit_host()).read(True)
    assert facts.entries[0].target == "/last" and len(msgspec.msgpack.encode(facts)) < limit("cell_bytes")


@pytest.mark.parametrize("files", [fstab(), {}])
async def test_the_options_of_an_entry_are_named_as_not_examined(host, files):
    host.change(files)
    evidence = evidence_of(n1=[await MountReader(host.audit_host()).read(True)])
    assert ("mounts" in [spot["topic"] for spot in blind_spots_json(evidence, has_guests=False)]) == bool(files)


def test_the_released_formats_are_read():
    directory = Path(__file__).parents[3] / "data/golden/audit_mounts-1"
    for facts in FACTS:
        cell = msgspec.msgpack.decode((directory / f"{facts.SUBJECT}.cell").read_bytes(), type=Cell)
        assert msgspec.json.encode(read_facts(cell, type(facts))) == msgspec.json.encode((facts, ""))
    assert decode_list((directory / "needs.record").read_bytes(), list[Need]) == NEEDS
    assert decode_list(b"\xff{", list[Need]) == []


async def test_a_label_with_a_space_is_found_under_udevs_name(host):
    host.change(fstab(r"LABEL=my\040data", "_netdev") | {r"dev/disk/by-label/my\x20data": Path("dev/dm-0")})
    host.mount({"/srv": "dm-0"})
    assert verdict(await results(host, MOUNT_SOURCE_WRONG)) == "passed"
    host.mount({"/srv": "dm-9"})
    assert verdict(await results(host, MOUNT_SOURCE_WRONG)) == "Warn"


@pytest.mark.parametrize(
    ("code", "lines"),
    [
        (MOUNT_SOURCE_WRONG, [f"{MAP} /srv ext4 _netdev", "/dev/mapper/other /srv/ ext4 _netdev"]),
        (MOUNT_SOURCE_WRONG, ["/dev/mapper/other /srv ext4 _netdev", f"{MAP} /srv ext4 noauto"]),
        (MOUNT_WITHOUT_NETDEV, ["/dev/sdz1 /srv ext4 defaults", f"{MAP} /srv ext4 defaults"]),
    ],
)
async def test_two_lines_for_one_place_are_both_named_and_get_no_command(host, code, lines):
    host.change({"etc/fstab": "\n".join(lines)})
    host.mount({"/srv": "dm-0"})
    facts = await MountReader(host.audit_host()).read(True)
    [warning] = [result for result in host.run_check(code, facts) if isinstance(result, Warn)]
    assert " and ".join(line.split()[0] for line in lines) in warning.evidence and "`" not in warning.cure
    assert not any(entry.stable_source for entry in facts.entries)
