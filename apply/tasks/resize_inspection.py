"""The part of a LUN's inspection that the plan of a resize needs."""

import asyncio

from msgspec.structs import replace

from apply.cells.tasks import LunInspection
from apply.host.run_command import ProgramRunner
from apply.tasks.activation import groups_at_risk
from apply.tasks.inspect import LunInspector
from apply.tasks.inspection.hypervisors import Hypervisors
from apply.tasks.storage_lock import read_storage_lock, storage_lock_in
from store.errors import UnavailableError
from store.threads import run_in_thread

LVM_SECONDS = 10.0


async def inspect_with_resize_risks(
    inspector: LunInspector, hypervisors: Hypervisors, programs: ProgramRunner | None, wwid: str
) -> LunInspection:
    """Inspect a LUN, and add the facts about its volume group. LVM is asked only if it has just listed the LUN's volumes."""
    facts = await hypervisors.read()
    inspection = await inspector.inspect(wwid, facts)
    if programs is None or not inspection.volume_group:
        return inspection
    if facts.storage_cfg:
        lock = await run_in_thread(storage_lock_in, facts.storage_cfg, inspection.volume_group)
    else:
        lock = await read_storage_lock(programs, hypervisors.root, hypervisors.storage_cfg, inspection.volume_group)
    try:
        async with asyncio.timeout(LVM_SECONDS):
            at_risk = await groups_at_risk(programs, hypervisors.root, wwid, inspection.logical_volumes)
    except (TimeoutError, UnavailableError):
        at_risk = None
    return replace(inspection, needs_storage_lock=lock.required, autoactivated_groups=at_risk)
