"""The part of a LUN's inspection that the plan of a resize needs."""

from msgspec.structs import replace

from apply.cells.tasks import LunInspection
from apply.host.run_command import ProgramRunner
from apply.tasks.inspect import LunInspector
from apply.tasks.inspection.hypervisors import Hypervisors
from apply.tasks.storage_lock import read_storage_lock, storage_lock_in
from apply.volumes.activation.guard import activation_in
from store.threads import run_in_thread


async def inspect_with_resize_risks(
    inspector: LunInspector, hypervisors: Hypervisors, programs: ProgramRunner | None, wwid: str
) -> LunInspection:
    """Inspect a LUN, and add the facts about its volume group."""
    facts = await hypervisors.read()
    inspection = await inspector.inspect(wwid, facts)
    if programs is None or not inspection.volume_group:
        return inspection
    if facts.storage_cfg:
        lock = await run_in_thread(storage_lock_in, facts.storage_cfg, inspection.volume_group)
    else:
        lock = await read_storage_lock(programs, hypervisors.root, hypervisors.storage_cfg, inspection.volume_group)
    activation = activation_in(inspection)
    at_risk = None if activation.unknown else activation.groups
    return replace(inspection, needs_storage_lock=lock.required, autoactivated_groups=at_risk)
