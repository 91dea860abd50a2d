"""The problems of a mount that is missing after a boot, and of a host that runs on a copy of its LUN."""

from pathlib import Path

import msgspec
import pytest

from agent.cluster.view.reported_cells import GivenCells
from agent.features.accept.plan import accept
from agent.features.audit.facts import needed
from agent.features.audit.model.check import Warn
from agent.features.incidents.observation import Observation
from agent.host.storage.proxmox_targets import Targets
from agent.host.storage.volume_groups import volume_history
from apply.cells.audit.facts import facts_cell, read_facts
from apply.cells.audit.mounts import CopiedContent, MissingMount, NeededLunFacts, ReturnFacts
from apply.cells.direct_disks import DirectDisk, direct_disk_cells
from apply.cells.multipath_map import with_uses
from apply.volumes.boot.boot_mounts import BootMount
from apply.volumes.boot.needs import decode_list
from apply.volumes.boot.origins import Origin
from apply.volumes.inventory.model import Process
from apply.volumes.inventory.processes import Processes
from apply.volumes.vg_health import VolumeHistory
from scripts.golden.host import after_boot
from store.codes.audit.mounts import DATA_ON_OTHER_LUN, FILE_SYSTEM_COPIED, MOUNT_MISSING_AFTER_BOOT, RUNNING_ON_COPY
from store.codes.audit.mounts import LUN_MISSING_AFTER_BOOT as LUN_MISSING
from store.health.cells import Cell
from store.replica.feature_level import LEVEL_KEY, MAX_LEVEL, level_value
from tests.agent.features.audit.boot_host import WWID
from tests.agent.features.audit.mount_host import OTHER, WORKING
from tests.agent.features.audit.rebooting_host import RUNNING, host_with_fstab

pytestmark = pytest.mark.anyio

ORIGINAL, COPY = 0, 9
"""The minor numbers of the two maps."""


@pytest.fixture
def host(tmp_path, monkeypatch):
    return host_with_fstab(tmp_path, monkeypatch)


# -- missing mounts --


async def test_a_missing_mount_is_an_error_until_it_is_mounted(host):
    await host.lose_mount()
    host.uptime = needed.BOOT_SECONDS - 1
    assert await host.problems() == {} and host.is_undecided
    host.uptime += 1
    [(code, warning)] = (await host.problems(requested=False)).items()
    assert (code, list(warning.luns)) == (MOUNT_MISSING_AFTER_BOOT, [WWID])
    assert "`mount /srv`" in warning.cure and "empty directory" in warning.cure
    host.change({"sys/block/dm-0/stat": "1 0 0 0 7"})
    host.restart_agent()
    assert list(await host.problems()) == [code]
    host.mount({"/srv": "dm-0"})
    assert await host.problems(requested=False) == {} and not host.is_undecided
    host.mount({})
    host.restart_agent()
    await host.problems()
    host.uptime += 100
    assert await host.problems() == {}, "an admin has unmounted it"


@pytest.mark.parametrize("line", ["", "UUID=u1 /srv ext4 noauto", "UUID=u1 /srv ext4 x-systemd.automount", "UUID=u1 none swap"])
@pytest.mark.parametrize("before_boot", [True, False])
async def test_a_mount_that_the_boot_does_not_start_is_no_error(host, line, before_boot):
    host.change({"etc/fstab": line} if before_boot else {})
    await host.lose_mount()
    host.change({"etc/fstab": line})
    assert await host.problems() == {} and not host.is_undecided


async def test_an_upgrade_alone_misses_no_mount(host):
    await host.reboot()
    assert await host.problems() == {} and not host.is_undecided


@pytest.mark.parametrize(("writes", "expected"), [(7, []), (0, [MOUNT_MISSING_AFTER_BOOT])])
async def test_a_late_agent_takes_writes_as_the_sign_of_an_ended_mount(host, writes, expected):
    await host.problems()
    host.boot += 1
    host.change({"sys/block/dm-0/stat": f"1 0 0 0 {writes}"})
    host.restart_agent()
    await host.problems()
    host.uptime += needed.LOGIN_SECONDS
    assert list(await host.problems()) == expected


