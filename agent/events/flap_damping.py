"""Flap damping: suppression of repeated events for a state that keeps changing. This module does no I/O.

Flapping is reported once when it starts and once when it ends. In between, only changes to a more severe state are reported.
"""

from collections import OrderedDict
from collections.abc import Iterable
from itertools import takewhile
from typing import NamedTuple

FLAP_CHANGES = 8
FLAP_WINDOW_SECONDS = 600.0
"""A resource is flapping after `FLAP_CHANGES` changes within this time, and has settled after this long without a change."""

FlapKey = tuple[str, str, str]
"""The resource's kind, its id, and the node. The node is empty for the resource as a whole."""


class FlapDecision(NamedTuple):
    """Whether to report a change, and whether flapping starts with it."""

    report: bool
    starts_flapping: bool = False


_REPORT = FlapDecision(True)


class FlapDamper:
    """The recent state changes of each resource."""

    def __init__(self) -> None:
        self._changes: OrderedDict[FlapKey, tuple[tuple[float, int], ...]] = OrderedDict()
        """The time and severity of recent changes. The key that has been quiet longest comes first.

        A fabric failure adds a key for every cell, and a deque would take five times the memory of a tuple.
        """
        self._worst: dict[FlapKey, int] = {}
        """The highest severity that each flapping resource has reached."""

    def record(self, key: FlapKey, severity: int, now: float) -> FlapDecision:
        """Record a change to a state of this severity. `now` is in monotonic seconds."""
        if key not in self._changes:
            self._changes[key] = ((now, severity),)
            return _REPORT
        recent = [change for change in self._changes.pop(key) if now - change[0] < FLAP_WINDOW_SECONDS]
        changes = self._changes[key] = (*recent, (now, severity))[-FLAP_CHANGES:]
        if key in self._worst:
            worse = severity > self._worst[key]
            self._worst[key] = max(severity, self._worst[key])
            return FlapDecision(worse)
        if len(changes) < FLAP_CHANGES:
            return _REPORT
        before = max(earlier_severity for _, earlier_severity in recent)
        self._worst[key] = max(severity, before)
        return FlapDecision(severity > before, starts_flapping=True)

    def forget_node(self, node: str) -> None:
        """Discard the recent changes of a node's resources, except for those that are already flapping."""
        for key in [key for key in self._changes if key[2] == node and key not in self._worst]:
            del self._changes[key]

    def starts_flapping_next(self, key: FlapKey) -> bool:
        """Return whether one more change could make the resource start flapping."""
        return key not in self._worst and len(self._changes.get(key, ())) >= FLAP_CHANGES - 1

    def is_flapping(self, keys: Iterable[FlapKey]) -> bool:
        """Return whether any of these resources is flapping."""
        return not self._worst.keys().isdisjoint(keys)

    def pop_settled(self, now: float) -> list[FlapKey]:
        """Return the resources that have stopped flapping, each only once, and discard expired history."""
        quiet = list(takewhile(lambda key: now - self._changes[key][-1][0] >= FLAP_WINDOW_SECONDS, self._changes))
        for key in quiet:
            del self._changes[key]
        return sorted(key for key in quiet if self._worst.pop(key, None) is not None)
