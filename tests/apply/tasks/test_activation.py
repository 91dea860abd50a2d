"""The volumes that LVM has activated during a task."""

from dataclasses import dataclass, field

import pytest

from apply.cells.tasks import DiskUsers, LunInspection
from apply.host.run_command import HostProgramRunner, ProgramOutput
from apply.tasks import activation
from apply.tasks.task import Operation
from tests.agent.pasting import commands_in
from tests.apply.host.scsi.fake_sysfs import FakeSysfs
from tests.apply.tasks.fake_host import MIB, UNUSED, FakeDisk, FakeHost

pytestmark = pytest.mark.anyio

WWID = "3600a"


@dataclass
class Programs:
    """systemd. A unit is running until all its `steps` were made, one at each query."""

    steps: list = field(default_factory=list)

    async def has(self, name):
        return True

    async def run(self, *argv, seconds):
        if argv[0] == "cat":
            return await HostProgramRunner().run(*argv, seconds=seconds)
        self.steps.pop(0)()
        return ProgramOutput(0, f"lvm-activate-vms.service loaded {'active running' if self.steps else 'failed failed'} vgchange\n", "")


@pytest.fixture
def stack(tmp_path):
    """A function that activates a volume. dm-0 is the LUN's map, and dm-1 that of another LUN."""
    sysfs, numbers = FakeSysfs(tmp_path), iter(range(100))

    def add(name, below, uuid="LVM-" + "a" * 64):
        number = next(numbers)
        sysfs.write(sysfs.write(f"block/dm-{number}", dev=f"253:{number}") / "dm", name=name, uuid=uuid)
        sysfs.write(f"block/{below}/holders/dm-{number}")

    sysfs.write("block/sdc", dev="8:32")
    add("pool", "sda", f"mpath-{WWID}")
    add("other", "sdx", "mpath-3600b")
    return add


@pytest.fixture
def host(tmp_path):
    host = FakeHost(root=tmp_path, lvm=Programs())
    host.add_lun(WWID, MIB, "sda", map_name="pool")
    host.set_array_size(WWID, 2 * MIB)
    return host


async def test_a_resize_waits_for_systemd_and_names_only_its_own_activations(host, stack, monkeypatch):
    monkeypatch.setattr(activation, "POLL_SECONDS", 0)
    (host.root / "run/systemd/system").mkdir(parents=True)
    stack("vms-earlier", "dm-0")
    host.lvm.steps = [lambda: stack("unrelated-disk", "dm-1"), lambda: stack("vms-vm--101", "dm-0")]
    host.peer_sizes = {"n2": MIB}
    state, progress = await host.run(Operation.RESIZE, wwid=WWID, pvresize_node="n1")
    [note] = progress.notes
    assert state == "waiting" and ": vms/vm-101. " in note and "`vgchange --setautoactivation n vms`" in note
    stack("vms-later", "dm-0")
    assert (await host.run(Operation.RESIZE, wwid=WWID, pvresize_node="n1")).progress.notes == [note]


@pytest.mark.parametrize(
    ("storage_cfg", "proxmox_nodes", "programs"),
    [
        (None, (), ["vgchange"]),
        (None, ("n2",), ["perl", "vgchange"]),
        ("lvm: store\n\tvgname vms\n\tshared 1\n", ("n1", "n2"), ["perl"]),
        ("lvm: store\n\tvgname another\n\tshared 1\n", ("n1", "n2"), ["vgchange"]),
    ],
)
async def test_a_note_takes_the_storage_lock_where_it_may_be_needed(host, stack, storage_cfg, proxmox_nodes, programs):
    if storage_cfg:
        (host.root / "etc/pve").mkdir(parents=True)
        (host.root / "etc/pve/storage.cfg").write_text(storage_cfg)
    host.proxmox_nodes = proxmox_nodes
    host.after["resize"] = lambda: stack("vms-a", "dm-0")
    [note] = (await host.run(Operation.RESIZE, wwid=WWID)).progress.notes
    assert [words[0] for words in commands_in(note)] == programs and "` on n1" in note


async def test_an_interrupted_resize_names_volumes_on_another_lun_of_the_group(host, stack):
    def activate_and_die():
        stack("vms-a", "dm-1")
        (host.root / "run/lvm/vgs_online/vms").mkdir(parents=True)
        raise InterruptedError

    host.after["resize"] = activate_and_die
    with pytest.raises(InterruptedError):
        await host.run(Operation.RESIZE, wwid=WWID)
    assert "vms/a" in (await host.run(Operation.RESIZE, wwid=WWID)).progress.notes[0]


async def test_a_busy_udev_is_reported(host, monkeypatch):
    monkeypatch.setattr(activation, "ACTIVATION_SECONDS", 0)
    (host.root / "run/udev/queue").mkdir(parents=True)
    assert "may still be activating" in (await host.run(Operation.RESIZE, wwid=WWID)).progress.notes[0]


async def test_a_rescan_names_a_volume_on_a_new_path(host, stack):
    host.undiscovered = [FakeDisk("sdc", "3600c", MIB, "3600c", MIB, holders=("LVM-a",))]
    host.after["scan"] = lambda: stack("moved-data", "sdc")
    assert ": moved/data. " in (await host.run(Operation.RESCAN)).progress.notes[0]


@pytest.mark.parametrize(
    ("answer", "advises_filter", "prints_command"),
    [
        (UNUSED, False, True),
        ("it is unreachable", True, True),
        (LunInspection(disk_users=DiskUsers(known=True, guests=["pool is open by kvm (guest 104)"])), True, False),
    ],
)
async def test_no_command_changes_a_group_inside_a_guests_disk(host, stack, answer, advises_filter, prints_command):
    host.answers["n2"] = answer
    host.after["resize"] = lambda: stack("inside-root", "dm-0")
    [note] = (await host.run(Operation.RESIZE, wwid=WWID)).progress.notes
    assert ("global_filter" in note, "vgchange" in note) == (advises_filter, prints_command)


async def test_a_host_without_lvm_does_not_wait_for_udev(host, monkeypatch):
    async def is_missing(name):
        return False

    monkeypatch.setattr(activation, "ACTIVATION_SECONDS", 0)
    (host.root / "run/udev/queue").mkdir(parents=True)
    host.lvm.has = is_missing
    assert not (await host.run(Operation.RESIZE, wwid=WWID)).progress.notes


async def test_the_groups_beyond_the_limit_share_one_note(host, stack, monkeypatch):
    monkeypatch.setattr(activation, "MAX_NAMED_GROUPS", 1)
    host.after["resize"] = lambda: [stack(name, "dm-0") for name in ("first-a", "second-a")]
    first, rest = (await host.run(Operation.RESIZE, wwid=WWID)).progress.notes
    assert "first/a" in first and rest.endswith("active in second")
