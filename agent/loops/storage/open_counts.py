"""Tracking of processes that hold a map open, beyond its known holders, mounts and swap areas.

An unexplained open count matters only if two consecutive polls see it, because tools that probe a device open it briefly.
"""

import asyncio
from collections.abc import Mapping
from pathlib import Path

from apply.volumes.usage import HostUse, openers

LOOKS_BETWEEN = 30
"""The number of polls between scans of all processes' open files, which are expensive. A changed count also triggers a scan."""


class Openers:
    """Tracker of the processes that have maps open. `root` contains the host's /proc."""

    def __init__(self, root: Path) -> None:
        self.found: Mapping[str, tuple[str, ...]] = {}
        """The `open:<program>` uses by device number. An entry is retained while its device cannot be counted."""
        self.counted: frozenset[str] = frozenset()
        """The devices whose open state is known.

        They were counted in the last two polls, and their count is either explained or was unexplained in both.
        """
        self._root = root
        self._before: frozenset[str] = frozenset()
        self._unexplained: Mapping[str, int] = {}
        self._named: tuple[Mapping[str, int], frozenset[int]] = ({}, frozenset())
        self._looks = 0

    async def look(self, usage: HostUse, counts: Mapping[str, int], own: frozenset[int] = frozenset()) -> None:
        """Record the open count of each device, by device number. A device that is absent from `counts` could not be counted.

        `own_pids` are the agent's probing processes that have not exited. If no other process has a device open, its user is unknown.
        """
        numbers = usage.numbers().keys()
        measured = frozenset(numbers & counts.keys())
        unexplained = {number: counts[number] for number in measured if counts[number] > usage.explained.get(number, 0)}
        persistent = {number: count for number, count in unexplained.items() if number in self._unexplained}
        retained = {number: uses for number, uses in self.found.items() if number in numbers - measured}
        before = {number: count for number, count in self._unexplained.items() if number in numbers - measured}
        newly_open = unexplained.keys() - persistent.keys()
        self.counted, self._before, self._unexplained = (self._before & measured) - newly_open, measured, before | unexplained
        self._looks += 1
        if (persistent, own) != self._named or self._looks >= LOOKS_BETWEEN:
            programs = await asyncio.to_thread(openers, persistent.keys(), self._root, own)
            self._named, self._looks = (persistent, own), 0
            fallback = () if own else ("process",)
            named = {number: tuple(f"open:{program}" for program in programs.get(number, fallback)) for number in persistent}
            self.found = retained | {number: uses for number, uses in named.items() if uses}
        else:
            self.found = retained | {number: uses for number, uses in self.found.items() if number in persistent}
        self.counted -= persistent.keys() - self.found.keys()
