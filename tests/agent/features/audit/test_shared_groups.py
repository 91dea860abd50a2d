"""The check of autoactivation on Proxmox VE's shared storages, from storage.cfg and LVM's reports to the warnings."""

import json
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from agent.cluster.view.reported_cells import GivenCells
from agent.features.audit.acceptances.covers import Acceptances
from agent.features.audit.checks.core.results import run_check
from agent.features.audit.checks.table import CHECKS
from agent.features.audit.facts.shared_groups import SharedGroupReader
from agent.features.audit.model.check import Examined, NotChecked, Warn
from apply.cells.audit.boot import SharedGroupFacts
from apply.cells.audit.facts import read_facts
from apply.cells.storage import VolumeGroupDetail
from apply.host.run_command import HostProgramRunner, ProgramOutput
from scripts.golden.host.storage_lock import LOCKED_GROUP, SHARED_GROUPS
from store.codes.audit.boot import PROXMOX_AUTOACTIVATION
from store.codes.maps import IO_HANGS
from store.errors import UnavailableError
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, Cell
from store.limits import limit
from tests.agent.features.audit.evidence import evidence_of
from tests.agent.pasting import commands_in

pytestmark = pytest.mark.anyio

[CHECK] = [check for check in CHECKS if check.code == PROXMOX_AUTOACTIVATION]
SHARED = "lvm: store\n\tvgname vms\n\tshared 1\n"
OLD = {"vg_name": "vms", "lv_name": "vm-100-disk-0", "vg_autoactivation": "enabled", "lv_autoactivation": "enabled"}
OLD |= {"vg_tags": "", "lv_tags": "", "lv_skip_activation": ""}
NEW = OLD | {"lv_name": "vm-101-disk-0", "lv_autoactivation": ""}


class Host:
    """A host of Proxmox VE, which is also its own runner of programs."""

    def __init__(self, directory):
        self.storage_cfg = directory / "storage.cfg"
        self.storage_cfg.write_text(SHARED)
        self.volumes, self.volume_list, self.version, self.maps, self.ran_lvm = [OLD, NEW], None, "2.03.31", [], False
        self.access = SimpleNamespace(programs=self, is_proxmox_host=True, has_tools=True)

    def sibling(self):
        return self

    async def run(self, program, command, *arguments, seconds):
        if program != "lvm":
            return await HostProgramRunner().run(program, command, seconds=seconds)
        self.ran_lvm = True
        if command == "lvmconfig":
            return ProgramOutput(5 if self.volume_list is None else 0, f"list={self.volume_list}", "")
        if command == "version":
            return ProgramOutput(0, f"LVM version: {self.version}", "")
        assert "--readonly" in arguments
        return ProgramOutput(0, json.dumps({"report": [{"rows": self.volumes}]}), "")

    async def facts(self):
        host = SimpleNamespace(node="n1", settings=self, access=self.access, cells=GivenCells({"n1": self.maps}))
        return await SharedGroupReader(host).read(True)

    async def results(self):
        return [result for result in CHECK.run(evidence_of(n1=[await self.facts()])) if not isinstance(result, Examined)]


@pytest.fixture
def host(tmp_path):
    return Host(tmp_path)


@pytest.mark.parametrize(
    ("storage_cfg", "volumes", "results"),
    [
        (SHARED, [OLD, NEW], [Warn]),
        (SHARED, [NEW], []),
        (SHARED, [OLD | {"vg_autoactivation": ""}], []),
        (SHARED, [NEW, OLD | {"vg_name": "vms2"}], []),
        (SHARED, [], [NotChecked]),
        (SHARED + "\tnodes other\n", [], []),
        (SHARED + "\tnodes other\n\tdisable\n", [OLD], [Warn]),
        (SHARED.replace("shared 1", "shared 0"), [OLD], []),
        (SHARED.replace("lvm:", "lvmthin:"), [OLD], []),
    ],
)
async def test_only_a_volume_that_lvm_activates_in_a_shared_group_warns(host, storage_cfg, volumes, results):
    host.storage_cfg.write_text(storage_cfg)
    host.volumes = volumes
    assert [type(result) for result in await host.results()] == results


