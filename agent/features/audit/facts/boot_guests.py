"""The disks of the guests that start when this host boots."""

from collections.abc import Sequence

from agent.host.readers.source import AuditHost, root_of
from apply.host.run_command import ProgramRunner
from apply.tasks.inspection.boot_files import Reference
from apply.tasks.inspection.hypervisors import Hypervisors
from apply.volumes.usage import can_run_guests
from store.errors import UnavailableError
from store.threads import run_in_thread


async def read_boot_guests(host: AuditHost, programs: ProgramRunner) -> tuple[Sequence[Reference], str]:
    """Return the disks, and the reason if there may be more."""
    root = root_of(host)
    if not await run_in_thread(can_run_guests, root):
        return (), ""
    hypervisors = Hypervisors(root, programs, follow_links=False)
    facts = await hypervisors.read()
    try:
        return await hypervisors.boot_disks(facts, host.settings.proxmox_dir), facts.unknown
    except UnavailableError as error:
        return (), f"the configurations of guests cannot be read: {error.message}"
