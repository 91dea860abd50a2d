"""What a boot activates in a shared group: the audit's verdict and the status's warning, from LVM's reports to the printed step."""

import json
from dataclasses import replace
from pathlib import Path

import msgspec
import pytest

from agent.features.audit.acceptances.covers import Acceptances
from agent.features.audit.checks.core.results import run_check
from agent.features.audit.checks.peers.autoactivation import CHECK
from agent.features.audit.facts import shared_groups
from agent.features.audit.facts.shared_groups import AutoactivationReader
from agent.features.audit.model.check import Note, Warn
from agent.features.audit.report.answers import reboot_answer
from apply.cells.audit.boot import AutoactivationFacts
from apply.cells.audit.current_mounts import CurrentMount, CurrentMountFacts
from apply.cells.audit.facts import facts_cell, read_facts
from apply.cells.audit.mounts import NeededGroup, NeededGroupFacts, NeededVolume
from apply.cells.storage import VolumeGroupDetail, VolumeList
from apply.host.run_command import ProgramOutput
from apply.tasks.inspection.boot_volumes import needed_volumes
from apply.volumes.activation.surplus import read_surplus
from apply.volumes.lvm import Lvm
from apply.volumes.vg_messages import change_hint
from scripts.golden.__main__ import DIRECTORY
from scripts.golden.host.storage_lock import AUTOACTIVATION, NEEDED_GROUP, PEERS_GROUP
from store.codes.maps import IO_HANGS
from store.codes.storages import SHARED_AUTOACTIVATION
from store.errors import UnavailableError
from store.health.cells import MULTIPATH_MAP, Cell
from tests.agent.features.audit.boot_host import WWID
from tests.agent.features.audit.evidence import evidence_of
from tests.agent.features.audit.mount_host import DEAD, OTHER, WORKING, MountHost

pytestmark = pytest.mark.anyio

LIST = "activation/auto_activation_volume_list"


def volume(name, group="vg", **fields):
    row = dict.fromkeys(("vg_tags", "lv_tags", "lv_skip_activation", "pool_lv", "origin"), "") | {"segtype": "linear"}
    return row | {"vg_name": group, "lv_name": name, "vg_autoactivation": "enabled", "lv_autoactivation": "enabled"} | fields


PLAIN = [volume("lv"), volume("snap_vm-100-disk-0_before")]
POOL = [volume("pool", segtype="thin-pool"), volume("thin", segtype="thin", pool_lv="pool")]
SNAPSHOT = [volume("base"), volume("before", origin="base")]


class LvmHost(MountHost):
    """A host with the group `vg` on its LUN, and the local group `own`."""

    def __init__(self, root):
        super().__init__(root)
        self.volumes = [*PLAIN, *POOL]
        self.group = {"vg_name": "vg", "pv_uuid": "p", "pv_major": "253", "pv_minor": "0", "vg_lock_type": "", "vg_systemid": ""}
        self.group |= {"vg_uuid": "g", "vg_seqno": "1"}
        self.lvm_commands = []
        self.failing_command = None
        self.write("sys/block/sda").joinpath("device").symlink_to(self.write("sys/devices/platform/host1/session1/target1:0:0/1:0:0:0"))
        self.change({"sys/dev/block/253:0": Path("sys/block/dm-0")})

    async def has(self, program):
        return True

    async def run(self, program, command, *arguments, seconds):
        self.lvm_commands.append(command)
        if command == self.failing_command:
            return ProgramOutput(5, "", "failed")
        if command in ("lvmconfig", "version"):
            return await super().run(program, command, *arguments, seconds=seconds)
        if command == "lvs":
            rows = self.volumes if arguments[-1] == "vg" else [*self.volumes, volume("var", "own")]
        else:
            rows = [self.group, self.group | {"vg_name": "own", "pv_major": "8", "pv_minor": "99", "vg_systemid": ""}]
        return ProgramOutput(0, json.dumps({"report": [{"lv": rows}]}), "")

    async def report(self, *active, lun=WWID):
        """Return the host's report with these pools and snapshots active."""
        items = {name: CurrentMount([(lun, "LVM-x")], f"vg/{name}") for name in active}
        snapshots = [items.pop("before")] if "before" in items else []
        now = CurrentMountFacts(pools=list(items.values()), snapshots=snapshots)
        return [WORKING, now, await AutoactivationReader(self.audit_host()).read(True)]

    async def surplus(self):
        return await read_surplus(Lvm(self, self.root), self.root, ["vg"], needed_volumes(self.root))


