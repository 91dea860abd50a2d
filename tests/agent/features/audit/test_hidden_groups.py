"""The check that LVM still finds the active volume groups that the host needs."""

import pytest

from agent.features.audit.readers.hidden_groups import NeededGroupReader
from store.codes.audit.mounts import VG_HIDDEN
from store.codes.maps import IO_HANGS
from store.errors import UnavailableError
from store.health.cells import MULTIPATH_MAP, STORAGE, Cell
from tests.agent.features.audit.mount_host import DEAD, GROUP_UUID, OTHER, MountHost, verdict

pytestmark = pytest.mark.anyio

FOUND = {"vg_uuid": f"{GROUP_UUID[:6]}-{GROUP_UUID[6:]}", "vg_missing_pv_count": "0"}


@pytest.fixture
def host(tmp_path):
    host = MountHost(tmp_path)
    host.add_volume()
    host.mount({"/srv": "dm-2"})
    return host


async def result(host):
    return verdict(host.run_check(VG_HIDDEN, await NeededGroupReader(host.audit_host()).read(True)))


@pytest.mark.parametrize(
    ("groups", "expected"),
    [([FOUND], "passed"), ([], "Warn"), ([FOUND | {"vg_uuid": "another"}], "Warn"), ([FOUND | {"vg_missing_pv_count": "1"}], "Warn")],
)
async def test_lvm_must_find_the_whole_group(host, groups, expected):
    host.groups = groups
    assert await result(host) == expected


@pytest.mark.parametrize(
    ("places", "files", "expected"),
    [
        ({}, {}, ""),
        ({"/rhev/data-center/mnt/blockSD/1/master": "dm-2"}, {}, ""),
        ({}, {"etc/fstab": "/dev/vg/lv /srv ext4 noauto"}, ""),
        ({}, {"etc/fstab": "/dev/vg/lv /srv ext4 _netdev"}, "Warn"),
        ({"/srv": "dm-3"}, {}, "Warn"),
        ({}, {"etc/pve/storage.cfg": "lvm: vms\n\tvgname vg"}, "Warn"),
        ({}, {"etc/pve/storage.cfg": "lvm: vms\n\tvgname vg\n\tnodes elsewhere"}, ""),
    ],
)
async def test_only_a_needed_group_is_checked(host, places, files, expected):
    host.device(3, "opened", "CRYPT-LUKS2-0123-opened", "dm-2")
    host.mount(places)
    host.change(files)
    host.access.is_proxmox_host = "etc/pve/storage.cfg" in files
    assert (await result(host), host.ran_lvm) == (expected, bool(expected))


async def test_the_group_of_a_storage_is_needed(host):
    host.mount({})
    host.cells["n1"].append(Cell(STORAGE, "vms", "healthy", (), {"type": "lvm", "vg": "vg"}))
    assert await result(host) == "Warn"


@pytest.mark.parametrize("cells", [[DEAD], []])
async def test_a_group_that_lvm_cannot_read_is_not_called_hidden(host, cells):
    host.cells["n1"] = cells
    assert await result(host) == "NotChecked" and not host.ran_lvm


async def test_lvm_does_not_run_while_another_map_blocks(host):
    host.cells["n1"].append(Cell(MULTIPATH_MAP, OTHER, "failed", (IO_HANGS,), {}))
    with pytest.raises(UnavailableError):
        await result(host)
    assert not host.ran_lvm


async def test_a_failed_report_is_no_verdict(host):
    host.groups = None
    with pytest.raises(UnavailableError):
        await result(host)


async def test_a_report_without_root_is_no_verdict(host, monkeypatch):
    reader = NeededGroupReader(host.audit_host())
    host.access.is_real = True
    monkeypatch.setattr("os.geteuid", lambda: 1000)
    with pytest.raises(UnavailableError):
        await reader.read(True)
