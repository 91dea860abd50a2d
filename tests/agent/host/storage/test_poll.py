"""The storage poll loop on a fake host: a directory tree, with stub programs."""

import asyncio
from collections.abc import AsyncIterator, Mapping
from pathlib import Path
from typing import Any

import pytest
from structlog.testing import capture_logs

from agent.base.settings.schema import MultipathSettings
from agent.host.shared_state import HostState
from agent.host.storage import lvm_cache, poll, users
from agent.host.storage.logins import FIRST_LOGIN_SECONDS
from agent.host.storage.lvm_cache import LVM_REFRESH_POLLS, may_block_io, refresh_polls
from apply.cells.storage import VolumeGroupDetail
from apply.cells.storage_lock import StorageLock
from apply.config.login_portals import PortalPolicy
from apply.host.run_command import HostProgramRunner
from scripts.cluster.patience import patient
from store.health.cells import MULTIPATH_MAP, STORAGE, Cell
from tests.agent.host.storage.rig import IQN, A, B, Rig
from tests.apply.health.nvme.subsystems import diagnose, subsystem
from tests.support.stand_ins import make_storage_loop
from tests.support.waiting import until

pytestmark = pytest.mark.anyio

SAN = {f"wwid/{A}": {}, f"wwid/{B}": {}, "storage/san": {"type": "multipath"}}
VM = SAN | {"storage/vm": {"type": "lvm", "vgname": "vg", "base": f"san:{A}"}}
TGT = {"type": "iscsi", "target": IQN, "portals": "10.0.1.10,10.0.2.10", "multipath": "1"}


@pytest.fixture
async def rig(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, request: pytest.FixtureRequest) -> AsyncIterator[Rig]:
    made = Rig(tmp_path, monkeypatch, getattr(request, "param", "manage"))
    task = asyncio.create_task(made.loop.run())
    yield made
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    # What it ran at that moment was killed.
    await asyncio.wait_for(asyncio.gather(*(process.wait() for process in made.tools._stuck)), patient(20))


async def test_an_empty_host_has_no_storage_cells(rig: Rig) -> None:
    rig.program("lvm", "exit 1")
    await rig.wait_for_scans()
    assert rig.cells() == {} and not rig.state.poll.is_set() and rig.calls() == [], "LVM is not asked where there is nothing to ask"


async def test_the_users_of_a_map_are_in_its_cell(rig: Rig) -> None:
    rig.program("dmsetup", "echo 253 0 0")
    rig.dm(0, f"mpath-{A}", "pool")
    await until("the map is reported as unused", lambda: rig.used_by() == [])
    rig.dm(1, "LVM-" + "a" * 64, "vg-lv", 0)
    await until("it is seen", lambda: rig.used_by() == ["pv:vg"])
    assert rig.state.poll.is_set() and rig.used_by(B) is None, "an unscanned map has no usage information"


async def test_cells_that_stay_the_same_objects_follow_their_uses(rig: Rig) -> None:
    rig.program("dmsetup", "echo 253 0 0")
    rig.dm(0, f"mpath-{A}", "pool")
    cells = [Cell(MULTIPATH_MAP, wwid, "healthy", (), {"flags": []}) for wwid in (A, B)]
    await until("nothing uses it", lambda: rig.loop.cells(cells)[0].detail.get("used_by") == [])
    rig.dm(1, "LVM-" + "a" * 64, "vg-lv", 0)
    await until("something does", lambda: rig.loop.cells(cells)[0].detail.get("used_by") == ["pv:vg"])
    before = rig.loop.cells(cells)
    cells[1] = Cell(MULTIPATH_MAP, B, "failed", (), {"flags": ["io-hangs"]})
    after = rig.loop.cells(cells)
    assert after[0] is before[0] and after[1] is cells[1]
    assert rig.loop.maps.blocks_io and rig.loop.maps.readable == {A}


async def test_a_map_is_reported_as_unused_only_if_its_openers_are_known(rig: Rig) -> None:
    rig.program("dmsetup", "echo 253 0 0")
    rig.dm(0, f"mpath-{A}", "pool")
    await until("nothing does", lambda: rig.used_by() == [])
    for script in ("echo garbage", "echo 253 0 0; exit 1", "echo 253 0 -1", "echo 253 9 0"):
        rig.program("dmsetup", script)
        await until("it is not known", lambda: rig.used_by() is None)
        rig.program("dmsetup", "echo 253 0 0")
        await until("nothing does", lambda: rig.used_by() == [])
    (rig.programs / "dmsetup").unlink()
    await until("it is not known", lambda: rig.used_by() is None)


