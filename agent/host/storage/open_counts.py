"""Tracking of processes that hold a map or a device above it open, beyond its known holders, mounts and swap areas.

An unexplained or changed open count matters only if two consecutive polls see it, because tools that probe a device open it briefly.
Between two polls, only a guest's process counts as a new user.
"""

from collections.abc import Collection, Iterable, Mapping

from apply.volumes.inventory.model import Process
from apply.volumes.inventory.open_files import OpenFileScanner
from apply.volumes.usage import HostUsage
from store.threads import run_in_own_thread


class OpenerTracker:
    """Tracker of the processes that have the devices of LUNs open. All mappings are keyed by device number."""

    def __init__(self, open_files: OpenFileScanner) -> None:
        self.openers: Mapping[str, tuple[Process, ...]] = {}
        """The processes of each device, or none if the opener is no process. An entry is retained while its device cannot be counted."""
        self.counted: frozenset[str] = frozenset()
        """The devices whose open state is known.

        They were counted in the last two polls, and their count is either explained or was unexplained in both.
        """
        self._open_files = open_files
        self._uuids: Mapping[str, str] = {}
        self._previously_measured: frozenset[str] = frozenset()
        self._unexplained: Mapping[str, int] = {}
        self._scanned_counts: Mapping[str, int] = {}
        self._scanned_pids: frozenset[int] = frozenset()
        """The unexplained counts and the agent's probes at the last scan of the processes."""

    @property
    def uses(self) -> dict[str, tuple[str, ...]]:
        """The `open:<program>` uses of each device."""
        return {number: tuple(f"open:{p.program}" for p in processes) or ("open:process",) for number, processes in self.openers.items()}

    def follow_devices(self, usage: HostUsage) -> None:
        """Forget the devices that are gone. The kernel gives their numbers to the next new devices."""
        before, self._uuids = self._uuids, {device.number: device.uuid for device in usage.all_devices}
        if before == self._uuids:
            return
        remaining = {number for number, _ in before.items() & self._uuids.items()}
        self.openers = {number: processes for number, processes in self.openers.items() if number in remaining}
        self._unexplained = {number: count for number, count in self._unexplained.items() if number in remaining}
        self._scanned_counts = {number: count for number, count in self._scanned_counts.items() if number in remaining}
        self.counted &= remaining
        self._previously_measured &= remaining

    async def update(
        self, usage: HostUsage, counts: Mapping[str, int], own_pids: frozenset[int] = frozenset(), *, fresh: bool = False
    ) -> None:
        """Record the open counts of a poll. A device that is absent from `counts` could not be counted.

        `own_pids` are the agent's probing processes that have not exited. If no other process has a device open, its user is unknown.
        With `fresh`, the processes are scanned even if no count has changed.
        """
        measured, unexplained = self._measure(usage, counts)
        persistent = {number: count for number, count in unexplained.items() if number in self._unexplained}
        retained = {number: processes for number, processes in self.openers.items() if number not in measured}
        before = {number: count for number, count in self._unexplained.items() if number not in measured}
        newly_open = unexplained.keys() - persistent.keys()
        counted = (self._previously_measured & measured) - newly_open
        must_scan = fresh or self._has_new_openers(persistent, own_pids) or await self._shared_scan_differs(persistent)
        if must_scan:
            found = await self._scan(persistent, own_pids)
        else:
            found = {number: self.openers.get(number, ()) for number in persistent}
            self._scanned_counts = {number: self._scanned_counts[number] for number in persistent}
        self._previously_measured, self._unexplained = measured, before | unexplained
        self.openers = retained | {number: processes for number, processes in found.items() if processes or not own_pids}
        self.counted = counted - (persistent.keys() - self.openers.keys())

    async def update_guests(self, usage: HostUsage, counts: Mapping[str, int], own_pids: frozenset[int] = frozenset()) -> None:
        """Record the guests that have started or stopped since the last poll. This does not count as a poll."""
        measured, unexplained = self._measure(usage, counts)
        openers = {number: processes for number, processes in self.openers.items() if number in unexplained or number not in measured}
        guests = {}
        for number, processes in (await self._scan(unexplained, own_pids)).items():
            if any(process.guest is not None for process in processes):
                guests[number] = unexplained[number]
                openers[number] = _without_probes(processes)
        self._scanned_counts = guests  # the next poll must still find the other processes
        self.openers, self._unexplained = openers, {**self._unexplained, **guests}
        self.counted = self.counted.union(guests)
        self._previously_measured = self._previously_measured.union(guests)

    def _measure(self, usage: HostUsage, counts: Mapping[str, int]) -> tuple[frozenset[str], dict[str, int]]:
        """Return the devices that have a count, and the counts that the kernel's uses do not explain."""
        self.follow_devices(usage)
        measured = frozenset(self._uuids.keys() & counts.keys())
        return measured, {number: counts[number] for number in measured if counts[number] > usage.explained.get(number, 0)}

    def _has_new_openers(self, counts: Mapping[str, int], own_pids: frozenset[int]) -> bool:
        """Return whether the last scan may no longer explain these counts. Call this before the poll's counts are recorded."""
        if own_pids != self._scanned_pids and not counts.keys() <= self.openers.keys():
            return True
        for number, count in counts.items():
            scanned = self._scanned_counts.get(number)
            if scanned is None or scanned != count == self._unexplained[number]:
                return True
        return False

    async def _shared_scan_differs(self, numbers: Collection[str]) -> bool:
        """Return whether the periodic scan has found other users. It is from another moment than the counts, so it is only a hint."""
        if not numbers:
            return False
        shared = (await run_in_own_thread(lambda: self._open_files.read(fresh=False))).openers
        pairs = ((shared.get(number, ()), self.openers.get(number, ())) for number in numbers)
        return any(_without_probes(found) != _without_probes(known) for found, known in pairs if found != known)

    async def _scan(self, counts: Mapping[str, int], own_pids: frozenset[int]) -> dict[str, tuple[Process, ...]]:
        """Return the processes that have each of these devices open now, apart from the agent's probes."""
        openers = (await run_in_own_thread(lambda: self._open_files.read(fresh=True))).openers if counts else {}
        self._scanned_counts, self._scanned_pids = counts, own_pids
        return {number: tuple(process for process in openers.get(number, ()) if process.pid not in own_pids) for number in counts}


def _without_probes(processes: Iterable[Process]) -> tuple[Process, ...]:
    return tuple(process for process in processes if not process.is_probe)
