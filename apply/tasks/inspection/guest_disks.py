"""The reader of the disks that this host's guests name, for the check before a rename."""

from pathlib import Path

from apply.host.kernel.files import KernelFiles
from apply.host.run_command import ProgramRunner
from apply.tasks.inspection.hypervisors import Hypervisors
from apply.volumes.names.guests import GuestDisk, GuestDisks
from apply.volumes.usage import can_run_guests
from store.threads import run_in_thread


async def read_guest_disks(root: Path, programs: ProgramRunner, proxmox_dir: Path | None) -> GuestDisks:
    """Return the disks within a bounded time. A host without Proxmox VE starts no program."""
    if not await run_in_thread(can_run_guests, root):
        return GuestDisks()
    has_proxmox = "pve" in await run_in_thread(KernelFiles(root).names, "etc")
    facts = await Hypervisors(root, programs, proxmox_dir if has_proxmox else None, own_guests_only=True, follow_links=False).read()
    return GuestDisks([GuestDisk(reference.guest, reference.device) for reference in facts.references], facts.unknown)
