"""Which rows and cells of the matrix read otherwise than before, as events.

What comes and goes again and again is told once (`agent.events.flap_damping`): one bad port under many LUNs would else fill the log.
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
"""LUNs that one event names."""


class Happening(NamedTuple):
    """One event: its message, and its members."""

    message: str
    more: dict[str, Any]


class MatrixEvents:
    """Compares the matrix with what it was."""

    def __init__(self, picture: Picture) -> None:
        self._picture = picture
        self._unrest = Unrest()

    def look(self, now: float) -> Mapping[str, Sequence[Happening]]:
        """What reads otherwise than when last looked, by the kind of event. `now` is in monotonic seconds."""
        found: dict[str, list[Happening]] = defaultdict(list)
        swept: dict[tuple[str, str], Counter[str]] = {}
        begins: list[Key] = []
        for (kind, name), (before, after) in self._picture.moves().items():
            for node, was, is_now in _moved(before, after):
                if kind == MULTIPATH_APPLY:
                    found["apply"] += _apply(node, was, is_now)
                elif _swept(was, is_now):
                    swept.setdefault((node, _why(is_now)), Counter())[_shown(is_now)] += 1
                else:
                    self._one(found, begins, (kind, name, node), was, is_now, now)
            if kind == MULTIPATH_MAP and _state(before) != _state(after):
                moved = self._unrest.moved((kind, name, ""), ROLL_UP_SEVERITY[_state(after)], now)
                if moved.told or not self._comes_and_goes(kind, name, before, after):
                    found["lun"].append(self._lun(name, _state(before), _state(after)))
        found["cells"] = [_sweep(node, why, states) for (node, why), states in swept.items()]
        found["flapping"] = [self._unsteady(*alike) for alike in _alike(begins)]
        found["settled"] = [self._steady(*alike) for alike in _alike(key for key in self._unrest.settled(now) if key[2])]
        return found

    def _one(
        self, found: dict[str, list[Happening]], begins: list[Key], key: Key, was: ShownCell | None, is_now: ShownCell | None, now: float
    ) -> None:
        """One cell that may have moved, and what became of its paths."""
        kind, name, node = key
        quiet = self._unrest.comes_and_goes([key])
        of_paths = [*path_events(was.cell if was else None, is_now.cell if is_now else None)] if kind == MULTIPATH_MAP else []
        if (_shown(was), _reasons(was)) != (_shown(is_now), _reasons(is_now)):
            passing = (_shown(was), _lasting(was)) == (_shown(is_now), _lasting(is_now))
            moved = Moved(not quiet) if passing else self._unrest.moved(key, SEVERITY[_shown(is_now)], now)
            if moved.begins:
                begins.append(key)
            if moved.told:
                found["cell"].append(self._cell(kind, name, node, was, is_now))
        # A path can flap next to a dead one without changing the cell's reasons. That must not fill the log either.
        elif any(event.kind == "path-failed" for event in of_paths) and self._unrest.moved(key, SEVERITY[_shown(is_now)], now).begins:
            begins.append(key)
        if not quiet:
            for event in of_paths:
                found[event.kind].append(self._path(name, node, event))

    def _comes_and_goes(self, kind: str, name: str, before: Row | None, after: Row | None) -> bool:
        """Whether a LUN does on any node: that was told, and what it makes of the LUN as a whole follows from it."""
        nodes = {*(before.nodes if before is not None else ()), *(after.nodes if after is not None else ())}
        return self._unrest.comes_and_goes((kind, name, node) for node in nodes)

    def _unsteady(self, kind: str, node: str, names: Sequence[str]) -> Happening:
        what = self._many(kind, names)
        message = (
            f"{what} on {node} {'comes and goes' if len(names) == 1 else 'come and go'}: only what is worse is told until that is over"
        )
        return Happening(message, {"node": node, "resource_kind": kind, "ids": list(names[:NAMED]), "count": len(names)})

    def _steady(self, kind: str, node: str, names: Sequence[str]) -> Happening:
        rows = self._picture.rows(kind)
        states = Counter(_shown(rows[name].nodes.get(node) if name in rows else None) for name in names)
        reading = ", ".join(f"{count} {state}" for state, count in sorted(states.items())) if len(names) > 1 else next(iter(states))
        message = f"{self._many(kind, names)} on {node} {'has' if len(names) == 1 else 'have'} settled: {reading}"
        more = {
            "node": node,
            "resource_kind": kind,
            "ids": list(names[:NAMED]),
            "count": len(names),
            "states": dict(sorted(states.items())),
        }
        return Happening(message, more)

    def _many(self, kind: str, names: Sequence[str]) -> str:
        if len(names) == 1:
            return f"LUN {self._named(names[0])}" if kind == MULTIPATH_MAP else f"{kind} {names[0]}"
        what = "LUNs" if kind == MULTIPATH_MAP else f"{kind}s"
        return f"{len(names)} {what} ({listed([self._named(name) for name in names], 3)})"

    def _lun(self, wwid: str, before: str, after: str) -> Happening:
        return Happening(f"LUN {self._named(wwid)} is {after}, was {before}", {"wwid": wwid, "before": before, "after": after})

    def _cell(self, kind: str, name: str, node: str, was: ShownCell | None, now: ShownCell | None) -> Happening:
        what = f"LUN {self._named(name)}" if kind == MULTIPATH_MAP else f"{kind} {name}"
        before, after, reasons = _shown(was), _shown(now), _reasons(now)
        why = f" ({', '.join(reasons)})" if reasons else ""
        change = f"is {after}, was {before}" if before != after else f"is still {after}"
        more = {"node": node, "resource_kind": kind, "id": name, "before": before, "after": after, "reasons": list(reasons)}
        return Happening(f"{what} on {node} {change}{why}", more)

    def _path(self, wwid: str, node: str, found: PathEvent) -> Happening:
        return Happening(f"LUN {self._named(wwid)} on {node}: {found.what}", {"node": node, "wwid": wwid, **found.more})

    def _named(self, wwid: str) -> str:
        return self._picture.config.model.name_of(wwid)


def _alike(keys: Iterable[Key]) -> Iterator[tuple[str, str, list[str]]]:
    """The kind, the node, and all ids of which the same is to be told."""
    found: dict[tuple[str, str], list[str]] = {}
    for kind, name, node in keys:
        found.setdefault((kind, node), []).append(name)
    for (kind, node), names in found.items():
        yield kind, node, sorted(names)


def _moved(before: Row | None, after: Row | None) -> Iterator[tuple[str, ShownCell | None, ShownCell | None]]:
    """The nodes whose cell is another one than before, with both; a row has a cell of every node, most of which stay."""
    old = before.nodes if before is not None else {}
    new = after.nodes if after is not None else {}
    for node, now in new.items():
        if (was := old.get(node)) != now:
            yield node, was, now
    for node, was in old.items():
        if node not in new:
            yield node, was, None


def _state(row: Row | None) -> str:
    return row.state.value if row is not None else RollUp.UNUSED.value


def _shown(cell: ShownCell | None) -> str:
    return cell.state.value if cell is not None else CellState.ABSENT.value


def _reasons(cell: ShownCell | None) -> tuple[str, ...]:
    return cell.reasons if cell is not None else ()


def _lasting(cell: ShownCell | None) -> frozenset[str]:
    """The reasons without those that say how the others come and go."""
    return frozenset(_reasons(cell)) - {RECOVERING, FLAPPING}


def _unheard(cell: ShownCell | None) -> bool:
    """Whether the cell reads unknown because its node is not to be believed now."""
    return any(reason.startswith("reporter-") for reason in _reasons(cell))


def _swept(was: ShownCell | None, now: ShownCell | None) -> bool:
    """Whether nothing but the word of its node counts otherwise: then all its cells move, and one event tells it."""
    if was is None or now is None:
        return False
    if _unheard(was):
        return was.cell == now.cell
    return _unheard(now) and (was.cell == now.cell or same_gist(was.cell, now.cell))  # nobody looked at a change within the gist


def _why(cell: ShownCell | None) -> str:
    return next((reason for reason in _reasons(cell) if reason.startswith("reporter-")), "")


def _sweep(node: str, why: str, states: Counter[str]) -> Happening:
    count = states.total()
    reading = ", ".join(f"{n} {state}" for state, n in sorted(states.items()))
    cause = why.removeprefix("reporter-") if why else "heard"
    return Happening(
        f"{count} cells of {node} read {reading}: it is {cause}",
        {"node": node, "count": count, "states": dict(sorted(states.items())), "reasons": [why] if why else []},
    )


def _applying(cell: CellView | None) -> tuple[str, tuple[str, ...]]:
    """The state of a node's apply, and the codes of what is wrong, as it said last."""
    if cell is None:
        return "pending", ()
    detail = cell.read(ApplyDetail)
    return detail.state, tuple(fault.code for fault in detail.errors)


def _apply(node: str, was: ShownCell | None, now: ShownCell | None) -> list[Happening]:
    (before, _), (after, codes) = old, new = _applying(was.cell if was else None), _applying(now.cell if now else None)
    if old == new:
        return []
    why = f" ({', '.join(codes)})" if codes else ""
    change = f"is {after}, was {before}" if before != after else f"is still {after}"
    return [Happening(f"apply on {node} {change}{why}", {"node": node, "before": before, "after": after, "codes": list(codes)})]
