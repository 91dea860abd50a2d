"""The part of a LUN's inspection that the plan of a resize needs."""

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path

from msgspec.structs import replace

from apply.cells.tasks import LunInspection
from apply.host.run_command import ProgramRunner
from apply.tasks.activation import groups_at_risk
from apply.tasks.storage_lock import read_storage_lock
from store.errors import UnavailableError

LVM_SECONDS = 10.0


async def inspect_with_resize_risks(
    inspect: Callable[[str], Awaitable[LunInspection]], programs: ProgramRunner | None, root: Path, storage_cfg: Path | None, wwid: str
) -> LunInspection:
    """Inspect a LUN, and add the facts about its volume group. LVM is asked only if it has just listed the LUN's volumes."""
    inspection = await inspect(wwid)
    if programs is None or not inspection.volume_group:
        return inspection
    lock = await read_storage_lock(programs, root, storage_cfg, inspection.volume_group)
    try:
        async with asyncio.timeout(LVM_SECONDS):
            at_risk = await groups_at_risk(programs, root, wwid, inspection.logical_volumes)
    except (TimeoutError, UnavailableError):
        at_risk = None
    return replace(inspection, needs_storage_lock=lock.required, autoactivated_groups=at_risk)
