"""The users of a LUN's devices."""

import os

import pytest

from apply.tasks.inspection.stack import StackUsageCheck, find_users, read_stack
from tests.apply.tasks.inspected_host import WWID, InspectedHost


@pytest.fixture
def host(tmp_path):
    return InspectedHost(tmp_path)


def users_on(host, **options):
    return find_users(read_stack(WWID, ("sda", "sdb"), host.root), {}, **options)


def test_the_agent_is_no_user_even_if_probes_count(host):
    (host.root / "proc/self").rename(host.root / f"proc/{os.getpid()}")
    host.link("proc/self", str(os.getpid()))
    host.process(os.getpid(), "pathmesh", "sda")
    host.process(os.getpid() + 1, "blkid", "sdb")
    assert users_on(host, with_probes=True).named == ["sdb is open by blkid"]


@pytest.mark.parametrize(("device", "expected"), [("dm-0", ["old is open by kvm (guest 104)"]), ("dm-2", [])])
def test_a_guest_on_a_logical_volume_does_not_have_the_lun_as_its_disk(host, device, expected):
    host.add_volume()
    host.process(10, "kvm", device, "/qemu.slice/104.scope")
    users = users_on(host)
    assert users.guests == users.direct == expected


@pytest.mark.anyio
@pytest.mark.parametrize("with_boot", [False, True])
async def test_an_entry_of_fstab_counts_only_if_the_boot_is_checked(host, with_boot):
    host.write("etc/fstab", "/dev/mapper/old /srv ext4 defaults 0 0")
    assert bool(await StackUsageCheck(host.root, with_boot).reason(WWID, "old")) == with_boot
