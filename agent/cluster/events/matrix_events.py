"""Generation of events from changes in the health of a resource, on one node (a cell) or across the cluster (a row).

Flapping is reported only once (see `agent.cluster.events.flap_damping`). Otherwise one bad port under many LUNs would fill the log.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from heapq import nsmallest
from typing import Any, NamedTuple

from agent.cluster.diagnosis.outages import NO_OUTAGES, Location, Outages
from agent.cluster.events.cell_changes import RowPairs, group_cell_changes, same_event_fields
from agent.cluster.events.flap_damping import FlapDamper, FlapDecision, FlapKey
from agent.cluster.events.path_events import PathEvent, path_events
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.san.path_labels import path_labeller
from apply.cells.apply_outcome import ApplyDetail
from store.codes.maps import FLAPPING, RECOVERING, REPORTER_UNHEARD
from store.codes.table import code_in_sentence
from store.errors import abbreviate_list
from store.grouping import group_by
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP
from store.health.matrix import ROLL_UP_SEVERITY, SEVERITY, CellState, EffectiveCell, RollUp, Row
from store.limits import limit

MAX_LUNS_PER_EVENT = 8
"""The maximum number of LUNs that one event lists."""
_FRESHNESS_CAUSES = {"": "is reporting again", "stale": "has stopped reporting", "left": "has left", "unheard": "has not reported yet"}


class EventDraft(NamedTuple):
    """The message and the additional fields of an event that has not been logged yet."""

    message: str
    fields: dict[str, Any]


Drafts = defaultdict[str, list[EventDraft]]
"""The events that have not been logged yet, by kind."""


GroupByCause = Callable[[str, list[str], str, str, tuple[str, ...]], list[tuple[str, list[str]]]]


class _Batch(NamedTuple):
    """The same event for several resources. `names` are sorted, and `build(name)` formats the event of one."""

    cause: str
    resource_kind: str
    names: Sequence[str]
    node: str
    build: Callable[[str], EventDraft]
    removed: bool = False
    """Whether the node no longer has the resources. Such a node is listed after the others."""


@dataclass
class _Comparison:
    """The inputs and the results so far of one comparison."""

    changes: RowPairs
    now: float
    retiring: Collection[str]
    planned_before: Collection[Location]
    batches: defaultdict[str, list[_Batch]] = field(default_factory=lambda: defaultdict(list))
    """By the kind of event."""
    freshness: defaultdict[tuple[str, str], Counter[str]] = field(default_factory=lambda: defaultdict(Counter))
    """The new states of the cells that changed only with the freshness of their node, by node and reason."""
    started_flapping: list[FlapKey] = field(default_factory=list)

    def cells(self, kind: str, name: str, node: str) -> tuple[EffectiveCell | None, EffectiveCell | None]:
        before, after = self.changes[kind, name]
        return before.nodes.get(node) if before else None, after.nodes.get(node) if after else None


class MatrixEvents:
    """Comparison of the matrix with its previous state."""

    def __init__(self, view: ClusterView, group_by_cause: GroupByCause) -> None:
        """Create the comparison. `group_by_cause` is the method of `CauseEvents`."""
        self._view = view
        self._group_by_cause = group_by_cause
        self._damper = FlapDamper()
        self._planned: set[Location] = set()
        """The resources that the maintenance of a part explained at the last comparison."""

    def record_restart(self, node: str) -> None:
        """Count a node's changes from zero, so that the changes that each restart of its agent causes do not add up to flapping."""
        self._damper.forget_node(node)

    def collect(self, now: float, outages: Outages = NO_OUTAGES) -> tuple[Drafts, dict[str, int]]:
        """Return the events for all changes since the last call, and the total number of each kind whose list may be truncated.

        `now` is in monotonic seconds. Changes that the maintenance of a part or the removal of a LUN explains do not count as flapping.
        """
        comparison = _Comparison(self._view.matrix.pop_row_changes(), now, self._retiring_luns(), self._planned)
        self._planned = outages.planned_locations()
        drafts: Drafts = defaultdict(list)
        for kind, node, names in group_cell_changes(comparison.changes):
            old, new = comparison.cells(kind, names[0], node)
            if kind == MULTIPATH_APPLY:
                drafts["apply"] += _apply_events(node, old, new)
            elif _has_no_report(old) and new is None:
                continue  # the node never had the resource
            elif _only_freshness_changed(old, new):
                comparison.freshness[node, _freshness_reason(new)][_cell_state(new)] += len(names)
            else:
                self._compare_cells(comparison, kind, node, names)
        self._compare_roll_ups(comparison)
        drafts.update({kind: _first_drafts(batches) for kind, batches in comparison.batches.items()})
        drafts["cells"] = [_freshness_event(node, reason, states) for (node, reason), states in comparison.freshness.items()]
        drafts["flapping"] = [self._flapping_event(*group) for group in _group_keys(sorted(comparison.started_flapping))]
        drafts["settled"] = [self._settled_event(*group) for group in _group_keys(key for key in self._damper.pop_settled(now) if key[2])]
        return drafts, {kind: sum(len(batch.names) for batch in batches) for kind, batches in comparison.batches.items()}

    def _retiring_luns(self) -> set[str]:
        """Return the WWIDs of the LUNs that a task retires or has retired, unless they were added again."""
        entries = self._view.config.tasks.values()
        return {entry.task.wwid for entry in entries if entry.task and entry.task.operation.retires and not entry.lun_added_again}

    def _compare_cells(self, comparison: _Comparison, kind: str, node: str, names: list[str]) -> None:
        """Add the events for resources whose cells on one node have changed in the same way."""
        old, new = comparison.cells(kind, names[0], node)
        before, after, reasons = _cell_state(old), _cell_state(new), _reasons(new)
        path_kinds = list(_path_events(old, new)) if kind == MULTIPATH_MAP else []
        changed = before != after or _reasons(old) != reasons
        only_transient = before == after and _stable_reasons(old) == _stable_reasons(new)
        # A path can flap next to a dead one without changing the cell's reasons. That must not fill the log either.
        may_flap = not _is_removal(old, new) and (not only_transient if changed else "path-failed" in path_kinds)
        for planned, group in self._flap_groups(comparison, kind, node, names, after):
            damped = self._damper.is_flapping([(kind, group[0], node)])
            decision = FlapDecision(not damped)
            if may_flap and not planned:
                decision = self._damper.record_group(kind, group, node, SEVERITY[after], comparison.now)
            if decision.starts_flapping:
                comparison.started_flapping += [(kind, name, node) for name in group]
            builders = {} if damped else {event: partial(self._path_event, comparison, event, node) for event in path_kinds}
            if changed and decision.report:
                builders["cell"] = partial(self._cell_event, kind, node, old, new)
            for cause, explained in self._group_by_cause(node, group, before, after, reasons):
                for event, build in builders.items():
                    comparison.batches[event].append(_Batch(cause, kind, explained, node, build, removed=new is None))

    def _flap_groups(self, comparison: _Comparison, kind: str, node: str, names: list[str], after: str) -> Iterator[tuple[bool, list[str]]]:
        """Yield the groups of resources that flap damping treats alike, each with whether its change is planned."""
        in_maintenance = comparison.planned_before if after == CellState.HEALTHY else self._planned
        by_plan = group_by(names, lambda name: name in comparison.retiring or (node, name) in in_maintenance)
        for planned, members in by_plan.items():
            for group in self._damper.group_by_history(kind, members, node):
                yield planned, group

    def _compare_roll_ups(self, comparison: _Comparison) -> None:
        """Add the events for the LUNs whose overall state has changed."""
        changed = defaultdict(list)
        for (kind, wwid), (old, new) in comparison.changes.items():
            before, after = _row_state(old), _row_state(new)
            if kind == MULTIPATH_MAP and before != after and not _turned_out_unused(old, new):
                changed[before, after].append(wwid)
        kind = MULTIPATH_MAP
        for (before, after), wwids in changed.items():
            for group in self._damper.group_by_history(kind, wwids, ""):
                report = self._damper.record_group(kind, group, "", ROLL_UP_SEVERITY[after], comparison.now).report
                reported = [wwid for wwid in group if report or not self._is_flapping(kind, wwid, *comparison.changes[kind, wwid])]
                for cause, explained in self._group_by_cause("", reported, before, after, ()):
                    comparison.batches["lun"].append(_Batch(cause, kind, explained, "", partial(self._lun_event, before, after)))

    def _is_flapping(self, kind: str, name: str, before: Row | None, after: Row | None) -> bool:
        """Return whether a LUN is flapping on any node. That has been reported already, and explains changes of its roll-up state."""
        nodes = {*(before.nodes if before is not None else ()), *(after.nodes if after is not None else ())}
        return self._damper.is_flapping((kind, name, node) for node in nodes)

    def _flapping_event(self, kind: str, node: str, names: Sequence[str]) -> EventDraft:
        subject = self._describe_resources(kind, names)
        verb = "is" if len(names) == 1 else "are"
        message = f"{subject} on {node} {verb} flapping: only changes for the worse are logged until the flapping stops"
        return EventDraft(message, _group_fields(kind, node, names))

    def _settled_event(self, kind: str, node: str, names: Sequence[str]) -> EventDraft:
        rows = self._view.matrix.rows(kind)
        states = Counter(_cell_state(rows[name].nodes.get(node) if name in rows else None) for name in names)
        summary = ", ".join(f"{count} {state}" for state, count in sorted(states.items())) if len(names) > 1 else next(iter(states))
        message = f"{self._describe_resources(kind, names)} on {node} stopped flapping: {summary}"
        return EventDraft(message, _group_fields(kind, node, names) | {"states": dict(sorted(states.items()))})

    def _describe_resources(self, kind: str, names: Sequence[str]) -> str:
        if len(names) == 1:
            return f"LUN {self._lun_name(names[0])}" if kind == MULTIPATH_MAP else f"{kind} {names[0]}"
        noun = "LUNs" if kind == MULTIPATH_MAP else f"{kind}s"
        return f"{len(names)} {noun} ({abbreviate_list([self._lun_name(name) for name in names], 3)})"

    def _lun_event(self, before: str, after: str, wwid: str) -> EventDraft:
        return EventDraft(f"LUN {self._lun_name(wwid)} is {after}, was {before}", {"wwid": wwid, "before": before, "after": after})

    def _cell_event(self, kind: str, node: str, old: EffectiveCell | None, new: EffectiveCell | None, name: str) -> EventDraft:
        before, after, reasons = _cell_state(old), _cell_state(new), _reasons(new)
        fields = {"node": node, "resource_kind": kind, "id": name, "before": before, "after": after, "reasons": list(reasons)}
        return EventDraft(f"{self._describe_resources(kind, [name])} on {node} {_describe_change(before, after, reasons)}", fields)

    def _path_event(self, comparison: _Comparison, kind: str, node: str, wwid: str) -> EventDraft:
        event = _path_events(*comparison.cells(MULTIPATH_MAP, wwid, node))[kind]
        text = path_labeller(self._view)(event.text)
        return EventDraft(f"LUN {self._lun_name(wwid)} on {node}: {text}", {"node": node, "wwid": wwid, **event.fields})

    def _lun_name(self, wwid: str) -> str:
        return self._view.config.model.alias_or_wwid(wwid)


