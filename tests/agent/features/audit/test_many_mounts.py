"""A host with more mounts and volume groups than fit into its cells."""

import msgspec
import pytest

from agent.features.audit.checks.core.objects import NO_WORKING_PATH
from agent.features.audit.checks.exclusive_mounts import CHECK
from agent.features.audit.facts import hidden_groups
from agent.features.audit.facts.mounts import TOO_MANY, MountReader
from agent.features.audit.model.check import Examined, NotChecked
from apply.cells.audit.facts import facts_cell
from apply.cells.audit.mounts import OMITS_EXCLUSIVE, ExclusiveMount, MountFacts, NeededGroup
from apply.cells.multipath_map import no_paths
from store.codes.audit.mounts import MOUNT_SOURCE_WRONG, MOUNT_WITHOUT_NETDEV, VG_HIDDEN
from store.codes.maps import NO_PATHS
from store.health.cells import MULTIPATH_MAP, Cell
from store.limits import limit
from tests.agent.features.audit.boot_host import WWID
from tests.agent.features.audit.evidence import evidence_of
from tests.agent.features.audit.mount_host import OTHER, WORKING, MountHost, verdict

pytestmark = pytest.mark.anyio

COUNT = 160
"""With long mount points, this many entries exceed both lists of the cell."""
LAST = "/dev/mapper/other /last ext4 _netdev"


@pytest.fixture
def host(tmp_path):
    host = MountHost(tmp_path)
    host.change({f"run/udev/data/b253:{minor}": f"E:ID_FS_TYPE=ext4\nE:ID_FS_UUID=u{minor}" for minor in (0, 9)})
    return host


async def facts_of(host, options="_netdev", last=LAST, *, is_local=False):
    lines = [f"/dev/mapper/data /srv/{'x' * 200}{number} ext4 {options}" for number in range(COUNT)]
    host.change({"etc/fstab": "\n".join([*lines, last])})
    audit_host = host.audit_host()
    audit_host.is_local = is_local
    facts = await MountReader(audit_host).read(True)
    assert is_local or len(msgspec.msgpack.encode(facts_cell(facts.SUBJECT, facts))) < limit("cell_bytes")
    return facts


async def test_the_size_of_a_cell_does_not_limit_a_local_audit(host):
    facts = await facts_of(host, "defaults", is_local=True)
    assert (len(facts.entries), len(facts.exclusive), facts.unknown) == (COUNT + 1, COUNT + 1, "")


async def test_sound_mounts_leave_only_the_comparison_between_nodes_not_checked(host):
    facts = await facts_of(host)
    assert len(facts.entries) < COUNT and facts.unknown == OMITS_EXCLUSIVE
    assert [verdict(host.run_check(code, facts)) for code in (MOUNT_WITHOUT_NETDEV, MOUNT_SOURCE_WRONG)] == ["passed", "passed"]
    assert verdict(host.run_check(CHECK.code, facts)) == "NotChecked"


async def test_an_omitted_entry_does_not_pass_while_its_lun_has_no_path(host):
    facts = await facts_of(host, last=f"/dev/mapper/other /last/{'x' * 220} ext4 _netdev")
    assert not [entry for entry in facts.entries if entry.target.startswith("/last")]
    host.cells["n1"].append(Cell(MULTIPATH_MAP, OTHER, "failed", (NO_PATHS,), {"paths": no_paths()}))
    for code in (MOUNT_WITHOUT_NETDEV, MOUNT_SOURCE_WRONG):
        gaps = [(result.reason, result.luns) for result in host.run_check(code, facts) if isinstance(result, NotChecked)]
        assert gaps == [(NO_WORKING_PATH.why, [OTHER])]


async def test_a_doubt_is_listed_before_the_sound_entries(host):
    facts = await facts_of(host, last=f"/dev/absent /{'x' * 220} ext4 _netdev")
    assert facts.entries[0].source_doubt and not facts.entries_unknown


@pytest.mark.parametrize("options", ["defaults", "x-systemd.wanted-by=a.target"], ids=["faults", "doubts"])
async def test_omitted_faults_and_doubts_keep_the_checks_of_the_boot_from_passing(host, options):
    facts = await facts_of(host, options)
    assert NotChecked("n1", TOO_MANY) in host.run_check(MOUNT_SOURCE_WRONG, facts)


async def test_the_writable_mounts_are_compared_first(host):
    facts = await facts_of(host, "ro,_netdev")
    assert len(facts.exclusive) < COUNT and facts.exclusive[0].target == "/last"


@pytest.mark.parametrize(("options", "expected"), [("rw", [(True, False)]), ("ro", [(True, True), (False, False)])])
async def test_a_mount_needs_no_room_beside_an_equal_entry(host, options, expected):
    host.change({"etc/fstab": f"/dev/mapper/data /srv ext4 {options}"})
    host.mount({"/srv": "dm-0"})
    facts = await MountReader(host.audit_host()).read(True)
    assert sorted(((mount.at_boot, mount.read_only) for mount in facts.exclusive), reverse=True) == expected


@pytest.mark.parametrize(("cells", "expected"), [([WORKING], "NotChecked"), ([], "passed")])
def test_a_node_with_the_lun_may_have_omitted_the_same_file_system(cells, expected):
    own = MountFacts(exclusive=[ExclusiveMount("u1", [WWID], "/srv", at_boot=True)])
    evidence = evidence_of(n1=[own], n2=[MountFacts(unknown=OMITS_EXCLUSIVE, exclusive=()), *cells])
    assert verdict([result for result in CHECK.run(evidence) if result.node == "n1"]) == expected


@pytest.mark.parametrize(
    ("are_found", "has_path", "is_local", "is_complete"),
    [(True, True, False, True), (False, True, False, False), (True, False, False, False), (False, True, True, True)],
    ids=["sound", "hidden", "unreadable", "local"],
)
async def test_only_sound_volume_groups_may_be_omitted(host, monkeypatch, are_found, has_path, is_local, is_complete):
    groups = {f"{number:032}": NeededGroup(f"{number:0100}", [WWID if has_path else OTHER]) for number in range(500)}
    monkeypatch.setattr(hidden_groups.NeededGroupReader, "_needed_groups", lambda *_: (groups, []))
    host.groups = [{"vg_uuid": uuid, "vg_missing_pv_count": "0"} for uuid in groups if are_found]
    audit_host = host.audit_host()
    audit_host.is_local = is_local
    facts = await hidden_groups.NeededGroupReader(audit_host).read(True)
    assert (len(facts.groups) == len(groups), facts.unknown) == (is_local, "" if is_complete else hidden_groups.TOO_MANY)
    assert all(isinstance(result, Examined) for result in host.run_check(VG_HIDDEN, facts)) == (are_found and has_path)
