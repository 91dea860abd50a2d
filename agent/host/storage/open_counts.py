"""Tracking of processes that hold a map open, beyond its known holders, mounts and swap areas.

An unexplained open count matters only if two consecutive polls see it, because tools that probe a device open it briefly.
"""

from collections.abc import Collection, Mapping
from pathlib import Path

from apply.volumes.inventory.model import Process
from apply.volumes.inventory.reader import Inventory
from apply.volumes.usage import HostUsage
from store.threads import run_in_thread

OPENER_SCAN_POLLS = 30
"""The number of polls between scans of all processes' open files, which are expensive. A changed count also triggers a scan."""


class OpenerTracker:
    """Tracker of the processes that have maps open. `root` contains the host's /proc."""

    def __init__(self, root: Path) -> None:
        self.openers: Mapping[str, tuple[Process, ...]] = {}
        """The processes by device number, or none if the opener is no process. An entry is retained while its device cannot be counted."""
        self.counted: frozenset[str] = frozenset()
        """The devices whose open state is known.

        They were counted in the last two polls, and their count is either explained or was unexplained in both.
        """
        self._root = root
        self._previously_measured: frozenset[str] = frozenset()
        self._unexplained: Mapping[str, int] = {}
        self._scan_inputs: tuple[Mapping[str, int], frozenset[int]] = ({}, frozenset())
        self._polls_since_scan = 0

    @property
    def uses(self) -> dict[str, tuple[str, ...]]:
        """The `open:<program>` uses by device number."""
        return {number: tuple(f"open:{p.program}" for p in processes) or ("open:process",) for number, processes in self.openers.items()}

    async def update(self, usage: HostUsage, counts: Mapping[str, int], own_pids: frozenset[int] = frozenset()) -> None:
        """Record the open count of each device, by device number. A device that is absent from `counts` could not be counted.

        `own_pids` are the agent's probing processes that have not exited. If no other process has a device open, its user is unknown.
        """
        numbers = usage.wwids_by_device_number().keys()
        measured = frozenset(numbers & counts.keys())
        unexplained = {number: counts[number] for number in measured if counts[number] > usage.explained.get(number, 0)}
        persistent = {number: count for number, count in unexplained.items() if number in self._unexplained}
        retained = {number: processes for number, processes in self.openers.items() if number in numbers - measured}
        before = {number: count for number, count in self._unexplained.items() if number in numbers - measured}
        newly_open = unexplained.keys() - persistent.keys()
        self.counted = (self._previously_measured & measured) - newly_open
        self._previously_measured, self._unexplained = measured, before | unexplained
        self._polls_since_scan += 1
        if (persistent, own_pids) != self._scan_inputs or self._polls_since_scan >= OPENER_SCAN_POLLS:
            programs = await run_in_thread(find_openers, persistent.keys(), self._root, own_pids)
            self._scan_inputs, self._polls_since_scan = (persistent, own_pids), 0
            self.openers = retained | {number: processes for number, processes in programs.items() if processes or not own_pids}
        else:
            self.openers = retained | {number: processes for number, processes in self.openers.items() if number in persistent}
        self.counted -= persistent.keys() - self.openers.keys()


def find_openers(numbers: Collection[str], root: Path, own_pids: Collection[int]) -> dict[str, tuple[Process, ...]]:
    """Return the processes that have each device open, apart from the agent's probes. This call blocks."""
    processes = Inventory(root).processes
    return {number: tuple(process for process in processes.openers(number) if process.pid not in own_pids) for number in numbers}
