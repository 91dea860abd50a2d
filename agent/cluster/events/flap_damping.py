"""Flap damping: suppression of repeated events for a state that keeps changing. This module does no I/O.

Flapping is reported once when it starts and once when it ends. In between, only changes to a more severe state are reported.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from math import inf
from typing import NamedTuple

import msgspec

FLAP_CHANGES = 8
FLAP_WINDOW_SECONDS = 600.0
"""A resource is flapping after `FLAP_CHANGES` changes within this time, and has settled after this long without a change."""

FlapKey = tuple[str, str, str]
"""The resource's kind, its id, and the node. The node is empty for the resource as a whole."""


class FlapDecision(NamedTuple):
    """Whether to report a change, and whether flapping starts with it."""

    report: bool
    starts_flapping: bool = False


class _History(msgspec.Struct, frozen=True, eq=False):
    """The time and severity of recent changes. Resources that have changed together share one history."""

    changes: tuple[tuple[float, int], ...] = ()
    worst: int | None = None
    """The highest severity since the flapping started, or None if the resource is not flapping."""

    def after(self, severity: int, now: float) -> tuple["_History", FlapDecision]:
        recent = [change for change in self.changes if now - change[0] < FLAP_WINDOW_SECONDS]
        changes = (*recent, (now, severity))[-FLAP_CHANGES:]
        if self.worst is not None:
            return _History(changes, max(severity, self.worst)), FlapDecision(severity > self.worst)
        if len(changes) < FLAP_CHANGES:
            return _History(changes), FlapDecision(True)
        before = max(earlier_severity for _, earlier_severity in recent)
        return _History(changes, max(severity, before)), FlapDecision(severity > before, starts_flapping=True)


_NO_HISTORY = _History()


class FlapDamper:
    """The recent state changes of each resource. Times are in monotonic seconds."""

    def __init__(self) -> None:
        self._histories: dict[tuple[str, str], dict[str, _History]] = {}
        """By kind and node, then by id."""
        self._oldest = inf
        """A lower bound for the last change of every resource, so that `pop_settled` rarely has to visit them."""

    def record(self, key: FlapKey, severity: int, now: float) -> FlapDecision:
        """Record a change to a state of this severity."""
        kind, name, node = key
        return self.record_group(kind, [name], node, severity, now)

    def group_by_history(self, kind: str, names: Iterable[str], node: str) -> Iterable[list[str]]:
        """Return the resources in groups that have always changed together."""
        histories, groups = self._histories.get((kind, node), {}), defaultdict(list)
        for name in names:
            groups[histories.get(name)].append(name)
        return groups.values()

    def record_group(self, kind: str, names: Sequence[str], node: str, severity: int, now: float) -> FlapDecision:
        """Record the same change for resources from one group of `group_by_history`."""
        histories = self._histories.setdefault((kind, node), {})
        history, decision = histories.get(names[0], _NO_HISTORY).after(severity, now)
        histories.update(dict.fromkeys(names, history))
        self._oldest = min(self._oldest, now)
        return decision

    def forget_node(self, node: str) -> None:
        """Discard the recent changes of a node's resources, except for those that are already flapping."""
        for key, histories in self._histories.items():
            if key[1] == node:
                self._histories[key] = {name: history for name, history in histories.items() if history.worst is not None}

    def is_flapping(self, keys: Iterable[FlapKey]) -> bool:
        """Return whether any of these resources is flapping."""
        return any(self._histories.get((kind, node), {}).get(name, _NO_HISTORY).worst is not None for kind, name, node in keys)

    def pop_settled(self, now: float) -> list[FlapKey]:
        """Return the resources that have stopped flapping, each only once, and discard expired history."""
        if now - self._oldest < FLAP_WINDOW_SECONDS:
            return []
        settled, before = [], self._histories
        self._histories, self._oldest = {}, inf
        for (kind, node), histories in before.items():
            for name, history in histories.items():
                changed_at = history.changes[-1][0]
                if now - changed_at < FLAP_WINDOW_SECONDS:
                    self._histories.setdefault((kind, node), {})[name] = history
                    self._oldest = min(self._oldest, changed_at)
                elif history.worst is not None:
                    settled.append((kind, name, node))
        return sorted(settled)
