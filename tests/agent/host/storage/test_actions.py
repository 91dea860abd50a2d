"""Storage actions on a fake host: a directory tree, with stub `lvm` and `wipefs` programs."""

import asyncio
import dataclasses
import json
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from msgspec.structs import replace

from agent.base.settings.schema import MultipathSettings
from agent.host.shared_state import HostState
from agent.host.storage import actions
from agent.host.storage.actions import StorageActions
from agent.host.storage.poll import STORAGE_STALE_SECONDS
from apply.cells.nvme_subsystem import ListedNamespace, SubsystemDetail
from apply.cells.tasks import DiskUsers, LunInspection
from apply.config.agentless_nodes import AgentlessNode, AgentlessNodes, StorageUse
from apply.config.expected_nodes import ExpectedNodes
from apply.config.model import build_model
from apply.host.run_command import HostProgramRunner
from apply.options.wwid import device_path
from apply.tasks.writes.guard import WriteGuard
from apply.volumes.checks import check_device, check_namespace_device
from apply.volumes.usage import HostUsage
from apply.volumes.vg_report import PVS_FIELDS
from scripts.cluster.patience import patient
from store.codes.finding import Finding
from store.errors import PathmeshError
from store.health.cells import MULTIPATH_MAP, NODE_FACTS, NVME_SUBSYSTEM, STORAGE, Cell
from store.health.matrix import Freshness
from store.limits import limit
from store.replica.clocks import Dot
from tests.apply.tasks import nvme_host
from tests.apply.tasks.fake_host import UNUSED, FakeHost
from tests.support.stand_ins import make_storage_loop

pytestmark = pytest.mark.anyio

A, B = "3624a9370e92ace0b12e941bf000cb4d5", "3600a098038314353763f505349676e35"
DOCUMENT: Mapping[str, Mapping[str, str]] = {
    f"wwid/{A}": {"alias": "pool"},
    f"wwid/{B}": {},
    "storage/san": {"type": "multipath"},
    "storage/vm": {"type": "lvm", "vgname": "vg", "base": f"san:{A}"},
    "storage/bare": {"type": "lvm", "vgname": "vg2"},
    "storage/tgt": {"type": "iscsi", "target": "iqn.2001-05.com.example:a", "portals": "10.0.0.1"},
}
EMPTY = '{"signatures": []}'
DEVICE = f"/dev/disk/by-id/dm-uuid-mpath-{A}"


class FakeRemovalGate:
    """A fake removal gate. `why` is the reason for a hold, and `caught_up` is whether the node has all edits."""

    why: Finding | None = None
    caught_up = True

    def hold_reason(self) -> Finding | None:
        return self.why

    async def may_remove(self, config: Any) -> bool:
        return self.caught_up


def host_state() -> HostState:
    return HostState("n1", MultipathSettings(poll_interval_ms=60_000))


class Rig:
    """A fake host with the maps of two healthy, unused LUNs."""

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.root, self.programs, self.gate = directory / "root", directory / "programs", FakeRemovalGate()
        self.host = FakeHost(answers={"n1": UNUSED, "n2": UNUSED})
        self.host.add_lun(A, 1 << 30, "sda", "sdb", map_name="pool")
        self.programs.mkdir()
        (self.root / "dev/disk/by-id").mkdir(parents=True)
        for number, wwid in enumerate((A, B)):
            device = self.root / f"sys/dev/block/253:{number}/dm"
            device.mkdir(parents=True)
            (device / "uuid").write_text(f"mpath-{wwid}")
            (self.root / f"dev/dm-{number}").touch()
            (self.root / device_path(wwid).lstrip("/")).symlink_to(f"../../dm-{number}")
        self.cells: dict[tuple[str, str], Cell] = {("n1", wwid): self.map_cell(wwid) for wwid in (A, B)}
        self.cells["n2", A] = self.map_cell(used_by=[])
        self.reporters = {"n1": Freshness.FRESH, "n2": Freshness.FRESH}
        expected = dict.fromkeys((A, B), ExpectedNodes(frozenset({"n1"}), "fallback"))
        config = SimpleNamespace(
            model=build_model(DOCUMENT, {}), expected=expected, members=frozenset({"n1", "n2"}), conflicts=(), command_name=str
        )
        config.hold, config.held = None, config
        self.view: Any = SimpleNamespace(
            config=config,
            host_config=config,
            cell=lambda node, kind, name: cell if (cell := self.cells.get((node, name))) is not None and cell.kind == kind else None,
            node_names=lambda: list(self.reporters),
            fresh_nodes=lambda: list(self.reporters),
            freshness_by_node=lambda: self.reporters,
        )
        tools = HostProgramRunner(f"{self.programs}:/usr/bin:/bin")
        self.now, self.version = 0.0, "2.03.16"
        self.loop = make_storage_loop(host_state(), self.view, tools, root=self.root, monotonic=lambda: self.now)
        self.loop.cells([])
        gate: Any = self.gate
        guard = partial(WriteGuard, host=self.host.task_host(programs=tools), name="pool", inspect_everywhere=self.host.inspect_everywhere)
        self.unsent: dict[tuple[str, str], Cell] = {}
        """The cells that arrive only when the nodes are asked for new reports."""
        self.volumes = [{"lv_name": name} for name in ("a", "b", "lv")]
        self.actions = StorageActions(
            "n1", self.view, self.loop, lambda wwid, ignored: guard(wwid=wwid, ignored=ignored), gate, self.poll_nodes, self.root
        )
        numbered = lambda node: node.name.replace("dm-", "253:")  # noqa: E731
        monkeypatch.setattr(actions, "check_device", lambda wwid, root: check_device(wwid, root, numbered))
        self.reports({"pv_minor": "0"}, {"pv_minor": "1"})
        self.program("wipefs", f"echo '{EMPTY}'")
        self.program("blockdev", "echo 1073741824")
        self.starts_with("head -c 4M /dev/zero")

    async def poll_nodes(self) -> None:
        self.cells |= self.unsent

    def starts_with(self, command: str) -> None:
        """Let the LUN begin with the output of a shell command."""
        self.program("dd", f'case "$*" in *of=/dev/null*) ;; *) {command};; esac')

    def use_here(self, description: str) -> None:
        self.host.answers["n1"] = replace(UNUSED, users=[description])

    def map_cell(self, wwid: str = A, state: str = "healthy", usable: int = 2, **detail: Any) -> Cell:
        counts = {"active": usable, "standby": 0, "marginal": 0, "failed": 0, "visible": 2, "expected": 2, "expected_source": "learned"}
        return Cell(MULTIPATH_MAP, wwid, state, (), {"paths": {"usable": usable, **counts}, **detail})

    def program(self, name: str, script: str) -> None:
        """Install a stub program that appends each invocation to the file `calls`."""
        (self.programs / name).write_text(f'#!/bin/sh\necho "{name} $*" >> {self.programs}/calls\n{script}\n')
        (self.programs / name).chmod(0o755)

    def reports(self, *rows: Mapping[str, str], then: str = "") -> None:
        """Set the output of `lvm pvs`. Commands other than `pvs`, `version` and `lvs` run the shell code `then`."""
        plain = dict.fromkeys(PVS_FIELDS, "") | {"pv_name": "/dev/dm", "pv_major": "253", "pv_minor": "0"}
        plain |= dict.fromkeys(("vg_size", "vg_free", "vg_missing_pv_count", "lv_count"), "0")
        (self.programs / "report").write_text(json.dumps({"report": [{"pv": [{**plain, **row} for row in rows]}]}))
        volumes = json.dumps({"report": [{"lv": self.volumes}]})
        asked = f"pvs) cat {self.programs}/report;; version) echo LVM version: {self.version};; lvs) echo '{volumes}';;"
        self.program("lvm", f"case $1 in {asked} *) {then or ':'};; esac")

    def changes(self) -> list[str]:
        """Return the `lvm` invocations that modify something."""
        file = self.programs / "calls"
        lines = file.read_text().splitlines() if file.exists() else []
        return [line for line in lines if line.startswith("lvm ") and not line.startswith(("lvm pvs", "lvm version", "lvm lvs"))]


