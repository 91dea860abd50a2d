"""The inspection of a native namespace, on which the check before a write depends."""

import pytest

from apply.tasks.writes.users import all_users
from tests.apply.tasks.inspected_host import VM, host_with_hypervisors
from tests.apply.tasks.nvme_host import FakeControllers, wwid

pytestmark = pytest.mark.anyio


@pytest.fixture
def host(tmp_path, monkeypatch):
    host = host_with_hypervisors(tmp_path, monkeypatch)
    host.nvme = FakeControllers(tmp_path)
    host.numbers |= {"nvme0n1": "259:1", "nvme0n2": "259:2"}
    return host


@pytest.mark.parametrize(
    "use",
    [
        lambda host: host.mount("nvme0n1", "/srv"),
        lambda host: host.process(7, "kvm", "nvme0n1"),
        lambda host: host.add_volume(on="nvme0n1"),
        lambda host: host.write("etc/fstab", "/dev/nvme0n1 /srv ext4 defaults 0 0"),
        lambda host: host.write(f"etc/{VM}", f"scsi1: /dev/disk/by-id/nvme-{wwid(1)}"),
    ],
    ids=["mount", "process", "volume", "fstab", "stopped guest"],
)
async def test_each_user_is_found_on_its_own_namespace_only(host, use):
    use(host)
    used, free = [all_users(await host.inspect(wwid=wwid(nsid))) for nsid in (1, 2)]
    assert used.others and free.known and not free.others


async def test_its_volume_group_is_read_only_while_a_path_works(host):
    host.signatures = [{"type": "LVM2_member"}]
    host.physical_volume("nvme0n1", "P1")
    assert ((await host.inspect(wwid=wwid(1))).volume_group, host.lvm_devices) == ("my-vg", {"/dev/nvme0n1"})
    host.nvme.states = dict.fromkeys(host.nvme.states, "connecting")
    host.nvme.write()
    host.calls.clear()
    assert not (await host.inspect(wwid=wwid(1))).lvm_known and not host.calls
