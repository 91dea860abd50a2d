"""What LVM would activate after an event of a map, and which steps the guard holds."""

import json
from dataclasses import dataclass, field
from unittest.mock import AsyncMock

import pytest

from apply.cells.tasks import Activation
from apply.host.run_command import ProgramOutput
from apply.volumes.activation.exclusive import ExclusiveVolume, Kind, elsewhere
from apply.volumes.activation.guard import doubt
from apply.volumes.activation.list_step import SETTING
from apply.volumes.activation.prediction import ActivationPredictor
from apply.volumes.lvm import Lvm
from apply.volumes.vg_report import LvmDevice, LvmReport
from tests.apply.volumes.activation.peers import DANGER, DOUBT, HARMLESS, POOL, guard_for, volume_row

pytestmark = pytest.mark.anyio

WWID = "3600a"
SNAPSHOT = ExclusiveVolume("n1", Kind.SNAPSHOT, "san/before", "before".ljust(32, "0"))
VOLUMES = {
    "san/pool": {"lv_attr": "twi"},
    "san/thin": {"pool_lv": "pool"},
    "san/data": {},
    "san/before": {"origin": "data"},
    "san/snap_vm-100-disk-0_a.qcow2": {},
}
PLAIN = "san/snap_vm-100-disk-0_a.qcow2"


@dataclass
class FakeLvm:
    """The LVM of a host with the group `root`, which sees the group `san` only if it is told to read the LUN."""

    fields: dict = field(default_factory=dict)
    settings: dict = field(default_factory=dict)
    failing: str = ""
    volumes: dict = field(default_factory=VOLUMES.copy)

    async def has(self, name):
        return True

    async def run(self, program, command, *arguments, seconds):
        if command == self.failing:
            return ProgramOutput(5, "", "it has failed")
        if command == "lvmconfig":
            return ProgramOutput(0 if arguments[0] in self.settings else 5, f"name={self.settings.get(arguments[0])}\n", "")
        if command in ("version", "systemid"):
            return ProgramOutput(0, "LVM version: 2.03.16" if command == "version" else "  system ID: n2\n", "")
        rows = [volume_row(name, **own, **self.fields) for name, own in self.volumes.items()]
        return ProgramOutput(0, json.dumps({"report": [{"lv": rows if "--devices" in arguments else [volume_row("root/var")]}]}), "")


async def predict(root, lvm, *held, unknown="", has_map=False):
    predictor = ActivationPredictor(root, lvm, lvm, lambda: {WWID: held})
    return await predictor.predict(WWID, ["/dev/sda"], lvm.volumes, unknown=unknown, has_map=has_map)


def as_setting(entries):
    return {SETTING: json.dumps(list(entries))}


@pytest.mark.parametrize(
    ("held", "kept"),
    [
        ([POOL], ["san/before", "san/data", PLAIN]),
        ([SNAPSHOT], ["san/pool", PLAIN, "san/thin"]),
        ([POOL._replace(name="san/renamed")], ["san/before", "san/data", PLAIN]),
        ([ExclusiveVolume("n1", Kind.UNLISTED, "san")], [PLAIN]),
    ],
)
async def test_the_list_ends_the_danger_and_keeps_every_other_volume(tmp_path, held, kept):
    before = await predict(tmp_path, FakeLvm(), *held)
    assert (before.endangered, before.exclusive) == ([held[0].name], ["san/before", "san/pool"])
    assert before.volume_list.entries == ["root", *kept]
    after = await predict(tmp_path, FakeLvm(settings=as_setting(before.volume_list.entries)), *held)
    assert (after.endangered, after.volumes) == ([], kept)


@pytest.mark.parametrize(("listed", "held"), [("san/thin", POOL), ("san/data", SNAPSHOT)])
async def test_a_volume_brings_its_pool_and_its_snapshots(tmp_path, listed, held):
    activation = await predict(tmp_path, FakeLvm(settings=as_setting([listed])), POOL, SNAPSHOT)
    assert activation.endangered == [held.name] and activation.volume_list.replaces


async def test_another_group_with_the_same_names_is_no_danger(tmp_path):
    assert not (await predict(tmp_path, FakeLvm(), POOL._replace(uuid="other"))).endangered


