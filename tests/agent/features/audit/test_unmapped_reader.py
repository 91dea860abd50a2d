"""What forbids the advice to create a map, read from the recorded tree of a real host whose maps have been removed."""

from collections import Counter
from functools import partial
from types import SimpleNamespace
from unittest.mock import AsyncMock, patch

import pytest

from agent.cluster.view.reported_cells import GivenCells
from agent.features.audit.facts.unmapped import UnmappedReader
from agent.host.readers.source import AuditHost
from apply.cells.node_facts import NodeFacts
from apply.files.host_paths import HostPaths
from apply.health.identify_paths import identify_path
from apply.host.kernel import disks
from apply.host.kernel.files import KernelFiles
from apply.host.run_command import HostProgramRunner
from apply.multipathd.topology import DaemonPath, DaemonSnapshot, Map, PathGroup, Topology
from apply.syntax.reader import read_conf
from apply.volumes.direct.disks import HostDisks
from tests.apply.host.captures import write_capture

pytestmark = pytest.mark.anyio

WWID = "360014050000000100004000800000000"
"""The LUN with the paths sda (8:0) and sdb."""
SESSIONS = "sys/class/iscsi_session/*/targetname"


class WithoutDaemon(GivenCells):
    def node_facts(self, node):
        return NodeFacts(daemon="not-installed")


class WithDaemon(GivenCells):
    def node_facts(self, node):
        return NodeFacts(daemon="running")


@pytest.fixture
def root(tmp_path):
    return write_capture(tmp_path, "iscsi", "in-map")


async def examined(root, files=None, *, retired=(), is_proxmox_host=False, has_maps=False, daemon=None):
    """Return the group of the LUN, or None. `files` are texts by name, or by a pattern for existing files."""
    for holder in () if has_maps else root.glob("sys/block/sd*/holders/*"):
        holder.unlink()
    for name, text in ({"proc/self/mountinfo": "", "dev/sda": "", "dev/sdc": ""} | (files or {})).items():
        for file in root.glob(name) if "*" in name else [root / name]:
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text)
    settings = SimpleNamespace(simulated_root=root, proxmox_dir=None)
    paths, programs = HostPaths(root / "etc/multipath", root / "state"), HostProgramRunner(read_only=True)
    access = SimpleNamespace(is_real=False, programs=programs, paths=paths, is_proxmox_host=is_proxmox_host)
    access.disks = partial(HostDisks, identify=identify_path)
    cells = WithoutDaemon({"n1": []}) if daemon is None else WithDaemon({"n1": []})
    host = AuditHost("n1", settings, access, cells, None, AsyncMock(return_value=daemon), retired=lambda: retired)
    facts = await UnmappedReader(host).read(requested=True)
    return next((group for group in facts.groups if WWID in (lun.wwid for lun in group.luns)), None)


async def test_the_maps_of_a_stopped_multipathd_still_count(root):
    assert await examined(root, has_maps=True) is None
    group = await examined(root)
    assert [obstacle.cause for obstacle in group.obstacles] == ["no-multipathd"]
    assert not (group.manager or group.users or group.named_in or group.is_boot_disk or group.is_retired)


def daemon_with_map(wwid, dev, config=""):
    mpath = Map(uuid=wwid, path_groups=(PathGroup(paths=(DaemonPath(dev),)),))
    return DaemonSnapshot(1, read_conf(config), Topology((mpath,)), {})


async def test_a_path_counts_although_multipathd_lists_a_deleted_one_with_its_name(root):
    group = await examined(root, daemon=daemon_with_map("3600other", "sda"))
    [lun] = [lun for lun in group.luns if lun.wwid == WWID]
    assert list(lun.devs) == ["sda", "sdb"]


async def test_an_exception_admits_a_local_disk_that_has_the_name_of_a_deleted_path(root):
    daemon = daemon_with_map("3600other", "sdz", 'blacklist {\n devnode "^sd"\n}\n')
    group = await examined(root, {"sys/block/sdz/dev": "65:144"}, daemon=daemon)
    assert "sdz" in group.obstacles[0].admits


async def test_the_kernel_is_not_asked_about_the_paths_of_maps(root):
    with patch.object(disks, "number", wraps=disks.number) as number:
        await examined(root, daemon=daemon_with_map(WWID, "sda"))
    asked = {call.args[1] for call in number.call_args_list}
    assert "sdb" in asked and "sda" not in asked


@pytest.mark.parametrize(
    ("files", "manager"),
    [
        ({SESSIONS: "iqn.2019-10.io.longhorn:pvc-1"}, "Longhorn"),
        ({"sys/block/emcpowera/dev": "120:0"}, "PowerPath"),
        ({"run/udev/data/b8:0": "E:ID_FS_TYPE=ceph_bluestore\n"}, "Ceph"),
        ({"run/udev/data/b8:0": "E:ID_FS_TYPE=ext4\n"}, ""),
        ({"var/lib/kubelet/config.yaml": ""}, "Kubernetes"),
    ],
)
async def test_other_software_may_manage_the_disk(root, files, manager):
    assert (await examined(root, files)).manager == manager


@pytest.mark.parametrize(("place", "is_boot_disk"), [("/", True), ("/srv", False)])
async def test_a_mounted_path_is_in_use(root, place, is_boot_disk):
    group = await examined(root, {"proc/self/mountinfo": f"1 0 8:0 / {place} rw - ext4 /dev/sda rw\n"})
    assert group.users and group.is_boot_disk == is_boot_disk


@pytest.mark.parametrize(
    ("line", "is_named", "is_boot_disk"),
    [("/dev/sda /srv", True, False), ("/dev/sda /", True, True), ("/dev/sdc /", False, False), (f"/dev/mapper/{WWID} /srv", False, False)],
)
async def test_a_boot_file_may_name_a_path(root, line, is_named, is_boot_disk):
    group = await examined(root, {"etc/fstab": f"{line} ext4 noauto 0 0\n"})
    assert (bool(group.named_in), group.is_boot_disk) == (is_named, is_boot_disk)


async def test_guests_that_are_not_read_may_name_a_path(root):
    assert "Proxmox" not in (await examined(root, {"etc/pve/x": ""})).unknown
    assert "Proxmox" in (await examined(root, is_proxmox_host=True)).unknown


async def test_a_retired_lun_is_marked(root):
    assert (await examined(root, retired=[WWID])).is_retired


async def test_the_devices_are_listed_and_identified_once_for_all_luns(root, monkeypatch):
    calls = Counter()
    for owner, name in ((disks, "inodes"), (HostDisks, "identity"), (KernelFiles, "attribute")):

        def counted(*arguments, name=name, function=getattr(owner, name), **options):  # noqa: B008
            calls[name, str(arguments[-1])] += 1
            return function(*arguments, **options)

        monkeypatch.setattr(owner, name, counted)
    assert len((await examined(root)).luns) > 1
    assert calls["inodes", str(root / "sys")] == 2 and calls["identity", "sda"] == 1
    assert calls["attribute", "sys/block/dm-0/dm/uuid"] <= 2
