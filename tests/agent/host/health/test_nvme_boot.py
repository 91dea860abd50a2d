"""The notes about the NVMe/TCP controllers of the next boot."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from agent.host.health.nvme_boot import NvmeBootCheck
from apply.config.model import build_model
from apply.host.nvme_boot_file import NVME_BOOT_FILE, remove_entry_command
from apply.volumes.boot.nvme_unit import NVME_UNIT, NVME_UNIT_FILE, nvme_unit_text
from store.codes.finding import decode_note
from store.codes.hints import commands_in

pytestmark = pytest.mark.anyio

NQN, A, B = "nqn.2001-05.com.example:db", "10.0.1.1", "10.0.2.1"
STORAGE = {"type": "nvmeof", "subsysnqn": NQN, "portals": f"{A}:4420,{B}:4420", "connect": "yes"}
UNITS = "etc/systemd/system"
LISTED = {NVME_BOOT_FILE[1:]: f"{NQN} {A} 4420 120\n{NQN} {B} 4420 120\n"}
DISABLED = {NVME_UNIT_FILE[1:]: nvme_unit_text()}
ENABLED = DISABLED | {f"{UNITS}/multi-user.target.wants/{NVME_UNIT}": ""}
DISCOVERY = {"etc/nvme/discovery.conf": f"-t tcp -a {A}", f"{UNITS}/nvmf-autoconnect.service": "[Service]\nExecStart=nvme connect-all"}
AUTOCONNECT = {f"{UNITS}/multi-user.target.wants/nvmf-autoconnect.service": ""}
ONE_PORTAL = {
    f"{UNITS}/san.service": f"[Service]\nExecStart=nvme connect -t tcp -a {A} -n {NQN}",
    f"{UNITS}/x.target.wants/san.service": "",
}
MISSING = ["nvme-unit-missing"]


async def notes(root: Path, files, storage=STORAGE, revoked=(), *, monitor_only=False, uptime=1000):
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    view = SimpleNamespace(host_config=SimpleNamespace(model=build_model({"storage/san": storage} if storage else {}, {})))
    check = NvmeBootCheck("n1", view, lambda: revoked, root, monitor_only=monitor_only, uptime=lambda: uptime)
    return [decode_note(note) for note in await check.notes()]


@pytest.mark.parametrize(
    ("files", "options", "expected"),
    [
        ({}, {}, MISSING),
        (LISTED | DISABLED, {}, MISSING),
        (LISTED | ENABLED, {}, []),
        (DISCOVERY, {}, MISSING),
        (DISCOVERY | AUTOCONNECT, {}, []),
        (ONE_PORTAL, {}, MISSING),
        (ONE_PORTAL, {"portals": f"{A}:4420"}, []),
        ({}, {"connect": "no"}, []),
        ({}, {"nodes": "n2"}, []),
    ],
)
async def test_a_missing_unit_is_a_warning_unless_something_else_connects(tmp_path, files, options, expected):
    assert [note.code for note in await notes(tmp_path, files, STORAGE | options)] == expected


async def test_an_enabled_unit_that_is_not_active_is_a_warning_after_the_boot(tmp_path):
    (tmp_path / "run/systemd/system").mkdir(parents=True)
    assert [note.code for note in await notes(tmp_path, LISTED | DISABLED)] == MISSING
    assert [note.code for note in await notes(tmp_path, ENABLED)] == ["nvme-unit-inactive"]
    assert await notes(tmp_path, {}, uptime=30) == []
    assert await notes(tmp_path, {}, STORAGE | {"connect": "no"}) == []
    (tmp_path / "run/systemd/units").mkdir()
    (tmp_path / f"run/systemd/units/invocation:{NVME_UNIT}").symlink_to("0" * 32)
    assert await notes(tmp_path, {}) == []


async def test_a_node_in_monitor_mode_needs_no_unit(tmp_path):
    assert await notes(tmp_path, {}, monitor_only=True) == []


@pytest.mark.parametrize("monitor_only", [False, True])
async def test_only_a_revoked_entry_is_a_warning_and_it_stays_in_the_file(tmp_path, monitor_only):
    revoked = {f"{NQN}@{B}:4420", f"{NQN}2@{A}:4420", f"{A}:4420"}
    [note] = await notes(tmp_path, LISTED, {}, revoked, monitor_only=monitor_only)
    assert note.code == "boot-entry-revoked"
    assert commands_in(note.message) == [remove_entry_command(NQN, f"{B}:4420")]
    assert {name: (tmp_path / name).read_text() for name in LISTED} == LISTED
