"""Neither a boot nor a cure mounts one file system on two nodes, or a copy in place of its original."""

from pathlib import Path

import pytest

from agent.features.audit.checks.exclusive_mounts import CHECK
from agent.features.audit.facts.mounts import MountReader
from agent.features.audit.model.check import Warn
from apply.cells.audit.mounts import CopiedContent, MountFacts, NeededLunFacts, ReturnFacts
from store.codes.audit.mounts import MOUNT_SOURCE_WRONG
from tests.agent.features.audit.boot_host import WWID
from tests.agent.features.audit.evidence import evidence_of
from tests.agent.features.audit.mount_host import OTHER, WORKING, MountHost, verdict

pytestmark = pytest.mark.anyio


async def facts_of(root, options, *, mounted="", kind="ext4", uuid="u1", name="data"):
    host = MountHost(root)
    for minor in (0, 9):
        host.change({f"run/udev/data/b253:{minor}": f"E:ID_FS_TYPE={kind}\nE:ID_FS_UUID={uuid}"})
    host.change({"etc/fstab": f"/dev/mapper/{name} /srv {kind} {options}" if options else ""})
    host.change({"proc/self/mountinfo": f"1 1 0:0 / /srv rw - {kind} /dev/dm-0 {mounted}" if mounted else ""})
    return await MountReader(host.audit_host()).read(True)


@pytest.mark.parametrize(
    ("own", "other", "more", "expected"),
    [
        ("_netdev", "_netdev", {}, "Warn"),
        ("_netdev", "", {"mounted": "rw"}, "Warn"),
        ("ro", "", {"mounted": "rw"}, "Warn"),
        ("ro", "ro", {"mounted": "ro"}, "passed"),
        ("_netdev", "noauto", {}, "passed"),
        ("noauto", "", {"mounted": "rw"}, ""),
        ("_netdev", "_netdev", {"uuid": "another volume on the LUN"}, "passed"),
        ("_netdev", "_netdev", {"name": "other"}, "passed"),
    ],
)
async def test_an_entry_for_a_file_system_that_another_node_mounts(tmp_path, own, other, more, expected):
    evidence = evidence_of(n1=[await facts_of(tmp_path / "1", own)], n2=[await facts_of(tmp_path / "2", other, **more)])
    assert verdict([result for result in CHECK.run(evidence) if result.node == "n1"]) == expected


async def test_a_cluster_file_system_is_for_several_nodes(tmp_path):
    facts = await facts_of(tmp_path, "_netdev", mounted="rw", kind="ocfs2")
    assert verdict(list(CHECK.run(evidence_of(n1=[facts], n2=[facts])))) == ""


@pytest.mark.parametrize(("cells", "expected"), [([WORKING], "NotChecked"), ([], "passed")])
async def test_a_node_that_reports_no_mounts_may_mount_its_lun(tmp_path, cells, expected):
    evidence = evidence_of(n1=[await facts_of(tmp_path, "_netdev")], n2=[MountFacts(), *cells])
    assert verdict([result for result in CHECK.run(evidence) if result.node == "n1"]) == expected


@pytest.mark.parametrize(("original", "is_offered"), [(WWID, True), (OTHER, False), ("", False), (None, False)])
async def test_a_cure_keeps_the_mounted_one_of_two_copies_only_if_it_is_the_original(tmp_path, original, is_offered):
    host = MountHost(tmp_path)
    host.change({f"run/udev/data/b253:{minor}": "E:ID_FS_TYPE=ext4\nE:ID_FS_UUID=u1" for minor in (0, 9)})
    host.change({"etc/fstab": "UUID=u1 /srv ext4 _netdev", "dev/disk/by-uuid/u1": Path("dev/dm-9")})
    host.mount({"/srv": "dm-0"})
    copies = [] if original is None else [CopiedContent("ext4 u1", [WWID, OTHER], original, [WWID], place="/srv")]
    results = host.run_check(
        MOUNT_SOURCE_WRONG, await MountReader(host.audit_host()).read(True), NeededLunFacts(returned=ReturnFacts(copies=copies))
    )
    [warning] = [result for result in results if isinstance(result, Warn)]
    assert (WWID in warning.cure, "`sed" in warning.cure) == (is_offered, is_offered)