@pytest.mark.parametrize("cause", ["remote-fs", "fsck"])
async def test_a_mount_is_late_while_the_boot_is_working_on_it(host, monkeypatch, cause):
    programs = [Process(7, "e2fsck")] if cause == "fsck" else []
    monkeypatch.setattr(Processes, "openers", lambda *_: programs)
    host.change({"run/nologin": "" if cause == "remote-fs" else None})
    await host.lose_mount()
    assert await host.problems() == {} and host.is_undecided
    programs.clear()
    host.change({"run/nologin": None})
    assert await host.problems() == {} and host.is_undecided
    host.uptime += needed.TICK_SECONDS
    assert list(await host.problems()) == [MOUNT_MISSING_AFTER_BOOT]


async def test_the_return_of_the_lun_does_not_resolve_the_problem(host):
    await host.reboot_without_lun()
    assert list(await host.problems()) == [LUN_MISSING] and not host.is_undecided
    host.cells["n1"] = [WORKING]
    assert await host.problems() == {} and host.is_undecided
    host.device(0, "data", f"mpath-{WWID}", "sda")
    assert await host.problems() == {} and host.is_undecided
    host.uptime += needed.TICK_SECONDS
    assert list(await host.problems()) == [MOUNT_MISSING_AFTER_BOOT]


@pytest.mark.parametrize(
    ("places", "is_missing"), [({"/real": "dm-0"}, False), ({"/": "dm-9", "/srv": "dm-9"}, True), ({"/mnt": "dm-0"}, True)]
)
async def test_only_the_entrys_own_place_counts_as_mounted(host, places, is_missing):
    await host.lose_mount()
    host.change({"srv": Path("real")})
    host.mount(places)
    assert bool(await host.problems()) == is_missing


@pytest.mark.parametrize("cause", ["copy", "no source", "other LUN", "kernel name"])
async def test_no_command_mounts_what_may_be_another_disk(host, cause):
    sources = {"no source": "LABEL=earlier", "kernel name": "/dev/dm-0"}
    host.change({"etc/fstab": f"{sources.get(cause, 'UUID=u1')} /srv ext4 _netdev"})
    host.label(ORIGINAL)
    await host.lose_mount()
    host.label(COPY, uuid="u1" if cause == "copy" else "u2")
    host.change({"dev/disk/by-uuid/u1": Path("dev/dm-9" if cause == "other LUN" else "dev/dm-0")})
    assert "`mount" not in (await host.problems())[MOUNT_MISSING_AFTER_BOOT].cure


def peer(*, uses=(), returned=ReturnFacts(), direct=()):  # noqa: B008
    facts = NeededLunFacts(returned=returned)
    return [RUNNING, WORKING if uses is None else with_uses(WORKING, uses), facts_cell(facts.SUBJECT, facts), *direct_disk_cells(direct, 0)]


@pytest.mark.parametrize(
    ("cells", "kind", "is_silent", "has_command"),
    [
        (peer(), "ext4", False, True),
        (peer(), "ext4", True, False),
        (peer(uses=["mount:/srv"]), "ext4", False, False),
        (peer(uses=["pv:vg"]), "ext4", False, False),
        (peer(uses=None), "ext4", False, False),
        (peer(direct=[DirectDisk(dev="sdb", wwid=WWID)]), "ext4", False, False),
        (peer(returned=None), "ext4", False, False),
        (peer()[:-1], "ext4", False, False),
        (peer(returned=ReturnFacts(missing=[MissingMount("/srv", [WWID])])), "ext4", False, False),
        (peer(uses=["mount:/srv"]), "ocfs2", False, True),
    ],
)
async def test_no_command_mounts_a_file_system_on_two_nodes(host, cells, kind, is_silent, has_command):
    host.change({"etc/fstab": f"UUID=u1 /srv {kind} _netdev"})
    await host.lose_mount()
    host.cells["n2"] = cells
    cure = (await host.problems(silent=["n2"] * is_silent))[MOUNT_MISSING_AFTER_BOOT].cure
    assert ("`mount /srv`" in cure) == has_command


