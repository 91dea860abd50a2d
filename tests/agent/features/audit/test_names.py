"""The reader and the check of the names in /dev/mapper that guests and boot files use, on a host made of files."""

from pathlib import Path

import msgspec
import pytest

from agent.features.audit.acceptances.covers import Acceptances
from agent.features.audit.checks.core.results import run_check
from agent.features.audit.checks.files import CHECKS
from agent.features.audit.facts.names import TOO_MANY
from agent.features.audit.model.check import Examined, NotChecked, Warn
from apply.cells.audit.facts import facts_cell, read_facts
from apply.cells.audit.names import NameFacts
from scripts.golden.host.audit_names import NAME_FACTS
from store.codes.audit.files import NAME_WITHOUT_MAP
from store.health.cells import STORAGE, Cell
from store.limits import limit
from tests.agent.features.audit.boot_host import WWID, BootHost
from tests.agent.features.audit.evidence import evidence_of
from tests.agent.features.audit.name_reader import OTHER_VM, OWN_VM, reader_of

pytestmark = pytest.mark.anyio

[CHECK] = [check for check in CHECKS if check.code == NAME_WITHOUT_MAP]


@pytest.fixture
def host(tmp_path):
    """A host with the map `data`, its first partition, a logical volume and a LUKS mapping."""
    host = BootHost(tmp_path)
    host.device(1, "data-part1", f"part1-mpath-{WWID}", "dm-0")
    host.device(2, "pve-root", "LVM-" + "a" * 64, "sdc")
    host.device(3, "opened", "CRYPT-LUKS2-0123-opened", "sdd")
    host.change({OWN_VM: "", "etc/pve/local": Path("etc/pve/nodes/n1")})
    return host


async def results(reader):
    return [result for result in CHECK.run(evidence_of(n1=[await reader.read(False)])) if not isinstance(result, Examined)]


def fstab(name, options="defaults"):
    return {"etc/fstab": f"/dev/mapper/{name} /srv ext4 {options} 0 0"}


def domain(device):
    return {"etc/libvirt/qemu/db1.xml": f"<domain><devices><disk><source dev='{device}'/></disk></devices></domain>"}


@pytest.mark.parametrize(
    ("files", "name", "user"),
    [
        ({OWN_VM: "scsi1: /dev/mapper/files,size=32G"}, "files", "VM 150"),
        ({"etc/pve/nodes/n1/lxc/7.conf": "mp0: /dev/mapper/vm-01,mp=/srv"}, "vm-01", "container 7"),
        (domain("/dev/disk/by-id/dm-name-files"), "files", "libvirt guest db1"),
        (fstab("data-part2"), "data-part2", "/etc/fstab"),
        (fstab("files", "noauto,x-systemd.automount"), "files", "/etc/fstab"),
        (fstab("files", "noauto") | {OWN_VM: "scsi1: /dev/mapper/files"}, "files", "VM 150"),
        ({"etc/crypttab": "secret /dev/mapper/files none luks"}, "files", "/etc/crypttab"),
        (fstab("pve"), "pve", "/etc/fstab"),
    ],
)
async def test_a_used_name_without_a_map_warns(host, files, name, user):
    host.change(files)
    [warning] = await results(reader_of(host))
    assert isinstance(warning, Warn) and warning.key == name and user in warning.evidence


@pytest.mark.parametrize(
    "files",
    [
        fstab("data"),
        fstab("data-part1"),
        fstab("pve-root"),
        fstab("opened"),
        fstab("closed") | {"etc/crypttab": "closed /dev/mapper/data none noauto"},
        fstab("luks-0b5e3c52-6f0a-4c56-9d0e-3a1f6f6d2c11"),
        domain("/dev/mapper/control"),
        domain("/dev/mapper/dm-3"),
        {OTHER_VM: "scsi1: /dev/mapper/files"},
        {"etc/fstab": "#/dev/mapper/files /srv ext4 defaults\nUUID=1 / ext4 defaults"},
    ],
)
async def test_other_names_pass(host, files):
    host.change(files)
    assert await results(reader_of(host)) == []


