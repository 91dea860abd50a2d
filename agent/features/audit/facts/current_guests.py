"""The libvirt guests of this host, in the form in which the nodes compare mounts (see `agent.features.audit.model.rival_mounts`).

A state file outlasts its process while libvirtd is stopped. A disk therefore counts only while the process has it open.
"""

import math
import time
from collections.abc import Callable, Collection, Sequence
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from agent.features.audit.facts.guest_disks import GuestDisks, Volumes
from agent.features.audit.facts.halted_guests import departed_guests, halted_uuids, saved_guests
from agent.features.audit.facts.kernel_mounts import short_hash
from agent.features.audit.model.rival_mounts import Peers, after_reading
from apply.cells.audit.current_mounts import CurrentMount
from apply.tasks.inspection.domains import Domain, RunState, guest_name, read_domain, state_files
from apply.volumes.inventory.images import possible_disks, written_disks
from apply.volumes.inventory.reader import describe_unread
from store.errors import UsageError
from store.threads import run_in_own_thread

REREAD_SECONDS = 1800.0
"""How long a reading lasts without a change of the state files. The LUNs below a volume can change, for example with `pvmove`."""


class CurrentGuests:
    """The last reading of the guests, with their tokens and confirmations."""

    def __init__(self, root: Path, boot_id: str, new_token: Callable[[], str]) -> None:
        self.guests: Sequence[CurrentMount] = ()
        self.departed: Sequence[CurrentMount] = ()
        self.unknown = ""
        self._root = root
        self._boot_id = boot_id
        self._new_token = new_token
        self._stamp = 0
        self._due = -math.inf

    @property
    def is_watched(self) -> bool:
        """Whether a problem can end without a change of the state files, because a process ends while libvirtd is stopped."""
        return bool(self.unknown) or any(guest.rivals or guest.halted_on for guest in self.guests)

    def has_arrivals(self, peers: Peers) -> bool:
        """Return whether another node reports a guest that has departed from this one."""
        return bool(self.departed) and len(departed_guests(self.departed, (), peers)) < len(self.departed)

    async def update(self, peers: Peers, stamp: int, *, requested: bool) -> None:
        """Read the guests if anything may have changed, or needs a confirmation. `peers` and `stamp` must date from before the call."""
        needs_confirmation = any(peers.rivals_of(guest) for guest in self.guests)
        has_changed = stamp != self._stamp or time.monotonic() >= self._due
        if not (requested or has_changed or needs_confirmation or self.is_watched or self.has_arrivals(peers)):
            return
        before = [*self.departed, *self.guests]
        reading = await run_in_own_thread(read_guests, self._root, self._boot_id, self.guests, halted_uuids(before, peers))
        found = after_reading(self.guests, reading.found, peers, self._new_token)
        self.guests = [*map(_with_co_writers, found), *reading.kept]
        self.departed = departed_guests(before, self.guests, peers)
        self.unknown = reading.unknown
        self._stamp = stamp
        self._due = time.monotonic() + REREAD_SECONDS


def _with_co_writers(guest: CurrentMount) -> CurrentMount:
    """Record the proven copies. The guest's cache is out of date even after they have ended."""
    proven = {rival.node: rival.token for rival in guest.rivals if rival.has_confirmed}
    return replace(guest, co_writers={**guest.co_writers, **proven})


class GuestReading(NamedTuple):
    """The guests that were `found`, without tokens. The saved ones are `kept`, and so are those that could not be read.

    `unknown` is the reason why one could not be read.
    """

    found: Sequence[CurrentMount] = ()
    kept: Sequence[CurrentMount] = ()
    unknown: str = ""


def read_guests(root: Path, boot_id: str, before: Sequence[CurrentMount], halted: Collection[str] = ()) -> GuestReading:
    """Return the guests that have a disk to compare, or that an I/O error has paused. This call blocks.

    `halted` has the UUIDs of the guests that such an error has paused in an earlier process, on any node.
    """
    try:
        files = state_files(root)
    except OSError as error:
        return GuestReading(kept=before, unknown=f"libvirt's state files cannot be read: {error.strerror}")
    disks = GuestDisks(root)
    found = []
    kept = []
    unknown = ""
    for file in files:
        try:
            domain = read_domain(file, root)
        except UsageError as error:
            unknown = error.message
            kept += [guest for guest in before if guest.target == guest_name(file)]
            continue
        if domain is not None and (guest := _guest_of(domain, disks, boot_id, before, halted)) is not None:
            found.append(guest)
    if disks.inventory.unread:  # a gap would look like a guest that has stopped
        return GuestReading(kept=before, unknown=describe_unread(disks.inventory.unread)[0])
    kept += saved_guests(root, before, {guest.target for guest in (*found, *kept)})
    return GuestReading(found, kept, unknown)


def _guest_of(
    domain: Domain, disks: GuestDisks, boot_id: str, before: Sequence[CurrentMount], halted: Collection[str]
) -> CurrentMount | None:
    open_paths = possible_disks(disks.inventory, domain.pid) if domain.pid.isdecimal() else []
    if not open_paths:
        return None
    identity = short_hash(boot_id, domain.name, domain.pid, domain.number)
    earlier = next((guest for guest in before if guest.identity == identity), CurrentMount())
    # A snapshot or a migration pauses a copy for a while. That must not end the problem of a guest that is proven to run twice.
    is_proven = any(rival.has_confirmed for rival in earlier.rivals)
    volumes = set[tuple[str, str]]()
    if domain.state is not RunState.OTHER or is_proven:
        # The name by which the guest has opened a disk may be gone, for example after the map was renamed.
        exclusive = _exclusive_volumes(domain, disks, open_paths).union(earlier.volumes)
        volumes = exclusive & disks.volumes(domain, open_paths)
    halted_on = set[str]()
    if _is_halted(domain, earlier, halted):
        # The outage may have removed the device.
        halted_on = disks.luns(open_paths).union(earlier.halted_on, (lun for lun, _ in earlier.volumes))
    if not volumes and not halted_on:
        return None
    return CurrentMount(
        sorted(volumes),
        domain.name,
        read_only=domain.state is not RunState.RUNNING,
        identity=identity,
        co_writers=earlier.co_writers,
        guest_uuid=domain.uuid,
        halted_on=sorted(halted_on),
    )


def _is_halted(domain: Domain, earlier: CurrentMount, halted: Collection[str]) -> bool:
    if domain.has_io_error or (domain.is_paused and earlier.halted_on):
        return True
    # Every start begins paused too, but is neither a migration nor waiting for an admin.
    continues_another = domain.state is RunState.PAUSED or (domain.is_paused and domain.is_arriving)
    return continues_another and not earlier.identity and domain.uuid in halted


def _exclusive_volumes(domain: Domain, disks: GuestDisks, open_paths: Sequence[str]) -> Volumes:
    """Return the places of the exclusive disks. The process shows where a symbolic link leads, so no file system is accessed."""
    volumes = disks.volumes(domain, domain.disks)
    has_link = any(not path.startswith("/dev/") and path not in open_paths for path in domain.disks)
    if has_link:
        volumes |= disks.volumes(domain, written_disks(disks.inventory, domain.pid)) - disks.volumes(domain, domain.other_disks)
    return volumes