@pytest.mark.parametrize("code", [MOUNT_MISSING_AFTER_BOOT, RUNNING_ON_COPY, DATA_ON_OTHER_LUN])
async def test_the_problem_makes_an_incident_and_can_be_accepted(memory_cluster, code):
    node = memory_cluster("n1")["n1"]
    await node.writer.record({LEVEL_KEY: level_value(MAX_LEVEL)})
    luns = [WWID, OTHER] if code == RUNNING_ON_COPY else [WWID]
    returned = ReturnFacts(copies=[CopiedContent("ext4 u1", luns, OTHER, [WWID], [WWID], "boot-2", "/srv")])
    facts = NeededLunFacts(returned=ReturnFacts(missing=[MissingMount("/srv", [WWID], "boot-1")]) if "mount" in code else returned)
    node.runner.observe([facts_cell(facts.SUBJECT, facts), RUNNING, WORKING])
    [problem] = node.status()["problems"]
    assert problem["code"] == code and "accept ID" not in str(problem)
    assert [fault.headline.code for fault in Observation(node.shown().problems).faults] == [code]
    await accept(node.shown().problems, node.writer, [problem["id"]], reason="x", expires_seconds=None, shown=None, dry_run=False)
    assert node.status()["problems"] == []


# -- copies --


async def see_original_and_copy(host, kind):
    host.label(ORIGINAL, kind)
    host.use(ORIGINAL, kind)
    assert await host.problems() == {}
    host.label(COPY, kind)
    return await host.problems()


@pytest.mark.parametrize("kind", ["ext4", "LVM2_member"])
async def test_a_boot_onto_the_snapshot_is_an_error_until_the_move_is_accepted(host, kind):
    is_group = kind == "LVM2_member"
    assert list(await see_original_and_copy(host, kind)) == ([] if is_group else [FILE_SYSTEM_COPIED])
    assert host.history() == ({"u1": VolumeHistory(WWID, frozenset({WWID}))} if is_group else {})
    for _ in range(2):
        await host.boot_on(COPY, kind)
        [(code, warning)] = (await host.problems()).items()
        assert code == RUNNING_ON_COPY and f"runs on {OTHER}, which is a copy of its LUN {WWID}" in warning.evidence
    assert warning.cure.offers_acceptance and "unmap" not in warning.cure.text.lower() and "import" not in warning.cure.text
    host.accept(code, warning)
    assert RUNNING_ON_COPY not in await host.problems(requested=False)
    assert [(content.original, list(content.strayed)) for content in host.facts.returned.copies] == [(OTHER, [])]
    await host.boot_on(ORIGINAL, kind)
    assert list((await host.problems())[RUNNING_ON_COPY].luns) == [WWID]


async def test_the_copy_may_have_new_data_even_after_a_boot_onto_the_original(host):
    await see_original_and_copy(host, "LVM2_member")
    await host.boot_on(COPY, "LVM2_member")
    await host.boot_on(ORIGINAL, "LVM2_member")
    warning = (await host.problems())[RUNNING_ON_COPY]
    assert host.history() == {"u1": VolumeHistory(WWID, frozenset({WWID, OTHER}))}
    host.accept(RUNNING_ON_COPY, warning)
    assert await host.problems() == {} and host.history() == {"u1": VolumeHistory(WWID, frozenset({WWID}))}
    await host.boot_on(COPY, "LVM2_member")
    await host.boot_on(ORIGINAL, "LVM2_member")
    assert list(await host.problems()) == [RUNNING_ON_COPY], "the old acceptance does not cover a new move"


@pytest.mark.parametrize("kind", ["ext4", "LVM2_member"])
async def test_a_migration_is_only_a_warning(host, kind):
    await see_original_and_copy(host, kind)
    host.remove_lun()
    await host.boot_on(COPY, kind)
    assert host.is_undecided and not any(isinstance(item, Warn) for _, item in host.last), "the original may only be late"
    [(code, warning)] = (await host.problems(requested=False)).items()
    assert code == DATA_ON_OTHER_LUN
    host.accept(code, warning)
    assert await host.problems() == {}


async def test_pvmove_is_no_move(host):
    host.label(COPY, "LVM2_member", "u2")
    host.label(ORIGINAL, "LVM2_member")
    for minor in (ORIGINAL, COPY):
        host.use(minor, "LVM2_member")
        assert await host.problems() == {} and not host.facts.returned.copies