async def test_a_report_that_a_map_is_unused_expires_when_scans_stop(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    rig.program("dmsetup", "echo 253 0 0; echo 253 1 0")
    rig.dm(0, f"mpath-{A}", "pool")
    rig.dm(1, f"mpath-{B}", "other")
    rig.dm(2, "LVM-" + "a" * 64, "vg-lv", 1)
    await until("the usage is reported", lambda: rig.used_by() == [] and rig.used_by(B) == ["pv:vg"])
    monkeypatch.setattr(users, "scan_usage", lambda *_: 1 / 0)
    rig.now += poll.STORAGE_STALE_SECONDS + 1
    await until("it is not known any more", lambda: rig.used_by() is None)
    assert rig.used_by(B) == ["pv:vg"], "a map in use is still reported"
    monkeypatch.undo()


@pytest.mark.slow
async def test_an_incomplete_scan_does_not_refresh_the_usage(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    """The scan finds the users of the maps and then fails. Its result is not published, so the old one keeps its age."""
    rig.program("dmsetup", "echo 253 0 0")
    rig.dm(0, f"mpath-{A}", "pool")
    await until("it is free", lambda: rig.used_by() == [])
    monkeypatch.setattr(poll, "count_iscsi_sessions", lambda _: 1 / 0)
    rig.dm(1, "LVM-" + "a" * 64, "vg-lv", 0)
    rig.now += poll.STORAGE_STALE_SECONDS + 1
    await rig.wait_for_scans(4)
    assert rig.used_by() is None
    monkeypatch.undo()
    await until("it is used", lambda: rig.used_by() == ["pv:vg"])


async def test_storages_do_not_stay_healthy_when_scans_stop(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    rig.configure(VM | {"storage/tgt": TGT, "storage/bare": {"type": "lvm", "vgname": "vg"}})
    rig.reports({})
    rig.dm(0, f"mpath-{A}", "pool")
    rig.session(1, "10.0.1.10")
    await until(
        "the storages are reported", lambda: rig.cells().get("vm") and rig.cells()["vm"].state == "healthy" and "groups" in rig.cells()
    )
    monkeypatch.setattr(users, "scan_usage", lambda *_: 1 / 0)
    rig.now += poll.STORAGE_STALE_SECONDS - 1
    assert rig.cells()["vm"].state == "healthy" and not rig.loop.is_stale
    rig.now += 2
    rig.configure(VM | {"storage/tgt": TGT, "storage/new": {"type": "lvm", "vgname": "x"}})
    found = rig.cells()
    assert rig.loop.is_stale and {name: (cell.state, cell.reasons) for name, cell in found.items() if name != "groups"} == dict.fromkeys(
        ("vm", "tgt", "bare", "new"), ("unknown", ("storages-not-looked-at",))
    )
    assert found["vm"].detail["last"] == {"state": "healthy", "reasons": [], "flags": []} and found["vm"].detail["size_bytes"] == 100
    assert found["groups"].state == "healthy", "what was inferred from it stays known"
    monkeypatch.undo()
    await until("they are looked at again", lambda: rig.cells()["vm"].state == "healthy")
    assert not rig.loop.is_stale and "last" not in rig.cells()["vm"].detail


async def test_storages_that_were_never_scanned_are_reported_after_a_timeout(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(users, "scan_usage", lambda *_: 1 / 0)
    rig.configure(VM)
    await until("no look ends", lambda: not rig.state.storages.is_set())
    assert rig.cells() == {}
    rig.now += poll.STORAGE_STALE_SECONDS + 1
    assert rig.cells()["vm"].reasons == ("storages-not-looked-at",)


async def test_lvm_waits_until_it_is_known_whether_io_hangs(rig: Rig) -> None:
    rig.configure(VM)
    rig.reports({})
    rig.dm(0, f"mpath-{A}", "pool")
    await rig.wait_for_scans(5)
    assert rig.calls("lvm") == [] and not rig.loop.maps.polled
    last = {"state": "failed", "reasons": [], "flags": ["io-hangs"]}
    rig.loop.cells([Cell(MULTIPATH_MAP, A, "unknown", ("daemon-down",), {"last": last})])
    assert rig.loop.maps.polled and rig.loop.maps.blocks_io, "the last reply counts while multipathd is unreachable"
    await rig.wait_for_scans(5)
    assert rig.calls("lvm") == []
    rig.loop.cells([Cell(MULTIPATH_MAP, A, "unknown", ("daemon-down",), {"alias": None})])
    assert rig.loop.maps.has_unknown and not rig.loop.maps.blocks_io, "the map's state has never been known"
    await rig.wait_for_scans(5)
    assert rig.calls("lvm") == []
    await until("the reason is reported", lambda: rig.loop._cells[0].reasons == ("map-unknown",))
    rig.loop.cells([Cell(MULTIPATH_MAP, A, "unknown", ("daemon-down",), {"last": last | {"flags": 5}})])
    await until("LVM is asked", lambda: rig.calls("lvm"))


async def test_a_map_that_is_suspended_hangs_too(rig: Rig) -> None:
    rig.configure(VM)
    rig.reports({})
    rig.dm(0, f"mpath-{A}", "pool")
    rig.loop.cells([Cell(MULTIPATH_MAP, A, "degraded", ("path-lost", "suspended"), {"flags": []})])
    await rig.wait_for_scans(5)
    assert rig.loop.maps.blocks_io and rig.calls("lvm") == []
    rig.loop.cells([Cell(MULTIPATH_MAP, A, "degraded", ("path-lost",), {"flags": []})])
    await until("LVM is asked", lambda: rig.calls("lvm"))


@pytest.mark.parametrize(
    ("controllers", "ana", "hanging"),
    [("connecting", "optimized", {"eui.1", "eui.2"}), ("live", "inaccessible", {"eui.2"})],
)
async def test_lvm_waits_while_a_namespace_hangs(rig: Rig, controllers: str, ana: str, hanging: set[str]) -> None:
    rig.configure(VM)
    rig.reports({})
    [cell] = diagnose(subsystem(controllers, controllers, ("optimized", "optimized"), (ana, ana)))
    assert may_block_io(cell)
    rig.loop.cells([cell])
    await rig.wait_for_scans(5)
    assert rig.calls("lvm") == [] and rig.loop.maps.hanging & {"eui.1", "eui.2"} == hanging
    rig.loop.cells(diagnose(subsystem("live", "dead", ("optimized", "optimized"), ("optimized", "optimized"))))
    await until("LVM is asked while one controller works", lambda: rig.calls("lvm"))
    assert rig.loop.maps.readable == {"eui.1", "eui.2"}


async def test_a_group_without_active_volumes_is_known_from_lvm(rig: Rig) -> None:
    rig.configure(VM)
    rig.reports({})
    rig.dm(0, f"mpath-{A}", "pool")
    await until("it is seen", lambda: rig.used_by() == ["pv:vg"] and "vm" in rig.cells())
    cell = rig.cells()["vm"]
    assert (cell.state, cell.detail["size_bytes"], cell.detail["active"], cell.detail["on"]) == ("healthy", 100, False, [A])
    assert "groups" not in rig.cells(), "the storage names its base: nothing has to be inferred"


async def test_volume_groups_are_reported_for_a_storage_without_a_base(rig: Rig) -> None:
    rig.configure(SAN | {"storage/vm": {"type": "lvm", "vgname": "vg"}})
    rig.reports({})
    rig.dm(0, f"mpath-{A}", "pool")
    await until("the groups are reported", lambda: "groups" in rig.cells())
    assert rig.cells()["groups"].detail == {"groups": {A: ["vg"]}}


async def test_lvm_is_queried_on_change_and_periodically(rig: Rig) -> None:
    rig.configure(VM)
    rig.reports({})
    rig.dm(0, f"mpath-{A}", "pool")
    await until("LVM was asked", lambda: rig.used_by() is not None and "vm" in rig.cells())
    asked, begun = len(rig.calls("lvm pvs")), rig.scans
    await rig.wait_for_scans(3 * LVM_REFRESH_POLLS)
    more, scans = len(rig.calls("lvm pvs")) - asked, rig.scans - begun
    assert 1 <= more <= scans / LVM_REFRESH_POLLS + 1
    rig.reports({"vg_name": "renamed"})
    rig.dm(1, "LVM-" + "a" * 64, "x-y", 0)
    before = rig.scans
    await until("what changed is seen", lambda: rig.cells()["vm"].state == "missing")
    assert rig.scans - before <= LVM_REFRESH_POLLS, "immediately, not at the next periodic refresh"


def test_lvm_is_queried_less_often_on_a_host_with_many_luns() -> None:
    assert [refresh_polls(luns, has_storage=True) for luns in (0, 20, 50, 1000)] == [6, 6, 16, 30]
    assert refresh_polls(1, has_storage=False) == 30


async def test_lvm_is_asked_again_when_a_lun_can_be_read_again(rig: Rig) -> None:
    """The map exists throughout, so no device is added or removed."""
    rig.configure(VM)
    rig.reports({"vg_name": "", "vg_uuid": "", "pv_uuid": ""})
    rig.dm(0, f"mpath-{A}", "pool")
    rig.loop.cells([Cell(MULTIPATH_MAP, A, "failed", ("no-usable-path",), {"flags": []})])
    await until("its LUN is to blame", lambda: rig.loop._cells and rig.loop._cells[0].reasons == ("vg-lun-lost",))
    rig.reports({})
    before = rig.scans
    rig.loop.cells([Cell(MULTIPATH_MAP, A, "healthy", (), {"flags": []})])
    await until("the group is there", lambda: rig.loop._cells[0].state == "healthy")
    assert rig.scans - before < LVM_REFRESH_POLLS


async def test_a_group_that_another_node_has_is_not_to_be_created_here(rig: Rig) -> None:
    rig.configure(SAN | {"storage/vm": {"type": "lvm", "vgname": "vg"}})
    rig.reports({"vg_name": "", "vg_uuid": "", "pv_uuid": ""})
    rig.dm(0, f"mpath-{A}", "pool")
    rig.loop.cells([Cell(MULTIPATH_MAP, A, "healthy", (), {"flags": []})])
    await until("no node has the group", lambda: rig.loop._cells and rig.loop._cells[0].reasons == ("vg-missing",))
    rig.elsewhere["n2"] = Cell(STORAGE, "vm", "healthy", (), {"type": "lvm", "size_bytes": 100, "on": [A]})
    await until("n2 has it", lambda: rig.loop._cells[0].reasons == ("vg-elsewhere",))
    assert rig.loop._cells[0].detail["elsewhere"] == ["n2"]


async def test_a_group_that_another_node_has_just_created_is_found_without_a_warning(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("agent.host.storage.lvm_cache.refresh_polls", lambda *_, **__: 10**9)
    rig.configure(SAN | {"storage/vm": {"type": "lvm", "vgname": "vg"}})
    rig.reports({"vg_name": "", "vg_uuid": "", "pv_uuid": ""})
    rig.dm(0, f"mpath-{A}", "pool")
    rig.loop.cells([Cell(MULTIPATH_MAP, A, "healthy", (), {"flags": []})])
    await until("no node has the group", lambda: rig.loop._cells and rig.loop._cells[0].reasons == ("vg-missing",))
    rig.reports({})
    rig.elsewhere["n2"] = Cell(STORAGE, "vm", "healthy", (), {"type": "lvm", "size_bytes": 100, "on": [A]})
    await until("the group is found", lambda: rig.loop._cells[0].state == "healthy")


async def test_a_missing_group_of_proxmox_is_looked_for_at_once_and_then_more_often(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    asked = []
    monkeypatch.setattr("agent.host.storage.lvm_cache.refresh_polls", lambda _, *, has_storage: asked.append(has_storage) or 10**9)
    rig.reports({"vg_name": "", "vg_uuid": "", "pv_uuid": ""})
    rig.dm(0, f"mpath-{A}", "pool")
    rig.loop.cells([Cell(MULTIPATH_MAP, A, "healthy", (), {"flags": []})])
    await until("LVM has answered", lambda: rig.loop.lvm_state.report and asked)
    rig.reports({})
    await rig.wait_for_scans(3)
    assert not rig.loop.lvm_state.report.named("vg") and not any(asked)
    rig.loop.look_for_groups(frozenset({"proxmox:vm"}))
    await until("the group is found", lambda: rig.loop.lvm_state.report.named("vg") and asked[-1])


@pytest.mark.parametrize(("nodes", "flags"), [("n1,n2", ["shared-autoactivation"]), ("n1", [])])
async def test_a_shared_group_that_each_node_activates_is_flagged(rig: Rig, nodes: str, flags: list[str]) -> None:
    rig.configure(VM | {"storage/vm": VM["storage/vm"] | {"nodes": nodes}})
    rig.volumes = [{"lv_autoactivation": "enabled"}]
    rig.reports({"vg_autoactivation": "enabled"})
    rig.dm(0, f"mpath-{A}", "pool")
    await until("the flags are reported", lambda: rig.cells().get("vm") and rig.cells()["vm"].detail.get("flags") == flags)
    assert rig.cells()["vm"].state == "healthy"


async def test_a_shared_group_is_reported_with_the_volumes_that_the_boot_needs(rig: Rig) -> None:
    (rig.root / "etc").mkdir()
    (rig.root / "etc/fstab").write_text("/dev/vg/lv /srv ext4 _netdev 0 0\n")
    rig.configure(VM)
    rig.volumes = [{"lv_name": "lv", "lv_autoactivation": "enabled"}]
    rig.reports({"vg_autoactivation": "enabled"})
    rig.dm(0, f"mpath-{A}", "pool")
    await until("the volume is reported", lambda: "vm" in rig.cells() and rig.cells()["vm"].detail.get("needed") == ["lv"])
    assert rig.cells()["vm"].detail["flags"] == []


async def test_a_request_publishes_the_active_volumes_while_lvm_cannot_be_asked(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    rig.configure(VM)
    rig.reports({})
    rig.dm(0, f"mpath-{A}", "pool")
    rig.loop.cells([Cell(MULTIPATH_MAP, A, "failed", (), {"flags": ["io-hangs"]})])
    await until("the storage is reported", lambda: rig.loop._cells)
    monkeypatch.setattr(poll, "count_iscsi_sessions", lambda _: 1 / 0)  # no further poll ends
    await rig.wait_for_scans(2)
    rig.dm(1, "LVM-" + "a" * 64, "vg-lv", 0)
    await rig.loop.refresh_users()
    assert (rig.loop._cells[0].state, rig.loop._cells[0].detail["names"]) == ("unknown", ["lv"])


async def test_a_group_that_may_need_a_change_is_reported_with_its_lock(rig: Rig) -> None:
    rig.storage_cfg.parent.mkdir(parents=True)
    rig.storage_cfg.write_text("lvm: store\n\tvgname vg\n\tshared 1\n")
    rig.configure(VM)
    rig.reports({"vg_autoactivation": "enabled"})
    rig.dm(0, f"mpath-{A}", "pool")
    await until("the lock is reported", lambda: "vm" in rig.cells() and "lock" in rig.cells()["vm"].detail)
    assert list(rig.cells()["vm"].detail["lock"]["storages"]) == ["store"]


@pytest.mark.parametrize("row", [{"vg_name": "another"}, {"vg_autoactivation": "enabled"}], ids=["missing", "not known to be shared"])
async def test_a_host_without_proxmox_says_that_it_needs_no_lock(rig: Rig, row: dict[str, str]) -> None:
    rig.members = frozenset({"n1"})
    rig.configure(VM)
    rig.reports(row)
    rig.dm(0, f"mpath-{A}", "pool")
    await until("LVM was asked", lambda: "vm" in rig.cells() and rig.cells()["vm"].state != "unknown")
    assert rig.cells()["vm"].read(VolumeGroupDetail).lock == StorageLock(is_proxmox_host=False)


async def test_an_lvm_that_does_not_list_its_volumes_worsens_nothing(rig: Rig) -> None:
    rig.configure(VM)
    rig.dm(0, f"mpath-{A}", "pool")
    rig.reports({"vg_autoactivation": "enabled"})
    rig.program("lvm", f"case $1 in pvs) cat {rig.programs}/report;; version) echo LVM version: 2.03.16;; *) exit 5;; esac")
    await until("the storage is reported", lambda: "vm" in rig.cells() and rig.calls("lvm lvs"))
    assert (rig.cells()["vm"].state, rig.cells()["vm"].detail["flags"]) == ("healthy", [])


async def test_missing_lvm_is_reported_where_a_storage_needs_it(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(HostProgramRunner, "has", lambda *_: asyncio.sleep(0, False))
    rig.configure(VM)
    await until("the storage is reported", lambda: "vm" in rig.cells())
    assert (rig.cells()["vm"].state, rig.cells()["vm"].reasons) == ("unknown", ("program-missing",))


async def test_a_failing_lvm_hides_nothing_that_is_known(rig: Rig) -> None:
    rig.configure(VM)
    rig.program("lvm", "exit 5")
    rig.dm(0, f"mpath-{A}", "pool")
    await until("the failure is reported", lambda: rig.cells().get("vm") and rig.cells()["vm"].reasons == ("lvm-failed",))
    assert rig.cells()["vm"].state == "unknown"
    rig.reports({})
    await until("it works", lambda: rig.cells()["vm"].state == "healthy")
    rig.program("lvm", "exit 5")
    await until("it fails", lambda: rig.cells()["vm"].state == "degraded")
    assert rig.cells()["vm"].reasons == ("lvm-failed",) and rig.used_by() == ["pv:vg"]


async def test_a_new_block_postpones_lvm_and_is_no_problem_of_the_group(rig: Rig) -> None:
    rig.configure(VM)
    rig.reports({})
    rig.dm(0, f"mpath-{A}", "pool")
    await until("LVM was asked", lambda: rig.cells().get("vm") and rig.cells()["vm"].state == "healthy")
    rig.loop.cells([Cell(MULTIPATH_MAP, B, "healthy", (), {"path_list": [{"id": "fc:1>a", "class": "active", "dev_state": "blocked"}]})])
    await rig.wait_for_scans(2)  # a query may have been under way
    asked = len(rig.calls("lvm"))
    await rig.wait_for_scans(3 * LVM_REFRESH_POLLS)
    assert (len(rig.calls("lvm")), rig.loop._cells[0].state) == (asked, "healthy")
    rig.loop.cells([Cell(MULTIPATH_MAP, B, "healthy", (), {})])
    await until("it is asked again", lambda: len(rig.calls("lvm")) > asked)


async def test_lvm_is_left_alone_while_io_hangs(rig: Rig) -> None:
    rig.configure(VM)
    rig.reports({})
    rig.dm(0, f"mpath-{A}", "pool")
    await until("LVM was asked", lambda: rig.cells().get("vm") and rig.cells()["vm"].state == "healthy")
    rig.loop.cells([Cell(MULTIPATH_MAP, B, "failed", (), {"flags": ["io-hangs"]})])
    assert rig.loop.maps.blocks_io
    await until("queued I/O is reported", lambda: rig.loop._cells[0].reasons == ("io-hangs",))
    assert rig.loop._cells[0].detail["flags"] == ["lvm-blocked"]
    asked = len(rig.calls("lvm"))
    await rig.wait_for_scans(3 * LVM_REFRESH_POLLS)
    assert len(rig.calls("lvm")) == asked
    rig.loop.cells([])
    await until("it is asked again", lambda: rig.cells()["vm"].state == "healthy")


async def test_the_end_of_an_outage_is_reported_before_the_periodic_query(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lvm_cache, "refresh_polls", lambda *_, **__: 10**9)
    rig.configure(VM)
    rig.reports({})
    rig.dm(0, f"mpath-{A}", "pool")

    def reasons(*flags: str) -> list[tuple[str, ...]]:
        own_map = Cell(MULTIPATH_MAP, A, "failed" if flags else "healthy", (), {"flags": list(flags)})
        rig.loop.cells([own_map])
        return [cell.reasons for cell in rig.loop._cells if cell.id == "vm"]

    await until("LVM was asked", lambda: reasons() == [()])
    await until("queued I/O is reported", lambda: reasons("io-hangs") == [("io-hangs",)])
    assert rig.cells()["vm"].detail["flags"] == []
    await until("the storage has recovered", lambda: reasons() == [()])


async def test_a_persistent_opener_is_reported(rig: Rig) -> None:
    rig.dm(0, f"mpath-{A}", "pool")
    rig.program("dmsetup", "echo 253 0 1; echo 253 77 1; echo nonsense")
    await until("the opener is reported, even without LVM", lambda: rig.used_by() == ["open:process"])
    rig.loop.cells([Cell(MULTIPATH_MAP, B, "failed", (), {"flags": ["io-hangs"]})])
    assert rig.loop.maps.blocks_io
    rig.program("dmsetup", "echo 253 0 0")
    await until("it is gone, and that is seen while I/O hangs too", lambda: rig.loop.uses.get(A) == ())


@pytest.mark.slow
async def test_an_error_does_not_end_the_loop(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(poll, "count_iscsi_sessions", lambda _: 1 / 0)
    await rig.wait_for_scans(3)
    monkeypatch.undo()


# -- iSCSI ------------------------------------------------------------------------------------------------------------


async def test_missing_sessions_are_named_and_there_is_no_login_by_default(rig: Rig) -> None:
    rig.program("iscsiadm", "exit 0")
    rig.session(1, "10.0.1.10")
    rig.configure({"storage/tgt": TGT})
    await until("the target is reported", lambda: "tgt" in rig.cells())
    cell = rig.cells()["tgt"]
    assert (cell.state, cell.reasons, cell.detail["missing"]) == ("degraded", ("session-missing",), ["10.0.2.10:3260"])
    assert (cell.detail["sessions"], cell.detail["expected"]) == (1, 2)
    rig.session(2, "10.0.2.10")
    await until("it is there", lambda: rig.cells()["tgt"].state == "healthy")
    assert rig.calls("iscsiadm") == []


async def test_sessions_are_reported_while_the_logins_wait_for_the_disk(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    has_returned, calls = asyncio.Event(), []

    async def allowed() -> PortalPolicy:
        calls.append(None)
        await has_returned.wait()
        return rig.allowed

    monkeypatch.setattr("agent.host.storage.login_starter.LOGIN_START_SECONDS", 0.01)
    rig.program("iscsiadm", "exit 0")
    await rig.wait_for_scans()
    rig.loop._logins._allowed = allowed
    rig.configure({"storage/tgt": TGT | {"login": "yes"}})
    await until("the target is reported", lambda: calls and "tgt" in rig.cells())
    await rig.wait_for_scans(3)
    assert len(calls) == 1
    rig.configure({"storage/tgt": TGT})
    has_returned.set()
    await rig.wait_for_scans(5)
    assert rig.calls("iscsiadm") == [], "the login was disabled meanwhile"


async def test_a_storage_with_login_is_logged_in_to_where_a_session_is_missing(rig: Rig) -> None:
    rig.program("iscsiadm", "exit 0")
    rig.session(1, "10.0.1.10")
    rig.configure({"storage/tgt": TGT | {"login": "yes"}})
    await until("it logs in", lambda: any("--login" in call for call in rig.calls("iscsiadm")))
    assert all("10.0.2.10:3260" in call for call in rig.calls("iscsiadm"))
    await rig.wait_for_scans(5)
    assert len([call for call in rig.calls("iscsiadm") if "--login" in call]) == 1, "not again in a tight loop"


@pytest.mark.parametrize("rig", ["monitor"], indirect=True)
async def test_in_monitor_mode_a_missing_session_is_only_reported(rig: Rig) -> None:
    rig.program("iscsiadm", "exit 0")
    rig.chap_file.write_text("[[discovery]]\nportals = '10.0.1.10'\nusername = 'ask'\npassword = 'me'\n")
    rig.chap_file.chmod(0o600)
    rig.session(1, "10.0.1.10")
    rig.configure({"storage/tgt": TGT | {"login": "yes"}})
    await until("the target is reported", lambda: "tgt" in rig.cells())
    await rig.wait_for_scans(5)
    cell = rig.cells()["tgt"]
    assert (cell.state, cell.reasons, rig.calls("iscsiadm")) == ("degraded", ("session-missing",), [])
    assert "monitor mode" in cell.detail["errors"][0]["hint"]


async def test_nothing_is_run_for_a_portal_until_it_is_allowed(rig: Rig) -> None:
    rig.program("iscsiadm", "exit 0")
    rig.allowed = PortalPolicy(noted={"10.0.1.10:3260"})
    rig.configure({"storage/tgt": TGT | {"login": "yes"}})
    await until("it logs in at the other", lambda: any("--login" in call for call in rig.calls("iscsiadm")))
    await rig.wait_for_scans(3)
    assert not any("10.0.2.10" in call for call in rig.calls())
    [error] = rig.cells()["tgt"].detail["errors"]
    assert error["code"] == "portal-not-allowed" and "`pathmesh storage allow 10.0.2.10:3260`" in error["hint"]
    rig.allowed = PortalPolicy(networks=["10.0.0.0/16"])
    await until("it logs in", lambda: any("--login" in call and "10.0.2.10" in call for call in rig.calls("iscsiadm")))
    assert rig.cells()["tgt"].detail["errors"] == []


@pytest.mark.parametrize("options", [{"nodes": "n2"}, {"disable": "1"}])
async def test_a_node_logs_in_only_where_the_storage_is_enabled(rig: Rig, options: Mapping[str, str]) -> None:
    rig.program("iscsiadm", "exit 0")
    rig.configure({"storage/tgt": TGT | {"login": "yes"} | options})
    await rig.wait_for_scans(3)
    assert rig.calls("iscsiadm") == [] and rig.cells() == {}


@pytest.mark.parametrize("known", [True, False])
async def test_a_held_node_does_not_log_in_to_the_target_of_a_trial(rig: Rig, known: bool) -> None:
    async def desired() -> Any:
        return before if known else None

    before = rig.view.host_config
    rig.program("iscsiadm", "exit 0")
    rig.configure({"storage/tgt": TGT | {"login": "yes"}})
    rig.view.config.is_held, rig.loop._logins._desired_config = lambda _: True, desired
    await rig.wait_for_scans(5)
    assert rig.calls("iscsiadm") == []


async def test_a_node_that_is_no_member_does_not_log_in(rig: Rig) -> None:
    rig.program("iscsiadm", "exit 0")
    rig.members = frozenset({"n2"})
    rig.configure({"storage/tgt": TGT | {"login": "yes"}})
    await until("the target is reported", lambda: "tgt" in rig.cells())
    await rig.wait_for_scans(3)
    assert rig.calls("iscsiadm") == []
    rig.members = frozenset({"n1", "n2"})
    rig.configure({"storage/tgt": TGT | {"login": "yes"}})
    await until("it logs in", lambda: rig.calls("iscsiadm"))


async def test_a_storage_is_pending_while_its_first_login_is_young(rig: Rig) -> None:
    rig.program("iscsiadm", f'case "$*" in *login*) until [ -e {rig.programs}/done ]; do sleep 0.05; done;; esac')
    rig.configure({"storage/tgt": TGT | {"login": "yes", "portals": "10.0.1.10"}})
    try:
        await until("it logs in", lambda: any("--login" in call for call in rig.calls("iscsiadm")))
        await rig.wait_for_scans()
        assert (rig.cells()["tgt"].state, rig.cells()["tgt"].reasons) == ("pending", ())
        rig.now = FIRST_LOGIN_SECONDS
        await until("the session counts as missing", lambda: rig.cells()["tgt"].state == "missing")
    finally:
        (rig.programs / "done").touch()


async def test_a_failed_login_is_reported_and_retried_later(rig: Rig) -> None:
    rig.program("iscsiadm", 'case "$*" in *login*) exit 8;; esac')
    rig.configure({"storage/tgt": TGT | {"login": "yes", "portals": "10.0.1.10"}})
    await until("the error is reported", lambda: rig.cells().get("tgt") and rig.cells()["tgt"].detail["errors"])
    cell = rig.cells()["tgt"]
    assert (cell.state, cell.reasons) == ("missing", ("session-missing", "portal-unreachable"))
    assert "does not respond" in cell.detail["errors"][0]["message"] and cell.detail["errors"][0]["hint"]

    def logins() -> int:
        return len([call for call in rig.calls("iscsiadm") if "--login" in call])

    assert logins() == 1
    rig.now = 9.9
    await rig.wait_for_scans(4)
    assert logins() == 1
    rig.now = 10.1
    await until("it is tried again", lambda: logins() == 2)
    rig.loop.wake(force=True)
    await until("the login is retried on request", lambda: logins() == 3)
    rig.session(1, "10.0.1.10")
    await until("it is fine", lambda: rig.cells()["tgt"].state == "healthy")
    assert rig.cells()["tgt"].detail["errors"] == []


async def test_changed_credentials_are_tried_immediately(rig: Rig) -> None:
    rig.program("iscsiadm", 'case "$*" in *login*) exit 24;; esac')
    rig.configure({"storage/tgt": TGT | {"login": "yes", "portals": "10.0.1.10"}})
    await until("the error is reported", lambda: rig.cells().get("tgt") and rig.cells()["tgt"].detail["errors"])
    [fault] = rig.cells()["tgt"].detail["errors"]
    assert fault["code"] == "login-refused" and f"{rig.chap_file} has no credentials for this target at this portal" in fault["message"]
    assert rig.cells()["tgt"].detail["flags"] == []

    def logins() -> int:
        return len([call for call in rig.calls("iscsiadm") if "--login" in call])

    rig.chap_file.write_text("[[login]]\n")
    rig.chap_file.chmod(0o644)
    await until("it is tried again", lambda: logins() == 2)
    await until("the rejected file is reported", lambda: rig.cells()["tgt"].detail["flags"] == ["chap-file-refused"])
    await rig.wait_for_scans(3)
    assert logins() == 2


async def test_discovery_credentials_are_set_once(rig: Rig) -> None:
    record = rig.root / "etc/iscsi/send_targets/10.0.1.10,3260/st_config"
    record.parent.mkdir(parents=True)
    rig.program("iscsiadm", f'case "$*" in *discoverydb*) echo "# END RECORD" > {record};; esac')
    rig.chap_file.write_text("[[discovery]]\nportals = '10.0.1.10, 10.0.9.10'\nusername = 'ask'\npassword = 'me'\n")
    rig.chap_file.chmod(0o600)
    rig.configure({"storage/tgt": TGT | {"login": "yes"}})
    await until("they are there", lambda: record.exists() and "auth.password = me" in record.read_text())
    await rig.wait_for_scans(3)
    assert [call for call in rig.calls("iscsiadm") if "discoverydb" in call] == [
        "iscsiadm --mode discoverydb --type sendtargets --portal 10.0.1.10:3260 --op new"
    ], "no portal that no storage uses"


async def test_the_debug_log_has_no_chap_password(rig: Rig, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level("DEBUG", "apply")
    record = rig.root / "etc/iscsi/send_targets/10.0.1.10,3260/st_config"
    record.parent.mkdir(parents=True)
    rig.program("iscsiadm", f'echo "auth.password = s3cret"; case "$*" in *discoverydb*) echo "# END RECORD" > {record};; esac')
    rig.chap_file.write_text("[[discovery]]\nportals = '10.0.1.10'\nusername = 'ask'\npassword = 's3cret'\n")
    rig.chap_file.chmod(0o600)
    with capture_logs() as lines:
        rig.configure({"storage/tgt": TGT | {"login": "yes"}})
        await until("the password is set", lambda: record.exists() and "s3cret" in record.read_text())
        await until("the login is logged", lambda: "logged in" in repr(lines))
    logged = repr([*lines, *map(vars, caplog.records)])
    assert "iscsiadm" in logged and "s3cret" not in logged


async def test_an_unscanned_host_reports_nothing(tmp_path: Path) -> None:
    now = [0.0]
    loop = make_storage_loop(HostState("n1", MultipathSettings(poll_interval_ms=10)), None, None, root=tmp_path, monotonic=lambda: now[0])
    await asyncio.wait_for(loop.run(), patient(5))
    cell = Cell(MULTIPATH_MAP, A, "healthy")
    now[0] = 1e6
    assert loop.cells([cell]) == [cell] and loop.lvm is None and not loop.is_stale


async def test_a_requested_scan_does_not_wait_for_lvm_and_ignores_a_probe(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    rig.program("dmsetup", "echo 253 0 0")
    rig.dm(0, f"mpath-{A}", "pool")
    await until("the map is unused", lambda: rig.used_by() == [])
    hanging = asyncio.Event()

    async def hang(*_: object) -> None:
        hanging.set()
        await asyncio.Event().wait()

    monkeypatch.setattr(rig.loop._volume_groups, "refresh", hang)
    monkeypatch.setattr(poll, "PROBE_SECONDS", 0.0)
    await until("LVM hangs", hanging.is_set)
    rig.program("dmsetup", f"mkdir {rig.root}/probed && echo 253 0 1 || echo 253 0 0")
    await rig.loop.refresh_users()
    assert rig.used_by() == []
    (rig.root / "proc/self/mountinfo").unlink()
    await rig.loop.refresh_users()
    assert rig.used_by() is None
    rig.program("dmsetup", "echo 253 0 1")
    await rig.loop.refresh_users()
    assert rig.used_by() == ["open:process"]