def _group_fields(kind: str, node: str, names: Sequence[str]) -> dict[str, Any]:
    return {"node": node, "resource_kind": kind, "ids": list(names[:MAX_LUNS_PER_EVENT]), "count": len(names)}


def _group_keys(keys: Iterable[FlapKey]) -> Iterator[tuple[str, str, list[str]]]:
    """Group the keys by kind and node, and yield each group with its sorted ids."""
    groups: dict[tuple[str, str], list[str]] = {}
    for kind, name, node in keys:
        groups.setdefault((kind, node), []).append(name)
    for (kind, node), names in groups.items():
        yield kind, node, sorted(names)


def _first_drafts(batches: Iterable[_Batch]) -> list[EventDraft]:
    """Format the events up to the burst limit, and one more. Those without a cause come first, so that a burst hides no other fault."""
    count = limit("events_at_once") + 1
    events = []
    for batch in batches:
        events += [(bool(batch.cause), batch.resource_kind, name, batch.removed, batch.node, batch) for name in batch.names[:count]]
    drafts = []
    for _, _, name, _, _, batch in nsmallest(count, events):
        message, fields = batch.build(name)
        drafts.append(EventDraft(message, fields | {"cause": batch.cause} if batch.cause else fields))
    return drafts


def _path_events(old: EffectiveCell | None, new: EffectiveCell | None) -> dict[str, PathEvent]:
    return {event.kind: event for event in path_events(old.cell if old else None, new.cell if new else None)}