@pytest.mark.parametrize("is_booting", [False, True])
async def test_without_a_record_neither_lun_is_the_copy(host, is_booting):
    host.label(COPY)
    host.use(COPY, "ext4")
    if is_booting:  # the snapshot arrives first in the agent's first boot
        host.uptime = 60.0
        await host.problems()
    host.label(ORIGINAL)
    warning = (await host.problems())[FILE_SYSTEM_COPIED]
    assert "unknown which" in warning.evidence and list(warning.luns) == [WWID, OTHER]
    host.label(ORIGINAL, uuid="")
    await host.boot_on(COPY, "ext4")
    await host.problems()
    host.label(ORIGINAL)
    assert "unknown which" in (await host.problems())[FILE_SYSTEM_COPIED].evidence, "a late LUN is not the copy"
    host.label(ORIGINAL, uuid="")
    await host.problems()
    host.label(ORIGINAL)
    assert f"has a copy on {WWID}" in (await host.problems())[FILE_SYSTEM_COPIED].evidence, "an admin has chosen"


@pytest.mark.parametrize("kind", ["btrfs", "zfs_member", "linux_raid_member"])
@pytest.mark.parametrize(("members", "is_copy"), [("ab", False), (("", ""), False), ("aa", True)])
async def test_members_of_one_file_system_are_no_copies(host, kind, members, is_copy):
    for minor, member in zip((ORIGINAL, COPY), members, strict=True):
        host.label(minor, kind, member=member)
    assert bool(await host.problems()) == is_copy


async def test_the_file_systems_of_others_are_ignored(host):
    host.change({"etc/fstab": ""})
    host.label(ORIGINAL)
    host.label(COPY)
    host.mount({"/var/lib/kubelet/pods/1/volumes/mount": "dm-0"})
    await host.problems()
    assert not host.facts.returned.copies


@pytest.mark.parametrize("places", [{"/srv": "dm-0", "/restore": "dm-9"}, {"/restore": "dm-9"}])
async def test_a_snapshot_that_is_mounted_for_a_restore_is_no_problem(host, places):
    host.change({"etc/fstab": "/dev/mapper/data /srv ext4 _netdev"})
    assert await see_original_and_copy(host, "ext4") == {}
    host.mount(places)
    assert await host.problems() == {}


async def test_a_snapshot_without_a_map_is_found(host):
    device = "sys/devices/platform/host1/session1/target1:0:0/1:0:0:7"
    host.write(device, wwid="naa.6001")
    host.change(
        {"sys/block/sdq/device": Path(device), "sys/block/sdq/dev": "65:0", "run/udev/data/b65:0": "E:ID_FS_TYPE=ext4\nE:ID_FS_UUID=u1"}
    )
    host.label(ORIGINAL)
    assert list((await host.problems())[FILE_SYSTEM_COPIED].luns) == ["36001", WWID]


def test_the_use_of_the_copy_on_another_node_is_part_of_the_history():
    def report(original, used):
        facts = NeededLunFacts(returned=ReturnFacts(copies=[CopiedContent("LVM2_member a-b", [WWID, OTHER], original, [used])]))
        return [facts_cell(facts.SUBJECT, facts)]

    cells = GivenCells({"n1": report(WWID, WWID), "n2": report(OTHER, OTHER)})
    assert volume_history(cells, "n1") == {"ab": VolumeHistory(WWID, frozenset({WWID, OTHER}))}
    assert with_uses(WORKING, ["twin:vg"]).detail["flags"] == ["vg-on-two-luns"]


def test_the_released_formats_are_read():
    directory = Path(__file__).parents[3] / "data/golden/after_boot-1"
    cell = msgspec.msgpack.decode((directory / "needed-luns.cell").read_bytes(), type=Cell)
    assert msgspec.json.encode(read_facts(cell, NeededLunFacts)) == msgspec.json.encode((after_boot.FACTS, ""))
    assert decode_list((directory / "origins.record").read_bytes(), list[Origin]) == after_boot.ORIGINS
    assert decode_list((directory / "mounts.record").read_bytes(), list[BootMount]) == after_boot.MOUNTS
    assert msgspec.json.decode((directory / "targets.record").read_bytes(), type=Targets) == after_boot.TARGETS
    assert decode_list(b"\xff{", list[Origin]) == decode_list(b"\xff{", list[BootMount]) == []
