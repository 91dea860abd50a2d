"""The facts about a volume group that an inspection gains for the plan of a resize."""

from types import SimpleNamespace

import pytest

from apply.cells.tasks import Activation, LunInspection
from apply.host.run_command import ProgramOutput
from apply.tasks.inspection.hypervisors import HypervisorFacts
from apply.tasks.resize_inspection import inspect_with_resize_risks
from tests.apply.tasks.grown_lun import SHARED, WWID

pytestmark = pytest.mark.anyio


def returning(value):
    async def call(*arguments, **options):
        return value

    return call


async def inspected(root, inspection, *, has_programs=True, storage_cfg=""):
    """Inspect on a host of Proxmox VE whose storage.cfg cannot be read again."""
    (root / "etc/pve").mkdir(parents=True)
    facts = HypervisorFacts(storage_cfg=storage_cfg)
    hypervisors = SimpleNamespace(read=returning(facts), root=root, storage_cfg=root / "etc/pve/storage.cfg")
    programs = SimpleNamespace(run=returning(ProgramOutput(1, "", "Input/output error"))) if has_programs else None
    return await inspect_with_resize_risks(SimpleNamespace(inspect=returning(inspection)), hypervisors, programs, WWID)


@pytest.mark.parametrize(("has_programs", "group"), [(False, "data"), (True, "")])
async def test_no_activation_is_ruled_out_without_programs_or_a_known_group(tmp_path, has_programs, group):
    inspection = LunInspection(volume_group=group, activation=Activation())
    assert await inspected(tmp_path, inspection, has_programs=has_programs) == inspection


@pytest.mark.parametrize(("storage_cfg", "needs_lock"), [(SHARED, True), (SHARED.replace("data", "another"), False), ("", True)])
async def test_the_lock_follows_the_storages_that_the_inspection_has_read(tmp_path, storage_cfg, needs_lock):
    inspection = await inspected(tmp_path, LunInspection(volume_group="data"), storage_cfg=storage_cfg)
    assert inspection.needs_storage_lock is needs_lock