def _row_state(row: Row | None) -> str:
    return row.state.value if row is not None else RollUp.UNUSED.value


def _cell_state(cell: EffectiveCell | None) -> str:
    return str(cell.state) if cell is not None else CellState.ABSENT.value


def _reasons(cell: EffectiveCell | None) -> tuple[str, ...]:
    return cell.reasons if cell is not None else ()


def _stable_reasons(cell: EffectiveCell | None) -> frozenset[str]:
    """Return the cell's reasons, without those that only describe flapping or recovery."""
    return frozenset(_reasons(cell)) - {RECOVERING, FLAPPING}


def _is_not_fresh(cell: EffectiveCell | None) -> bool:
    """Return whether the cell is unknown because its node's reports are not fresh."""
    return bool(_freshness_reason(cell))


def _has_no_report(cell: EffectiveCell | None) -> bool:
    """Return whether the cell only stands in for a node that has not reported yet."""
    return cell is not None and cell.cell is None and REPORTER_UNHEARD in cell.reasons


def _turned_out_unused(before: Row | None, after: Row | None) -> bool:
    """Return whether an unused LUN was unknown only because a node had not reported yet."""
    was_unknown = before is not None and before.state is RollUp.UNKNOWN and any(map(_has_no_report, before.nodes.values()))
    return was_unknown and _row_state(after) == RollUp.UNUSED