@pytest.fixture
def host(tmp_path):
    return LvmHost(tmp_path)


def answers(evidence):
    """Return the nodes whose answer for a reboot is not yes."""
    by_node = reboot_answer([run_check(CHECK, evidence, Acceptances({}))], evidence)["by_node"]
    return {node: answer for node, answer in by_node.items() if answer != "yes"}


def cluster(**nodes):
    return evidence_of(object(), **nodes)


def results(kind, evidence):
    return [result for result in CHECK.run(evidence) if isinstance(result, kind)]


@pytest.mark.parametrize(("volumes", "active"), [(POOL, "pool"), (SNAPSHOT, "before")])
async def test_a_boot_must_not_activate_what_another_node_has(host, volumes, active):
    host.volumes = [*PLAIN, *volumes]
    evidence = cluster(n1=await host.report(active), n2=await host.report())
    assert answers(evidence) == {"n2": "no"}
    [warning] = results(Warn, evidence)
    assert f"vg/{active}" in warning.evidence and '["own", "vg/lv", "vg/snap_vm-100-disk-0_before"]' in warning.cure
    assert answers(replace(evidence, nodes=["n2"])) == {"n2": "no"}, "a silent node's last report counts"

    owner = await host.report(active)
    host.lvm_conf[LIST] = '["own", "vg/lv"]'
    assert answers(cluster(n1=owner, n2=await host.report())) == {}


async def test_a_pool_that_is_active_nowhere_may_have_one_boot(host):
    unprotected = await host.report()
    assert answers(cluster(n1=unprotected, n2=unprotected)) == {"n1": "no", "n2": "no"}
    host.lvm_conf[LIST] = '["own"]'
    assert answers(cluster(n1=unprotected, n2=await host.report())) == {}


async def test_a_pool_of_the_same_name_on_another_lun_is_another_pool(host):
    other = [CurrentMountFacts(pools=[CurrentMount([(OTHER, "LVM-y")], "vg/pool")], snapshots=[])]
    assert answers(cluster(n1=await host.report(), n2=other)) == {}


async def test_one_list_leaves_out_all_families_of_others_and_keeps_the_nodes_own(host):
    host.volumes = [*POOL, *SNAPSHOT, volume("mine", segtype="thin-pool")]
    evidence = cluster(n1=await host.report("pool", "before"), n2=await host.report("mine"))
    assert ['["own", "vg/mine"]' in warning.cure for warning in results(Warn, evidence) if warning.node == "n2"] == [True, True]


async def test_a_node_is_not_told_to_leave_out_a_volume_that_it_mounts(host):
    needs = NeededGroupFacts([NeededGroup("vg", [WWID], volumes=[NeededVolume("thin")])])
    evidence = cluster(n1=[*await host.report("pool"), needs], n2=await host.report("pool"))
    assert {warning.node: "volume_list" in warning.cure for warning in results(Warn, evidence)} == {"n1": False, "n2": True}

    host.volumes = [*POOL, *SNAPSHOT]
    evidence = cluster(n1=[*await host.report(), needs], n2=await host.report("pool", "before"))
    [step] = [warning.cure for warning in results(Warn, evidence) if "volume_list" in warning.cure]
    assert '["own", "vg/pool", "vg/thin"]' in step


