"""The health of a map's paths, which is derived only once for all maps with equal `PathInputs` and equal history.

A failed port changes most maps of a host in the same way. The key of the cache is the JSON encoding of all arguments of `derive_paths`,
so the derivation cannot read a fact that is not compared.

Some arrays have one iSCSI target for each LUN, and the target's name is part of every path identity. If the arguments contain only one
such name, the key omits it, and each map receives the result with its own name substituted.
"""

import re
from math import inf, isfinite
from typing import NamedTuple

import msgspec
from msgspec import UNSET, Struct
from msgspec.structs import replace

from apply.health.baseline import (
    AttachmentRecord,
    Baseline,
    DiskRecord,
    forget_absent_paths,
    learn_paths,
    record_agreement,
    record_prioritizer,
    record_priority,
)
from apply.health.holddown import HoldDownState, update_holddown, with_holddown
from apply.health.identify_paths import PLAIN_IQN
from apply.health.maps.existing_map import paths_cell
from apply.health.maps.path_inputs import PathInputs
from store.codes.entry import Code
from store.health.cells import Cell

_IQN_PREFIX = b"iqn."
_TARGET = re.compile(PLAIN_IQN.pattern.encode())
_ANY_TARGET = b"\0"
"""The placeholder for a target's name. JSON never contains this byte."""
_ANY_DISK = DiskRecord()
_ANY_ATTACHMENT = AttachmentRecord()


class PathHealth(Struct, frozen=True, gc=False):
    """The result for all maps with equal inputs.

    `cell` lacks the WWID and the fields of the LUN. `raw_reasons` are its reasons before hold-down. `baseline` is None if it has not
    changed. `settled` means that another poll with the same inputs changes nothing until a timer is due.
    """

    cell: Cell
    raw_reasons: tuple[Code, ...]
    baseline: Baseline | None
    holddown: HoldDownState
    settled: bool
    history_expiry: float | None
    """The `next_expiry` of the history, or None for never. JSON has no infinite numbers."""

    @property
    def expiry(self) -> float:
        """When the result changes even with the same inputs (monotonic seconds)."""
        if not self.settled:
            return -inf
        return inf if self.history_expiry is None else self.history_expiry


_key_encoder = msgspec.json.Encoder(order="deterministic")
_decoder = msgspec.json.Decoder(PathHealth)


class _Derived(NamedTuple):
    """The result for the first map with some key, and the name of that map's only target, if the key omits it."""

    health: PathHealth
    target: bytes


class PathHealthCache:
    """The results of `derive_paths` during one poll. `now` is in monotonic seconds and `wall` in unix seconds."""

    def __init__(self, now: float, wall: float) -> None:
        self._now = now
        self._wall = wall
        self._results: dict[bytes, _Derived] = {}
        self._templates: dict[bytes, list[bytes]] = {}
        """The JSON of a result, split at the name of the target."""

    def derive(self, inputs: PathInputs, baseline: Baseline, holddown: HoldDownState | None) -> PathHealth:
        """Return the health of a map's paths. The caller must restore the `disk` and the `attachment` of a changed baseline."""
        # These two fields differ from LUN to LUN, so no two maps would have the same key.
        baseline = replace(baseline, disk=_ANY_DISK, attachment=_ANY_ATTACHMENT if baseline.attachment else UNSET)
        key, target = _key_encoder.encode((inputs, baseline, holddown)), b""
        # Another target is substituted in the result's JSON, which cannot represent an infinite expiry.
        survives_json = baseline.accepted is None or isfinite(baseline.accepted.expires)
        if survives_json:
            key, target = _without_target(key)
        first = self._results.get(key)
        if first is None:
            first = self._results[key] = _Derived(derive_paths(inputs, baseline, holddown, self._now, self._wall), target)
        if target == first.target:
            return first.health
        return self._with_target(key, first, target)

    def _with_target(self, key: bytes, first: _Derived, target: bytes) -> PathHealth:
        """Return the first map's result with another target's name in all of its path identities."""
        if key not in self._templates:
            self._templates[key] = msgspec.json.encode(first.health).split(first.target)
        return _decoder.decode(target.join(self._templates[key]))


def derive_paths(inputs: PathInputs, known: Baseline, before: HoldDownState | None, now: float, wall: float) -> PathHealth:
    """Learn and diagnose the paths of an existing map, and advance its hold-down."""
    baseline = _learn(inputs, known, wall)
    raw = paths_cell(inputs, baseline, wall)
    holddown = advance_holddown(inputs, before, raw, now)
    # The hours of absent paths must still be counted, and a new baseline can change the inputs.
    baseline_is_settled = baseline == known and not baseline.absent
    settled = baseline_is_settled and advance_holddown(inputs, holddown, raw, now) == holddown
    expiry = holddown.history.next_expiry
    return PathHealth(
        cell=with_holddown(raw, holddown, wall),
        raw_reasons=raw.reasons,
        baseline=None if baseline == known else baseline,
        holddown=holddown,
        settled=settled,
        history_expiry=expiry if isfinite(expiry) else None,
    )


def advance_holddown(inputs: PathInputs, before: HoldDownState | None, cell: Cell, now: float) -> HoldDownState:
    """Return the hold-down state of a map after a poll that produced `cell`."""
    return update_holddown(before, cell, now, inputs.mpath.marginal, inputs.recovery_seconds, inputs.flap_failures, inputs.planned_paths)


def _learn(inputs: PathInputs, before: Baseline, wall: float) -> Baseline:
    """Return the baseline after this poll. Only the paths of configured LUNs and tracked maps are learned."""
    settings, mpath = inputs.settings, inputs.mpath
    is_learning = inputs.learning and bool(inputs.enabled_lun or before.attachment)
    learned = record_prioritizer(before, mpath.prioritizer) if is_learning or before.priority else before
    if not is_learning:
        return learned
    learned = learn_paths(learned, mpath.usable, wall, settings.learn_window_seconds)
    learned = forget_absent_paths(learned, {path.id for path in mpath.paths}, wall, settings.forget_after_days)
    return record_agreement(record_priority(learned, mpath.best_priority), inputs.peer_sizes)


def _without_target(key: bytes) -> tuple[bytes, bytes]:
    """Return the key without its only target name, and that name. With a second name, the order of the names would matter."""
    match = _TARGET.search(key)
    if match is None:
        return key, b""
    rest = key.replace(match[0], _ANY_TARGET)
    return (key, b"") if _IQN_PREFIX in rest.lower() else (rest, match[0])