def _is_removal(old: EffectiveCell | None, new: EffectiveCell | None) -> bool:
    """Return whether a resource is no longer wanted on a node, or was removed cleanly. A lost resource is missing or failed instead."""
    return new is None or (_cell_state(old), new.state) == (CellState.HEALTHY, CellState.UNEXPECTED)


def _only_freshness_changed(old: EffectiveCell | None, new: EffectiveCell | None) -> bool:
    """Return whether only the freshness of the node changed. That affects all its cells, so a single event reports it."""
    if old is None or new is None:
        return False
    if _has_no_report(old) and new.state in (CellState.HEALTHY, CellState.UNEXPECTED):
        return True
    # The cells need not be equal: a restart renews their timestamps.
    return (_is_not_fresh(old) or _is_not_fresh(new)) and same_event_fields(old.cell, new.cell)


def _freshness_reason(cell: EffectiveCell | None) -> str:
    for reason in _reasons(cell):
        if reason.startswith("reporter-"):
            return reason
    return ""


def _freshness_event(node: str, reason: str, states: Counter[str]) -> EventDraft:
    count = states.total()
    summary = ", ".join(f"{n} {state}" for state, n in sorted(states.items()))
    freshness = reason.removeprefix("reporter-")
    cause = _FRESHNESS_CAUSES.get(freshness, f"is {freshness}")
    fields = {"node": node, "count": count, "states": dict(sorted(states.items())), "reasons": [reason] if reason else []}
    return EventDraft(f"{node} {cause}, so the status of its resources is now: {summary}", fields)


def _apply_status(effective: EffectiveCell | None) -> tuple[str, tuple[str, ...]]:
    """Return the last reported state and error codes of a node's apply."""
    if effective is None or effective.cell is None:
        return "pending", ()
    detail = effective.cell.read(ApplyDetail)
    return detail.state, tuple(error.code for error in detail.errors)


def _describe_change(before: str, after: str, codes: Sequence[str]) -> str:
    change = f"is {after}, was {before}" if before != after else f"is still {after}"
    return f"{change} ({', '.join(map(code_in_sentence, codes))})" if codes else change


def _apply_events(node: str, old_cell: EffectiveCell | None, new_cell: EffectiveCell | None) -> list[EventDraft]:
    (before, old_codes), (after, codes) = _apply_status(old_cell), _apply_status(new_cell)
    if (before, old_codes) == (after, codes):
        return []
    message = f"apply on {node} {_describe_change(before, after, codes)}"
    return [EventDraft(message, {"node": node, "before": before, "after": after, "codes": list(codes)})]
