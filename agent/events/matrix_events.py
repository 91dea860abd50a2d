"""Generation of events from changes in the health of a resource, on one node (a cell) or across the cluster (a row).

Flapping is reported only once (see `agent.events.flap_damping`). Otherwise one bad port under many LUNs would fill the log.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import lru_cache, partial
from typing import Any, NamedTuple

from agent.diagnosis.outages import NO_OUTAGES, Location, Outages
from agent.events.change_filter import differ_only_in_failed_paths, has_new_failed_path, same_event_fields
from agent.events.flap_damping import FlapDamper, FlapDecision, FlapKey
from agent.events.path_events import PathEvent, path_events
from agent.view.cluster_view import ClusterView
from apply.cells.apply_outcome import ApplyDetail
from store.codes.maps import FLAPPING, RECOVERING, REPORTER_UNHEARD
from store.errors import abbreviate_list
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, CellView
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


@lru_cache(maxsize=64)
def _placeholder(cause: str) -> EventDraft:
    """Return the one draft that stands for all events of a cause beyond the burst limit."""
    return EventDraft("", {"cause": cause} if cause else {})


class MatrixEvents:
    """Comparison of the matrix with its previous state."""

    def __init__(self, view: ClusterView, cause_of: Callable[[str, str, str, str, tuple[str, ...]], str]) -> None:
        """Create the comparison. `cause_of` is `CauseEvents.cause_of`."""
        self._view = view
        self._cause_of = cause_of
        self._formatted: Counter[tuple[str, bool]] = Counter()
        """The number of formatted events in this comparison, by kind and by whether a cause explains them."""
        self._damper = FlapDamper()
        self._absorbed: dict[FlapKey, CellView] = {}
        """The newest cells that `absorb_path_failure` has handled since the last comparison."""
        self._planned: set[Location] = set()
        """The resources that the maintenance of a part explained at the last comparison."""

    def record_restart(self, node: str) -> None:
        """Count a node's changes from zero, so that the changes that each restart of its agent causes do not add up to flapping."""
        self._damper.forget_node(node)

    def absorb_path_failure(self, drafts: Drafts, node: str, now: float, old: CellView, new: CellView) -> bool:
        """Handle a path failure that leaves a map's state and reasons unchanged, and add its events to `drafts`.

        Returns False for any other change. Call this only while no comparison is outstanding, or events would be out of order.
        Rebuilding rows for such failures would cost 30 % more CPU time while paths flap.
        """
        if not (new.state in SEVERITY and differ_only_in_failed_paths(old, new) and has_new_failed_path(old, new)):
            return False
        key = (new.kind, new.id, node)
        if self._damper.starts_flapping_next(key):
            return False  # the comparison reports all maps that start to flap in one event
        if not self._damper.is_flapping([key]):
            for event in path_events(old, new):
                drafts[event.kind].append(self._path_event(new.id, node, event))
        self._damper.record(key, SEVERITY[new.state], now)
        self._absorbed[key] = new
        return True

    def collect(self, drafts: Drafts, now: float, outages: Outages = NO_OUTAGES) -> Iterator[None]:
        """Add the events for all changes since the last call to `drafts`. `now` is in monotonic seconds.

        The generator yields after each batch of rows, so that the caller can run other work. It must be exhausted before the next call.
        Changes that the maintenance of a part or the removal of a LUN explains do not count as flapping.
        """
        before_planned, self._planned = self._planned, {place for place, why in outages.explained.items() if why.planned}
        self._formatted.clear()
        freshness_changes: dict[tuple[str, str], Counter[str]] = {}
        started_flapping: list[FlapKey] = []
        absorbed, self._absorbed = self._absorbed, {}
        batch, retiring = self._view.matrix.rows_per_batch, self._retiring_luns()
        for number, ((kind, name), (before, after)) in enumerate(self._view.matrix.pop_row_changes().items(), 1):
            if number % batch == 0:
                yield
            for node, compared, new in _changed_cells(before, after):
                old = _with_absorbed(compared, absorbed.get((kind, name, node)))
                if kind == MULTIPATH_APPLY:
                    drafts["apply"] += _apply_events(node, old, new)
                elif _has_no_report(old) and new is None:
                    continue  # the node never had the resource
                elif _only_freshness_changed(old, new):
                    freshness_changes.setdefault((node, _freshness_reason(new)), Counter())[_cell_state(new)] += 1
                else:
                    planned = (node, name) in (before_planned if _cell_state(new) == CellState.HEALTHY else self._planned)
                    planned = planned or name in retiring or _is_removal(old, new)
                    self._add_cell_events(drafts, started_flapping, (kind, name, node), old, new, now, planned=planned)
            if kind == MULTIPATH_MAP and _row_state(before) != _row_state(after) and not _turned_out_unused(before, after):
                decision = self._damper.record((kind, name, ""), ROLL_UP_SEVERITY[_row_state(after)], now)
                if decision.report or not self._is_flapping(kind, name, before, after):
                    states = _row_state(before), _row_state(after)
                    self._add(drafts, "lun", self._cause_of("", name, *states, ()), partial(self._lun_event, name, *states))
        drafts["cells"] = [_freshness_event(node, reason, states) for (node, reason), states in freshness_changes.items()]
        drafts["flapping"] = [self._flapping_event(*group) for group in _group_keys(started_flapping)]
        drafts["settled"] = [self._settled_event(*group) for group in _group_keys(key for key in self._damper.pop_settled(now) if key[2])]

    def _retiring_luns(self) -> set[str]:
        """Return the WWIDs of the LUNs that a task retires or has retired, unless they were added again."""
        entries = self._view.config.tasks.values()
        return {entry.task.wwid for entry in entries if entry.task and entry.task.operation.retires and not entry.lun_added_again}

    def _add_cell_events(
        self,
        drafts: Drafts,
        started_flapping: list[FlapKey],
        key: FlapKey,
        old: EffectiveCell | None,
        new: EffectiveCell | None,
        now: float,
        *,
        planned: bool,
    ) -> None:
        """Add the events for one possibly changed cell and its paths."""
        kind, name, node = key
        before, after, reasons = _cell_state(old), _cell_state(new), _reasons(new)
        damped = self._damper.is_flapping([key])
        cause = self._cause_of(node, name, before, after, reasons)
        path_changes = path_events(old.cell if old else None, new.cell if new else None) if kind == MULTIPATH_MAP else []
        if before != after or _reasons(old) != reasons:
            only_transient = before == after and _stable_reasons(old) == _stable_reasons(new)
            decision = FlapDecision(not damped) if only_transient or planned else self._damper.record(key, SEVERITY[after], now)
            if decision.starts_flapping:
                started_flapping.append(key)
            if decision.report:
                self._add(drafts, "cell", cause, partial(self._cell_event, kind, name, node, old, new))
        # A path can flap next to a dead one without changing the cell's reasons. That must not fill the log either.
        elif (
            not planned
            and any(event.kind == "path-failed" for event in path_changes)
            and self._damper.record(key, SEVERITY[after], now).starts_flapping
        ):
            started_flapping.append(key)
        if not damped:
            for event in path_changes:
                self._add(drafts, event.kind, cause, partial(self._path_event, name, node, event))

    def _add(self, drafts: Drafts, kind: str, cause: str, build: Callable[[], EventDraft]) -> None:
        """Add an event with its cause, if it has one. Events beyond the burst limit are only counted, so they are not formatted."""
        group = (kind, bool(cause))
        if self._formatted[group] >= limit("events_at_once"):
            drafts[kind].append(_placeholder(cause))
            return
        self._formatted[group] += 1
        draft = build()
        drafts[kind].append(EventDraft(draft.message, draft.fields | {"cause": cause}) if cause else draft)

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

    def _lun_event(self, wwid: str, before: str, after: str) -> EventDraft:
        return EventDraft(f"LUN {self._lun_name(wwid)} is {after}, was {before}", {"wwid": wwid, "before": before, "after": after})

    def _cell_event(self, kind: str, name: str, node: str, old: EffectiveCell | None, new: EffectiveCell | None) -> EventDraft:
        before, after, reasons = _cell_state(old), _cell_state(new), _reasons(new)
        fields = {"node": node, "resource_kind": kind, "id": name, "before": before, "after": after, "reasons": list(reasons)}
        return EventDraft(f"{self._describe_resources(kind, [name])} on {node} {_describe_change(before, after, reasons)}", fields)

    def _path_event(self, wwid: str, node: str, event: PathEvent) -> EventDraft:
        return EventDraft(f"LUN {self._lun_name(wwid)} on {node}: {event.text}", {"node": node, "wwid": wwid, **event.fields})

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


