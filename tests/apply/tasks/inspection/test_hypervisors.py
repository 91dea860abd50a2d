"""The reader of the guests' configurations, with recorded answers in place of the programs."""

import pytest

from apply.host import pmxcfs
from apply.host.run_command import ProgramOutput
from apply.tasks.inspection.hypervisors import HypervisorFacts, Hypervisors
from store.limits import limit

pytestmark = pytest.mark.anyio


class Programs:
    """Programs with these outputs. The others succeed and print nothing."""

    def __init__(self, **outputs):
        self.outputs = outputs

    async def run(self, program, *arguments, seconds):
        return self.outputs.get(program, ProgramOutput(0, "", ""))


def write(file, text=""):
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)


def domain(source):
    return f"<domain><devices><disk><source {source}/></disk></devices></domain>"


@pytest.mark.parametrize(("follow_links", "devices"), [(True, ["/dev/dm-0"]), (False, [])])
async def test_an_image_that_is_a_link_stands_for_its_device(tmp_path, follow_links, devices):
    write(tmp_path / "etc/libvirt/qemu/db.xml", domain("file='/srv/db.img'"))
    programs = Programs(realpath=ProgramOutput(0, f"{tmp_path.resolve()}/dev/dm-0\0", ""))
    facts = await Hypervisors(tmp_path, programs, follow_links=follow_links).read()
    assert ([entry.device for entry in facts.references], facts.unknown) == (devices, "")


async def test_an_unresolved_image_makes_the_guests_unknown(tmp_path):
    write(tmp_path / "etc/libvirt/qemu/db.xml", domain("file='/srv/db.img'"))
    assert "realpath" in (await Hypervisors(tmp_path, Programs()).read()).unknown


@pytest.mark.parametrize(("status", "length"), [(-9, 0), (0, limit("program_output_bytes"))], ids=["killed", "truncated"])
async def test_an_incomplete_output_makes_the_guests_unknown(tmp_path, status, length):
    programs = Programs(grep=ProgramOutput(status, "x" * length, ""))
    assert (await Hypervisors(tmp_path, programs, tmp_path / "etc/pve").read()).unknown


@pytest.mark.parametrize(("program", "is_unknown"), [("cat", False), ("grep", True)])
async def test_pmxcfs_may_lack_storage_cfg_but_not_the_directories_of_the_guests(tmp_path, monkeypatch, program, is_unknown):
    monkeypatch.setattr(pmxcfs, "_PAUSE_SECONDS", 0.0)
    write(tmp_path / "usr/bin/pmxcfs")
    programs = Programs(**{program: ProgramOutput(2, "", f"{program}: No such file or directory")})
    facts = await Hypervisors(tmp_path, programs, tmp_path / "etc/pve", tmp_path / "etc/pve/storage.cfg").read()
    assert bool(facts.unknown) == is_unknown


@pytest.mark.parametrize(("in_use", "expected"), [(False, ["/dev/sda"]), (True, ["/dev/sdb", "/dev/sda"])])
async def test_the_disks_in_use_include_those_of_a_transient_guest(tmp_path, in_use, expected):
    transient = domain("dev='/dev/sdb'")
    write(tmp_path / "run/libvirt/qemu/db.xml", f"<domstatus>{transient}</domstatus>")
    lines = "".join(f"/etc/pve/local/qemu-server/101.conf:{line}\n" for line in ("onboot: 1", "scsi0: /dev/sda"))
    hypervisors = Hypervisors(tmp_path, Programs(grep=ProgramOutput(0, lines, "")))
    disks = await hypervisors.boot_disks(HypervisorFacts(), tmp_path / "etc/pve", in_use=in_use)
    assert [disk.device for disk in disks] == expected