@pytest.mark.parametrize("change", ["request", "metadata", "group", "settings"])
async def test_the_volumes_are_listed_again_only_after_a_change_or_a_request(host, change):
    host.volumes = PLAIN
    reader = AutoactivationReader(host.audit_host())
    first = await reader.read(False)
    host.lvm_commands.clear()
    assert first.groups and await reader.read(False) == first and host.lvm_commands == ["pvs"]

    host.volumes = []
    host.group |= {"metadata": {"vg_seqno": "2"}, "group": {"vg_uuid": "h"}}.get(change, {})
    if change == "settings":
        host.change({"etc/lvm/lvmlocal.conf": "activation { auto_activation_volume_list = [] }"})
    assert not (await reader.read(change == "request")).groups


async def test_a_failed_list_of_volumes_is_tried_again(host):
    reader = AutoactivationReader(host.audit_host())
    host.failing_command = "lvs"
    with pytest.raises(UnavailableError):
        await reader.read(False)
    host.failing_command = None
    assert (await reader.read(False)).groups


async def test_plain_volumes_get_a_note(host):
    host.volumes = PLAIN
    evidence = cluster(n1=await host.report(), n2=await host.report())
    assert answers(evidence) == {} and [note.node for note in results(Note, evidence)] == ["n1", "n2"]
    assert not results(Note, cluster(n1=await host.report(), n2=[]))


@pytest.mark.parametrize("protection", ["lvmlockd", "flags", "events"])
async def test_a_protected_group_passes(host, protection):
    host.volumes = [*POOL, *SNAPSHOT]
    owner = await host.report("pool", "before")
    if protection == "lvmlockd":
        host.group["vg_lock_type"] = "sanlock"
    elif protection == "flags":  # the snapshot's own flag has no effect
        host.volumes = [row if row["origin"] else row | {"lv_autoactivation": ""} for row in host.volumes]
    else:
        host.lvm_conf["global/event_activation"] = "0"
    assert answers(cluster(n1=owner, n2=await host.report())) == {}


async def test_the_owner_of_a_group_with_a_system_id_needs_no_other_report(host):
    host.group["vg_systemid"] = "n1"
    owner = await host.report()
    assert answers(evidence_of(n1=owner)) == {} and not results(Note, cluster(n1=owner, n2=owner[:2]))


async def test_less_information_gives_no_yes(host):
    owner, idle = await host.report("pool"), await host.report()
    unread = facts_cell(AUTOACTIVATION.SUBJECT, None, "LVM hangs")
    assert answers(cluster(n1=owner, n2=[*idle[:2], unread])) == {"n2": "cannot-tell"}
    assert answers(cluster(n1=owner, n2=[DEAD, idle[1], AutoactivationFacts()])) == {"n2": "cannot-tell"}
    assert answers(cluster(older=[WORKING, CurrentMountFacts(pools=[])], n2=idle)) == {"older": "cannot-tell", "n2": "cannot-tell"}
    assert answers(evidence_of(n2=idle)) == {"n2": "cannot-tell"}, "a local audit"
    assert answers(evidence_of(n2=[*idle[:2], unread])) == {"n2": "cannot-tell"}
    assert answers(cluster(n1=[*idle[:2], unread], n2=[*idle[:2], unread])) == {"n1": "cannot-tell", "n2": "cannot-tell"}
    older = [WORKING, CurrentMountFacts(pools=[])]
    assert answers(evidence_of(n1=owner)) == {} and answers(cluster(n1=older, n2=older)) == {}


@pytest.mark.parametrize("field", ["omitted_pools", "omitted_snapshots"])
async def test_a_list_that_was_cut_gives_no_yes(host, field):
    cut = [WORKING, CurrentMountFacts(pools=[], snapshots=[], **{field: 1}), AutoactivationFacts()]
    assert answers(cluster(n1=cut, n2=await host.report())) == {"n2": "cannot-tell"}


async def test_lvm_is_not_asked_while_a_map_blocks_io(host):
    host.cells["n1"] = [Cell(MULTIPATH_MAP, WWID, "failed", (), {"flags": [IO_HANGS]})]
    with pytest.raises(UnavailableError):
        await host.report()