@pytest.mark.parametrize(
    ("fields", "settings", "activates"),
    [
        ({}, as_setting(["root", "san"]), True),
        ({"vg_tags": "x,y"}, as_setting(["@y"]), True),
        ({"vg_systemid": "n2"}, {}, True),
        ({"vg_systemid": "n1"}, {"local/extra_system_ids": '["n1"]'}, True),
        ({"vg_systemid": "n1"}, {}, False),
        ({"vg_lock_type": "sanlock"}, {}, False),
        ({}, as_setting(["root"]), False),
        ({}, {"global/event_activation": "0"}, False),
        ({"vg_autoactivation": ""}, {}, False),
        ({"lv_autoactivation": ""}, {}, False),
        ({"lv_skip_activation": "skip activation"}, {}, False),
    ],
)
async def test_a_group_is_at_risk_until_lvm_has_activated_it_once(tmp_path, fields, settings, activates):
    activation = await predict(tmp_path, FakeLvm(fields, settings), POOL)
    assert (bool(activation.endangered), activation.groups, activation.unknown) == (activates, ["san"] * activates, "")
    (tmp_path / "run/lvm/vgs_online/san").mkdir(parents=True)
    assert await predict(tmp_path, FakeLvm(fields, settings), POOL) == Activation()


@pytest.mark.parametrize(("kind", "activates"), [("map", True), ("path", False)])
async def test_a_map_that_lvm_does_not_see_activates_nothing(tmp_path, monkeypatch, kind, activates):
    device = LvmDevice(name="/dev/sda", number="8:0", kind=kind, wwid=WWID)
    monkeypatch.setattr(Lvm, "report", AsyncMock(return_value=LvmReport(devices=(device,), groups=())))
    assert bool((await predict(tmp_path, FakeLvm(), POOL, has_map=True)).endangered) == activates


@pytest.mark.parametrize(("lvm", "unknown"), [(FakeLvm(failing="lvs"), ""), (FakeLvm(volumes={}), ""), (FakeLvm(), "no path works")])
async def test_a_missing_answer_is_no_pass(tmp_path, lvm, unknown):
    assert (await predict(tmp_path, lvm, POOL, unknown=unknown)).unknown


def test_a_node_need_not_avoid_what_it_has_active():
    volumes = {WWID: [POOL, POOL._replace(node="n2"), SNAPSHOT]}
    assert [elsewhere(volumes, node) for node in ("n1", "n2", "n3")] == [{}, {WWID: [SNAPSHOT]}, volumes]


@pytest.mark.parametrize(
    ("activation", "held"), [(DANGER, (True, True)), (DOUBT, (True, False)), (None, (True, False)), (HARMLESS, (False, False))]
)
async def test_a_doubt_holds_a_rename_but_no_new_map(tmp_path, activation, held):
    guard = guard_for(WWID, activation, root=tmp_path)
    assert (bool(await guard.of_maps([WWID, "other"])), bool(await guard.proven([WWID, "other"]))) == held
    assert not await guard_for(WWID, activation, map_name="").of_maps([WWID])
    (tmp_path / "run/lvm/vgs_online/san").mkdir(parents=True)
    assert not await guard.of_maps([WWID]) and not await guard.risks([WWID])


async def test_only_a_step_that_can_wait_awaits_the_reports():
    guard = guard_for(WWID, DANGER, await_reports=AsyncMock())
    assert await guard.risks([WWID]) and not await guard.of_maps([])
    guard.await_reports.assert_not_awaited()
    await guard.proven(["other"])
    guard.await_reports.assert_awaited()


@pytest.mark.parametrize(("entries", "is_risk"), [(["root", "san/data"], False), (["san"], True), (["@*"], True)])
async def test_a_list_that_omits_the_pool_ends_the_notes(entries, is_risk):
    assert bool(await guard_for(WWID, DANGER, programs=FakeLvm(settings=as_setting(entries))).risks([WWID])) == is_risk


def test_a_missing_answer_holds_nothing_unless_another_node_has_a_volume():
    assert doubt("n2", [POOL], DOUBT) and doubt("n2", [], DOUBT) is None


async def test_a_host_without_lvm_activates_nothing_even_if_the_lun_cannot_be_read(tmp_path):
    lvm = FakeLvm()
    lvm.has = AsyncMock(return_value=False)
    assert await predict(tmp_path, lvm, POOL, unknown="no path works") == Activation()


async def test_lvm_is_not_asked_about_a_lun_without_a_physical_volume(tmp_path):
    predictor = ActivationPredictor(tmp_path, FakeLvm(failing="lvs"), None, lambda: {WWID: [POOL]})
    assert await predictor.predict(WWID, [], [], unknown="", has_map=True) == Activation()


async def test_plain_volumes_need_no_list(tmp_path):
    activation = await predict(tmp_path, FakeLvm(volumes={PLAIN: {}}))
    assert (activation.volumes, activation.volume_list) == ([PLAIN], None)


async def test_a_danger_is_reported_without_a_list_if_lvm_must_not_read_all_disks(tmp_path):
    predictor = ActivationPredictor(tmp_path, FakeLvm(), None, lambda: {WWID: [POOL]})
    activation = await predictor.predict(WWID, ["/dev/sda"], VOLUMES, unknown="", has_map=True)
    assert (activation.endangered, activation.volume_list) == ([POOL.name], None)
