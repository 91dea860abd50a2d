"""The recent history of a host's paths in the form that outlasts the agent.

Without it, a restarted agent would report its flapping and slow paths as sound. They would then clear a part that is at fault, and
change the cause for all nodes. The times are monotonic seconds, so a history is valid only within its boot.
"""

from collections.abc import Mapping

import msgspec
from msgspec import Struct

from apply.health.holddown import HoldDownState
from apply.health.path_history import PathHistory
from apply.health.sick.detector import Errors, Latency, PathRecord

EVIDENCE_STEP_SECONDS = 60.0
"""The times of evidence are rounded down to this, so that a path that stays sick does not cause a write in every poll."""


class SharedHistory(Struct, frozen=True):
    """The maps or subsystems whose paths have one history, as most have after the failure of a port."""

    ids: tuple[str, ...]
    history: PathHistory


class OtherDiskPath(Struct, frozen=True):
    """A path of the map of `wwid` that has answered as another disk. `instance` differs for a later device of the same name."""

    wwid: str
    dev: str
    instance: int


class SavedHistory(Struct, frozen=True):
    """The stored history. `sick` has the paths that are reported as slow or erring, by WWID and path identity."""

    boot: str = ""
    maps: tuple[SharedHistory, ...] = ()
    subsystems: tuple[SharedHistory, ...] = ()
    sick: Mapping[str, Mapping[str, PathRecord]] = {}
    other_disks: tuple[OtherDiskPath, ...] = ()

    def in_boot(self, boot: str) -> "SavedHistory":
        """Return the history if it belongs to this boot, and otherwise an empty one."""
        return self if boot and boot == self.boot else SavedHistory()


def histories_to_save(holds: Mapping[str, HoldDownState]) -> tuple[SharedHistory, ...]:
    """Return the histories that have a past. The paths' present states are left out, so that a restart counts as no failure."""
    by_past: dict[bytes, tuple[list[str], PathHistory]] = {}
    for name, hold in holds.items():
        history = hold.history
        if history.failures or history.flapping_until or history.marginal_until:
            past = PathHistory(failures=history.failures, flapping_until=history.flapping_until, marginal_until=history.marginal_until)
            names, _ = by_past.setdefault(msgspec.msgpack.encode(past), ([], past))
            names.append(name)
    return tuple(SharedHistory(tuple(names), past) for names, past in by_past.values())


def resumed_holds(saved: tuple[SharedHistory, ...]) -> dict[str, HoldDownState]:
    """Return hold-down states with these histories. They are `unknown`, so they delay nothing that the first poll finds."""
    return {name: HoldDownState("unknown", (), history=shared.history) for shared in saved for name in shared.ids}


def verdicts_to_save(records: Mapping[str, Mapping[str, PathRecord]]) -> dict[str, dict[str, PathRecord]]:
    """Return the reported paths, without the evidence that changes in every window."""
    saved: dict[str, dict[str, PathRecord]] = {}
    for wwid, paths in records.items():
        for path, record in paths.items():
            latency = Latency(slow=True, evidence_at=_rounded(record.latency.evidence_at)) if record.latency.slow else Latency()
            errors = Errors(erring=True, last_at=_rounded(record.errors.last_at)) if record.errors.erring else Errors()
            if latency.slow or errors.erring:
                saved.setdefault(wwid, {})[path] = PathRecord(latency, errors)
    return saved


def _rounded(seconds: float) -> float:
    return seconds - seconds % EVIDENCE_STEP_SECONDS