async def test_too_many_volumes_for_a_list_still_give_the_warning(host, monkeypatch):
    monkeypatch.setattr(shared_groups, "room_in_cell", lambda *_, **__: 0)
    [warning] = results(Warn, cluster(n1=await host.report("pool"), n2=await host.report()))
    assert "but not vg" in warning.cure


# -- the warning of an `lvm` storage ----------------------------------------------------------------------------------


@pytest.mark.parametrize("source", ["/dev/vg/lv", "/dev/mapper/vg-lv", "UUID=u2"])
async def test_the_step_keeps_the_volume_that_the_boot_mounts(host, source):
    if source.startswith("UUID"):
        host.add_volume()
        host.change({"dev/disk/by-uuid/u2": Path("dev/dm-2")})
    host.change({"etc/fstab": f"{source} /srv ext4 _netdev 0 0"})
    assert await host.surplus() == (["vg"], {"vg": ["lv"]}, VolumeList(["own", "vg/lv"]))
    host.lvm_conf[LIST] = '["own", "vg/lv"]'
    assert await host.surplus() == ((), {"vg": ["lv"]}, None)
    assert (await Lvm(host).boot_obstacles())["vg/lv"] == [], "the audit is satisfied too"


async def test_the_disk_of_a_guest_with_autostart_is_needed(host):
    disk = "<disk type='block'><source dev='/dev/vg/lv'/></disk>"
    for name, text in {"broken": "<domain", "web": f"<domain><name>web</name><devices>{disk}</devices></domain>"}.items():
        file = f"etc/libvirt/qemu/{name}.xml"
        host.change({file: text, f"etc/libvirt/qemu/autostart/{name}.xml": Path(file)})
    assert await host.surplus() == (["vg"], {"vg": ["lv"]}, VolumeList(["own", "vg/lv"]))


async def test_a_node_that_activates_only_what_it_needs_has_no_warning(host):
    host.volumes = POOL
    host.change({"etc/fstab": "/dev/vg/thin /srv ext4 _netdev 0 0"})
    assert not (await host.surplus()).groups
    host.change({"etc/fstab": "/dev/vg/thin /srv ext4 noauto 0 0"})
    assert await host.surplus() == (["vg"], {"vg": []}, VolumeList(["own"]))


@pytest.mark.parametrize(
    ("settings", "fields", "groups"),
    [({LIST: '["own"]'}, {}, []), ({LIST: '["vg"]'}, {}, ["vg"]), ({}, {"vg_systemid": "n1"}, []), ({}, {"vg_lock_type": "dlm"}, [])],
)
async def test_only_a_group_that_is_really_protected_has_no_warning(host, settings, fields, groups):
    host.lvm_conf |= settings
    host.group |= fields
    assert list((await host.surplus()).groups) == groups


def test_the_groups_flag_is_not_advised_while_any_node_needs_a_volume():
    groups = {"n1": VolumeGroupDetail(vg="vg", needed=["lv"]), "n2": VolumeGroupDetail(vg="vg", volume_list=VolumeList(["own"]))}
    hint = change_hint(SHARED_AUTOACTIVATION, "vm", ["n2"], groups)
    assert "setautoactivation" not in hint and "On n2, run" in hint and '["own"]' in hint and "On n1" not in hint


def test_the_golden_cells_are_readable():
    cells = {file.stem: msgspec.msgpack.decode(file.read_bytes(), type=Cell) for file in (DIRECTORY / "autoactivation-1").glob("*.cell")}
    read = [read_facts(cells[facts.SUBJECT], type(facts)).facts for facts in (AUTOACTIVATION, PEERS_GROUP)]
    assert msgspec.json.encode([*read, cells["group"].read(VolumeGroupDetail)]) == msgspec.json.encode(
        [AUTOACTIVATION, PEERS_GROUP, NEEDED_GROUP]
    )
