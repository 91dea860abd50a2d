"""Generation of events from changes in the rows and cells of the matrix.

Flapping is reported only once (see `agent.events.flap_damping`). Otherwise one bad port under many LUNs would fill the log.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from agent.events.change_filter import same_gist
from agent.events.flap_damping import Key, Moved, Unrest
from agent.events.path_events import PathEvent, path_events
from agent.view.cluster_view import Picture
from apply.cells.multipath_apply import ApplyDetail
from store.codes.maps import FLAPPING, RECOVERING
from store.errors import listed
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, CellView
from store.health.matrix import ROLL_UP_SEVERITY, SEVERITY, CellState, RollUp, Row, ShownCell

NAMED = 8
"""The maximum number of LUNs that one event lists."""


class Happening(NamedTuple):
    """The message and the additional fields of an event that has not been logged yet."""

    message: str
    more: dict[str, Any]


class MatrixEvents:
    """Comparison of the matrix with its previous state."""

    def __init__(self, picture: Picture) -> None:
        self._picture = picture
        self._unrest = Unrest()

    def look(self, now: float) -> Mapping[str, Sequence[Happening]]:
        """Return the events for all changes since the last call, by event kind. `now` is in monotonic seconds."""
        drafts: dict[str, list[Happening]] = defaultdict(list)
        freshness_changes: dict[tuple[str, str], Counter[str]] = {}
        started_flapping: list[Key] = []
        for (kind, name), (before, after) in self._picture.moves().items():
            for node, old, new in _moved(before, after):
                if kind == MULTIPATH_APPLY:
                    drafts["apply"] += _apply(node, old, new)
                elif _swept(old, new):
                    freshness_changes.setdefault((node, _why(new)), Counter())[_shown(new)] += 1
                else:
                    self._one(drafts, started_flapping, (kind, name, node), old, new, now)
            if kind == MULTIPATH_MAP and _state(before) != _state(after):
                decision = self._unrest.moved((kind, name, ""), ROLL_UP_SEVERITY[_state(after)], now)
                if decision.told or not self._comes_and_goes(kind, name, before, after):
                    drafts["lun"].append(self._lun(name, _state(before), _state(after)))
        drafts["cells"] = [_sweep(node, reason, states) for (node, reason), states in freshness_changes.items()]
        drafts["flapping"] = [self._unsteady(*group) for group in _alike(started_flapping)]
        drafts["settled"] = [self._steady(*group) for group in _alike(key for key in self._unrest.settled(now) if key[2])]
        return drafts

    def _one(
        self, drafts: dict[str, list[Happening]], begins: list[Key], key: Key, old: ShownCell | None, new: ShownCell | None, now: float
    ) -> None:
        """Add the events for one possibly changed cell and its paths."""
        kind, name, node = key
        damped = self._unrest.comes_and_goes([key])
        path_changes = [*path_events(old.cell if old else None, new.cell if new else None)] if kind == MULTIPATH_MAP else []
        if (_shown(old), _reasons(old)) != (_shown(new), _reasons(new)):
            only_transient = (_shown(old), _lasting(old)) == (_shown(new), _lasting(new))
            decision = Moved(not damped) if only_transient else self._unrest.moved(key, SEVERITY[_shown(new)], now)
            if decision.begins:
                begins.append(key)
            if decision.told:
                drafts["cell"].append(self._cell(kind, name, node, old, new))
        # A path can flap next to a dead one without changing the cell's reasons. That must not fill the log either.
        elif any(event.kind == "path-failed" for event in path_changes) and self._unrest.moved(key, SEVERITY[_shown(new)], now).begins:
            begins.append(key)
        if not damped:
            for event in path_changes:
                drafts[event.kind].append(self._path(name, node, event))

    def _comes_and_goes(self, kind: str, name: str, before: Row | None, after: Row | None) -> bool:
        """Return whether a LUN is flapping on any node. That has been reported already, and explains changes of its roll-up state."""
        nodes = {*(before.nodes if before is not None else ()), *(after.nodes if after is not None else ())}
        return self._unrest.comes_and_goes((kind, name, node) for node in nodes)

    def _unsteady(self, kind: str, node: str, names: Sequence[str]) -> Happening:
        subject = self._many(kind, names)
        message = (
            f"{subject} on {node} {'comes and goes' if len(names) == 1 else 'come and go'}: only what is worse is told until that is over"
        )
        return Happening(message, {"node": node, "resource_kind": kind, "ids": list(names[:NAMED]), "count": len(names)})

    def _steady(self, kind: str, node: str, names: Sequence[str]) -> Happening:
        rows = self._picture.rows(kind)
        states = Counter(_shown(rows[name].nodes.get(node) if name in rows else None) for name in names)
        summary = ", ".join(f"{count} {state}" for state, count in sorted(states.items())) if len(names) > 1 else next(iter(states))
        message = f"{self._many(kind, names)} on {node} {'has' if len(names) == 1 else 'have'} settled: {summary}"
        fields = {
            "node": node,
            "resource_kind": kind,
            "ids": list(names[:NAMED]),
            "count": len(names),
            "states": dict(sorted(states.items())),
        }
        return Happening(message, fields)

    def _many(self, kind: str, names: Sequence[str]) -> str:
        if len(names) == 1:
            return f"LUN {self._named(names[0])}" if kind == MULTIPATH_MAP else f"{kind} {names[0]}"
        noun = "LUNs" if kind == MULTIPATH_MAP else f"{kind}s"
        return f"{len(names)} {noun} ({listed([self._named(name) for name in names], 3)})"

    def _lun(self, wwid: str, before: str, after: str) -> Happening:
        return Happening(f"LUN {self._named(wwid)} is {after}, was {before}", {"wwid": wwid, "before": before, "after": after})

    def _cell(self, kind: str, name: str, node: str, old: ShownCell | None, now: ShownCell | None) -> Happening:
        subject = f"LUN {self._named(name)}" if kind == MULTIPATH_MAP else f"{kind} {name}"
        before, after, reasons = _shown(old), _shown(now), _reasons(now)
        suffix = f" ({', '.join(reasons)})" if reasons else ""
        change = f"is {after}, was {before}" if before != after else f"is still {after}"
        fields = {"node": node, "resource_kind": kind, "id": name, "before": before, "after": after, "reasons": list(reasons)}
        return Happening(f"{subject} on {node} {change}{suffix}", fields)

    def _path(self, wwid: str, node: str, event: PathEvent) -> Happening:
        return Happening(f"LUN {self._named(wwid)} on {node}: {event.what}", {"node": node, "wwid": wwid, **event.more})

    def _named(self, wwid: str) -> str:
        return self._picture.config.model.name_of(wwid)


def _alike(keys: Iterable[Key]) -> Iterator[tuple[str, str, list[str]]]:
    """Group the keys by kind and node, and yield each group with its sorted ids."""
    groups: dict[tuple[str, str], list[str]] = {}
    for kind, name, node in keys:
        groups.setdefault((kind, node), []).append(name)
    for (kind, node), names in groups.items():
        yield kind, node, sorted(names)


def _moved(before: Row | None, after: Row | None) -> Iterator[tuple[str, ShownCell | None, ShownCell | None]]:
    """Yield the node, old cell and new cell for each cell of a row that changed."""
    old = before.nodes if before is not None else {}
    new = after.nodes if after is not None else {}
    for node, new_cell in new.items():
        if (old_cell := old.get(node)) != new_cell:
            yield node, old_cell, new_cell
    for node, old_cell in old.items():
        if node not in new:
            yield node, old_cell, None


def _state(row: Row | None) -> str:
    return row.state.value if row is not None else RollUp.UNUSED.value


def _shown(cell: ShownCell | None) -> str:
    return cell.state.value if cell is not None else CellState.ABSENT.value


def _reasons(cell: ShownCell | None) -> tuple[str, ...]:
    return cell.reasons if cell is not None else ()


def _lasting(cell: ShownCell | None) -> frozenset[str]:
    """Return the cell's reasons, without those that only describe flapping or recovery."""
    return frozenset(_reasons(cell)) - {RECOVERING, FLAPPING}