GROUP = {"pv_uuid": "x", "pv_in_use": "used", "vg_name": "vg", "vg_uuid": "g"}


@pytest.fixture
def rig(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Rig:
    return Rig(tmp_path, monkeypatch)


async def refused(act: Any) -> PathmeshError:
    with pytest.raises(PathmeshError) as caught:
        await act
    assert "\n" not in caught.value.message
    return caught.value


# -- creating a volume group -------------------------------------------------------------------------------------------


async def test_a_volume_group_is_created_on_an_empty_map(rig: Rig) -> None:
    answer = await rig.actions.create_group("vm", dry_run=False)
    expected = {"storage": "vm", "node": "n1", "vg": "vg", "wwid": A, "path": DEVICE, "dry_run": False}
    assert answer == {**expected, "autoactivation": False, "warnings": []}
    assert rig.changes() == [f"lvm vgcreate --setautoactivation n vg {DEVICE} --config global/wait_for_locks=0"]


async def test_a_group_of_this_node_alone_is_activated_at_boot(rig: Rig) -> None:
    rig.view.config.model = build_model({**DOCUMENT, "storage/vm": {**DOCUMENT["storage/vm"], "nodes": "n1"}}, {})
    answer = await rig.actions.create_group("vm", dry_run=False)
    assert (answer["autoactivation"], answer["warnings"]) == (True, []) and rig.changes() == [
        f"lvm vgcreate vg {DEVICE} --config global/wait_for_locks=0"
    ]


async def test_the_nodes_whose_devices_file_lacks_the_lun_get_their_command(rig: Rig) -> None:
    rig.host.answers["n2"] = replace(UNUSED, lacks_lvm_entry=True)
    [warning] = (await rig.actions.create_group("vm", dry_run=False))["warnings"]
    assert warning["code"] == "lvm-ignores-map" and " on n2," in warning["message"] and f"lvmdevices --adddev {DEVICE}" in warning["hint"]


async def test_an_lvm_that_cannot_disable_autoactivation_is_reported(rig: Rig) -> None:
    rig.version = "2.03.11"
    rig.reports({"pv_minor": "0"}, {"pv_minor": "1"})
    for dry_run in (True, False):
        answer = await rig.actions.create_group("vm", dry_run=dry_run)
        [warning] = answer["warnings"]
        assert answer["autoactivation"] and warning["code"] == "shared-autoactivation" and "auto_activation_volume_list" in warning["hint"]
    assert rig.changes() == [f"lvm vgcreate vg {DEVICE} --config global/wait_for_locks=0"]


async def test_nothing_is_created_beside_a_member_that_is_too_old(rig: Rig) -> None:
    rig.cells["n2", "node"] = Cell(NODE_FACTS, "node", "healthy", (), {"version": "0.1.0"})
    with pytest.raises(PathmeshError, match="on n2 is too old"):
        await rig.actions.create_group("vm", dry_run=False, ignored=["n2"])
    assert rig.changes() == []


async def test_a_dry_run_creates_nothing(rig: Rig) -> None:
    assert (await rig.actions.create_group("vm", dry_run=True))["dry_run"] is True
    assert rig.changes() == []


@pytest.mark.parametrize(
    ("storage", "code"), [("nope", "not-found"), ("san", "no-volume-group"), ("bare", "no-base"), ("tgt", "no-volume-group")]
)
async def test_creation_requires_a_storage_that_names_its_lun(rig: Rig, storage: str, code: str) -> None:
    assert (await refused(rig.actions.create_group(storage, dry_run=False))).code == code


@pytest.mark.parametrize(
    ("state", "usable", "code"),
    [
        (None, 0, "device-missing"),
        ("missing", 0, "device-missing"),
        ("unknown", 0, "map-unknown"),
        ("failed", 0, "no-usable-path"),
        ("degraded", 1, None),
        ("unexpected", 2, None),
    ],
)
async def test_the_map_must_have_a_path(rig: Rig, state: str | None, usable: int, code: str | None) -> None:
    if state is None:
        del rig.cells["n1", A]
    else:
        rig.cells["n1", A] = rig.map_cell(A, state, usable)
    if code is None:
        assert (await rig.actions.create_group("vm", dry_run=True))["wwid"] == A
    else:
        assert (await refused(rig.actions.create_group("vm", dry_run=False))).code == code
        assert rig.changes() == []


async def test_the_device_must_be_the_map(rig: Rig) -> None:
    link = rig.root / DEVICE.lstrip("/")
    link.unlink()
    assert (await refused(rig.actions.create_group("vm", dry_run=False))).code == "device-missing"
    link.symlink_to("../../dm-1")
    assert (await refused(rig.actions.create_group("vm", dry_run=False))).code == "wrong-device"
    assert rig.changes() == []


async def test_a_map_in_use_here_is_refused(rig: Rig) -> None:
    rig.use_here("mounted on /srv")
    fault = await refused(rig.actions.create_group("vm", dry_run=False))
    assert fault.code == "in-use" and "mounted on /srv" in fault.message and rig.changes() == []


async def test_a_map_in_use_on_another_node_is_refused(rig: Rig) -> None:
    rig.cells["n2", A] = rig.map_cell(A, "unknown", used_by=["open:kvm 100"])
    for ignored in ((), ("n2",)):
        fault = await refused(rig.actions.create_group("vm", dry_run=False, ignored=ignored))
        assert fault.code == "in-use-elsewhere" and "on n2: open:kvm 100" in fault.message and rig.changes() == []
    rig.cells["n2", A] = rig.map_cell(A, used_by=[])
    assert await rig.actions.create_group("vm", dry_run=False)


@pytest.mark.parametrize("reporter", sorted(Freshness))
@pytest.mark.parametrize("report", ["free", "nothing", "no cell"])
async def test_a_map_that_may_be_in_use_on_another_node_is_refused(rig: Rig, reporter: Freshness, report: str) -> None:
    rig.reporters["n2"] = reporter
    if report == "no cell":
        del rig.cells["n2", A]
    elif report == "nothing":
        rig.cells["n2", A] = rig.map_cell()
    if reporter is Freshness.FRESH and report == "free":
        assert await rig.actions.create_group("vm", dry_run=False)
        return
    for dry_run in (False, True):
        fault = await refused(rig.actions.create_group("vm", dry_run=dry_run))
        assert fault.code == "users-unknown" and " n2: " in fault.message and "--ignore-node n2" in fault.hint and rig.changes() == []
    assert await rig.actions.create_group("vm", dry_run=False, ignored=["n2"], reason="it is switched off")
    assert rig.changes() == [f"lvm vgcreate --setautoactivation n vg {DEVICE} --config global/wait_for_locks=0"]


@pytest.mark.parametrize("node", ["n1", "n9", "", "n2 "])
async def test_only_another_node_can_be_ignored(rig: Rig, node: str) -> None:
    fault = await refused(rig.actions.create_group("vm", dry_run=False, ignored=["n2", node]))
    assert fault.code == "unknown-node" and rig.changes() == []


async def test_a_group_that_exists_on_another_node_is_not_created_again(rig: Rig) -> None:
    rig.cells["n2", "vm"] = Cell(STORAGE, "vm", "healthy", (), {"type": "lvm", "size_bytes": 100})
    assert (await refused(rig.actions.create_group("vm", dry_run=False))).code == "vg-exists"
    rig.cells["n2", "vm"] = Cell(STORAGE, "vm", "missing", ("vg-missing",), {"type": "lvm"})
    assert await rig.actions.create_group("vm", dry_run=False)


def _hold_applies(rig: Rig) -> None:
    rig.gate.why = Finding("config-behind", "m", "h")


def _fall_behind(rig: Rig) -> None:
    rig.gate.caught_up = False


@pytest.mark.parametrize("make_outdated", [_hold_applies, _fall_behind])
async def test_a_node_that_may_be_behind_creates_nothing(rig: Rig, make_outdated: Callable[[Rig], None]) -> None:
    make_outdated(rig)
    for dry_run in (False, True):
        fault = await refused(rig.actions.create_group("vm", dry_run=dry_run))
        assert fault.code == "not-caught-up" and "pathmesh doctor" in fault.hint
    assert not (rig.programs / "calls").exists()


def _hangs(rig: Rig) -> None:
    rig.loop.cells([Cell(MULTIPATH_MAP, B, "failed", (), {"flags": ["io-hangs"]})])


def _conflicts(rig: Rig) -> None:
    rig.view.config.conflicts = ("storage/vm",)


def _loses_its_paths(rig: Rig) -> None:
    rig.cells["n1", A] = rig.map_cell(A, "failed", 0)


def _other_map(rig: Rig) -> None:
    rig.view.config.model = build_model(DOCUMENT | {"storage/vm": {**DOCUMENT["storage/vm"], "base": f"san:{B}"}}, {})


def _other_group(rig: Rig) -> None:
    rig.view.config.model = build_model(DOCUMENT | {"storage/vm": {**DOCUMENT["storage/vm"], "vgname": "vg3"}}, {})


def _unshare(rig: Rig) -> None:
    rig.view.config.model = build_model(DOCUMENT | {"storage/vm": {**DOCUMENT["storage/vm"], "nodes": "n1"}}, {})


def _remove_storage(rig: Rig) -> None:
    rig.view.config.model = build_model({key: value for key, value in DOCUMENT.items() if key != "storage/vm"}, {})


def _used_elsewhere(rig: Rig) -> None:
    rig.cells["n2", A] = rig.map_cell(A, used_by=["mount:/srv"])


@pytest.mark.parametrize(
    ("change", "code"),
    [
        (_hold_applies, "not-caught-up"),
        (_hangs, "io-hangs"),
        (_conflicts, "conflict-open"),
        (_loses_its_paths, "no-usable-path"),
        (_other_map, "changed-meanwhile"),
        (_other_group, "changed-meanwhile"),
        (_unshare, "changed-meanwhile"),
        (_remove_storage, "not-found"),
        (_used_elsewhere, "in-use-elsewhere"),
    ],
)
async def test_a_change_during_the_checks_of_the_lun_is_detected(rig: Rig, change: Callable[[Rig], None], code: str) -> None:
    rig.program("wipefs", f"touch {rig.programs}/begun; while [ ! -e {rig.programs}/go ]; do sleep 0.02; done; echo '{EMPTY}'")
    task = asyncio.create_task(refused(rig.actions.create_group("vm", dry_run=False)))
    async with asyncio.timeout(patient(20)):
        while not (rig.programs / "begun").exists():
            await asyncio.sleep(0.01)
    change(rig)
    (rig.programs / "go").touch()
    assert (await task).code == code and rig.changes() == []


STOPPED_GUEST = LunInspection(disk_users=DiskUsers(known=True, guests=["it is listed in the configuration of VM 104"]))


@pytest.mark.parametrize(
    ("node", "answer", "code"),
    [
        ("n1", STOPPED_GUEST, "in-use"),
        ("n2", STOPPED_GUEST, "in-use-elsewhere"),
        ("n2", replace(UNUSED, listed_in=["/etc/fstab"]), "in-use-elsewhere"),
        ("n2", replace(UNUSED, boot=["/ is mounted from pool"]), "in-use-elsewhere"),
        ("n2", replace(UNUSED, volume_group="theirs"), "in-use-elsewhere"),
        ("n1", LunInspection(unknown=["multipathd is stopped"]), "users-unknown"),
    ],
)
async def test_no_option_overrides_a_user(rig: Rig, node: str, answer: LunInspection, code: str) -> None:
    rig.starts_with("echo rows")
    rig.host.answers[node] = answer
    for overwrite in (False, True):
        fault = await refused(rig.actions.create_group("vm", dry_run=False, ignored=["n2"], overwrite_unknown_data=overwrite))
        assert fault.code == code and "--overwrite" not in fault.hint and rig.changes() == []


async def test_a_node_that_is_healthy_but_sends_no_inspection_must_be_ignored(rig: Rig) -> None:
    rig.host.answers["n2"] = "it did not answer within 60 s"
    assert (await refused(rig.actions.create_group("vm", dry_run=False))).code == "users-unknown"
    [warning] = (await rig.actions.create_group("vm", dry_run=False, ignored=["n2"]))["warnings"]
    assert warning["code"] == "not-fully-checked" and "n2" in warning["message"] and len(rig.changes()) == 1


async def test_a_proxmox_node_without_an_agent_must_be_ignored(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    node = AgentlessNode("pve3", (StorageUse("san", frozenset({A}), ("pve3",), ("n1",)),))
    monkeypatch.setattr(actions, "agentless_users", lambda *_: AgentlessNodes([node]))
    fault = await refused(rig.actions.create_group("vm", dry_run=False))
    assert fault.code == "users-unknown" and "`--ignore-node pve3`" in fault.hint and rig.changes() == []
    assert await rig.actions.create_group("vm", dry_run=False, ignored=["pve3"])


async def test_a_host_that_cannot_probe_the_lun_does_not_write(rig: Rig) -> None:
    host = dataclasses.replace(rig.host.task_host(), programs=None)
    guard = WriteGuard(host=host, wwid=A, name="pool", inspect_everywhere=rig.host.inspect_everywhere)
    fault = await refused(guard.create_group(rig.loop.lvm, "vg", DEVICE, autoactivate=True, overwrite_unknown_data=True))
    assert fault.code == "storage-tools-off"


async def test_a_short_read_is_no_proof_of_a_blank_lun(rig: Rig) -> None:
    rig.starts_with("head -c 1M /dev/zero")
    assert (await refused(rig.actions.create_group("vm", dry_run=False))).code == "probe-failed" and rig.changes() == []


async def test_data_without_a_signature_is_overwritten_only_on_request(rig: Rig) -> None:
    rig.starts_with("echo rows")
    fault = await refused(rig.actions.create_group("vm", dry_run=False))
    assert fault.code == "unknown-data" and "--overwrite-unknown-data" in fault.hint and rig.changes() == []
    assert await rig.actions.create_group("vm", dry_run=False, overwrite_unknown_data=True) and len(rig.changes()) == 1


@pytest.mark.parametrize("moment", ["before", "inspection"])
async def test_a_disk_that_has_taken_over_the_number_is_not_written(rig: Rig, moment: str) -> None:
    rig.host.after[moment] = lambda: setattr(rig.host.table["sdb"], "array_wwid", B)
    rig.host.after.pop("before", lambda: None)()
    fault = await refused(rig.actions.create_group("vm", dry_run=moment == "before", overwrite_unknown_data=True))
    assert fault.code == "other-disk" and "sdb" in fault.message and rig.changes() == []


@pytest.mark.parametrize("key", ["storage/vm", "storage/san", f"wwid/{A}"])
async def test_nothing_is_created_while_a_relevant_section_is_in_conflict(rig: Rig, key: str) -> None:
    rig.view.config.conflicts = (key,)
    fault = await refused(rig.actions.create_group("vm", dry_run=False))
    assert fault.code == "conflict-open" and key in fault.message and rig.changes() == []
    rig.view.config.conflicts = ("storage/bare", f"wwid/{B}")
    assert await rig.actions.create_group("vm", dry_run=False)


@pytest.mark.parametrize("code", ["merged-luns", "wrong-disk"])
async def test_a_map_of_different_disks_is_left_alone(rig: Rig, code: str) -> None:
    rig.cells["n1", A] = rig.map_cell(A, "degraded", flags=[code])
    assert (await refused(rig.actions.create_group("vm", dry_run=False))).code == code
    rig.reports(GROUP)
    for act in (rig.actions.activate("vm", ["lv"]), rig.actions.activate("san", ["pool"]), rig.actions.activate("san")):
        assert (await refused(act)).code == code
    assert rig.changes() == []


@pytest.mark.parametrize(
    ("detail", "code"),
    [({"last": {"state": "degraded", "flags": ["merged-luns"]}}, "merged-luns"), ({}, "map-unknown"), (None, "map-unknown")],
)
async def test_a_map_that_is_not_known_to_be_a_single_disk_is_refused(rig: Rig, detail: Mapping[str, Any] | None, code: str) -> None:
    rig.reports(GROUP)
    if detail is None:
        del rig.cells["n1", A]
    else:
        rig.cells["n1", A] = Cell(MULTIPATH_MAP, A, "unknown", ("daemon-down",), detail)
    for act in (rig.actions.activate("vm", ["lv"]), rig.actions.activate("san", ["pool"])):
        assert (await refused(act)).code == code
    rig.cells["n1", A] = Cell(MULTIPATH_MAP, A, "unknown", ("daemon-down",), {"last": {"state": "healthy", "flags": []}})
    assert await rig.actions.activate("vm", ["lv"]) and await rig.actions.activate("san", ["pool"])


async def test_lvm_is_not_run_before_the_first_poll_of_the_maps(rig: Rig) -> None:
    rig.loop = rig.actions._loop = make_storage_loop(host_state(), rig.view, HostProgramRunner(str(rig.programs)))
    for act in (rig.actions.create_group("vm", dry_run=False), rig.actions.activate("vm", ["lv"]), rig.actions.deactivate("vm")):
        assert (await refused(act)).code == "map-unknown"
    assert rig.changes() == []


@pytest.mark.parametrize("act", ["create", "activate", "deactivate"])
async def test_a_started_action_completes_after_its_caller_is_cancelled(rig: Rig, act: str) -> None:
    row = {} if act == "create" else GROUP
    rig.reports(row, then=f"touch {rig.programs}/begun; sleep 0.4; touch {rig.programs}/done")
    begin = {
        "create": lambda: rig.actions.create_group("vm", dry_run=False),
        "activate": lambda: rig.actions.activate("vm", ["lv"]),
        "deactivate": lambda: rig.actions.deactivate("vm"),
    }
    task = asyncio.create_task(begin[act]())
    async with asyncio.timeout(patient(20)):
        while not (rig.programs / "begun").exists():
            await asyncio.sleep(0.01)
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert (rig.programs / "done").exists()


async def test_a_lun_with_a_signature_is_refused(rig: Rig) -> None:
    rig.program("wipefs", """echo '{"signatures": [{"type": "ext4"}]}'""")
    assert (await refused(rig.actions.create_group("vm", dry_run=False))).code == "foreign-signature"
    rig.program("wipefs", "echo broken >&2; exit 1")
    assert (await refused(rig.actions.create_group("vm", dry_run=False))).code == "probe-failed"
    assert rig.changes() == []


async def test_an_unreadable_lun_does_not_count_as_empty(rig: Rig) -> None:
    """wipefs finds no signatures on a device that fails every read."""
    rig.program("dd", 'case "$*" in *skip=*) echo "dd: error reading: Input/output error" >&2; exit 1;; esac')
    fault = await refused(rig.actions.create_group("vm", dry_run=False))
    assert fault.code == "probe-failed" and "Input/output error" in fault.message and rig.changes() == []


async def test_a_refusal_based_on_the_lvm_report_takes_precedence(rig: Rig) -> None:
    rig.use_here("held by vg-lv")
    rig.reports(GROUP)
    assert (await refused(rig.actions.create_group("vm", dry_run=False))).code == "exists"
    rig.reports(GROUP | {"vg_name": "other"})
    assert (await refused(rig.actions.create_group("vm", dry_run=False))).code == "in-use"
    rig.reports({"pv_minor": "1"})
    assert (await refused(rig.actions.create_group("vm", dry_run=False))).code == "lvm-ignores-map"


async def test_an_lvm_failure_is_reported(rig: Rig) -> None:
    rig.reports({}, then="echo '  Aborted wiping of ext4.' >&2; exit 5")
    fault = await refused(rig.actions.create_group("vm", dry_run=False))
    assert (fault.code, fault.message) == ("lvm-failed", "lvm vgcreate: Aborted wiping of ext4.")


@pytest.mark.parametrize(
    ("cell", "code"),
    [
        (Cell(MULTIPATH_MAP, B, "failed", (), {"flags": ["io-hangs"]}), "io-hangs"),
        (Cell(MULTIPATH_MAP, B, "degraded", ("suspended",), {"flags": []}), "io-hangs"),
        (Cell(MULTIPATH_MAP, B, "unknown", ("x",), {"last": {"state": "failed", "reasons": [], "flags": ["io-hangs"]}}), "io-hangs"),
        (Cell(MULTIPATH_MAP, B, "unknown", ("x",), {"last": {"state": "degraded", "reasons": ["suspended"]}}), "io-hangs"),
        (Cell(MULTIPATH_MAP, B, "unknown", ("daemon-down",), {"alias": None}), "map-unknown"),
        (Cell(MULTIPATH_MAP, B, "unknown", ("daemon-down",), {"last": {}}), "map-unknown"),
        (
            Cell(MULTIPATH_MAP, B, "healthy", (), {"path_list": [{"id": "fc:1>a", "class": "active", "dev_state": "blocked"}]}),
            "map-unknown",
        ),
    ],
)
async def test_lvm_is_not_run_while_io_may_hang(rig: Rig, cell: Cell, code: str) -> None:
    rig.reports(GROUP)
    rig.loop.cells([cell])
    for act in (rig.actions.create_group("vm", dry_run=False), rig.actions.activate("vm", ["lv"]), rig.actions.deactivate("vm")):
        assert (await refused(act)).code == code
    assert not (rig.programs / "calls").exists()
    rig.loop.cells([Cell(MULTIPATH_MAP, B, "unknown", ("x",), {"last": {"state": "healthy", "reasons": [], "flags": []}})])
    assert await rig.actions.deactivate("vm")


@pytest.mark.parametrize("reporter", sorted(set(Freshness) - {Freshness.FRESH}))
async def test_lvm_is_not_run_on_stale_health_data(rig: Rig, reporter: Freshness) -> None:
    rig.reports(GROUP)
    rig.reporters["n1"] = reporter
    for act in (rig.actions.create_group("vm", dry_run=False), rig.actions.activate("vm", ["lv"]), rig.actions.deactivate("vm")):
        assert (await refused(act)).code == "map-unknown"
    assert not (rig.programs / "calls").exists()
    del rig.reporters["n1"]
    assert await rig.actions.deactivate("vm"), "a node that is no member may deactivate what it has"


async def test_nothing_is_activated_based_on_an_outdated_scan(rig: Rig) -> None:
    rig.reports(GROUP)
    rig.now = STORAGE_STALE_SECONDS + 3 * 60 + 1
    assert (await refused(rig.actions.activate("vm", ["lv"]))).code == "storages-not-looked-at"
    assert rig.changes() == [] and await rig.actions.deactivate("vm")


async def test_a_volume_that_is_active_on_a_path_is_found_without_a_poll(rig: Rig) -> None:
    rig.reports(GROUP | {"vg_uuid": "g" * 32})
    volume, disk = rig.root / "sys/block/dm-7", rig.root / "sys/block/sdx"
    files = {volume / "dm/uuid": f"LVM-{'g' * 64}", volume / "slaves/sdx/dev": "8:7", disk / "device/wwid": f"naa.{A[1:]}"}
    for file, text in files.items():
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
    (rig.root / "sys/dev/block/8:7").symlink_to(disk)
    assert (await refused(rig.actions.activate("vm", ["lv"]))).code == "lv-on-path" and rig.changes() == []


async def test_lvm_is_not_run_where_storage_tools_are_off(rig: Rig) -> None:
    rig.actions._loop = make_storage_loop(host_state(), rig.view, None)
    assert (await refused(rig.actions.activate("vm", ["lv"]))).code == "storage-tools-off"


async def test_actions_run_one_at_a_time(rig: Rig) -> None:
    rig.reports({}, then="sleep 0.3; echo end >> $(dirname $0)/calls")
    await asyncio.gather(rig.actions.create_group("vm", dry_run=False), rig.actions.deactivate("vm"), rig.actions.deactivate("vm"))
    lines = [
        line.split()[0]
        for line in (rig.programs / "calls").read_text().splitlines()
        if not line.startswith(("lvm pvs", "lvm version", "wipefs", "dd", "blockdev"))
    ]
    assert lines == ["lvm", "end"] * 3


# -- dry runs ---------------------------------------------------------------------------------------------------------


def _remove_group(rig: Rig) -> None:
    rig.reports({"pv_minor": "0"})


def _occupy_name(rig: Rig) -> None:
    (rig.root / "dev/vg").mkdir()


def _used_here(rig: Rig) -> None:
    rig.use_here("it is mounted")


def _add_signature(rig: Rig) -> None:
    rig.program("wipefs", """echo '{"signatures": [{"type": "ext4"}]}'""")


def _fail_map(rig: Rig) -> None:
    rig.cells["n1", A] = rig.map_cell(A, "failed", 0)


def _add_conflict(rig: Rig) -> None:
    rig.view.config.conflicts = ("storage/vm",)


REFUSED: list[tuple[str, Callable[[Rig], None], str]] = [
    ("create", _occupy_name, "vg-exists"),
    ("create", _used_here, "in-use"),
    ("create", _add_signature, "foreign-signature"),
    ("create", _fail_map, "no-usable-path"),
    ("create", _add_conflict, "conflict-open"),
    ("create", _fall_behind, "not-caught-up"),
    ("create", lambda rig: rig.reports(GROUP), "exists"),
    ("activate", _remove_group, "vg-missing"),
    ("activate", lambda rig: rig.reports(GROUP), "no-such-volume"),
]


@pytest.mark.parametrize(("act", "spoil", "code"), REFUSED)
async def test_a_dry_run_is_refused_like_the_real_action(rig: Rig, act: str, spoil: Callable[[Rig], None], code: str) -> None:
    spoil(rig)
    output = set()
    for dry_run in (True, False):
        actions = rig.actions
        fault = await refused(
            actions.create_group("vm", dry_run=dry_run) if act == "create" else actions.activate("vm", ["a", "gone"], dry_run=dry_run)
        )
        output.add((fault.code, fault.message, fault.hint))
    assert [code for code, *_ in output] == [code] and rig.changes() == []


# -- activating -------------------------------------------------------------------------------------------------------


async def test_volumes_are_activated_and_deactivated(rig: Rig) -> None:
    rig.reports(GROUP)
    message = {"storage": "vm", "node": "n1", "vg": "vg", "volumes": ["a", "b"]}
    assert await rig.actions.activate("vm", ["a", "vm:b"], dry_run=True) == {**message, "active": False, "elsewhere": [], "dry_run": True}
    assert rig.changes() == []
    assert await rig.actions.activate("vm", ["a", "vm:b"]) == {**message, "active": True, "elsewhere": [], "dry_run": False}
    assert await rig.actions.deactivate("vm", ["a", "vg/b"]) == {**message, "active": False}
    assert rig.changes() == ["lvm lvchange --activate y vg/a vg/b", "lvm lvchange --activate n vg/a vg/b"]


async def test_a_shared_group_is_activated_as_a_whole_only_on_explicit_request(rig: Rig) -> None:
    rig.reports(GROUP)
    fault = await refused(rig.actions.activate("vm"))
    assert fault.code == "shared-group" and "n2" in fault.message and "n1" not in fault.message and "--all" in fault.hint
    assert rig.changes() == []
    assert await rig.actions.activate("vm", everything=True) == {
        "storage": "vm", "node": "n1", "vg": "vg", "volumes": [], "active": True, "elsewhere": [], "dry_run": False,
    }  # fmt: skip
    assert await rig.actions.deactivate("vm")
    assert rig.changes() == ["lvm vgchange --activate y vg", "lvm vgchange --activate n vg"]


def with_active(*names: str) -> Cell:
    return Cell(STORAGE, "vm", "healthy", (), {"type": "lvm", "size_bytes": 100, "names": list(names)})


async def test_other_nodes_with_the_volume_active_are_reported(rig: Rig) -> None:
    rig.reports(GROUP)
    rig.cells["n2", "vm"] = with_active("a", "c")
    activate = partial(rig.actions.activate, "vm", allow_active_elsewhere=True)
    assert (await activate(["a", "b"]))["elsewhere"] == [{"node": "n2", "volumes": ["a"], "heard": True}]
    assert (await rig.actions.activate("vm", ["b"]))["elsewhere"] == []
    rig.reporters["n2"] = Freshness.OFFLINE
    assert (await activate(everything=True))["elsewhere"] == [{"node": "n2", "volumes": ["a", "c"], "heard": False}]
    assert len(rig.changes()) == 3


@pytest.mark.parametrize("freshness", [Freshness.FRESH, Freshness.OFFLINE, Freshness.LEFT])
@pytest.mark.parametrize("cell", [with_active("a"), Cell(STORAGE, "vm", "missing", (), {"type": "lvm", "names": ["a"]})])
async def test_a_volume_that_is_active_elsewhere_is_refused(rig: Rig, freshness: Freshness, cell: Cell) -> None:
    rig.reports(GROUP)
    rig.cells["n2", "vm"] = cell
    rig.reporters["n2"] = freshness
    for options in ({"volumes": ["b", "a"]}, {"volumes": ["a"], "dry_run": True}, {"everything": True}):
        fault = await refused(rig.actions.activate("vm", **options))
        assert fault.code == "active-elsewhere" and "active on n2" in fault.message
        assert "`pathmesh storage deactivate vm a`" in fault.hint and "live migration" in fault.hint
    assert rig.changes() == []


async def test_a_new_report_decides_whether_a_volume_is_active_elsewhere(rig: Rig) -> None:
    rig.reports(GROUP)
    rig.cells["n2", "vm"] = with_active("a")
    rig.unsent["n2", "vm"] = with_active("b")
    assert (await rig.actions.activate("vm", ["a"]))["elsewhere"] == []
    rig.cells["n2", "vm"] = with_active("a")
    assert (await refused(rig.actions.activate("vm", ["b"]))).code == "active-elsewhere"


async def test_a_list_that_was_cut_proves_no_absence(rig: Rig) -> None:
    rig.reports(GROUP)
    rig.cells["n2", "vm"] = with_active(*(f"disk-{number}" for number in range(limit("active_volumes"))))
    assert (await refused(rig.actions.activate("vm", ["lv"]))).code == "active-elsewhere" and rig.changes() == []


@pytest.mark.parametrize(("there", "here"), [("thin1", "thin2"), ("pool", "thin1"), ("thin2", "of-thin1"), ("a", "of-a"), ("of-a", "a")])
async def test_a_pool_or_a_snapshot_that_is_active_elsewhere_is_refused(rig: Rig, there: str, here: str) -> None:
    rig.volumes += [{"lv_name": "pool"}, *({"lv_name": name, "pool_lv": "pool"} for name in ("thin1", "thin2"))]
    rig.volumes += [{"lv_name": f"of-{name}", "origin": name} for name in ("a", "thin1")]
    rig.reports(GROUP)
    rig.cells["n2", "vm"] = with_active(there)
    fault = await refused(rig.actions.activate("vm", [here]))
    assert fault.code == "active-elsewhere" and "live migration" not in fault.hint and rig.changes() == []
    assert await rig.actions.activate("vm", ["b"])


async def test_a_volume_that_is_already_active_here_is_no_change(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    rig.reports(GROUP)
    rig.cells["n2", "vm"] = with_active("a")
    monkeypatch.setattr(actions, "scan_usage", lambda _: HostUsage(active={"g": ("a",)}))
    assert (await rig.actions.activate("vm", ["a"]))["active"] and rig.changes() == []
    assert await rig.actions.activate("vm", ["a", "b"]) and len(rig.changes()) == 1


@pytest.mark.parametrize(
    "storages",
    [
        {"storage/vm": {**DOCUMENT["storage/vm"], "nodes": "n1"}},
        {"storage/vm": {**DOCUMENT["storage/vm"], "nodes": "n1,gone"}},
        {"storage/san": {"type": "multipath", "nodes": "n1"}},
    ],
)
async def test_a_group_of_this_node_alone_is_activated_as_a_whole(rig: Rig, storages: Mapping[str, Mapping[str, str]]) -> None:
    rig.reports(GROUP)
    rig.view.config.model = build_model({**DOCUMENT, **storages}, {})
    assert await rig.actions.activate("vm")
    assert rig.changes() == ["lvm vgchange --activate y vg"]


@pytest.mark.parametrize("make_outdated", [_hold_applies, _fall_behind])
async def test_a_node_that_may_not_know_all_members_activates_no_whole_group(rig: Rig, make_outdated: Callable[[Rig], None]) -> None:
    rig.reports(GROUP)
    rig.view.config.model = build_model({**DOCUMENT, "storage/vm": {**DOCUMENT["storage/vm"], "nodes": "n1"}}, {})
    make_outdated(rig)
    fault = await refused(rig.actions.activate("vm"))
    assert fault.code == "shared-group" and "--all" in fault.hint and rig.changes() == []
    assert await rig.actions.activate("vm", ["lv"]) and await rig.actions.activate("vm", everything=True)


async def test_a_group_is_not_exclusive_to_a_canary_while_held_nodes_share_it(rig: Rig) -> None:
    rig.reports(GROUP)
    rig.view.config.held = SimpleNamespace(model=rig.view.config.model)
    rig.view.config.model = build_model({**DOCUMENT, "storage/vm": {**DOCUMENT["storage/vm"], "nodes": "n1"}}, {})
    assert (await refused(rig.actions.activate("vm"))).code == "shared-group" and rig.changes() == []


async def test_a_held_node_does_not_activate_the_storage_of_a_trial(rig: Rig) -> None:
    rig.view.host_config = SimpleNamespace(model=build_model({}, {}))
    rig.view.config.hold = SimpleNamespace(trials=[SimpleNamespace(edit=Dot(bytes(16), 1))])
    assert (await refused(rig.actions.activate("vm", everything=True))).code == "trial-in-progress" and rig.changes() == []


async def test_a_node_that_has_left_may_still_have_guests(rig: Rig) -> None:
    rig.reports(GROUP)
    rig.view.config.members, rig.reporters["n2"] = frozenset({"n1"}), Freshness.LEFT
    fault = await refused(rig.actions.activate("vm"))
    assert fault.code == "shared-group" and "n2" in fault.message and rig.changes() == []
    del rig.reporters["n2"]  # it was retired
    assert await rig.actions.activate("vm")


async def test_an_empty_group_name_is_refused(rig: Rig) -> None:
    """Without a name, LVM would act on all volume groups."""
    rig.view.config.model = build_model({**DOCUMENT, "storage/vm": {"type": "lvm", "base": f"san:{A}"}}, {})
    for act in (rig.actions.deactivate("vm"), rig.actions.activate("vm", everything=True), rig.actions.create_group("vm", dry_run=False)):
        assert (await refused(act)).code == "missing-option"
    assert rig.changes() == []


@pytest.mark.parametrize(
    ("rows", "code"),
    [
        ([], "vg-missing"),
        ([GROUP, GROUP | {"pv_minor": "1", "vg_uuid": "h"}], "duplicate-vg"),
        ([GROUP | {"vg_missing_pv_count": "1"}], "pv-missing"),
        ([GROUP | {"pv_major": "8"}], "pv-on-path"),
        ([GROUP, GROUP | {"pv_minor": "1", "pv_duplicate": "duplicate"}], "copied-lun"),
        ([GROUP, GROUP | {"pv_minor": "9", "pv_duplicate": "duplicate"}], "duplicate-pv"),
    ],
)
async def test_an_incomplete_group_is_not_activated(rig: Rig, rows: list[Mapping[str, str]], code: str) -> None:
    path = rig.root / "sys/block/sda/device"
    path.mkdir(parents=True)
    (path / "wwid").write_text(f"naa.{A[1:]}")
    (rig.root / "sys/dev/block/8:0").symlink_to(path.parent)
    rig.reports(*rows)
    for act in (rig.actions.activate("vm", ["lv"]), rig.actions.activate("vm", everything=True)):
        fault = await refused(act)
        assert fault.code == code and fault.hint and rig.changes() == []


async def test_a_group_for_other_nodes_is_not_activated_here(rig: Rig) -> None:
    for options in ({"nodes": "n2"}, {"disable": "1"}):
        rig.view.config.model = build_model(DOCUMENT | {"storage/vm": {**DOCUMENT["storage/vm"], **options}}, {})
        assert (await refused(rig.actions.activate("vm", ["lv"]))).code in ("not-on-node", "storage-disabled")
    rig.view.config.model = build_model(DOCUMENT | {"storage/san": {"type": "multipath", "nodes": "n2"}}, {})
    assert (await refused(rig.actions.activate("vm", ["lv"]))).code == "not-on-node"
    assert await rig.actions.deactivate("vm"), "what is active where it should not be can be deactivated"


async def test_the_volumes_of_a_storage_of_maps_are_checked(rig: Rig) -> None:
    answer = await rig.actions.activate("san")
    assert [volume["wwid"] for volume in answer["volumes"]] == [B, A]
    assert (await rig.actions.activate("san", ["pool", A]))["volumes"] == [{"volid": f"san:{A}", "wwid": A, "path": DEVICE}]
    (rig.root / DEVICE.lstrip("/")).unlink()
    assert (await refused(rig.actions.activate("san"))).code == "device-missing"
    assert await rig.actions.activate("san", [B])
    rig.view.config.expected[A] = ExpectedNodes(frozenset({"n2"}), "explicit")
    assert [volume["wwid"] for volume in (await rig.actions.activate("san"))["volumes"]] == [B], "the other is not for this node"
    assert (await refused(rig.actions.activate("san", [A]))).code == "device-missing"


@pytest.mark.parametrize(
    ("act", "code"),
    [
        (("activate", "nope"), "not-found"),
        (("activate", "san", ["pool", "36001"]), "no-such-volume"),
        (("activate", "vm", ["lv", "--yes"]), "no-such-volume"),
        (("deactivate", "vm", ["@tag"]), "no-such-volume"),
        (("activate", "tgt"), "no-volumes"),
        (("deactivate", "nope"), "not-found"),
        (("deactivate", "san"), "no-volumes"),
    ],
)
async def test_invalid_requests_are_refused(rig: Rig, act: tuple[Any, ...], code: str) -> None:
    fault = await refused(getattr(rig.actions, act[0])(*act[1:]))
    assert fault.code == code and fault.hint


# -- a namespace as the base -------------------------------------------------------------------------------------------

NAMESPACE = nvme_host.wwid(1)
ON_NAMESPACE = {"pv_major": "259", "pv_minor": "1"}


@pytest.fixture
def nvme(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> nvme_host.FakeControllers:
    """Put the storage `vm` on a namespace, which n2 does not have."""
    controllers = nvme_host.FakeControllers(rig.root)
    guard = rig.actions._write_guard(NAMESPACE, ())
    guard = dataclasses.replace(guard, host=dataclasses.replace(guard.host, controllers=controllers, root=rig.root))
    monkeypatch.setattr(rig.actions, "_write_guard", lambda wwid, ignored: guard)
    numbered = lambda node: node.name.replace("nvme0n", "259:")  # noqa: E731
    monkeypatch.setattr(actions, "check_namespace_device", lambda wwid, root: check_namespace_device(wwid, root, numbered))
    shelf = {"type": "nvmeof", "subsysnqn": nvme_host.NQN, "portals": "10.0.0.1:4420"}
    storages = {"storage/shelf": shelf, "storage/vm": {**DOCUMENT["storage/vm"], "base": f"shelf:{NAMESPACE}"}}
    rig.view.config.model = build_model({**DOCUMENT, **storages}, {})
    detail = SubsystemDetail(namespaces=[ListedNamespace(1, NAMESPACE, nvme_host.OLD, "healthy")])
    rig.cells["n1", nvme_host.NQN] = Cell(NVME_SUBSYSTEM, nvme_host.NQN, "healthy", (), detail.to_plain())
    rig.view.namespaces = lambda node: {}
    rig.reports(ON_NAMESPACE)
    return controllers


async def test_a_volume_group_is_created_on_a_namespace(rig: Rig, nvme: nvme_host.FakeControllers) -> None:
    answer = await rig.actions.create_group("vm", dry_run=False)
    assert (answer["autoactivation"], answer["warnings"]) == (False, [])
    assert rig.changes() == [f"lvm vgcreate --setautoactivation n vg /dev/disk/by-id/nvme-{NAMESPACE} --config global/wait_for_locks=0"]


def _misdirect_link(rig: Rig) -> None:
    link = rig.root / f"dev/disk/by-id/nvme-{NAMESPACE}"
    link.unlink()
    link.symlink_to("../../nvme0n2")


def _add_partition(rig: Rig) -> None:
    partition = rig.root / "sys/block/nvme0n1/nvme0n1p1"
    partition.mkdir()
    (partition / "partition").touch()
    (rig.root / "sys/dev/block/259:9").symlink_to(partition)
    rig.reports(ON_NAMESPACE, ON_NAMESPACE | {"pv_minor": "9"})


@pytest.mark.parametrize(
    ("prepare", "code"),
    [
        (lambda rig, nvme: nvme.identities.update({("nvme1", 1): nvme_host.wwid(9)}), "other-disk"),
        (lambda rig, nvme: rig.host.after.update(inspection=lambda: nvme.identities.update({("nvme0", 1): "eui.9"})), "other-disk"),
        (lambda rig, nvme: nvme.silent.add("nvme1"), "map-unknown"),
        (lambda rig, nvme: nvme.grow(1, "nvme1", size=512), "map-unknown"),
        (lambda rig, nvme: nvme.ana.update(nvme0="inaccessible", nvme1="inaccessible") or nvme.write(), "no-usable-path"),
        (lambda rig, nvme: rig.cells.pop(("n1", nvme_host.NQN)), "device-missing"),
        (lambda rig, nvme: _misdirect_link(rig), "wrong-device"),
        (lambda rig, nvme: _add_partition(rig), "foreign-signature"),
        (lambda rig, nvme: rig.starts_with("yes | head -c 4M"), "unknown-data"),
        (lambda rig, nvme: rig.reporters.update(n2=Freshness.OFFLINE), "users-unknown"),
        (lambda rig, nvme: setattr(rig.view, "namespaces", lambda node: {NAMESPACE: rig.map_cell(used_by=["swap"])}), "in-use-elsewhere"),
    ],
)
async def test_a_namespace_gets_no_group_unless_it_is_verified_and_free(rig: Rig, nvme: Any, prepare: Any, code: str) -> None:
    prepare(rig, nvme)
    assert ((await refused(rig.actions.create_group("vm", dry_run=False))).code, rig.changes()) == (code, [])


async def test_a_volume_on_a_namespace_is_activated_only_on_its_base_and_on_one_node(rig: Rig, nvme: nvme_host.FakeControllers) -> None:
    rig.reports(ON_NAMESPACE | GROUP | {"pv_minor": "2"})
    assert (await refused(rig.actions.activate("vm", ["a"]))).code == "vg-not-on-base"
    rig.reports(ON_NAMESPACE | GROUP)
    rig.unsent["n2", "vm"] = Cell(STORAGE, "vm", "healthy", (), {"type": "lvm", "names": ["a"]})
    assert (await refused(rig.actions.activate("vm", ["a"]))).code == "active-elsewhere"
    await rig.actions.activate("vm", ["b"])
    assert rig.changes() == ["lvm lvchange --activate y vg/b"]
