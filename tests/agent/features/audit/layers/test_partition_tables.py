"""A mounted partition returns only if its table still lists it. The real partx reads a file in place of the map."""

import pytest

from tests.agent.features.audit.layers.layer_host import FSTAB_LINE, partition_table
from tests.agent.features.audit.mount_host import DEAD

pytestmark = pytest.mark.anyio


@pytest.fixture(autouse=True)
def volume_on_a_partition(host):
    host.add_group()
    host.use("dm-2", FSTAB_LINE.replace("mapper/data", "vg/lv"))


@pytest.mark.parametrize(
    ("content", "expected"),
    [(partition_table(1), ""), (partition_table(2), "partition!"), (bytes(8192), "partition!"), (None, "partition?")],
    ids=["sound", "deleted", "wiped", "cannot be opened"],
)
async def test_the_table_must_list_the_partition(host, content, expected):
    host.disk = content
    assert await host.faults() == expected


async def test_a_lun_that_may_block_is_not_read(host):
    host.cells["n1"] = [DEAD]
    assert "partition? the device is not read" in await host.reasons()
    assert "partx" not in host.started


@pytest.mark.parametrize("mounts", [{}, {"/var/lib/kubelet/plugins/x": "dm-1"}, {"/local": "sdz1"}])
async def test_only_luns_below_the_hosts_own_mounts_are_read(host, mounts):
    host.write("sys/block/sdz/sdz1", dev="65:145", partition="1")
    host.mount(mounts)
    await host.reasons()
    assert "partx" not in host.started