def _unheard(cell: ShownCell | None) -> bool:
    """Return whether the cell is unknown because its node's reports are not fresh."""
    return any(reason.startswith("reporter-") for reason in _reasons(cell))


def _swept(old: ShownCell | None, now: ShownCell | None) -> bool:
    """Return whether only the freshness of the node changed. That affects all its cells, so a single event reports it."""
    if old is None or now is None:
        return False
    if _unheard(old):
        return old.cell == now.cell
    return _unheard(now) and (old.cell == now.cell or same_gist(old.cell, now.cell))  # a filtered change may not have been compared yet


def _why(cell: ShownCell | None) -> str:
    return next((reason for reason in _reasons(cell) if reason.startswith("reporter-")), "")


def _sweep(node: str, why: str, states: Counter[str]) -> Happening:
    count = states.total()
    summary = ", ".join(f"{n} {state}" for state, n in sorted(states.items()))
    cause = why.removeprefix("reporter-") if why else "heard"
    return Happening(
        f"{count} cells of {node} read {summary}: it is {cause}",
        {"node": node, "count": count, "states": dict(sorted(states.items())), "reasons": [why] if why else []},
    )


def _applying(cell: CellView | None) -> tuple[str, tuple[str, ...]]:
    """Return the last reported state and error codes of a node's apply."""
    if cell is None:
        return "pending", ()
    detail = cell.read(ApplyDetail)
    return detail.state, tuple(error.code for error in detail.errors)


def _apply(node: str, old_cell: ShownCell | None, now: ShownCell | None) -> list[Happening]:
    (before, _), (after, codes) = old, new = _applying(old_cell.cell if old_cell else None), _applying(now.cell if now else None)
    if old == new:
        return []
    suffix = f" ({', '.join(codes)})" if codes else ""
    change = f"is {after}, was {before}" if before != after else f"is still {after}"
    return [Happening(f"apply on {node} {change}{suffix}", {"node": node, "before": before, "after": after, "codes": list(codes)})]