@pytest.mark.parametrize(("volume_list", "warnings"), [('["pve"]', 0), ('["pve","vms"]', 1)])
async def test_the_list_in_lvm_conf_counts(host, volume_list, warnings):
    host.volume_list = volume_list
    assert len(await host.results()) == warnings


async def test_a_node_without_shared_groups_has_no_result(host):
    host.storage_cfg.write_text("")
    assert list(CHECK.run(evidence_of(n1=[await host.facts()]))) == []


async def test_all_nodes_share_one_locked_command_that_only_the_audit_shows(host):
    facts = await host.facts()
    outcome = run_check(CHECK, evidence_of(n1=[facts], n2=[facts], older=[]), Acceptances({}))
    [folded] = outcome.warnings
    [(program, *_, script, group, storage)] = commands_in(folded.warning.cure)
    assert (program, group, storage) == ("perl", "vms", "store") and '"vgchange"' in script and "` on n1." in folded.warning.cure
    assert [place.nodes for place in folded.places] == [("n1", "n2")]
    assert [place.nodes for places in outcome.not_checked.values() for place in places] == [("older",)]
    assert not CHECK.in_status and not folded.warning.broken


async def test_a_sound_group_is_examined(host):
    host.volume_list = '["pve"]'
    assert list(CHECK.run(evidence_of(n1=[await host.facts()]))) == [Examined("n1", 1)]


async def test_the_cure_for_guests_spares_a_volume_that_the_host_may_need(host):
    host.volumes.append(OLD | {"lv_name": "root"})
    guests, others = await host.results()
    assert [commands_in(warning.cure)[0][4:] for warning in (guests, others)] == [["vms/vm-100-disk-0", "store"], ["vms/root", "store"]]
    assert guests.key != others.key


async def test_an_old_lvm_gets_no_command_that_it_lacks(host):
    host.version = "2.03.11"
    [warning] = await host.results()
    assert "auto_activation_volume_list" in warning.cure and not commands_in(warning.cure)


@pytest.mark.parametrize("fault", ["hanging map", "hanging namespace", "unknown map", "no tools", "no file", "large file"])
async def test_lvm_does_not_run_and_the_node_is_not_checked(host, fault):
    host.maps = [Cell(MULTIPATH_MAP, "361", "failed", (IO_HANGS,))] if fault == "hanging map" else []
    host.maps += [Cell(MULTIPATH_MAP, "361", "unknown")] if fault == "unknown map" else []
    host.maps += [Cell(NVME_SUBSYSTEM, "nqn.a", "failed", (), {"flags": [IO_HANGS]})] if fault == "hanging namespace" else []
    host.access.has_tools = fault != "no tools"
    if fault == "no file":
        host.storage_cfg.unlink()
    elif fault == "large file":
        host.storage_cfg.write_text("#" * limit("storage_cfg_bytes") + "\n" + SHARED)
    with pytest.raises(UnavailableError):
        await host.facts()
    assert not host.ran_lvm


async def test_lvm_runs_if_the_io_of_a_namespace_fails_instead_of_waiting(host):
    host.maps = [Cell(NVME_SUBSYSTEM, "nqn.a", "failed", ("namespace-lost",), {"flags": []})]
    await host.facts()
    assert host.ran_lvm


async def test_a_host_without_proxmox_passes_without_lvm(host):
    host.storage_cfg.unlink()
    host.access.is_proxmox_host = False
    assert await host.results() == [] and not host.ran_lvm


def test_the_golden_cells_are_readable():
    file = Path(__file__).parents[3] / "data/golden/storage_lock-1/boot-groups.cell"
    reading = read_facts(msgspec.msgpack.decode(file.read_bytes(), type=Cell), SharedGroupFacts)
    assert msgspec.json.encode(reading.facts) == msgspec.json.encode(SHARED_GROUPS)
    assert msgspec.msgpack.decode(file.with_name("group.cell").read_bytes(), type=Cell).read(VolumeGroupDetail) == LOCKED_GROUP