def _changed_cells(before: Row | None, after: Row | None) -> Iterator[tuple[str, EffectiveCell | None, EffectiveCell | None]]:
    """Yield the node, old cell and new cell for each cell of a row that changed."""
    old = before.nodes if before is not None else {}
    new = after.nodes if after is not None else {}
    for node, new_cell in new.items():
        if (old_cell := old.get(node)) != new_cell:
            yield node, old_cell, new_cell
    for node, old_cell in old.items():
        if node not in new:
            yield node, old_cell, None


def _with_absorbed(old: EffectiveCell | None, absorbed: CellView | None) -> EffectiveCell | None:
    """Return the old cell with the absorbed path failures applied, so that they are not counted twice."""
    if old is None or absorbed is None or _is_not_fresh(old) or not differ_only_in_failed_paths(old.cell, absorbed):
        return old
    return EffectiveCell(old.state, old.reasons, absorbed)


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
    # The cells need not be equal: a restart renews their timestamps, and a filtered change may not have been compared yet.
    return (_is_not_fresh(old) or _is_not_fresh(new)) and (old.cell == new.cell or same_event_fields(old.cell, new.cell))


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
    return f"{change} ({', '.join(codes)})" if codes else change


def _apply_events(node: str, old_cell: EffectiveCell | None, new_cell: EffectiveCell | None) -> list[EventDraft]:
    (before, old_codes), (after, codes) = _apply_status(old_cell), _apply_status(new_cell)
    if (before, old_codes) == (after, codes):
        return []
    message = f"apply on {node} {_describe_change(before, after, codes)}"
    return [EventDraft(message, {"node": node, "before": before, "after": after, "codes": list(codes)})]