@pytest.mark.parametrize(
    ("boot_loader", "warns"),
    [
        ("set root=hd0,gpt2", True),
        ("linux /new root=/dev/mapper/data\nlinux /old root=/dev/mapper/former", True),
        ("linux /vmlinuz root=/dev/mapper/data", False),
        ("linux /vmlinuz root=UUID=5f1c", False),
    ],
)
async def test_the_former_name_of_the_root_counts_until_the_boot_loader_has_another(host, boot_loader, warns):
    host.change({"proc/cmdline": "root=/dev/mapper/former ro", "boot/grub/grub.cfg": boot_loader})
    assert [result.key for result in await results(reader_of(host))] == ["former"] * warns
    host.change(fstab("former"))
    assert [result.key for result in await results(reader_of(host))] == ["former"]


async def test_a_name_without_guests_has_an_empty_list_of_them(host):
    """Without the list, the previous release takes every user for a guest."""
    host.change(fstab("data"))
    assert [name.guests for name in (await reader_of(host).read(False)).names] == [[]]


async def test_the_name_that_the_host_has_booted_with_stays_in_use_while_it_exists(host):
    host.change({"proc/cmdline": "root=/dev/mapper/data", "boot/grub/grub.cfg": "root=UUID=5f1c"})
    assert [name.name for name in (await reader_of(host).read(False)).names] == ["data"]


@pytest.mark.parametrize(
    ("files", "cell"),
    [
        (fstab("pve-vm--1--disk--0"), None),
        (fstab("my--vg-lv") | {"etc/lvm/backup/my-vg": ""}, None),
        (fstab("vg-lv") | {"run/lvm/vgs_online/vg": ""}, None),
        (fstab("vg-lv"), (STORAGE, {"type": "lvm", "vg": "vg"})),
        (fstab("backup", "noauto"), None),
        (fstab("closed") | {"etc/crypttab/unreadable": ""}, None),
        ({"etc/fstab/unreadable": ""}, None),
    ],
)
async def test_a_name_that_may_be_no_map_is_not_checked(host, files, cell):
    host.change(files)
    cells = [Cell(cell[0], "id", "healthy", (), cell[1], {}, 0.0)] if cell else []
    assert set(map(type, await results(reader_of(host, *cells)))) == {NotChecked}


async def test_a_name_is_reported_with_its_map(host):
    host.change(fstab("data-part1") | domain("/dev/mapper/data") | {OWN_VM: "scsi0: /dev/mapper/pve-root"})
    facts = await reader_of(host).read(False)
    assert [(used.name, used.map) for used in facts.names] == [("data", "data"), ("data-part1", "data")]


async def test_known_guests_still_count_while_the_configurations_cannot_be_read(host):
    host.change({OWN_VM: "scsi1: /dev/mapper/files"})
    reader = reader_of(host)
    [warning] = await results(reader)
    host.change({"usr/bin/pmxcfs": "", "etc/pve/local": None})
    kept, unknown = await results(reader)
    assert kept == warning and isinstance(unknown, NotChecked)
    host.change({"etc/pve/local": Path("etc/pve/nodes/n1"), OWN_VM: ""})
    assert await results(reader) == []


async def test_guests_that_must_not_be_read_are_not_checked(host):
    assert list(map(type, await results(reader_of(host, reads_proxmox=False)))) == [NotChecked]


async def test_too_many_names_leave_room_for_the_warnings(host):
    lines = [f"/dev/mapper/a{number} /srv/{number} ext4 noauto" for number in range(1000)]
    host.change({"etc/fstab": "\n".join([*lines, f"/dev/mapper/z /{'x' * 200} ext4 defaults"])})
    facts = await reader_of(host).read(False)
    assert facts.unknown == TOO_MANY and "z" in [used.name for used in facts.names]
    assert len(msgspec.msgpack.encode(facts_cell(facts.SUBJECT, facts))) < limit("cell_bytes")


def test_a_node_without_facts_is_not_checked():
    outcome = run_check(CHECK, evidence_of(n1=[]), Acceptances({}))
    assert outcome.not_checked and not outcome.warnings


def test_the_golden_file_is_read():
    file = Path(__file__).parents[3] / "data/golden/audit_names-1/names.cell"
    assert read_facts(msgspec.msgpack.decode(file.read_bytes(), type=Cell), NameFacts) == (NAME_FACTS, "")
